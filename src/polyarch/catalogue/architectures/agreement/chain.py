"""Chain replication: servers in a line; the head takes updates, the tail answers queries.

Van Renesse and Schneider: "Chain replication for supporting high throughput and availability", OSDI 2004.
Sections are the paper's.

An update enters at the *head*, and each server forwards it to its successor; when it reaches the *tail*, it
is complete, because all servers have it. The tail answers queries. So the primary's work is split between two
servers, and no server waits for more than one successor; but an update takes as many steps as the chain is
long.

A *master* (``catalogue/blocks/stores/views.py``) removes failed servers and joins the ends (section 3.1). If
the head fails, the second server becomes the head; if the tail fails, its predecessor becomes the tail; if
another server fails, its predecessor sends the new successor the updates that it lacks, so that each server
has all that its successor has (*Update Propagation Invariant*). A server that returns is brought up to date
by the tail, and then becomes the tail.

The paper assumes that servers fail by stopping, and that all can detect it. Here a server that was removed
may still be running, cut off from the others. So messages of an old epoch are refused, and a tail answers
only while it holds a lease or after asking the others. Unlike in the paper, the head answers updates, because
clients sent them there."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from typing import Any

from polyarch.catalogue.blocks.stores import views
from polyarch.catalogue.blocks.stores.replicas import (
    Command,
    LeaderClient,
    NotLeader,
    Replica,
    Result,
    until_it_answers,
)
from polyarch.catalogue.blocks.stores.replicated_log import GroupMember, agreement_of
from polyarch.catalogue.blocks.stores.safeguards import Guarded
from polyarch.catalogue.blocks.stores.views import Monitor
from polyarch.core import VITAL, Picture, System, Tradeoff, Verdict, oneway, parameter, rpc
from polyarch.jobs.kv import Kv, Value


class Safeguards(views.Safeguards):
    """The safety rules of every group with views, and two for chains."""

    read_at_tail: bool = True
    """Only the tail answers reads (section 2)."""
    resend: bool = True
    """A new successor gets the updates that it lacks (section 3.1)."""


class Server(GroupMember):
    """One server of the chain. Its log is the paper's Hist; the entries that are not committed are Sent."""

    servers: tuple[str, ...]
    """All servers that may be in the chain."""
    safeguards: Safeguards = Safeguards()

    async def start(self) -> None:
        await super().start()
        self.log.resend = self.safeguards.resend

    def neighbour(self, distance: int) -> str | None:
        """The successor (1) or the predecessor (-1)."""
        members = self.group.view.members
        place = members.index(self.address) + distance if self.address in members else -1
        return members[place] if 0 <= place < len(members) else None

    @property
    def is_tail(self) -> bool:
        return self.group.view.members[-1:] == (self.address,)

    @property
    def successor(self) -> str | None:
        """The next server. A server that the tail has brought up to date is its successor at once: from then
        on no update is complete without it."""
        return next(iter(self.group.joined), None) if self.is_tail else self.neighbour(1)

    # -- updates go down the chain, acknowledgements come up (section 3) -------------------------------------

    @rpc
    async def submit(self, command: Command) -> Result:
        """An update, at the head: append it to Hist, forward it, and answer when the tail has it."""
        return await self.log.execute(command)

    def followers(self) -> list[str]:
        """Updates are forwarded to the successor."""
        if self.successor is not None:
            return [self.successor]
        # "Extending a chain" (section 3.1): the tail brings servers that are not in the chain up to date.
        return [s for s in self.servers if s not in self.group.view.members] if self.is_tail else []

    def received(self, index: int, committed: int) -> None:
        self.advance()
        self.log.replicate()

    def advance(self) -> None:
        """At the tail an update is complete."""
        if self.group.is_primary and not self.safeguards.whole_group:
            self.complete(self.log.durable)
        if self.is_tail:
            if self.successor is None:
                self.group.joined = tuple(filter(self.is_caught_up, self.followers()))[:1]
            self.complete(min([self.log.durable, *(self.log.match.get(s, 0) for s in self.group.joined)]))

    def complete(self, index: int) -> None:
        """Everything up to ``index`` is on the disks of the whole chain: notify the predecessor."""
        if index > self.log.committed:
            self.log.commit(index)
            predecessor = self.neighbour(-1)
            if predecessor is not None:
                self.at(predecessor).acknowledge(self.group.view.epoch, index)

    @oneway
    def acknowledge(self, epoch: int, index: int) -> None:
        """From the successor: the tail has everything up to ``index``."""
        if not self.group.is_fenced(epoch) and not self.is_tail:
            self.complete(min(index, self.log.durable))

    def acknowledged(self, follower: str, committed: int) -> None:
        """The successor reports that the tail has everything up to ``index``."""
        if follower == self.successor and not self.is_tail:
            self.complete(min(committed, self.log.match[follower]))

    def is_caught_up(self, server: str) -> bool:
        """Whether a server has every complete update, and nothing that this chain lacks: it has an entry of
        this epoch, and so no other entries after it."""
        index = self.log.match.get(server, 0)
        told = self.log.entries[index].epoch == self.group.view.epoch
        return index >= self.log.committed and (told or not self.safeguards.begin_with_an_entry)

    # -- queries are answered by the tail (section 3) --------------------------------------------------------

    @rpc
    async def read(self, key: str) -> Value:
        value = self.log.machine.data.get(key)
        # A tail whose successor is about to join leaves queries to that one.
        if self.safeguards.read_at_tail and (not self.is_tail or self.group.joined):
            raise NotLeader(self.group.view.members[-1] if self.group.view.members else "")
        await self.group.confirm()
        return value

    def picture(self) -> Picture:
        member = super().picture()
        role = {"primary": "head", "backup": "middle"}.get(member.role, member.role)
        if self.is_tail:
            role = "tail"
        return dataclasses.replace(member, role=role, links={"successor": self.successor})


class ChainClient(LeaderClient):
    """Sends updates to the head and queries to the tail."""

    async def start(self) -> None:
        await super().start()
        self.tail = self.servers[-1]

    @rpc
    async def get(self, key: str) -> Value:
        async def read(server: Replica) -> Value:
            return await server.read(key)

        value: Value = await self.ask(read, "tail")
        return value


class Chain(Guarded):
    """Servers in a line: the head takes writes; the tail completes them and answers reads."""

    name = "chain"
    source = "van Renesse and Schneider, Chain replication, OSDI 2004"
    jobs = (Kv,)
    Safeguards = Safeguards
    faults_not_tolerated = ("skew", "drift")  # a slow clock, or one that is set back, prolongs a lease
    claims = (
        "linearizable, if clocks run equally fast up to a factor of 1.5",
        "no single point of failure; but while the master is down the chain is not repaired",
    )
    metrics = {
        "epoch": "number of the latest view: changes of the chain since the start, plus one",
        "members": "servers in the chain",
        "log": "entries in the longest log",
    }
    tradeoff = Tradeoff(
        wins=VITAL, pays="mean latency of put", against="single_server", kill="leader",
        events=("misses the pings of", "becomes tail"),
        settings=("lease",),
        aftermath="The master misses the pings of {dead}, and removes it from the chain. Until then no "
        "write can pass through the whole chain, so clients wait and retry. Then its neighbour takes over "
        "its role.",
    )  # fmt: skip

    servers: int = parameter(3, "servers in the chain", least=1)
    lease: float = parameter(
        0.15,
        "duration of a tail's lease; a silent server is removed after 1.5 times this",
        least=0.02,
        unit="s",
    )
    heartbeat: float = parameter(0.05, "time between heartbeats to the successor", least=0.001, unit="s")

    def build(self, system: System) -> None:
        addresses = system.addresses("server", self.servers)
        master = Monitor(servers=addresses, lease=self.lease)
        times: dict[str, Any] = {"lease": self.lease, "heartbeat": self.heartbeat}
        server = Server(servers=addresses, monitor=master, safeguards=self.safeguards, **times)
        system.role("server", server, count=self.servers)
        system.role("master", master)
        system.clients(ChainClient(servers=addresses))

    async def ready(self, x: Any) -> None:
        await until_it_answers(x)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        return await agreement_of(x, self.servers)

    def term(self, node: Server) -> int:
        return node.group.view.epoch

    def leader(self, nodes: Mapping[str, Any]) -> str | None:
        """The tail: no operation completes without it."""
        tails = [a for a, node in nodes.items() if isinstance(node, Server) and node.is_tail]
        return max(tails, key=lambda a: nodes[a].group.view.epoch, default=None)
