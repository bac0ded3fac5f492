"""Sends single requests: ``perform`` turns one of the ``plans`` into an observation.

``stage`` lets the faults strike the ``visits`` of single users, and ``recovery`` makes those work again.
``learning`` and ``references`` observe undisturbed runs.  ``changes`` reads the feeds of all stores."""
