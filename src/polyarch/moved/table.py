"""Where released modules and names are now.  Every move or renaming adds a row.

A row is ``old -> new``, relative to ``polyarch``: ``a.b`` is a module, ``a.b:name`` a name in it.  ``old ->
gone: what replaces it`` is for a thing that no longer exists.  Rows may be chained.
"""

TABLE = """
"""
