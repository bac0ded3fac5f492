"""The evidence of a verdict as it is stored, shown and compared.

The checkers see the audit's reads as operations of a client -1, at made-up times after the load.  The
schedules and recordings of earlier releases contain that text, and a replay is compared with it."""

from __future__ import annotations

import re

_TIMES = r" from (\d[\d.e-]*) to (\d[\d.e-]*\d|\d)( s\b)?"
_FINAL = re.compile(rf"client -1: (.*?){_TIMES}")
_TIMED = re.compile(rf"(client \d+: .*?){_TIMES}")
_OVERDRAWN = re.compile(r"( held -\d+) (?:at [\d.]+ s|in the end)$")
_LATE = re.compile(r"`?(\w+)`?( was not answered in time)")
_LIMITS = re.compile(r"[:;] retried for \S+ s(, and the last attempt waited \S+ s)?$")
_DIFFERENCE = re.compile(r"; a difference( at |: ).*", re.DOTALL)


def with_limits(detail: str, limit: float, waited: float | None = None) -> str:
    """The detail of a failure that ended the retries of an audit.  ``waited``: seconds of the last attempt,
    if it timed out."""
    limits = f"retried for {limit:g} s" + (f", and the last attempt waited {waited:.3g} s" if waited else "")
    return "; ".join(filter(None, (_LATE.sub(r"`\1`\2", detail), limits)))


def without_made_up_times(detail: str) -> str:
    """Name the audit's reads as such."""
    return _FINAL.sub(r"the final \1", detail)


def comparable(detail: str) -> str:
    """The part of the evidence that all releases word alike."""
    detail = _LATE.sub(r"\1\2", _LIMITS.sub("", _DIFFERENCE.sub("", detail)))
    return _OVERDRAWN.sub(r"\1", without_made_up_times(detail))


def readable(detail: str) -> str:
    """Name the audit's reads as such, and write times as the diagram does."""
    detail = without_made_up_times(detail)
    return _TIMED.sub(lambda m: m[0] if m[4] else f"{m[1]} from {_time(m[2])} to {_time(m[3])} s", detail)


def _time(text: str) -> str:
    try:
        return f"{float(text):.4f}"
    except ValueError:
        return text


def broken(promise: str, detail: str) -> str:
    """``Broken: every add counts once (counted 1, expected 2).``"""
    evidence = readable(detail).strip().rstrip(".")
    return f"Broken: {promise} ({evidence})." if evidence else f"Broken: {promise}."
