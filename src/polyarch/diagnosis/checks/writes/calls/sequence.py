"""The calls of an experiment across services, few enough to be drawn."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from polyarch.diagnosis.copy.journey import Request, Shown
from polyarch.diagnosis.findings.record import Hop
from polyarch.diagnosis.oracle.aims import RACE
from polyarch.diagnosis.oracle.observation import Observation, Timed
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.diagnosis.oracle.usual.sent import is_write, verb_of

_MOST = 18
"""Arrows that fit a screen."""


def sequence_of(request: Request, seen: Observation) -> tuple[Hop, ...]:
    """Empty for a single program.  Reads of stores are left out, unless the fault has struck them."""
    usual = request.usual
    programs = {name for name, product in usual.context.products.items() if not product}
    ends = {name for timed in seen.calls for name in (timed.call.caller, timed.call.callee)}
    if len(programs & ends) < 2:
        return ()
    front = request.service if isinstance(request, Shown) else seen.calls[0].call.caller
    hops = [*_merged(_hops(usual, seen, front))]
    if len(hops) <= _MOST:
        return tuple(hops)
    struck = next((at for at, hop in enumerate(hops) if hop.fate), 0)
    begin = max(0, min(struck - _MOST // 3, len(hops) - _MOST))
    before, after = begin, len(hops) - begin - _MOST
    return (*_gap(before), *hops[begin : begin + _MOST], *_gap(after))


def _hops(usual: Usual, seen: Observation, front: str) -> Iterator[Hop]:
    """Only the first request and its answer are drawn, since the wires do not time the others."""
    answer, aim = seen.answers[0], seen.aims[0]
    yield Hop("", front, answer.request)
    timed_hops = [(answer.seconds, Hop(front, "", answer.status))]
    for timed in (timed for timed in seen.calls if _is_telling(usual, timed)):
        call, fate = timed.call, ""
        if timed.struck:
            fate = "held" if aim.way == RACE else aim.label
        source, target = (call.caller, call.callee) if timed.asked else (call.callee, call.caller)
        timed_hops.append((timed.begin, Hop(source, target, call.name, fate)))
    yield from (hop for _, hop in sorted(timed_hops, key=lambda pair: pair[0]))


def _is_telling(usual: Usual, timed: Timed) -> bool:
    if timed.struck:
        return True
    is_to_a_store = bool(usual.context.products.get(timed.call.callee))
    is_a_delivery = not timed.asked and verb_of(timed.call) not in ("BEGIN", "COMMIT")
    return not is_to_a_store or is_write(timed) or is_a_delivery


def _merged(hops: Iterator[Hop]) -> Iterator[Hop]:
    """Retries are one arrow."""
    latest = next(hops)
    for hop in hops:
        if hop == replace(latest, times=1):
            latest = replace(latest, times=latest.times + 1)
        else:
            yield latest
            latest = hop
    yield latest


def _gap(calls: int) -> list[Hop]:
    return [Hop("", "", f"{calls} more")] if calls else []
