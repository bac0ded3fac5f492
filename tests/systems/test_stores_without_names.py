"""Stores that are recognised only after their start, as programs of this machine."""

import asyncio
import re
import shutil

import pytest

from notes import (
    PROJECT,
    check_bug_and_twin,
    check_lines_above_the_compose_file,
    check_one_instance,
    check_rewinding_the_ledger,
    project,
)
from polyarch.own_systems.products.greetings import answered
from polyarch.own_systems.sandbox import recognition
from rewinding import MARIADB, POSTGRESQL, WEB, require, running

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("without_lines")]

LEDGER = {"command": f"python3 {PROJECT}/ledger.py /data", "volumes": ["data:/data"], "expose": ["8100"]}


@pytest.fixture
def python_is_a_store(monkeypatch):
    """The ledger stands for a compiled program."""
    monkeypatch.setattr(recognition, "_RUNS_OTHER_CODE", re.compile(""))


@pytest.mark.further
@pytest.mark.usefixtures("python_is_a_store")
def test_an_unknown_store_is_judged_by_the_writes_that_it_accepted(tmp_path):
    check_bug_and_twin(project(tmp_path, "ledger", "http://store:8100", LEDGER), "local", "store")


def test_an_unknown_store_is_stopped_while_its_files_are_put_back(tmp_path):
    check_rewinding_the_ledger(tmp_path, "namespaces", LEDGER)


@pytest.mark.usefixtures("python_is_a_store")
def test_an_unknown_store_is_never_doubled(tmp_path):
    check_one_instance(project(tmp_path, "ledger", "http://store:8100", LEDGER), "local")


def test_a_store_is_known_by_what_it_speaks(tmp_path):
    require("redis-server")
    keeper = shutil.copy(shutil.which("redis-server"), tmp_path / "keeper")
    store = {"command": f"{keeper} --port 7000 --protected-mode no", "expose": ["7000"]}
    check_bug_and_twin(project(tmp_path, "redis", "tcp://store:7000", store), "local", "Redis")


@pytest.mark.further
@pytest.mark.parametrize(
    ("program", "service", "port", "product"),
    [
        ("python3", POSTGRESQL, 5432, "PostgreSQL"),
        ("mariadbd", MARIADB, 3306, "MySQL"),
        ("mongod", {"image": "mongo"}, 27017, "MongoDB"),
        ("rabbitmq-server", {"image": "rabbitmq"}, 5672, "RabbitMQ"),
        ("redis-server", {"image": "redis", "command": "--requirepass pw-1"}, 6379, "Redis"),
        ("meilisearch", {"image": "getmeili/meilisearch"}, 7700, "Meilisearch"),
        ("minio", {"image": "minio/minio"}, 9000, "MinIO"),
        ("opensearch", {"image": "opensearchproject/opensearch"}, 9200, "Elasticsearch"),
        ("python3", WEB, 8000, None),
    ],
)
def test_each_server_answers_only_its_own_greeting(tmp_path, program, service, port, product):
    require(program)
    with running(tmp_path, {"db": service}) as system:
        while port not in system.wait(system.sandbox.ports("db-0")):
            system.wait(asyncio.sleep(0.1))
        door = system.wait(system.sandbox.door("db", port))
        greetings = recognition._GREETINGS
        assert greetings.get(system.wait(answered(door, greetings))) == product


@pytest.mark.further
@pytest.mark.parametrize("how", ["mount", "build"])
def test_lines_are_found_above_the_compose_file(tmp_path, monkeypatch, how):
    monkeypatch.delenv("POLYARCH_STACKS")
    check_lines_above_the_compose_file(tmp_path, "local", how)
