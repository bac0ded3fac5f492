"""What broadcast protocols have in common: members that deliver each message once and record it, and a
client that publishes through any of them.

A protocol is a ``BroadcastMember`` with ``disseminate``, which is called for each message that a client
publishes here.  The protocol calls ``receive`` for every message from another member, and adds 1 to
``self.sent`` for every message that it sends (an answer counts as one):

    class Flood(BroadcastMember):
        def disseminate(self, news: News) -> None:
            for neighbour in self.neighbours:
                self.sent += 1
                self.at(neighbour).tell(news)

        @oneway
        def tell(self, news: News) -> None:
            if self.receive(news):                     # new here: delivered
                self.disseminate(news)
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from typing import Any
from zlib import crc32

from polyarch.catalogue.blocks.overlays.asking import answers, survey
from polyarch.catalogue.blocks.overlays.overlay import AT_ONCE, NotAMember
from polyarch.core import Failure, Node, Picture, Record, Timeout, Unreachable, rpc
from polyarch.core.picture import MOST_DELIVERED
from polyarch.jobs.broadcast import Account, Broadcaster, Delivery, Members, members_of

SPREAD = {
    "coverage": "delivered messages as a share of all (message, member) pairs",
    "seconds_to_last": "from a message's first delivery to its last, by the members' clocks; mean",
    "seconds_to_last_most": "the same for the slowest message",
    "seconds_to_mean": "from a message's first delivery to another one, mean",
    "messages_per_delivery": "messages of the protocol for each delivery except to the publisher",
    "copies_per_delivery": "times that a message's text was transferred for each such delivery; at least 1",
}
"""The metrics that ``spread_of`` returns."""

COVERAGE = (
    "published messages reached all members that stayed",
    "all members that stayed delivered the same messages",
)
"""The verdicts that a protocol with probabilistic coverage does not guarantee."""


class News(Record, array_like=True):
    """A published message on its way to all members."""

    message: int
    body: str


class BroadcastMember(Node):
    """The port of a member: publish through it, and read what it has delivered."""

    async def start(self) -> None:
        await super().start()
        self.store: dict[int, News] = {}
        """The messages that it has delivered, by number."""
        self.log: list[Delivery] = []
        self.copies = self.sent = 0
        self.incarnation_id = 0
        self.since = self.now

    def disseminate(self, news: News) -> Any:
        """Send a message to other members (a plain function, or a coroutine function)."""
        raise NotImplementedError

    def belongs(self) -> bool:
        """Whether this node is a member now."""
        return True

    def must_belong(self) -> None:
        """Refuse with ``NotAMember`` if this node is no member."""
        if not self.belongs():
            raise NotAMember(self.address)

    def deliver(self, news: News) -> None:
        """Deliver a message to the application."""
        self.store[news.message] = news
        self.log.append(Delivery(news.message, self.now, crc32(news.body.encode())))

    def receive(self, news: News) -> bool:
        """A message arrived from another member: deliver it if it is new here; return whether it was."""
        if not self.belongs():
            return False
        self.copies += 1
        if news.message in self.store:
            return False
        self.deliver(news)
        return True

    @rpc
    async def publish(self, news: News) -> None:
        """A client publishes through this member, which delivers the message first."""
        self.must_belong()
        if news.message not in self.store:
            self.deliver(news)
            sending = self.disseminate(news)
            if sending is not None:
                await sending

    @rpc
    async def lives(self) -> int:
        """This member's incarnation; refused with ``not-a-member`` if it is no member."""
        self.must_belong()
        self.incarnation_id = self.incarnation_id or 1 + self.random.below(1 << 62)
        return self.incarnation_id

    @rpc
    async def heard(self) -> int:
        """The number of messages that it has delivered."""
        return len(self.log)

    @rpc
    async def account(self) -> Account:
        """The messages that it has delivered and sent."""
        life = await self.lives()
        return Account(self.address, life, self.since, tuple(self.log), self.copies, self.sent)

    def picture(self) -> Picture:
        delivered = [delivery.message for delivery in self.log[-MOST_DELIVERED:]]
        return Picture(state={"messages": len(self.store)}, delivered=delivered)


class BroadcastClient(Broadcaster):
    """Publishes through any member, and through another one if it does not answer.  Members deliver a message
    once, however often it is published."""

    addresses: tuple[str, ...]
    tries: int = 4
    patience: float = 2.0
    """Seconds without a new delivery after which no more are expected."""

    @rpc
    async def publish(self, message: int, body: str) -> None:
        failure: Failure = Unreachable("no members are known")
        unknown: Failure | None = None
        for member in self.random.sample(self.addresses, min(self.tries, len(self.addresses))):
            try:
                return await self.at(member, BroadcastMember).publish(News(message, body))
            except Failure as error:
                failure = error
                if not error.definite:
                    unknown = error
        raise unknown or failure

    async def _ask(self, question: str, addresses: Sequence[str]) -> dict[str, Any]:
        """All members' answers to a question, by address."""
        return await survey(self, addresses, BroadcastMember, question)

    @rpc(timeout=120.0)
    async def members(self, first: int = 0) -> Members:
        last = first + AT_ONCE
        more = last if last < len(self.addresses) else 0
        return Members(await self._ask("lives", self.addresses[first:last]), more)

    @rpc
    async def account(self, member: str) -> Account:
        return await self.at(member, BroadcastMember).account()

    @rpc(timeout=600.0)
    async def quiet(self) -> None:
        heard: dict[str, int] | None = None
        for _ in range(200):
            last, heard = heard, await self._ask("heard", self.addresses)
            if heard == last:
                return
            await self.sleep(self.patience)
        raise Timeout("messages are still being delivered")


async def spread_of(x: Any) -> dict[str, Any]:
    """``SPREAD`` of all messages so far (``x``: an ``Experimenter``), without what cannot be computed."""
    members = await members_of(x.client)
    accounts: list[Account] = list((await answers(members.lives, x.client.account, 64)).values())
    times: dict[int, list[float]] = {}
    for account in accounts:
        for delivery in account.deliveries:
            times.setdefault(delivery.message, []).append(delivery.at)
    if not times:
        return {}
    first = {message: min(at) for message, at in times.items()}
    joined = sorted(account.since for account in accounts)
    due = sum(bisect_right(joined, begin) for begin in first.values())
    in_time = sum(account.since <= first[d.message] for account in accounts for d in account.deliveries)
    lasts = [max(at) - first[message] for message, at in times.items()]
    others = sum(map(len, times.values())) - len(times)
    found: dict[str, Any] = {
        "coverage": in_time / due if due else None,
        "seconds_to_last": sum(lasts) / len(lasts),
        "seconds_to_last_most": max(lasts),
    }
    if others:
        waits = sum(sum(at) - len(at) * first[message] for message, at in times.items())
        found["seconds_to_mean"] = waits / others
        found["messages_per_delivery"] = sum(a.sent for a in accounts) / others
        found["copies_per_delivery"] = sum(a.copies for a in accounts) / others
    return {name: value for name, value in found.items() if value is not None}
