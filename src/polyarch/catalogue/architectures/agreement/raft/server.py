"""Raft, figure 2: the state of a server, the rules for servers, the RequestVote and AppendEntries RPCs; then
the operations for clients (section 8).

Sections are those of "In search of an understandable consensus algorithm (extended version)", 2014; "thesis"
is Ongaro's "Consensus: bridging theory and practice", 2014.
"""

from __future__ import annotations

from collections.abc import Awaitable
from typing import Any, Literal

from polyarch.catalogue.architectures.agreement.raft.log import Entry, Log, Snapshot
from polyarch.catalogue.architectures.agreement.raft.safeguards import Safeguards
from polyarch.catalogue.blocks.stores.replicas import Command, NotLeader, Replica, Result, StateMachine
from polyarch.core import Failure, Future, Record, Refused, Timeout, TooLarge, first, gather, rpc
from polyarch.jobs.kv import Value

FOLLOWER, CANDIDATE, LEADER = "follower", "candidate", "leader"


class Ballot(Record, array_like=True):
    """The latest term that a server has seen, and its vote in that term."""

    term: int
    voted_for: str | None


class Follower:
    """A leader's knowledge of another server (figure 2, volatile state on leaders)."""

    def __init__(self, server: Server, next_index: int, batch: int, now: float) -> None:
        self.server = server
        self.next_index = next_index
        """The next entry to send."""
        self.match_index = 0
        """The index up to which its log is known to equal the leader's."""
        self.matched = True
        """Whether the logs are known to be equal before ``next_index``. Then entries are sent without waiting
        for answers; if not, heartbeats look for the last place where the logs agree."""
        self.in_flight = 0
        """RPCs with entries on their way."""
        self.most_entries = batch
        """Entries in one message: a batch, or fewer if that was too large."""
        self.attempt = 0
        """Counts restarts of sending: answers to RPCs of an earlier attempt are ignored."""
        self.installing = False
        self.round = 0
        """The latest round of RPCs that it has answered,"""
        self.heard = now
        """and the time when that round was sent."""


class Vote(Record, array_like=True):
    """The answer to a RequestVote RPC."""

    term: int
    granted: bool


class Appended(Record, array_like=True):
    """The answer to an AppendEntries RPC."""

    term: int
    success: bool
    index: int
    """If successful: the index up to which the logs are equal.  If not: the index to try next (end of section
    5.3)."""


class Status(Record):
    """A server's report on itself."""

    role: str
    term: int
    last_index: int
    commit_index: int
    snapshot_index: int
    members: tuple[str, ...]


class Server(Replica):
    """One server: figure 2, from its state to its rules."""

    servers: tuple[str, ...]
    """The initial cluster."""
    election_timeout: float = 0.3
    election_spread: float = 1.0
    """A follower waits for ``election_timeout`` without hearing from a leader, plus a random time of up to
    this multiple of it (section 5.2)."""
    heartbeat: float = 0.1
    """Seconds between two AppendEntries RPCs of an idle leader."""
    batch: int = 1000
    """Maximum number of entries in one AppendEntries RPC."""
    window: int = 2
    """Maximum number of unanswered AppendEntries RPCs with entries to one follower (thesis, section
    10.2.1)."""
    pre_vote: bool = True
    """Whether to ask before an election if it could be won (thesis, section 9.6)."""
    read_by: Literal["index", "lease"] = "index"
    clock_drift: float = 0.1
    """With leases: maximum relative difference in speed between two servers' clocks."""
    snapshot_every: int = 10_000
    """Entries that are applied between two snapshots."""
    chunk: int = 1_000_000
    """Maximum size of a snapshot chunk in one InstallSnapshot RPC, in bytes."""
    sessions: int = 10_000
    """Clients whose last results are remembered."""
    safeguards: Safeguards = Safeguards()

    async def start(self) -> None:
        # Persistent state on all servers, on disk before they answer.
        ballot = self.disk.get("ballot", Ballot, Ballot(0, None))
        self.current_term = ballot.term
        self.voted_for = ballot.voted_for
        self.log = Log(self.disk, self.servers)
        # Volatile state on all servers.
        self.machine = StateMachine(self.sessions, deduplicate=self.safeguards.deduplicate)
        self.commit_index = self.last_applied = 0
        self.restore(self.log.snapshot)
        self.role, self.why_follower = FOLLOWER, ""
        self.granted: list[str] = []  # the servers that voted for it in its last election
        self.leader: str | None = None
        # When it last heard from a leader: perhaps just before a crash, so a lease may still be valid.
        self.heard = self.now if self.read_by == "lease" else float("-inf")
        self.incoming: tuple[int, bytes] = (0, b"")  # the index of a snapshot, and the part received so far
        # Volatile state on leaders.
        self.followers: dict[str, Follower] = {}
        self.voters: list[Follower] = []  # the followers that are in the configuration
        self.learners: dict[str, None] = {}  # future members, not yet in the configuration
        self.own_match = 0  # the last index of its own log that is on disk
        self.flushing = False
        self.round = 0  # counts all AppendEntries RPCs
        self.waiting: dict[int, Future[Any]] = {}  # futures of clients' answers, by index
        self.readers: list[tuple[int, Future[None]]] = []  # reads, with the latest round at their arrival
        self.read_round = 0  # the last round that was started for reads
        self.restart_election_timer(self.now)
        self.watch_election_timer()

    # -- persistent state --------------------------------------------------------------------------------

    def write_ballot(self) -> None:
        vote = self.voted_for if self.safeguards.vote_on_disk else None
        self.disk.put("ballot", Ballot(self.current_term, vote))

    def durable(self) -> Awaitable[object]:
        """Wait until everything written so far is on disk."""
        return self.disk.durable() if self.safeguards.sync_before_answer else gather()  # waits for nothing

    def restore(self, snapshot: Snapshot) -> None:
        if snapshot.index:
            self.machine.restore(snapshot.state)
            self.commit_index = self.last_applied = snapshot.index

    # -- rules for all servers ---------------------------------------------------------------------------

    def update_term(self, term: int) -> None:
        """A request or an answer with a newer term: become a follower in it (section 5.1)."""
        if term > self.current_term:
            self.current_term, self.voted_for = term, None
            self.write_ballot()
            self.step_down("it has learnt of a newer term")

    def step_down(self, why: str) -> None:
        self.role, self.leader, self.why_follower = FOLLOWER, None, why
        waiting, self.waiting = self.waiting, {}
        for answer in waiting.values():
            answer.fail(Timeout("the leader was deposed: the command may still be committed"))
        readers, self.readers = self.readers, []
        for _, reader in readers:
            reader.fail(NotLeader(""))

    def accept_leader(self, term: int, leader: str) -> bool:
        """A leader has sent a message: whether it still leads (section 5.2)."""
        if term > self.current_term:
            self.update_term(term)
        elif term < self.current_term and self.safeguards.refuse_old_terms:
            return False
        if self.role != FOLLOWER:
            self.step_down("another server has won the election")
        self.leader, self.heard = leader, self.now
        self.restart_election_timer(self.heard)
        return True

    def commit(self, index: int) -> None:
        """Everything up to ``index`` is committed: apply it to the state machine (section 5.3)."""
        if index <= self.commit_index:
            return
        self.commit_index = index
        while self.last_applied < self.commit_index:
            self.last_applied += 1
            command = self.log[self.last_applied].command
            self.machine.answer(command, self.waiting.pop(self.last_applied, None))
        if self.last_applied - self.log.snapshot.index >= self.snapshot_every:
            self.compact()

    def restart_election_timer(self, now: float) -> None:
        share = 1.0 + self.election_spread * self.random.random()
        self.election_at = now + self.election_timeout * share

    def follows_a_leader(self) -> bool:
        """Whether a leader was heard so recently that no election is needed (thesis, 4.2.3)."""
        return self.role == LEADER or self.now < self.heard + self.election_timeout

    # -- leaders and their followers ---------------------------------------------------------------------

    def leads(self, term: int) -> bool:
        return self.role == LEADER and self.current_term == term

    def count_followers(self) -> None:
        """The followers are the other servers of the configuration, and the learners."""
        now, before = self.now, self.followers
        addresses = dict.fromkeys((*self.log.members, *self.learners))
        addresses.pop(self.address, None)
        last, timeout = self.log.last_index, self.election_timeout / 2
        self.followers = {
            a: before.get(a) or Follower(self.at(a, timeout=timeout), last, self.batch, now)
            for a in addresses
        }
        self.voters = [follower for a, follower in self.followers.items() if a in self.log.members]

    def majority(self, members: tuple[str, ...], safe: bool) -> int:
        return len(members) // 2 + (1 if safe else 0)

    def reached_by_majority(self, values: list[Any], own: Any, safe: bool = True) -> Any:
        """The highest value that a majority has reached, given those of the voters and the leader's own.  A
        leader that is being removed does not count itself (thesis, section 4.2.2)."""
        members = self.log.members
        values = sorted([*values, own] if self.address in members else values)
        return values[-(self.majority(members, safe) or 1)]

    def resend_from(self, follower: Follower, index: int) -> None:
        follower.attempt += 1
        follower.in_flight, follower.matched, follower.next_index = 0, False, index

    def replicate_entry(self, entry: Entry) -> Future[Any]:
        """Append an entry to the log; its result, once it is committed and applied."""
        self.require_leadership()
        self.log.append(entry)
        if entry.members is not None:
            self.count_followers()
        answer: Future[Any] = self.future()
        self.waiting[self.log.last_index] = answer
        self.replicate()
        return answer

    def require_leadership(self) -> None:
        if self.role != LEADER:
            raise NotLeader(self.leader or "")

    def has_committed_in_term(self) -> bool:
        """Whether the leader knows which entries are committed (section 8)."""
        return self.log.term(self.commit_index) == self.current_term

    # -- RequestVote RPC ---------------------------------------------------------------------------------

    @rpc(timeout=0.5)
    async def request_vote(
        self, term: int, candidate: str, last_index: int, last_term: int, pre: bool = False
    ) -> Vote:
        """Invoked by candidates to gather votes (section 5.2). ``pre``: only ask whether this server would
        vote."""
        safe = self.safeguards
        old = safe.refuse_old_terms and term < self.current_term
        if old or (safe.stick_to_leader and self.follows_a_leader()):
            return Vote(self.current_term, False)
        up_to_date = (last_term, last_index) >= (self.log.last_term, self.log.last_index)  # section 5.4.1
        granted = up_to_date or not safe.up_to_date_candidates
        if not pre:
            self.update_term(term)
            if self.voted_for not in (None, candidate) and safe.one_vote_per_term:
                granted = False
            if granted:
                self.voted_for = candidate
                self.write_ballot()
                self.restart_election_timer(self.now)
            await self.durable()
        return Vote(self.current_term, granted)

    # -- AppendEntries RPC -------------------------------------------------------------------------------

    @rpc(timeout=0.5)
    async def append_entries(
        self,
        term: int,
        leader: str,
        prev_index: int,
        prev_term: int,
        entries: tuple[Entry, ...],
        leader_commit: int,
    ) -> Appended:
        """Invoked by the leader to replicate entries (section 5.3); also its heartbeat (section 5.2)."""
        if not self.accept_leader(term, leader):  # 1.
            return Appended(self.current_term, False, 0)
        log = self.log
        # Entries in this server's snapshot are committed, so the leader has them too.
        other = log.start < prev_index <= log.last_index and log.term(prev_index) != prev_term
        if prev_index > log.last_index or (other and self.safeguards.check_previous_entry):  # 2.
            refusal = Appended(term, False, self.first_conflict(prev_index))
            await self.durable()
            return refusal
        if entries:
            self.store(prev_index, entries)  # 3. and 4.
        await self.durable()
        if self.current_term != term and self.safeguards.refuse_old_terms:
            return Appended(self.current_term, False, 0)
        match = prev_index + len(entries)
        if leader_commit > self.commit_index:  # 5.
            self.commit(min(leader_commit, match))
        return Appended(term, True, match)

    def store(self, prev_index: int, entries: tuple[Entry, ...]) -> None:
        """Delete a conflicting entry and all that follow it; append the entries that are not in the log."""
        log = self.log
        for index, entry in enumerate(entries, prev_index + 1):
            conflict = log.start < index <= log.last_index and log.term(index) != entry.term
            if conflict and self.safeguards.remove_conflicts:
                log.truncate(index)
            if index > log.last_index:
                return log.append(*entries[index - prev_index - 1 :])

    def first_conflict(self, prev_index: int) -> int:
        """The index that a leader should try next: after this log, or at its first entry of the conflicting
        term, so that one RPC skips a term and not an entry (end of section 5.3)."""
        if prev_index > self.log.last_index:
            return self.log.last_index + 1
        index, term = prev_index, self.log.term(prev_index)
        while index > self.log.start + 1 and self.log.term(index - 1) == term:
            index -= 1
        return index

    # -- followers and candidates: elections (section 5.2) -----------------------------------------------

    def watch_election_timer(self) -> None:
        """Become a candidate if no leader was heard and no vote was granted in time."""
        now = self.now
        if now >= self.election_at:
            self.restart_election_timer(now)
            if self.role != LEADER and self.may_stand():
                self.spawn(self.elect())
        # Messages from now on can move the election no nearer than one election timeout from now.
        wait = min(self.election_at - now, self.election_timeout)
        self.after(max(wait, 1e-6), self.watch_election_timer)

    def may_stand(self) -> bool:
        """Whether it may stand for election: a removed server may until its removal is committed (thesis,
        4.2.2)."""
        return self.address in self.log.members or self.log.members_since > self.commit_index

    async def elect(self) -> None:
        """Vote for itself in a new term, and ask all others for their votes."""
        term = self.current_term + 1
        if self.pre_vote and not await self.wins(term, pre=True):
            return
        if self.current_term >= term or self.follows_a_leader():
            return  # another term or leader was seen in the meantime
        self.update_term(term)
        self.role, self.voted_for = CANDIDATE, self.address
        self.write_ballot()
        await self.durable()
        if await self.wins(term) and self.role == CANDIDATE and self.current_term == term:
            self.lead()

    async def wins(self, term: int, pre: bool = False) -> bool:
        """Whether a majority votes for this server."""
        log, members = self.log, self.log.members
        last_index, last_term = log.last_index, log.last_term
        self.granted = granted = []

        async def ask(peer: str) -> None:
            vote = await self.at(peer).request_vote(term, self.address, last_index, last_term, pre)
            self.update_term(vote.term)
            if not vote.granted:
                raise Refused("no vote")
            granted.append(peer)

        votes = self.majority(members, self.safeguards.majority_elects) - (self.address in members)
        try:
            await first(max(votes, 0), *(ask(peer) for peer in members if peer != self.address))
        except Failure:
            return False
        return True

    # -- leaders -----------------------------------------------------------------------------------------

    def lead(self) -> None:
        """The election is won: begin the term with an entry (section 8)."""
        self.role, self.leader = LEADER, self.address
        self.followers, self.learners, self.own_match = {}, {}, 0
        self.log.append(Entry(self.current_term, None))
        self.count_followers()
        self.send_heartbeats(self.current_term)

    def send_heartbeats(self, term: int) -> None:
        """Send heartbeats. A leader that cannot reach a majority steps down (thesis, section 6.2)."""
        if not self.leads(term):
            return
        now = self.now
        if self.reached_by_majority([f.heard for f in self.voters], now) < now - 3 * self.election_timeout:
            return self.step_down("no majority has answered it for three election timeouts")
        for follower in self.followers.values():
            self.spawn(self.send(follower, follower.next_index, ()))
        self.replicate()
        self.after(self.heartbeat, self.send_heartbeats, term)

    def replicate(self) -> None:
        """Send new entries to all followers while writing them to its own disk (thesis, section 10.2.1).
        Entries that arrive while ``window`` batches are unacknowledged form the next batch."""
        for follower in self.followers.values():
            self.send_entries(follower)
        if not self.flushing and self.own_match < self.log.last_index:
            self.spawn(self.flush())

    def send_entries(self, follower: Follower) -> None:
        attempt, last = follower.attempt, self.log.last_index
        if follower.next_index > last or self.role != LEADER:
            return
        if follower.next_index <= self.log.start:
            if not follower.installing:
                self.spawn(self.send_snapshot(follower))
            return
        while follower.matched and follower.attempt == attempt and follower.next_index <= last:
            if follower.in_flight >= self.window:
                return
            at = follower.next_index
            entries = self.log.part(at, follower.most_entries)
            follower.in_flight += 1
            follower.next_index += len(entries)
            self.spawn(self.send(follower, at, entries))

    async def send(self, follower: Follower, at: int, entries: tuple[Entry, ...]) -> None:
        """Send one AppendEntries RPC, and process its answer."""
        term, attempt, sent = self.current_term, follower.attempt, self.now
        self.round = round_ = self.round + 1
        if not entries:  # a heartbeat must not overtake entries; it may also look for where the logs agree
            if follower.matched:
                at = follower.match_index + 1
            if at <= self.log.start:
                at = self.log.start + 1
        try:
            reply = await follower.server.append_entries(
                term, self.address, at - 1, self.log.term(at - 1), entries, self.commit_index
            )
        except Failure as failure:
            if isinstance(failure, TooLarge):
                follower.most_entries = max(1, len(entries) // 2)
            if entries and attempt == follower.attempt:  # the next heartbeat tries again
                self.resend_from(follower, at)
            return
        if reply.term != term or not self.leads(term):
            return self.update_term(reply.term)
        if round_ > follower.round:
            follower.round = round_
        if sent > follower.heard:
            follower.heard = sent
        if reply.success:
            if entries and attempt == follower.attempt:
                follower.in_flight -= 1
            if reply.index > follower.match_index:
                follower.match_index = reply.index
                if reply.index > self.commit_index:
                    self.count_replicas()
            if not follower.matched:
                follower.matched, follower.next_index = True, follower.match_index + 1
        elif attempt == follower.attempt:
            self.resend_from(follower, max(follower.match_index + 1, min(reply.index, at - 1)))
            if follower.next_index > self.log.start:
                self.spawn(self.send(follower, follower.next_index, ()))
        if self.readers:
            self.complete_reads()
        self.send_entries(follower)

    async def flush(self) -> None:
        """Write its own log to disk: one flush at a time, with all entries since the last."""
        self.flushing = True
        try:
            while self.role == LEADER and self.own_match < self.log.last_index:
                term, last = self.current_term, self.log.last_index
                await self.durable()
                if self.leads(term):
                    self.own_match = last
                    self.count_replicas()
        finally:
            self.flushing = False

    def count_replicas(self) -> None:
        """Commit entries that are on a majority of disks (section 5.3). Only entries of the leader's own term
        are counted, and commit the earlier ones with them (section 5.4.2)."""
        safe = self.safeguards
        stored = [f.match_index for f in self.voters]
        index = self.reached_by_majority(stored, self.own_match, safe.majority_commits)
        if index <= self.commit_index:
            return
        if self.log.term(index) == self.current_term or not safe.commit_own_term:
            self.commit(index)
            if self.address not in self.log.members and self.log.members_since <= index:
                self.step_down("its own removal is committed")  # thesis, section 4.2.2

    # -- clients (section 8) -----------------------------------------------------------------------------

    @rpc
    async def submit(self, command: Command) -> Result:
        """Execute a command; its result, once it is committed and applied."""
        result: Result = await self.replicate_entry(Entry(self.current_term, command))
        return result

    @rpc
    async def read(self, key: str) -> Value:
        """Read without using the log. This server has applied all entries that it knows to be committed. It
        must make sure that there are no others, and that it has not been deposed."""
        self.require_leadership()
        if self.safeguards.read_in_own_term and not self.has_committed_in_term():
            raise NotLeader(self.address)
        if self.safeguards.confirm_before_read and not (self.read_by == "lease" and self.has_a_lease()):
            await self.confirm_leadership()
        return self.machine.data.get(key)

    async def confirm_leadership(self) -> None:
        """Wait until a majority has answered an RPC that is sent after this moment (thesis, section 6.4).
        Reads that arrive during a round share the next one."""
        reader: Future[None] = self.future()
        self.readers.append((self.round, reader))
        if len(self.readers) == 1:
            self.begin_read_round()
        self.complete_reads()
        await reader

    def begin_read_round(self) -> None:
        for follower in self.followers.values():
            self.spawn(self.send(follower, follower.next_index, ()))
        self.read_round = self.round

    def complete_reads(self) -> None:
        confirmed = self.reached_by_majority([f.round for f in self.voters], self.round + 1)
        while self.readers and self.readers[0][0] < confirmed:
            self.readers.pop(0)[1].set(None)
        if self.readers and confirmed > self.read_round - len(self.followers):
            self.begin_read_round()

    def has_a_lease(self) -> bool:
        """Whether no other leader can have been elected since a majority last confirmed this one, by any
        clock (thesis, section 6.4.1)."""
        confirmed = self.reached_by_majority([f.heard for f in self.voters], self.now)
        lease = self.election_timeout / (1 + self.clock_drift)
        return bool(self.now < confirmed + lease) or not self.safeguards.lease_ends

    @rpc
    async def status(self) -> Status:
        log = self.log
        return Status(
            self.role, self.current_term, log.last_index, self.commit_index, log.snapshot.index, log.members
        )

    # -- snapshots ---------------------------------------------------------------------------------------

    def compact(self) -> None:
        """Take a snapshot, and discard the log before it (``snapshots.py``)."""
        raise NotImplementedError

    async def send_snapshot(self, follower: Follower) -> None:
        """Send a snapshot to a follower that needs discarded entries (``snapshots.py``)."""
        raise NotImplementedError
