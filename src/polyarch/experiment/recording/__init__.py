"""``--record`` and ``--view``: every message, operation and fault of a run.

``format`` defines the file.  ``sim`` gives each event the message that caused it; ``live`` assembles what
processes noted (``runtimes/local/observing.py``).  ``pictures`` follows what nodes declare of themselves.
``steering`` performs what is clicked on the live page, and sends it the ``news``.
"""
