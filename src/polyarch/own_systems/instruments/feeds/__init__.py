"""Feeds say which rows, keys and files of a running system have changed.

``feed`` has the interface, and ``history`` the states to which a store can be rewound.  ``files`` runs inside
a sandbox, with a ``tree`` for each folder, and also looks into the databases of ``sqlite``.  The feeds of
servers belong to their ``products``.
"""
