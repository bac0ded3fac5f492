"""The means to observe and disturb any program, whichever sandbox runs it.

``interface`` and ``operations`` say what a sandbox offers to experiments.  ``clock`` moves the time,
``stacks`` finds the lines of calls, ``transactions`` traces SQLite, ``feeds`` follows files, and
``stand_ins`` answer in place of outside hosts.
"""
