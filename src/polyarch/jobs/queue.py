"""Carry events from producers to consumers."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from statistics import median
from typing import Any

import msgspec

from polyarch.core import Done, Job, Measure, Node, Operation, Random, Record, Verdict, Visit, parameter, rpc
from polyarch.jobs.workload.popularity import Popularity

NOTHING_LOST = "no acknowledged event is lost"
NOTHING_TWICE = "no event is processed twice"
ORDER_PER_KEY = "events with the same key are processed in order"
TOTAL_ORDER = "all events are processed in order"
NOTHING_INVENTED = "only published events are processed"
ONLY_POISON = "only poison is put aside as a dead letter"

_PAGE = 5000  # events fetched at a time: far below the largest message


class Processed(Record, array_like=True):
    """A consumer's result for an event."""

    group: int
    """The consumer's group."""
    event: int
    published: float
    """When the producer was asked to publish the event, in seconds by its clock."""
    at: float
    """When the result was stored, in seconds by the store's clock."""
    dead: bool = False
    """Whether the event was put aside as a dead letter, because no consumer could process it."""


class Outcome(Record):
    """The results of all events."""

    groups: int
    """Consumer groups, each of which must process every event."""
    processed: tuple[Processed, ...]
    """In the order in which the results were stored."""


class Messaging(Node):
    """The port: producers that publish events, and the results of the consumers."""

    timeout = 10.0

    @rpc
    async def publish(self, event: int, key: str, poison: bool = False) -> None:
        """Return when the event is acknowledged.  ``poison``: no consumer can process it."""
        raise NotImplementedError

    @rpc(timeout=3600.0)
    async def drained(self) -> int:
        """Wait until no events are waiting for a consumer; returns the number of consumer groups."""
        raise NotImplementedError

    @rpc
    async def processed(self, start: int, most: int) -> tuple[Processed, ...]:
        """A page of the results, in the order in which they were stored."""
        raise NotImplementedError


class Queue(Job):
    """Carry events from producers to consumers: count the lost, the repeated and the reordered ones.

    What is checked, for each consumer group: every acknowledged event was processed or put aside as a dead
    letter, none was processed twice, and if one was acknowledged before another was published, it was
    processed first.  No event was processed that was refused or never published, and only poison is put
    aside.  An event counts as processed when its result is stored.
    """

    port = Messaging
    saturates = False
    measures = (
        Measure("lost_events", "{} acknowledged events were lost", better="low"),
        Measure("missing", "{} events were never processed, acknowledged or not", better="low"),
        Measure("repeated", "{} events were processed more than once", better="low"),
        Measure("reordered", "{} events were processed too late for their order", better="low"),
        Measure("reordered_in_key", "{} of them after a later one with the same key", better="low"),
        Measure("dead_letters", "{} events were put aside as dead letters"),
        Measure("backlog", "up to {} events waited", better="low"),
        Measure("drain_s", "the last event was processed {} s after it was published", "s", "low"),
        Measure("delivery_ms", "half of the events were processed within {} ms", "ms", "low"),
    )
    small = {"keys": 3}
    keys: int = parameter(100, "different keys", least=1)
    skew: float = parameter(0.0, "Zipf exponent of key popularity; 0: uniform", least=0, most=4)
    poison: float = parameter(0.0, "share of events that no consumer can process", least=0, most=1)

    def visits(self, random: Random) -> Iterator[Visit]:
        popularity = Popularity(self.keys, self.skew)
        event = 0
        while True:
            event += 1
            key = f"key-{popularity.draw(random)}"
            yield (Operation("publish", (event, key, random.chance(self.poison))),)

    async def audit(self, client: Any) -> Outcome:
        return Outcome(await client.drained(), await _results(client))

    async def queued(self, client: Any, history: Sequence[Done]) -> list[tuple[float, float]]:
        """An event waits from its acknowledgement until each group has processed it."""
        first = {(one.group, one.event): one.at for one in reversed(await _results(client))}
        groups = range(max((group for group, _ in first), default=0) + 1)
        return [
            (done.end, first.get((group, done.arguments[0]), math.inf))
            for done in history
            if done.ok
            for group in groups
        ]

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        found = _Findings(history, audit)
        some = bool(found.outcome.processed) or None
        return [
            _none(NOTHING_LOST, found.lost, found.acknowledged),
            _none(NOTHING_TWICE, found.repeated, some),
            _none(ORDER_PER_KEY, found.reordered_in_key, some),
            _none(TOTAL_ORDER, found.reordered, some),
            _none(NOTHING_INVENTED, found.invented, some),
            *([_none(ONLY_POISON, found.given_up, some)] if found.given_up else ()),
        ]

    def figures(self, history: Sequence[Done], audit: Any) -> dict[str, Any]:
        found = _Findings(history, audit)
        figures: dict[str, Any] = {
            "lost_events": len(found.lost),
            "missing": len(found.missing),
            "repeated": len(found.repeated),
            "reordered": len(found.reordered),
            "reordered_in_key": len(found.reordered_in_key),
            "dead_letters": sum(one.dead for one in found.first),
        }
        done = [one for one in found.first if not one.dead]
        if done:
            last = max(done, key=lambda one: one.published)
            figures["backlog"] = max(map(_longest, _by_group(done)))
            figures["drain_s"] = round(max(one.at for one in done) - last.published, 3)
            figures["delivery_ms"] = round(1e3 * median(one.at - one.published for one in done), 3)
        return figures


async def _results(client: Any) -> tuple[Processed, ...]:
    processed: list[Processed] = []
    while page := await client.processed(len(processed), _PAGE):
        processed += page
    return tuple(processed)


class _Findings:
    """Errors in the results: events, counted once for each group."""

    def __init__(self, history: Sequence[Done], audit: Any) -> None:
        self.outcome = msgspec.convert(audit or Outcome(0, ()), Outcome)
        published = {done.arguments[0]: done for done in history if done.name == "publish"}
        seen: dict[tuple[int, int], None] = {}
        self.first: list[Processed] = []
        """The first result of each event in each group."""
        self.repeated: list[int] = []
        self.reordered: list[int] = []
        self.reordered_in_key: list[int] = []
        self.invented: list[int] = []
        latest: dict[tuple[int, str], float] = {}
        """By group and key, the latest publication time of the events processed so far."""
        for one in self.outcome.processed:
            if (one.group, one.event) in seen:
                self.repeated.append(one.event)
                continue
            seen[one.group, one.event] = None
            self.first.append(one)
            done = published.get(one.event)
            if done is None or done.failed:
                self.invented.append(one.event)
            elif not one.dead:
                for key, late in (("", self.reordered), (str(done.arguments[1]), self.reordered_in_key)):
                    if done.outcome == "ok" and done.end < latest.get((one.group, key), 0.0):
                        late.append(one.event)
                    latest[one.group, key] = max(done.start, latest.get((one.group, key), 0.0))
        healthy = {event for event, done in published.items() if not any(done.arguments[2:3])}
        handled = {(one.group, one.event) for one in self.outcome.processed if not one.dead}
        self.given_up = [event for group, event in seen if event in healthy and (group, event) not in handled]
        groups = range(max(1, self.outcome.groups) if audit else 0)
        self.missing = [
            event
            for event, done in published.items()
            for group in groups
            if done.outcome != "fail" and (group, event) not in seen
        ]
        self.lost = [event for event in self.missing if published[event].outcome == "ok"]
        self.acknowledged = (bool(groups) and any(done.outcome == "ok" for done in history)) or None


def _none(name: str, wrong: Sequence[int], tested: bool | None) -> Verdict:
    first = f"; first: event {wrong[0]}" if wrong else ""
    return Verdict(name, not wrong if wrong else tested, f"{len(wrong)} events{first}")


def _by_group(processed: Iterable[Processed]) -> Iterator[list[Processed]]:
    for _, group in groupby(sorted(processed, key=lambda one: one.group), key=lambda one: one.group):
        yield list(group)


def _longest(processed: Sequence[Processed]) -> int:
    """The maximum number of events that waited at the same time."""
    waiting = longest = 0
    changes = [(one.published, 1) for one in processed] + [(one.at, -1) for one in processed]
    for _, change in sorted(changes):
        waiting += change
        longest = max(longest, waiting)
    return longest
