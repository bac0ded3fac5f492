"""``break``: tests each kind of write with faults at its calls, with repeats and with races.

Each file in ``kinds/`` plans one kind of experiment, and ``calls/`` has what they share.  ``results`` makes
the record."""
