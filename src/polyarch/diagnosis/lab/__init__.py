"""One running copy of a user's system, which performs the ``steps`` of experiments.

``journeys`` records what people do, and puts the stores back.  ``runner`` sends single requests with their
faults, and observes them.  ``instances`` starts and steers the programs, and ``load`` finds requests that
work."""
