"""Bugs that also happen one request after the other: repeats, overtaken events and outdated pages."""

import shutil
from pathlib import Path

import pytest

import polyarch as pa

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces")]


@pytest.mark.further
def test_each_kind_is_found_and_its_twin_is_cleared(tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(Path(__file__).with_name("projects") / "sequences", tmp_path / "app"))
    found = pa.break_(on="local")
    assert {(one.request, one.cause) for one in found.findings if one.kind != "risk"} == {
        ("POST /webhook/chat", "half-repeat"),
        ("POST /profile", "half-repeat"),
        ("POST /bookings", "stale-offer"),
        ("PUT /note", "stale-form"),
        ("POST /job/events", "late-event"),
        ("POST /checkout", "early-event"),
    }, found.text()
    assert pa.replay(".polyarch/race-checkout.json").exit_code == 1
    monkeypatch.setenv("SOUND", "1")
    sound = pa.break_(on="local", expect=["race=0", "twice=0"])
    assert sound.exit_code == 0, sound.text()
