"""Which calls between services get which fault, and how a late job is judged, without any process."""

import json
from types import SimpleNamespace
from unittest import mock

import pytest
from msgspec.structs import replace

from polyarch.diagnosis.checks.writes.calls import findings
from polyarch.diagnosis.checks.writes.calls.between_services import calls_for
from polyarch.diagnosis.checks.writes.calls.pairs import may_meet_its_next_run, points_of
from polyarch.diagnosis.checks.writes.calls.results import Result
from polyarch.diagnosis.checks.writes.calls.sequence import sequence_of
from polyarch.diagnosis.checks.writes.kinds import late_jobs, races, refused_reads
from polyarch.diagnosis.copy.controls import skipped_write
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.baseline import predates
from polyarch.diagnosis.findings.record import Diagnosis, Finding, Hop
from polyarch.diagnosis.oracle.aims import KILLED, LATE, LATE_JOBS, LOST_REQUEST, REFUSED, Aim, Call
from polyarch.diagnosis.oracle.call_records import Calls, Refusal
from polyarch.diagnosis.oracle.checkers import overtaking
from polyarch.diagnosis.oracle.checkers.work import judge
from polyarch.diagnosis.oracle.observation import Answer, Context, Http, Observation, Recovery, Timed
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.report.own_system.sequence_diagram import sequence_diagram
from polyarch.report.own_system.services import service_sentences

PRODUCTS = {"nginx": "nginx", "db": "PostgreSQL", "redis": "Redis"}
PRODUCTS |= dict.fromkeys(("web", "depot", "worker", "post"), "")
CONTEXT = Context(products=PRODUCTS, feeds=("db", "redis"))
JOB = "web redis XADD jobs", "worker redis <XREADGROUP", "worker db UPDATE labels", "worker redis XACK jobs"


def seen(*lines, changes=(), answers=1, status="200"):
    """A name that begins with < is a delivery.  Each call lasts until the last has ended."""
    calls = []
    for at, line in enumerate(lines):
        caller, callee, name = line.split(" ", 2)
        http = Http("digest", status=200) if name.startswith(("PUT /", "POST /")) else None
        call = Call("POST /", caller, callee, name.lstrip("<"))
        calls.append(Timed(call, at / 100, 0.5, asked=name[0] != "<", http=http))
    answer = Answer("POST /", "accepted" if status < "400" else "error", status, 1.0)
    return Observation(calls=tuple(calls), changes=changes, answers=(answer,) * answers, rewound=True)


def usual(*lines, **more):
    return Usual(CONTEXT, [seen(*lines, **more)] * 2)


def chosen(way, *lines):
    return [f"{call.caller} {call.name}" for call in calls_for(way, usual(*lines))]


@pytest.mark.parametrize("way", [REFUSED, LATE, KILLED])
def test_a_single_program_behind_a_web_server_gets_none_of_these_faults(way):
    assert not chosen(way, "nginx web POST /", "web redis SET session:*", "web db INSERT INTO orders")


def test_a_back_service_is_refused_late_and_killed():
    calls = "web depot GET /bikes", "web depot PUT /holds/*", "depot db INSERT INTO holds", "web db UPDATE a"
    assert chosen(REFUSED, *calls) == ["web GET /bikes", "web PUT /holds/*"]
    assert chosen(LATE, *calls) == ["web PUT /holds/*"]
    assert chosen(KILLED, *calls) == ["depot INSERT INTO holds"]


def test_behind_a_shared_connection_the_service_itself_is_made_slow():
    calls = "web depot shop.Depot/Hold", "depot db INSERT INTO holds"
    assert chosen(LATE, *calls) == ["depot INSERT INTO holds"]


def test_a_broker_refuses_its_sender_and_a_worker_is_killed_at_each_step():
    assert chosen(REFUSED, *JOB) == ["web XADD jobs"]
    assert chosen(KILLED, *JOB) == ["worker XREADGROUP", "worker UPDATE labels", "worker XACK jobs"]
    assert not chosen(REFUSED, "web db INSERT INTO jobs", "worker db <SELECT FROM jobs")


@pytest.mark.parametrize(
    ("way", "status", "outcome"),
    [(REFUSED, "200", "lost"), (REFUSED, "503", "nothing"), (LOST_REQUEST, "200", "unclear")],
)
def test_a_success_needs_its_mail_after_a_refusal(way, status, outcome):
    mailing, observed = usual("web post send mail"), seen("web post send mail", status=status)
    refused = replace(observed.calls[0], struck=True, arrived=False)
    assert (
        judge(mailing, replace(observed, aims=(Aim(refused.call, way),), calls=(refused,))).outcome == outcome
    )


def killed_at_its_first_call(program, normal, left):
    """The result of a confirmed request, after which only the calls up to that one are made."""
    first = next(timed for timed in left.calls if timed.call.caller == program)
    request = SimpleNamespace(usual=normal)
    result = Result(request, replace(left, aims=(Aim(first.call, KILLED),)))
    result.repeated = result.first_sight.outcome
    return result


def test_a_mail_that_dies_with_its_worker_is_lost():
    taken = "web redis LPUSH jobs", "worker redis <BRPOP"
    left = seen(*taken)
    left = replace(left, calls=(left.calls[0], replace(left.calls[1], struck=True)))
    result = killed_at_its_first_call("worker", usual(*taken, "worker post send mail"), left)
    assert (result.outcome, findings._cause(result)) == ("lost", "job-taken")


@pytest.mark.parametrize(("program", "cause"), [("worker", "job-taken"), ("depot", "swallowed-error")])
def test_only_a_worker_is_told_to_keep_its_job(program, cause):
    calls = *JOB[:2], "worker depot PUT /holds/*", "depot db INSERT INTO holds"
    result = killed_at_its_first_call(program, usual(*calls), seen(*calls))
    assert findings._cause_of_a_dropped_job(result) == cause


@pytest.mark.parametrize(("way", "outcome"), [(REFUSED, "nothing"), (LOST_REQUEST, "stuck")])
def test_a_circuit_breaker_may_stay_open_after_a_refusal(way, outcome):
    hold, failed = "web depot PUT /holds/*", seen(status="503")
    aims = (Aim(seen(hold).calls[0].call, way),)
    assert judge(usual(hold), replace(failed, aims=aims, recovery=Recovery("restart"))).outcome == outcome


def label(colour, key="1", before="white"):
    old, new = (value and json.dumps({"colour": value}) for value in (before, colour))
    return (Change("db", "labels", "row", key, old, new),)


@pytest.mark.parametrize(
    ("ending", "status", "is_undone"),
    [("red", "200", True), ("blue", "200", False), ("green", "200", False), ("red", "409", False)],
    ids=["as after the first", "as in order", "the second did something else", "the second was refused"],
)
def test_only_a_confirmed_change_can_be_undone(ending, status, is_undone):
    contested = overtaking.contests(usual(*JOB, changes=label("red")), usual(*JOB, changes=label("blue")))
    observed = seen(*JOB, changes=label(ending), answers=2, status=status)
    assert bool(overtaking.undone(contested, observed)) == is_undone


def test_a_late_job_may_not_bring_a_deleted_row_back():
    made = label("red", before=None)
    contested = overtaking.contests(usual(*JOB, changes=made), usual(*JOB))
    assert [edit.new for edit in overtaking.undone(contested, seen(*JOB, changes=made))] == [False]
    assert not overtaking.undone(contested, seen(*JOB))


DELEGATED = "worker redis <XREADGROUP", "worker depot POST /scans", "depot db INSERT INTO labels"


def test_a_job_is_held_at_the_write_that_a_service_makes_for_it():
    job = usual("web redis XADD jobs", *DELEGATED, changes=label("red", before=None))
    pair = SimpleNamespace(first=SimpleNamespace(usual=job), holds_worker=True)
    assert [(call.caller, call.name) for call in points_of(pair, quick=True)] == [
        ("depot", "INSERT INTO labels")
    ]
    assert [contest.edit.new for contest in overtaking.contests(job, usual(*DELEGATED))] == [False]


def test_a_race_also_holds_a_saga_at_its_last_call_to_what_the_other_request_changes():
    calls = "worker db INSERT INTO parcels", "depot db SELECT FROM labels", "worker db UPDATE parcels"
    parcel = Change("db", "parcels", "row", "1", None, '{"state": "returned"}')
    saga = usual("web redis XADD jobs", "worker redis <XREADGROUP", *calls, changes=(parcel,))
    saga.workers = {"worker", "depot"}
    painting = usual("web db UPDATE labels", changes=label("red"))
    other = SimpleNamespace(request=SimpleNamespace(usual=painting, samples=painting.samples))
    pair = SimpleNamespace(first=SimpleNamespace(usual=saga), second=other, holds_worker=True)
    points = [call.name for call in races._points(Scope(quick=True), pair)]
    assert points == ["INSERT INTO parcels", "UPDATE parcels", "SELECT FROM labels"]


@pytest.mark.parametrize(
    ("own_write", "later", "is_addressed"),
    [
        ("labels", "/labels/7/delete", True),
        ("labels", "/labels/clear", False),
        ("users", "/users/7/clear", False),
    ],
    ids=["by its key", "all that are there", "only the job makes the row"],
)
def test_a_new_row_can_be_deleted_before_its_job_has_ended(own_write, later, is_addressed):
    job = usual(f"web db INSERT INTO {own_write}", *JOB, changes=label("red", "7", before=None))
    (contest,) = overtaking.contests(job, usual(*JOB))
    assert overtaking.is_addressed(contest, job, later) == is_addressed


def test_a_service_that_remembers_a_call_fails_the_control():
    shown, remembered = seen(*DELEGATED), seen(*DELEGATED[:2])
    assert skipped_write([seen(), shown], remembered).name == "INSERT INTO labels"
    cut_off = replace(remembered, calls=tuple(replace(timed, answered=False) for timed in remembered.calls))
    assert skipped_write([cut_off, seen(DELEGATED[2])], remembered).name == "INSERT INTO labels"
    assert skipped_write([remembered, seen(DELEGATED[2])], remembered) is None
    assert skipped_write([shown], shown) is None
    assert skipped_write([remembered], remembered) is None


def test_a_timer_that_marks_its_job_last_is_raced_with_its_next_run():
    poll, send, mark = "worker db <SELECT FROM labels", "worker post POST /mails", "worker db UPDATE labels"
    assert may_meet_its_next_run(usual(poll, send, mark))
    assert not may_meet_its_next_run(usual(poll, mark, send))
    assert not may_meet_its_next_run(usual(*JOB))


def test_a_row_that_a_job_has_brought_back_is_no_waiting_job():
    made = label("red", before=None)
    in_order, left = usual(*JOB), seen(*JOB, changes=made)
    assert in_order.has_queued(left)
    assert not overtaking.has_a_job_waiting([usual(*JOB, changes=made)], in_order, left)
    polling = usual("worker db <SELECT FROM labels", "worker db DELETE FROM labels")
    assert overtaking.has_a_job_waiting([polling], in_order, left)


def test_a_queue_is_blocked_only_if_the_next_job_changes_nothing():
    without, with_it = seen(*JOB), seen(*JOB, changes=label("red", "2"))
    places = overtaking.places_of_the_next_job(without, Usual(CONTEXT, [with_it]))
    assert overtaking.lacks_the_next_job(places, without, without)
    assert not overtaking.lacks_the_next_job(places, without, with_it)
    assert not overtaking.lacks_the_next_job(places, without, seen(*JOB, status="404"))


def test_a_job_that_could_not_be_held_is_not_cleared(monkeypatch):
    job, pair = usual(*JOB, changes=label("red")), mock.Mock()
    pair.first.usual, pair.first.name, pair.sent = job, "POST /", [SimpleNamespace(request=pair.first)]
    monkeypatch.setattr(late_jobs, "points_of", lambda *_, **__: job.writes[1:2])
    steps = late_jobs._overtake(SimpleNamespace(scope=SimpleNamespace(parts=()), writes=()), pair)
    next(steps)
    steps.send(job)
    (gap,) = steps.send(replace(seen(*JOB), hit=False)).gaps
    assert (gap.request, gap.kinds) == ("POST /", ("race",))


def record(**calls):
    return Diagnosis(system="", front="", requests=(), parts=(), run=None, calls=Calls(**calls), quick=True)


def test_the_answer_says_what_stops_and_how_far_retries_multiply():
    refusals = Refusal("GET /a", "prices", "fails", 9, 1), Refusal("GET /b", "prices", "answers", 3, 1)
    assert [*service_sentences(record(refusals=refusals), full=False)] == [
        "While prices refuses, GET /a fails; GET /b still answers. "
        "With retries, one GET /a calls it 9 times instead of 1."
    ]


def test_an_older_baseline_has_not_looked_for_these_findings():
    finding = Finding(kind="lost", part="", fault=KILLED, call="any", evidence="", repeat="", advice="")
    assert predates(record(), finding)
    assert not predates(record(not_made=(LATE_JOBS,)), finding)
    assert not predates(record(), replace(finding, fault=LOST_REQUEST))


def test_a_sequence_has_the_writes_of_several_programs_as_text():
    lines = "web depot PUT /<b>", "depot db SELECT FROM holds", "depot db INSERT INTO holds"
    observed = seen(*lines, status="503")
    calls = replace(observed.calls[0], struck=True), *observed.calls[1:]
    observed = replace(observed, aims=(Aim(calls[0].call, LATE),), calls=calls)
    hops = sequence_of(SimpleNamespace(usual=usual(*lines)), observed)
    assert hops == (
        Hop("", "web", "POST /"),
        Hop("web", "depot", "PUT /<b>", "arrives late"),
        Hop("depot", "db", "INSERT INTO holds"),
        Hop("web", "", "503"),
    )
    assert "PUT /&lt;b&gt;: arrives late" in sequence_diagram(hops).svg
    assert not sequence_of(SimpleNamespace(usual=usual(*lines)), seen("web db INSERT INTO holds"))


def test_outside_hosts_and_mail_are_refused_unless_they_are_ignored():
    calls = "web pay.example POST /charges", "web post send mail", "web SQLite UPDATE a"
    assert chosen(REFUSED, *calls) == ["web POST /charges", "web send mail"]
    ignoring = Usual(replace(CONTEXT, ignored=("pay.example", "post")), [seen(*calls)] * 2)
    assert not calls_for(REFUSED, ignoring)
    assert not chosen(LATE, "web post send mail", "post db INSERT INTO mails")


def test_a_message_is_refused_although_no_worker_was_seen_to_take_it():
    assert chosen(REFUSED, "web db INSERT INTO orders", "web redis PUBLISH jobs") == ["web PUBLISH jobs"]


def test_a_kill_stands_for_its_whole_transaction_and_skips_reads():
    job = "SELECT FROM labels", "BEGIN", "UPDATE labels", "UPDATE stock", "COMMIT"
    killed = chosen(KILLED, *JOB[:2], *(f"worker db {name}" for name in job))
    assert [name for name in killed if "labels" in name] == []
    assert "worker UPDATE stock" in killed


@pytest.mark.parametrize(("way", "is_erased"), [(KILLED, True), (LOST_REQUEST, False)])
def test_older_rows_that_vanish_with_a_kill_are_erased(way, is_erased):
    made = label("red", "2", before=None)
    left = seen(*JOB[:2], "worker db INSERT INTO labels", changes=made + label(None))
    storing = usual(*JOB[:2], "worker db INSERT INTO labels", changes=made)
    found = judge(storing, replace(left, aims=(Aim(left.calls[-1].call, way),)))
    assert any(item.state == "erased" for item in found.wrong) == is_erased


@pytest.mark.parametrize(
    ("struck", "status", "effect"),
    [((1, 1), "503", ("fails", 2)), ((1, 1), "200", ("answers", 2)), ((1, 0), "200", ("waits", 1))],
)
def test_a_page_that_outlasts_a_refusal_does_not_count_as_answering(struck, status, effect):
    observed = seen(*["web depot GET /bikes"] * 2, status=status)
    calls = tuple(replace(timed, struck=bool(one)) for timed, one in zip(observed.calls, struck))
    page = SimpleNamespace(name="GET /", calls=[calls[0].call])
    refusal = refused_reads._refusal(
        page, replace(observed, calls=calls, aims=(Aim(calls[0].call, REFUSED),))
    )
    assert (refusal.effect, refusal.attempts) == effect


def test_a_refusal_that_was_not_carried_out_says_nothing(monkeypatch):
    monkeypatch.setattr(refused_reads, "Scenario", mock.Mock())
    steps = refused_reads._refuse(mock.Mock(), mock.Mock(), mock.Mock())
    next(steps)
    with pytest.raises(StopIteration, match="NotApplicable"):
        steps.send(replace(seen(), hit=False))


def test_a_service_that_stores_nothing_is_not_made_late():
    assert not chosen(LATE, "web depot POST /quotes")


def test_only_a_restart_is_excused_after_a_refusal():
    hold, failed = "web depot PUT /holds/*", seen(status="503")
    aims = (Aim(seen(hold).calls[0].call, REFUSED),)
    assert judge(usual(hold), replace(failed, aims=aims, recovery=Recovery("none"))).outcome == "stuck"
