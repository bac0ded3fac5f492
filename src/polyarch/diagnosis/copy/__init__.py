"""One running copy of a user's system, which turns a scenario into a trace.

Checks know three modules: ``scenario`` has what they can ask for, ``journey`` has the recorded requests, and
``copy`` performs both.  To follow a race, read ``copy.py``, and then, in this order:

- ``health`` runs the scenario until no earlier experiment has spoiled it.
- ``restore`` brings the system into the state in which a request was recorded.
- ``send`` sends the requests, and ``faults`` holds the first while the second runs.
- ``sqlite_holds`` holds it at a lock instead, since SQLite has no wire.
- ``settle`` waits until the system is idle.  All times stand in ``durations``.

``recording`` makes the journey, and ``observing`` reads the wires and the stores."""
