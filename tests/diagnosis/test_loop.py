"""A cell is ``ok`` only if its experiments ran and were judged."""

import asyncio
import contextlib
import itertools
from functools import partial
from unittest import mock

import pytest
from msgspec.structs import replace
from paper_system import PaperSystem

from polyarch.diagnosis.checks.writes.calls.pairs import twice
from polyarch.diagnosis.checks.writes.kind import Inquiry, all_kinds
from polyarch.diagnosis.checks.writes.kinds import faults, races, repeats
from polyarch.diagnosis.copy.scenario import Run, Trace
from polyarch.diagnosis.engine import driver
from polyarch.diagnosis.engine.experiment import Finished
from polyarch.diagnosis.engine.ledger import not_fully_tested
from polyarch.diagnosis.engine.steps import Confirm
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.report.own_system.writes import kinds_sentences

PAY, UNKNOWN = "POST /bill", "open open open open"


def pay(system, path, fields):
    if system.table("payments"):
        return 409
    return system.write("payments", cents=700)


def shown(serve=pay):
    system = PaperSystem(serve)
    system.show(PAY)
    return system


def kind_with(steps):
    return races.KIND._replace(
        name="new", inquiries=lambda notes, write: [Inquiry(write, partial(steps, write))]
    )


def test_a_sound_write_is_cleared_and_its_undisturbed_runs_are_shared():
    system = shown().test()
    assert system.row(PAY) == "ok ok ok ok"
    assert system.scenarios.count(twice(system.journey.shown[0])) == 2  # a retry needs two samples
    assert kinds_sentences(system.record) == [
        "Experiments made: lost replies, refusals, retries, repeats, races."
    ]


@pytest.mark.parametrize("left_out", range(6))
def test_any_experiment_that_is_left_out_withholds_an_ok(left_out):
    system = shown().plan()
    advance, numbers = system.engine._advance, itertools.count()
    system.engine._advance = lambda *job: next(numbers) == left_out or advance(*job)
    assert "open" in system.run().row(PAY)


def test_the_time_limit_ends_an_inquiry_and_leaves_the_run_undecided():
    system = shown().plan()
    system.engine.deadline = 0.0
    system.run()
    assert (system.scenarios, system.row(PAY)) == ([], UNKNOWN)
    assert "the time limit was reached" in system.record.calls.gaps[0].reason
    assert [*system.results._why_cut_short()] == [f"the time limit left {PAY} without any experiment"]


def test_a_service_that_the_seal_keeps_down_leaves_the_run_undecided():
    system = shown().test()
    system.observer.stopped.stranded = "web did not start again"
    assert [*system.results._why_cut_short()] == ["web did not start again"]


def test_a_page_that_meets_the_seal_is_not_blamed_on_the_experiment():
    system = shown(lambda *_: None)
    page = system.show("GET /rates")
    system.serve, system.observer.stopped_gap = lambda *_: 500, mock.AsyncMock(return_value="it was kept out")
    assert system.go_on([page]) == Observation()


def test_a_wait_that_the_time_limit_cuts_short_gives_neither_a_finding_nor_an_ok(monkeypatch):
    monkeypatch.setattr(driver, "time", mock.Mock(monotonic=(clock := mock.Mock(return_value=0.0))))
    system = shown(lambda system, *_: [system.write(table, cents=7) for table in "ab"])
    perform = system.copy.sender.perform

    async def slowly(scenario, **options):
        if len(system.scenarios) == 2:  # the fault, its control, and now its repetition
            clock.return_value = 100.0
            system.copy.settler.deadline = 0.0
        return await perform(scenario, **options)

    system.copy.sender.perform = slowly
    system.plan().engine.deadline = 1.0
    assert (system.run().row(PAY), len(system.scenarios)) == (UNKNOWN, 3)


def test_a_kind_that_forgets_its_judgement_clears_nothing():
    def steps(write):
        yield from Run(twice(write))

    assert shown().test(*all_kinds(), kind_with(steps)).row(PAY) == "open ok ok ok"


@pytest.mark.parametrize("flaw", [{"gap": "db could not be read"}, {"caveat": "it is blind"}, {"hit": False}])
def test_a_kind_that_overlooks_a_flawed_observation_clears_nothing(flaw):
    system = shown()

    def steps(write):
        with mock.patch.object(system.copy, "run", return_value=Trace(replace(write.seen, **flaw))):
            yield from Run(twice(write))
        return Finished()

    assert system.test(*all_kinds(), kind_with(steps)).row(PAY) == "open ok ok ok"


def test_a_judgement_without_an_observation_clears_nothing(monkeypatch):
    def steps(notes, write):
        yield from ()
        return Finished()

    monkeypatch.setattr(repeats, "_send_twice", steps)
    assert shown().test().row(PAY) == "ok open ok ok"


def test_a_wrong_result_that_does_not_repeat_stays_open():
    def steps(write):
        yield Confirm(
            twice(write), lambda seen: (step for step in ()), [not_fully_tested(PAY, ("race",), "?")]
        )
        return Finished()

    assert shown().test(*all_kinds(), kind_with(steps)).row(PAY) == "open ok ok ok"


def test_nothing_is_sent_after_a_failed_rewind():
    system = shown()
    system.observer.changes.rewind = mock.AsyncMock(return_value={"db": "a table was dropped"})
    assert (system.test().row(PAY), system.scenarios) == (UNKNOWN, [])


def test_an_unsafe_request_is_sent_neither_in_a_plan_nor_on_the_way():
    system = shown()
    write, system.serve = system.journey.shown[0], mock.Mock(return_value=200)
    write.is_unsafe = True
    asyncio.run(system.copy.sender.repeat(write))
    with pytest.raises(AssertionError, match="must not be sent again"):
        asyncio.run(system.copy.run(twice(write)))
    assert not system.serve.called


def with_a_token(lifetime, refusal):
    """Each request takes a second."""

    def serve(system, path, fields):
        if path == "/login":
            return {"token": f"valid-until-{system.now + lifetime:05.0f}"}
        if int(fields["authorization"][-5:]) < system.now:
            return refusal
        return system.write("payments", cents=700)

    system = PaperSystem(serve, once=(PAY,))
    system.show(PAY, authorization=system.show("POST /login").response.body.decode().split('"')[3])
    return system


@pytest.mark.parametrize("refusal", [401, 403, 302, {"errors": [{"message": "expired"}]}])
@pytest.mark.parametrize("left", [0, 1], ids=["before the repeat", "within the repeat"])
def test_an_expired_token_is_renewed_without_a_restart(refusal, left):
    system = with_a_token(100, refusal)
    system.now = 101 - left
    assert system.test(repeats.KIND).record.verdict(PAY, "twice") == "found"
    assert system.restarts == 0


def test_a_request_that_ends_its_own_session_gets_a_new_one_each_time():
    def serve(system, path, fields):
        if path == "/login":
            return system.memory.update(session=True)
        return pay(system, path, fields) if system.memory.pop("session", False) else 401

    system = PaperSystem(serve)
    system.show("POST /login")
    system.show(PAY)
    assert system.test().row(PAY) == "ok ok ok ok"


def test_a_request_that_stays_refused_has_tested_nothing():
    system = shown()
    system.serve = lambda *_: 401
    assert system.test().row(PAY) == UNKNOWN


@pytest.mark.parametrize("wedging", ["e", "f"])
def test_the_fault_that_wedges_a_system_is_blamed(wedging):
    def serve(system, path, fields):
        if system.memory:
            return 503
        before = dict(system.rows)
        for table in "abcdef":
            try:
                system.write(table, cents=1)
            except ConnectionError:
                system.rows, system.memory = before, {"lock": 1} if table == wedging else {}
                raise
        return None

    record = shown(serve).test(faults.KIND).record
    [finding] = record.findings
    assert any("stops working after a failed call" in gap.reason for gap in record.calls.gaps)
    assert (finding.kind, finding.call) == ("stuck", f"{PAY}: web>db INSERT INTO {wedging}")


def test_only_the_first_of_several_calls_to_a_cache_is_struck():
    system = PaperSystem(lambda system, *_: [system.write(t, n=1) for t in "axyzbw"], ignored=tuple("wxyz"))
    write = system.show(PAY)
    system.plan()
    lost = [aim for aim in faults.aims(system.check.notes, write) if aim.way == "mute"]
    assert "".join(aim.call.name[-1] for aim in lost) == "axbw"


@pytest.mark.parametrize(
    ("later", "quick", "afterwards"),
    [
        ("GET /receipt", True, "Afterwards GET /receipt answers 500."),
        ("POST /receipt", False, "Afterwards POST /receipt answers 500."),
        ("GET /lines", False, ""),  # a clean rollback would change it too
    ],
)
def test_an_experiment_goes_on_with_the_journey(later, quick, afterwards):
    def serve(system, path, fields):
        lines = system.table("lines")
        pages = {"/receipt": 200 if lines else 500, "/lines": lines}
        return pages[path] if path in pages else [system.write(name, cents=7) for name in ("bills", "lines")]

    system = shown(serve)
    system.show(later)
    [finding] = system.test(faults.KIND, quick=quick, ways=["mute"]).record.findings
    assert (finding.kind, finding.afterwards) == ("partial", afterwards)


def test_after_a_success_the_first_page_that_differs_is_named():
    def serve(system, path, fields):
        if path != "/bill":
            return {"/clock": {"now": system.now}, "/lines": system.table("lines")}[path]
        with contextlib.suppress(ConnectionError):
            return [system.write(name, cents=7) for name in ("bills", "lines")]

    system = shown(serve)
    system.show("GET /clock")
    system.show("GET /lines")
    [finding] = system.test(faults.KIND, quick=False, ways=["mute"]).record.findings
    assert finding.afterwards == "Afterwards GET /lines shows something else than usual."


def test_a_wrong_substitute_does_not_make_a_later_step_fail():
    def serve(system, path, fields):
        if path == "/form":
            return {"csrf": system.memory.get("shown", "valid-token")}
        return None if fields["csrf"] == "valid-token" else 403

    system = PaperSystem(serve)
    later = [system.show("GET /form"), system.show("POST /save", {"csrf": "valid-token"})]
    system.memory["shown"] = "something-else"
    assert system.go_on(later).pages[1].status == 200


def test_a_quick_run_ends_a_request_between_a_file_and_its_row():
    def serve(system, path, fields):
        system.rows[f"/media/{len(system.rows)}.csv", ""] = {"size": 7}
        system.write("attachments", name="a.csv")

    record = shown(serve).test().record
    assert record.verdict(PAY, "partial") == "found"
    assert record.findings[0].advice.startswith("A transaction does not cover files")


def test_any_chosen_fault_comes_with_the_repeats():
    system = shown(lambda system, *_: system.write("posts", text="Hi"))
    assert system.test(quick=False, ways=["partition"]).record.verdict(PAY, "twice") == "again"
