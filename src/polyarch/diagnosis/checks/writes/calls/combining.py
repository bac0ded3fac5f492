"""The pairs of faults that ``check`` tries in one request."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from polyarch.diagnosis.checks.writes.calls.results import Result
from polyarch.diagnosis.oracle.aims import HELD, Aim
from polyarch.runtimes.links.protocols.names import may_write


def pairs_of_faults(results: Sequence[Result], ways: Collection[str]) -> list[tuple[Aim, Aim]]:
    """Each fault that the system has handled, with one at a write that followed it.  Those at a retry or a
    compensation come first, and the slow ones last.  ``results``: those of one request so far."""
    tried = {result.aims for result in results}
    pairs = []
    for result in results:
        first, *others = result.aims
        if others or result.outcome not in ("nothing", "once") or first.call not in result.calls:
            continue
        for call, timed in result.calls.items():
            if timed.begin > result.calls[first.call].begin and may_write(call.name):
                pairs += [(first, Aim(call, way)) for way in ways if way in timed.ways]
    pairs = [pair for pair in pairs if pair not in tried]
    usual = results[0].request.calls if results else {}
    return sorted(pairs, key=lambda pair: (pair[1].call in usual, HELD in (pair[0].way, pair[1].way)))
