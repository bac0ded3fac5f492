"""An experiment's findings do not depend on what ran before it, so any copy may run it."""

import shutil
from pathlib import Path

import pytest

import polyarch as pa

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces")]

SHOP = Path(__file__).parents[2] / "examples/shop"


def causes(folder, *ways):
    found = pa.run(folder / "compose.yaml", on="local", parts=["web1", "web2"], fault_kinds=ways, workers=1)
    return {(one.part, one.fault, one.cause) for one in found.findings if not one.call}


def test_a_balancer_has_forgotten_earlier_faults_and_both_replicas_get_the_same_findings(monkeypatch):
    monkeypatch.setenv("POLYARCH_LONGEST_TIMEOUT", "2s")
    found = causes(SHOP, "crash", "pause", "partition", "deploy")
    assert found >= {
        (part, way, "timeout-fires") for part in ("web1", "web2") for way in ("crash", "partition")
    }
    assert ("web1", "deploy", "fail-timeout") in found


def test_the_advice_for_a_rolling_deployment_removes_its_finding(tmp_path):
    settings = shutil.copytree(SHOP, tmp_path / "shop") / "nginx.conf"
    settings.write_text(settings.read_text().replace(":8000;", ":8000 fail_timeout=1s;"))
    assert causes(settings.parent, "deploy") == {("web1", "deploy", "dropped-on-stop")}
