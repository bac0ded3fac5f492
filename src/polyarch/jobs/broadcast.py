"""Tell everybody."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any
from zlib import crc32

import msgspec

from polyarch.core.job import Job, Measure, Operation, Visit
from polyarch.core.messages import rpc
from polyarch.core.node import Node
from polyarch.core.outcomes import Done
from polyarch.core.parameters import parameter
from polyarch.core.randomness import Random
from polyarch.core.records import Record
from polyarch.core.system import Verdict
from polyarch.core.tasks import gather, settle
from polyarch.jobs.groups import not_back

REACHED_AGAIN = "new messages reach every member in the end"


class Delivery(Record, array_like=True):
    """A message, delivered to the application on a member."""

    message: int
    at: float
    """Seconds by the member's own clock."""
    body: int
    """CRC-32 of the text."""


class Account(Record, array_like=True):
    """A member's record of its deliveries."""

    address: str
    life: int
    """A different number after each restart: if it is unchanged, the member was never away in between."""
    since: float
    """When it became a member, in seconds by its own clock."""
    deliveries: tuple[Delivery, ...]
    """In order; a message that occurs twice was delivered twice."""
    copies: int
    """Times that a message's text arrived from another member, including the first time."""
    sent: int
    """Messages that it has sent to spread published ones: texts, offers, requests and answers."""


class Members(Record, omit_defaults=True):
    """The current members: each one's incarnation, by address."""

    lives: dict[str, int]
    more: int = 0
    """If the list is incomplete, the first number to ask for next; otherwise 0."""


async def members_of(client: Any) -> Members:
    """All members, collected from several answers, because a single one is limited in size."""
    members: Members = await client.members()
    while members.more:
        part: Members = await client.members(members.more)
        members = Members(members.lives | part.lives, part.more)
    return members


class Broadcaster(Node):
    """The port: members that spread published messages."""

    timeout = 10.0

    @rpc
    async def publish(self, message: int, body: str) -> None:
        """Publish a message through any member.  Publishing the same message again has no further effect."""
        raise NotImplementedError

    @rpc(timeout=120.0)
    async def members(self, first: int = 0) -> Members:
        """All current members (called before and after the load, not during it); if there are very many, a
        part of them, starting with number ``first``."""
        raise NotImplementedError

    @rpc
    async def account(self, member: str) -> Account:
        """A member's record of its deliveries."""
        raise NotImplementedError

    @rpc(timeout=600.0)
    async def quiet(self) -> None:
        """Return when no messages are in transit any more, as far as can be observed."""
        raise NotImplementedError


class Broadcast(Job):
    """Publish messages through any member, so that every member delivers them.

    What is checked.  A member *stayed* if it was there before and after the load, without a restart.
    Messages that were published successfully must have been delivered by all members that stayed; messages
    whose publication may have failed, by all of them or by none; none twice, and none that was not published.
    The order of deliveries is not checked.  ``check`` also requires that every member is back in the end,
    and delivers a new message.
    """

    port = Broadcaster
    of_a_group = True
    rate = 5.0
    size: int = parameter(100, "length of a message", least=1, most=1_000_000, unit="bytes")

    saturates = False
    measures = (
        Measure("coverage", "{} of the expected deliveries happened", "%", "high", factor=100.0),
        Measure("messages_per_delivery", "{} messages for each", better="low"),
        Measure("copies_per_delivery", "{} copies of the text for each", better="low"),
        Measure("seconds_to_last", "the last member had it after {} s", "s", "low"),
    )

    before: Members | None = None
    final: tuple[int, ...] = ()
    """The messages that ``finally_ask`` has published."""

    async def prepare(self, client: Any) -> None:
        self.before, self.final = await members_of(client), ()

    def visits(self, random: Random) -> Iterator[Visit]:
        while True:
            message = random.bits64() >> 11
            yield (Operation("publish", (message, text(message, self.size))),)

    async def audit(self, client: Any) -> tuple[Account, ...]:
        await client.quiet()
        members = await members_of(client)
        accounts: list[Account] = []
        everybody = list(members.lives)
        for at in range(0, len(everybody), 64):
            told = await settle(*(client.account(address) for address in everybody[at : at + 64]))
            accounts += [account for account in told if isinstance(account, Account)]
        return tuple(accounts)

    async def finally_ask(self, client: Any, history: Sequence[Done]) -> list[Verdict]:
        if self.before is None:
            return []
        lives = (await members_of(client)).lives
        if missing := not_back(self.before.lives, lives):
            return missing
        published = [done.arguments[0] for done in history if done.name == "publish"]
        if published:
            self.final += (message := max(*published, *self.final, 0) + 1,)
            await client.publish(message, text(message, self.size))
            await client.quiet()
        for account in await gather(*map(client.account, lives)):  # the audit leaves out those that fail
            if published and not any(one.message in self.final for one in account.deliveries):
                detail = f"{account.address} has delivered none of {len(self.final)} new messages"
                return [Verdict(REACHED_AGAIN, False, detail)]
        return []

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        accounts = msgspec.convert(audit, tuple[Account, ...])
        before = self.before.lives if self.before else {a.address: a.life for a in accounts}
        stayed = [a for a in accounts if before.get(a.address) == a.life]
        published: dict[int, Done] = {d.arguments[0]: d for d in history if d.name == "publish"}
        bodies = {message: crc32(str(done.arguments[1]).encode()) for message, done in published.items()}
        sure = [message for message, done in published.items() if done.outcome == "ok"]
        held = {a.address: {d.message for d in a.deliveries} for a in stayed}
        return [
            _reached(sure, published, held),
            _agreed(held),
            _once(accounts),
            _invented(accounts, bodies),
        ]


def text(message: int, size: int) -> str:
    """A text of ``size`` bytes that is unique to the message."""
    return f"{message:x}.".ljust(size, "-")[:size]


def _reached(messages: Sequence[int], published: Mapping[int, Done], held: Mapping[str, Any]) -> Verdict:
    missed, first = 0, ""
    for message in messages:
        without = [address for address, messages in held.items() if message not in messages]
        missed += len(without)
        if without and not first:
            first = f"; first: {message} of {published[message].start:.3f} s not by {without[0]}"
    due = len(messages) * len(held)
    share = f"{1 - missed / due:.6%} of {due} deliveries" if due else "no deliveries"
    detail = f"{len(messages)} messages, {len(held)} members that stayed: {share}{first}"
    return Verdict("published messages reached all members that stayed", not missed if due else None, detail)


def _agreed(held: Mapping[str, set[int]]) -> Verdict:
    counts: dict[int, int] = {}
    for messages in held.values():
        for message in sorted(messages):
            counts[message] = counts.get(message, 0) + 1
    partial = {message: n for message, n in counts.items() if n < len(held)}
    first = "; first: {} by {} of {}".format(*next(iter(partial.items())), len(held)) if partial else ""
    detail = (
        f"{len(counts)} messages delivered by members that stayed, {len(partial)} not by all of them{first}"
    )
    return Verdict(
        "all members that stayed delivered the same messages", not partial if counts else None, detail
    )


def _once(accounts: Sequence[Account]) -> Verdict:
    twice, first = 0, ""
    for account in accounts:
        again = len(account.deliveries) - len({d.message for d in account.deliveries})
        twice += again
        if again and not first:
            first = f"; first at {account.address}"
    deliveries = sum(len(account.deliveries) for account in accounts)
    detail = f"{twice} of {deliveries}{first}"
    return Verdict("no member delivered a message twice", not twice if deliveries else None, detail)


def _invented(accounts: Sequence[Account], bodies: Mapping[int, int]) -> Verdict:
    deliveries = [(a.address, d) for a in accounts for d in a.deliveries]
    wrong = [(address, d.message) for address, d in deliveries if bodies.get(d.message) != d.body]
    first = "; first: {1} at {0}".format(*wrong[0]) if wrong else ""
    detail = f"{len(wrong)} of {len(deliveries)} deliveries were unpublished or altered{first}"
    return Verdict("no member delivered what was not published", not wrong if deliveries else None, detail)
