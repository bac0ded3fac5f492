"""Feeds say which rows, keys and files of a running system have changed.

``feed`` has the interface.  ``sql`` and ``mongodb`` compare snapshots of the tables whose checksums differ,
and large SQL tables get ``triggers``.  ``redis`` reads the keys that the server reports.  ``files`` runs
inside a sandbox, and also looks into SQLite's databases."""
