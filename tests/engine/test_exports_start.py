"""What ``polyarch export --to compose`` writes starts with Compose, and survives the death of a container."""

from __future__ import annotations

import json
import time

import pytest
from images import make_for_exports
from running import compose, polyarch

from polyarch.own_systems.readers.engine import connect, find_engine

pytestmark = [pytest.mark.docker, pytest.mark.usefixtures("nothing_is_left")]

ASK = """import sys, urllib.request as r
try: print(r.urlopen('http://api:8000/' + sys.argv[1], sys.argv[2].encode(), 10).read().decode())
except OSError: print('"failed"')
"""


@pytest.fixture(scope="module", autouse=True)
def images():
    with connect(find_engine(), timeout=600) as client:
        make_for_exports(client)


@pytest.fixture
def up(tmp_path):
    file = tmp_path / "out/compose.yaml"

    def start(*words):
        code, _, err = polyarch("export", *words, "--to", "compose", "--output", file.parent)
        assert code == 0, err
        compose(file, "up", "--build", "--wait")
        return file

    yield start
    compose(file, "down", "--volumes", "--timeout", "0")


def ask(file, operation, **arguments):
    return json.loads(compose(file, "exec", "api", "python", "-c", ASK, operation, json.dumps(arguments)))


def ask_until_answered(file, operation, **arguments):
    deadline = time.monotonic() + 90
    while (answer := ask(file, operation, **arguments)) == "failed":
        assert time.monotonic() < deadline
    return answer


def test_raft_keeps_its_data_while_each_server_is_dead(up):
    file = up("raft", "kv", "--servers", 3)
    for at in range(3):
        ask_until_answered(file, "put", key=f"before-{at}", value=at)
        compose(file, "kill", f"server-{at}")
        assert [ask_until_answered(file, "get", key=f"before-{i}") for i in range(at + 1)] == [*range(at + 1)]
        compose(file, "start", f"server-{at}")


def test_the_shop_as_microservices_loses_only_what_needs_the_dead_service(up):
    file = up("microservices", "shop")
    products = ask_until_answered(file, "browse")
    assert products
    compose(file, "kill", "payments-0")
    assert ask(file, "browse") == products
    compose(file, "kill", "products-0")
    assert ask(file, "browse") == "failed"
    compose(file, "start", "products-0")
    assert ask_until_answered(file, "browse") == products
