"""What the feeds of several products share.  ``known`` lists the feed of each product.

``sql`` compares snapshots of the tables that were written, and gives large ones ``triggers``.  ``documents``
compares the collections of search engines and object stores.
"""
