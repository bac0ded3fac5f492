"""A log that one server replicates to others, in order: what primary-backup and chain replication share.

An entry has an index, and the epoch of the view in which it was appended. In each epoch only one server
appends entries. It replicates the entries on its own disk, and removes none while it is the primary. So two
logs with an entry of the same epoch at the same index are equal up to there (Raft's log matching). To make a
log equal to its predecessor's, go back to the last entry on which they agree."""

from __future__ import annotations

from typing import Any

from polyarch.catalogue.blocks.stores.replicas import Command, NotLeader, Replica, Result, StateMachine
from polyarch.catalogue.blocks.stores.views import PATIENCE, Group, Monitor, Safeguards
from polyarch.core import Cells, Failure, Future, Picture, Record, Timeout, Verdict, answers, rpc


class Entry(Record, array_like=True):
    """One place of the log."""

    epoch: int
    command: Command | None
    """None: the first entry of an epoch, a no-op."""


class Extended(Record, array_like=True):
    """The answer to ``extend``."""

    success: bool
    index: int
    """If successful: the index up to which the logs are equal. If not: the index to try next."""
    committed: int
    """The index up to which the answering server knows the log to be committed."""


class Progress(Record):
    """A server's report on itself."""

    epoch: int
    members: tuple[str, ...]
    last: int
    committed: int
    digest: int
    """Checksum of its state machine's data."""


class GroupMember(Replica):
    """A server of a group with a replicated log: the messages between these servers, and the hooks of a
    protocol."""

    monitor: Monitor
    lease: float
    """Seconds for which an answer of the monitor allows a member to serve reads from its own state."""
    heartbeat: float = 0.05
    """Seconds between two messages to an idle follower."""
    safeguards: Safeguards = Safeguards()

    async def start(self) -> None:
        self.group = Group(self, self.monitor, self.lease, self.safeguards)
        self.log = ReplicatedLog(self)

    def followers(self) -> list[str]:
        """The servers to which this one replicates its log in this view."""
        raise NotImplementedError

    def advance(self) -> None:
        """More entries are on disk, here or at a follower: commit those that may be committed."""
        raise NotImplementedError

    def received(self, index: int, committed: int) -> None:
        """The log equals the sender's up to ``index``, on disk; the sender has committed it up to
        ``committed``."""
        raise NotImplementedError

    def acknowledged(self, follower: str, committed: int) -> None:
        """A follower has committed the log up to ``committed``."""

    @rpc(timeout=0.3)
    async def extend(
        self, epoch: int, index: int, index_epoch: int, entries: tuple[Entry, ...], committed: int
    ) -> Extended:
        """Append ``entries`` after the entry at ``index``; without entries it is a heartbeat."""
        return await self.log.extend(epoch, index, index_epoch, entries, committed)

    @rpc(timeout=0.3)
    async def is_in(self, epoch: int) -> None:
        """Answer if this server has seen no newer view."""
        self.group.check(epoch)

    @rpc
    def progress(self) -> Progress:
        view, log = self.group.view, self.log
        return Progress(view.epoch, view.members, log.last, log.committed, log.machine.digest())

    def picture(self) -> Picture:
        view, log = self.group.view, self.log
        role = "primary" if self.group.is_primary else "backup"
        first = max(1, log.last - 15)
        members = (*view.members, *self.group.joined)  # a primary also keeps trying servers that have left
        return Picture(
            role=role if self.address in view.members else "spare",
            links={"follower": [server for server in self.followers() if server in members]},
            state={"epoch": view.epoch, "committed": log.committed},
            cells=Cells(
                "log, by epoch", [entry.epoch for entry in log.entries[first:]], first, log.committed
            ),
        )


class ReplicatedLog:
    """A member's log, on its disk, and the state machine that executes committed entries. The first index is
    1."""

    batch = 1000
    """Maximum number of entries in a message."""
    resend = True
    """Whether a new follower gets the entries that it lacks (a safeguard of chain replication)."""

    def __init__(self, server: GroupMember) -> None:
        self.server, self.group = server, server.group
        self.disk, self.safeguards = server.disk, server.safeguards
        self.entries = [Entry(0, None), *self.disk.entries("log", Entry)]
        self.durable = self.last
        """The last index on disk."""
        self.machine = StateMachine()
        self.committed = self.applied = 0
        self.begun = 0
        """The last index when this view began."""
        self.match: dict[str, int] = {}
        """For each follower, the index up to which its disk equals ours, in this epoch."""
        self.heard: dict[str, float] = {}  # time of each follower's last answer
        self.asked: dict[str, float] = {}  # time of the first message that it has not answered
        self.sending: set[tuple[int, str]] = set()  # (epoch, follower)
        self.flushing = False
        self.waiting: dict[int, Future[Result]] = {}  # futures of clients' answers, by index
        server.every(server.lease / 4, self.renew)
        server.every(server.heartbeat, self.replicate, True)

    # -- entries -------------------------------------------------------------------------------------------

    @property
    def last(self) -> int:
        return len(self.entries) - 1

    def append(self, *entries: Entry) -> None:
        self.entries.extend(entries)
        self.disk.append("log", *entries)

    def agrees(self, index: int, epoch: int) -> bool:
        """Whether there is an entry of that epoch at that index."""
        return index <= self.last and self.entries[index].epoch == epoch

    def truncate(self, index: int) -> None:
        """Delete all entries from ``index`` on. If any were applied, execute the remaining ones again."""
        del self.entries[index:]
        self.disk.truncate("log", index - 1)
        self.durable = min(self.durable, index - 1)
        if self.applied >= index:
            self.machine = StateMachine()
            self.committed, self.applied = min(self.committed, index - 1), 0
            self.apply()

    async def flush(self) -> None:
        """Wait until the current log is on disk. It may shrink and grow meanwhile."""
        last, epoch = self.last, self.entries[-1].epoch
        if self.durable < last:
            if self.safeguards.sync_before_answer:
                await self.disk.sync()
            if self.agrees(last, epoch):
                self.durable = max(self.durable, last)

    async def execute(self, command: Command | None) -> Result:
        """Append a client's command, and wait until it is committed; ``NotLeader`` unless this is the
        primary."""
        if not self.group.is_primary:
            raise NotLeader(self.group.primary)
        self.append(Entry(self.group.view.epoch, command))
        answer = self.waiting[self.last] = self.server.future()
        self.replicate()
        result: Result = await answer
        return result

    def commit(self, index: int) -> None:
        """Everything up to ``index`` is committed: apply it."""
        if index > self.committed:
            self.committed = index
            self.apply()

    def apply(self) -> None:
        while self.applied < self.committed:
            self.applied += 1
            command = self.entries[self.applied].command
            self.machine.answer(command, self.waiting.pop(self.applied, None))

    # -- views ---------------------------------------------------------------------------------------------

    async def renew(self) -> None:
        """Get the view from the monitor, and start a new one."""
        if not await self.group.renew(self.unanswered()):
            return
        self.match, self.heard = {}, dict.fromkeys(self.group.view.members, self.server.now)
        self.asked = {}
        if not self.group.is_primary:
            waiting, self.waiting = self.waiting, {}
            for answer in waiting.values():
                answer.fail(Timeout("another server is now the primary: this command may still be executed"))
        elif self.safeguards.begin_with_an_entry:
            # A log with this entry has no entries left that others had appended after the same place.
            self.append(Entry(self.group.view.epoch, None))
        self.begun = self.last
        self.server.advance()
        self.replicate()

    def unanswered(self) -> tuple[str, ...]:
        """Members that have been silent for so long that the group cannot continue with them."""
        since, members = self.server.now - self.server.lease * PATIENCE, self.group.view.members
        silent = (f for f in self.server.followers() if f in members and self.heard[f] < since)
        if self.server.heartbeat > self.server.lease:  # an idle follower may not have been asked
            return tuple(f for f in silent if self.asked.get(f, since) < since)
        return tuple(silent)

    async def check_epoch(self, epoch: int) -> None:
        """Refuse a message of another view, after checking whether this server is the outdated one."""
        if epoch > self.group.view.epoch:
            await self.renew()
        self.group.check(epoch)

    # -- receiving -----------------------------------------------------------------------------------------

    async def extend(
        self, epoch: int, index: int, index_epoch: int, entries: tuple[Entry, ...], committed: int
    ) -> Extended:
        await self.check_epoch(epoch)
        if not self.follows(index, index_epoch):
            return Extended(False, self.first_conflict(index), self.committed)
        for i, entry in enumerate(entries, index + 1):
            if not self.agrees(i, entry.epoch):
                if i <= self.last:
                    self.truncate(i)
                self.append(*entries[i - index - 1 :])
                break
        await self.flush()
        await self.check_epoch(epoch)
        end = index + len(entries)
        self.server.received(end, committed)
        return Extended(True, end, self.committed)

    def follows(self, index: int, epoch: int) -> bool:
        """Whether entries after this one can be appended."""
        if not self.safeguards.in_order:
            self.append(*[Entry(0, None)] * (index - self.last))
            return True
        return self.agrees(index, epoch) or not self.resends

    def first_conflict(self, index: int) -> int:
        """The index at which the sender should look next for agreement: one whole epoch further back."""
        if index > self.last:
            return self.last + 1
        while index > 1 and self.entries[index - 1].epoch == self.entries[index].epoch:
            index -= 1
        return index

    # -- sending -------------------------------------------------------------------------------------------

    @property
    def resends(self) -> bool:
        return self.resend or self.group.view.epoch == 1

    def replicate(self, heartbeat: bool = False) -> None:
        """Write the log to disk and send new entries to the followers. A heartbeat is sent even if there are
        none."""
        if self.durable < self.last and not self.flushing:
            self.server.spawn(self.flush_all())
        for follower in self.server.followers():
            new = self.match.get(follower) != self.durable
            if (new or heartbeat) and (self.group.view.epoch, follower) not in self.sending:
                self.server.spawn(self.send_to(follower))

    async def flush_all(self) -> None:
        self.flushing = True
        while self.durable < self.last:
            await self.flush()
            self.server.advance()
            self.replicate()
        self.flushing = False

    async def send_to(self, follower: str) -> None:
        """Bring a follower up to date. After a failure the next heartbeat tries again."""
        epoch = self.group.view.epoch
        self.sending.add((epoch, follower))
        try:
            # If the follower's log is unknown, begin at the end and go back.
            at = (self.match.get(follower, self.durable) if self.resends else self.last) + 1
            while True:
                entries = tuple(self.entries[at : min(at + self.batch, self.durable + 1)])
                self.asked.setdefault(follower, self.server.now)
                answer = await self.server.at(follower).extend(
                    epoch, at - 1, self.entries[at - 1].epoch, entries, self.committed
                )
                if self.group.view.epoch != epoch:
                    return
                self.heard[follower] = self.server.now
                self.asked.pop(follower, None)
                if not answer.success:
                    at = max(1, min(answer.index, at - 1))
                    continue
                self.match[follower] = answer.index
                at = answer.index + 1
                self.server.acknowledged(follower, answer.committed)
                self.server.advance()
                if answer.index >= self.durable:
                    return
        except Failure as failure:
            if failure.code == "fenced":
                await self.renew()
        finally:
            self.sending.discard((epoch, follower))


async def agreement_of(x: Any, servers: int) -> tuple[dict[str, Any], list[Verdict]]:
    """Wait up to 10 seconds until all servers have the same state: returning ones need time to catch up."""
    told: list[Progress] = []
    for _ in range(100):
        told = await answers(*(x.at(f"server-{i}", GroupMember).progress() for i in range(servers)))
        if len(told) == servers and len({(p.epoch, p.last, p.committed, p.digest) for p in told}) == 1:
            break
        await x.sleep(0.1)
    states = {(p.last, p.committed, p.digest) for p in told}
    agree = len(told) == servers and len(states) == 1
    latest = max(told, key=lambda p: p.epoch)
    metrics = {"epoch": latest.epoch, "members": len(latest.members), "log": max(p.last for p in told)}
    words = f"{len(told)} of {servers} servers answer, with {len(states)} different states"
    return metrics, [Verdict("all replicas agree when it is quiet", agree, words)]
