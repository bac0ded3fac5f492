"""``--expect``: targets that figures are held against."""

from __future__ import annotations

from typing import Any

import pytest

from polyarch.catalogue.architectures.agreement.raft import RaftStore
from polyarch.catalogue.architectures.peer_to_peer.chord import ChordRing
from polyarch.experiment.results.environment import Environment
from polyarch.experiment.results.latency import Latency
from polyarch.experiment.results.run import Cost, Operations, RunRecord, Verdict
from polyarch.experiment.results.targets import Judged, judge, parse
from polyarch.jobs.kv import Kv
from polyarch.jobs.lookup import Lookup
from polyarch.report.verdict import run_answer, targets


def make_run(name: str, **changes: Any) -> RunRecord:
    environment = Environment(polyarch="0.1.0", python="CPython 3.11.7", platform="Linux", cpus=2)
    fields: dict[str, Any] = {"verdicts": (), "metrics": {}, "faults": (), **changes}
    return RunRecord(
        architecture=name, job="kv", runtime="sim", seed=0, parameters={}, nodes={}, wall_s=1.0,
        environment=environment, **fields,
    )  # fmt: skip


LATENCY = Latency(count=2000, mean=2.0, p50=1.0, p90=3.0, p99=40.0, max=90.0)
RUN: dict[str, Any] = {
    "latency_ms": LATENCY,
    "latency_by_operation_ms": {"get": Latency(count=50, mean=1.0, p50=1.0, max=2.0)},
    "operations": Operations(attempted=200, ok=197, failed=2, unknown=1),
    "operations_by_kind": {"put": Operations(attempted=100, ok=97, failed=2, unknown=1)},
    "metrics": {"lost_keys": 3},
    "memory_mb": 512.0,
}


def met(*given: str, **changes: Any) -> list[bool | None]:
    run = make_run("raft", **RUN | changes)
    return [one.met for one in judge(parse(given, Kv, [RaftStore]), run)]


@pytest.mark.parametrize(
    ("target", "is_met"),
    [
        ("p99<50ms", True), ("p99<0.05s", True), ("p99 < 39 ms", False), ("latency_ms.p99<=40", True),
        ("lost=0", False), ("lost<=3", True), ("lost<2%", True), ("failed<1%", False), ("put.lost=3", True),
        ("put.failed<=2%", True), ("get.p50<2ms", True), ("get.p99<2ms", None),
        ("saturation_throughput>1000/s", None),
        ("lost_keys<1", False), ("metrics.lost_keys=3", True), ("memory<1GB", True), ("memory_mb<500", False),
    ],
)  # fmt: skip
def test_a_target_is_met_missed_or_not_measured(target: str, is_met: bool | None) -> None:
    assert met(target) == [is_met]


def test_targets_decide_the_exit_code_but_wrong_results_meet_none() -> None:
    def code(*given: str, **changes: Any) -> int:
        run = make_run("raft", **RUN | changes)
        judged = judge(parse(given, Kv, [RaftStore]), run)
        return make_run("raft", targets=judged, **RUN | changes).exit_code

    assert code("p99<50ms", "lost<5") == 0
    assert code("p99<50ms", "lost=0") == 1
    assert code("p99<50ms", "get.p99<5ms") == 3
    assert code("lost=0", "get.p99<5ms") == 1
    assert code("p99<50ms", verdicts=(Verdict("linearizable", False),)) == 1


@pytest.mark.parametrize(
    ("target", "says"),
    [
        ("p99", "takes a figure and a bound, such as 'p99<50ms' or 'lost=0', not 'p99'"),
        ("q99<50ms", "unknown figure 'q99'; did you mean 'p9"),
        ("p99<50", "'p99<50': write 50us or 50ms or 50s or 50min"),
        ("p99<50MB", "write 50us or 50ms"),
        ("p99<5%", "p99 is not a percentage; remove the %"),
        ("lost<5ms", "write 5 without a unit"),
        ("beauty>1", "unknown figure 'beauty'; choose from p50, "),
        ("put.memory<1MB", "unknown figure 'put.memory'"),
    ],
)
def test_a_target_that_is_not_understood_is_one_line(target: str, says: str) -> None:
    with pytest.raises(ValueError) as wrong:
        parse(target, Kv, [RaftStore])
    assert says in str(wrong.value)
    assert "\n" not in str(wrong.value)


def test_a_jobs_own_figure_comes_before_a_common_one_of_the_same_name() -> None:
    run = make_run(
        "chord", metrics={"hops": 2.5}, cost_per_operation=Cost(hops=9.0), operations=RUN["operations"]
    )
    assert [one.measured for one in judge(parse("hops<3", Lookup, [ChordRing]), run)] == [2.5]


def test_targets_are_told_first_with_what_was_measured() -> None:
    judged = judge(parse(["p99<50ms", "lost=0", "get.p99<5ms"], Kv, [RaftStore]), make_run("raft", **RUN))
    assert run_answer(make_run("raft", targets=judged, **RUN))[:3] == (
        "p99<50ms is met (40 ms).",
        "lost=0 is MISSED (3).",
        "get.p99<5ms was not measured: it needs more operations.",
    )


def test_of_several_architectures_it_says_which_meet_a_target() -> None:
    found = {"a": True, "b": True, "c": False, "d": None}
    assert targets({name: [Judged("p99<50ms", met)] for name, met in found.items()}) == [
        "p99<50ms is met by a and b, missed by c, not measured for d."
    ]
