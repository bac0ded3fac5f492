"""Questions about agreement, mutual exclusion and transactions."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from polyarch.evidence.answers.spec import Shown, losses, ways


def _replicated(name: str) -> tuple[Shown, ...]:
    """Questions about all replicated stores."""
    victim = "server-0" if name in ("paxos", "quorum") else "leader"
    compared = losses(
        "kv", name, "single_server",
        "It keeps working after the loss of {spare}, which a single server cannot do; the price is that a "
        "write takes {latency p50} instead of {1.latency p50}, and {messages per operation:times} as many "
        "messages.", servers="3", reads="0", swaps="0",
    )  # fmt: skip
    return (
        replace(compared, asks="What does a write cost on three servers, and which losses do they survive?"),
        Shown(
            "What does another server add to a write?",
            "kv", f"{name},single_server", "servers=3,5,7", ("latency p50", "messages per operation"),
            {"duration": "3", "reads": "0", "swaps": "0"},
            says="From three to seven servers, the latency of a write {latency p50:rises}, and it then takes "
            "{messages per operation} messages.",
        ),
        Shown(
            "A server dies, the leader if there is one: how long do operations wait?",
            "kv", name, f"fault=crash:{victim}@1-5,power:{victim}@1-5", ("latency max", "failed", "unknown"),
            {"duration": "5", "rate": "50"}, columns=ways("the server"),
            says="The slowest operation takes {latency max@0} if the server's process crashes, and "
            "{latency max@1} if its machine vanishes and calls must time out.",
        ),
    )  # fmt: skip


_CUT = {"fault": "partition:server-0,server-1|server-2,server-3,server-4@0.5-9.5", "keys": "20", "rate": "50",
        "duration": "10"}  # fmt: skip
_SIDES = ("side_1_answered put", "side_1_answered get", "side_2_answered put", "stale_reads")
_MAJORITIES = Shown(
    "Two of five servers are cut off for 9 s: what changes if an operation needs a majority of them?",
    "kv", "quorum:r=3:w=3,quorum:r=1:w=1", "reads=0.1,0.5", (*_SIDES, "latency p50"),
    {**_CUT, "n": "5", "swaps": "0"},
    names=("majority must answer", "one server suffices"), columns=("10 % reads", "50 % reads"),
    says="Asking a majority gives up-to-date reads and costs availability: in a partition it returns "
    "{stale_reads} stale reads, against {1.stale_reads} if one server suffices, but it answers "
    "{side_1_answered put} of the writes on the minority side.",
)  # fmt: skip
_CAP = Shown(
    "CAP: two of five servers are cut off for 9 s.  What do Raft and a sloppy quorum each give up?",
    "kv", "raft,quorum:sloppy=true", "reads=0.1,0.5", _SIDES, _CUT,
    names=("Raft", "sloppy quorum"), columns=("10 % reads", "50 % reads"),
    says="Raft gives up availability, and answers {side_1_answered put} of the minority's writes; a sloppy "
    "quorum answers {1.side_1_answered put} of them and gives up consistency, with {1.stale_reads} stale "
    "reads.",
)  # fmt: skip


_MUTEX = (
    Shown(
        "How many messages does an entry take, the more processes there are?  20 enter each second",
        "mutex", "central_mutex,ricart_agrawala,token_ring", "nodes=4,16,64",
        ("messages_per_entry", "mean_wait_s"), case="{} processes",
    ),
    Shown(
        "And if they rarely want to enter, or all the time?",
        "mutex", "central_mutex,ricart_agrawala,token_ring", "rate=1,10,100",
        ("messages_per_entry", "mean_wait_s"),
        {"duration": "10"},
        says="From 1 to 100 entries a second, the token ring's messages per entry "
        "{2.messages_per_entry:rise}, because an idle token keeps circulating.",
    ),
    Shown(
        "All want to enter all the time, for 1 ms each: how many get in?",
        "mutex", "central_mutex,ricart_agrawala,token_ring", "nodes=4,8",
        ("saturation throughput",), {"stay": "0.001", "duration": "1.8", "rounds": "2"},
        says="With 8 processes, entries reach {saturation throughput} with a coordinator, {1.saturation "
        "throughput} with Ricart and Agrawala, and {2.saturation throughput} with a token.",
    ),
)  # fmt: skip

_ENTRIES = {
    "central_mutex": "A coordinator gives mutual exclusion for {messages_per_entry} messages per "
                     "entry among 64 processes, where asking all of them (Ricart and Agrawala) takes "
                     "{1.messages_per_entry}.",
    "ricart_agrawala": 
        "Mutual exclusion without a coordinator needs everybody's permission: from 4 to 64 processes, "
        "messages per entry {1.messages_per_entry:rise}, where a coordinator needs {messages_per_entry}."
    ,
    "token_ring": 
        "A circulating token gives mutual exclusion without a coordinator; among 64 processes it costs "
        "{2.messages_per_entry} messages per entry, where a coordinator needs {messages_per_entry}."
    ,
}  # fmt: skip

_ELECTION = Shown(
    "The leader is killed: what does it take until all others follow a new one?  Links take 5 ms, and each "
    "process checks the leader every 200 ms, so a larger group notices sooner",
    "election", "bully,chang_roberts", "nodes=4,16,64", ("messages_per_change", "longest_time_without_s"),
    {"fault": "crash:leader@1-5", "duration": "6", "latency": "5ms", "rounds": "9"}, "{} processes",
    names=("bully", "ring (Chang and Roberts)"),
    says="Bully gives all of 64 processes a new leader {longest_time_without_s} after the old one's crash; "
    "it costs {messages_per_change} messages, where an election on a ring needs {1.messages_per_change}.",
)  # fmt: skip

_LOST_LEADER = Shown(
    "Does it matter whether the dead leader refuses connections or is silent?",
    "election", "bully,chang_roberts", "fault=crash:leader@1-5,power:leader@1-5", ("longest_time_without_s",),
    {"nodes": "8", "duration": "6"}, columns=ways("the leader"),
    says="With bully the group has no leader for {longest_time_without_s@0} if the dead one refuses "
    "connections, and for {longest_time_without_s} if it is silent.",
)  # fmt: skip

ANSWERS: dict[str, Sequence[Shown]] = {
    "sagas": (
        Shown(
            "Many transfers need the same accounts over slow links: which is faster, with correct totals?",
            "bank", "two_phase_commit,sagas", "latency=1ms,5ms,20ms",
            ("latency p90", "wrong_totals", "latency p50"),
            {"accounts": "10", "skew": "1", "totals": "0.1", "rate": "50", "duration": "6", "clients": "4"},
            "links of {}",
            says="Sagas are not isolated, so readers see money in transit: over links of 20 ms, "
            "{1.wrong_totals} totals are wrong with sagas and {wrong_totals} with two-phase commit.",
        ),
        Shown(
            "What if a shard is down?",
            "bank", "two_phase_commit,sagas", "fault=crash:shard-1@0-0.3,crash:shard-1@0-1.8",
            ("failed", "unknown", "latency p90"), {"rate": "50", "duration": "2", "clients": "4"},
            "the shard down for {} s",
            says="While a shard is down for 1.8 s, {1.failed} operations fail with sagas and {failed} with "
            "two-phase commit, whose slowest tenth waits {latency p90} or longer.",
        ),
    ),
    "proof_of_work": (
        Shown(
            "What does it cost to need no trust, compared with two-phase commit?  A block takes 0.5 s",
            "bank", "two_phase_commit,proof_of_work", "rate=10,50",
            ("latency p50", "messages per operation"), {"duration": "6", "clients": "4"},
            says="Needing no trust costs time, because a transfer waits for blocks: the median operation "
            "takes {1.latency p50}, {1.latency p50:times} as long as with two-phase commit.",
        ),
        Shown(
            "How much work is lost in forks, depending on the time between blocks?  Links take 50 ms",
            "bank", "proof_of_work", "interval=0.05,0.2,0.8", ("forks", "taken_back", "latency p50"),
            {"latency": "50ms", "rate": "20", "duration": "10"}, "a block every {} s",
            says="As the time between blocks grows from 0.05 to 0.8 s, the share of blocks lost in forks "
            "{forks:rises}, and the median operation takes {latency p50}.",
        ),
        Shown(
            "A miner with 30 % of the power tries to spend its money twice: how often does it succeed?",
            "bank", "proof_of_work", "confirmations=1,3,6", ("double_spent", "latency p50", "attacks"),
            {"attack": "double-spend", "interval": "0.01", "rate": "10", "duration": "10"},
            says="From one to six confirmations, the share of attacks that succeed {double_spent:rises}.",
        ),
        Shown(
            "A miner hides its blocks for a while: what share of the chain does it get?",
            "bank", "proof_of_work", "power=0.2,0.3,0.45", ("revenue", "forks"),
            {"attack": "selfish", "interval": "0.01", "rate": "10", "duration": "10"},
            "a share of {} of the power",
            says="A selfish miner gets {revenue@0} of the chain with 20 % of the power, and {revenue} "
            "with 45 %.",
        ),
    ),
    "two_phase_commit": (
        Shown(
            "What if the coordinator crashes?",
            "bank", "two_phase_commit", "fault=crash:coordinator@0.5-1,crash:coordinator@0.5-2.5",
            ("in_doubt_longest_s", "latency max"),
            {"duration": "3", "latency": "10ms", "accounts": "1000", "totals": "0", "rate": "400"},
            columns=("down for 0.5 s", "down for 2 s"),
            says="Shards that have voted are blocked, and keep their locks until the coordinator has "
            "restarted: for {in_doubt_longest_s@0} if it is down for half a second, and for "
            "{in_doubt_longest_s} if it is down for two.",
        ),
        Shown(
            "Many transfers need the same accounts: what happens without concurrency control?",
            "bank", "two_phase_commit,two_phase_commit:locking=false", "rate=20,100,400",
            ("lost_updates", "wrong_totals", "mean latency of transfer"),
            {"accounts": "10", "totals": "0.1", "duration": "3"}, names=("two-phase locking", "no locks"),
            says="Without locks, transfers overwrite each other: at 400 operations a second "
            "{1.lost_updates} updates are lost, against {lost_updates} with locks, which make a transfer "
            "take {mean latency of transfer:times} as long.",
        ),
        losses(
            "bank", "two_phase_commit", "single_server",
            "An operation takes {messages per operation} messages instead of {1.messages per operation} on "
            "a single server, and everything stops without {vital}.",
        ),
    ),
    **{name: _replicated(name) for name in ("chain", "multi_paxos", "paxos", "primary_backup", "raft")},
    "quorum": (_MAJORITIES, _CAP, *_replicated("quorum")),
    **{name: (_MUTEX[0].saying(says), *_MUTEX[1:]) for name, says in _ENTRIES.items()},
    "bully": (_ELECTION, _LOST_LEADER),
    "chang_roberts": (
        _ELECTION.saying(
            "The ring gives all of 64 processes a new leader after a crash; it costs {1.messages_per_change} "
            "messages, and {1.longest_time_without_s} without a leader, where bully takes "
            "{longest_time_without_s}."
        ),
        _LOST_LEADER,
    ),
    "logical_clocks": (
        Shown(
            "What does each kind of clock add to a message, and what does it tell?",
            "ordering", "logical_clocks", "nodes=3,12,48",
            ("lamport_bytes", "vector_bytes", "concurrent_share"), {"duration": "6", "most": "300"},
            "{} processes",
            says="Both kinds of clock order events causally: among 48 processes a Lamport clock adds "
            "{lamport_bytes} to a message, and a vector clock {vector_bytes}, for which it also tells which "
            "pairs of events are concurrent ({concurrent_share} of them).",
        ),
    ),
}  # fmt: skip
