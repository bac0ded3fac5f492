"""The one rule for a promise about a user's system: broken outranks unknown, which outranks holds."""

from __future__ import annotations

from collections.abc import Iterable

from polyarch.core import Verdict


def verdict_on(
    promise: str,
    *,
    breaches: Iterable[str] = (),
    gaps: Iterable[str] = (),
    evidence: Iterable[str] = (),
    untested: str = "",
    excused: bool = False,
) -> Verdict:
    """A promise holds only with some evidence.  Empty texts count for nothing.  ``untested``: what is said
    without evidence.  ``excused``: whether a breach is reported without failing the run."""
    if breach := next(filter(None, breaches), ""):
        return Verdict(promise, False, breach, promised=not excused)
    if gap := next(filter(None, gaps), ""):
        return Verdict(promise, None, gap)
    if shown := ", ".join(filter(None, evidence)):
        return Verdict(promise, True, shown)
    return Verdict(promise, None, untested)
