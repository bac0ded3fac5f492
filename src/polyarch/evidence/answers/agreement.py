"""Questions about agreement, mutual exclusion and transactions."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import Shown, beside


def _replicated(name: str) -> tuple[Shown, ...]:
    """Questions about all replicated stores."""
    victim = "server-0" if name in ("paxos", "quorum") else "leader"
    return (
        Shown(
            "What does a write cost, and what does another server add?",
            "kv", f"{name},single_server", "servers=3,5,7", ("latency p50", "messages per operation"),
            {"duration": "3", "reads": "0", "swaps": "0"},
            says="Surviving the loss of a server has a price: a write takes {latency p50@0} and {messages "
            "per operation@0} messages on three servers, against {1.latency p50@0} on a single one.",
        ),
        Shown(
            "A server dies, the leader if there is one: how long do operations wait?",
            "kv", name, f"fault=crash:{victim}@1-5,power:{victim}@1-5", ("latency max", "failed", "unknown"),
            {"duration": "15", "rate": "50"},
            says="The slowest operation takes {latency max@0} if the server's process crashes, and "
            "{latency max@1} if its machine vanishes and calls must time out.",
        ),
        beside("kv", name, "single_server").saying(
            "Unlike on a single server, {pro}; an operation takes {messages per operation} messages instead "
            "of {1.messages per operation}."
        ),
    )  # fmt: skip


_CAP = (
    Shown(
        "CAP: two of five servers are cut off.  What do Raft and a sloppy quorum each give up?",
        "kv", "raft,quorum:sloppy=true", "reads=0.1,0.5", ("side_1_answered put", "stale_reads"),
        {"fault": "partition:server-0,server-1|server-2,server-3,server-4@0.5-2.5", "keys": "20",
         "duration": "9"},
        says="A partition forces a choice: on the minority's side Raft answers {side_1_answered put:%} of "
        "the writes, while a sloppy quorum answers {1.side_1_answered put:%} and pays with "
        "{1.stale_reads} stale reads.",
    ),
)  # fmt: skip


_MUTEX = (
    Shown(
        "How many messages does an entry take, the more processes there are?",
        "mutex", "central_mutex,ricart_agrawala,token_ring", "nodes=4,16,64",
        ("messages_per_entry", "mean_wait_s"),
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
    "ricart_agrawala": "Mutual exclusion without a coordinator needs everybody's permission: with 4 "
                       "to 64 processes, messages per entry {1.messages_per_entry:rise}, against "
                       "{messages_per_entry} with one.",
    "token_ring": "A circulating token gives mutual exclusion without a coordinator, for "
                  "{2.messages_per_entry} messages per entry among 64 processes, against "
                  "{messages_per_entry} with one.",
}  # fmt: skip

_ELECTION = (
    Shown(
        "The leader is killed: how does the cost of the next election grow with the number of participants?",
        "election", "bully,chang_roberts", "nodes=4,8,16",
        ("messages_per_change", "longest_time_without_s"), {"fault": "crash:leader@1-5", "duration": "6"},
        says="Bully replaces a crashed leader within {longest_time_without_s}, but with 4 to 16 "
        "participants the messages of an election {messages_per_change:rise}.",
    ),
)  # fmt: skip

ANSWERS: dict[str, Sequence[Shown]] = {
    "sagas": (
        Shown(
            "Many transfers need the same accounts over slow links: which is faster, with correct totals?",
            "bank", "two_phase_commit,sagas", "latency=1ms,5ms,20ms",
            ("latency p90", "wrong_totals", "latency p50"),
            {"accounts": "10", "skew": "1", "totals": "0.1", "rate": "50", "duration": "6", "clients": "4"},
            "links of {}",
            says="Sagas let readers see half-finished transfers: over slow links, sagas gives "
            "{1.wrong_totals} wrong totals and two-phase commit {wrong_totals}, although {latency "
            "p90:best} is faster.",
        ),
        Shown(
            "What if a shard is down?",
            "bank", "two_phase_commit,sagas", "fault=crash:shard-1@0-0.3,crash:shard-1@0-1.8",
            ("failed", "unknown", "latency p90"), {"rate": "50", "duration": "6", "clients": "4"},
            "the shard down for {} s",
            says="While a shard is down for 1.8 s, {1.failed} operations fail with sagas and {failed} with "
            "two-phase commit, whose slowest tenth waits {latency p90} or longer.",
        ),
    ),
    "proof_of_work": (
        Shown(
            "What does it cost to need no trust, compared with two-phase commit?",
            "bank", "two_phase_commit,proof_of_work", "rate=10,50",
            ("latency p50", "messages per operation", "latency p90"), {"duration": "6", "clients": "4"},
            says="Needing no trust costs time: the median operation takes {1.latency p50} with proof of "
            "work, and {latency p50} with two-phase commit.",
        ),
        Shown(
            "How much work is lost in forks, depending on the time between blocks?  Links take 50 ms",
            "bank", "proof_of_work", "interval=0.05,0.2,0.8", ("forks", "taken_back", "latency p50"),
            {"latency": "50ms", "rate": "20", "duration": "10"}, "a block every {} s",
            says="As the time between blocks grows from 0.05 to 0.8 s, the share of blocks lost in forks "
            "{forks:rises%}, and the median operation takes {latency p50}.",
        ),
        Shown(
            "A miner with 30 % of the power tries to spend its money twice: how often does it succeed?",
            "bank", "proof_of_work", "confirmations=1,3,6", ("double_spent", "latency p50", "attacks"),
            {"attack": "double-spend", "interval": "0.01", "rate": "10", "duration": "10"},
            says="From one to six confirmations, the share of attacks that succeed {double_spent:rises%}.",
        ),
        Shown(
            "A miner hides its blocks for a while: what share of the chain does it get?",
            "bank", "proof_of_work", "power=0.2,0.3,0.45", ("revenue", "forks"),
            {"attack": "selfish", "interval": "0.01", "rate": "10", "duration": "10"},
            "a share of {} of the power",
            says="A selfish miner gets {revenue@0:%} of the chain with 20 % of the power, and {revenue:%} "
            "with 45 %.",
        ),
    ),
    "two_phase_commit": (
        Shown(
            "What if the coordinator crashes?",
            "bank", "two_phase_commit", "fault=crash:coordinator@0.5-1,crash:coordinator@0.5-2.5",
            ("failed", "in_doubt_longest_s", "latency p90"), {"duration": "9", "latency": "10ms"},
            "the coordinator crashing at 0.5 s and back at {} s",
            says="Shards that have voted must keep their locks until the coordinator returns: they are in "
            "doubt for {in_doubt_longest_s@0} after an outage of half a second, and for "
            "{in_doubt_longest_s} after one of two.",
        ),
        beside("bank", "two_phase_commit", "single_server").saying("With shards, {pro}, but {con}."),
    ),
    **{name: _replicated(name) for name in ("multi_paxos", "paxos", "primary_backup", "raft")},
    "chain": (
        _replicated("chain")[0].saying(
            "Surviving the loss of a server has a price: a write passes every server, so with 3 to 7 "
            "of them its latency {latency p50:rises}, against {1.latency p50} on a single one."
        ),
        *_replicated("chain")[1:],
    ),
    "quorum": (*_CAP, *_replicated("quorum")),
    **{name: (_MUTEX[0].saying(says), *_MUTEX[1:]) for name, says in _ENTRIES.items()},
    "bully": _ELECTION,
    "chang_roberts": (
        _ELECTION[0].saying(
            "Among 16 participants, an election around the ring replaces a dead leader within "
            "{1.longest_time_without_s} of its death, and takes {1.messages_per_change} messages "
            "where bully takes {messages_per_change}."
        ),
    ),
    "logical_clocks": (
        Shown(
            "How does the cost of clocks grow with the number of processes?",
            "ordering", "logical_clocks", "nodes=3,6,12", ("bytes per operation", "longest_chain"),
            {"duration": "6", "most": "300"},
            says="Clocks order events without a common time, but every message carries one: with 3 to 12 "
            "processes, bytes per operation {bytes per operation:rise}.",
        ),
    ),
}  # fmt: skip
