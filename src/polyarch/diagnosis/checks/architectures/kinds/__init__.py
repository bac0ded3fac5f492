"""One file for each name of ``--as``.  Each exports a ``MOVE``."""
