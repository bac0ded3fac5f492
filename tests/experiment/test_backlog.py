"""Work that is done after the answers: a growing backlog is seen, and a steady one is not taken for it."""

from __future__ import annotations

import contextlib
import math

import pytest

import polyarch as pa
from polyarch.core import Architecture, Job, Node, Operation, Random, rpc
from polyarch.experiment.results.backlog import backlog_of
from polyarch.experiment.trial.spec import Question, load_of
from polyarch.experiment.trial.trial import Trial
from polyarch.report.verdict import run_answer


def arrivals(seed: int) -> list[float]:
    random = Random(seed)
    return sorted(3 * random.random() for _ in range(3000))


def served(came: list[float], rate: float) -> list[tuple[float, float]]:
    free = 0.0
    return [(at, free := max(free, at) + 1 / rate) for at in came]


@pytest.mark.parametrize("seed", range(5))
def test_the_growth_is_the_share_that_the_worker_cannot_do(seed):
    for rate in (1, 500, 800):
        found = backlog_of(served(arrivals(seed), rate), [(0.0, 3.0)])
        assert found.growth == pytest.approx(1 - rate / 1000, abs=0.07)
    assert backlog_of([(at, math.inf) for at in arrivals(seed)], [(0.0, 3.0)]).growth == 1


@pytest.mark.parametrize("seed", range(5))
@pytest.mark.parametrize(
    "items",
    [
        lambda came: served(came, 1200),
        lambda came: [(at, at + 0.5) for at in came],
        lambda came: [(at, math.ceil(at / 0.3) * 0.3 * 1.02) for at in came],
        lambda came: [(at, math.ceil(at / 1.7) * 1.7) for at in came],
    ],
    ids=["busy", "long delay", "batches of varying duration", "rare batches"],
)
def test_a_worker_that_keeps_up_has_no_growth(items, seed):
    assert backlog_of(items(arrivals(seed)), [(0.0, 3.0)]).growth == 0


def test_a_run_says_that_it_cannot_sustain_its_load():
    light, heavy = (
        pa.run(
            "three_tier",
            "shop",
            on="sim",
            rate=rate,
            duration=1,
            handler_cost="2us",
            expect="backlog_growth<1%",
        )
        for rate in (1000, 3000)
    )
    assert (light.exit_code, heavy.exit_code) == (0, 1)
    assert "sustain" not in " ".join(run_answer(light))
    assert "three_tier cannot sustain the stated load" in " ".join(run_answer(heavy))


@pytest.mark.slow
def test_a_comparison_says_whose_maximum_throughput_cannot_be_sustained():
    found = pa.compare(
        "shop", "three_tier,client_server", on="sim", handler_cost="2us", rounds=1, duration=0.5, kills=False
    )
    assert [run.saturation_backlog.growth > 0 for run in found.runs] == [True, False]
    assert "three_tier cannot sustain its maximum throughput" in " ".join(found.answer)


@pytest.mark.slow
def test_a_card_names_the_operations_that_fail_only_in_part():
    found = pa.compare("kv", "sharded,raft", on="sim", rounds=1, duration=0.5, saturate=False)
    assert {card.architecture for card in found.blast_radius if card.partly} == {"sharded"}
    assert "But with sharded, some operations fail or wait while it is down." in found.answer
    assert "A dead process refuses connections; a lost machine is silent" in " ".join(str(found).split())


def test_what_arrives_after_the_load_is_no_growth():
    assert backlog_of([(0.5, 2.0), *[(1.5, math.inf)] * 20], [(0.0, 1.0)]).growth == 0


class Worker(Node):
    """Finishes 50 items a second, and lists them only when it has done those that it has accepted."""

    async def start(self) -> None:
        self.items, self.free = [], 0.0

    @rpc
    async def accept(self) -> None:
        self.free = max(self.free, self.now) + 0.02
        self.items.append((self.now, self.free))

    @rpc
    async def finished(self) -> list[tuple[float, float]]:
        await self.sleep(max(0.0, self.free - self.now))
        return self.items


class Chores(Job):
    port = Worker

    def visits(self, random):
        while True:
            yield (Operation("accept", ()),)

    async def queued(self, client, history):
        return await client.finished()

    def check(self, history, audit):
        return []


class OneWorker(Architecture):
    jobs = (Chores,)

    def build(self, system):
        system.role("worker", worker := Worker())
        system.clients(worker)


def test_a_backlog_is_measured_even_if_reading_it_waits_behind_it():
    question = Question(OneWorker(), Chores(), duration=10, rate=100)
    with contextlib.closing(Trial(question)) as trial:
        backlog = trial.backlog([trial.load(load_of(question))])
    assert backlog.growth == pytest.approx(0.5, abs=0.07)
