"""Which experiments belong together, and which of them a copy runs."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from polyarch.diagnosis.engine.series import Experiment
from polyarch.diagnosis.engine.shares import Share
from polyarch.diagnosis.oracle.usual.topology import Topology
from polyarch.diagnosis.oracle.ways import EVENTS, WAYS, kills

_KILLS = "kills"


def group_of(topology: Topology, part: str, way: str) -> str:
    """What one store loses may show only at the kill of another.  The timeouts that the pause of a part shows
    decide for how long it and its replicas are disconnected."""
    if way == "crash" and topology.services[part].what not in ("", "nginx"):
        return _KILLS
    if WAYS[way].isolates and not kills(way) and way not in EVENTS:
        return f"{topology.twins(part)[0]} isolated"
    return f"{part} {way}"


def turns(
    planned: Sequence[Experiment], share: Share, is_whole: Callable[[], bool], *, cuts_power: bool
) -> Iterator[Experiment]:
    """A copy finishes one group before it asks for the next.  The one that kills the stores goes straight on
    to their power cuts, so that must not be the first, which does what the others leave."""
    planned = [*planned]
    offered = share.offered([one.group for one in planned])
    left = offered - {_KILLS} if cuts_power and not share.number else {*offered}
    for one in planned:
        if one.group not in offered:
            if not share.number or one.way == "retry":  # a retry follows each copy's own faults
                yield one
        elif one.group in left:
            left.remove(one.group)
            if is_whole() and share.takes(one.group):
                yield from (other for other in planned if other.group == one.group and is_whole())
                if one.group == _KILLS and cuts_power and share.copies > 2:
                    left.clear()
