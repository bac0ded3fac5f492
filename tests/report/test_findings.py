"""How the findings of a saved diagnosis are shown, and when they count as repaired.

The record is a quick run of an application that checks a seat in Redis, takes it, and then counts it."""

import gzip
import json
import re
import subprocess
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest
from msgspec.structs import replace

import polyarch as pa
from polyarch.api.saving import in_a_script, parts_of
from polyarch.diagnosis.checks.repairs import is_gone, repaired
from polyarch.diagnosis.checks.writes.calls import overlaps
from polyarch.diagnosis.checks.writes.calls.pairs import Pair
from polyarch.diagnosis.checks.writes.calls.rows import changed_rows
from polyarch.diagnosis.checks.writes.kinds import races
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.checks.writes.results import _distinct
from polyarch.diagnosis.copy.scenario import Send
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.record import ChangedRow, Diagnosis, Location, Reached
from polyarch.diagnosis.oracle.call_records import Gap
from polyarch.diagnosis.oracle.call_records import Tested as Counted
from polyarch.diagnosis.oracle.usual.facts import facts_of
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.journeys.exploring.submitting import refusal
from polyarch.report.own_system.closing import closing
from polyarch.report.own_system.findings import also_seen, by_cause
from polyarch.report.own_system.for_ci import junit_xml
from polyarch.report.own_system.sarif import sarif_json
from polyarch.report.own_system.writes import gap_sentences, requests_grid

FOUND = msgspec.json.decode(
    gzip.decompress(Path(__file__).with_name("seats.json.gz").read_bytes()), type=Diagnosis
)
RACE, PARTIAL, DOWN, _ = FOUND.findings
CLEAN = replace(FOUND, findings=())


@pytest.fixture(autouse=True)
def _narrow(monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")


def with_gap(found, kind):
    return replace(found, calls=found.calls.with_gaps([Gap(RACE.request, (kind,), "It is hidden.")]))


def test_the_answer_begins_with_the_lines_and_ends_briefly():
    lines = with_gap(FOUND, "lost").text().splitlines()
    assert lines[0] == "race  A double click succeeds twice   POST /seats/{unique}"
    assert lines[1].split() == ["app.py:5", "book", "first", "EXISTS", "seat:*"]
    assert max(map(len, lines)) <= 80
    assert not any("━" in line for line in lines)
    assert (
        with_gap(FOUND, "lost").text(full=True).count("It is hidden.") == lines.count("? It is hidden.") == 1
    )
    assert len([*closing(replace(FOUND, interrupted=True, undecided=("a", "b", "c"), baseline="old"))]) == 3


def test_the_same_story_in_one_route_is_one_finding():
    again = replace(PARTIAL, request=f"{PARTIAL.request} (2)")
    text = replace(FOUND, only_writes=True, findings=(PARTIAL, again)).text()
    assert text.count(PARTIAL.title) == 1
    assert f"The same happens in {again.request}." in " ".join(text.split())


def test_many_long_findings_and_gaps_fit_50_lines(monkeypatch):
    monkeypatch.setenv("COLUMNS", "100")
    long = tuple(f"word{n} " * 300 for n in range(30))
    findings = tuple(replace(RACE, request=text, evidence=text) for text in long)
    calls = FOUND.calls.with_gaps(Gap(RACE.request, ("lost",), text) for text in long)
    found = replace(FOUND, findings=findings, calls=calls, remarks=long, undecided=long, repaired=findings)
    assert len(found.text().splitlines()) <= 50


@pytest.mark.parametrize("words", [3, 30, 300])
def test_the_answer_of_break_fits_50_lines_however_large_the_application(words, monkeypatch):
    monkeypatch.setenv("COLUMNS", "100")
    names = [f"POST /{number}" for number in range(200)]
    texts = tuple(f"word{number} " * words for number in range(200))
    errors = [replace(RACE, request=n, other=n, evidence=t, call=n) for n, t in zip(names[160:], texts)]
    errors = [
        replace(e, story=tuple(replace(m, locations=(Location(e.request, 1),)) for m in e.story))
        for e in errors
    ]
    findings = *errors[:20], *(replace(error, severity="warning") for error in errors[20:])
    calls = replace(FOUND.calls, tested=tuple(Counted(name, 1, 1) for name in names), visited=())
    calls = calls.with_gaps(Gap(name, ("lost",), text) for name, text in zip(names[:50], texts))
    found = replace(FOUND, only_writes=True, findings=findings, calls=calls, remarks=texts, undecided=texts)
    lines = found.text().splitlines()
    assert len(lines) <= 50
    assert max(map(len, lines)) <= 100
    rows = [line for line in lines if line.startswith("POST /")]
    assert 4 <= len(rows) <= 10
    assert all("FOUND" in row for row in rows)
    assert f"more kinds of write ({20 - len(rows)} with FOUND, 20 with warn, 50 with ?)" in "\n".join(lines)
    assert sum(line.startswith("POST /") for line in found.text(full=True).splitlines()) >= 200


@pytest.mark.parametrize(
    ("cause", "warned"), [("not-atomic", ["partial"]), ("repeated-mail", ["twice"]), ("crash-at-call", [])]
)
def test_the_table_does_not_clear_what_a_risk_has_shown(cause, warned):
    risk = replace(PARTIAL, kind="risk", cause=cause, severity="warning")
    grid = requests_grid(replace(FOUND, findings=(risk,)))
    row = next(row for row in grid.rows if row[0] == risk.request)
    assert [kind for kind, cell in zip(grid.names[1:], row[1:]) if cell.text == "warn"] == warned


def test_a_long_finding_keeps_its_damage_and_whole_words():
    evidence = f"If {'something happens and ' * 40}so on, the stock does not fall."
    long = replace(RACE, evidence=evidence)
    others = [replace(long, request=f"POST /{'x' * 150}/{number}") for number in range(3)]
    said = " ".join(replace(FOUND, only_writes=True, findings=(long, *others)).text().split())
    before, after = re.search(r"If something.*? (\S+) … (\S+) .*the stock does not fall\.", said).groups()
    assert {before, after} <= {"something", "happens", "and"}


def test_a_form_that_only_fails_is_named_in_the_short_answer():
    missed = {"POST /new": refusal(SimpleNamespace(status=500), ""), "POST /a": "it was refused with 403"}
    found = replace(FOUND, only_writes=True, reached=Reached(tables={"seats": ()}, missed=missed))
    assert "The explorer got only a server error from POST /new." in " ".join(found.text().split())


def test_damage_to_what_users_entered_comes_before_a_history_that_a_page_shows():
    history = replace(PARTIAL, afterwards="Afterwards GET /history shows something else than usual.")
    account = replace(RACE, is_of_users_data=True)
    broken = replace(PARTIAL, request="POST /other", story=(), afterwards="Afterwards GET / answers 500.")
    groups = by_cause(replace(FOUND, only_writes=True, findings=(history, account, broken)))
    assert [group[0] for group in groups] == [broken, account, history]


def test_the_same_damage_by_the_same_statement_is_one_finding_in_any_request():
    first = replace(PARTIAL, damage=("missing change: users.seen in db",))
    others = [replace(first, request=f"POST /{name}") for name in "abcd"]
    (group,) = by_cause(replace(FOUND, only_writes=True, findings=(first, *others)))
    assert also_seen(group) == "The same happens in POST /a, POST /b and 2 other requests."
    other_damage = replace(others[0], damage=("missing change: users.name in db",))
    assert len(by_cause(replace(FOUND, only_writes=True, findings=(first, other_damage)))) == 2


def test_the_page_opens_with_the_table_and_escapes_and_masks_the_rest():
    text = "<i>password='Hunter2-secret'"
    story = tuple(replace(one, locations=(Location(text, 1, text, text),)) for one in RACE.story)
    race = replace(RACE, story=story, other=text, rows=(ChangedRow(text, text, text),))
    page = replace(FOUND, findings=(race,))._repr_html_().partition("</style>")[2]
    assert page.index('href="#finding-1">FOUND') < page.index('class="answer"') < page.index("timeline lanes")
    assert "race: wrong after an overlap" in page
    assert page.count(" open>") == 1
    assert "&lt;i&gt;password" in page
    assert "<i>" not in page
    assert "Hunter2" not in page


def test_rows_show_states_and_amounts_but_nothing_private():
    old = {"id": 7, "name": "Ada", "state": "open", "pin": 4711, "phone": 5551234567}
    new = old | {"state": "paid", "pin": 1234}
    changes = [Change("db", "users", "row", "7", json.dumps(old), json.dumps(new))]
    changes.append(Change("db", "copies", "row", "7", None, json.dumps(old)))
    assert changed_rows(changes, facts_of(changes, (), ())) == (
        ChangedRow("users", "state = open, pin = …", "state = paid, pin = …"),
        ChangedRow("copies", "no row", "id = 7, name = …, state = …, pin = …, phone = …"),
    )


def test_a_finding_is_gone_only_if_it_could_have_shown():
    for one in RACE, PARTIAL, DOWN:
        assert is_gone(one, CLEAN)
        assert not is_gone(one, FOUND)
        assert not is_gone(one, replace(CLEAN, calls=None, failures=()))
    assert not is_gone(replace(PARTIAL, call="another"), FOUND)
    assert not is_gone(PARTIAL, with_gap(CLEAN, "partial"))
    assert not is_gone(DOWN, replace(CLEAN, undecided=("why",)))
    assert is_gone(replace(DOWN, cause="fail-timeout"), FOUND), "the outage itself remains"


def test_a_narrower_run_names_no_repair_that_it_left_out():
    def gone(baseline=FOUND, **options):
        return repaired(CLEAN, Scope(baseline=baseline, **{"quick": True, "races": True} | options))

    assert gone() == (RACE, PARTIAL)
    assert gone(ways=()) == (RACE,)
    assert gone(parts=["web"]) == gone(replace(FOUND, quick=False)) == ()
    assert "Repaired: race in POST /seats/{unique}." in replace(CLEAN, repaired=gone()).text()


def test_fingerprints_stay_when_lines_move():
    def results(*findings):
        return json.loads(sarif_json(replace(FOUND, findings=findings), Path()))["runs"][0]["results"]

    race, partial = results(RACE, PARTIAL, replace(PARTIAL, fault="crash"))
    (moved,) = results(replace(RACE, locations=(Location("new.py", 9),)))
    assert race["partialFingerprints"] == moved["partialFingerprints"] != partial["partialFingerprints"]


def test_sarif_has_what_github_requires(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("app.py").write_bytes("\r\nsave('é')\r\n".encode())
    Path("link.py").symlink_to("app.py")
    findings = replace(RACE, locations=(Location("link.py", 2),)), replace(PARTIAL, locations=())
    (run,) = json.loads(sarif_json(replace(FOUND, findings=findings), Path()))["runs"]
    for rule in run["tool"]["driver"]["rules"]:
        assert all(rule[name]["text"] for name in ("shortDescription", "fullDescription", "help"))
    located, unlocated = (result["locations"][0]["physicalLocation"] for result in run["results"])
    assert located["artifactLocation"]["uri"] == "app.py"
    assert located["region"] == {"startLine": 2, "startColumn": 1, "endLine": 2, "endColumn": 10}
    assert unlocated["region"].keys() == located["region"].keys()
    first, second = (result["partialFingerprints"] for result in run["results"])
    assert first != second
    assert list(first) == ["polyarchFinding/v1"]


def test_not_even_a_finding_in_the_cache_holds_a_command(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    with pytest.raises(pa.BadUse, match="use the longer command"):
        pa.replay("down-web-123abc")
    saved = {
        "polyarch": "finding 1",
        "system": "Procfile",
        "on": "local",
        "kind": "down",
        "fault": "crash",
        "request": "",
    }
    (file := tmp_path / "polyarch/findings/down-web-123abc.json").parent.mkdir(parents=True)
    for changed in {"options": {"tests": "true"}}, {"system": "$ true"}:
        file.write_text(json.dumps(saved | changed))
        with pytest.raises(pa.BadUse, match=" must "):
            pa.replay("down-web-123abc")


def test_a_request_that_works_twice_without_any_fault_is_not_ok():
    found = replace(CLEAN, only_writes=True, calls=replace(CLEAN.calls, done_again=(RACE.request,)))
    assert f"{RACE.request} ok again ok ok" in " ".join(found.text().split())
    assert '! "again" marks' in found.text()


def test_one_line_that_races_in_two_requests_is_one_finding():
    def count(*findings):
        return len(by_cause(replace(FOUND, only_writes=True, findings=findings)))

    race = replace(RACE, rows=(ChangedRow("seats", "", ""),))
    other = replace(race, request="POST /other", other="POST /other")
    elsewhere = tuple(replace(one, locations=(Location("other.py", 1),)) for one in race.story)
    assert count(race, other) == count(PARTIAL, replace(PARTIAL, cause="user-retry")) == 1
    assert count(race, replace(other, story=elsewhere)) == count(race, replace(other, new=True)) == 2


def test_a_long_command_becomes_a_short_one_without_its_secret(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / ("long " * 20)))
    short = in_a_script("echo --tests 'a; $b' --password Hunter2-secret")
    assert len(short) <= 78
    assert "Hunter2" not in next(tmp_path.rglob("*.sh")).read_text()
    assert subprocess.run(short, shell=True).returncode == 3
    assert subprocess.check_output(f"{short} mine", shell=True) == b"--tests a; $b --password mine\n"


def test_a_finding_needs_no_long_command_to_be_saved():
    assert parts_of(replace(DOWN, repeat="")) == (DOWN.part,)
    assert parts_of(replace(DOWN, repeat="polyarch run --parts a,b -- app --parts c")) == ("a", "b")


def test_a_finding_with_only_a_headline_can_be_repeated():
    findings = tuple(
        replace(PARTIAL, request=f"POST /{name}", repeat=f"polyarch replay {name}", story=(), advice="")
        for name in "abcdefg"
    )
    text = replace(FOUND, only_writes=True, findings=findings).text()
    assert "  polyarch replay g\n" in text.partition("--full explains 4 more findings:")[2]


def test_a_numbered_request_is_explained():
    found = replace(CLEAN, only_writes=True)
    again = replace(found.calls.kinds_of_write[0], request=f"{RACE.request} (2)")
    assert "(2) is" not in found.text()
    assert "(2) is" in replace(found, calls=replace(found.calls, tested=(again,))).text()


@pytest.mark.parametrize("cause", ["race", "race-error"])
def test_one_race_of_a_request_does_not_clear_its_other_partners(cause):
    partners = "DELETE /seats/1", "DELETE /seats/2"
    shown = RACE, *(replace(RACE, other=name, cause=cause) for name in partners)
    notes = Notes(scope=Scope())
    for finding in shown:
        notes.add(overlaps.Caught(None, finding, FOUND.calls.races[0]))
    kept = _distinct(races.findings(notes, shown))
    found = replace(FOUND, only_writes=True, findings=kept)
    assert [found.verdict(name, "race") for name in partners] == ["found", "found"]
    assert [name for name in partners if name not in " ".join(found.text().split())] == []
    assert len(by_cause(found)) == (1 if cause == "race-error" else 2)


def undecided(*pairs):
    """The record after these races have ended without a verdict."""
    requests = {name: SimpleNamespace(name=name, person="") for pair in pairs for name in pair}
    writes = [one for name, one in requests.items() if not name.startswith("GET")]
    notes, gaps = Notes(scope=Scope(), writes=writes), []
    for first, second in pairs:
        gaps += overlaps.undecided(
            notes, Pair(requests[first], Send(requests[second])), "a wrong result did not repeat"
        )
    return replace(CLEAN, calls=CLEAN.calls.with_gaps(gaps))


def test_an_undecided_race_clears_neither_write_and_is_explained_once():
    found = undecided(("DELETE /seats/1", RACE.request))
    assert CLEAN.verdict(RACE.request, "race") == "ok"
    assert found.verdict(RACE.request, "race") == found.verdict("DELETE /seats/1", "race") == "open"
    assert gap_sentences(found) == [found.calls.gaps[0].reason]


def test_a_doubt_about_a_longer_path_does_not_stand_for_a_shorter_one():
    found = undecided(("POST /orders/1/pay", "GET /"), ("POST /orders", "GET /"))
    assert [gap.request for gap in found.calls.gaps] == ["POST /orders/1/pay", "POST /orders"]


@pytest.mark.parametrize(("fail_on", "code"), [("error", 0), ("warning", 1)])
@pytest.mark.parametrize("new", [None, True])
def test_a_warning_fails_only_a_strict_run(fail_on, code, new):
    warning = replace(RACE, severity="warning", new=new)
    found = replace(FOUND, findings=(warning,), is_gate=not new, only_writes=True, fail_on=fail_on)
    found = replace(found, expected=(), run=replace(found.run, verdicts=()))
    assert found.exit_code == code
    assert ("<failure" in junit_xml(found)) == bool(code)
    assert found.text().count("app.py:5 book  first   EXISTS") == 1  # nothing is worse, so it is explained
    assert found.text().count(RACE.title) == 1
    assert json.loads(sarif_json(found, Path()))["runs"][0]["results"][0]["level"] == "warning"
