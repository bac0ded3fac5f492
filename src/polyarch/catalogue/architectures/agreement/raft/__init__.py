"""Raft: servers agree on one log of commands, so that together they act like a single server that does not
fail.

Ongaro and Ousterhout: "In search of an understandable consensus algorithm (extended version)", 2014. Read
``server.py`` beside figure 2 of the paper: it is the whole algorithm. ``snapshots.py`` is figure 13,
``membership.py`` chapter 4 of Ongaro's thesis, ``log.py`` the log in memory and on disk, ``safeguards.py``
the rules that exist for safety, and ``invariants.py`` figure 3.

One server leads until the others have not heard from it for a while and elect another. The leader appends
clients' commands to its log and makes the others' logs equal to it. An entry on a majority of disks is
*committed*. Committed entries are applied, in order, to the state machine: here a key-value store."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Literal

from polyarch.catalogue.architectures.agreement.raft.invariants import Invariants
from polyarch.catalogue.architectures.agreement.raft.membership import Membership
from polyarch.catalogue.architectures.agreement.raft.safeguards import Safeguards
from polyarch.catalogue.architectures.agreement.raft.server import CANDIDATE, FOLLOWER, LEADER, Status
from polyarch.catalogue.architectures.agreement.raft.snapshots import Snapshots
from polyarch.catalogue.blocks.stores.replicas import LeaderClient, until_it_answers
from polyarch.catalogue.blocks.stores.safeguards import Guarded
from polyarch.core import VITAL, Cells, Picture, System, Tradeoff, Verdict, answers, parameter, settle
from polyarch.jobs.kv import Kv


class Raft(Snapshots, Membership):
    """One server."""

    def picture(self) -> Picture:
        terms = [entry.term for entry in self.log.entries[-16:]]
        voters = ", ".join(self.granted) + " and itself" if self.granted else "itself"
        reasons = {
            FOLLOWER: self.why_follower,
            CANDIDATE: "its election timeout has passed without word from a leader",
            LEADER: f"it has the votes of {voters} in term {self.current_term}",
        }
        return Picture(
            role=self.role,
            because=reasons[self.role],
            links={"leader": None if self.role == LEADER else self.leader},
            state={"term": self.current_term, "voted for": self.voted_for, "committed": self.commit_index},
            cells=Cells("log, by term", terms, self.log.last_index + 1 - len(terms), self.commit_index),
        )


class RaftStore(Guarded):
    """A replicated log: a majority of servers agrees on every write before it is answered."""

    Safeguards = Safeguards
    name = "raft"
    source = "Ongaro and Ousterhout, In search of an understandable consensus algorithm, 2014"
    jobs = (Kv,)
    claims = ("linearizable", "no single point of failure")
    metrics = {
        "term": "the latest term: elections since the start",
        "log": "entries in the longest log since the start, including discarded ones",
        "snapshot": "entries in the latest snapshot",
        "members": "servers in the configuration of the leader",
    }
    tradeoff = Tradeoff(
        wins=VITAL, pays="messages per operation", against="single_server", kill="leader",
        events=("times out, and asks for votes", "becomes leader"),
        settings=("election_timeout", "heartbeat"),
        aftermath="Only a leader serves clients, so they wait and retry. A follower misses the heartbeats, "
        "and wins an election. It has every committed write, because a majority stored each of them.",
    )  # fmt: skip

    servers: int = parameter(5, "servers of the cluster, of which a majority must be alive", least=1)
    spares: int = parameter(0, "spare servers that can join the cluster", least=0)
    election_timeout: float = parameter(0.3, "minimum election timeout", least=0.001, unit="s")
    election_spread: float = parameter(
        1.0, "maximum random addition to the election timeout, as a multiple of the minimum", least=0
    )
    heartbeat: float = parameter(0.1, "time between heartbeats", least=0.0005, unit="s")
    pre_vote: bool = parameter(True, "run a pre-vote before each election")
    batch: int = parameter(1000, "maximum entries per message", least=1)
    window: int = parameter(2, "maximum unacknowledged appends per follower", least=1)
    read_by: Literal["index", "lease"] = parameter(
        "index", "how reads confirm the leader: index, by a majority; lease, by its clock"
    )
    clock_drift: float = parameter(
        0.1, "with leases: maximum relative difference in speed between clocks", least=0
    )
    snapshot_every: int = parameter(10_000, "log entries between snapshots", least=1)
    chunk: int = parameter(1_000_000, "maximum snapshot chunk size in bytes", least=1, most=8_000_000)
    sessions: int = parameter(10_000, "clients whose last results are remembered", least=1)

    def build(self, system: System) -> None:
        addresses = system.addresses("server", self.servers + self.spares)
        members = addresses[: self.servers]
        shared = [n for n in self.parameters if n not in ("servers", "spares")]
        server = Raft(servers=members, safeguards=self.safeguards, **{n: getattr(self, n) for n in shared})
        system.role("server", server, count=len(addresses))
        system.clients(LeaderClient(servers=addresses, attempt=max(0.1, 2 * self.election_timeout)))

    async def ready(self, x: Any) -> None:
        await until_it_answers(x)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        addresses = (f"server-{i}" for i in range(self.servers + self.spares))
        servers = await answers(*(x.at(address, Raft).status() for address in addresses))
        leaders = [s for s in servers if s.role == LEADER]
        terms = [s.term for s in leaders]
        metrics = {
            "term": max(s.term for s in servers),
            "log": max(s.last_index for s in servers),
            "snapshot": max(s.snapshot_index for s in servers),
        }
        if leaders:
            metrics["members"] = len(max(leaders, key=lambda s: s.term).members)
        single = len(set(terms)) == len(terms)
        return metrics, [Verdict("at most one leader in a term", single, f"leaders in the terms {terms}")]

    @property
    def faults_not_tolerated(self) -> tuple[str, ...]:
        """A lease depends on clocks that differ by at most ``clock_drift``."""
        return ("skew", "drift") if self.read_by == "lease" else ()

    async def operate(self, x: Any, random: Any) -> None:
        """Ask the leader with the latest term to add or remove one or two servers."""
        addresses = [f"server-{i}" for i in range(self.servers + self.spares)]
        asked = await settle(*(x.at(a, Raft, timeout=0.02).status() for a in addresses))
        states = [(s, a) for s, a in zip(asked, addresses, strict=True) if isinstance(s, Status)]
        leaders = [(s.term, a, s.members) for s, a in states if s.role == LEADER]
        if leaders:
            _, leader, members = max(leaders)
            at = x.at(leader, Raft, timeout=1.0)
            some = random.sample(addresses, 1 + random.below(min(2, len(addresses))))
            new = [at.add_server(server) for server in some if server not in members]
            old = [at.remove_server(server) for server in some if server in members and len(members) > 2]
            await settle(*new, *old)

    def term(self, node: Raft) -> int:
        return node.current_term

    def leader(self, nodes: Mapping[str, Raft]) -> str | None:
        latest = (-1, "")
        for address, node in nodes.items():
            if node.role == LEADER and (node.current_term, address) > latest:
                latest = node.current_term, address
        return latest[1] or None

    def invariants(self, nodes: Mapping[str, Raft], seen: dict[Any, Any]) -> Iterable[str]:
        if Invariants not in seen:
            seen[Invariants] = Invariants()
        invariants: Invariants = seen[Invariants]
        return invariants.violations(nodes)
