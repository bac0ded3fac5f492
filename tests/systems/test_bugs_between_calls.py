"""Each bug between two calls is found, and its correct twin raises no alarm."""

from __future__ import annotations

import json
import shlex
import shutil
from pathlib import Path

import msgspec
import pytest

import polyarch as pa
from polyarch.diagnosis.checks.writes.kinds import faults
from polyarch.diagnosis.findings.request_names import without_number

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("without_lines"), pytest.mark.slow]

PROJECT = Path(__file__).with_name("projects") / "calls"
BUGS = json.loads((PROJECT / "bugs.json").read_text())


@pytest.fixture(autouse=True)
def _no_slow_workers(monkeypatch):
    """These programs have no backoffs or timers to wait for.  The benchmark keeps the usual patience."""
    monkeypatch.setattr("polyarch.diagnosis.outages.runner.learning._WORKERS", 0.5)


@pytest.fixture
def diagnosed(namespaces, tmp_path, monkeypatch):
    """One system serves all bugs.  Each gets only the fault that shows it, on the link that has it."""
    every = faults.aims

    def is_aimed(aim):
        _, way, call = BUGS[aim.call.request.split("/")[1]]
        return aim.way == way and call.startswith(f"{aim.call.caller}>{aim.call.callee}")

    def run(sound):
        monkeypatch.setenv("SOUND", sound)
        monkeypatch.setattr(faults, "aims", lambda *asked: [aim for aim in every(*asked) if is_aimed(aim)])
        file = shutil.copytree(PROJECT, tmp_path / "calls") / "compose.yaml"
        ask = [f"POST /{bug}/{{unique}}" for bug in BUGS]
        return pa.run(
            file,
            on="local",
            ask=ask,
            call="POST /: every>aimed call",
            fault_kinds="mute,partition,pause,crash",
        )

    monkeypatch.setattr(
        faults, "_is_wanted", lambda notes, request, aim: aim.way in request.calls[aim.call].ways
    )
    return run


def kind_of(finding):
    """Half-done work that the user's retry completes is only a risk."""
    return "partial" if "The user's retry completes it." in finding.evidence else finding.kind


def test_each_bug_is_found_at_its_call(diagnosed):
    found = diagnosed("")
    assert {(kind_of(one), one.fault, without_number(one.call)) for one in found.findings} == {
        (kind, way, f"POST /{bug}/{{unique}}: {call}") for bug, (kind, way, call) in BUGS.items()
    }
    said = " ".join(one.evidence for one in found.findings)
    assert "credit rises by 10 instead of 5" in said
    assert "account:ada falls by 5, while account:bob does not rise" in said
    assert "the key lock in redis stays without an expiry" in said


def test_the_twins_raise_no_alarm(diagnosed):
    found = diagnosed("1")
    assert not found.findings
    assert len({without_number(request.request) for request in found.calls.requests}) == len(BUGS)
    for request in found.calls.requests:
        outcomes = {one.outcome for call in request.calls for one in call.struck}
        assert set() < outcomes <= {"nothing", "once"}, request


@pytest.mark.further
def test_an_unsent_message_and_a_crash_count_although_the_stores_are_in_order(namespaces, monkeypatch):
    monkeypatch.setattr("polyarch.diagnosis.outages.diagnose.Examiner.experiments", lambda self: [])
    ask = [f"POST /{name}/{{unique}}" for name in ("notify", "notify_again", "uncaught")]
    found = pa.run(PROJECT / "compose.yaml", on="local", ask=ask, parts="redis", fault_kinds="partition")
    unsent, crash = (one for one in found.findings if one.cause != "half-repeat")
    assert (unsent.kind, unsent.request, crash.kind, crash.request) == ("partial", ask[0], "stuck", ask[2])
    assert "redis never gets the message (PUBLISH joined)" in unsent.evidence
    assert crash.evidence.endswith("web crashes, and nothing starts it again: Error: read ECONNRESET.")


@pytest.mark.further
def test_a_read_back_misses_an_expiring_key_and_a_baseline_compares_each_call(namespaces, tmp_path):
    folder = shutil.copytree(PROJECT, tmp_path / "calls")
    visit = [{"ask": "POST /ticket/{unique}", "read_back": "GET /ticket/{unique}"}]
    (folder / "polyarch.yaml").write_text(json.dumps({"visits": {"buy": visit}}))
    options = {"on": "local", "parts": "redis", "fault_kinds": "mute"}
    before = pa.run(folder / "compose.yaml", **options)
    repeat, finding = (one for one in before.findings if " (2): " in one.call)  # the first creates the stock
    assert "stock falls by 2 instead of 1. Both requests have the same id" in repeat.evidence
    assert finding.evidence.endswith("stock falls by 1, while the read-back does not find it.")
    assert before.calls.writes.words == "4 writes: 4 compared, 0 ignored, 0 not visible"
    (baseline := tmp_path / "baseline.json").write_bytes(msgspec.json.encode(before))
    (folder / "revenue").touch()
    after = pa.run(folder / "compose.yaml", baseline=baseline, **options)
    at_calls = [finding for finding in after.findings if " (2): " in finding.call]
    new = {(finding.kind, finding.call.split()[-1]): finding.new for finding in at_calls}
    assert new == {("twice", "revenue"): True, ("partial", "stock"): True}
    assert {*at_calls[0].damage} - {*repeat.damage} == {"surplus rise: revenue in redis"}
    assert after.exit_code == 1


@pytest.mark.further
def test_a_quick_run_stops_a_request_between_two_writes_although_the_first_is_retried(
    namespaces, monkeypatch
):
    monkeypatch.setattr("polyarch.diagnosis.outages.diagnose.Examiner.experiments", lambda self: [])
    found = pa.run(PROJECT / "compose.yaml", on="local", ask="POST /second_write/{unique}", quick=True)
    assert [(one.kind, one.call.split()[-1]) for one in found.findings] == [("risk", "receipts")]
    assert "The user's retry completes it." in found.findings[0].evidence


@pytest.mark.parametrize(
    ("ask", "key", "unchecked"), [("commit_then_publish", "order", True), ("redelivery", "sent", False)]
)
@pytest.mark.further
def test_a_read_back_speaks_for_a_worker_only_if_it_needs_it(
    namespaces, tmp_path, monkeypatch, ask, key, unchecked
):
    monkeypatch.setenv("SOUND", "1")  # otherwise a kill may meet the worker's bug by chance
    monkeypatch.setattr(faults, "aims", lambda *_: [])
    folder = shutil.copytree(PROJECT, tmp_path / "calls")
    visit = [{"ask": f"POST /{ask}/{{unique}}", "read_back": f"GET /{key}/{{unique}}"}]
    (folder / "polyarch.yaml").write_text(json.dumps({"visits": {"buy": visit}}))
    found = pa.run(folder / "compose.yaml", on="local", parts="worker", quick=True)
    assert (found.exit_code, found.workers_unchecked) == (0, unchecked)
    assert ("work unchecked" in found.text()) == unchecked


@pytest.mark.further
def test_a_lock_that_expires_after_a_day_is_no_better_than_one_that_stays(namespaces):
    ask = "POST /lock_for_a_day/{unique}"
    found = pa.run(
        PROJECT / "compose.yaml", on="local", ask=ask, call=f"{ask}: web>redis SADD seats", fault_kinds="mute"
    )
    assert [one.kind for one in found.findings] == ["stuck"]
    assert "the key lock in redis stays for more than a minute" in found.findings[0].evidence


@pytest.mark.further
def test_a_program_that_erases_its_data_at_its_start_is_named(namespaces, tmp_path):
    folder = shutil.copytree(PROJECT, tmp_path / "calls")
    (folder / "erase").touch()
    ask = "POST /charges/{unique}"
    found = pa.run(folder / "compose.yaml", on="local", ask=ask, parts="web", fault_kinds="crash")
    (erased,) = (one for one in found.findings if one.cause == "erased-at-start")
    assert (erased.kind, found.exit_code) == ("lost", 1)
    assert "earlier data is gone: web sends FLUSHALL to redis when it starts" in erased.evidence


@pytest.mark.further
def test_a_saved_pair_of_faults_strikes_a_call_and_its_retry(namespaces, tmp_path, monkeypatch):
    monkeypatch.setattr("polyarch.api.stores._RUNS", 1)
    ask = "POST /retried_counter/{unique}"
    fault = {"process": "redis-0", "way": "mute", "start": 0, "seconds": 0}
    saved = {
        "polyarch": "system check 1", "promise": "no-duplicates", "headline": "", "seed": 0, "rate": 5,
        "faults": [{**fault, "call": f"{ask}: web>redis INCRBY credit{n}"} for n in ("", " #2")],
        "on": "local",
    }  # fmt: skip
    (file := tmp_path / "saved.json").write_text(json.dumps(saved))
    found = pa.replay(file, PROJECT / "compose.yaml", ask=ask)
    assert (found.exit_code, found.broke) == (1, 1)
    assert "the user sees an error, but the work is done twice" in found.violation.finding.evidence
    assert "done twice" in found.report(tmp_path / "page").read_text()


def test_an_invariant_fails_the_run_although_its_data_is_ignored(namespaces, tmp_path):
    folder = shutil.copytree(PROJECT, tmp_path / "calls")
    get = "$(redis-cli -p $POLYARCH_PORT_REDIS get account:{})".format
    invariants = {"balanced": f"test {get('ada')} = -{get('bob')}", "easy": "true", "absent": "./none"}
    invariants["no script"] = "sh none.sh"
    settings = {"ask": "POST /two_commits/1", "ignore": ["account:*"], "invariants": invariants}
    (folder / "polyarch.yaml").write_text(json.dumps(settings))
    call = "POST /two_commits/1: web>redis INCRBY account:bob"
    found = pa.run(folder / "compose.yaml", on="local", call=call, fault_kinds="mute,partition")
    (finding,) = found.findings
    assert (found.exit_code, finding.cause, finding.fault, found.failures) == (
        1,
        "invariant",
        "partition",
        (),
    )
    assert shlex.split(finding.command).count(call) == 1
    assert [one.holds for one in found.run.verdicts if "invariant" in one.name] == [False, True, None, None]


@pytest.mark.further
def test_a_large_table_sqlite_and_a_retry_are_seen_live(namespaces, tmp_path, monkeypatch):
    monkeypatch.setattr("polyarch.diagnosis.outages.diagnose.Examiner.experiments", lambda self: [])
    folder = shutil.copytree(PROJECT.with_name("effects"), tmp_path / "effects")
    bugs = json.loads((folder / "bugs.json").read_text())
    visits = {name: bugs[name][1] for name in ("large_table", "sqlite", "late_key")}
    (folder / "polyarch.yaml").write_text(json.dumps({"visits": visits, "ignore": ["journal", "jurnal"]}))
    found = pa.run(folder / "compose.yaml", on="local", fault_kinds="mute")
    assert {(one.request.split("/")[1], kind_of(one)) for one in found.findings} == {
        (n, bugs[n][0]) for n in visits
    }
    assert [one.split()[2] for one in found.remarks if "matches nothing" in one] == ["'jurnal'"]
    assert found.exit_code == 1


def test_a_load_with_a_fault_is_judged_by_its_totals(namespaces):
    found = pa.run(
        PROJECT / "compose.yaml", on="local", ask="POST /retried_counter/1", faults="mute:redis@0.5-1.5",
        duration=2, rate=10, expect=["twice=0", "lost=0"],
    )  # fmt: skip
    (broken,) = (one for one in found.verdicts if one.broken)
    assert found.exit_code == 1
    assert {one.target: one.met for one in found.targets[1:]} == {
        "findings.twice=0": False,
        "findings.lost=0": None,  # in one counter, repeated work may hide lost work
    }
    assert broken.detail.endswith(f"instead of {5 * found.operations.attempted}")


@pytest.mark.further
def test_copies_share_the_experiments_and_give_one_record(namespaces):
    ask = "POST /ticket/{unique} => GET /ticket/{unique}"
    found = pa.run(PROJECT / "compose.yaml", on="local", ask=ask, fault_kinds="crash", workers=2)
    assert found.copies == 2
    assert [card.role for card in found.failures] == ["web", "bank", "worker", "redis"]
    assert {card.role for card in found.failures if card.stopped} == {"web", "redis"}
    assert (found.undecided, found.writes_lost) == ((), 0)


@pytest.mark.further
def test_each_value_of_a_list_that_leads_to_other_writes_is_broken(namespaces, monkeypatch):
    monkeypatch.setattr("polyarch.diagnosis.outages.diagnose.Examiner.experiments", lambda self: [])
    ask = "POST /by_method/{visa,amex,wallet,giro,cash}"
    found = pa.run(PROJECT / "compose.yaml", on="local", ask=ask, fault_kinds="mute", workers=1)
    calls = {(one.kind, without_number(one.call)) for one in found.findings}
    assert calls == {("twice", f"{ask}: web>redis INCRBY credit")}
    assert {write.calls[0].call.name for write in found.calls.requests} > {"INCRBY credit"}


def test_work_that_a_program_does_well_after_its_answer_belongs_to_the_request(namespaces, monkeypatch):
    monkeypatch.undo()  # this program does have a timer
    monkeypatch.setattr("polyarch.diagnosis.outages.diagnose.Examiner.experiments", lambda self: [])
    ask = "POST /after_the_answer/{unique}"
    found = pa.run(PROJECT / "without-worker.yaml", on="local", ask=ask, fault_kinds="mute", workers=1)
    assert [(one.kind, one.call) for one in found.findings] == [("twice", f"{ask}: web>redis INCRBY credit")]
