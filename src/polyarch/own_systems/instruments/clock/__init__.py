"""A clock that Polyarch can move, for unmodified programs on Linux.

``preload.c`` is loaded into each program.  It adds an offset to the clocks of the C library, and lets each
sleeper publish its deadline.  The two sides meet in a *dial*, a small shared file for each process
(``dials``).  ``keeper`` runs in the sandbox, and leaps while the system is quiet.  ``itinerary`` chooses
where a leap ends.  ``services`` says who gets the library, and ``programs`` who ignores it.
``build`` compiles it."""
