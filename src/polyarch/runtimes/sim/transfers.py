"""Links that are shared by large messages, and the resulting transfer times.

The link of a process has a bandwidth in each direction.  Messages that fit into a packet are sent one after
another, between the packets of large ones.  The large ones share the remaining bandwidth with max-min
fairness (Bertsekas and Gallager, Data Networks, section 6.5.2): none can become faster without slowing down
one that is not faster.

To determine the rates, each link offers equal parts of its bandwidth to its transfers, after subtracting
those that are limited by their other end; a transfer gets the lower of its two offers (Charny, Clark and
Jain, ICC 1995).  When a link changes its offer, the links at the other ends of its transfers update theirs.
So the cost of a change depends on the number of affected transfers, not on the size of the network.  Offers
can chase each other around a cycle of equally fast links for ever; then all rates are computed anew.

Messages on one connection are sent one after another, so a large one delays those behind it.  As on a live
runtime, a process has one connection for its requests and one-way messages to another, which answers on it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from math import ceil, inf
from typing import Any

from polyarch.runtimes.sim.agenda import Agenda

UNORDERED = ("http", "dns")
"""Messages of these protocols have a connection each."""
_ALIKE = 1e-3
"""Offers whose relative difference is smaller are considered equal."""
_UPDATES = 20
"""Updates of offers, for each transfer in transit, after which they are taken to oscillate."""


class Link:
    """One direction of a process's link."""

    __slots__ = ("offer", "rate", "small", "transfers")

    def __init__(self, rate: float) -> None:
        self.rate = rate
        """In bytes per second."""
        self.offer = inf
        """Maximum rate of each transfer in bytes per second."""
        self.small = 0
        """Total size in bytes of small messages, which delay later transfers."""
        self.transfers: dict[Transfer, Link] = {}
        """The transfers, each with the link at its other end."""

    def fair(self) -> float:
        """The current offer; infinite if all transfers are limited by their other ends."""
        offers = [other.offer for other in self.transfers.values()]
        left, waiting = self.rate, len(offers)
        if sum(offers) <= left:
            return inf
        if min(offers) * waiting >= left:
            return left / waiting
        for offer in sorted(offers):
            if offer * waiting >= left:
                break
            left -= offer
            waiting -= 1
        return left / max(1, waiting)


UNLIMITED = Link(inf)
"""A link with unlimited bandwidth, which does not store its transfers."""


class Transfer:
    """A large message in transit, or a small one that waits behind it."""

    __slots__ = (
        "arrival", "bucket", "connection", "due", "end", "left", "links", "rate", "since", "small", "source",
        "target", "told", "turn", "until",
    )  # fmt: skip

    def __init__(
        self,
        source: Any,
        target: Any,
        size: int,
        arrival: tuple[Any, ...],
        told: tuple[Any, ...],
        until: int,
        bucket: dict[Any, Any] | None,
    ) -> None:
        """``source``, ``target``: hosts; ``arrival``: the event at its end; ``told``: arguments for an
        observer; ``until``: when the caller gives up; ``bucket``: where that deadline is registered."""
        self.source = source
        self.target = target
        self.arrival = arrival
        self.told = told
        self.until = until
        self.bucket = bucket
        up, down = source.usage().uplink, target.usage().downlink
        self.links: tuple[Link, Link] = (up or UNLIMITED, down or UNLIMITED)
        self.small = False
        self.connection: Any = None
        """Its key in ``Transfers.connections``."""
        self.turn: tuple[Any, ...] = ()
        """The event that sends it, while it waits behind others."""
        self.left: float = size
        """Bytes that remained to be sent at the time ``since``."""
        self.since = self.rate = 0.0
        self.end = self.due = 0
        """When it will have been sent; and the time of the next event that checks this."""


class Transfers:
    """All large messages in transit."""

    def __init__(self, agenda: Agenda) -> None:
        self.agenda = agenda
        self.under_way: dict[Transfer, None] = {}
        self.connections: dict[Any, deque[Transfer]] = {}
        """The undelivered messages of each busy connection, in order; the first one is being sent."""

    def send(self, transfer: Transfer, connection: Any) -> None:
        """Send a message after the earlier ones of its connection."""
        transfer.connection = connection
        queue = self.connections.setdefault(connection, deque())
        queue.append(transfer)
        if len(queue) == 1:
            self.begin(transfer)
        else:
            event, wrap = (on_turn, self, connection), self.agenda.wrap
            transfer.turn = event if wrap is None else wrap(event)  # now, while its cause is known

    def is_first(self, transfer: Transfer) -> bool:
        """Whether it is the message that its connection is sending."""
        queue = self.connections.get(transfer.connection)
        return queue is not None and queue[0] is transfer

    def proceed(self, transfer: Transfer) -> None:
        """The first message of a connection has left or was given up: send the next one."""
        queue = self.connections[transfer.connection]
        queue.popleft()
        if queue:
            self.agenda.hasten(queue[0].turn)
        else:
            del self.connections[transfer.connection]

    def cut(self, host: Any) -> list[Transfer]:
        """Close the connections of a host; returns their undelivered messages."""
        closed = [
            key for key, queue in self.connections.items() if host in (queue[0].source, queue[0].target)
        ]
        lost = [transfer for key in closed for transfer in self.connections.pop(key)]
        for transfer in lost:
            if transfer in self.under_way:
                self.end(transfer)
        return lost

    def begin(self, transfer: Transfer) -> None:
        """Start to send a large message; ``Nodes.transferred`` is called at the end."""
        self.under_way[transfer] = None
        # It makes room for the small messages that have passed since the last one began.
        transfer.left += max(link.small for link in transfer.links)
        up, down = transfer.links
        transfer.since = self.agenda.now
        for link, other in ((up, down), (down, up)):
            if link is not UNLIMITED:
                link.small = 0
                link.transfers[transfer] = other
        self._share(transfer.links, {transfer: None})

    def end(self, transfer: Transfer) -> None:
        """The transfer is complete or cancelled."""
        del self.under_way[transfer]
        for link in transfer.links:
            link.transfers.pop(transfer, None)
        self._share(transfer.links, {})

    def _share(self, changed: Iterable[Link], affected: dict[Transfer, None]) -> None:
        """Update the offers of links, and the rates of the affected transfers."""
        thinking = dict.fromkeys(changed)
        thinking.pop(UNLIMITED, None)
        updates = _UPDATES * (len(self.under_way) + 1)
        while thinking:
            if (updates := updates - 1) < 0:
                self._fill()
                affected = self.under_way
                break
            link = next(iter(thinking))
            del thinking[link]
            offer, before = link.fair(), link.offer
            if offer == before or (offer < inf and abs(offer - before) <= _ALIKE * offer):
                continue
            link.offer = offer
            affected.update(dict.fromkeys(link.transfers))
            thinking.update((other, None) for other in link.transfers.values() if other is not UNLIMITED)
        now, schedule = self.agenda.now, self.agenda.schedule
        for transfer in affected:
            up, down = transfer.links
            rate = min(up.offer, down.offer) * 1e-9
            if rate == transfer.rate:
                continue
            transfer.left = max(0.0, transfer.left - (now - transfer.since) * transfer.rate)
            transfer.since, transfer.rate = now, rate
            transfer.end = min(now + ceil(transfer.left / rate), transfer.until)
            if transfer.due <= now or transfer.end < transfer.due:  # otherwise it is checked when it is due
                transfer.due = transfer.end
                schedule(transfer.end, (on_sent, self, transfer))

    def _fill(self) -> None:
        """Compute all offers by progressive filling: the link with the smallest fair share is a bottleneck,
        and the others divide what its transfers leave."""
        links = dict.fromkeys(link for transfer in self.under_way for link in transfer.links)
        links.pop(UNLIMITED, None)
        for link in links:
            link.offer = inf
        shares = {link: link.fair() for link in links}
        while shares:
            link = min(shares, key=shares.__getitem__)
            link.offer = shares.pop(link)
            shares.update({other: other.fair() for other in link.transfers.values() if other in shares})


def on_turn(event: tuple[Any, ...]) -> None:
    """A message has become the first of its connection."""
    transfers = event[1]
    queue = transfers.connections.get(event[2])
    if queue is None:
        return
    if queue[0].small or transfers.agenda.now >= queue[0].until:
        transfers.agenda.transferred(queue[0])
    else:
        transfers.begin(queue[0])


def on_sent(event: tuple[Any, ...]) -> None:
    """The last byte of a message may have been sent."""
    transfers, transfer = event[1], event[2]
    agenda = transfers.agenda
    if transfer not in transfers.under_way or transfer.due != agenda.now:
        return
    if transfer.end > agenda.now:  # it has slowed down in the meantime
        transfer.due = transfer.end
        agenda.schedule(transfer.end, event)
        return
    transfers.end(transfer)
    agenda.transferred(transfer)
