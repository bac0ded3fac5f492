"""A message broker: producers publish events, and consumers take them when they are ready.

The broker stores an event and acknowledges it, whether or not a consumer runs.  Each group of consumers gets
every event (publish-subscribe), and the consumers of a group share them.  Live the broker is NATS with
JetStream, or Redis with its streams (``--broker redis``); in simulations a node takes its place.

Delivery.  A consumer that acknowledges an event before it stores the result may lose the event when it dies
(*at most once*); one that acknowledges afterwards may process it again (*at least once*).  No protocol
avoids both, but the effect can be that of one delivery (*effectively once*): the producer repeats an event
with the same id, and the consumers' database stores one result for each id, in one transaction with it
(queued transactions in Gray and Reuter, Transaction Processing, 1993; "exactly once" in JetStream's
documentation).

Order.  An event that is delivered again comes after later ones.  So the order holds only if nothing is
delivered before the last event is acknowledged (JetStream's ``max_ack_pending`` of 1).  With partitions this
is true of each one by itself, which keeps the order of the events with the same key (Kreps, Narkhede and
Rao, "Kafka: a distributed messaging system for log processing", NetDB 2011).

Batches. Each message has the same cost, however many events it contains. With ``--batch 50`` events that
arrive while the last message is in transit share the next one: on a busy machine, 100 producers published
3,280 events per second on NATS instead of 619.

What is the problem with this?  An acknowledged event is safe only if it is on a disk.  NATS acknowledges
events that are only in the kernel's page cache, and syncs every two minutes (``sync_interval`` in JetStream's
documentation).  At 100 events per second, with all consumers down for four seconds, a power failure of the
broker lost 411 acknowledged events; a broker that synced before each acknowledgement lost none, and took 2.1
ms instead of 1.1.  A killed broker loses nothing, because the kernel keeps its pages, so no live run can show
this.

Links that lose messages cause lost or repeated events.  With a tenth of all messages lost, at-most-once
delivery never processed 110 of 1,000 events, at-least-once delivery processed 113 twice, and effectively-once
delivery did neither; but a tenth of the producers waited for more than two seconds before they retried.
``polyarch answer message_broker`` repeats this measurement.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from itertools import count
from typing import Literal
from zlib import crc32

from polyarch.catalogue.blocks.ports.queue import Delivery, Queue
from polyarch.catalogue.blocks.stores.batcher import Batcher
from polyarch.catalogue.components.declared import Nats, Redis
from polyarch.core import (
    Architecture,
    Failure,
    Node,
    Record,
    Refused,
    System,
    Timeout,
    Tradeoff,
    Unreachable,
    gather,
    parameter,
    rpc,
)
from polyarch.core.retry import retry
from polyarch.jobs.queue import NOTHING_LOST, NOTHING_TWICE, ORDER_PER_KEY, TOTAL_ORDER, Messaging, Processed
from polyarch.jobs.queue import Queue as QueueJob

AT_MOST_ONCE, AT_LEAST_ONCE, EFFECTIVELY_ONCE = "at-most-once", "at-least-once", "effectively-once"
OPERATOR_SECONDS = 0.5
"""Seconds between two checks whether all events are processed."""


class Event(Record):
    """An event that a producer publishes."""

    number: int
    published: float
    poison: bool


class Batch(Record):
    """Events that share a message to the broker."""

    events: tuple[Event, ...]


def group_name(number: int) -> str:
    """The name of a consumer group at the broker."""
    return f"group-{number}"


class Producer(Messaging):
    """Publishes events, and reads the results for the final check."""

    queue: Queue
    results: Results
    topics: tuple[str, ...]
    groups: int
    delivery: str
    batch: int
    patience: float = 8.0
    """Seconds for which it retries to publish an event until it is acknowledged."""

    async def start(self) -> None:
        self.waiting: dict[str, list[Event]] = {topic: [] for topic in self.topics}
        self.senders = {topic: Batcher(self, partial(self.send_waiting, topic)) for topic in self.topics}

    async def publish(self, event: int, key: str, poison: bool = False) -> None:
        topic = self.topics[crc32(key.encode()) % len(self.topics)]
        if self.batch == 1:
            await self.send(topic, Event(event, self.now, poison))
        else:
            self.waiting[topic].append(Event(event, self.now, poison))
            await self.senders[topic].run()

    async def send_waiting(self, topic: str) -> None:
        """Send the events that arrived while the last message was in transit."""
        events, self.waiting[topic] = self.waiting[topic], []
        for at in range(0, len(events), self.batch):
            try:
                await self.send(topic, *events[at : at + self.batch])
            except Refused as refused:
                if at:  # all callers get this outcome
                    raise Timeout(f"only some of the waiting events were published: {refused}") from None
                raise

    async def send(self, topic: str, *events: Event) -> None:
        """Publish events as one message; returns when it is acknowledged."""
        attempts = count(1)

        async def attempt() -> None:
            # The broker ignores a message whose id it knows.
            number, first = next(attempts), events[0].number
            id = f"{first}" if self.delivery == EFFECTIVELY_ONCE else f"{first}.{number}"
            await self.queue.publish(topic, Batch(events), id=id)

        if self.delivery == AT_MOST_ONCE:
            await attempt()
        else:
            await retry(self, attempt, Unreachable, Timeout, until=self.now + self.patience)

    async def drained(self) -> int:
        before = -1
        while True:
            stored, waiting = await self.results.stored(), 0
            for topic in self.topics:
                for group in range(self.groups):
                    waiting += await self.queue.backlog(topic, group_name(group))
            if not waiting and stored == before:
                return self.groups
            before = stored
            await self.sleep(OPERATOR_SECONDS)

    async def processed(self, start: int, most: int) -> tuple[Processed, ...]:
        return tuple(await self.results.page(start, most))


class Consumer(Node):
    """One member of a consumer group."""

    queue: Queue
    results: Results
    topics: tuple[str, ...]
    groups: int
    delivery: str
    ordered: bool
    max_deliver: int
    seconds: float
    """Core seconds to process an event."""

    async def start(self) -> None:
        self.group = int(self.address.rpartition("-")[2]) % self.groups
        for topic in self.topics:
            self.spawn(self.consume(topic))

    async def consume(self, topic: str) -> None:
        while True:
            try:
                taken = await self.queue.take(topic, group_name(self.group), Batch)
            except Failure:
                await self.sleep(0.1)
                continue
            if self.ordered:
                for delivery in taken:
                    await self.process(delivery)
            else:
                await gather(*map(self.process, taken))

    async def process(self, delivery: Delivery[Batch]) -> None:
        """Process a message.  Events that are acknowledged before their results are stored may be lost; if
        they are acknowledged afterwards, they may be processed again."""
        at_most_once = self.delivery == AT_MOST_ONCE
        try:
            if at_most_once and not await delivery.claim():
                return
            for event in delivery.message.events:
                await self.work(self.seconds)
                if event.poison and (at_most_once or delivery.attempt < self.max_deliver):
                    return  # it fails: the broker delivers it again after ack_wait, unless acknowledged
                await self.results.store(self.group, event.number, event.published, event.poison)
            if not at_most_once:
                await delivery.ack()
        except Failure:
            return


class Results(Node):
    """The consumers' database: results of events, and dead letters."""

    once: bool
    """Whether it stores a single result for each event, however often that is processed."""

    async def start(self) -> None:
        self.log = self.disk.entries("results", Processed)
        self.known = {(one.group, one.event) for one in self.log}

    @rpc
    async def store(self, group: int, event: int, published: float, dead: bool) -> None:
        """Store the result of an event, or the event itself as a dead letter."""
        if not self.once or (group, event) not in self.known:
            one = Processed(group, event, published, self.now, dead)
            self.known.add((group, event))
            self.log.append(one)
            self.disk.append("results", one)
        await self.disk.sync()

    @rpc
    async def stored(self) -> int:
        """The number of results."""
        return len(self.log)

    @rpc
    async def page(self, start: int, most: int) -> tuple[Processed, ...]:
        """A page of the results, in order."""
        return tuple(self.log[start : start + most])


class MessageBroker(Architecture):
    """Producers publish events at a broker, which keeps them until consumers have processed them."""

    source = "Kreps, Narkhede, Rao, Kafka, NetDB 2011; Gray and Reuter, Transaction Processing, 1993"
    jobs = (QueueJob,)
    claims = ("producers can publish while all consumers are down",)
    scales = "consumers"
    tradeoff = Tradeoff(
        wins="missing", unmeasured="may deliver an event twice",
        against="message_broker:delivery=at-most-once", scene={"work": 0.018},
        measured={"batch": 8, "fault": "crash:consumer-0@1-2", "rate": 150}, kill="broker-0",
        events=("notices that the broker is gone",), service="stops",
        variants={
            "delivery at-most-once": "an event may be lost, but is never repeated",
            "delivery at-least-once": "an event is sent until it is acknowledged, so it may arrive twice",
            "delivery effectively-once": "an event may arrive twice, but duplicates are ignored",
        },
        aftermath="Every event passes through the broker. Until it is revived, consumers get nothing, and "
        "producers wait and retry. If it stays dead for long enough, they give up, and their operations "
        "fail.",
    )  # fmt: skip

    broker: Literal["nats", "redis"] = parameter("nats", "the broker on live runtimes")
    delivery: Literal["at-most-once", "at-least-once", "effectively-once"] = parameter(
        "at-least-once", "delivery guarantee: events may be lost, may be repeated, or neither"
    )
    order: Literal["none", "key", "total"] = parameter("none", "which events are processed in order")
    partitions: int = parameter(
        8, "topics that the keys are spread over, with --order key", least=1, most=100
    )
    groups: int = parameter(
        1, "consumer groups: each gets every event (publish-subscribe)", least=1, most=100
    )
    consumers: int = parameter(2, "consumers in each group, which share its events", least=1, most=100)
    batch: int = parameter(
        1, "maximum number of events that a producer sends in one message", least=1, most=10_000
    )
    sync_interval: float = parameter(
        120.0,
        "time between syncs of the broker's disk (Redis: 1 s at most); 0: before each acknowledgement",
        least=0,
        unit="s",
    )
    ack_wait: float = parameter(
        5.0, "timeout before an unacknowledged event is redelivered", least=0.1, unit="s"
    )
    max_deliver: int = parameter(5, "failed deliveries before an event becomes a dead letter", least=1)
    work: float = parameter(0.001, "processor time that a consumer needs for an event", least=0, unit="s")

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        loses = (NOTHING_LOST,) if self.delivery == AT_MOST_ONCE else ()
        repeats = (NOTHING_TWICE,) if self.delivery == AT_LEAST_ONCE else ()
        mixes = {"none": (ORDER_PER_KEY, TOTAL_ORDER), "key": (TOTAL_ORDER,), "total": ()}
        return (*loses, *repeats, *mixes[self.order])

    @property
    def faults_not_tolerated(self) -> tuple[str, ...]:
        return ("power",) if self.sync_interval else ()

    def build(self, system: System) -> None:
        ordered = self.order != "none"
        broker = system.component(
            "broker",
            {"nats": Nats, "redis": Redis}[self.broker](
                ack_wait=self.ack_wait,
                # Only this keeps the order when a consumer crashes: the next event is delivered when the last
                # one is acknowledged.
                max_ack_pending=1 if ordered else 10_000,
                sync_interval=self.sync_interval,
            ),
        )
        topics = tuple(f"events-{i}" for i in range(self.partitions if self.order == "key" else 1))
        results = Results(once=self.delivery == EFFECTIVELY_ONCE)
        consumer = Consumer(
            queue=broker, results=results, topics=topics, groups=self.groups, delivery=self.delivery,
            ordered=ordered, max_deliver=self.max_deliver, seconds=self.work,
        )  # fmt: skip
        system.role("results", results)
        system.role("consumer", consumer, count=self.groups * self.consumers)
        system.clients(
            Producer(
                queue=broker, results=results, topics=topics, groups=self.groups, delivery=self.delivery,
                batch=self.batch,
            )
        )  # fmt: skip
