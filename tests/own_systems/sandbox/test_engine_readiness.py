"""When a container is ready, with an engine and a clock that are imitated."""

import asyncio
from types import SimpleNamespace

import pytest

from polyarch.own_systems.description.model import Service
from polyarch.own_systems.sandbox.containers import readiness
from polyarch.runtimes.component import ComponentError


class Loading:
    """A container that computes for some seconds, and listens from another moment on."""

    process = "db-0"
    started = None
    ready_at = 0.0
    member = SimpleNamespace(network="db-0")

    def __init__(self, service, computes, listens):
        self.service, self.computes, self.listens, self.now = service, computes, listens, 0.0

    async def inspect(self):
        self.now += 1
        return {"State": {"Running": True}, "Config": {"ExposedPorts": {"5432/tcp": {}}}}

    async def activity(self):
        return SimpleNamespace(
            ports=(5432,) if self.now >= self.listens else (), connected=False, datagrams=()
        )

    async def computed(self):
        return min(self.now, self.computes)

    async def not_listening(self, _):
        return ComponentError("it listens on no port")


def wait_for(container, monkeypatch):
    monkeypatch.setattr(readiness, "time", SimpleNamespace(monotonic=lambda: container.now))
    monkeypatch.setattr(readiness, "asyncio", SimpleNamespace(sleep=lambda _: asyncio.sleep(0)))
    return asyncio.run(readiness.Readiness(container, [], 0.0).wait())


@pytest.fixture
def start(monkeypatch):
    def started(computes, listens, command=(), ports=()):
        definition = {"command": command}
        service = Service(
            name="db", command=(), folder="", what="PostgreSQL", container=definition, ports=ports
        )
        return wait_for(Loading(service, computes, listens), monkeypatch)

    return started


@pytest.mark.parametrize("ports", [(), (5432,)])
@pytest.mark.parametrize(("computes", "listens"), [(300, 300), (2, 30)])
@pytest.mark.parametrize("command", [(), ("postgres", "-c", "fsync=off"), ("-c", "fsync=off")])
def test_a_store_is_ready_only_when_its_first_scripts_have_ended(start, command, computes, listens, ports):
    assert start(computes, listens, command, ports).ports == (5432,)


def test_a_tool_in_a_stores_image_is_a_worker(start):
    assert start(300, 300, ("sh", "backup.sh")).ports == ()


@pytest.mark.parametrize("computes", [2, 9999])
def test_a_store_that_never_listens_is_given_up(start, computes):
    with pytest.raises(ComponentError, match="listens on no port"):
        start(computes, 9999, ports=(5432,))


class Forking(Loading):
    """A server whose worker loads until it fails.  The server ends with it, while the engine lists the
    processes."""

    async def inspect(self):
        self.now += 1
        return {"State": {"Running": self.now < self.computes, "ExitCode": 3}}

    async def has_workers(self):
        self.now += 1
        return self.now < self.computes

    async def failure(self, what):
        return ComponentError(what)


@pytest.mark.parametrize("ends", [2, 4, 6])
def test_a_server_that_ends_while_a_slow_engine_is_asked_is_not_ready(monkeypatch, ends):
    container = Forking(Service(name="web", command=(), folder="", ports=(5432,)), ends, listens=0)
    with pytest.raises(ComponentError, match="ended with status 3"):
        wait_for(container, monkeypatch)
