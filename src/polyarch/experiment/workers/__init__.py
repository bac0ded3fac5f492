"""Where work is computed: in forks (``pool``), on a Ray cluster (``ray``), or beside a program's own event
loop (``background``)."""
