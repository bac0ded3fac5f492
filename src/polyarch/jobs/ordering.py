"""Order events without a shared clock."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Any

import msgspec

from polyarch.core import Done, Job, Node, Operation, Random, Record, Verdict, Visit, parameter, rpc

COMPLETE = "no event is forgotten"


class Event(Record):
    """An event in a process, with its logical times."""

    process: int
    number: int
    """Its number in the process."""
    kind: str
    """``local``, ``send`` or ``receive``."""
    message: str
    """For a message: its name."""
    other: int
    """For a message: its receiver or its sender."""
    lamport: int
    vector: tuple[int, ...]


class Happenings(Record):
    """The events of all processes."""

    events: tuple[Event, ...]


class Witnesses(Node):
    """The port: processes in which events happen."""

    timeout = 5.0

    @rpc
    async def happen(self, process: int, other: int) -> int:
        """Cause an event in a process (by number, modulo their number): it sends a message to another process
        or, if that is itself, has a local event.  Returns its Lamport time."""
        raise NotImplementedError

    @rpc(timeout=60.0)
    async def happenings(self) -> Happenings:
        """All events."""
        raise NotImplementedError


class Ordering(Job):
    """Order events without a shared clock.

    What is checked, by the definition of happened-before and not by any clock: if one event happened before
    another, its Lamport time is smaller; and it happened before another exactly if its vector is smaller.
    The events that are reported must include those that clients caused, and the sending of each message.
    """

    port = Witnesses
    of_a_group = True
    rate = 20.0
    processes: int = parameter(
        1000, "range of the process indexes in operations; larger indexes wrap around", least=1
    )
    local: float = parameter(0.3, "share of local events", least=0, most=1)
    most: int = parameter(1500, "maximum number of events that are compared with each other", least=1)

    def visits(self, random: Random) -> Iterator[Visit]:
        while True:
            one, other = random.below(self.processes), random.below(self.processes)
            yield (Operation("happen", (one, one if random.chance(self.local) else other)),)

    async def audit(self, client: Any) -> Happenings:
        happenings: Happenings = await client.happenings()
        return happenings

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        told = audit if isinstance(audit, Happenings) else msgspec.convert(audit, Happenings)
        # Sort by Lamport time: the omitted events then happened before none of the others.
        events = sorted(told.events, key=lambda e: (e.lamport, e.process, e.number))[: self.most]
        try:
            past = happened_before(events)
        except ValueError as cycle:
            return [Verdict("no event happened before itself", False, str(cycle))]
        ordered = wrong_lamport = wrong_vector = 0
        lamport = vector = ""
        for i, a in enumerate(events):
            for j, b in enumerate(events):
                is_before = bool(past[j] >> i & 1)
                ordered += is_before
                if is_before and a.lamport >= b.lamport:
                    wrong_lamport += 1
                    lamport = lamport or f"; first: {_named(a)} happened before {_named(b)}"
                if is_before != _smaller(a.vector, b.vector):
                    wrong_vector += 1
                    vector = vector or f"; first: {_named(a)} and {_named(b)}"
        pairs = len(events) * (len(events) - 1) // 2
        seen = f"{len(events)} events; of {pairs} pairs {ordered} are ordered, {pairs - ordered} concurrent"
        kinds = {e.kind for e in events}
        connected = "receive" in kinds or "send" not in kinds  # otherwise no clock had to follow another
        return [
            Verdict(
                "what happened before has a smaller Lamport time",
                False if wrong_lamport else (ordered > 0 and connected) or None,
                f"{seen}; {wrong_lamport} wrong{lamport}",
            ),
            Verdict(
                "one event happened before another exactly if its vector is smaller",
                False if wrong_vector else (pairs > 0 and connected) or None,
                f"{wrong_vector} of {len(events) ** 2} comparisons wrong{vector}",
            ),
            *(Verdict(COMPLETE, False, why) for why in islice(_forgotten(history, told.events), 1)),
        ]


def _forgotten(history: Sequence[Done], events: Sequence[Event]) -> Iterator[str]:
    caused = Counter(e.lamport for e in events if e.kind != "receive")
    for done in history:
        if done.ok and done.name == "happen":
            caused[done.value] -= 1
            if caused[done.value] < 0:
                yield f"happen{tuple(done.arguments)} gave Lamport time {done.value}; no such event is left"
    sent = {e.message for e in events if e.kind == "send"}
    yield from (
        f"{_named(e)} was never sent" for e in events if e.kind == "receive" and e.message not in sent
    )


def happened_before(events: Sequence[Event]) -> list[int]:
    """For each event, those that happened before it, as a bit set, by the definition (Lamport, 1978): earlier
    in the same process, sent before received, and transitively."""
    place = {(e.process, e.number): i for i, e in enumerate(events)}
    sent = {e.message: i for i, e in enumerate(events) if e.kind == "send"}
    causes: list[list[int]] = []
    for e in events:
        mine = [place.get((e.process, e.number - 1)), sent.get(e.message) if e.kind == "receive" else None]
        causes.append([cause for cause in mine if cause is not None])
    past: list[int | None] = [None] * len(events)
    for start in range(len(events)):
        stack = [start]
        while stack:
            i = stack[-1]
            missing = [c for c in causes[i] if past[c] is None]
            if missing:
                stack += missing
                if len(stack) > 2 * len(events):
                    raise ValueError(f"the causes of {_named(events[start])} form a cycle")
                continue
            stack.pop()
            bits = 0
            for c in causes[i]:
                bits |= (past[c] or 0) | 1 << c
            past[i] = bits
    return [bits or 0 for bits in past]


def _smaller(a: tuple[int, ...], b: tuple[int, ...]) -> bool:
    return a != b and len(a) == len(b) and all(x <= y for x, y in zip(a, b))


def _named(e: Event) -> str:
    return f"{e.kind} {e.message or e.number} at {e.process} (Lamport {e.lamport}, vector {e.vector})"
