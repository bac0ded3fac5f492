"""Experiments on a user's own system.

``diagnose`` leads through them.  ``proof`` and ``reach`` show what the ``users`` (or the user's own tool,
``traffic``) exercise, and ``costs`` what a request costs.  ``breaking`` breaks one part, ``stores`` and
``consequences`` find lost data and changed answers, and ``findings`` says what follows.  ``baseline``
compares with an earlier ``record``, and ``fix`` tries remedies (``upstreams``: those of nginx).
``exploring`` is ``check`` for a system without an adapter; ``schedules`` draws and performs its faults.

``holding`` keeps a fault in place until the ``timeouts`` have fired, ``events`` adds deployments and
restarts, and ``power`` adds power cuts.  The package ``calls`` breaks single calls, and ``invariants`` checks
what the user has declared.  ``guessing`` finds requests if the user has named none.

``calibrate`` learns a model for the simulator, which says what each kind of request makes the services do;
nodes replace the programs (``own_systems/model.py``)."""
