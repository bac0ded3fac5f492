"""``break --as``: plays a journey as another architecture would serve it, and compares pages and rows.

Each file in ``architectures/`` is a pure generator of ``steps``, as a kind of experiment is.  ``stage``
performs them, and ``examination`` gives each architecture its turn and its verdict."""
