"""``--on docker`` from an imitated Mac and from Linux without user namespaces.  The engine sees none of the
project's files."""

import json
import os
import tempfile
from pathlib import Path

import pytest
from images import make_for_exports
from running import MOUNTED, ROOT, polyarch, project

from polyarch.own_systems.readers.engine import connect, find_engine

pytestmark = [pytest.mark.docker, pytest.mark.usefixtures("nothing_is_left")]

STORE = """
services:
  db:
    image: redis:7
    command: sh -c 'exec redis-server /redis.conf --requirepass "$$(cat /run/secrets/word)"'
    volumes: ["./redis.conf:/redis.conf:ro"]
    secrets: [word]
secrets:
  word: {file: word.txt}
"""
ADAPTER = """
import os
from pathlib import Path

import polyarch as pa
from beside import connect


class Client:
    def __init__(self, member):
        assert issubclass(pa.Refused, Exception)
        self.redis = connect(member, Path(__file__).with_name(os.environ["WORD_IN"]).read_text())

    def get(self, key):
        found = self.redis.get(key)
        return found and int(found)

    def put(self, key, value):
        self.redis.set(key, value)
"""
BESIDE = """
def connect(host, password):
    import asyncpg, redis, sqlite3  # with machine code, without it, and with a library of the system

    return redis.Redis(host, password=password, retry=redis.retry.Retry(redis.backoff.NoBackoff(), 0))
"""


@pytest.fixture(scope="module", autouse=True)
def pythons_public_image():
    with connect(find_engine()) as client:
        make_for_exports(client)


@pytest.fixture
def unshared():
    with tempfile.TemporaryDirectory(dir=os.environ["POLYARCH_TEST_UNSHARED"]) as folder:
        yield Path(folder)


def on(host):
    imitation = ROOT / "tests/platforms/imitations" / host
    return {"PYTHONPATH": str(imitation), "TMPDIR": os.environ["POLYARCH_TEST_UNSHARED"]}


@pytest.mark.parametrize(("host", "durable"), [("restricted", "yes"), ("macos", "no")])
def test_a_store_is_checked_with_a_users_adapter(unshared, host, durable):
    settings = f"appendonly {durable}\nappendfsync always"
    file = project(unshared, STORE, client_py=ADAPTER, beside_py=BESIDE, word_txt="open", redis_conf=settings)
    options = "--adapter", file.with_name("client.py"), "--seeds", 1, "--folder", unshared / "failing"
    code, out, err = polyarch("check", file, "--on", "docker", *options, WORD_IN="word.txt", **on(host))
    assert (code, "BROKEN" in out) == ((0, False) if durable == "yes" else (1, True)), out + err


def test_from_macos_an_application_runs_and_any_user_can_write_to_its_mounts(unshared):
    service = MOUNTED.replace(
        "python probe.py", "sh -c 'touch new && echo > data.txt && exec python probe.py'"
    )
    service = service.replace(":ro", "")
    text = f"services: {{a: {{{service}, platform: linux/{find_engine().processor}, user: nobody}}}}"
    options = (
        "--ask",
        "GET /hello",
        "--duration",
        2,
        "--fault",
        "pause:a-0@0.5-1",
        "--json",
        unshared / "run.json",
    )
    code, out, err = polyarch(
        "run", project(unshared, text), *options, DOCKER_DEFAULT_PLATFORM="linux/s390x", **on("macos")
    )
    assert code == 0, out + err
    assert json.loads((unshared / "run.json").read_text())["runtime"] == "docker"
