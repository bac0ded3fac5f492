"""Everyday events, and the look of a kill, on a container engine."""

import pytest
from running import ROOT

import polyarch as pa

pytestmark = [pytest.mark.docker, pytest.mark.usefixtures("nothing_is_left")]

EVERYDAY = ROOT / "tests/systems/projects/everyday"


def test_events_show_their_bugs_in_containers(monkeypatch):
    monkeypatch.setenv("BUGS", "dead-pool,dropped-on-sigterm,dies-at-start")
    ways = "deploy,idle-restart,late-start"
    found = pa.run(EVERYDAY / "compose.yaml", on="docker", parts="web,store", fault_kinds=ways)
    assert {one.cause for one in found.findings} == {
        "dropped-on-stop",
        "dead-connections",
        "no-restart-policy",
    }


def test_a_killed_container_refuses_no_connection():
    found = pa.run(EVERYDAY / "balanced.yaml", on="docker", ask="GET /", parts="web1", fault_kinds="crash")
    assert [one.kind for one in found.findings] in (["slow"], ["down"])
