"""Reads Compose files, Procfiles and command lines into a ``Description``; ``detect`` chooses the reader.

``dockerfile`` and ``commands`` find the local programs that stand in for containers.  For an ``engine``,
``containers`` lets Compose itself read the files, and ``consent`` lists what would reach beyond them.
``setups`` derives other arrangements of the same code.
"""
