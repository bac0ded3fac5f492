"""Breaks whole parts of a system under a steady load.

``diagnose`` lists the steps.  ``whole_parts`` and ``power`` have the experiments, and ``judging`` and
``summary`` make the record.  ``single_load`` is ``run`` with ``--fault`` or ``--duration``, and ``exploring``
is ``check`` for a system without an adapter."""
