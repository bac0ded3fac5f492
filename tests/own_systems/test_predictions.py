"""A system of the user's own is measured once, and then simulated in arrangements that were never tried."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import pytest

import polyarch as pa
from polyarch.core.placement import Place, one_way
from polyarch.diagnosis import calibrate as own_costs
from polyarch.diagnosis.calibrate import _span
from polyarch.diagnosis.load.costs import RequestCost, Step
from polyarch.experiment.load.generator import Load
from polyarch.experiment.results.profile import Checked, Learned, Profile, Span
from polyarch.experiment.results.run import environment
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.studies import calibration
from polyarch.runtimes.sim.calibrated import GUESS, Costs, Machine

SERVER = Path(__file__).with_name("server.py")


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """``web`` computes for 10 ms, and asks ``users``, which takes 2 ms and waits for 5 ms."""
    command = f"{sys.executable} {SERVER} 0.0.0.0"
    (tmp_path / "Procfile").write_text(f"web: {command} 80\nusers: {command} 81\nidle: {command} 82\n")
    users = Span(service="users", work=0.002, wait=0.005, connects=True)
    request = Learned(request="GET /", weight=1.0, span=Span(service="web", work=0.01, calls=((users,),)))
    roles = {"web": Costs(), "users": Costs(), "idle": Costs(), "client": GUESS}
    Profile(
        architecture="Procfile", job="requests", parameters={"setup": "as-is"}, nodes={"web": 1, "users": 1},
        machine=Machine(cores=4, latency=0.0001, flush=0.001, roles=roles), requests=(request,),
        checked=(Checked(figure="p50", load="", simulated=1.0, live=1.0),
                 Checked(figure="capacity", load="", simulated=1.0, live=1.0)),
        date="2026-12-24", environment=environment(),
    ).save(tmp_path / "profile.json")  # fmt: skip
    return tmp_path


def predicted(project: Path, **options: Any) -> Any:
    return pa.run(project / "Procfile", profile=project / "profile.json", duration=5, **options)


def test_a_request_takes_what_its_services_need(project: Path) -> None:
    run = predicted(project, rate=10)
    assert run.latency_ms.p50 == pytest.approx(17.7, abs=0.2)
    assert "a median of 17.8 ms ± 12 %" in " ".join(run.text().split())


def test_replicas_handle_more_and_the_error_says_if_so_many_were_never_measured(project: Path) -> None:
    one, two = (predicted(project, clients=16, replicas=n, replicated="web") for n in (1, 2))
    assert one.throughput_per_s == pytest.approx(100, rel=0.06), "its thread computes for 10 ms"
    assert two.throughput_per_s == pytest.approx(200, rel=0.1)
    many = predicted(project, rate=10, replicas=50, replicated="web")
    assert many.predicted.beyond == ("50 x web: 1 was measured",)
    assert not many.predicted.errors


def test_distance_counts_for_each_round_trip_and_for_new_connections(project: Path) -> None:
    near, far = (predicted(project, rate=10, place=f"users={where}") for where in ("dallas", "sydney"))
    one = 1e3 * one_way(Place("Dallas"), Place("Sydney"))
    assert far.latency_ms.p50 - near.latency_ms.p50 == pytest.approx(4 * one, rel=0.05)


def test_the_latency_of_a_system_that_is_full_is_not_predicted(project: Path) -> None:
    run = predicted(project, rate=1000)
    assert "Predicted: it is overloaded" in " ".join(run.text().split())


@pytest.mark.parametrize(
    ("options", "line"),
    [
        ({"profile": None}, "polyarch calibrate"),
        ({"faults": "crash:web@1"}, "faults requires your running system"),
        ({"ask": "GET /other"}, "'GET /other' was not measured"),
        ({"setup": "workers"}, "knows the setup as-is"),
        ({"architecture": "raft"}, "was measured for Procfile, not for raft"),
    ],
)
def test_what_was_not_measured_is_one_line(project: Path, options: dict[str, Any], line: str) -> None:
    given = {
        "architecture": project / "Procfile",
        "profile": project / "profile.json",
        "on": "sim",
        **options,
    }
    with pytest.raises(ValueError, match=line) as error:
        pa.run(**given)
    assert "\n" not in str(error.value)


@pytest.mark.slow
def test_a_service_that_requests_do_not_need_is_known_too(project: Path) -> None:
    given = Conditions(profile=project / "profile.json")
    question = resolve.question(project / "Procfile", None, given, {})
    machine = question.options.pop("profile").machine
    loads = [Load(duration=1.0, rate=50.0, name="some"), Load(duration=0.3, clients=4, account=0)]
    seen = list(calibration._simulated(question, machine, loads))
    assert not seen[0].spent["idle"]
    assert calibration._better(machine, [(one, one) for one in seen]).roles["idle"] == Costs()


def test_calls_are_told_apart_by_time() -> None:
    def step(depth: int, target: str, begin: float, latency: float, own: float) -> Step:
        return Step(depth=depth, target=target, what="", begin_ms=begin, latency_ms=latency, own_ms=own)

    steps = (step(0, "web", 0, 20, 8), step(1, "a", 1, 5, 5), step(1, "b", 2, 5, 5), step(1, "a", 9, 5, 5))
    cost = RequestCost(
        request="GET /", samples=1, latency_ms=20, round_trips=4, bytes=0, calls=(), steps=steps,
        processor_ms={"web": 6.0, "a": 4.0, "queue": 1.0},
    )  # fmt: skip
    span = _span(cost, {("web", "b")})
    assert (span.work, span.wait) == (0.006, 0.002)
    a, b = Span(service="a", work=0.002, wait=0.003), Span(service="b", wait=0.005, connects=True)
    assert span.calls == ((a, b), (a,), (Span(service="queue", work=0.001),))


@pytest.mark.slow
@pytest.mark.local
def test_a_live_run_tells_what_requests_cost(project: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(calibration, "SECONDS", 0.3)
    monkeypatch.setattr(calibration, "TURNS", 2)
    monkeypatch.setattr(calibration, "ROUNDS", 1)
    monkeypatch.setattr(own_costs, "_ALONE", 0.2)
    found = pa.calibrate(project / "Procfile", ask="GET /ask/users:81/", busy=True)
    (learned,) = found.requests
    ((asked,),) = learned.span.calls
    assert (learned.span.service, asked.service) == ("web", "users")
    assert learned.span.work > 0
    assert asked.connects
    assert "computes (ms)" in found.text()
