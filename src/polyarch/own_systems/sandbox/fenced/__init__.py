"""The *fence* keeps local programs from real files and servers where there are no namespaces.

Landlock confines their writes to the run's folders, but does not say what it denies, and knows ports and not
addresses.  So the kernel also suspends the system calls that name a file to change, an address to reach or a
process to signal (``supervise/seccomp.py``).  ``files``, ``memory``, ``network`` and ``signals`` judge those
calls, ``guard`` counts what they deny, and ``support`` finds out whether this machine can do all that.
``scratch`` has places for temporary files, and ``shared_network`` is the laboratory that uses the fence.

Like the namespaces, the fence protects against accidents and not against hostile code.
"""
