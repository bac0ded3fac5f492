"""Questions about agreement, mutual exclusion and transactions."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import Shown, beside


def _replicated(name: str) -> tuple[Shown, ...]:
    """Questions about all replicated stores."""
    return (
        beside("kv", name, "single_server"),
        Shown(
            "What does another server cost?",
            "kv", name, "servers=3,5,7", ("latency p50", "messages per operation"), {"duration": "3"},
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
    ),
    Shown(
        "All want to enter all the time, for 1 ms each: how many get in?",
        "mutex", "central_mutex,ricart_agrawala,token_ring", "nodes=4,8",
        ("saturation throughput",), {"stay": "0.001", "duration": "1.8", "rounds": "2"},
    ),
)  # fmt: skip

_ELECTION = (
    Shown(
        "The leader is killed: how does the cost of the next election grow with the number of participants?",
        "election", "bully,chang_roberts", "nodes=4,8,16",
        ("messages_per_change", "longest_time_without_s"), {"fault": "crash:leader@1-5", "duration": "6"},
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
        ),
        Shown(
            "What if a shard is down?",
            "bank", "two_phase_commit,sagas", "fault=crash:shard-1@0-0.3,crash:shard-1@0-1.8",
            ("failed", "unknown", "latency p90"), {"rate": "50", "duration": "6", "clients": "4"},
            "the shard down for {} s",
        ),
    ),
    "proof_of_work": (
        Shown(
            "What does it cost to need no trust, compared with two-phase commit?",
            "bank", "two_phase_commit,proof_of_work", "rate=10,50",
            ("latency p50", "messages per operation", "latency p90"), {"duration": "6", "clients": "4"},
        ),
        Shown(
            "How much work is lost in forks, depending on the time between blocks?  Links take 50 ms",
            "bank", "proof_of_work", "interval=0.05,0.2,0.8", ("forks", "taken_back", "latency p50"),
            {"latency": "50ms", "rate": "20", "duration": "10"}, "a block every {} s",
        ),
        Shown(
            "A miner with 30 % of the power tries to spend its money twice: how often does it succeed?",
            "bank", "proof_of_work", "confirmations=1,3,6", ("double_spent", "latency p50", "attacks"),
            {"attack": "double-spend", "interval": "0.01", "rate": "10", "duration": "10"},
        ),
        Shown(
            "A miner hides its blocks for a while: what share of the chain does it get?",
            "bank", "proof_of_work", "power=0.2,0.3,0.45", ("revenue", "forks"),
            {"attack": "selfish", "interval": "0.01", "rate": "10", "duration": "10"},
            "a share of {} of the power",
        ),
    ),
    "two_phase_commit": (
        Shown(
            "What if the coordinator crashes?",
            "bank", "two_phase_commit", "fault=crash:coordinator@0.5-1,crash:coordinator@0.5-2.5",
            ("failed", "in_doubt_longest_s", "latency p90"), {"duration": "9", "latency": "10ms"},
            "the coordinator crashing at 0.5 s and back at {} s",
        ),
        beside("bank", "two_phase_commit", "single_server"),
    ),
    **{name: _replicated(name) for name in (
        "chain", "multi_paxos", "paxos", "primary_backup", "quorum", "raft",
    )},
    **dict.fromkeys(("central_mutex", "ricart_agrawala", "token_ring"), _MUTEX),
    **dict.fromkeys(("bully", "chang_roberts"), _ELECTION),
    "logical_clocks": (
        Shown(
            "How does the cost of clocks grow with the number of processes?",
            "ordering", "logical_clocks", "nodes=3,6,12", ("bytes per operation", "longest_chain"),
            {"duration": "6", "most": "300"},
        ),
    ),
}  # fmt: skip
