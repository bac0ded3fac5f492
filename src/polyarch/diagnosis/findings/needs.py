"""What becomes of each kind of request without a part."""

from __future__ import annotations

from collections.abc import Iterator

from polyarch.core import Done
from polyarch.diagnosis.findings.record import Effect, Need
from polyarch.diagnosis.oracle.outages import Observed

_HELD_UP, _WINDOW = 0.7, 2.0
"""Seconds by which a request must be late to count as blocked, and for which that must last."""
_FEW = 3
_TOO_LATE = 10.0
"""Seconds after which users have given up, and no longer see an error."""


def needs_of(seen: Observed) -> Iterator[Need]:
    """The effect of a kill or a pause on each kind of request that met it."""
    if seen.way in ("crash", "pause"):
        stopped = blocked(seen)
        for kind in seen.outage.usual:
            if effect := stopped.get(kind) or _effect(seen, kind):
                yield Need(request=kind, part=seen.part, fault=seen.way, effect=effect)


def _effect(seen: Observed, kind: str) -> Effect | None:
    outage, kinds = seen.outage, seen.balanced if kind in seen.balanced else [kind]
    met = [d for d in outage.hit if d.name in kinds and outage.struck <= d.start < outage.restart]
    answered = [d for d in met if d.end <= outage.restart and d.code != "timeout"]
    answered = [d for d in answered if d.outcome == "ok" or d.end - d.start < _TOO_LATE]
    waited = [d for d in met if d not in answered and outage.restart - d.start > _late(seen, d)]
    good = [d for d in answered if d.outcome == "ok"]
    if not good:
        return "fails" if answered else "hangs" if waited else None
    affected = len(answered + waited) - sum(not outage.stalled(d) for d in good)
    often = 4 * affected > len(answered + waited) or (kind in seen.balanced and affected > 1)
    return "degrades" if often or kind in seen.changed else "works"


def blocked(seen: Observed) -> dict[str, Effect]:
    """The kinds of request that do not call a hanging part, and had stopped by the end of the fault."""
    outage, found = seen.outage, dict[str, Effect]()
    for kind in seen.bystanders if not {*seen.ended} - {*seen.consumers} else ():
        met = [
            d
            for d in outage.hit
            if d.name == kind and outage.struck <= d.start < outage.restart - _late(seen, d)
        ]
        last = max(met[-_FEW:], [d for d in met if d.start > met[-1].start - _WINDOW], key=len)
        late = sum(d.end - d.start > _late(seen, d) for d in last)
        failed = sum(d.outcome != "ok" for d in last)
        if len(last) >= _FEW and 3 * max(late, failed) >= 2 * len(last):
            found[kind] = "hangs" if late >= failed else "fails"
    return found


def _late(seen: Observed, done: Done) -> float:
    return _HELD_UP + 2 * seen.outage.usual[done.name]
