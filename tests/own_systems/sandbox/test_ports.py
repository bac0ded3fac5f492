"""Where there are no namespaces, services are told other ports."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from labs import Here, ask, service

from polyarch.own_systems.description.model import Service, Volume
from polyarch.own_systems.sandbox.fenced.shared_network import rewritten
from polyarch.runtimes.links.rules import Rule


@pytest.mark.parametrize(
    ("name", "before", "after"),
    [
        ("URL", "http://users:8000/a?b=1", "http://127.0.0.1:1/a?b=1"),
        ("URL", "http://users/", "http://127.0.0.1:2/"),
        (
            "DATABASE",
            "postgresql+asyncpg://me:secret@db/shop",
            "postgresql+asyncpg://me:secret@127.0.0.1:3/shop",
        ),
        ("PEERS", "users:8000,db:5432", "127.0.0.1:1,127.0.0.1:3"),
        ("PORT", "5000", "9"),
        ("BIND", "0.0.0.0:5000", "0.0.0.0:9"),
        ("WORKERS", "5000", "5000"),
        ("NOTE", "users of 15000 things", "users of 15000 things"),
    ],
)
def test_a_variable_says_where_things_are(name: str, before: str, after: str) -> None:
    ways = {("users", 8000): 1, ("users", 80): 2, ("db", 5432): 3}
    web = Service(name="web", command=("run", before), folder="/", environment={name: before})
    assert rewritten(web, {5000: 9}, lambda *place: ways.get(place)).environment == {name: after}


def test_a_host_and_its_port_may_be_two_variables() -> None:
    environment = {"DB_HOST": "db", "DB_PORT": "5432"}
    web = Service(name="web", command=("run",), folder="/", environment=environment)
    there = rewritten(web, {}, lambda host, port: 3 if (host, port) == ("db", 5432) else None)
    assert there.environment == {"DB_HOST": "127.0.0.1", "DB_PORT": "3"}


@pytest.mark.local
def test_each_service_has_its_volumes_where_nothing_can_be_mounted(here: Here, tmp_path: Path) -> None:
    (tmp_path / "init").mkdir()
    (tmp_path / "init" / "text").write_text("hello")
    volumes = (
        Volume(source="", target="/data"),
        Volume(source="", target="/data/inner"),
        Volume(source=str(tmp_path / "init"), target="/init"),
    )

    def task(name: str) -> Service:
        first = ("/bin/sh", "-c", f"cat /init/text > /data/inner/{name} && echo again >> /init/text")
        then = ("/bin/sh", "-c", "test $(ls /data | wc -l) = 0 && grep -r hello $IN")
        return Service(
            name=name,
            command=then,
            folder="/data",
            environment={"IN": "/data/inner"},
            prepare=(first,),
            completes=True,
            volumes=volumes,
        )

    lab = here.open("volumes", task("a"), task("b"), mode=("ports",), root=tmp_path)
    for name in "a-0", "b-0":
        here.run(lab.start(name))
    here.run(lab.close())
    assert (tmp_path / "init" / "text").read_text() == "hello"


@pytest.mark.slow
@pytest.mark.local
def test_services_find_each_other_and_can_be_disturbed(here: Here) -> None:
    front = service("front", 80, ports=(80,), environment={"USERS": "users:80"})
    lab = here.open("ports", front, service("users", 80, ports=(80,), replicas=2), mode=("ports",))
    assert lab.mode == "ports"
    assert lab.limits

    async def run() -> None:
        await asyncio.gather(*(lab.start(name) for name in ("front-0", "users-0", "users-1")))
        door = await lab.door("front")
        for _ in range(4):
            assert await ask(door, "/ask/$USERS/") == "users"
        assert {e.target for e in await lab.exchanges()} == {"front-0", "users-0", "users-1"}
        await lab.disturb([Rule(sources=("front-0",), loss=1)])
        with pytest.raises(TimeoutError):
            await ask(door, "/ask/$USERS/", 0.3)
        await lab.disturb([])
        await asyncio.gather(lab.kill("users-0"), lab.kill("users-1"))
        assert "ConnectionRefused" in await ask(door, "/ask/$USERS/")
        await lab.start("users-0")
        assert await ask(door, "/ask/$USERS/") == "users"

    here.run(run())
    here.run(lab.close())
