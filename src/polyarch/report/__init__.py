"""Renders records as sentences, tables, charts and pages.

``display`` turns each kind of record into a ``Document`` (answer, tables, pictures, details), which
terminals, notebooks and pages show.  The rules that write the answers are in ``verdict``, ``sweep``,
``scale`` and ``effects``, and in the packages ``choice``, ``own_system``, ``checking`` and
``counterexample``."""
