"""Performs experiments on a running system.

``perform`` turns a plan into an observation, with the ``visits`` of one user and the ``changes`` of all
stores.  ``recovery`` then makes the system work again.  ``learning`` observes undisturbed visits.

``breaking`` breaks a whole part under load.  ``holding`` keeps the fault in place until the ``timeouts`` have
fired, ``events`` adds deployments and restarts, ``outside`` the stand-ins, and ``schedules`` several faults
at once.  ``loads``, ``audits``, ``workers`` and ``caches`` then look for the work."""
