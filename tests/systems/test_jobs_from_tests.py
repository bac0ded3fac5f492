"""A real job library.  ``benchmarks/job_libraries.py`` has the others."""

import shutil
from pathlib import Path

import pytest

import polyarch as pa

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces", "without_lines")]

JOB = "REDIS /enqueue/work.credit"


@pytest.fixture(autouse=True)
def _in_the_project(tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(Path(__file__).with_name("projects") / "gifts", tmp_path / "gifts"))


def test_a_job_from_a_test_is_done_once_although_its_worker_is_killed():
    found = pa.break_(on="local", tests="python use.py")
    assert found.findings == (), found.text()
    assert [found.verdict(JOB, kind) for kind in ("twice", "partial", "lost")] == ["ok"] * 3, found.text()
    outcomes = {
        (result.call.name, struck.fault): struck.outcome
        for result in found.calls.requests[0].calls
        for struck in result.struck
    }
    assert outcomes["delivery", "crash"] == outcomes["finish work.credit", "crash"] == "once"
    assert "web is untested: no request or message reached it" in found.remarks
