"""What experiments produce: records and profiles, their files, and the targets that they are held against.

``base`` is what every record can do, and ``run`` has the records of runs and comparisons.  ``utilisation``
finds which part of a system is full.

The full part may be cores, threads or a database's single writer, simulated or live (``Control.used``).
``targets`` evaluates ``--expect``, and ``evidence`` words a verdict's evidence for display.

``files`` writes every output, and ``outputs`` recognises the files that it may replace.
"""
