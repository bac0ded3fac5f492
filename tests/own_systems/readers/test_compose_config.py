"""Where Compose is installed, its reading of a project counts.  A script stands in for it here;
tests/engine/test_like_compose.py uses the real one."""

import json
import os

import pytest

from polyarch.own_systems.readers.containers import read_project
from polyarch.own_systems.readers.detect import read
from polyarch.own_systems.readers.engine import NotStarted

FILE = """\
services:
  web:
    image: example/web
    command: env
    environment: {A: ours}
    env_file: web.env
    user: ada
  tool: {image: example/tool, profiles: [tools]}
"""
WEB = {"image": "example/web", "command": ["env", "$$1"], "entrypoint": None, "user": "ada"}


@pytest.fixture
def project(tmp_path, monkeypatch):
    def make(web=WEB, then="cat model.json"):
        program = tmp_path / "bin" / "docker"
        program.parent.mkdir()
        program.write_text(f'#!/bin/sh\n[ "$2" = version ] && exec echo 2.40.0\ntouch asked\n{then}\n')
        program.chmod(0o755)
        monkeypatch.setenv("PATH", f"{program.parent}:{os.environ['PATH']}")
        monkeypatch.delenv("POLYARCH_COMPOSE", raising=False)
        (tmp_path / "model.json").write_text(json.dumps({"name": "shop", "services": {"web": web}}))
        (tmp_path / "web.env").write_text("B=ours")
        (tmp_path / "compose.yaml").write_text(FILE)
        return tmp_path / "compose.yaml"

    return make


def test_composes_values_count_and_notes_keep_their_lines(project):
    ports = [{"target": port, "protocol": "udp"} for port in range(5000, 7000)] + [{"target": 80}]
    found = read(
        project(WEB | {"environment": {"A": "theirs", "B": "theirs"}, "ports": ports, "newer": True})
    )
    (web,) = found.services
    assert (found.name, web.command, web.published) == ("shop", ("env", "$1"), (80,))
    assert (web.environment["A"], web.environment["B"]) == ("theirs", "theirs")
    notes = [(note.line, note.text.split(":")[0]) for note in found.notes]
    assert notes == [(2, "newer"), (2, "port 5000-6999"), (7, "user"), (8, "tool is left out")]


def test_an_env_file_of_our_settings_overrides_composes_env_files(project, tmp_path):
    file = project(WEB | {"environment": {"A": "theirs", "B": "theirs"}})
    (tmp_path / "test.env").write_text("A=test\nB=test")
    (tmp_path / "polyarch.yaml").write_text("services: {web: {env_file: test.env}}")
    (web,) = read(file).services
    assert (web.environment["A"], web.environment["B"]) == ("theirs", "test")


def test_what_compose_rejects_is_read_without_it_and_its_env_files_are_not_quoted(project):
    found = read(project(then="echo 'failed to read web.env: line 1: unexpected hunter2' >&2; exit 1"))
    assert found.services[0].environment["A"] == "ours"
    assert "(failed to read web.env: line 1)" in found.notes[0].text


@pytest.mark.parametrize("complaint", ["line 2: unterminated quoted value", "Invalid template:"])
def test_a_malformed_env_file_is_not_quoted_for_an_engine_either(project, complaint):
    file = project(then=f"echo 'failed to read web.env: {complaint} hunter2' >&2; exit 1")
    with pytest.raises(NotStarted, match=r"failed to read web.env: (line 2|Invalid template)$"):
        read_project(file, os.environ)


def test_it_can_be_turned_off(project):
    assert read(project(), {**os.environ, "POLYARCH_COMPOSE": "off"}).services[0].command == ("env",)


@pytest.mark.parametrize(
    ("name", "text", "why"),
    [
        ("compose.yaml", "x: " + "[" * 100 + "]" * 100, "the limit"),
        ("web.env", "A=12345678\n" + "A=$A$A\n" * 40, "the limit"),
        ("compose.yaml", "include: [oci://example.invalid/app]", "only --on docker fetches"),
    ],
    ids=["nesting", "variables", "remote"],
)
def test_compose_is_not_given_what_is_past_a_limit_or_remote(project, tmp_path, name, text, why):
    file = project()
    (tmp_path / name).write_text(text.replace("A", "GROWING"))
    with pytest.raises(ValueError, match=why):
        read(file)
    assert not (tmp_path / "asked").exists()
