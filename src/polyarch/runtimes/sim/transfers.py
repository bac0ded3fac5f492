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
"""

from __future__ import annotations

from collections.abc import Iterable
from math import ceil, inf
from typing import Any

from polyarch.runtimes.sim.agenda import Agenda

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
    """A large message in transit."""

    __slots__ = (
        "arrival", "bucket", "due", "end", "left", "links", "rate", "since", "source", "target", "told",
        "until",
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
        # It makes room for the small messages that have passed since the last one began.
        self.left: float = size + max(link.small for link in self.links)
        """Bytes that remained to be sent at the time ``since``."""
        self.since = self.rate = 0.0
        self.end = self.due = 0
        """When it will have been sent; and the time of the next event that checks this."""


class Transfers:
    """All large messages in transit."""

    def __init__(self, agenda: Agenda) -> None:
        self.agenda = agenda
        self.under_way: dict[Transfer, None] = {}

    def begin(self, transfer: Transfer) -> None:
        """Send a message; ``Links.transferred`` is called at the end."""
        self.under_way[transfer] = None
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
    if agenda.now < transfer.until:
        agenda.transferred(transfer)
