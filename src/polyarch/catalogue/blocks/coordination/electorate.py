"""What election algorithms share: participants that monitor their leader, and a client that asks them for the
leader's address.

Each participant periodically asks its leader whether it still leads. If the leader denies it or does not
answer, the participant begins an election. A leader periodically asks one of the others which leader it
follows, because after a partition there may be two leaders."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from polyarch.core import Node, Picture, Record, Timeout, rpc, settle
from polyarch.core.control import Strike
from polyarch.jobs.election import Electorate, Views

ELECTIONS = {
    "changes": "times that a participant changed its leader",
    "messages_per_change": "messages of the algorithm for each time that a participant became the leader",
    "mean_time_without_s": "mean time that a participant had no leader, from the failure of the old one",
    "longest_time_without_s": "the longest such time, which includes the time to notice the failure",
}
"""The metrics that ``figures`` returns."""


class Change(Record, array_like=True):
    """A participant has accepted a leader.  Times are by its clock."""

    former: str
    """Its previous leader; empty if it had none."""
    confirmed: float
    """When the previous one was last known to lead."""
    noticed: float | None
    """When it found that it had no leader; None if it was told of the new one first."""
    at: float


class ElectionStats(Record):
    """A participant's counts."""

    led: int
    """Times that it became the leader itself."""
    followed: int
    """Times that it accepted a leader."""
    without: tuple[float, ...]
    """For each election that it began, the seconds until it had a leader."""
    sent: int
    """Messages of the algorithm that it counted itself."""
    changes: tuple[Change, ...] = ()


class Participant(Node):
    """A process that takes part in elections and knows the leader. Algorithms implement ``elect``."""

    participants: tuple[str, ...]
    """All participants, including this one."""
    watch_every: float = 0.2
    """Seconds between two checks of the leader."""
    patience: float = 0.2
    """Seconds without an answer after which a participant is considered dead."""

    async def start(self) -> None:
        self.sent = 0
        self.leader = Leader(self)
        self.leader.lost()

    async def elect(self) -> None:
        """Begin an election."""
        raise NotImplementedError

    @rpc
    async def leads(self) -> bool:
        """Whether it leads."""
        return self.leader.address == self.address

    @rpc
    async def view(self) -> str:
        """The address of the leader that it follows; empty if it knows none."""
        return self.leader.address

    @rpc
    async def gaps(self) -> ElectionStats:
        """Its counts so far."""
        its = self.leader
        return ElectionStats(its.led, its.followed, tuple(its.without), self.sent, tuple(its.changes))

    def picture(self) -> Picture:
        if self.leader.address == self.address:
            return Picture(role="leader", links={"leader": None})
        return Picture(role="follower", links={"leader": self.leader.address})


class Leader:
    """The leader that a participant follows, and the checks whether it still leads."""

    def __init__(self, participant: Participant) -> None:
        self.participant = participant
        self.address = ""
        """Empty if unknown."""
        self.led = self.followed = 0
        self.without: list[float] = []
        self.lost_at: float | None = None
        self.changes: list[Change] = []
        self.confirmed = "", 0.0
        """The last leader, and when it was last known to lead."""
        self.turn = participant.participants.index(
            participant.address
        )  # the participant that a leader asks next
        self.election_timeout = 10 * participant.patience
        """Seconds after which an unfinished election must have lost a message."""
        participant.every(participant.watch_every, self.check, jitter=0.1)

    def lost(self) -> None:
        """The leader is lost: begin an election."""
        if self.lost_at is None:
            self.lost_at = self.participant.now
        self.address = ""
        self.participant.spawn(self.participant.elect())

    def follow(self, leader: str) -> None:
        """An election has ended."""
        if leader != self.address:
            self.address = leader
            self.followed += 1
            self.led += leader == self.participant.address
            if self.lost_at is not None:
                self.without.append(self.participant.now - self.lost_at)
            self.changes.append(Change(*self.confirmed, self.lost_at, self.participant.now))
        elif leader != self.participant.address:  # it may have restarted before its death was noticed
            self.changes.append(Change(*self.confirmed, None, self.participant.now))
        self.confirmed = leader, self.participant.now
        self.lost_at = None

    async def check(self) -> None:
        """Check that the leader is alive and considers itself the leader."""
        me, leader = self.participant, self.address
        if not leader:
            if self.lost_at is not None and me.now > self.lost_at + self.election_timeout:
                self.lost()
        elif leader == me.address:
            self.turn = (self.turn + 1) % len(me.participants)
            other = me.at(me.participants[self.turn], Participant, timeout=me.patience)
            (view,) = await settle(other.view())
            if isinstance(view, str) and view not in ("", leader) and self.address == leader:
                self.lost()
        else:
            asked = me.now
            (leads,) = await settle(me.at(leader, Participant, timeout=me.patience).leads())
            if leads is not True and self.address == leader:
                self.lost()
            elif self.address == leader:
                self.confirmed = leader, max(asked, self.confirmed[1])


class ElectionClient(Electorate):
    """Asks the participants for their leader."""

    participants: tuple[str, ...]

    @rpc
    async def leader(self, participant: int) -> str:
        return await self.at(self.participants[participant % len(self.participants)], Participant).view()

    @rpc
    async def views(self) -> Views:
        told = await settle(*(self.at(a, Participant).view() for a in self.participants))
        return Views({a: view for a, view in zip(self.participants, told) if isinstance(view, str)})


def leading(nodes: Mapping[str, Any]) -> str | None:
    """The address of a participant that believes that it leads."""
    return next(
        (a for a, node in nodes.items() if isinstance(node, Participant) and node.leader.address == a), None
    )


async def agreed(x: Any, doubt: float) -> None:
    """Return when all living participants have named the same living leader for ``doubt`` seconds (at most
    2): a check that was lost earlier can still begin an election."""
    since = x.now
    for _ in range(600):
        views = (await x.client.views()).of
        named = list(dict.fromkeys(views.values()))
        if len(named) != 1 or named[0] not in views:
            since = x.now
        elif x.now >= since + min(doubt, 2.0):
            return
        await x.sleep(0.1)
    raise Timeout(f"no agreement: {views}")


def _leaderless_since(address: str, change: Change, struck: Sequence[Strike]) -> float | None:
    """When a participant lost its leader: at the fault, or else when it noticed.  None if it had one all the
    time."""
    times = [
        strike.at
        for strike in struck
        if change.former != address
        and change.confirmed <= strike.at <= change.at
        and strike.separates(address, change.former)
    ]
    return min(times if change.noticed is None else [*times, change.noticed], default=None)


async def figures(x: Any, participants: tuple[str, ...], messages: tuple[str, ...] = ()) -> dict[str, Any]:
    """``ELECTIONS``, since the start. ``messages``: the algorithm's, except those that participants count."""
    told = await settle(*(x.at(a, Participant).gaps() for a in participants))
    stats = {address: one for address, one in zip(participants, told) if isinstance(one, ElectionStats)}
    gaps = list(stats.values())
    waits = [
        change.at - since
        for address, one in stats.items()
        for change in one.changes
        if (since := _leaderless_since(address, change, x.struck)) is not None
    ]
    led = sum(g.led for g in gaps)
    found: dict[str, Any] = {"changes": sum(g.followed for g in gaps) - len(gaps)}
    if led:
        by_method = (await x.control.traffic()).by_method
        sent = sum(by_method.get(name, 0) for name in messages) + sum(g.sent for g in gaps)
        found["messages_per_change"] = sent / led
    if waits:
        found["mean_time_without_s"] = sum(waits) / len(waits)
        found["longest_time_without_s"] = max(waits)
    return found
