"""A system of the user's own is measured once, and then simulated in arrangements that were never tried."""

from __future__ import annotations

import shutil
import sys
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

import polyarch as pa
from polyarch.core.placement import Place, one_way
from polyarch.diagnosis.capacity.limits import loading, survey
from polyarch.experiment.results.environment import environment
from polyarch.experiment.results.limits import Capacity, Limit
from polyarch.experiment.results.profile import Checked, Learned, Profile, Span, read
from polyarch.own_systems.description.fingerprints import fingerprints
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.sim.calibrated import GUESS, Costs, Machine

SERVER = Path(__file__).with_name("server.py")
THREAD = Limit(service="web", kind="thread", slots=1, evidence="processor")
CAPACITY = Capacity(per_s=100, clients=8, saturated=True, curve=(), limit=THREAD)
CHECKS = tuple(
    Checked(figure=figure, load="", simulated=1.0, live=1.0, setup=setup, replicated=service)
    for figure in ("p50", "capacity")
    for setup, service in (("users 10 ms away", ""), ("2 x web", "web"))
)


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """``web`` computes for 10 ms, and asks ``users``, which takes 2 ms and waits for 5 ms."""
    command = f"{sys.executable} {SERVER} 0.0.0.0"
    (tmp_path / "Procfile").write_text(f"web: {command} 80\nusers: {command} 81\nidle: {command} 82\n")
    users = Span(service="users", work=0.002, wait=0.005, connects=True)
    request = Learned(request="GET /", weight=1.0, span=Span(service="web", work=0.01, calls=((users,),)))
    roles = {"web": Costs(), "users": Costs(), "idle": Costs(), "client": GUESS}
    Profile(
        architecture="Procfile", job="requests", parameters={"setup": "as-is"},
        machine=Machine(cores=4, latency=0.0001, flush=0.001, roles=roles), requests=(request,),
        nodes={"web": 1, "users": 1, "idle": 1}, checked=CHECKS, capacity=CAPACITY,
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
    assert (one.predicted.errors["capacity"], two.predicted.errors["capacity"]) == (0.12, 0.5)
    many = predicted(project, rate=10, replicas=50, replicated="web")
    assert many.predicted.beyond == ("50 x web: 1 was measured",)
    assert not many.predicted.errors


def test_the_median_of_several_kinds_of_request_has_a_wider_error(project: Path) -> None:
    single = read(project / "profile.json")
    mixed = replace(single, requests=(*single.requests, replace(single.requests[0], request="GET /other")))
    assert (single.errors["p50"], mixed.errors["p50"]) == (0.12, 0.52)


def test_distance_counts_for_each_round_trip_and_for_new_connections(project: Path) -> None:
    near, far = (predicted(project, rate=10, place=f"users={where}") for where in ("dallas", "sydney"))
    one = 1e3 * one_way(Place("Dallas"), Place("Sydney"))
    assert far.latency_ms.p50 - near.latency_ms.p50 == pytest.approx(4 * one, rel=0.05)


def test_a_delay_adds_to_the_latency_and_brings_saturation_closer(project):
    delay = "delay:25ms:web|users@0-60"
    assert predicted(project, rate=10, faults=delay).latency_ms.p50 == pytest.approx(117.7, abs=1)
    workers = Limit(service="web", kind="workers", slots=1, evidence="count")
    change(project, capacity=replace(CAPACITY, limit=workers))
    assert not predicted(project, rate=8).predicted.doubt
    assert "may be saturated" in predicted(project, rate=8, faults=delay).predicted.doubt


def test_a_model_that_is_right_only_for_sparse_requests_predicts_no_others(project):
    change(project, highest_rate=5.0)
    assert [predicted(project, rate=rate).predicted.refused for rate in (5, 6)] == [False, True]


def test_only_requests_that_follow_others_closely_are_warm(project):
    change(project, warm_pace=0.2)
    medians = [predicted(project, **load).latency_ms.p50 for load in ({"rate": 5}, {"clients": 1})]
    assert medians == pytest.approx([17.7, 13.7], abs=0.3)


@pytest.mark.parametrize("rate", [80, 1000])
def test_the_latency_of_a_system_that_is_full_is_not_predicted(project: Path, rate: int) -> None:
    run = predicted(project, rate=rate)
    assert (run.exit_code, run.latency_ms) == (3, None)
    assert "may be saturated, or nearly so" in " ".join(run.text().split())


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


def change(project, **fields):
    replace(read(project / "profile.json"), **fields).save(project / "profile.json")


@pytest.mark.parametrize(
    ("target", "met"),
    [("p50<30ms", True), ("p50<10ms", False), ("p50<19ms", None), ("p90<1s", None), ("lost=0", None)],
)
def test_a_target_is_decided_only_by_a_prediction_and_beyond_its_error(project, target, met):
    assert predicted(project, rate=10, expect=target).targets[0].met is met


def test_a_profile_of_an_earlier_release_simulates_but_vouches_for_nothing(project):
    change(project, capacity=None, checked=(Checked(figure="p50", load="", simulated=1.0, live=1.0),))
    run = predicted(project, rate=10, expect="p50<1s")
    assert (run.exit_code, run.predicted.errors, round(run.latency_ms.p50)) == (3, {}, 18)
    assert "±" not in run.text()


def test_a_model_that_failed_its_check_or_had_none_gives_no_figure(project):
    assert (
        "another number of users"
        in predicted(project, rate=10, replicas=2, replicated="users").predicted.doubt
    )
    change(
        project, checked=(*CHECKS, Checked(figure="capacity", load="", simulated=2, live=1, setup="2 x web"))
    )
    run = predicted(project, clients=8)
    assert (run.exit_code, run.throughput_per_s) == (3, None)
    assert "capacity was off by 100 %. To measure it, run: polyarch run" in " ".join(run.text().split())
    with pytest.raises(ValueError, match="there is no prediction"):
        pa.scale(project / "Procfile", profile=project / "profile.json")


@pytest.mark.parametrize("file", ["Procfile", "app.py"])
def test_a_changed_system_is_noticed_and_a_moved_one_is_not(project, tmp_path_factory, file):
    (project / "Procfile").write_text("web: python3 app.py 8\nusers: python3 -m http.server\nidle: sleep 9\n")
    (project / "app.py").write_text("WORKERS = 8")
    change(project, fingerprints=fingerprints(OwnSystem(file=str(project / "Procfile")).description))
    moved = shutil.copytree(project, tmp_path_factory.mktemp("moved") / "elsewhere")
    assert predicted(moved, rate=10, replicas=2).exit_code == 0
    (project / file).write_text((project / file).read_text().replace("8", "2"))
    with pytest.raises(ValueError, match="web has changed since it was measured"):
        predicted(project, rate=10)


LINK = {"caller": "web", "callee": "users", "evidence": "count"}


@pytest.mark.parametrize(
    ("limit", "one", "two"),
    [
        (Limit(service="web", kind="workers", slots=2, evidence="count"), 20, 40),
        (Limit(service="web", kind="pool", slots=2, **LINK), 40, 80),
        (Limit(service="users", kind="lock", slots=1, first="UPDATE", last="COMMIT", **LINK), 25, 25),
        (Limit(service="users", kind="dependency", slots=1, evidence="little"), 33.3, 33.3),
    ],
)
def test_requests_wait_for_slots(project, limit, one, two):
    calls = tuple((Span(service="users", call=name, wait=0.01),) for name in ("BEGIN", "UPDATE", "COMMIT"))
    web = Span(service="web", wait=0.07, calls=calls, gaps=(5 / 7, 0, 2 / 7, 0))
    request = Learned(request="GET /", weight=1, span=web, samples=(Span(service="client", calls=((web,),)),))
    change(project, requests=(request,), capacity=replace(CAPACITY, limit=limit))
    found = [predicted(project, clients=12, replicas=n).throughput_per_s for n in (1, 2)]
    assert found == pytest.approx([one, two], rel=0.06)


@pytest.mark.slow
@pytest.mark.local
def test_a_live_run_tells_what_requests_cost(project: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(loading, "SECONDS", 0.5)
    monkeypatch.setattr(loading, "MOST_CLIENTS", 4)
    monkeypatch.setattr(survey, "SECONDS", 0.2)
    found = pa.calibrate(
        project / "Procfile", ask="GET /ask/users:81/", busy=True, describe=project / "a.yaml"
    )
    (learned,) = found.requests
    ((asked,),) = learned.span.calls
    assert (learned.span.service, asked.service) == ("web", "users")
    assert learned.span.work > 0
    assert asked.connects
    assert "computes (ms)" in found.text()
    assert {one.setup for one in found.checked} >= {"users 5 ms away", "3 x web"}
    assert "- users " in (project / "a.yaml").read_text()
