"""A fault at each call of a request.

``learning`` finds the calls of each request and its usual effect, from the ``visits`` of one user.
``striking`` repeats a visit with faults at some calls (``aims``).  ``figures`` sums up the change in the
stores, and ``outcomes`` judges it.  ``series`` chooses and repeats the experiments, and ``combining`` draws
pairs of them for ``check``.  ``findings`` and ``coverage`` put them into words.
The wires' part is ``components/call_faults.py``."""
