"""``polyarch check``: searches simulated schedules for one that breaks a promise.

A ``schedule`` records everything that decides a run.  ``nemesis`` draws its faults from a seed: a few kinds
at a time, alone or in the patterns that break distributed systems.  ``execute`` runs it, and checks
invariants every 0.1 s and before each fault.  ``search`` hands seeds to workers; the first failing seed is
the answer, however many workers there are.  ``shrink`` reduces its schedule for as long as the same promise
is broken. ``history`` checks histories that were recorded elsewhere.
"""
