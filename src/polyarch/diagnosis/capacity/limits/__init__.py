"""Finds how much a user's own system can take, and what limits it.

``counting`` holds a call during a burst, and ``loading`` saturates the system.  ``slots`` and ``naming`` draw
the conclusions, without any I/O.  ``survey`` runs all of them, and times single requests.  ``scaling``
measures several sizes, whose services ``direct`` connects without the wires.
"""
