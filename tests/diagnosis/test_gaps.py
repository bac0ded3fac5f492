"""Each reason to withhold ``ok`` reaches the record."""

import asyncio
import contextlib
import itertools
from unittest import mock

import pytest
from msgspec.structs import replace
from paper_system import PaperSystem

from polyarch.diagnosis.checks.writes import results
from polyarch.diagnosis.checks.writes.calls.pairs import twice
from polyarch.diagnosis.checks.writes.kinds import faults, old_pages, races, repeats, retries, swaps
from polyarch.diagnosis.copy.controls import Controls
from polyarch.diagnosis.copy.observing.sqlite_calls import Holding
from polyarch.diagnosis.copy.recording import selection
from polyarch.diagnosis.copy.scenario import Send, Trace
from polyarch.diagnosis.copy.sqlite_holds import SqliteHolds
from polyarch.diagnosis.engine.queue import Engine
from polyarch.diagnosis.findings.record import Diagnosis
from polyarch.diagnosis.oracle.aims import SQLITE, Call
from polyarch.diagnosis.oracle.checkers.loads import LoadChecker
from polyarch.diagnosis.oracle.observation import Answer, Http, Observation, Recovery, Timed
from polyarch.diagnosis.oracle.usual.facts import Place
from polyarch.diagnosis.outages.runner.learning import Learner
from polyarch.diagnosis.outages.totals import _gaps_under_load, writes_of_visits
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.requests.visits import Script

PAY = "POST /bill"


def pay(system, path, fields):
    return 409 if system.table("payments") else system.write("payments", cents=700)


def shown(serve=pay, **context):
    system = PaperSystem(serve, **context)
    return system, system.show(PAY)


def reasons(system, request=PAY):
    return " ".join(gap.reason for gap in system.record.calls.gaps if gap.request == request)


def altering(system, change, times=99):
    """Alter the first observations for which ``change(plan, seen)`` gives other fields."""
    run, counter = system.copy.health.run, itertools.count()

    async def altered(plan, **options):
        trace = await run(plan, **options)
        fields = change(plan, trace.seen)
        return (
            trace._replace(seen=replace(trace.seen, **fields)) if fields and next(counter) < times else trace
        )

    system.copy.health.run = altered
    return system


def with_a_row(seen, table="payments", **more):
    return {"changes": (*seen.changes, Change("db", table, "row", "2", None, '{"cents": 700}', **more))}


@pytest.mark.parametrize(
    ("kind", "change", "times", "reason"),
    [
        (faults, lambda _: {"hit": False}, 9, "could not be found again"),
        (faults, with_a_row, 1, "twice once, but not when repeated"),
        (races, lambda _: {"hit": False}, 9, "could not be found again"),
        (races, lambda _: {"caveat": "it is blind"}, 1, f"runs during {PAY}: it is blind"),
        (races, with_a_row, 1, "a wrong result did not repeat"),
        (races, lambda seen: with_a_row(seen, "elsewhere"), 9, "may be intended"),
    ],
)
def test_an_experiment_without_a_clear_outcome(kind, change, times, reason):
    system = altering(shown()[0], lambda plan, seen: plan.aims and change(seen), times)
    assert reason in reasons(system.test(kind.KIND))


def test_a_repeat_that_doubles_its_work_only_once():
    system = altering(shown(once=(PAY,))[0], lambda _, seen: with_a_row(seen), 1)
    assert "but not each time" in reasons(system.test(repeats.KIND))


def test_a_serial_order_that_cannot_be_observed_clears_neither_request():
    system, write = shown(lambda system, *_: [system.write(table, cents=7) for table in "ab"])
    other = system.show("POST /tip")
    order = Send(write), Send(other)
    altering(system, lambda plan, _: plan.in_a_row == order and not plan.aims and {"gap": "db is away"})
    system.plan(races.KIND).breadth.writes.remove(other)  # only the experiments of the first request
    system.engine, system.results._writes = Engine(), [write]
    system.results.engine = system.engine
    system.engine.plan(system.breadth.experiments())
    system.breadth.writes.append(other)
    system.run()
    assert "db is away" in reasons(system, other.name)
    assert not any(plan.aims and plan.in_a_row == order for plan in system.scenarios)


@pytest.mark.parametrize(
    ("kind", "reason"),
    [(races, "no longer works"), (repeats, "before it was repeated"), (retries, "its retry")],
)
def test_a_request_that_stops_working_after_its_faults(kind, reason):
    system, write = shown()

    def stop_working(experiment):
        if experiment.kind == faults.KIND.name:
            write.untested = "it is broken"

    system.plan(faults.KIND, kind.KIND).engine.after = stop_working
    system.run()
    assert reason in reasons(system)


def test_a_fault_that_strikes_before_the_login_is_refused():
    system, write = shown()

    def refuse(system, *_):
        with contextlib.suppress(ConnectionError):
            pay(system, "", {})
        system.rows.clear()
        return 401

    system.serve = refuse
    assert "was refused (401) without any fault" in reasons(system.test(faults.KIND))
    assert not write.works


def test_the_calls_that_a_quick_run_leaves_out_after_a_wedge():
    system, _ = shown(lambda system, *_: [system.write(table, cents=7) for table in "ab"])
    altering(system, lambda plan, _: {"recovery": Recovery("restart")})
    assert "left out its others" in reasons(system.test(faults.KIND))


def test_a_stock_whose_last_item_is_out_of_reach():
    system = PaperSystem(
        lambda system, *_: system.write("stock", "1", left=system.table("stock")[0]["left"] - 1)
    )
    system.rows["stock", "1"] = {"left": 500}
    system.show(PAY)
    assert "No edge was reached" in reasons(system.test(races.KIND))


def test_a_page_of_offers_that_fails():
    system = PaperSystem(lambda system, path, _: ["A1"] if path == "/" else system.write("seats", seat="A1"))
    system.show("GET /")
    system.show(PAY, {"seat": "A1"})
    assert "old page" not in reasons(system.test(old_pages.KIND))
    assert "old page" in reasons(altering(system, lambda *_: {"pages": ()}).test(old_pages.KIND))


def test_an_event_that_cannot_be_made_to_come_early(monkeypatch):
    system, _ = shown(lambda system, path, _: system.write("bills", "1", state=path))
    system.show("POST /webhook", {"state": "paid"})
    monkeypatch.setattr(swaps, "_after_its_partner", lambda *_: Call(PAY, "web", "db", "UPDATE others"))
    assert "could not be found again" in reasons(system.test(swaps.KIND))


@pytest.mark.parametrize(
    "reason", ["cannot be held while it writes", "no SQLite transaction could be matched"]
)
def test_rows_that_no_call_has_written(reason):
    system, write = shown()
    system.observer.sqlite.obstacles = {}
    write.note(replace(write.seen, changes=(Change("web", "bills", "row", "1", None, '{"cents": 7}'),)))
    system.plan().breadth.begun.append(write)
    assert reason in reasons(system)


def test_a_poller_that_never_found_work():
    system, _ = shown(idle=(("clerk", "db", "SELECT FROM payments"),))
    system.observer.services["clerk-0"] = "clerk"
    assert "never found work" in reasons(system.test())


def test_a_worker_that_doubles_its_calls_by_itself():
    system, write = shown()
    job = Timed(Call(PAY, "clerk", "db", "delivery"), 2, 2, asked=False)
    charges = [Timed(Call(PAY, "clerk", "bank", "POST /", n), 3, 3, http=Http("same")) for n in (1, 2)]
    write.note(replace(write.seen, calls=(*write.seen.calls, job, *charges)))
    system.plan().breadth.begun.append(write)
    assert "sends the same POST / 2 times" in reasons(system)


def test_what_was_shown_but_not_tested():
    system, write = shown()
    system.test().copy.recorder.unwatched = 1
    system.copy.writes = [write]
    system.results.ignored, system.results.playing.problems = (), lambda: {"POST /step": "it gets 409"}
    refused = system.show("POST /visit")
    refused.script = Script(steps=())
    write.remembered.add(Place("db", "thumbnails"))
    gaps = {gap.request for gap in system.record.calls.gaps}
    assert gaps == {PAY, "POST /step", "POST /visit", "later requests"}


def test_the_writes_of_a_load_that_could_not_be_learned():
    learner = Learner(shown()[0].observer, has_workers=False)
    learner.failed["POST /visit"] = "it never succeeds"
    learner.rare.append(Call("POST /rare", "web", "db", "UPDATE prizes"))
    assert [gap.request for gap in writes_of_visits(learner)[1]] == ["POST /visit", "POST /rare"]


def test_a_write_whose_rows_could_not_be_read():
    system, write = shown()
    write.note(replace(write.seen, calls=(), changes=(), gap="db is away"))
    assert f"{PAY} was not tested: db is away" in reasons(system.test())


def test_more_kinds_of_write_than_a_run_takes(monkeypatch):
    monkeypatch.setattr(selection, "MOST_KINDS", 0)
    assert "kinds of write are tested in one run" in reasons(shown()[0].test())


@pytest.mark.parametrize(
    ("serve", "reason"),
    [
        (lambda *asked: pay(*asked) or 409, "it gets 409 instead of 200"),
        (lambda system, *_: system.write("others", n=1), "payments gains no row"),
    ],
)
def test_a_write_that_does_something_else_after_a_rewind(serve, reason):
    system, write = shown()
    system.serve = serve
    controls = Controls(system.copy.health, [write])
    asyncio.run(controls.climb(write))
    assert reason in write.untested


@pytest.mark.parametrize(("doubt", "reason"), [("its totals are off", "totals are off"), ("", "between the")])
def test_a_write_that_has_met_only_an_outage(doubt, reason):
    _, write = shown(lambda system, *_: [system.write(table, cents=7) for table in "ab"])
    [gap] = _gaps_under_load(mock.Mock(doubt=lambda *_: doubt), write)
    assert reason in gap.reason


@pytest.mark.parametrize(
    ("hold", "answer", "caveat"),
    [
        ("first-lock", ("accepted", "200"), "does not wait"),
        ("write-lock", ("error", "500"), "background write"),
    ],
)
def test_a_race_that_sqlite_has_spoiled(hold, answer, caveat):
    race = twice(shown()[1]).with_race(Call(PAY, "web", SQLITE, "UPDATE bills"))
    samples = mock.AsyncMock()
    samples.health.run.return_value = Trace(Observation(answers=(Answer(PAY, *answer),)))
    holds = SqliteHolds(samples)
    holds._control = mock.AsyncMock(return_value=Holding(hold))
    assert caveat in asyncio.run(holds.run(race, is_confirmation=False)).caveat


def test_a_run_that_ends_before_any_experiment_is_undecided(monkeypatch):
    system, _ = shown()
    system.plan().engine.deadline = 0.0
    found = system.run().results
    found.invariants.recorded = lambda record: record
    found.playing.shown = []
    bare = Diagnosis(system="", front="", requests=(), parts=(), run=None)
    monkeypatch.setattr(results, "record_of_the_journey", lambda *_: bare)
    assert found.record().undecided == (f"the time limit left {PAY} without any experiment", results.NO_WRITE)


def test_a_file_that_changed_beside_a_request_costs_no_restart_and_stays_open():
    system, write = shown(lambda *_: None)
    write.note(replace(write.seen, changes=(Change("web", "/data/queue.bin", "file", "", '"a"', '"b"'),)))
    system.test(has_controls=True)
    assert system.restarts == 0
    assert "only once" in reasons(system)


@pytest.mark.parametrize(
    ("ways", "is_open"), [(["crash", "power"], False), (["power"], True), (["pause", "crash"], True)]
)
def test_what_a_power_cut_loses_does_not_undo_the_totals_of_a_kill(ways, is_open):
    first, last = (mock.Mock(gap="", outage=mock.Mock(way=way, loss=None)) for way in (ways[0], ways[-1]))
    last.gap, last.outage.loss = "a store has lost data", "a key is gone"
    checker = LoadChecker(None, [first, last][-len(ways) :])
    checker.breaches = lambda _: []
    usual = mock.Mock(**{"effect.patterns": []})
    assert bool(checker.doubt(usual, range(len(ways)))) == is_open
