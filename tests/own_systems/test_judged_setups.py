"""A setup is judged by the answers of the unchanged system, and every way of failing counts."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

import polyarch as pa
from polyarch.api.setups import Setups
from polyarch.api.wording import held_against, judged
from polyarch.core import Done, Response
from polyarch.diagnosis.capacity import setups
from polyarch.diagnosis.checks.architectures.findings import finding
from polyarch.experiment.results import targets
from polyarch.experiment.results.environment import environment
from polyarch.experiment.results.run import Comparison, RunRecord, Spread, by_kind, operations_of
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.requests.shapes import Shapes, shape_of
from polyarch.own_systems.requests.statuses import Statuses
from polyarch.own_systems.requests.user import UsualAnswers
from polyarch.own_systems.system import OwnSystem
from polyarch.report import scale


def run_with(outcome: str = "ok", code: str = "", setup: str = "as-is") -> RunRecord:
    """A thousand requests, of which the last ends in this way."""
    endings = [("ok", "")] * 999 + [(outcome, code)]
    history = [Done(0, "GET /", (), 0.0, 0.0, 0.1, how, None, why, "") for how, why in endings]
    return RunRecord(
        architecture=setup, job="requests", runtime="local", seed=0, parameters={"setup": setup}, nodes={},
        duration_s=1.0, faults=(), verdicts=(), metrics={}, wall_s=1.0,
        operations=operations_of(history, Requests.expected_refusals),
        operations_by_kind=by_kind(history, Requests.expected_refusals), environment=environment(),
    )  # fmt: skip


@pytest.mark.parametrize(
    ("outcome", "code", "failed", "met"),
    [
        ("ok", "", 0, True),
        *(("fail", code, 1, False) for code in ("http-400", "http-503", "unreachable")),
        *(("info", code, 1, False) for code in ("http-500", "http-302", "http-200", "error-answer")),
        *(("info", code, 1, False) for code in ("no-capture", "unexpected-value", "not-http")),
        *(("info", code, 0, False) for code in ("timeout", "broken")),
        *(("fail", code, 0, None) for code in ("http-429", "login-expired")),
    ],
)
def test_only_successes_meet_failed_0(outcome: str, code: str, failed: int, met: bool | None) -> None:
    run = held_against(targets.parse("failed=0", Requests, [OwnSystem]), run_with(outcome, code))
    assert (run.operations.failed, run.targets[0].met) == (failed, met)


@pytest.mark.parametrize("fails_anyway", [False, True])
def test_one_new_failure_keeps_a_setup_out_of_the_ranking(fails_anyway: bool) -> None:
    unchanged = run_with("info", "http-500") if fails_anyway else run_with()
    runs = unchanged, run_with("info", "http-500", "replicas")
    found = judged(
        Comparison(job="requests", runtime="local", runs=runs, blast_radius=(), gaps={}, placement=""), {}
    )
    assert [run.correct for run in found.runs] == [True, fails_anyway]
    assert ("replicas breaks the application: GET / failed 1 of" in " ".join(found.answer)) != fails_anyway


@pytest.mark.parametrize("learning", [None, True])
def test_the_first_answers_of_a_setup_do_not_become_usual(learning: bool | None) -> None:
    good, bad = (
        shape_of(Response(200, b'{"success": %s}' % word, "application/json")) for word in (b"true", b"false")
    )
    statuses, shapes = Statuses(), Shapes()
    statuses.is_unusual("login", 200)
    shapes.error("login", good)
    sent = msgspec.msgpack.encode(UsualAnswers(statuses.learned(), shapes.learned()))
    usual = msgspec.msgpack.decode(sent, type=UsualAnswers)
    statuses, shapes = Statuses(learning), Shapes(learning)
    statuses.adopt(usual.statuses)
    shapes.adopt(usual.shapes)
    assert statuses.is_unusual("login", 400)
    assert shapes.error("login", bad)
    assert not statuses.is_unusual("login", 200)
    assert not shapes.error("login", good)


@pytest.mark.parametrize("has_journey", [False, True])
def test_a_journey_is_checked_before_a_comparison(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_journey: bool
) -> None:
    (file := tmp_path / "Procfile").write_text("web: python3 -m http.server $PORT")
    (tmp_path / "polyarch.yaml").write_text("journey: [GET /]" if has_journey else "ask: GET /")
    lost = finding((), cause="own-files", title="Files are lost", evidence="", advice="", service="web")
    examined = SimpleNamespace(moves=(), findings=[msgspec.structs.replace(lost, move="replicas")])
    examined.unjudged = {}
    monkeypatch.setattr(setups, "examine_moves", lambda *_: examined)
    monkeypatch.setattr(setups, "gated", lambda found, _: found)
    monkeypatch.setattr("polyarch.diagnosis.capacity.unchanged.judge_by_unchanged", lambda _: None)
    system = OwnSystem(file=str(file), setup="replicas")
    checked = Setups([Question(system, Requests(file=str(file)), "local")])
    runs = (msgspec.structs.replace(run_with(), parameters=system.values),)
    found = Comparison(job="requests", runtime="local", runs=runs, blast_radius=(), gaps={}, placement="")
    assert checked.in_comparison(found).runs[0].correct != has_journey
    assert checked.in_comparison(found).exit_code == (1 if has_journey else 0)
    assert ("files are lost" if has_journey else "not checked: there is no journey") in checked.sentences[0]


@pytest.mark.parametrize(
    ("unsuccessful", "breakages", "words"),
    [
        (0.0, {}, "A second replica of web helps"),
        (0.001, {}, "Requests fail with 2 replicas of web"),
        (0.0, {"replicas of web": "files are lost"}, "More replicas of web break the application"),
    ],
)
def test_a_replica_that_breaks_the_application_never_helps(
    monkeypatch: pytest.MonkeyPatch, unsuccessful: float, breakages: dict[str, str], words: str
) -> None:
    points = [
        SimpleNamespace(
            size=n, unsuccessful=share, throughput_per_s=Spread.of([100 * n]), saturated=True, backlog=None
        )
        for n, share in ((1, 0.0), (2, unsuccessful))
    ]
    capacity = SimpleNamespace(saturated=True, limit=None, unknown="", others=())
    monkeypatch.setattr(scale, "overhead_sentences", lambda *_: [])
    said = scale.scale_sentence(
        SimpleNamespace(points=points, capacity=capacity, service="web", breakages=breakages, unchecked=())
    )
    assert words in said
    assert ("helps" in said) == ("helps" in words)


TICKETS = """
import http.server, uuid
issued = set()
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        issued.add(ticket := uuid.uuid4().hex)
        body = b'{"ticket": "%s"}' % ticket.encode()
        self.send_response(200 if self.path[1:] in ("new", *issued) else 400)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)
http.server.ThreadingHTTPServer(("127.0.0.1", int(__import__("os").environ["PORT"])), Handler).serve_forever()
"""


@pytest.mark.local
def test_a_second_replica_that_refuses_on_a_kept_connection_fails(tmp_path: Path) -> None:
    (tmp_path / "app.py").write_text(TICKETS)
    (tmp_path / "Procfile").write_text("web: python3 app.py\n")
    (tmp_path / "polyarch.yaml").write_text(
        "visits: {use: [{ask: GET /new, capture: {ticket: 'json:ticket'}}, 'GET /{ticket}']}"
    )
    run = pa.run(tmp_path / "Procfile", on="local", setup="replicas", clients=1, duration=0.5)
    assert not run.operations_by_kind["GET /new"].failed
    assert run.operations_by_kind["GET /{ticket}"].failed > run.operations_by_kind["GET /{ticket}"].ok
