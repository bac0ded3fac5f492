"""Power cuts for real programs: the files of a paused process lose what it has not synced.

In a laboratory, ``syncs`` interprets the system calls that make writes durable, and ``snapshots`` keeps each
file as it was at its last sync.  ``folders`` finds the run's own copies, which are all that may be changed,
and ``disks`` joins the three.  A container's calls cannot be intercepted, so ``extents`` asks the file system
which blocks it has never written.

Whenever it is unknown whether data was synced, the data stays.
"""
