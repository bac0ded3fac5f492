"""Explains a failing schedule.  ``story`` watches its replay, ``folding`` chooses the messages that are left
out, and ``space_time`` draws it."""
