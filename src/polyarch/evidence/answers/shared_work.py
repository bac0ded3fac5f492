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
        says="A ring needs many steps in sequence, which is slow for short vectors: a sum of 1 kB "
        "takes {1.sum_s@0}, against {sum_s@0} through a server.",
    ),
    Shown(
        "Which is faster, by number of machines?",
        "reduce", "server_reduce,ring_reduce", "nodes=2,4,16", ("sum_s", "messages per operation"),
        {"latency": "1ms", "duration": "0.9", "rounds": "2"}, "{} machines",
        says="All vectors cross the server's link: with 2 to 16 machines, the time of a sum {sum_s:rises}, "
        "where a ring needs {1.sum_s}.",
    ),
)  # fmt: skip

_POLICIES = ",".join(f"shared_pool:policy={policy}" for policy in ("fcfs", "max-min", "drf"))
_NAMES = ("order of arrival", "fair shares of processors", "fair shares of the dominant resource")

ANSWERS: dict[str, Sequence[Shown]] = {
    "ring_reduce": _REDUCE,
    "server_reduce": _REDUCE[::-1],
    "shared_pool": (
        Shown(
            "One of four users sends ten times as many tasks as each other one: how long do theirs wait?",
            "tasks", "shared_pool:policy=fcfs,shared_pool:policy=drf,shared_pool:sharing=own",
            "rate=400,1000", ("wait_s",), {"greed": "10", "duration": "6", "rounds": "5"},
            names=("pool, order of arrival", "pool, fair shares", "a machine each"),
            columns=("50 % of the pool's capacity asked for", "125 % asked for"),
            says="One greedy user who overloads the pool makes the others wait too, unless shares are fair: "
            "their tasks wait {wait_s} in order of arrival, against {2.wait_s} on machines of their own and "
            "{1.wait_s} with fair shares.",
        ),
        Shown(
            "And if its tasks take all the memory of a machine, but one processor?",
            "tasks", _POLICIES, "hoard=2,16", ("wait_s",),
            {"rate": "600", "duration": "3", "rounds": "2"}, "tasks of {} GB",
            names=_NAMES,
            says="The tasks of the others wait {wait_s} in order of arrival, {1.wait_s} with fair shares "
            "of processors, and {2.wait_s} with fair shares of the dominant resource.",
        ),
        Shown(
            "One pool, or one machine each: which is faster, by load?",
            "tasks", "shared_pool:sharing=pool,shared_pool:sharing=own", "rate=200,500,700",
            ("wait_s", "latency p90"), {"duration": "9"},
            names=("one pool", "a machine each"),
            says="At 700 tasks a second, tasks wait {wait_s} in a pool, and {1.wait_s} if each user has "
            "one machine.",
        ),
    ),
}  # fmt: skip
