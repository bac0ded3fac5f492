"""Starts and ends the processes of a live run, so that none outlives it.

The ``janitor`` is a small process in a session of its own that starts all others.  They die with it, it
dies with the command, and it removes the run's folder.  One program can get a ``head_start`` on it.

With ``isolation``, each part of a system, components included, is started through ``unshare`` or ``runc``.
Clients and the experimenter stay outside, and all share the machine's network.  ``vm`` boots this
machine's kernel in QEMU with the files that the server's process loads, and ``guest`` is the first program
there.

``binds`` has seccomp report every ``bind`` in advance, because a service may want a port on which a wire
listens.  ``permissions`` finds out whether namespaces may be used, and ``landlock`` confines writes without
them.  Only the janitor also works on macOS."""
