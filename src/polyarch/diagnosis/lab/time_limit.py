"""What the lab and the engine both know about the time limit."""

TOO_LATE = "the time limit was reached"
GRACE = 3.0
"""Seconds beyond it for confirming a finding, which would otherwise be lost."""
