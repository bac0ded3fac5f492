"""``choose`` and ``export`` leave out the development server of an override file."""

import os

import pytest

from polyarch.api.production import for_production
from polyarch.own_systems.readers.compose_merge import Sources
from polyarch.own_systems.readers.production import is_for_development

MAIN = """
services:
  web: {build: {context: .}}
  api: {build: {context: ., target: final}, command: [gunicorn, "--name=${NAME:-api}", app]}
  tool: {image: node}
"""
OVERRIDE = """
services:
  web:
    command: npm run dev
    ports: ["3000:3000"]
    environment: {SMTP_HOST: mailpit}
  api: {build: {target: dev}, command: flask --app app run}
  tool: {command: npm run dev}
"""


@pytest.mark.parametrize(
    ("command", "is_one"),
    [
        ("fastapi run --reload app/main.py", True),
        (["python", "manage.py", "runserver", "0.0.0.0:8000"], True),
        ("yarn start:dev", True),
        ("bin/dev", True),
        ("Dockerfile.dev", True),
        ("fastapi run --workers 4 app/main.py", False),
        ("gunicorn devices.wsgi --worker-tmp-dir /dev/shm --log-level debug", False),
        ("sh -c 'serve > /dev/null'", False),
        (None, False),
    ],
)
def test_a_development_server_is_told_by_its_command(command, is_one):
    assert is_for_development(command) == is_one


def test_the_main_files_server_returns_and_the_other_settings_stay(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (main := tmp_path / "compose.yaml").write_text(MAIN)
    assert for_production(str(main), {}) == ({}, [])
    (tmp_path / "compose.override.yml").write_text(OVERRIDE)
    parameters, [note] = for_production(str(main), {})
    assert "compose.override.yml starts for web and api" in note
    assert "${NAME:-api}" in (tmp_path / parameters["overrides"]).read_text()
    web, api, tool = Sources(main, os.environ).project([parameters["overrides"]])["services"].values()
    assert not web.get("command")
    assert web["ports"]
    assert web["environment"]["SMTP_HOST"] == "mailpit"
    assert (api["command"], api["build"]["target"]) == (["gunicorn", "--name=api", "app"], "final")
    assert "dev" in tool["command"]  # it has no other
