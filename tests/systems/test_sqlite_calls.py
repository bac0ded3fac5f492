"""The transactions of SQLite get races and faults."""

import shutil
from pathlib import Path

import pytest

import polyarch as pa

pytestmark = [pytest.mark.systems, pytest.mark.slow, pytest.mark.usefixtures("namespaces", "without_lines")]


@pytest.fixture
def project(tmp_path):
    return shutil.copytree(Path(__file__).with_name("projects") / "sqlite", tmp_path / "sqlite")


def test_a_deferred_transaction_is_raced_and_a_second_commit_fails(project):
    found = pa.break_(project, on="local", tests=f"python3 {project}/use.py careless")
    assert {(one.kind, one.call) for one in found.findings} == {
        ("race", "POST /careless: web>SQLite INSERT INTO orders"),
        ("partial", "POST /careless: web>SQLite INSERT INTO bills"),
    }
    assert not found.calls.gaps


@pytest.mark.parametrize("journal", ["wal", "delete"])
def test_a_deferred_transaction_that_meets_the_write_lock_is_not_cleared(project, monkeypatch, journal):
    monkeypatch.setenv("JOURNAL", journal)
    found = pa.break_(project, on="local", tests=f"python3 {project}/use.py careful")
    (finding,) = found.findings
    assert (finding.kind, finding.severity) == ("race", "warning")
    assert "POST /careful gets 500" in finding.evidence
    assert "BEGIN IMMEDIATE" in finding.advice
    assert not found.calls.gaps


def test_an_immediate_transaction_is_cleared(project, monkeypatch):
    monkeypatch.setenv("BEGIN", "BEGIN IMMEDIATE")
    found = pa.break_(project, on="local", tests=f"python3 {project}/use.py careful")
    assert not found.findings
    assert not found.calls.gaps


def test_a_program_that_cannot_be_held_is_neither_blamed_nor_cleared(project, monkeypatch):
    monkeypatch.setenv("JOURNAL", "delete")
    monkeypatch.setenv("TIMEOUT", "0")
    found = pa.break_(project, on="local", tests=f"python3 {project}/use.py careful")
    assert not found.findings
    (gap,) = found.calls.gaps
    assert gap.kinds == ("race",)
    assert "web does not wait for SQLite's lock" in gap.reason


def test_a_server_that_answers_one_request_at_a_time_is_told_to_add_a_worker(project):
    app = project / "app.py"
    app.write_text(app.read_text().replace("ThreadingHTTPServer", "HTTPServer"))
    found = pa.break_(project, on="local", tests=f"python3 {project}/use.py careful")
    assert not found.findings
    (gap,) = found.calls.gaps
    assert "try a second worker process" in gap.reason
