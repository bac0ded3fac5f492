"""A time limit takes depth, and leaves no write untouched."""

from unittest import mock

import pytest
from paper_system import PaperSystem

from polyarch.diagnosis.checks.writes.results import in_the_journeys_order
from polyarch.diagnosis.copy.recording.selection import writes_of
from polyarch.diagnosis.engine import driver, queue
from polyarch.diagnosis.oracle.aims import RACE
from polyarch.diagnosis.oracle.call_records import Calls, Refusal


def long_writes(count, serve=None):
    """Each has several calls, and they share a row.  They were shown ten seconds apart."""

    def write(system, path, fields):
        system.write("totals", "1", seen=path)
        for table in "abc":
            system.write(f"{table}{path.strip('/')}", cents=7)

    system = PaperSystem(lambda *request: (serve and serve(*request)) or write(*request))
    for number in range(count):
        system.show(f"POST /{chr(ord('k') + number)}").began = 10.0 * number
    return system


def names_of(plans):
    return [plan.first.name for plan in plans]


def test_every_write_gets_a_fault_and_a_race_before_any_gets_a_second_fault():
    system = long_writes(5).test(has_controls=True)
    faults = [plan for plan in system.scenarios if plan.aims and plan.aims[0].way != RACE]
    second = next(plan for plan in faults if "totals" not in plan.aims[0].call.name)
    earlier = [plan for plan in system.scenarios[: system.scenarios.index(second)] if plan.aims]
    tried = {(plan.first.name, plan.aims[0].way == RACE) for plan in earlier}
    assert tried == {(step.name, is_a_race) for step in system.journey.shown for is_a_race in (False, True)}


def test_a_control_is_made_when_it_is_needed():
    system = long_writes(5).test(has_controls=True)
    first_fault = next(number for number, plan in enumerate(system.scenarios) if plan.aims)
    assert {*names_of(system.scenarios[:first_fault])} == {"POST /k"}


@pytest.fixture
def on_paper_time(monkeypatch):
    def use(system):
        clock = mock.Mock(monotonic=lambda: system.now)
        monkeypatch.setattr(driver, "time", clock)
        monkeypatch.setattr(queue, "time", clock)
        return system

    return use


def test_a_time_limit_leaves_the_cells_open_and_counts_what_was_made(on_paper_time):
    system = on_paper_time(long_writes(5)).plan()
    system.engine.after = lambda _: len(system.engine.ledger.judged()) == 15 and setattr(system, "now", 1e6)
    system.engine.deadline = 1e5
    calls = system.run().record.calls
    assert all(write.faults and write.races for write in calls.tested)
    assert {system.record.verdict(write.request, "lost") for write in calls.tested} == {"open"}
    assert "POST /o was not fully tested: the time limit was reached after 3 experiments." in calls.limits


def test_cells_pass_without_the_experiments_beyond_a_plain_break(on_paper_time):
    system = on_paper_time(PaperSystem(lambda s, *_: 409 if s.rows else s.write("bills", cents=7)))
    system.show("POST /bill")
    system.plan(quick=False).engine.deadline = 1e5

    def after(_):
        if all(experiment.is_extra for experiment in system.engine.untried):
            system.now = 1e6

    system.engine.after = after
    assert system.run().row("POST /bill") == "ok ok ok ok"
    assert any("Beyond those of a plain break, 0 of" in limit for limit in system.record.calls.limits)


def test_a_slow_series_gives_way_to_the_other_writes(on_paper_time):
    def hang(system, path, fields):
        if path == "/k" and system.aims and system.aims[0].way != RACE:
            system.now += 40

    system = on_paper_time(long_writes(3, hang)).test()
    first_of_the_last = names_of(system.scenarios).index("POST /m")
    slow = [plan for plan in system.scenarios[:first_of_the_last] if plan.aims and plan.aims[0].way != RACE]
    assert names_of(slow).count("POST /k") < names_of(slow).count("POST /l")
    assert system.record.verdict("POST /k", "partial") == "found"


def test_a_logout_in_the_journey_costs_no_restart():
    def serve(system, path, fields):
        if path in ("/login", "/logout"):
            return system.memory.update(session=path == "/login")
        if not system.memory.get("session"):
            return 401
        return 409 if system.table(path[1:]) else system.write(path[1:], cents=7)

    def restarts(count):
        system = PaperSystem(serve)
        for path in "login", *"abcdefgh"[:count], "logout":
            system.show(f"POST /{path}")
        system.test(has_controls=True)
        assert {system.row(f"POST /{path}") for path in "abcdefgh"[:count]} == {"ok ok ok ok"}
        return system.restarts

    assert restarts(8) == restarts(2) == 0


def test_faults_reach_the_calls_that_only_a_later_control_shows():
    system = long_writes(1).plan(has_controls=True)
    serve = system.serve

    def after(experiment):
        if experiment.key == "POST /k":  # as when another write has shown that the system works late
            system.serve = lambda *request: serve(*request) or system.write("mails", to="ada")
            system.copy.controls._objections.clear()

    system.engine.after = after
    system.run()
    assert any(aim.call.name == "INSERT INTO mails" for plan in system.scenarios for aim in plan.aims)


def test_requests_that_differ_only_in_a_name_in_their_path_are_one_kind():
    def serve(system, path, fields):
        if path == "/projects":
            return system.write("projects", name=fields["name"])
        return system.write("bills", cents=7)

    system = PaperSystem(serve)
    for name in "Demo", "Heron Island":
        system.show("POST /projects", {"name": name}, **{"content-type": "application/json"})
    for path in "/demo/add", "/heron-island/add", "/demo/import", "/elsewhere/add":
        system.show(f"POST {path}")
    assert [write.name for write in writes_of(system.journey)] == [
        "POST /projects",
        "POST /demo/add",
        "POST /demo/import",
        "POST /elsewhere/add",
    ]


def test_the_record_has_one_order_whichever_copy_was_first():
    system = long_writes(1)
    system.show("GET /page")
    refusals = [Refusal(name, "stock", "fails", 1, 1) for name in ("GET /page", "POST /k")]
    for found in refusals, refusals[::-1]:
        ordered = in_the_journeys_order(Calls(refusals=tuple(found)), system.journey.shown)
        assert [*ordered.refusals] == refusals
