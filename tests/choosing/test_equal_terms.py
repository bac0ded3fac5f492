"""A comparison measures what a run measures, and says what its leader owes to cores and assumptions.

``POLYARCH_ALL=1`` tests the agreement for every architecture and job.
"""

from __future__ import annotations

import os

import pytest

import polyarch as pa
from polyarch.core import Architecture, Operation, System, parameter, rpc
from polyarch.experiment import catalogue
from polyarch.experiment.probes.saturation import Effort, at_saturation, saturated, throughput
from polyarch.experiment.trial.trial import Question, Trial
from small_systems import Draw, Tap

FEW = [("central_mutex", "mutex"), ("raft", "kv"), ("functions", "compute"), ("client_server", "shop")]
ALL = [
    (name, job.name)
    for name, kind in (catalogue.architectures() if os.environ.get("POLYARCH_ALL") else {}).items()
    for job in catalogue.offered(kind)
]


@pytest.mark.parametrize(("name", "job"), ALL or FEW)
def test_run_and_compare_agree(name: str, job: str) -> None:
    seconds = min(10.0, 150 / catalogue.job(job).rate)
    ran = pa.run(name, job, on="sim", duration=seconds)
    (compared,) = pa.compare(
        job, name, on="sim", duration=seconds, rounds=1, saturate=False, kills=False
    ).runs
    assert compared.operations == ran.operations
    assert compared.latency_ms.mean == pytest.approx(ran.latency_ms.mean, rel=0.01)
    for metric, value in ran.metrics.items():
        if isinstance(value, int | float) and metric in catalogue.architecture(name).metrics:
            assert compared.metrics[metric] == pytest.approx(value, rel=0.1), metric


def test_metrics_leave_out_saturation_and_kills() -> None:
    given = {"on": "sim", "rate": 1, "duration": 10}
    (compared,) = pa.compare("mutex", "central_mutex", rounds=1, **given).runs
    assert compared.metrics["entries"] == compared.operations.ok == 10


def test_short_rounds_tell_the_faster_store_by_reads_and_by_writes() -> None:
    found = pa.compare("kv", "raft,single_server", on="sim", duration=1, kills=False, saturate=False)
    assert found.answer[0].startswith("The largest difference is in messages per operation: 2.")
    assert found.answer[1].startswith("single_server answers fastest (get 1.")
    assert [(run.machine_count, run.cores) for run in found.runs] == [(5, 5), (1, 1)]


# -- equal terms ------------------------------------------------------------------------------------------


class Worker(Tap):
    takes: float = 0.0
    flushes: bool = False
    """Whether it flushes its disk for each operation, one after another."""

    async def start(self) -> None:
        self.last = None

    @rpc
    async def draw(self, number: int, salt: int) -> int:
        await self.work(self.takes)
        if self.flushes:
            before, self.last = self.last, self.future()
            mine = self.last
            if before is not None:
                await before
            self.disk.append("log", b"x")
            await self.disk.sync()
            mine.set(None)
        return number

    @rpc
    async def spill(self, number: int) -> None:
        """Nothing."""


class InTurn(Worker):
    workers: tuple[str, ...]

    @rpc
    async def draw(self, number: int, salt: int) -> int:
        return await self.at(self.workers[number % len(self.workers)], Tap).draw(number, salt)


class Many(Architecture):
    """Four machines, which handle 500/s each."""

    name = "many"
    source = "none"
    jobs = (Draw,)

    def build(self, system: System) -> None:
        system.role("worker", Worker(takes=0.002), count=4)
        system.clients(InTurn(workers=system.addresses("worker")))


class One(Many):
    """One machine."""

    name = "one"
    cores: int = parameter(1, "cores", least=1)
    takes: float = parameter(0.001, "core seconds for an operation")
    flushes: bool = parameter(False, "whether each operation has its own flush")

    def build(self, system: System) -> None:
        system.role("worker", Worker(takes=self.takes, flushes=self.flushes), cores=self.cores)
        system.clients(InTurn(workers=system.addresses("worker")))


def test_a_leader_that_owes_its_lead_to_its_cores_is_said_to() -> None:
    found = pa.compare(Draw, [Many, One], kills=False, duration=0.5, handler_cost="2us")
    again = found.rematches[0]
    assert (again.leader_per_s, again.rival_per_s) == pytest.approx((2000, 4000), rel=0.05)
    most, *_, cheapest, otherwise = found.answer
    assert most.startswith("many handles the most load (")
    assert most.endswith("/s on 4 cores).")
    assert cheapest.startswith("one is cheapest (99")
    assert otherwise.startswith("With 4 cores each, one handles more than many")


@pytest.mark.slow
def test_a_leader_that_owes_its_lead_to_a_slow_disk_is_said_to_unless_the_disk_was_given() -> None:
    contestants = [Many, One(takes=0.0001, flushes=True)]
    found = pa.compare(Draw, contestants, kills=False, duration=0.5, rounds=2)
    assert found.answer[-1].startswith("With disks that flush in 0.1 ms, one:")
    assert "handles more than many" in found.answer[-1]
    given = pa.compare(Draw, contestants, kills=False, duration=0.5, rounds=2, disk_sync="1ms")
    assert not any("disks" in one.change for one in given.rematches)


# -- a closed loop that begins fast -------------------------------------------------------------------------


class Browsing(Draw):
    """One operation in ten needs the till."""

    def visits(self, random):
        while True:
            yield (Operation("spill", (0,)),) if random.chance(0.1) else (Operation("draw", (0, 0)),)


class Till(Worker):
    @rpc
    async def spill(self, number: int) -> None:
        before, self.last = self.last, self.future()
        mine = self.last
        if before is not None:
            await before
        await self.sleep(0.005)
        mine.set(None)


class Store(Many):
    """Its only till serves 200 customers a second, so it handles 2,000 operations/s."""

    def build(self, system: System) -> None:
        till = Till()
        system.role("till", till)
        system.clients(till)


def test_the_time_before_clients_reach_the_slow_operation_is_not_measured() -> None:
    effort, trial = Effort(operations=1000, clients=256), Trial(Question(Store(), Browsing()))
    found = saturated(trial, effort)
    assert found.throughput == pytest.approx(2000, rel=0.15)
    assert throughput(at_saturation(trial, found, effort)) == pytest.approx(2000, rel=0.15)
    trial.close()
