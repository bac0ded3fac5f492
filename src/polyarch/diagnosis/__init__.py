"""Experiments on a user's own system.  Each yields plain data, and findings are pure functions of that.

``diagnose`` leads through them.  ``load`` proves what the users' requests exercise.  ``runner`` performs the
experiments: those on one visit yield an ``observation``, and those on a whole part one of the ``outages``.
``usual`` learns from undisturbed observations, and ``checkers`` judge the others.  ``calls`` chooses the
faults at single calls, the retries and the races; ``under_load``, ``power`` and ``invariants`` add totals,
power cuts and what the user has declared.  Several ``copies`` of the system may share the work.

``baseline`` compares with an earlier ``record``, and ``remedies`` tries changes of configuration.
``single_load`` is ``run`` with ``--fault`` or ``--duration``, and ``exploring`` is ``check`` for a system
without an adapter.  ``calibrate`` learns a model for the simulator."""
