"""Runs a load on a system.  The ``control`` run comes first, and observes it ``undisturbed``.

``steady`` runs a load around an action on whole parts: one fault that stays until the ``timeouts`` have fired
(``holding``), one of the ``events`` of operation, or one of the ``schedules`` of several faults.  ``loads``,
``audits``, ``workers`` and ``caches`` then look for the work."""
