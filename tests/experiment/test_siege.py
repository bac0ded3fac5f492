"""Sieges: one fault comes so often that damage accumulates."""

import itertools

import pytest

import polyarch as pa
from polyarch.experiment.check.adversary import DRAWN_EVERY, adversary_of, attempt
from polyarch.experiment.check.aftermath import HANGS
from polyarch.experiment.check.execute import perform
from polyarch.experiment.check.schedule import Setting
from polyarch.experiment.check.search import check
from polyarch.experiment.check.siege import Siege
from polyarch.faults.spec import Fault


class Database(pa.Node):
    timeout = 0.2

    @pa.rpc
    async def query(self) -> None:
        pass


class Gateway(pa.Node):
    database: Database
    leaks: bool

    async def start(self):
        self.free = 30

    @pa.rpc
    async def ask(self, number: int) -> None:
        while not self.free:
            await self.future()
        try:
            await self.database.query()
        except pa.Timeout:
            self.free -= self.leaks and self.free > 0
            raise


class Asking(pa.Job):
    port = Gateway

    def visits(self, random):
        return ((pa.Operation("ask", (number,)),) for number in itertools.count())

    def check(self, history, audit):
        return [pa.Verdict("anything goes", True)]


class Pooled(pa.Architecture):
    jobs = (Asking,)
    leaks: bool = pa.parameter(False, "whether a timeout keeps a slot")

    def build(self, system):
        system.role("database", database := Database())
        system.role("gateway", gateway := Gateway(database=database, leaks=self.leaks))
        system.clients(gateway)


def sieges(setting, count):
    seeds = (seed for seed in range(count) if seed % DRAWN_EVERY != DRAWN_EVERY - 1)
    return [seed for seed in seeds if isinstance(adversary_of(setting, seed), Siege)]


@pytest.mark.parametrize("leaks", [False, True])
def test_a_slot_that_leaks_at_each_timeout_is_found(leaks):
    setting = Setting(Pooled(leaks=leaks), Asking())
    kinds = {v.kind for seed in sieges(setting, 1000) for v in attempt(setting, seed).violations}
    assert kinds == ({HANGS} if leaks else set())


def test_a_siege_repeats_one_fault_and_replays_exactly():
    setting = Setting(Pooled(), Asking())
    results = [attempt(setting, seed) for seed in sieges(setting, 400)]
    assert max(result.blows for result in results) > 30
    for result in results:
        again = perform(result.schedule, made=(setting.architecture, setting.job))
        assert again.history == result.history


def test_it_uses_only_the_kinds_of_faults_that_are_wanted():
    setting = Setting(Pooled(), Asking(), kinds=("pause",))
    assert {f.kind for seed in sieges(setting, 300) for f in attempt(setting, seed).schedule.faults} == {
        "pause"
    }
    assert not sieges(Setting(Pooled(), Asking(), kinds=("skew",)), 300)
    given = Fault("pause", ("database-0",), (), False, 0.0, 0.4, 0.45, "")
    assert not sieges(Setting(Pooled(), Asking(), faults=(given,)), 300)


def test_an_all_clear_says_how_often_and_counts_no_lull():
    setting = Setting(Pooled(), Asking(), kinds=("partition",))
    seed = max(sieges(setting, 200), key=lambda seed: attempt(setting, seed).blows)
    record, _ = check(setting, 1, first=seed, workers=1, folder=None)
    assert (record.schedules_with_sieges, record.schedules_with_lulls) == (1, 0)
    assert f"1 schedule repeated one fault, up to {record.most_repetitions} times." in record.text()
