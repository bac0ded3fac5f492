"""Where work is computed: in forks (``pool``), on a Ray cluster (``ray``), or beside a program's own event
loop (``background``).

A live session needs its own event loop.  If one is already running, as in a notebook, and for the API's
awaitable forms, the work is done in a fork, which ends when nobody waits for it."""
