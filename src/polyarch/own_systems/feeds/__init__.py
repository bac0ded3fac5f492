"""Feeds say which rows, keys and files of a running system have changed.

``feed`` has the interface, and ``history`` the states to which a store can be rewound.  ``postgresql``,
``mysql`` and ``mongodb`` compare snapshots of the tables that were written, and large SQL tables get
``triggers``.  ``redis`` reads the keys that the server reports.  ``files`` runs inside a sandbox, with a
``tree`` for each folder, and also looks into the databases of ``sqlite``.  ``kafka`` lists the records that
consumer groups have not committed.
``documents`` compares the collections of search engines and object stores."""
