"""Only evidence makes a finding a warning, and a baseline accepts only the damage that it has."""

import contextlib
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from paper_system import PaperSystem

from polyarch.diagnosis.checks.repairs import has_lost_its_check
from polyarch.diagnosis.checks.writes.kinds import faults, races, repeats
from polyarch.diagnosis.findings.baseline import is_new
from polyarch.diagnosis.findings.damage import BYPASSED, merged_by
from polyarch.diagnosis.findings.lines import Sources
from polyarch.diagnosis.findings.record import ChangedRow, Diagnosis, Finding
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.call_records import Calls, Unguarded
from polyarch.diagnosis.oracle.observation import Timed
from polyarch.runtimes.links.protocols.names import MAIL

POST = "POST /letters"


def broken(serve, *later):
    system = PaperSystem(serve)
    system.show(POST, {"town": "Bergen"})
    for line in later:
        system.show(line)
    return system.test(faults.KIND)


def with_a_resent_row(**cells):
    def serve(system, path, fields):
        if path == "/extras":
            system.write("extras", what="more")
            return {"id": len(system.table("extras"))}
        if path == "/only":
            return 500 if system.table("extras")[1:] else {}
        if path != "/letters":
            return {"count": len(system.table(path.removeprefix("/count/")))}
        try:
            system.write("extras", **cells)
        except ConnectionError:
            system.write("extras", **cells)
        return system.write("letters", **fields)

    return serve


@pytest.mark.parametrize(
    ("cells", "later", "severity", "afterwards"),
    [
        ({"what": "sent"}, ["GET /count/letters"], "warning", ""),
        ({"what": "sent"}, ["GET /count/letters", "POST /extras"], "warning", ""),
        ({"what": "sent"}, [], "error", ""),
        ({"cents": 700}, ["GET /count/letters"], "error", ""),
        ({"to": "Bergen"}, ["GET /count/letters"], "error", ""),
        ({"what": "sent"}, ["GET /count/extras"], "error", "shows something else than usual."),
        ({"cents": 700}, ["PUT /only"], "error", "answers 500."),
    ],
)
def test_later_pages_excuse_only_a_row_beside_the_work(cells, later, severity, afterwards):
    found = broken(with_a_resent_row(**cells), *later).record.findings
    [finding] = (finding for finding in found if finding.kind == "twice")
    assert finding.severity == severity
    assert finding.afterwards == (afterwards and f"Afterwards {later[0]} {afterwards}")
    assert ("set ignore" in finding.advice) == (not afterwards)
    assert finding.surplus_words == (("count=2",) if "shows" in afterwards else ())


@pytest.mark.parametrize(("refused", "severity"), [([POST], "warning"), ([], "error")])
def test_an_allowance_is_what_a_refused_request_spends_too(refused, severity):
    def serve(system, path, fields):
        if path != "/letters":
            return {"count": len(system.table("letters"))}
        system.write("buckets", "1", rest=system.rows["buckets", "1"]["rest"] - 1)
        return system.write("letters", "1", **fields) if fields else 422

    system = PaperSystem(serve)
    system.rows["buckets", "1"] = {"rest": 9}
    system.show(POST, {"town": "Bergen"})
    for line in *refused, "GET /":
        system.show(line)
    assert [finding.severity for finding in system.test(faults.KIND).record.findings] == [severity]


@pytest.mark.parametrize(("cells", "verdict"), [({"level": 40}, "ok"), ({"cents": -700}, "open")])
def test_a_logged_error_is_no_work_but_a_refund_may_be(cells, verdict):
    def serve(system, path, fields):
        with contextlib.suppress(ConnectionError):
            return system.write("letters", cents=700)
        system.write("others", **cells)
        return 500

    assert broken(serve).record.verdict(POST, "partial") == verdict


@pytest.mark.parametrize(("surplus", "causes"), [([1], []), ([1] * 9, ["repeated-mail"])])
def test_a_further_mail_counts_only_if_it_repeats(surplus, causes):
    def serve(system, path, fields):
        late = surplus.pop() if system.aims and surplus else 0
        for number in range(1, 2 + late):
            system.calls.append(Timed(Call("", "web", "post", MAIL, number), 0, 0))
        return system.write("letters", **fields)

    system = PaperSystem(serve)
    system.show(POST, {"town": "Bergen"})
    findings = system.test(faults.KIND, parts=["db"]).record.findings
    assert [finding.cause for finding in findings if finding.fault == "mute"] == causes


def test_a_repeat_that_the_baseline_refused_must_not_succeed():
    def record(has_check, baseline=None):
        system = PaperSystem(
            lambda system, *_: 409 if has_check and system.rows else system.write("letters", town="Bergen")
        )
        system.show(POST)
        return system.test(faults.KIND, repeats.KIND, baseline=baseline).record

    assert record(False, record(True)).verdict(POST, "twice") == "found"
    assert record(False, record(False)).verdict(POST, "twice") == "again"


RACE = Finding(
    kind="race", part="db", fault="race", cause="race", service="web", request=POST, other=POST,
    call=f"{POST}: web>db INSERT INTO a", evidence="", repeat="", advice="", damage=("a", BYPASSED),
)  # fmt: skip


def having(*findings, **more):
    return Diagnosis(system="", front="", requests=(), parts=(), run=None, findings=findings, **more)


@pytest.mark.parametrize(
    ("then", "now", "new"),
    [
        ({}, {"call": "another", "damage": ("a",)}, False),
        ({}, {"severity": "warning"}, False),
        ({"other": "PUT /b"}, {"request": "PUT /b"}, False),
        ({}, {"damage": ("a", "b")}, True),
        ({}, {"service": "worker"}, True),
        ({}, {"other": "PUT /b"}, True),
        ({"severity": "warning"}, {}, True),
        ({"damage": (), "rows": (ChangedRow("a", "", ""),)}, {"rows": (ChangedRow("a", "", ""),)}, False),
        ({"damage": (), "rows": (ChangedRow("a", "", ""),)}, {"rows": (ChangedRow("b", "", ""),)}, True),
    ],
)
def test_any_other_damage_is_new(then, now, new):
    assert is_new(replace(RACE, **now), False, having(replace(RACE, **then))) is new


def test_a_finding_keeps_the_damage_of_those_for_which_it_stands():
    others = replace(RACE, damage=("b",)), replace(RACE, damage=("c",), severity="warning")
    merged = merged_by(lambda finding: finding.request, [RACE, *others])
    assert [finding.damage for finding in merged] == [("a", BYPASSED, "b"), ("c",)]


@pytest.mark.parametrize(("doubled", "is_lost"), [(("a",), True), ((), False)])
def test_a_deleted_check_is_no_repair_but_idempotence_is(doubled, is_lost):
    later = having(calls=Calls(unguarded=(Unguarded(POST, POST, doubled),)))
    assert has_lost_its_check(RACE, later) is is_lost


def test_code_may_lie_above_the_compose_file(tmp_path):
    (tmp_path / "app.py").touch()
    (tmp_path / "deploy").mkdir()
    built = SimpleNamespace(what="", volumes=(), container={"build": {"context": ".."}})
    assert Sources(str(tmp_path / "deploy"), [built]).has_hooked_code


@pytest.mark.parametrize(("page", "is_offered"), [("/about", True), ("/reads", False), ("/shows", False)])
def test_a_doubt_never_offers_to_ignore_what_a_page_shows(page, is_offered):
    def serve(system, path, fields):
        if path == "/reads":
            system.calls.append(Timed(Call("", "web", "db", "SELECT FROM letters", 1), 0, 0))
        if path != "/letters":
            return {"letters": system.table("letters") if path == "/shows" else []}
        system.write("letters", "1", state="new", **fields)
        try:
            return system.write("stamps", cents=700)
        except ConnectionError:
            system.write("letters", "1", state="returned", **fields)
            system.write("refunds", cents=-700)
            return 500

    calls = broken(serve, f"GET {page}").record.calls
    assert any("letters" in entry for gap in calls.gaps for entry in gap.ignore) is is_offered
    assert ("set ignore" in " ".join(calls.limits)) is is_offered
    assert calls.unjudged == (POST,)


@pytest.mark.parametrize(
    ("people", "cookie", "is_wedged", "severity"),
    [
        ("aa", {"cookie": "session=1"}, False, "warning"),
        ("aa", {"cookie": "session=1"}, True, "error"),
        ("ab", {"cookie": "session=1"}, False, "error"),
        ("aa", {}, False, "error"),
    ],
)
def test_a_conflict_between_one_persons_requests_is_a_warning_if_the_retry_works(
    people, cookie, is_wedged, severity
):
    def serve(system, path, fields):
        before = dict(system.rows)
        system.write("drafts", "1", **{**system.rows["drafts", "1"], path[1:]: "set"})
        system.write("drafts", "2", **{**system.rows["drafts", "2"], path[1:]: "set"})
        plan = system.scenarios[-1] if system.scenarios else None
        if plan is None or not plan.aims or plan.requests[0] is plan.requests[1]:
            return {}
        if system.calls[-1].struck or system.calls[-2].struck or (is_wedged and not system.aims):
            system.rows = before
            return 500
        return {}

    system = PaperSystem(serve)
    system.rows = {("drafts", key): {"title": "", "body": ""} for key in "12"}
    for person, line in zip(people, ("PUT /title", "PUT /body")):
        system.show(line, **cookie).person = person
    found = system.test(races.KIND).record.findings
    assert {(finding.cause, finding.severity) for finding in found} == {("race-error", severity)}


@pytest.mark.parametrize(
    ("table", "cells", "page", "severity"),
    [
        ("remarks", {}, "/about", "warning"),
        ("remarks", {}, "/remarks", "error"),
        ("remarks", {"cents": 700}, "/about", "error"),
        ("letters", {}, "/about", "error"),
    ],
)
def test_a_row_that_outlives_its_deleted_owner_is_a_leftover(table, cells, page, severity):
    def serve(system, path, fields):
        if path == page:
            return {"rows": system.table(path[1:])}
        if ("letters", "1") not in system.rows:
            return 404
        system.write("letters", "1", last=path)
        if path == "/remark":
            system.write(table, "9", **fields, **cells)
        else:  # in an overlap, the other's row comes too late to be deleted
            system.write(table, "8")  # the statement that deletes them
            is_overlap = any(call.struck for call in system.calls)
            system.rows = {key: row for key, row in system.rows.items() if is_overlap and key[1] == "9"}
        return {}

    system = PaperSystem(serve)
    system.rows["letters", "1"] = {"last": ""}
    system.show("POST /remark", {"text": "Urgent"})
    system.show("DELETE /letter")
    system.show(f"GET {page}")
    found = system.test(races.KIND).record.findings
    assert [finding.severity for finding in found if finding.request == "POST /remark"] == [severity]


@pytest.mark.parametrize(("page_notes_it", "severity"), [(True, "warning"), (False, "error")])
def test_a_time_that_the_next_request_sets_again_is_only_a_warning(page_notes_it, severity):
    def serve(system, path, fields):
        if path == "/letters" or page_notes_it:
            with contextlib.suppress(ConnectionError):
                system.write("members", "1", seen=f"2027-01-01 10:00:{system.now % 60:02.0f}")
        if path == "/letters":
            system.write("letters", town="Bergen")
        return system.table("letters")

    system = PaperSystem(serve)
    system.rows["members", "1"] = {"seen": None}
    system.show("POST /letters", {"town": "Bergen"})
    system.show("GET /pile")
    findings = system.test(faults.KIND, quick=False, ways=["partition"]).record.findings
    assert [finding.severity for finding in findings if "members" in finding.call] == [severity]
