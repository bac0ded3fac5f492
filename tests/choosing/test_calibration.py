"""Costs that were measured live make simulations predict live runs."""

from __future__ import annotations

import contextlib
import math
from pathlib import Path

import pytest
from msgspec.structs import replace

import polyarch as pa
from polyarch.choosing.studies import calibration
from polyarch.choosing.studies.calibration import fitted
from polyarch.experiment import catalogue
from polyarch.experiment.errors import BadUse
from polyarch.experiment.load.generator import Load
from polyarch.experiment.measure.fitting import least_squares
from polyarch.experiment.results.environment import environment
from polyarch.experiment.results.profile import Checked, Profile
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.runtimes.sim.calibrated import Costs, Machine

SLOW = Machine(
    cores=2, latency=50e-6, flush=0.002, restarts={"server": 0.7},
    roles={"server": Costs(event=100e-6, wake=400e-6), "client": Costs(event=20e-6, wake=50e-6)},
)  # fmt: skip


def profile(machine: Machine = SLOW, busy: float = 0.0) -> Profile:
    checked = (Checked(figure="p50", load="9 operations/s", simulated=1.0, live=1.25),
               Checked(figure="capacity", load="9 clients", simulated=101.0, live=100.0))  # fmt: skip
    return Profile(
        architecture="raft", job="kv", parameters={}, nodes={"server": 5}, machine=machine, checked=checked,
        date="2026-12-24", environment=environment(), other_programs_percent=busy,
    )  # fmt: skip


@pytest.fixture
def saved(tmp_path: Path) -> Path:
    file = tmp_path / "raft.json"
    profile().save(file)
    return file


def test_the_costs_of_events_and_of_wake_ups_are_told_apart() -> None:
    rows = [(events, wakes, 3e-6 * events + 5e-6 * wakes) for events, wakes in ((10, 10), (10, 4), (10, 1))]
    assert fitted(rows) == pytest.approx((3e-6, 5e-6))


def test_no_cost_is_negative() -> None:
    assert fitted([(1, 1, 1.0), (1, 2, 0.5)]) == pytest.approx((0.6, 0.0))  # else 1.5 and -0.5


@pytest.mark.slow
def test_costs_that_a_system_really_has_are_found_again() -> None:
    question = resolve.question("single_server", "kv", Conditions(on="local"), {})
    loads = [Load(duration=0.3, rate=rate, name=f"{rate}") for rate in (200.0, 800.0)]
    loads.append(Load(duration=0.2, clients=32, account=0))
    real = list(calibration._simulated(question, SLOW, loads))
    machine = Machine(cores=2, latency=20e-6, flush=0.002, roles={})
    machine = calibration.learn(question, machine, loads, real)
    for role, costs in SLOW.roles.items():
        assert machine.roles[role].event + machine.roles[role].wake == pytest.approx(
            costs.event + costs.wake, rel=0.15
        )
        assert machine.roles[role].event == pytest.approx(costs.event, rel=0.25)


def test_a_curved_function_is_fitted_in_a_few_steps() -> None:
    found = least_squares(lambda x: [math.exp(x[0]) - 2, x[0] + x[1]], 2, steps=4)
    assert found == pytest.approx([math.log(2), -math.log(2)], abs=0.01)


def test_flushes_compete_with_messages_for_the_cores() -> None:
    question = resolve.question("raft", "kv", Conditions(on="local"), {})
    idle, busy = (
        calibration._simulated(question, replace(SLOW, flush_work=work), [Load(duration=0.3, clients=8)])[0]
        for work in (0.0, SLOW.flush)
    )
    assert busy.throughput < 0.8 * idle.throughput


def test_requests_that_come_together_need_one_wake_up(saved: Path) -> None:
    alone, together = (pa.run("single_server", "kv", clients=n, duration=0.5, profile=saved) for n in (1, 64))
    assert alone.throughput_per_s < 1 / (500e-6 + 70e-6)
    assert together.throughput_per_s > 2 * alone.throughput_per_s


def test_a_prediction_says_how_far_it_may_be_off(saved: Path) -> None:
    run = pa.run("raft", "kv", servers=3, rate=50, duration=1, profile=saved)
    assert run.predicted.errors == {"p50": 0.23, "capacity": 0.12}, "with what live runs differ by"
    assert "± 23 %" in run.text()
    assert "p99 is not predicted" in run.text()
    assert run.restart_s == {"server": 0.7}


@pytest.mark.parametrize("bound", ["1s", "1us"])
def test_a_target_for_slow_operations_is_said_to_rest_on_the_simulation(saved: Path, bound: str) -> None:
    given = {"rate": 200, "duration": 1, "profile": saved, "expect": f"p90<{bound}"}
    for found in pa.run("single_server", "kv", **given), pa.choose("kv", "single_server", workers=1, **given):
        said = " ".join(found.text().split())
        assert f"The simulation alone decided p90<{bound}: confirm a close result live" in said
        assert "is not predicted" not in said


def test_what_was_never_measured_is_named(saved: Path) -> None:
    found = pa.run("raft", "kv", servers=15, rate=20, duration=0.5, profile=saved).predicted
    assert found.beyond == ("15 x server: 5 were measured",)
    run = pa.run("chain", "kv", rate=20, duration=0.5, profile=saved)
    assert "master: never measured" in run.predicted.beyond[0]
    assert not run.predicted.errors, "nothing is known of them"
    assert "the possible error is unknown" in " ".join(run.text().split())


def test_a_profile_of_a_busy_machine_says_so() -> None:
    system = catalogue.architecture("raft")().system()
    assert profile(busy=9.0).prediction(system).beyond == ()
    found = profile(busy=40.0).prediction(system)
    assert found.beyond == ("other programs used 40 % of the processors meanwhile",)
    assert found.errors


@pytest.mark.parametrize(
    ("given", "line"),
    [
        ({"profile": "none.json"}, "no such file: none.json"),
        ({"profile": __file__}, "is not a profile"),
        ({"profile": "{saved}", "handler_cost": "1ms"}, "handler_cost cannot be combined with profile"),
        ({"profile": "{saved}", "on": "local"}, "applies only to simulations"),
    ],
)
def test_a_profile_that_cannot_be_used_is_one_line(given: dict[str, str], line: str, saved: Path) -> None:
    options = {name: value.format(saved=saved) for name, value in given.items()}
    with pytest.raises(ValueError, match=line) as error:
        pa.run("raft", "kv", **options)
    assert "\n" not in str(error.value)


def test_nothing_is_measured_beside_other_programs(monkeypatch: pytest.MonkeyPatch) -> None:
    class Busy(calibration.Elsewhere):
        percent = 55.0

        def watch(self) -> contextlib.AbstractContextManager[None]:
            return contextlib.nullcontext()

    monkeypatch.setattr(calibration, "Elsewhere", Busy)
    with pytest.raises(BadUse, match="other programs use 55 %"):
        pa.calibrate("raft", "kv")


@pytest.mark.slow
@pytest.mark.local
def test_a_live_run_tells_what_a_system_costs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(calibration, "SECONDS", 0.3)
    monkeypatch.setattr(calibration, "TURNS", 1)
    monkeypatch.setattr(calibration, "ROUNDS", 1)
    found = pa.calibrate("single_server", "kv", busy=True)
    assert found.machine.roles["server"].event > 0
    assert found.machine.restarts["server"] > 0
    assert {one.figure for one in found.checked} == {"p50", "capacity"}
    assert "within" in found.text()
