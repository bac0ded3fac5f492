"""What limits a user's own system."""

import contextlib
import dataclasses
import runpy
import shlex
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.diagnosis.capacity.limits import loading, survey
from polyarch.diagnosis.capacity.limits.counting import counted
from polyarch.diagnosis.capacity.limits.naming import capacity_of
from polyarch.diagnosis.capacity.limits.slots import Call, Count, limits_in, sites_of
from polyarch.diagnosis.capacity.limits.workers import with_more_workers
from polyarch.diagnosis.oracle.usual import spans
from polyarch.diagnosis.outages.runner.undisturbed import Observer
from polyarch.experiment.probes.saturation import Effort, Saturated
from polyarch.experiment.results.limits import Limit
from polyarch.experiment.results.profile import Span
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.description.model import Service
from polyarch.report.limits import limit_sentences, overhead_sentences
from polyarch.runtimes.links.ledger import Exchange

PROJECTS = Path(__file__).parents[2] / "benchmarks/limited/projects.py"
ASKED = Call("client", "web", "GET /")
BEGIN, UPDATE, COMMIT = (Call("web", "db", name) for name in ("BEGIN", "UPDATE stock", "COMMIT"))
CALLS = tuple((Span(service="db", call=call.name, wait=0.005),) for call in (BEGIN, UPDATE, COMMIT))
WEB = Span(service="web", wait=0.01, calls=CALLS, gaps=(0.5, 0, 0.5, 0))
REQUESTS = [spans.learned("GET /", 1, [Span(service="client", calls=((WEB,),))])]
WORKERS = Limit(service="web", kind="workers", slots=4, evidence="count")
IN_DB = {("client", "web"): 0.3, ("web", "db"): 0.1}


def capacity(per_s, counts=(), **changes):
    usual = loading.Loaded(
        per_s=per_s, clients=32, unsaturated="", curve=(), processor={"web": 0.0001}, forwarding=0,
        residence={("client", "web"): 0.3, ("web", "db"): 0.015}, parallel=(), cores=2,
        other_programs_percent=0,
    )  # fmt: skip
    return capacity_of(dataclasses.replace(usual, **changes), REQUESTS, counts, {})


def test_a_lock_within_a_pool():
    stood = {BEGIN: 8}, {UPDATE: 8}, {UPDATE: 7, COMMIT: 1}
    counts = [Count("GET /", site, {ASKED: 16, **at}, True, True) for site, at in zip(sites_of(WEB), stood)]
    assert limit_sentences(capacity(63, limits_in(counts, {}), residence=IN_DB), 63) == (
        "It handles 63 requests/s. The limit is a lock in db, which a request holds for 15 ms from UPDATE "
        "stock to COMMIT. The next limit that was counted is web's pool of 8 connections to db."
    )


@pytest.mark.parametrize(
    ("is_full", "has_free_worker", "expected"),
    [(True, False, [("workers", 4, False)]), (True, None, [("workers", 4, True)]), (False, None, [])],
)
def test_slots_are_per_process_and_need_a_full_burst(is_full, has_free_worker, expected):
    count = Count("GET /", sites_of(WEB)[0], {ASKED: 16, BEGIN: 8}, is_full, has_free_worker)
    assert [(one.kind, one.slots, one.may_be_pool) for one in limits_in([count], {"web": 2})] == expected


@pytest.mark.parametrize(
    ("per_s", "counts", "changes", "expected"),
    [
        (155, [WORKERS], {}, ("web", "workers", 4, "count")),
        (295, [], {}, ("web", "workers", 3, "little")),
        (130, [], {"residence": IN_DB}, ("db", "dependency", 2, "little")),
        (100, [WORKERS], {"processor": {"web": 0.0095}}, ("web", "thread", 1, "processor")),
        (190, [], {"processor": {"web": 0.01}, "parallel": ("web",)}, ("web", "cores", 2, "processor")),
        (100, [], {"residence": IN_DB | {("client", "web"): 3}}, ("web", "workers", 1, "little")),
        (
            100,
            [WORKERS],
            {"processor": {"web": 0.0065, "db": 0.005}, "forwarding": 0.004},
            ("web", "cores", 2, "processor"),
        ),
        (40, [WORKERS], {}, None),
        (100, [], {"other_programs_percent": 90}, None),
        (155, [WORKERS], {"unsaturated": "requests fail"}, None),
    ],
)
def test_a_limit_is_named_only_if_it_explains_the_throughput(per_s, counts, changes, expected):
    limit = capacity(per_s, counts, **changes).limit
    assert (limit and (limit.service, limit.kind, limit.slots, limit.evidence)) == expected


@pytest.mark.parametrize(
    ("command", "changed", "variables"),
    [
        ("gunicorn -w 3 app:app", "gunicorn -w 6 app:app", {}),
        ("sh -c 'nc -w 1 db; uvicorn a:b --workers=2'", "sh -c 'nc -w 1 db; uvicorn a:b --workers=4'", {}),
        ("gunicorn app:app", "gunicorn app:app", {"WEB_CONCURRENCY": "2"}),
        ("node -w 3", "node -w 3", {}),
    ],
)
def test_workers_are_doubled_where_their_number_is_set(command, changed, variables):
    service = with_more_workers(Service(name="web", folder=".", command=tuple(shlex.split(command))))
    assert (shlex.join(service.command), service.environment) == (changed, variables)


def test_the_overhead_is_mentioned_only_where_the_cores_run_short():
    found = capacity(155, [WORKERS], processor={"web": 0.003, "client": 0.0004}, forwarding=0.0006)
    assert overhead_sentences(found, 155) == []
    assert "takes about 25 % of the processor time" in overhead_sentences(found, 400)[0]


def test_calls_are_told_apart_by_time():
    calls = ("client", "web-0", 0, 20, 1), ("web-0", "a-0", 1, 6, 2), ("web-0", "b-0", 1, 7, 3)
    calls += ("web-0", "a-0", 9, 14, 2), ("worker-0", "a-0", 3, 4, 4)
    exchanges = [Exchange(a, b, 80, "", begin, end, 1, 1, 0, "", "", n) for a, b, begin, end, n in calls]
    ((web,),) = spans.tree_of(21, exchanges, {1, 2}, ()).calls
    a, b = Span(service="a", wait=5), Span(service="b", wait=6, connects=True)
    assert (web.calls, [round(web.wait * gap) for gap in web.gaps]) == (((b, a), (a,)), [1, 2, 6])


@pytest.fixture
def written(tmp_path, monkeypatch):
    monkeypatch.setattr(loading, "SECONDS", 1.5)
    monkeypatch.setattr(survey, "SECONDS", 0.8)
    return lambda name: runpy.run_path(str(PROJECTS))["written"](name, tmp_path)


@pytest.mark.slow
@pytest.mark.local
def test_a_pool_and_a_locked_row_of_postgresql_are_counted(written):
    question = resolve.question(written("lock"), None, Conditions(on="local"), {"ask": "GET /"})
    with contextlib.closing(Trial(question)) as trial:
        loading.closed(trial, 8, 0.3, 50)  # it opens the connections
        limits = limits_in(counted(trial, survey.sampled(trial, Observer(trial).idle())), {})
    assert [(one.service, one.kind, one.slots, one.first) for one in limits] == [
        ("web", "pool", 8, ""),
        ("db", "lock", 1, "UPDATE stock"),
    ]


@pytest.mark.slow
@pytest.mark.local
def test_scale_names_the_workers_and_shows_them(written, tmp_path):
    found = pa.scale(
        written("workers"), ask="GET /", on="local", nodes="1,2", rounds=1, duration=0.5, clients=8
    )
    assert found.to_dict()["limit"].items() >= {"service": "web", "kind": "workers", "slots": 3}.items()
    assert "A second replica of web helps" in found.sentence
    page = found.report(tmp_path / "page").read_text()
    assert "web: the limit: workers" in page
    assert "latency against load" in page


@pytest.mark.slow
@pytest.mark.local
def test_a_later_round_waits_for_a_server_that_listens_long_before_it_answers(written):
    file = written("workers")
    script = file.with_name("service.py")
    late = "import socketserver as s, time\nserve = s.BaseServer.serve_forever\n"
    late += "s.BaseServer.serve_forever = lambda self: time.sleep(3) or serve(self)\n"
    assert "serve_forever()" in script.read_text()
    script.write_text(late + script.read_text())
    with contextlib.closing(Trial(resolve.question(file, None, Conditions(on="local"), {}))) as trial:
        _, result = loading.measured_warm(trial, Saturated(4, 70.0), Effort(seconds=0.5))
    assert result.in_time > 10
