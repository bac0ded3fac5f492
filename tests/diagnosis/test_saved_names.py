"""A finding keeps the name of its file, whatever else a run finds."""

from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from paper_system import PaperSystem

from polyarch.api.saving import with_saved_findings
from polyarch.diagnosis.findings.damage import BYPASSED
from polyarch.diagnosis.findings.record import Diagnosis, Finding
from polyarch.diagnosis.findings.saved import read_finding
from polyarch.own_systems.instruments.feeds.feed import Change

SEAT = Finding(
    kind="race", part="db", fault="race", cause="race", service="web", request="POST /seat",
    other="POST /seat", call="POST /seat: web>db INSERT INTO seats", evidence="", repeat="", advice="",
    damage=("a",),
)  # fmt: skip
LEAVE = replace(SEAT, other="DELETE /seat")
NAMESAKE = replace(SEAT, request="POST /7/seat", other="POST /7/seat")
TWICE = replace(SEAT, kind="twice", fault="mute", cause="retry", other="")


@pytest.fixture(params=["project", "cache"])
def commands(request, tmp_path, monkeypatch):
    """Each run begins in a fresh checkout, as in a CI."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    description = SimpleNamespace(root=str(tmp_path))
    system = SimpleNamespace(description=description, file="compose.yaml", front="", values={})
    question = SimpleNamespace(architecture=system, job=SimpleNamespace(values={}), runtime="local")

    def run(*findings, journey=()):
        for file in tmp_path.rglob("*.json"):
            file.unlink()
        found = Diagnosis(
            system="", front="", requests=(), parts=(), run=None, findings=findings,
            only_writes=request.param == "project",
        )  # fmt: skip
        return [
            finding.repeat
            for finding in with_saved_findings(
                found, question, journey, in_the_project=found.only_writes
            ).findings
        ]

    return run


def test_a_name_depends_on_no_other_finding(commands):
    findings = SEAT, LEAVE, NAMESAKE, TWICE, replace(TWICE, fault="partition")
    together = commands(*findings)
    assert len({*together}) == len(findings)
    assert commands(*findings[::-1]) == together[::-1]
    assert [commands(finding)[0] for finding in findings] == together


def test_a_name_outlasts_what_varies_between_runs(commands):
    held = replace(LEAVE, request=LEAVE.other, other=LEAVE.request, call="DELETE /seat: web>db COMMIT")
    varied = replace(held, damage=("a", "b"), severity="warning")
    assert commands(varied, journey=[{"ask": "GET /?nonce=2"}]) == commands(LEAVE)


def test_a_shared_file_remembers_the_bypassed_refusal(commands):
    bypass = replace(SEAT, damage=("b", BYPASSED))
    assert len({*commands(SEAT, bypass, replace(SEAT, damage=("c",)))}) == 1
    [file] = Path().rglob("*.json")
    assert read_finding(file, is_cached=True).damage == bypass.damage


def test_two_requests_with_one_plain_name_keep_their_own_files(commands):
    visit = replace(SEAT, request="POST /seat/{unique}", other="POST /seat/{unique}")
    assert len({*commands(SEAT, visit)}) == len([*Path().rglob("*.json")]) == 2


def test_a_random_key_without_a_digit_is_not_part_of_a_name():
    system = PaperSystem(lambda *_: None)
    made = system.show("POST /birds")
    rows = tuple(Change("db", "birds", "row", key, None, "{}") for key in ("tGswNspwcM", "sparrows"))
    made.note(replace(made.seen, changes=rows))
    names = [system.show(f"DELETE /birds/{part}").name for part in ("tGswNspwcM", "sparrows", "markAsSeen")]
    assert names == ["DELETE /birds/*", "DELETE /birds/sparrows", "DELETE /birds/markAsSeen"]
