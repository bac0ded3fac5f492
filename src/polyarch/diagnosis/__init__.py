"""Experiments on a user's own system, in seven layers.  Each imports only those after it.

``capacity`` measures limits and costs.  ``outages`` breaks whole parts under a load.  ``checks`` asks about
writes, architectures and upgrades.  The ``engine`` schedules their experiments, and keeps the verdicts.  The
``copy`` is one running instance of the system.  ``findings`` has the records, and the ``oracle`` compares
observations."""
