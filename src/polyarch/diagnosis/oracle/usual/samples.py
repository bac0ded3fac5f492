"""Which calls belong to which request.  Costs, reach and the model for predictions all begin with this."""

from __future__ import annotations

import bisect
from collections import defaultdict
from collections.abc import Sequence
from typing import NamedTuple

from polyarch.core import Done
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.reach import Reach
from polyarch.own_systems.instruments.messages import CLIENT
from polyarch.runtimes.links.ledger import Exchange


class Sample(NamedTuple):
    """Answered requests of one kind during which no others were under way, and the calls that they caused."""

    requests: Sequence[Done]
    exchanges: Sequence[Exchange]
    seen: Observation


def samples_in(observed: Sequence[Observation], reach: Reach, together: int = 1) -> dict[str, list[Sample]]:
    """By kind of request.  ``reach`` knows what timers do.  ``together``: how many requests may overlap."""
    by_kind: dict[str, list[Sample]] = defaultdict(list)
    for seen in observed:
        for group in overlapping(seen.history):
            if len(group) <= together and all(done.ok and done.name == group[0].name for done in group):
                by_kind[group[0].name].append(Sample(group, _during(seen, group), seen))
    found = {}
    for kind, samples in sorted(by_kind.items()):
        chains = reach.own([one.exchanges for one in samples])
        if own := [one._replace(exchanges=chain) for one, chain in zip(samples, chains) if chain]:
            found[kind] = own
    return found


def _during(seen: Observation, group: Sequence[Done]) -> Sequence[Exchange]:
    if len(group) == len(seen.history):  # the wires' own clock will do
        asked = [one for one in seen.exchanges if one.source == CLIENT]
        begin, end = (asked[0].start, max(one.end for one in asked)) if asked else (0.0, 0.0)
    else:
        begin, end = seen.epoch + group[0].start, seen.epoch + max(done.end for done in group)
    first = bisect.bisect_left(seen.exchanges, begin, key=lambda one: one.start)
    return seen.exchanges[first : bisect.bisect_right(seen.exchanges, end, key=lambda one: one.start)]


def overlapping(history: Sequence[Done]) -> list[list[Done]]:
    """The requests in groups, between which none was under way."""
    groups: list[list[Done]] = []
    until = 0.0
    for done in sorted(history, key=lambda done: done.start):
        if not groups or done.start >= until:
            groups.append([])
        groups[-1].append(done)
        until = max(until, done.end)
    return groups
