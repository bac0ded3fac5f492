"""Performs experiments on a running system: ``perform`` turns one of the ``plans`` into an observation.

The ``control`` run comes first, and observes the ``undisturbed`` system.

``at_calls`` disturbs the ``visits`` of single users, and ``recovery`` then makes them work again.
``learning`` observes undisturbed visits.  ``changes`` reads the feeds of all stores.

``steady`` runs a load around an action on whole parts: one fault that stays until the ``timeouts`` have fired
(``holding``), one of the ``events`` of operation, or one of the ``schedules`` of several faults.  ``loads``,
``audits``, ``workers`` and ``caches`` then look for the work."""
