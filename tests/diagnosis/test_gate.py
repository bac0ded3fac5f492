"""Exit code 0 means that everything shown was judged, and that nothing harmful was found."""

import gzip
import json
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest
import yaml
from msgspec.structs import replace

from polyarch.core import Verdict
from polyarch.diagnosis.capacity import setups
from polyarch.diagnosis.checks.journey_record import _dropped
from polyarch.diagnosis.copy.recording.playing import failures_among
from polyarch.diagnosis.findings.gate import gated, without_ignored_gaps
from polyarch.diagnosis.findings.record import Diagnosis, Moved
from polyarch.diagnosis.oracle.call_records import Gap
from polyarch.diagnosis.outages.joining import joined
from polyarch.experiment.results.targets import Judged
from polyarch.report.own_system.for_ci import junit_xml, markdown
from polyarch.report.own_system.sarif import sarif_json

SEATS = Path(__file__).parents[1] / "report/seats.json.gz"
SAVED = msgspec.json.decode(gzip.decompress(SEATS.read_bytes()), type=Diagnosis)
RACE, PARTIAL, DOWN, _ = SAVED.findings
CLEAN = replace(SAVED, findings=(), expected=(), sentences=(), run=replace(SAVED.run, targets=()))
MET = Judged("findings.twice=0", True, 0.0)


def with_gap(kind, reason="It is hidden."):
    return replace(CLEAN, calls=CLEAN.calls.with_gaps([Gap(RACE.request, (kind,), reason)]))


def with_row(*gaps):
    row = Moved(name="replicas", works="unknown", because=gaps[0], gaps=gaps)
    return replace(CLEAN, only_writes=True, moves=(row,), undecided=(f"replicas: {gaps[0]}",))


def said(found):
    return " ".join(found.text().split())


def invocation(found):
    return json.loads(sarif_json(found, Path()))["runs"][0]["invocations"][0]


OPEN = {
    RACE.request: with_gap("lost"),
    "replicas": with_row("races of POST /a have no verdict"),
    "GET /home": replace(CLEAN, dropped={"GET /home": "step 2 of the journey gets 500"}),
    "worker": replace(CLEAN, unreached=("worker",)),
}


@pytest.fixture(autouse=True)
def _narrow(monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")


@pytest.mark.parametrize("kind", ["lost", "twice", "race", "partial", "stuck"])
@pytest.mark.parametrize("expected", [(), (MET,)])
def test_an_error_fails_whatever_the_targets(kind, expected):
    found = gated(replace(CLEAN, findings=(replace(DOWN, kind=kind),), expected=expected), ())
    assert found.exit_code == 1
    assert said(found).endswith("because of 1 error. Repair it, or accept it in a baseline.")
    assert "<failure" in junit_xml(found)


def test_the_mere_effect_of_an_outage_is_no_error():
    found = gated(replace(CLEAN, findings=(DOWN,)), ())
    assert found.exit_code == 0
    assert said(found).endswith("The exit code is 0 because no finding is an error.")


@pytest.mark.parametrize(("known", "code"), [((RACE,), 0), ((PARTIAL,), 1), ((), 1)])
def test_an_error_fails_even_if_the_baseline_never_looked_for_it(known, code):
    found = replace(CLEAN, findings=(replace(RACE, new=None),), baseline="old.json")
    assert gated(found, (), replace(CLEAN, findings=known)).exit_code == code


def test_another_error_fails_the_replay_of_a_repaired_finding():
    found = gated(replace(CLEAN, findings=(PARTIAL,), expected=(MET,), is_replay=True), ())
    assert found.exit_code == 1
    assert said(found).endswith("no longer shows. The exit code is 1 because of 1 other error. Repair it.")


@pytest.mark.parametrize("name", OPEN)
def test_an_open_question_gives_3_and_the_entry_that_accepts_it(name):
    found = gated(OPEN[name], ["page_views"])
    assert (found.exit_code, invocation(found)["executionSuccessful"]) == (3, False)
    assert "The exit code is 3" in markdown(found)
    entries = yaml.safe_load(found.text().splitlines()[-1])["ignore"]
    assert entries == [f"? {name}"]
    accepted = gated(OPEN[name], entries)
    assert (accepted.exit_code, invocation(accepted)["executionSuccessful"]) == (0, True)
    assert said(accepted).endswith(f"you have accepted the open questions of {name}.")
    assert gated(OPEN[name], [name]).exit_code == 0


@pytest.mark.parametrize("name", OPEN)
@pytest.mark.parametrize("known", OPEN)
def test_a_baseline_accepts_only_its_own_open_questions(name, known):
    assert gated(OPEN[name], (), OPEN[known]).exit_code == (0 if name == known else 3)


def test_a_baseline_accepts_no_other_column_or_reason():
    assert gated(with_gap("race"), (), with_gap("lost")).exit_code == 3
    assert gated(with_row("a", "b"), (), with_row("a")).exit_code == 3


@pytest.mark.parametrize(
    "old",
    [
        {"remarks": ("mailer, worker are untested: no request or message reached them",)},
        {"parts": (replace(CLEAN.parts[0], name="worker", exercised=False),)},
    ],
)
def test_the_baseline_of_an_earlier_release_accepts_its_unreached_worker(old):
    assert gated(OPEN["worker"], (), replace(CLEAN, **old)).exit_code == 0


def test_only_a_baseline_from_before_the_table_of_writes_accepts_all_its_cells():
    without_calls = replace(CLEAN, calls=None)
    assert gated(with_gap("lost"), (), without_calls).exit_code == 3
    assert gated(with_gap("lost"), (), replace(without_calls, examined={})).exit_code == 0


@pytest.mark.parametrize(("loads", "code"), [(0, 3), (1, 0)])
def test_a_broken_worker_needs_a_look_at_its_work(loads, code):
    proof = replace(CLEAN.proof, indirect={CLEAN.failures[0].role: "queue"})
    found = replace(CLEAN, proof=proof, workers_unchecked=True, calls=replace(CLEAN.calls, loads=loads))
    assert gated(found, ()).exit_code == code


def test_a_lack_of_time_is_neither_offered_nor_accepted_by_a_baseline():
    late = with_gap("lost", "It was not fully tested: the time limit was reached.")
    found = gated(late, (), late)
    assert found.exit_code == 3
    assert said(found).endswith("Raise --time-limit.")


def test_no_entry_is_offered_if_it_would_not_suffice():
    found = gated(replace(OPEN["worker"], undecided=("your tests failed",)), ())
    assert "ignore:" not in found.text()


def test_an_accepted_question_hides_no_error_and_leaves_no_target_open():
    entries = [f"? {RACE.request}"]
    assert gated(replace(with_gap("lost"), findings=(RACE,)), entries).exit_code == 1
    assert not without_ignored_gaps(with_gap("lost").calls, entries).unknown("lost")


def test_a_program_is_reached_by_either_the_journey_or_the_load():
    load = replace(CLEAN, unreached=("mailer", "worker"))
    assert joined(load, replace(CLEAN, unreached=("admin", "worker"))).unreached == ("worker",)


def test_a_step_that_fails_without_a_fault_is_dropped():
    def step(name, status):
        answers = [SimpleNamespace(accepted=status < 400)]
        return SimpleNamespace(
            name=name,
            person="",
            is_read=name.startswith("GET"),
            response=SimpleNamespace(status=status),
            seen=SimpleNamespace(answers=answers),
        )

    shown = [step("GET /home", 404), step("POST /pay", 500), step("POST /login", 403)]
    played = [SimpleNamespace(shown=shown[0], problem="gets 404", is_a_login=False, has_written=False)]
    lab = SimpleNamespace(
        playing=SimpleNamespace(failures=lambda: failures_among(played)), journey=SimpleNamespace(shown=shown)
    )
    assert dict(_dropped(lab, ())) == {
        "GET /home": "step 1 of the journey gets 404",
        "POST /pay": "it gets 500 even without a fault",
    }


def test_a_target_that_is_met_does_not_decide_a_load_on_an_own_system():
    unknown = Verdict("no request is half done", None, "its store is hidden", undecided=True)
    run = replace(CLEAN.run, targets=(Judged("p99<1s", True, 3.0),))
    assert run.exit_code == 0
    assert replace(run, verdicts=(*run.verdicts, unknown)).exit_code == 3


@pytest.mark.parametrize(("ignored", "is_open"), [((), True), (["? replicas"], False)])
def test_a_question_mark_keeps_a_comparison_of_setups_from_passing(ignored, is_open):
    assert setups._with_open_questions("replicas", gated(OPEN["replicas"], ignored)).is_open == is_open
