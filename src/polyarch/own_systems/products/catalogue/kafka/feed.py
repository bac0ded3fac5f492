"""The feed of Kafka.  Its rows are the records that a consumer group has not yet committed.

A log cannot be rewound, and need not be: a record that every group has committed is never delivered again.
So a rewind only moves the groups past what an experiment has left.
"""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict
from collections.abc import Mapping
from typing import Any

from polyarch.own_systems.instruments.feeds.feed import WAITING, Change, Difference, Feed, Place
from polyarch.own_systems.instruments.feeds.history import NotRewound
from polyarch.own_systems.products.catalogue.kafka.broker import Broker, Group, Partition
from polyarch.runtimes.links.protocols.names import without_values

_COMMIT = 5.5
"""Seconds for which a new record is awaited.  By default, clients commit every five."""
_POLL = 0.05

Backlog = dict[str, list[tuple[Partition, int]]]
"""By group: the partitions and offsets."""


class Kafka(Feed):
    """A single broker."""

    def __init__(self, store: str, path: str, login: tuple[str, str]) -> None:
        super().__init__(store, path, login)
        self.groups: dict[str, Group] = {}
        self._in_vain: set[object] = set()
        """The records that were awaited without success, and the groups that have never committed."""
        self._of_tests: set[str] = set()
        self.unconsumed: list[str] = []
        """The topics that none of those groups reads, without the ids in their names."""

    def leave_out(self, group: str) -> None:
        """Nothing waits for a group that only the user's tests have, since they have left by then."""
        if group not in self.groups:
            self._of_tests.add(group)

    @property
    def remark(self) -> str:
        """What the answer must say about the run's kills."""
        if not (self.groups and self.may_instrument):
            return ""
        return (
            f"a killed consumer is removed from its group in {self.store} when it starts again; "
            "in production, its messages wait until its session times out (45 s by default)"
        )

    @property
    def _broker(self) -> Broker:
        if not self.open:
            self.open[""] = Broker(self.path)
        broker: Broker = self.open[""]
        return broker

    def _backlog(self) -> Backlog:
        partitions = self._broker.partitions()
        groups, ends = self._broker.groups(partitions), self._broker.ends(partitions)
        self.groups = {name: group for name, group in groups.items() if name not in self._of_tests}
        consumed = {without_values(topic) for group in self.groups.values() for topic, _ in group.offsets}
        self.unconsumed = sorted({without_values(topic) for topic, _ in partitions} - consumed)
        return {name: self._broker.waiting(group, ends) for name, group in self.groups.items()}

    async def drain(self) -> None:
        """Give the consumers time to commit.  They may do so by a timer, long after their work."""
        until = time.monotonic() + _COMMIT
        while True:
            try:
                backlog = await asyncio.to_thread(self._backlog)
            except OSError, ValueError:  # the next look reports it
                await self.close()
                return
            awaited = {
                (name, record) if self.groups[name].commits else name
                for name, records in backlog.items()
                for record in records
            }
            awaited |= {name for name, group in self.groups.items() if group.is_joining}
            if awaited <= self._in_vain:
                return
            if time.monotonic() > until:
                self._in_vain |= awaited
                return
            await asyncio.sleep(_POLL)

    def _look(self) -> None:
        rows = defaultdict[Place, list[Change]](list)
        for name, records in self._backlog().items():
            for (topic, index), offset in records if self.groups[name].commits else ():
                change = Change(self.store, topic, WAITING, f"{index} {offset}", after="{}", database=name)
                rows[name, topic].append(change)
        for place, changes in rows.items():
            self.compare(place, changes)
        self.keep_only(rows)

    async def restore(self, rows: Difference, counters: Mapping[Place, Any]) -> None:
        """As with other brokers, a record that has been consumed since does not come back.  The control of
        a request shows whether that matters."""
        left = defaultdict[str, dict[Partition, int]](dict)
        for (group, topic), counts in rows.items():
            for index, offset in sorted(tuple(map(int, change.key.split())) for change in -counts):
                left[group][topic, index] = offset + 1
        for group, offsets in left.items():
            await asyncio.to_thread(self._skip, group, offsets)
        if held := [group for group in left if self.groups[group].members]:
            raise NotRewound(f"a consumer of the group {held[0]} still works on an earlier message")
        if left:
            await self.changes()

    def _skip(self, group: str, offsets: Mapping[Partition, int]) -> None:
        for member in self.groups[group].members:
            self._broker.remove(group, member)
        if not self._broker.commit(group, offsets):
            raise NotRewound(f"the group {group} could not be moved past an earlier message")
