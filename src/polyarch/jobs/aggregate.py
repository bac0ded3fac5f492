"""Compute the mean of all members' values."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import msgspec

from polyarch.core import Done, Job, Measure, Node, Operation, Random, Record, Verdict, Visit, parameter, rpc
from polyarch.core.picture import Snapshot


class Reading(Record, array_like=True):
    """A member's value, and its estimate."""

    address: str
    value: float
    """Its own."""
    estimate: float
    """Its estimate of the mean of all values."""


class Readings(Record):
    """The readings of all members that answer."""

    of: tuple[Reading, ...]


class Gauges(Node):
    """The port: members that each have a number (a load, a temperature, free space)."""

    timeout = 5.0

    @rpc
    async def change(self, member: int, value: float) -> None:
        """Set a member's own value (the member by number, modulo their number)."""
        raise NotImplementedError

    @rpc
    async def estimate(self, member: int) -> float:
        """A member's estimate of the mean."""
        raise NotImplementedError

    @rpc(timeout=120.0)
    async def readings(self) -> Readings:
        """All readings, after recent changes have had time to spread."""
        raise NotImplementedError


class Aggregate(Job):
    """Compute the mean of all members' values; any of them can be asked.

    What is checked: when all faults are healed and the load is over, each member's estimate is the mean of
    the values of all living members, within a fraction of their spread.
    """

    port = Gauges
    of_a_group = True
    rate = 50.0
    saturates = False  # a member answers with its current estimate, which costs it nothing
    measures = (
        Measure("error", "estimates are off by {}", better="low"),
        Measure("spread", "estimates differ by {} (standard deviation)", better="low"),
    )
    members: int = parameter(
        1000, "range of the member indexes in operations; larger indexes wrap around", least=1
    )
    changes: float = parameter(0.2, "share of operations that change a value", least=0, most=1)
    error: float = parameter(
        0.001, "tolerated error of an estimate, as a fraction of the values' spread", least=0
    )

    @staticmethod
    def headline(pictures: Mapping[str, Snapshot]) -> str:
        states = [one.state for one in pictures.values() if {"estimate", "value"} <= one.state.keys()]
        if not states:
            return ""
        estimates = [float(state["estimate"]) for state in states]
        span = " to ".join(dict.fromkeys(f"{one:.1f}" for one in (min(estimates), max(estimates))))
        mean = sum(float(state["value"]) for state in states) / len(states)
        return f"The living members estimate the mean at {span}; their values now have the mean {mean:.1f}."

    def visits(self, random: Random) -> Iterator[Visit]:
        while True:
            member = random.below(self.members)
            if random.chance(self.changes):
                yield (Operation("change", (member, round(random.between(0.0, 100.0), 3))),)
            else:
                yield (Operation("estimate", (member,)),)

    async def audit(self, client: Any) -> Readings:
        readings: Readings = await client.readings()
        return readings

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        readings = (audit if isinstance(audit, Readings) else msgspec.convert(audit, Readings)).of
        name = "each estimate is the mean of all values"
        if not readings:
            return [Verdict(name, False, "nobody answers")]
        values = [r.value for r in readings]
        mean, spread = sum(values) / len(values), max(values) - min(values)
        worst = max(readings, key=lambda r: abs(r.estimate - mean))
        off = abs(worst.estimate - mean)
        detail = f"the mean of {len(values)} is {mean:.6g}; the worst estimate is off by {off:.3g}"
        return [Verdict(name, off <= self.error * spread + 1e-9, f"{detail} ({worst.address})")]
