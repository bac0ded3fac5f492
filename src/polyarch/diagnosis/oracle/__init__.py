"""Observations and their comparison, without any I/O.

A disturbed run must end as some undisturbed run does.  ``usual`` learns from the undisturbed ones, and
``checkers`` judge the others."""
