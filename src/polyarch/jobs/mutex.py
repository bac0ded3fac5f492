"""Mutual exclusion: admit one participant at a time to a critical section."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from operator import attrgetter
from typing import Any

import msgspec

from polyarch.core import Done, Job, Node, Operation, Random, Record, Verdict, Visit, parameter, rpc

EXCLUSIVE = "never two in the critical section"

_FASTEST = 2.1  # more than the speed of any clock that check lets drift
_CROWD = 16  # consecutive stays that are compared


class Turn(Record):
    """One stay in the critical section."""

    number: int
    """The number of the entry, as counted by the resource."""
    waited: float
    """Seconds from the request to the entry."""


class Usage(Record):
    """A report of the resource that the critical section protects."""

    entries: int
    overlaps: tuple[str, ...]
    """Each time that a participant entered while another one was inside."""
    last: bool = True
    """Whether every participant could enter in the end, when all faults were healed."""


class CriticalSection(Node):
    """The port: participants that need exclusive access."""

    timeout = 60.0

    @rpc
    async def enter(self, participant: int, seconds: float) -> Turn:
        """A participant (by number, modulo their number) enters the critical section, stays for ``seconds``,
        and leaves."""
        raise NotImplementedError

    @rpc
    async def usage(self) -> Usage:
        """The resource's report, after every participant has tried to enter once more."""
        raise NotImplementedError


class Mutex(Job):
    """Mutual exclusion: admit one participant at a time to a critical section, and eventually all that ask.

    What is checked: the resource in the section is never used by two participants at once; and when all
    faults are healed, every participant can enter.  Requests that a broken system does not grant count as
    failed operations.  The resource's report proves nothing if it has counted fewer entries than were
    granted, and it is overruled if clients got more stays than fit into the time.
    """

    port = CriticalSection
    of_a_group = True
    rate = 20.0
    small = {"stay": 0.05}
    participants: int = parameter(
        1000, "range of the participant indexes in operations; larger indexes wrap around", least=1
    )
    stay: float = parameter(0.005, "mean time in the critical section", least=0, unit="s")

    def visits(self, random: Random) -> Iterator[Visit]:
        while True:
            who = random.below(self.participants)
            yield (Operation("enter", (who, random.exponential(self.stay) if self.stay else 0.0)),)

    async def audit(self, client: Any) -> Usage:
        usage: Usage = await client.usage()
        return usage

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        usage = audit if isinstance(audit, Usage) else msgspec.convert(audit, Usage)
        asked = [done for done in history if done.name == "enter"]
        let_in = sum(done.outcome == "ok" for done in asked)
        first = f"; first: {usage.overlaps[0]}" if usage.overlaps else ""
        detail = f"{usage.entries} entries, {len(usage.overlaps)} while another one was inside{first}"
        most = max(overtaken(asked), default=0)
        share = f"{let_in} of {len(asked)} requests granted; at most {most} later requests overtook one"
        alone = False if usage.overlaps else usage.entries >= max(1, let_in) or None
        if alone is not False and (crowd := _crowd(asked)):
            alone, stays = False, sum(done.arguments[1] for done in crowd)
            within = max(done.end for done in crowd) - crowd[0].start
            detail = (
                f"{len(crowd)} stays of {stays:.3f} s in all were asked for and over within {within:.3f} s"
            )
        elif alone is None and let_in:
            detail = f"the resource has counted only {usage.entries} of {let_in} entries"
        return [
            Verdict(EXCLUSIVE, alone, detail),
            Verdict("every participant gets in when all is healed", usage.last, share),
        ]

    def conflict(self, history: Sequence[Done], audit: Any) -> Sequence[Done]:
        return _crowd([done for done in history if done.name == "enter"])


def _crowd(asked: Sequence[Done]) -> list[Done]:
    """Stays that cannot have followed one another, even by a clock that runs fast."""
    granted = sorted((done for done in asked if done.ok), key=attrgetter("start"))
    for at, first in enumerate(granted):
        later, stays = sorted(granted[at : at + _CROWD], key=attrgetter("end")), 0.0
        for count, done in enumerate(later, 1):
            stays += done.arguments[1]
            if count > 1 and done.end >= first.end and stays > _FASTEST * (done.end - first.start):
                return sorted(later[:count], key=attrgetter("start"))
    return []


def overtaken(history: Sequence[Done]) -> list[int]:
    """For each request, in order: the number of later requests that were granted before it."""
    turns = sorted(
        (done.start, msgspec.convert(done.value, Turn).number) for done in history if done.outcome == "ok"
    )
    numbers = [number for _, number in turns]
    return [sum(later < number for later in numbers[i + 1 :]) for i, number in enumerate(numbers)]
