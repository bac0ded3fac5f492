"""What a page needs after it has loaded: its scripts, and the messages of its streams."""

import os
import shutil
import sys
from pathlib import Path

import pytest

import polyarch as pa

pytestmark = [
    pytest.mark.systems,
    pytest.mark.usefixtures("without_lines"),
    pytest.mark.parametrize("project", ["live"], indirect=True),
]


def broken(project, monkeypatch, stream, sound, **options):
    monkeypatch.setenv("SOUND", "1" * sound)
    monkeypatch.setenv("PATH", f"{Path(sys.executable).parent}:{os.environ['PATH']}")  # for aiohttp
    tests = f"{sys.executable} {project}/use.py {stream}"
    return pa.break_(project, on="local", tests=tests, workers=1, **options)


@pytest.mark.parametrize("stream", ["socket", pytest.param("events", marks=pytest.mark.further)])
def test_a_second_instance_lacks_a_script_and_a_message_unless_that_is_repaired(project, monkeypatch, stream):
    found = broken(project, monkeypatch, stream, sound=False, as_="replicas")
    assert [finding.cause for finding in found.findings] == ["missing-asset", "missed-message"], found.text()
    shutil.copy(project / ".polyarch/polyarch.yaml", project)
    monkeypatch.setenv("SOUND", "1")
    found = pa.break_(project, on="local", as_="replicas", workers=1)
    assert (found.exit_code, found.moves[0].works) == (0, "yes"), found.text()
    assert ("WS /chat" if stream == "socket" else "GET /events") in found.compared


@pytest.mark.further
def test_a_message_on_a_socket_is_a_write_that_follows_its_subscription(project, monkeypatch):
    found = broken(project, monkeypatch, "socket", sound=True, fault_kinds="mute")
    assert [(write.request, bool(write.faults)) for write in found.calls.tested] == [("WS /chat", True)]


@pytest.mark.further
def test_a_rollout_must_serve_the_scripts_of_both_versions(project, monkeypatch, tmp_path):
    old = shutil.copytree(project, tmp_path / "old")
    (project / "app.py").write_text((old / "app.py").read_text().replace("1a2b", "3c4d"))
    found = broken(project, monkeypatch, "events", sound=True, since=old)
    assert [finding.cause for finding in found.findings] == ["missing-asset"], found.text()
    assert "In the old version, GET / loads /static/chat.1a2b.js" in found.findings[0].evidence


@pytest.mark.further
def test_a_rollout_must_keep_the_channel_of_its_messages(project, monkeypatch, tmp_path):
    old = shutil.copytree(project, tmp_path / "old")
    (project / "app.py").write_text((old / "app.py").read_text().replace('("chat"', '("room"'))
    found = broken(project, monkeypatch, "events", sound=True, since=old)
    assert [finding.cause for finding in found.findings] == ["missed-message"], found.text()
