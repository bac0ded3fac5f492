"""What the kinds of experiment at the calls of a request have in common.

``strikes`` has the steps of a fault, and ``combining`` draws pairs of them for ``check``.  ``overlaps`` has
the steps of a race between ``pairs`` of requests.  ``findings`` and ``coverage`` put the ``results`` into
words.  The wires' part is ``runtimes/links/call_faults.py``."""
