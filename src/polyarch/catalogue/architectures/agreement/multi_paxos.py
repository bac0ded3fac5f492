"""Multi-Paxos: a leader runs the first phase of Paxos once, for all future places of a log.

Lamport: "Paxos made simple", 2001, section 3, and "The part-time parliament", 1998, section 3 (the
multi-decree parliament). ``paxos.py`` explains a single decree.

Each place (*slot*) of the log is a decree. A promise of phase 1 does not depend on values, so one promise
covers all slots. A proposer that has it from a majority is the *leader*, and each command then takes only
phase 2, one round trip to a majority. The leader first proposes again, in its own ballot, the newest value
that acceptors reported for each slot. Slots in between without any value it fills with *no-ops* (section 3),
so that later slots can be executed.

Unlike in Raft, the leader need not have the longest log, because it learns in phase 1 what it lacks, and
acceptors may accept slots in any order. The paper leaves open how a leader is found; here a server that has
not heard from a leader for a while tries to become one."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from polyarch.catalogue.architectures.agreement import paxos
from polyarch.catalogue.blocks.stores.batcher import Batcher
from polyarch.catalogue.blocks.stores.replicas import (
    Command,
    LeaderClient,
    NotLeader,
    Replica,
    Result,
    StateMachine,
    until_it_answers,
)
from polyarch.catalogue.blocks.stores.safeguards import Guarded
from polyarch.core import (
    VITAL,
    Cells,
    Failure,
    Future,
    Picture,
    Record,
    System,
    Timeout,
    Tradeoff,
    Verdict,
    answers,
    first,
    parameter,
    rpc,
)
from polyarch.jobs.kv import Kv, Value

# -- messages --------------------------------------------------------------------------------------------


class Ballot(Record, array_like=True, order=True):
    """The unique number of a leadership."""

    round: int
    leader: str


class Vote(Record, array_like=True):
    """What an acceptor has accepted in a slot, and in which ballot."""

    slot: int
    ballot: Ballot
    command: Command | None
    """None: a no-op."""


class Promise(Record, array_like=True):
    """The answer to a prepare request: the promised ballot, and all votes from a slot on."""

    promised: Ballot
    votes: tuple[Vote, ...]


class Accepted(Record, array_like=True):
    """The answer to an accept request."""

    promised: Ballot
    through: int
    """Every slot up to this one is chosen, or accepted in the leader's ballot."""


class Status(Record):
    """A server's report on itself."""

    leads: bool
    round: int
    chosen: int
    digest: int


class Safeguards(paxos.Safeguards):
    """The safety rules of a single decree, and two more."""

    ballot_on_disk: bool = True
    """A ballot is on the disk of its leader before other servers see it."""
    confirm_before_read: bool = True
    """A leader gets answers from a majority before it answers a read."""


class Server(Replica):
    """An acceptor and a learner, and at times the leader."""

    servers: tuple[str, ...]
    safeguards: Safeguards = Safeguards()
    election_timeout: float = 0.3
    """Seconds without a leader after which a server tries to lead; a random time between this and twice
    this."""
    heartbeat: float = 0.05
    batch: int = 1000
    """Maximum number of slots in one accept request."""

    async def start(self) -> None:
        self.peers = [s for s in self.servers if s != self.address]
        # The acceptor: on disk before it answers.
        self.promised = self.disk.get("promised", Ballot, Ballot(0, ""))
        self.votes = {vote.slot: vote for vote in self.disk.entries("votes", Vote)}
        self.written = self.synced = 0
        self.through = 0  # every slot up to this one is chosen, or accepted in the ballot promised
        # The learner: the number on disk is never too large, as the votes were written before it.
        self.chosen = 0  # every slot up to this one is chosen, and executed
        self.machine = StateMachine()
        self.waiting: dict[int, Future[Result]] = {}  # clients' answers, by slot
        self.learn(self.disk.get("chosen", int, 0))
        # The leader.
        self.leads = False
        self.last = 0  # the last slot in use
        self.recovered = 0  # the last slot that was in use before this server led
        self.match: dict[str, int] = {}  # each acceptor's ``through``, in this ballot
        self.sending: set[str] = set()
        self.flushing = False
        self.readers = Batcher(self, self.confirm)
        self.restart_timer()
        self.watch_timer()
        self.every(self.heartbeat, self.replicate)

    @property
    def majority(self) -> int:
        return max(1, len(self.servers) // 2 + self.safeguards.majority)

    # -- acceptors -----------------------------------------------------------------------------------------

    @rpc(timeout=0.5)
    async def prepare(self, ballot: Ballot, slot: int) -> Promise:
        """Phase 1, for ``slot`` and all that follow it."""
        if ballot > self.promised:
            self.promise(ballot)
            self.restart_timer()
        promised, last = self.promised, max(self.votes, default=0)
        votes = tuple(self.votes[s] for s in range(slot, last + 1) if s in self.votes)
        await self.durable()
        return Promise(promised, votes)

    @rpc(timeout=0.5)
    async def accept(
        self, ballot: Ballot, slot: int, commands: tuple[Command | None, ...], chosen: int
    ) -> Accepted:
        """Phase 2, for ``slot`` and the following ones; without commands it is a heartbeat. ``chosen``: the
        leader knows that all slots up to this one are chosen."""
        if ballot < self.promised:
            await self.durable()
            return Accepted(self.promised, 0)
        if ballot > self.promised:
            self.promise(ballot)
        self.restart_timer()
        self.vote(ballot, slot, commands)
        through = self.through
        await self.durable()
        if self.promised == ballot:
            self.learn(min(chosen, through))
        return Accepted(self.promised, through)

    def promise(self, ballot: Ballot) -> None:
        """Accept nothing older from now on. If this server led, it steps down."""
        self.promised = ballot
        self.write_promise()
        self.through = self.chosen
        self.leads = False
        waiting, self.waiting = self.waiting, {}
        for answer in waiting.values():
            answer.fail(Timeout("another server leads: the command may still be chosen"))

    def vote(self, ballot: Ballot, slot: int, commands: tuple[Command | None, ...]) -> None:
        for i, command in enumerate(commands, slot):
            if i > self.chosen:
                vote = self.votes[i] = Vote(i, ballot, command)
                self.disk.append("votes", vote)
                self.written += 1
        if slot <= self.through + 1:
            self.through = max(self.through, slot + len(commands) - 1)

    def write_promise(self) -> None:
        if self.safeguards.promise_on_disk:
            self.disk.put("promised", self.promised)
            self.written += 1

    async def durable(self) -> None:
        """Wait until everything written so far is on disk."""
        written = self.written
        if self.synced < written and self.safeguards.sync_before_answer:
            await self.disk.sync()
            self.synced = max(self.synced, written)

    # -- learners ------------------------------------------------------------------------------------------

    def learn(self, slot: int) -> None:
        """The votes up to ``slot`` are chosen: execute them in order."""
        if slot > self.chosen:
            self.disk.put("chosen", slot)
        while self.chosen < slot:
            self.chosen += 1
            command = self.votes[self.chosen].command
            self.machine.answer(command, self.waiting.pop(self.chosen, None))
        self.through = max(self.through, self.chosen)

    # -- becoming the leader: phase 1 ----------------------------------------------------------------------

    def restart_timer(self) -> None:
        self.try_at = self.now + self.election_timeout * (1 + self.random.random())

    def watch_timer(self) -> None:
        if self.now >= self.try_at:
            self.restart_timer()
            if not self.leads:
                self.spawn(self.campaign())
        self.after(max(self.try_at - self.now, 0.001), self.watch_timer)

    async def campaign(self) -> None:
        """Ask all acceptors for their promises, in a new ballot. It is on disk before other servers see it;
        otherwise it might be used again, for other commands, after a crash."""
        ballot = Ballot(self.promised.round + 1, self.address)
        self.promise(ballot)
        if self.safeguards.ballot_on_disk:
            await self.durable()
        slot = self.chosen + 1
        promises = await first(self.majority, *(self.promised_by(s, ballot, slot) for s in self.servers))
        if self.promised == ballot:
            self.lead(ballot, [vote for promise in promises for vote in promise.votes])

    async def promised_by(self, server: str, ballot: Ballot, slot: int) -> Promise:
        promise = await self.at(server, timeout=self.election_timeout).prepare(ballot, slot)
        if promise.promised != ballot:
            raise NotLeader(promise.promised.leader)
        return promise

    def lead(self, ballot: Ballot, votes: list[Vote]) -> None:
        """A majority has promised: propose again, in the new ballot, what may have been chosen before."""
        self.leads = True
        begin = self.chosen + 1
        self.last = self.recovered = max([self.chosen, *(vote.slot for vote in votes)])
        commands = [self.may_propose([v for v in votes if v.slot == s]) for s in range(begin, self.last + 1)]
        self.vote(ballot, begin, tuple(commands))
        self.match, self.sending = {}, set()
        self.replicate()

    def may_propose(self, votes: list[Vote]) -> Command | None:
        """The value to propose in a slot with these votes: the newest; without votes, a no-op."""
        if not votes or not self.safeguards.adopt_newest:
            return None
        return max(votes, key=lambda vote: vote.ballot).command

    # -- leading: phase 2 ----------------------------------------------------------------------------------

    def replicate(self) -> None:
        """Send new slots to all acceptors and write them to the leader's own disk; without any it is a
        heartbeat."""
        if self.leads:
            for peer in self.peers:
                if peer not in self.sending:
                    self.spawn(self.send(peer, self.sending))
            if not self.flushing:
                self.spawn(self.flush())

    async def send(self, peer: str, sending: set[str]) -> None:
        """Bring one acceptor up to date: it reports its ``through``, and gets all later slots, including
        chosen ones."""
        ballot = self.promised
        sending.add(peer)
        try:
            while True:
                slot = self.match.get(peer, self.last) + 1
                end = min(slot + self.batch, self.last + 1)
                commands = tuple(self.votes[s].command for s in range(slot, end))
                answer = await self.accepted_by(peer, ballot, slot, commands)
                self.match[peer] = answer.through
                self.count()
                if answer.through >= self.last:
                    return
        except Failure:
            pass
        finally:
            sending.discard(peer)

    async def accepted_by(
        self, peer: str, ballot: Ballot, slot: int, commands: tuple[Command | None, ...]
    ) -> Accepted:
        at = self.at(peer, timeout=self.election_timeout / 2)
        answer = await at.accept(ballot, slot, commands, self.chosen)
        if answer.promised > self.promised:
            self.promise(answer.promised)
        if not self.leads or self.promised != ballot or answer.promised != ballot:
            raise NotLeader(self.promised.leader)
        return answer

    async def flush(self) -> None:
        self.flushing = True
        while self.leads and self.match.get(self.address, 0) < self.last:
            ballot, last = self.promised, self.last
            await self.durable()
            if self.leads and self.promised == ballot:
                self.match[self.address] = last
                self.count()
        self.flushing = False

    def count(self) -> None:
        """A slot is chosen when a majority has accepted it in this ballot."""
        through = sorted((self.match.get(s, 0) for s in self.servers), reverse=True)
        self.learn(through[self.majority - 1])

    # -- clients -------------------------------------------------------------------------------------------

    @rpc
    async def submit(self, command: Command) -> Result:
        if not self.leads:
            raise NotLeader(self.promised.leader if self.promised.leader != self.address else "")
        self.last += 1
        self.vote(self.promised, self.last, (command,))
        answer = self.waiting[self.last] = self.future()
        self.replicate()
        result: Result = await answer
        return result

    @rpc
    async def read(self, key: str) -> Value:
        """If this server still leads, it has executed all commands that were chosen when the read arrived."""
        ballot = self.promised
        if not self.leads:
            raise NotLeader(ballot.leader if ballot.leader != self.address else "")
        if self.chosen < self.recovered:
            raise NotLeader(self.address)
        await self.still_leading()
        if not self.leads or self.promised != ballot:
            raise NotLeader(self.promised.leader)
        return self.machine.data.get(key)

    async def still_leading(self) -> None:
        """Confirm that a majority has promised nothing newer, at some time after this call."""
        if self.safeguards.confirm_before_read:
            await self.readers.run()

    async def confirm(self) -> None:
        if not self.leads:
            raise NotLeader("")
        ballot, last = self.promised, self.last
        await first(self.majority - 1, *(self.accepted_by(p, ballot, last + 1, ()) for p in self.peers))

    @rpc
    def status(self) -> Status:
        return Status(self.leads, self.promised.round, self.chosen, self.machine.digest())

    def picture(self) -> Picture:
        last = max(self.through, self.last if self.leads else 0)
        slots = range(max(1, last - 15), last + 1)
        rounds = [self.votes[slot].ballot.round if slot in self.votes else 0 for slot in slots]
        return Picture(
            role="leader" if self.leads else "acceptor",
            because=f"a majority has promised to follow round {self.promised.round}" if self.leads else "",
            links={"leader": None if self.promised.leader == self.address else self.promised.leader},
            state={"round": self.promised.round, "chosen": self.chosen},
            cells=Cells("log, by round", rounds, slots.start, self.chosen),
        )


class MultiPaxos(Guarded):
    """Servers agree on a log by Paxos: a leader runs phase 1 once, and phase 2 for each command."""

    name = "multi_paxos"
    source = "Lamport, Paxos made simple, 2001, section 3"
    jobs = (Kv,)
    Safeguards = Safeguards
    claims = ("linearizable", "no single point of failure")
    metrics = {
        "round": "number of the newest ballot: attempts to lead since the start",
        "chosen": "slots chosen",
    }
    tradeoff = Tradeoff(
        wins=VITAL, pays="messages per operation", against="single_server", kill="leader",
        events=("times out, and asks for votes", "becomes leader"),
        settings=("election_timeout",),
        aftermath="Nothing is decided without a leader, so clients wait and retry. Another server times "
        "out, runs phase 1 with a majority, and takes over every command that may have been chosen.",
    )  # fmt: skip

    servers: int = parameter(5, "servers, of which a majority must be alive", least=1)
    election_timeout: float = parameter(
        0.3,
        "minimum election timeout; the maximum is twice as long",
        least=0.01,
        unit="s",
    )
    heartbeat: float = parameter(0.05, "time between heartbeats", least=0.001, unit="s")

    def build(self, system: System) -> None:
        addresses = system.addresses("server", self.servers)
        times: dict[str, Any] = {"election_timeout": self.election_timeout, "heartbeat": self.heartbeat}
        server = Server(servers=addresses, safeguards=self.safeguards, **times)
        system.role("server", server, count=self.servers)
        system.clients(LeaderClient(servers=addresses))

    async def ready(self, x: Any) -> None:
        await until_it_answers(x)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        told = await answers(*(x.at(f"server-{i}", Server).status() for i in range(self.servers)))
        states: dict[int, set[int]] = {}
        for s in told:
            states.setdefault(s.chosen, set()).add(s.digest)
        equal = all(len(digests) == 1 for digests in states.values())
        metrics = {"round": max(s.round for s in told), "chosen": max(s.chosen for s in told)}
        words = f"{len(told)} servers, with {sorted(states)} slots"
        return metrics, [Verdict("replicas that have executed as many slots hold the same", equal, words)]

    def term(self, node: Server) -> int:
        return node.promised.round

    def leader(self, nodes: Mapping[str, Any]) -> str | None:
        leaders = [a for a, node in nodes.items() if isinstance(node, Server) and node.leads]
        return max(leaders, key=lambda a: nodes[a].promised, default=None)

    def invariants(self, nodes: Mapping[str, Any], seen: dict[Any, Any]) -> Iterable[str]:
        """Only a single value is chosen for a slot, and a server that was restarted leads in a new ballot."""
        for address, node in nodes.items():
            if isinstance(node, Server):
                if node.leads and seen.setdefault(node.promised, node) is not node:
                    yield f"a ballot is led in only one incarnation: {address} leads again in {node.promised}"
                for slot in range(max(1, node.chosen - 50), node.chosen + 1):
                    command = node.votes[slot].command
                    if seen.setdefault(slot, command) != command:
                        yield f"one value is chosen for a slot: {address} learned another one for slot {slot}"
