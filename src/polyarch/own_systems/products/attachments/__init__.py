"""Real servers that are attached to the database of a running system, and detached again.

The wires lead new connections on a detour through Polyarch's own process (``database``), so all this works
alike in both sandboxes.  PostgreSQL's ``pooler`` puts PgBouncer there.
``standby`` runs a second server inside the database's own container, which has the right programs.  The
application reaches it through its own setting (``preparation``), or else through a ``splitter``.  A
``pair`` promotes it.
"""
