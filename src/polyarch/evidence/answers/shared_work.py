"""Questions about machines that share work, or that are shared."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import Shown

_REDUCE = (
    Shown(
        "Which is faster, by length of the vector?",
        "reduce", "server_reduce,ring_reduce", "size=0.001,0.01,0.1,1,10",
        ("sum_s", "messages per operation"),
        {"latency": "1ms", "duration": "0.9", "rounds": "2"}, "vectors of {} MB",
    ),
    Shown(
        "And by number of machines?",
        "reduce", "server_reduce,ring_reduce", "nodes=2,4,16", ("sum_s", "messages per operation"),
        {"latency": "1ms", "duration": "0.9", "rounds": "2"},
    ),
)  # fmt: skip

_POLICIES = ",".join(f"shared_pool:policy={policy}" for policy in ("fcfs", "max-min", "drf"))

ANSWERS: dict[str, Sequence[Shown]] = {
    **dict.fromkeys(("server_reduce", "ring_reduce"), _REDUCE),
    "shared_pool": (
        Shown(
            "One pool, or one machine each: which is faster, by load?",
            "tasks", "shared_pool:sharing=pool,shared_pool:sharing=own", "rate=200,500,700",
            ("wait_s", "latency p90"), {"duration": "9"},
        ),
        Shown(
            "One of four users sends too many tasks: how long do those of the others wait?",
            "tasks", _POLICIES, "greed=2,10", ("wait_s",),
            {"rate": "900", "duration": "3", "rounds": "2"}, "{} times as many tasks",
        ),
        Shown(
            "And if its tasks take all the memory of a machine, but one processor?",
            "tasks", _POLICIES, "hoard=2,16", ("wait_s",),
            {"rate": "600", "duration": "3", "rounds": "2"}, "tasks of {} GB",
        ),
    ),
}  # fmt: skip
