"""Group membership decided in one place: a monitor removes silent servers, and adds servers that have caught
up.

The group goes through *views*, numbered by *epochs*. A view is an ordered list of members; the protocol
defines the role of each position. Two rules keep members of an old view from acting beside a new one:

* **Fencing**: every message between members carries its epoch, and is refused in any other.
* **Leases**: a member may answer from its own state alone for ``lease`` seconds after asking the monitor, and
the
  monitor removes no server that it has heard from in the last ``lease * PATIENCE`` seconds. Clocks must run
  equally
  fast, up to this factor; their absolute times do not matter. Without a lease (the monitor does not answer) a
  member
  may ask all others: as long as none has seen a newer view, no server can have acted in one, because the
  members of
  the next view come from this one.

A link between two members may fail while the monitor hears both. Then the member that waits for the other
reports it (``unanswered``), and the monitor treats one of them as dead: the silent one, unless the reporting
member cannot reach any other living member.

This is a view service as in Budhiraja et al., "The primary-backup approach", 1993, and the master of van
Renesse and Schneider's chains, 2004. There it is itself replicated; here it is one process with a disk. While
it is down, no member can be replaced, and reads take one more round trip."""

from __future__ import annotations

import math
from typing import Any

from polyarch.catalogue.blocks.stores.batcher import Batcher
from polyarch.catalogue.blocks.stores.replicas import NotLeader
from polyarch.core import (
    Failure,
    Future,
    Node,
    Picture,
    Record,
    Refused,
    Timeout,
    Unreachable,
    gather,
    rpc,
    settle,
)

PATIENCE = 1.5


class View(Record, array_like=True):
    """The ordered members of the group in one epoch."""

    epoch: int
    members: tuple[str, ...]


class Fenced(Refused, code="fenced"):
    """A message had the wrong epoch."""


class CutOff(Refused, code="cut-off"):
    """The answer to a member that another one cannot reach: it is about to be removed."""


class Monitor(Node):
    """Watches the servers, and decides on views: which servers take part, and in which order."""

    servers: tuple[str, ...]
    """All servers that may become members, including those of the first view."""
    lease: float

    async def start(self) -> None:
        self.view = self.disk.get("view", View, View(1, self.servers))
        self.heard = dict.fromkeys(self.servers, self.now)  # a restart renews every server's grace period
        self.cut_off: dict[str, str] = {}  # members that have lost their link to another one, and to which
        self.changing: Future[None] | None = None
        self.every(self.lease / 4, self.examine)

    @rpc(timeout=0.5)
    async def ping(
        self, server: str, epoch: int, joined: tuple[str, ...], unanswered: tuple[str, ...]
    ) -> View:
        """A server is alive, and asks for the view. ``joined``: servers that it has brought up to date and
        will wait for until the next view. ``unanswered``: members that do not answer it, although it needs
        them."""
        if self.changing:  # a member that is about to be removed must not get a lease
            await self.changing
        if self.alive(self.cut_off.get(server, "")):
            raise CutOff(f"no link between {self.cut_off[server]} and {server}")
        if epoch == self.view.epoch or server not in self.view.members:
            self.heard[server] = self.now  # a member without the current view has not received our answers
        if epoch == self.view.epoch:
            lost = list(filter(self.alive, unanswered))
            if len(lost) > 1 and len(lost) + 1 == sum(map(self.alive, self.view.members)):
                self.cut_off[server] = lost[0]
            else:
                self.cut_off.update(dict.fromkeys(lost, server))
            if joined:
                await self.change([*self.view.members, *filter(self.alive, joined)])
        return self.view

    def alive(self, server: str) -> bool:
        return self.now - self.heard.get(server, -math.inf) <= self.lease * PATIENCE

    async def examine(self) -> None:
        """Remove silent members; never the last ones, which have the data."""
        alive = [member for member in self.view.members if self.alive(member)]
        if alive and len(alive) < len(self.view.members):
            await self.change(alive)

    async def change(self, members: list[str]) -> None:
        """Write a new view to disk, then announce it."""
        if not self.changing:
            self.changing = self.future()
            view = View(self.view.epoch + 1, tuple(dict.fromkeys(members)))
            self.disk.put("view", view)
            await self.disk.sync()
            self.view, self.cut_off = view, {}
            self.heard.update(dict.fromkeys(view.members, self.now))  # until they have received it
            self.changing.set(None)
            self.changing = None

    def picture(self) -> Picture:
        gone = " and ".join(server for server in self.servers if server not in self.view.members)
        news = f"misses the pings of {gone}, and announces a group without {gone}" if gone else ""
        return Picture(knows={"member": self.view.members}, state={"epoch": self.view.epoch}, news=news)


class Safeguards(Record):
    """The safety rules that can be switched off (``safeguards.py``)."""

    fencing: bool = True
    """Messages of another epoch are refused."""
    certain_before_read: bool = True
    """A member serves reads only if it holds a lease or has asked the others."""
    sync_before_answer: bool = True
    """Acknowledged data is on disk."""
    in_order: bool = True
    """The log is extended only after an entry that equals the sender's."""
    begin_with_an_entry: bool = True
    """A new primary first appends an entry of its epoch: a log with this entry contains nothing that the
    others lack."""
    whole_group: bool = True
    """A command is answered when every member has it."""


class Group:
    """A member's knowledge of its group. After a restart it has no view until the monitor answers, so it
    cannot forget an epoch that it has seen."""

    def __init__(self, server: Any, monitor: Monitor, lease: float, safeguards: Safeguards) -> None:
        """``server``: the member's node, whose message ``is_in`` calls ``check``."""
        self.server, self.monitor = server, monitor
        self.lease, self.safeguards = lease, safeguards
        self.view = View(0, ())
        self.joined: tuple[str, ...] = ()
        """Servers that this one has brought up to date in this epoch."""
        self.leased_until = 0.0
        self.questions = Batcher(server, self.ask_members)

    @property
    def primary(self) -> str:
        """The first member, which takes clients' commands (in a chain, the head); empty if unknown."""
        return self.view.members[0] if self.view.members else ""

    @property
    def is_primary(self) -> bool:
        return self.view.members[:1] == (self.server.address,)

    async def renew(self, unanswered: tuple[str, ...]) -> bool:
        """Get the view and a new lease, which counts from the time of the request. Returns whether the view
        is new. ``unanswered``: members that do not answer this one, although it needs them."""
        asked, epoch = self.server.now, self.view.epoch
        try:
            view: View = await self.monitor.ping(
                self.server.address, epoch, self.joined, await self.unreachable(unanswered)
            )
        except Failure:
            return False
        new: bool = view.epoch > self.view.epoch
        if new:
            self.view, self.joined = view, ()
        if view.epoch == self.view.epoch == epoch:
            self.leased_until = max(self.leased_until, asked + self.lease)
        return new

    async def unreachable(self, unanswered: tuple[str, ...]) -> tuple[str, ...]:
        """If a member does not answer: all silent members, so that the monitor can determine which side is
        cut off."""
        if not unanswered:
            return ()
        others = [m for m in self.view.members if m not in (self.server.address, *unanswered)]
        members = (self.server.at(m, timeout=self.lease / 2) for m in others)
        answers = await settle(*(member.is_in(self.view.epoch) for member in members))
        silent = (m for m, answer in zip(others, answers) if isinstance(answer, Timeout | Unreachable))
        return (*unanswered, *silent)

    def leased(self) -> bool:
        """Whether no other server can have replaced this one yet."""
        return self.server.now < self.leased_until or not self.safeguards.certain_before_read

    async def confirm(self) -> None:
        """Return if no other server had replaced this one when this was called; raise ``NotLeader`` if one
        had, or may have."""
        epoch = self.view.epoch
        if not self.leased():
            try:
                await self.questions.run()
            except Failure as failure:
                raise NotLeader("") from failure
            if self.view.epoch != epoch:  # members of another view cannot confirm a role in this one
                raise NotLeader("")

    async def ask_members(self) -> None:
        others = [m for m in (*self.view.members, *self.joined) if m != self.server.address]
        await gather(*(self.server.at(member).is_in(self.view.epoch) for member in others))

    def is_fenced(self, epoch: int) -> bool:
        """Whether a message of this epoch must be refused."""
        return epoch != self.view.epoch and self.safeguards.fencing

    def check(self, epoch: int) -> None:
        """Refuse a message of another epoch."""
        if self.is_fenced(epoch):
            raise Fenced(f"epoch {epoch} is not {self.view.epoch}")
