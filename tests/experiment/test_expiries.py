"""Races around the end of a real lease are found, because schedules go by the times in the user's code."""

import dataclasses
import sys
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace

import pytest

import polyarch as pa
from polyarch.experiment import catalogue
from polyarch.experiment.check.loop import search
from polyarch.experiment.check.loop.tally import summary
from polyarch.experiment.check.simulated.execute import perform
from polyarch.experiment.check.simulated.fault_kinds import RANDOM_FAULTS
from polyarch.experiment.check.simulated.schedule import Setting
from polyarch.experiment.check.strategies.adversary import DRAWN_EVERY, adversary_of
from polyarch.experiment.check.strategies.expiries import Expiries
from polyarch.experiment.check.strategies.periods import periods_of
from polyarch.experiment.check.strategies.presets import attempt
from polyarch.experiment.check.strategies.support.profile import routine
from polyarch.faults.spec import Fault
from polyarch.jobs.kv import KeyValue, Kv, Value

sys.path.append(str(Path(__file__).parents[2] / "benchmarks"))
from planted.bloblease import BlobLease
from planted.entitycache import EntityCache
from planted.leaderelection import KubeElection
from planted.leases import Leases
from planted.lockclient import DynamoLock
from planted.producers import Producers
from planted.raft import Raft
from planted.registry import Registry


class Locks(pa.Node):
    """A write needs a lease that has not expired."""

    timeout = 0.5

    async def start(self):
        self.data, self.locks = {}, {}

    @pa.rpc
    def acquire(self, key: str, owner: str) -> float | None:
        if self.locks.get(key, ("", 0.0))[1] > self.now:
            return None
        self.locks[key] = owner, self.now + 30.0
        return self.now + 30.0

    @pa.rpc
    def read(self, key: str) -> Value:
        return self.data.get(key)

    @pa.rpc
    def write(self, key: str, value: Value, until: float) -> None:
        if self.now >= until:
            raise pa.Refused("the lease is over")
        self.data[key] = value

    @pa.rpc
    def owner(self, key: str) -> str:
        return self.locks.get(key, ("", 0.0))[0]

    @pa.rpc
    def release(self, key: str, owner: str | None) -> None:
        if owner in (None, self.owner(key)):
            self.locks.pop(key, None)


class Locking(KeyValue):
    locks: Locks
    atomic: bool
    turns = 0

    async def get(self, key: str) -> Value:
        return await self.locks.read(key)

    async def put(self, key: str, value: str | int) -> None:
        await self.change(key, value, lambda _: True)

    async def compare_and_set(self, key: str, expected: Value, value: str | int) -> bool:
        return await self.change(key, value, lambda found: found == expected)

    async def change(self, key, value, wanted):
        self.turns += 1
        me = f"{self.address}/{self.turns}"
        for _ in range(10):
            if until := await self.locks.acquire(key, me):
                break
            await self.sleep(0.005)
        else:
            raise pa.Refused("it is locked")
        if changes := wanted(await self.locks.read(key)):
            await self.locks.write(key, value, until)
        if self.atomic or await self.locks.owner(key) == me:
            await self.locks.release(key, me if self.atomic else None)
        return changes


class Redlock(pa.Architecture):
    jobs = (Kv,)
    faults_not_tolerated = ("crash", "skew", "drift", "duplicate")
    atomic: bool = pa.parameter(False, "whether a release compares the owner itself")

    def build(self, system):
        system.role("locks", locks := Locks())
        system.clients(Locking(locks=locks, atomic=self.atomic))


def setting(architecture, **more):
    job = architecture.jobs[0]
    return Setting(architecture, job(**{**job.small, **getattr(architecture, "load", {})}), **more)


def of_expiries(made, count):
    seeds = (seed for seed in range(count) if (seed + 1) % DRAWN_EVERY)
    return [seed for seed in seeds if isinstance(adversary_of(made, seed), Expiries)]


def seen(result):
    return [(done.client, done.name, done.outcome, done.value, round(done.end, 7)) for done in result.history]


def test_a_late_release_of_a_lock_that_has_passed_on_is_found(tmp_path):
    record = pa.check(Redlock, seeds=3000, workers=1, folder=tmp_path)
    assert record.violation.kind == "linearizable"
    assert 30 < record.violation.example.schedule.duration < 100
    assert pa.replay(record.violation.file).exact
    assert pa.replay(record.violation.file, atomic=True).exit_code == 0


@pytest.mark.parametrize(
    "architecture",
    [
        Registry(bug="manifest_trusts_the_window"),
        DynamoLock(bug="failed_release_rereads_version"),
        BlobLease(bug="checkpoint_borrows_current_lease"),
    ],
    ids=lambda architecture: architecture.bug,
)
def test_a_step_that_outlasts_a_real_time_is_found(architecture):
    made = setting(architecture)
    assert search.explore(made, of_expiries(made, 600), workers=1).failing is not None


@pytest.mark.parametrize(
    ("architecture", "more"),
    [
        (Redlock(atomic=True), {}),
        (Redlock(atomic=True), {"kinds": ("pause", "lasting"), "clients": 2}),
        (KubeElection(), {}),
        (BlobLease(), {"kinds": ("crash", "loss", "reorder", "lasting")}),
        (Registry(), {"duration": 0.5}),
    ],
)
def test_they_raise_no_false_alarm_keep_to_their_faults_and_replay_without_the_adversary(architecture, more):
    made = setting(architecture, **more)
    results = {seed: attempt(made, seed) for seed in of_expiries(made, 16)}
    assert len(results) > 5
    kinds = {kind for seed, result in results.items() for kind in summary(made, seed, result).faults}
    assert {"lasting"} < kinds <= {*made.kinds}
    for result in results.values():
        assert result.violations == []
        assert seen(perform(result.schedule, made=(made.architecture, made.job))) == seen(result)


@pytest.mark.parametrize(
    "made",
    [
        lambda: setting(Raft()),
        lambda: Setting(catalogue.architecture("raft")(), Kv(**Kv.small)),
        lambda: setting(Redlock(), kinds=[kind for kind in RANDOM_FAULTS if kind != "lasting"]),
        lambda: setting(Redlock(), faults=[Fault("pause", ("locks-0",), (), False, 0.0, 1.0, 2.0, "")]),
    ],
    ids=["short times", "built in", "no lasting faults", "a given fault"],
)
def test_other_checks_have_none(made):
    assert of_expiries(made(), 40) == []


class Ticking(Locks):
    async def start(self):
        await super().start()
        self.every(0.02, lambda: None)


class Busy(Redlock):
    def build(self, system):
        system.role("locks", locks := Ticking())
        system.clients(Locking(locks=locks, atomic=True))


def test_they_are_rare_if_heartbeats_make_waiting_costly():
    made = setting(Busy())
    assert routine(made).periods
    assert len(of_expiries(made, 100)) < 25 < 50 < len(of_expiries(setting(Redlock()), 100))


def test_an_all_clear_names_the_times_and_the_clock_jumps_that_it_has_not_tried():
    record = pa.check(Registry, seeds=30, workers=1)
    assert (record.exit_code, record.periods_s) == (0, (7200.0, 86400.0))
    assert "Faults outlasted these timers and time_scales: 2 hours, 1 day." in record.text()
    assert "Not injected: a clock jump as long as these" in record.text()
    assert "clock jump" not in pa.check(EntityCache, seeds=10, workers=1).text()
    assert pa.check(Registry, seeds=10, workers=1, random="all,-lasting").periods_s is None


WINDOW, LOCK_TTL, RETRY_MS, BATCH, IDLE_MINUTES, MICROS = 45, 600, 20_000, 500, 20, 7000
SETTINGS, OPTIONS = {"patience": 90}, SimpleNamespace(linger=35.0, keep=timedelta(hours=3))


@dataclasses.dataclass
class Held:
    ttl: int = 47


HELD = Held(ttl=48)


class Limits:
    STALE = 7200


class Timed(pa.Node):
    session: float = 12.0
    size: int = 64

    @property
    def lease(self):
        return 43

    @pa.rpc
    async def work(self, since: float) -> int:
        self.after(WINDOW, print, 12)
        await self.sleep(RETRY_MS / 4000)
        stamp = (int(self.now * 1000) & 0xFFFF) + int(self.now * 1e6 + MICROS)
        if self.now - since > self.session or self.now > since + Limits.STALE:
            await self.sleep(SETTINGS["patience"] + OPTIONS.linger)
        if (self.now - since) * 1000 > 137_000 or self.now > since + IDLE_MINUTES * 60:
            await self.sleep(timedelta(minutes=30).total_seconds())
        await self.sleep(0.5)
        await self.sleep(25)
        age = self.now - since
        if age > 60 or age > self.lease or age > HELD.ttl:
            await self.sleep(timedelta(0, 70).seconds)
        return stamp + LOCK_TTL + BATCH + self.size + 77


class Timeless(pa.Node):
    @pa.rpc
    def work(self) -> int:
        return LOCK_TTL


class Forgetful(Locks):
    @pa.rpc
    def read(self, key: str) -> Value:
        return self.data.get(key) if self.now < 7 * 86400 else None


class Weekly(Redlock):
    def build(self, system):
        system.role("locks", locks := Forgetful())
        system.clients(Locking(locks=locks, atomic=True))


@pytest.mark.parametrize(
    ("node", "periods"),
    [
        (Timed(session=15.0), (5, 15, 20, 25, 35, 43, 45, 48, 60, 70, 90, 137, 600, 1200, 1800, 7200, 10800)),
        (Timeless(), ()),
    ],
)
def test_times_are_told_from_other_numbers(node, periods):
    system = pa.System()
    system.role("node", node)
    assert periods_of(system) == periods


def test_a_seed_has_the_same_schedule_while_lines_are_watched():
    searched, alone = setting(Producers()), setting(Producers())
    search.explore(searched, [0], workers=1)
    assert routine(searched) == routine(alone)


def test_a_time_that_no_fault_has_outlasted_is_named():
    record = pa.check(Weekly, seeds=10, workers=1)
    assert "Not outlasted by a fault: 7 days" in record.text()


def test_an_all_clear_says_if_nodes_read_clocks_but_show_no_long_time():
    record = pa.check(Leases, seeds=60, workers=1)
    assert record.periods_s == ()
    assert "no timer of 5 s or more was seen" in record.text()


def test_a_very_long_expression_is_passed_over(tmp_path):
    (file := tmp_path / "long_sum.py").write_text(
        "import polyarch as pa\n"
        "class Long(pa.Node):\n"
        "    async def start(self):\n"
        "        await self.sleep(30)\n"
        "    def plan(self):\n"
        f"        self.due = self.now{' + 1' * 600}\n"
    )
    system = pa.System()
    system.role("node", catalogue.own_module(file, pa.Node).Long())
    assert periods_of(system) == (30,)


@pytest.mark.parametrize(
    "lines",
    [
        ("import {0}", "return {0}.expired(self.now, 0)"),
        ("from {0} import expired", "return expired(self.now, 0)"),
        ("from {0} import PATIENT", "return self.now > PATIENT"),
    ],
)
def test_a_time_is_seen_in_a_file_that_a_method_imports(tmp_path, monkeypatch, lines):
    monkeypatch.setattr(sys, "path", list(sys.path))
    name = f"logic_of_{tmp_path.name}"
    (tmp_path / f"{name}.py").write_text(
        "PATIENT = 45\ndef expired(now, since):\n    return now - since > PATIENT\n"
    )
    (file := tmp_path / "imports_late.py").write_text(
        "import polyarch as pa\n"
        "class Late(pa.Node):\n"
        "    def is_over(self):\n"
        "        import is_not_installed, json\n"
        + "".join(f"        {line.format(name)}\n" for line in lines)
    )
    system = pa.System()
    system.role("node", catalogue.own_module(file, pa.Node).Late())
    assert periods_of(system) == (45,)
