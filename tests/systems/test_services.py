"""Calls that come late or are refused, and jobs that are overtaken or keep failing."""

import shutil
from pathlib import Path

import pytest

import polyarch as pa

HERE = Path(__file__).parent
pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces", "without_lines")]


def causes(found):
    return {(finding.request, finding.fault, finding.cause) for finding in found.findings}


@pytest.mark.further
def test_the_example_has_a_late_call_and_an_ignored_refusal(tmp_path):
    project = shutil.copytree(HERE.parents[1] / "examples/orders", tmp_path / "orders")
    found = pa.break_(project, on="local", workers=2)
    assert causes(found) == {
        ("POST /orders/ada", "late", "late-arrival"),
        ("POST /orders/ada", "refused", "ignored-refusal"),
        ("POST /orders/ada", "mute", "repeated-amount"),
    }, found.text()
    assert [finding.severity for finding in found.findings] == ["error", "error", "warning"]
    assert all(finding.sequence for finding in found.findings[:2])
    assert "While products refuses, GET /products/kettle and POST /orders/ada fail." in found.text()

    # The two copies have made each fault only once.
    (order,) = found.calls.requests
    faults = [struck.fault for call in order.calls for struck in call.struck]
    assert (found.copies, found.calls.gaps) == (2, ()), found.text()
    assert {*faults} == {"mute", "partition", "late", "refused", "crash"}
    assert found.calls.tested[0].faults == len(faults)


@pytest.mark.further
def test_a_late_job_is_overtaken_or_blocks_its_queue(tmp_path):
    project = shutil.copytree(HERE / "projects/jobs", tmp_path / "jobs")
    shutil.copy(HERE / "projects/effects/clients.py", project)
    found = pa.break_(project, on="local", fault_kinds="late")
    assert causes(found) == {
        ("POST /dials/3", "race", "late-job"),
        ("POST /covers/1", "race", "poisoned-queue"),
    }, found.text()
