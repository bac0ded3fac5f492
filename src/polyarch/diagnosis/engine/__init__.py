"""Schedules the experiments of all checks, confirms their findings, and keeps their verdicts.

An ``experiment`` is a generator of ``steps`` without any I/O.  The ``queue`` decides which comes next, and
shares them among ``copies`` of the system.  The ``driver`` performs their steps.

No experiment can clear anything by saying nothing.  The ``ledger`` counts each as a gap until it has ended
with a judgement of valid observations."""
