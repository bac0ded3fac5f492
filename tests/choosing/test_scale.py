"""How scalable is this?  Systems of which it is known."""

from __future__ import annotations

import re
from random import Random
from typing import Any

import pytest

from polyarch.catalogue.architectures.client_server.client_server import ClientServer
from polyarch.catalogue.architectures.client_server.single_threaded import SingleThreaded
from polyarch.catalogue.architectures.client_server.thread_pool import ThreadPool
from polyarch.catalogue.architectures.data.sharded import Sharded
from polyarch.catalogue.architectures.peer_to_peer.chord import ChordRing
from polyarch.catalogue.architectures.tiers.three_tier import ThreeTier
from polyarch.choosing.studies.scale import Scale, ScalePoint, fitted, scale, size_parameter
from polyarch.core import Architecture, System, parameter, rpc
from polyarch.experiment.measure.scalability import usl
from polyarch.experiment.probes.saturation import Effort, closed_loop, saturated
from polyarch.experiment.results.run import Spread
from polyarch.experiment.results.utilisation import FULL, fullest
from polyarch.experiment.trial.trial import Question, Trial, run
from polyarch.jobs.compute import ComputeJob
from polyarch.jobs.shop import ShopJob
from polyarch.report import display  # noqa: F401  (so that records can be reported)
from polyarch.report.scale import scale_document, scale_pictures, scale_sentence
from polyarch.runtimes.base import SessionError
from small_systems import Draw, Tap

SERVICE = 0.001


class Worker(Tap):
    """Works for a millisecond on its own core, and then perhaps on one that all share."""

    shared: float = 0.0

    @rpc
    async def draw(self, number: int, salt: int) -> int:
        await self.work(SERVICE)
        return await self.at("till-0", Till).draw(number, salt) if self.shared else number

    @rpc
    async def spill(self, number: int) -> None:
        """Nothing."""


class Till(Tap):
    takes: float = 0.0

    @rpc
    async def draw(self, number: int, salt: int) -> int:
        await self.work(self.takes)
        return number

    @rpc
    async def spill(self, number: int) -> None:
        """Nothing."""


class Dispatcher(Tap):
    """Asks the workers in turn."""

    workers: tuple[str, ...]
    patience: float

    @rpc
    async def draw(self, number: int, salt: int) -> int:
        worker = self.at(self.workers[number % len(self.workers)], Tap, timeout=self.patience)
        return await worker.draw(number, salt)

    @rpc
    async def spill(self, number: int) -> None:
        """Nothing."""


class Pool(Architecture):
    """Workers side by side, and a till that all need, or not."""

    name = "pool"
    source = "none"
    jobs = (Draw,)
    servers: int = parameter(1, "workers", least=1)
    shared: float = parameter(0.0, "seconds at the till", least=0)
    patience: float = parameter(10.0, "of the clients", least=0)

    def build(self, system: System) -> None:
        system.role("worker", Worker(shared=self.shared), count=self.servers)
        system.role("till", Till(takes=self.shared))
        system.clients(Dispatcher(workers=system.addresses("worker", self.servers), patience=self.patience))


def scaled(sizes: list[int], **values: Any) -> Scale:
    return scale(
        lambda n: Question(Pool(servers=n, **values), Draw(), seed=7),
        sizes,
        Effort(rounds=2, operations=600),
        parameter="servers",
    )


@pytest.fixture(scope="module")
def side_by_side() -> Scale:
    return scaled([1, 2, 4, 8])


@pytest.fixture(scope="module")
def at_the_till() -> Scale:
    return scaled([1, 2, 4, 8, 16], shared=0.0005)


def test_servers_side_by_side_scale_linearly(side_by_side):
    assert side_by_side.law.one_per_s.value == pytest.approx(1 / SERVICE, rel=0.05)
    assert side_by_side.bottleneck is None
    assert side_by_side.law.contention.value < 0.01
    assert side_by_side.law.coherence.value < 0.001
    for point in side_by_side.points:
        assert point.throughput_per_s.median == pytest.approx(point.size / SERVICE, rel=0.06)
        assert point.saturated
        assert point.unsuccessful == 0
    sentence = scale_sentence(side_by_side)
    assert sentence.startswith("pool scales linearly to 8 servers, the most that was measured (")
    assert "limited" not in sentence


def test_what_all_need_limits_by_contention(at_the_till):
    found = [round(p.throughput_per_s.median, -2) for p in at_the_till.points]
    assert found == [1000, 2000, 2000, 2000, 2000]
    # Two servers keep the till busy; from then on each further one does nothing: a knee that no law of
    # waiting for each other has.
    level = at_the_till.bottleneck
    assert level.one_per_s == pytest.approx(1 / SERVICE, rel=0.03)
    assert level.cap_per_s == pytest.approx(1 / 0.0005, rel=0.03)
    assert level.error < 0.03 < at_the_till.law.error
    sentence = scale_sentence(at_the_till)
    assert sentence.startswith("pool scales linearly to 2 servers, then stays at 2,")
    assert sentence.endswith("/s, limited by the cores of till.")
    assert (at_the_till.ceiling.role, at_the_till.ceiling.grows) == ("till", False)


def test_each_round_has_a_seed_of_its_own_and_the_same_question_the_same_answer(side_by_side):
    again = scaled([1, 2, 4, 8])
    assert again.points == side_by_side.points
    assert again.law == side_by_side.law
    assert again.seed == 7
    assert all(len(p.throughput_per_s.runs) == 2 for p in again.points)


def test_it_says_when_the_clients_did_not_saturate_it():
    few = Effort(rounds=1, operations=200, most_clients=4)
    result = scale(lambda n: Question(Pool(servers=n), Draw()), [4, 8, 16], few, parameter="servers")
    assert not any(point.saturated for point in result.points)
    sentence = scale_sentence(result)
    assert sentence.startswith("How pool scales is not known: at servers = ")


@pytest.mark.slow
def test_what_never_succeeds_has_no_scalability_and_is_not_waited_for():
    with pytest.raises(SessionError, match=r"pool: no operation succeeded \(\d+ x timeout\)"):
        scaled([1, 2, 4], patience=1e-5)


@pytest.mark.parametrize(
    ("says", "curve", "noise"),
    [
        ("scales linearly to 16 servers, the most that was measured (16,000/s).", lambda n: n, 0.0),
        ("scales linearly to 16 servers, the most", lambda n: n, 0.03),
        ("scales linearly to 4 servers, and reaches 1", lambda n: usl(n, 0.03, 0.0), 0.02),
        ("scales less than linearly, and reaches 2,", lambda n: usl(n, 0.3, 0.0), 0.02),
        ("scales linearly to 2 servers, and reaches 5,", lambda n: usl(n, 0.05, 0.005), 0.02),
        ("scales less than linearly, peaks at 2,", lambda n: usl(n, 0.1, 0.03), 0.02),
        ("gains little from more servers: it handles 1,0", lambda n: 1, 0.02),
        ("scales less than linearly, then stays at 1,1", lambda n: min(n, 1.15), 0.01),
        ("handles the most with 1 server (1,0", lambda n: 1 / n, 0.02),
        ("scales better than linearly: each of 16 servers handles 2.3 times as much as with 1",
         lambda n: n**1.3, 0.005),
        ("scales linearly to 4 servers, then stays at 4,", lambda n: min(n, 4.5), 0.05),
    ],
)  # fmt: skip
def test_the_sentence_is_true_of_what_is_known(says, curve, noise):
    sizes, draws = (1, 2, 4, 8, 16), Random(1)
    points = [
        ScalePoint(size=n, nodes={}, clients=8, throughput_per_s=Spread.of(
            1000 * curve(n) * (1 + noise * draws.gauss()) for _ in range(3)
        ), unsuccessful=0.0) for n in sizes
    ]  # fmt: skip
    result = fitted(
        points, architecture="a", job="j", runtime="sim", parameter="servers", seed=0, rounds=3, parameters={}
    )
    sentence, rows = scale_sentence(result), scale_document(result).brief[0].rows
    assert sentence.startswith(f"a {says}")
    assert set(re.findall(r"([\d,.]+)/s", sentence)) <= {row[1].partition(" ")[0] for row in rows}
    assert rows[0][2] == "100 %"


def test_the_size_is_the_main_count_unless_the_architecture_says_another():
    class Named(Pool):
        scales = "shared"

    class Nothing(Pool):
        scales = "nothing of the kind"

    assert size_parameter(Pool) == "servers"
    assert size_parameter(ChordRing) == "nodes"
    assert size_parameter(Sharded) == "shards"
    assert size_parameter(Named) == "shared"
    assert size_parameter(Nothing) is None


def test_the_report_draws_the_measurements_the_law_and_the_ideal(at_the_till, tmp_path):
    throughput, share = scale_pictures(at_the_till)
    for name in ("measured", "bottleneck", "linear"):
        assert f">{name}</text>" in throughput.svg
    assert "<desc>servers across. measured: " in share.svg
    text = at_the_till.report(tmp_path).read_text(encoding="utf-8")
    assert scale_sentence(at_the_till) in text
    assert "Universal Scalability Law" in text


@pytest.mark.slow
@pytest.mark.parametrize(
    ("architecture", "job", "full"),
    [
        (ThreadPool(threads=4, cores=8), ComputeJob(), ("server", "threads")),
        (ClientServer(cores=8), ShopJob(), ("server", "writer")),
        (ThreeTier(), ShopJob(), ("data", "cores")),
        (SingleThreaded(), ComputeJob(blocks=1.0), ("server", "thread")),
    ],
    ids=lambda value: getattr(value, "name", ""),
)
def test_the_part_that_is_full_is_found(architecture, job, full):
    effort = Effort(operations=600)
    trial = Trial(Question(architecture, job))
    try:
        found = saturated(trial, effort)
        loaded = closed_loop(trial, found.clients, effort, found.throughput)
    finally:
        trial.close()
    busiest = fullest(loaded.utilisation)
    assert found.reached
    assert (busiest.role, busiest.part) == full
    assert busiest.share > FULL


@pytest.mark.local
def test_a_live_thread_that_blocks_is_busy_and_its_core_is_not():
    waiting = ComputeJob(increments=0, adds=0, sorts=0, blocks=1, blocking=0.05)
    record = run(Question(SingleThreaded(), waiting, runtime="local", clients=4, duration=1.0))
    server = record.utilisation["server"]
    assert server["thread"] > 0.5 > 2 * server["cores"]
