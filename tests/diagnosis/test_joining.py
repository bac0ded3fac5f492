"""The record of ``run``: outages under a load, and the experiments on single writes."""

import pytest
from msgspec.structs import replace
from paper_system import PaperSystem
from test_gate import CLEAN, RACE

from polyarch.core import Random, Verdict
from polyarch.diagnosis.copy.invariants import NO_FAULT
from polyarch.diagnosis.copy.recording.draws import draws, with_variants
from polyarch.diagnosis.copy.recording.selection import writes_of
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.call_records import CallResult, Calls, Gap, RequestCalls, Struck
from polyarch.diagnosis.outages.joining import NOTHING_APPLIES, joined, joined_calls
from polyarch.own_systems.requests.job import CONFIRMED, ONCE
from polyarch.own_systems.requests.visits import Script, label, scripts_of

VISIT = "POST /orders/{unique}"


def request(name, *statements, is_struck=False):
    struck = (Struck(fault="mute", outcome="once", confirmed=True),) if is_struck else ()
    calls = [
        CallResult(call=Call(name, "web", "db", s), begin_ms=0, end_ms=1, struck=struck) for s in statements
    ]
    return RequestCalls(request=name, calls=tuple(calls), effect={})


@pytest.mark.parametrize(
    ("write", "stays_open"),
    [
        (request("POST /orders/*", "INSERT INTO orders", "UPDATE stock", is_struck=True), False),
        (request("POST /orders/*", "INSERT INTO orders", "UPDATE stock"), True),
        (request("POST /orders/*", "INSERT INTO orders", is_struck=True), True),
        (request("POST /carts/*", "INSERT INTO orders", "UPDATE stock", is_struck=True), True),
    ],
    ids=["the same write", "no fault", "fewer writes", "another route"],
)
def test_only_faults_at_the_same_calls_close_the_gap_of_a_load(write, stays_open):
    visit = request(VISIT, "SELECT FROM users", "INSERT INTO orders", "UPDATE stock")
    load = Calls(requests=(visit,), loads=2).with_gaps([Gap(VISIT, ("partial",), "No fault was aimed.")])
    calls = joined_calls(load, Calls(requests=(write,)))
    assert (bool(calls.unknown("partial")), bool(calls.limits), calls.loads) == (stays_open, stays_open, 2)
    assert [row.request for row in calls.kinds_of_write] == ([VISIT] if stays_open else [])


def with_verdicts(*verdicts, **more):
    return replace(CLEAN, run=replace(CLEAN.run, verdicts=verdicts), **more)


@pytest.mark.parametrize(("kind", "holding"), [("lost", ONCE), ("twice", CONFIRMED)])
def test_a_clean_audit_does_not_clear_what_a_single_write_has_shown(kind, holding):
    load = with_verdicts(Verdict(CONFIRMED, True), Verdict(ONCE, True))
    found = joined(load, with_verdicts(findings=(replace(RACE, kind=kind, call="any"),)))
    assert [verdict.name for verdict in found.run.verdicts if verdict.holds] == [holding]


@pytest.mark.parametrize("experiments", [0, 1])
def test_faults_at_calls_count_when_no_whole_part_was_broken(experiments):
    load = with_verdicts(Verdict("invariant", None, NO_FAULT), undecided=(NOTHING_APPLIES,))
    tested = Verdict("invariant", True) if experiments else Verdict("invariant", None, NO_FAULT)
    found = joined(load, with_verdicts(tested, calls=Calls(experiments=experiments)))
    assert (found.run.verdicts, bool(found.undecided)) == ((tested,), not experiments)


def test_each_value_of_a_list_is_drawn_under_the_name_of_its_step():
    (script,) = scripts_of("POST /pay/{visa,amex,cash} n={1-900}", ".")
    requests = [draw.steps[0].request for draw in draws(script, Random(0))]
    assert [request.target for request in requests[:3]] == ["/pay/visa", "/pay/amex", "/pay/cash"]
    assert {*map(label, requests)} == {label(script.steps[0].request)}
    assert len({request.body for request in requests}) > 8


def test_a_visit_repeats_a_write_to_its_own_object_with_other_values():
    (script,) = scripts_of("PUT /notes/{unique} size={1-900}", ".")
    first, second = with_variants(script, Random(0)).visit(Random(0), "journey")
    assert first.arguments[1] == second.arguments[1]
    assert first.arguments[3] != second.arguments[3]


def test_a_draw_is_a_further_kind_of_write_only_if_it_writes_something_new():
    system = PaperSystem(lambda system, path, fields: [system.write(table, n=1) for table in fields["to"]])
    for tables in "ab", "a", "ac", "c":
        step = system.show("POST /pay", {"to": tables})
        step.script, step.is_a_draw = Script(steps=()), step.at > 0
    assert [write.at for write in writes_of(system.journey)] == [0, 2]


@pytest.mark.parametrize(("seconds", "kinds"), [(2.0, [0]), (0.5, [0, 1])], ids=["late", "awaited"])
def test_a_pollers_work_makes_no_further_kind_of_a_visits_step(seconds, kinds):
    system = PaperSystem(lambda system, path, fields: [system.write(table, n=1) for table in fields["to"]])
    for tables in "a", "ab":
        step = system.show("POST /orders", {"to": tables})
        step.script = Script(steps=())
    own, further = step.seen.calls
    step.note(replace(step.seen, calls=(own, replace(further, begin=seconds, end=seconds))))
    assert [write.at for write in writes_of(system.journey)] == kinds
