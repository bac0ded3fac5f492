"""Primary-backup: one server executes commands and copies them to backups, one of which takes over if it
fails.

Alsberg and Day: "A principle for resilient sharing of distributed resources", 1976; Budhiraja, Marzullo,
Schneider and Toueg: "The primary-backup approach", in Distributed Systems, 2nd ed., 1993.

The *primary* is the first member of the view (``catalogue/blocks/stores/views.py``); the others are its
*backups*. It appends clients' commands to its log and replicates the log to the backups
(``catalogue/blocks/stores/replicated_log.py``). When does it answer?

* **Synchronous**: when the command is on the disks of all members. Whichever backup takes over has every
  answered command. One slow backup makes every write slow, until the monitor removes it.
* **Asynchronous**: when it is on the primary's own disk. Writes are as fast as on one server. If the primary
  dies before it has sent a command, its successor does not know the command: an answered write is lost, and
  when the old primary returns, it deletes the command from its log. This mode does not promise more.

A monitor that does not hear the primary appoints the next member. It may be wrong: the old primary may be
alive but cut off. *Fencing* then keeps it from changing anything: backups refuse messages of an old epoch.
And it answers reads only while it holds a *lease*, which expires before another primary is appointed, or
after asking its backups."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from polyarch.catalogue.blocks.stores.replicas import (
    Command,
    LeaderClient,
    NotLeader,
    Result,
    until_it_answers,
)
from polyarch.catalogue.blocks.stores.replicated_log import GroupMember, agreement_of
from polyarch.catalogue.blocks.stores.safeguards import Guarded
from polyarch.catalogue.blocks.stores.views import Monitor, Safeguards
from polyarch.core import VITAL, System, Tradeoff, Verdict, parameter, rpc
from polyarch.jobs.kv import FRESH, LINEARIZABLE, NOTHING_LOST, Kv, Value


class Server(GroupMember):
    """The primary or a backup, depending on the view."""

    servers: tuple[str, ...]
    """All servers that may be in the group."""
    synchronous: bool = True

    # -- the primary ---------------------------------------------------------------------------------------

    @rpc
    async def submit(self, command: Command) -> Result:
        """Append a command to the log, send it to the backups, and answer when it is committed."""
        return await self.log.execute(command)

    def followers(self) -> list[str]:
        """The backups, and the servers that are becoming backups again."""
        return [s for s in self.servers if s != self.address] if self.group.is_primary else []

    def advance(self) -> None:
        """A command is committed when it is on the disks that must have it."""
        if not self.group.is_primary:
            return
        log, group = self.log, self.group
        for server, index in log.match.items():
            # A server that has every answered command is a backup from now on: no write completes without it.
            answered = max(log.committed, log.begun)
            if index >= answered and server not in group.view.members and server not in group.joined:
                group.joined = (*group.joined, server)
        synchronous = self.synchronous and self.safeguards.whole_group
        backups = (*group.view.members[1:], *group.joined) if synchronous else ()
        log.commit(min([log.durable, *(log.match.get(backup, 0) for backup in backups)]))

    @rpc
    async def read(self, key: str) -> Value:
        """Answered from the primary's own state, which must include all writes that its predecessors have
        acknowledged. The check that it is still the primary comes *after* the value was read, so that it was
        true at that moment."""
        value = self.log.machine.data.get(key)
        if not self.group.is_primary or self.log.committed < self.log.begun:
            raise NotLeader(self.group.primary)
        await self.group.confirm()
        return value

    # -- backups -------------------------------------------------------------------------------------------

    def received(self, index: int, committed: int) -> None:
        """The primary's commands are on disk: execute those that it knows to be committed."""
        self.log.commit(min(index, committed))


class PrimaryBackup(Guarded):
    """One server executes commands and copies them to backups; if it fails, a monitor appoints another."""

    name = "primary_backup"
    source = "Budhiraja, Marzullo, Schneider, Toueg, The primary-backup approach, 1993"
    jobs = (Kv,)
    Safeguards = Safeguards
    faults_not_tolerated = ("skew", "drift")  # a slow clock, or one that is set back, prolongs a lease
    claims = (
        "linearizable when synchronous, if clocks run equally fast up to a factor of 1.5",
        "asynchronous: a crash of the primary may lose writes that were answered, and reads then miss them",
        "no single point of failure; but while the monitor is down no server is replaced",
    )
    metrics = {
        "epoch": "number of the latest view: changes since the start, plus one",
        "members": "servers in the latest view",
        "log": "entries in the longest log",
    }
    tradeoff = Tradeoff(
        wins=VITAL, pays="mean latency of put", against="single_server", kill="leader",
        events=("misses the pings of", "becomes primary"),
        settings=("lease",),
        aftermath="The monitor misses the pings of {dead}, waits until its lease has ended, and makes a "
        "backup the primary. Clients wait and retry meanwhile. The backup already has every acknowledged "
        "write.",
    )  # fmt: skip

    servers: int = parameter(3, "servers: a primary and its backups", least=1)
    synchronous: bool = parameter(
        True, "answer a write when all backups have it; false: when the primary has it"
    )
    lease: float = parameter(
        0.15,
        "duration of a primary's lease; a silent one is replaced after 1.5 times this",
        least=0.02,
        unit="s",
    )
    heartbeat: float = parameter(0.05, "time between heartbeats to backups", least=0.001, unit="s")

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        return () if self.synchronous else (LINEARIZABLE, FRESH, NOTHING_LOST)

    def build(self, system: System) -> None:
        addresses = system.addresses("server", self.servers)
        monitor = Monitor(servers=addresses, lease=self.lease)
        server = Server(
            servers=addresses,
            monitor=monitor,
            lease=self.lease,
            heartbeat=self.heartbeat,
            synchronous=self.synchronous,
            safeguards=self.safeguards,
        )
        system.role("server", server, count=self.servers)
        system.role("monitor", monitor)
        system.clients(LeaderClient(servers=addresses))

    async def ready(self, x: Any) -> None:
        await until_it_answers(x)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        return await agreement_of(x, self.servers)

    def term(self, node: Server) -> int:
        return node.group.view.epoch

    def leader(self, nodes: Mapping[str, Any]) -> str | None:
        first = [a for a, node in nodes.items() if isinstance(node, Server) and node.group.is_primary]
        return max(first, key=lambda a: nodes[a].group.view.epoch, default=None)
