"""Procfiles and command lines."""

from __future__ import annotations

import pytest

from polyarch.own_systems.readers.detect import read_command


def test_each_process_gets_a_port_as_with_foreman(project) -> None:
    project.file(".env", "DEBUG=1\n")
    description = project.read(
        "#\nweb: gunicorn app:app -b :$PORT\nworker: node worker.js\napi: uvicorn api:app --port $PORT\n",
        "Procfile",
    )
    web, worker, api = description.services
    assert [s.environment["PORT"] for s in description.services] == ["5000", "5100", "5200"]
    assert (web.ports, worker.ports, api.ports) == ((5000,), (), (5200,))
    assert web.command == ("/bin/sh", "-c", "gunicorn app:app -b :$PORT")
    assert worker.command == ("node", "worker.js")
    assert worker.environment["DEBUG"] == "1"
    assert description.front == "web"


def test_a_release_process_runs_before_the_others(project) -> None:
    release, web = project.read("release: node migrate.js\nweb: npm start\n", "Procfile").services
    assert release.completes
    assert web.needs == {"release": "completed"}


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("web npm start\n", "Procfile:1: write a process as NAME: COMMAND"),
        ("web: node\n\nweb: node\n", "Procfile:3: web is there twice"),
        ("web: ruby x\n", "Procfile:1: web runs ruby, which is not on this machine"),
        ("#\n", "Procfile:1: no processes"),
    ],
)
def test_a_complaint_names_the_line(project, text: str, complaint: str) -> None:
    assert project.refused(text, "Procfile").startswith(complaint)


def test_a_command_line_is_a_system_of_one_service(project, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(project.folder)
    description = read_command(("uvicorn", "main:app", "--port", "8000"), project.environment)
    (service,) = description.services
    assert (description.file, description.front) == ("uvicorn main:app --port 8000", "uvicorn")
    assert service.command == ("uvicorn", "main:app", "--port", "8000")
    assert service.ports == (8000,)
    assert service.folder == str(project.folder)
    (service,) = read_command(("MODE=a node x.js && true",), {**project.environment, "HOME": "/h"}).services
    assert service.name == "node"
    assert service.command[0] == "/bin/sh"
