"""``polyarch check``: searches simulated schedules for one that breaks a promise.

A ``schedule`` records everything that decides a run.  Most are made while they run, on a ``stage``: the
``adversary`` follows scripts (``plots``), and a ``fog`` strikes at random, some from the ``birth`` on.  Both
tie faults to ``moments`` of the protocol, let ``clients`` probe their effects, and may end with ``lulls`` or
``surges``.  The others are drawn in advance, with the faults of ``nemesis``.

``execute`` runs a schedule, and checks invariants every 0.1 s and before each fault.  ``search`` hands seeds
to workers; the first failing seed is the answer, however many workers there are.  ``shrink`` reduces its
schedule for as long as its ``candidates`` break the same promise.  ``exhaustive`` tries all orders within a
bound, with the ``stepper``.  ``history`` checks histories that were recorded elsewhere.

A schedule holds the architecture and its parameters, each client's operations and their start times, the
faults, the links, and a seed for the rest.  The fault patterns are repeated power failures (above all
while a write is not yet on disk), short-lived leaders, one partition after another, and late messages.
Operations follow soon after faults.  In many schedules some disks, cores or links are slower than others.

Schedules run on ``LinkEnv`` without details: links lose, delay, duplicate and reorder, but nothing has a
size.  Each client is its own process.  Besides the invariants, a run checks for exceptions in nodes,
recovery after healing, ``Architecture.observe`` and ``Job.check``.  ``polyarch replay`` runs a saved
schedule again, and says so if the trace hash differs.

An architecture needs no code for this.  It may offer ``invariants``, ``leader`` (a target for faults),
``operate`` (what an operator may do during a run) and ``faults_not_tolerated``.  A job may offer ``small``
(parameters that make operations collide often), ``chained`` (changes that hide no earlier error),
``elsewhere`` (visits about further keys), ``finally_ask`` (questions for the healed system) and ``conflict``
(operations that contradict each other)."""
