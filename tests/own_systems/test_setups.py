"""The same code in other setups."""

from __future__ import annotations

import json
import sys
from pathlib import Path

import pytest

from polyarch.own_systems.description.model import Description, Service, Volume
from polyarch.own_systems.readers.setups import change, kept_for, with_replicas


def described(*services: Service) -> Description:
    return Description(name="shop", file="Procfile", root="/", services=services)


WEB = Service(name="web", command=("gunicorn", "-b", ":8000", "app"), folder="/")
USERS = Service(name="users", command=("python", "users.py"), folder="/")
FILES = Service(name="files", command=("./files",), folder="/", volumes=(Volume(source="", target="/data"),))
DATABASE = Service(name="db", what="PostgreSQL", command=("postgres",), folder="/")


def test_only_services_that_keep_nothing_get_replicas():
    changed = change(described(WEB, FILES, DATABASE), "replicas", "web")
    assert [service.replicas for service in changed.services] == [2, 1, 1]
    with pytest.raises(ValueError, match="keeps its own files"):
        change(described(FILES, DATABASE), "replicas", "files")


def test_servers_with_workers_get_more_of_them():
    changed = change(described(WEB, USERS), "workers", "web")
    assert [service.environment.get("WEB_CONCURRENCY") for service in changed.services] == ["4", None]
    with pytest.raises(ValueError, match="such as gunicorn"):
        change(described(USERS), "workers", "users")


def test_requests_to_others_are_given_up_and_those_of_users_are_not():
    changed = change(described(WEB, USERS), "timeout", "web")
    assert [service.patience for service in changed.services] == [0.0, 1.0]


def test_a_cache_in_front_leaves_the_system_its_own(project):
    text = "services:\n  web: {command: uvicorn app, ports: ['80:80']}\n  cache: {image: redis}\n"
    description = project.read(text)
    changed = change(description, "cache", "web")
    assert changed.services[:-1] == description.services
    assert (changed.front, changed.services[-1].upstream) == ("polyarch-cache", "web")


def test_files_of_the_project_do_not_keep_a_service_from_having_replicas():
    code = Service(name="a", command=("./a",), folder="/app", volumes=(Volume(source="/a", target="/app"),))
    assert change(described(code), "replicas", "a").services[0].replicas == 2


def test_functions_are_the_services_that_keep_nothing():
    changed = kept_for(60.0, change(described(WEB, FILES, DATABASE), "functions", "web"))
    assert [(service.replicas, service.idle) for service in changed.services] == [(4, 60.0), (1, 0), (1, 0)]


def flask(name: str, folder: Path, **more: str) -> Service:
    (folder / f"{name}.py").write_text("from flask import Flask\n" + more.pop("text", ""))
    return Service(name=name, command=(sys.executable, f"{name}.py"), folder=str(folder), environment=more)


def test_python_web_services_can_share_a_process(tmp_path: Path):
    web, users = (flask(name, tmp_path, NAME=name) for name in ("web", "users"))
    changed = change(described(web, users, DATABASE), "together", "web")
    assert [service.name for service in changed.services] == ["web", "db"]
    assert changed.services[0].aliases == ("users",)
    told = json.loads(changed.services[0].command[-1])
    assert [(one["names"], one["words"], one["environment"]) for one in told] == [
        (["users"], ["users.py"], {"NAME": "users"}),
        (["web"], ["web.py"], {"NAME": "web"}),
    ]


def test_why_services_cannot_share_a_process_is_told(tmp_path: Path):
    web, users = (flask(name, tmp_path) for name in ("web", "users"))
    switch = Service(name="lb", what="nginx", command=("nginx",), folder="/", prepare=(("web", "users"),))
    with pytest.raises(ValueError, match="two Python services"):
        change(described(web, DATABASE), "together", "web")
    with pytest.raises(ValueError, match="web and users are called from outside"):
        change(described(switch, web, users), "together", "lb")
    orders = flask("orders", tmp_path, text="import grpc\n")
    with pytest.raises(ValueError, match="uses grpc, whose calls need a connection"):
        change(described(web, orders), "together", "web")


def test_a_service_is_scaled_by_its_name():
    changed = with_replicas(described(WEB, USERS), "users", 3)
    assert [service.replicas for service in changed.services] == [1, 3]
    with pytest.raises(ValueError, match="the services are web, users"):
        with_replicas(described(WEB, USERS), "user", 3)
