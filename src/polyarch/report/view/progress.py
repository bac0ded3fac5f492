"""Compares the progress of a run before and after a death, from the pictures of its nodes."""

import dataclasses
from collections.abc import Iterable, Sequence

from polyarch.experiment.recording.format import Change, Delivered, Run
from polyarch.report.view.blame import Incident
from polyarch.report.view.telling import seconds

_SETTLED = 3_000_000
"""A message that has reached no further node for so many microseconds has stopped spreading."""


@dataclasses.dataclass(slots=True)
class _Message:
    first: int
    last: int
    """The times of its first and of its latest delivery."""
    holders: int = 0
    """A bit for each node that has delivered it."""


class Spread:
    """Follows which nodes have delivered each message that is meant for all."""

    def __init__(self) -> None:
        self._messages: dict[int, _Message] = {}
        self._unknown: set[int] = set()
        """The nodes of which some deliveries are unknown."""

    def add(self, deliveries: Iterable[Delivered]) -> None:
        """Note further deliveries, in the order of time."""
        for delivery in deliveries:
            if delivery.message is None:
                self._unknown.add(delivery.node)
                continue
            message = self._messages.setdefault(delivery.message, _Message(delivery.at, delivery.at))
            message.last = delivery.at
            message.holders |= 1 << delivery.node

    def headline(self, run: Run, incidents: Sequence[Incident]) -> str:
        """How many messages have reached everybody, and how many have not; empty if there are none."""
        crashes = [fault for fault in run.disturbances if fault.kind == "crash"]
        crashed = {part for fault in crashes for part in fault.who}
        stayed = {node for node, part in enumerate(run.pictures.parts) if part not in crashed}
        judged = stayed - self._unknown
        if not self._messages or not judged:
            return ""
        peers = "living peers"
        if judged != stayed:
            peers = "peers whose deliveries are known"
        elif any(fault.end is not None for fault in crashes):
            peers = "peers that never died"
        everybody = sum(1 << node for node in judged)
        whole = [one for one in self._messages.values() if one.holders & everybody == everybody]
        partial = [one for one in self._messages.values() if one.holders & everybody != everybody]
        missed = [one for one in partial if run.duration - one.last >= _SETTLED]
        text = (
            f"By {run.duration / 1e6:.1f} s, {len(whole):,} of {len(self._messages):,} published messages "
            f"had reached all {len(judged):,} {peers}"
        )
        if spreading := len(partial) - len(missed):
            text += f", and {spreading:,} could still spread"
        return f"{text}. {_misses(missed, [*whole, *missed], _latest_death(incidents))}"


def _misses(missed: Sequence[_Message], settled: Sequence[_Message], death: Incident | None) -> str:
    if not missed:
        return "No peer has missed a message."
    if death is None:
        return f"So far, {len(missed):,} failed to reach them all."
    before, of = (sum(one.first < death.start for one in some) for some in (missed, settled))
    return (
        f"Before {death.name} died, {before:,} of {of:,} failed to reach them all; "
        f"since then, {len(missed) - before:,} of {len(settled) - of:,}."
    )


def growth(name: str, run: Run, changes: Iterable[Change], incidents: Sequence[Incident]) -> str:
    """The highest value of a counter in the nodes' pictures, and how fast it has grown before and after the
    latest death; empty if no picture has it."""
    values = [(one.at, int(n)) for one in changes if (n := one.picture.state.get(name, "")).isdecimal()]
    if not values:
        return ""

    def value(time: int) -> int:
        return max((n for at, n in values if at <= time), default=0)

    def gained(since: int, until: int) -> str:
        return f"{value(until) - value(since):,} in the {seconds(until - since)}"

    text = f"The number of {name} has grown to {value(run.duration):,}"
    death = _latest_death(incidents)
    if death is None or not 0 < death.start < run.duration:
        return f"{text}."
    before, after = gained(0, death.start), gained(death.start, run.duration)
    return f"{text}: by {before} before {death.name} died, and by {after} since."


def _latest_death(incidents: Sequence[Incident]) -> Incident | None:
    return next((incident for incident in reversed(incidents) if incident.kind == "crash"), None)
