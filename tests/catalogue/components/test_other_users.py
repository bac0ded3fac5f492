"""What another user of the machine can do to the components of a run: nothing."""

from __future__ import annotations

import asyncio
import json
import os
import pickle
import socket
import stat
from collections.abc import Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, TypeVar

import psutil
import pytest

from polyarch.catalogue.components.caddy import CaddyServer
from polyarch.catalogue.components.nats import NatsQueue
from polyarch.catalogue.components.nats_server import NatsServer
from polyarch.catalogue.components.postgres_tables import PostgresTables, connect
from polyarch.catalogue.components.postgresql import NOBODY, PostgresServer
from polyarch.catalogue.components.transport_switch import TransportSwitchServer
from polyarch.core.errors import Unreachable
from polyarch.core.records import Record
from polyarch.core.rows import Row
from polyarch.runtimes.local.http_server import HttpServer

T = TypeVar("T")
STRANGER = 54321
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can become somebody else")
pytestmark = pytest.mark.local


class Job(Record):
    order: str


class Secret(Row):
    id: int


@pytest.fixture(scope="module")
def nats(local: Any) -> NatsServer:
    server = NatsServer()
    local.run(server.start(local.janitor, local.janitor.folder / "stranger" / "nats"))
    return server


@pytest.fixture(scope="module")
def caddy(local: Any) -> CaddyServer:
    server = CaddyServer(["127.0.0.1:1"])
    local.run(server.start(local.janitor, local.janitor.folder / "stranger" / "caddy"))
    return server


def as_stranger(attempt: Callable[[], T]) -> T:
    """What ``attempt`` returns, or raises, when another user makes it."""
    return begin_as_stranger(attempt)()


def begin_as_stranger(attempt):
    """Returns a function that waits for the outcome."""
    read, write = os.pipe()
    if (pid := os.fork()) == 0:
        try:
            os.setgroups([])
            os.setgid(STRANGER)
            os.setuid(STRANGER)
            outcome: Any = attempt()
        except Exception as error:
            outcome = error
        os.write(write, pickle.dumps(outcome))
        os._exit(0)
    os.close(write)
    return lambda: outcome_of(pid, read)


def outcome_of(pid, read):
    with os.fdopen(read, "rb") as pipe:
        outcome = pickle.load(pipe)
    os.waitpid(pid, 0)
    if isinstance(outcome, Exception):
        raise outcome
    return outcome


async def in_a_thread(*call):
    """The thread ends with the call, so that a fork may follow."""
    with ThreadPoolExecutor() as thread:
        return await asyncio.wrap_future(thread.submit(*call))


def listening(pids: list[int]) -> list[int]:
    """The TCP ports of these processes."""
    connections = (c for pid in pids for c in psutil.Process(pid).net_connections("inet"))
    return sorted({c.laddr.port for c in connections if c.status == psutil.CONN_LISTEN})


def in_task(local: Any, work: Coroutine[Any, Any, T]) -> T:
    async def outcome() -> T:
        return await asyncio.get_running_loop().create_task(work)

    return local.run(outcome())


def test_all_files_of_a_run_are_their_users_alone(
    local: Any, postgresql: PostgresServer, nats: NatsServer, caddy: CaddyServer
) -> None:
    folder: Path = local.janitor.folder
    assert stat.S_IMODE(folder.stat().st_mode) == 0o700
    files = [path for path in folder.rglob("*") if not path.is_symlink() and not path.is_socket()]
    assert len(files) > 100
    assert [path for path in files if path.is_file() and path.stat().st_mode & 0o077] == []


def test_each_component_listens_at_its_own_port_and_no_other(
    postgresql: PostgresServer, nats: NatsServer, caddy: CaddyServer
) -> None:
    """So there is no administrator's interface that could be asked."""
    assert listening(postgresql.pids) == []
    assert listening(nats.pids) == [nats.port]
    assert listening(caddy.pids) == [caddy.port]


@as_root
def test_another_user_cannot_reach_postgresql(postgresql: PostgresServer) -> None:
    def attempt() -> None:
        socket.socket(socket.AF_UNIX).connect(f"{postgresql.data}/.s.PGSQL.5432")

    attempt()
    with pytest.raises(PermissionError):
        as_stranger(attempt)


def test_nats_wants_a_token_that_no_command_line_and_no_environment_shows(nats: NatsServer) -> None:
    def ask(**options: str) -> bytes:
        with socket.create_connection(("127.0.0.1", nats.port), timeout=10) as connection:
            with connection.makefile("rwb") as stream:
                stream.readline()
                stream.write(b"CONNECT " + json.dumps({"verbose": True, **options}).encode() + b"\r\n")
                stream.flush()
                return stream.readline()

    token = json.loads(Path(nats.address).read_bytes())["authorization"]["token"]
    assert ask() == ask(auth_token="") == ask(auth_token="x") == b"-ERR 'Authorization Violation'\r\n"
    assert ask(auth_token=token) == b"+OK\r\n"
    for pid in [os.getpid(), *nats.pids]:
        for name in ("cmdline", "environ"):
            assert token.encode() not in Path(f"/proc/{pid}/{name}").read_bytes()


@as_root
def test_a_system_that_is_measured_answers_no_other_user_and_one_that_is_served_does(
    local: Any, tmp_path: Path
) -> None:
    """Through our own switch, too."""

    def ask(port: int) -> bytes:
        with socket.create_connection(("127.0.0.1", port), timeout=10) as connection:
            connection.settimeout(10)
            connection.sendall(b"GET / HTTP/1.1\r\nhost: here\r\nconnection: close\r\n\r\n")
            return connection.recv(1000)[:12]

    async def test() -> None:
        def handler(method: str, target: str, headers: Any, body: bytes, respond: Any) -> None:
            respond(200, b"", "text/plain")

        for public in (False, True):
            async with HttpServer(handler, private=not public) as server:
                switch = TransportSwitchServer([f"127.0.0.1:{server.port}"])
                switch.public = public
                await switch.start(local.janitor, tmp_path / str(public))
                for port in (server.port, switch.port):
                    assert await in_a_thread(ask, port) == b"HTTP/1.1 200"
                    try:
                        answer = await in_a_thread(begin_as_stranger(lambda port=port: ask(port)))
                    except ConnectionError:
                        answer = b""
                    refused = b"HTTP/1.1 403" if port == server.port else b""
                    assert answer == (b"HTTP/1.1 200" if public else refused)
                await switch.stop()

    local.run(test())


@as_root
def test_who_listens_at_the_port_of_a_killed_nats_learns_nothing(local: Any, nats: NatsServer) -> None:
    in_task(local, nats.kill())
    ready, listens = os.pipe()

    def pretend() -> bytes:
        with socket.create_server(("127.0.0.1", nats.port)) as server:
            os.write(listens, b"!")
            server.settimeout(10)
            connection, _ = server.accept()
            connection.settimeout(10)
            connection.sendall(b'INFO {"server_id": "x", "version": "2.11.0", "max_payload": 1000000}\r\n')
            return connection.recv(1000)

    async def publish() -> None:
        queue = NatsQueue(nats.address, time_limit=5.0)
        with pytest.raises(Unreachable):
            await queue.publish("topic", Job("secret"), id="1")

    async def both() -> bytes:
        pretending = asyncio.get_running_loop().run_in_executor(None, begin_as_stranger(pretend))
        await asyncio.get_running_loop().run_in_executor(None, os.read, ready, 1)
        await publish()
        return await pretending

    assert local.run(both()) == b""
    in_task(local, nats.restart())


@as_root
def test_what_postgresql_runs_for_root_has_no_rights_and_no_secrets(
    local: Any, postgresql: PostgresServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its clients are superusers, who can run programs: they would be those of ``nobody``."""

    async def run(command: str) -> list[str]:
        connection = await connect(postgresql.address)
        await connection.execute("create temp table told (line text)")
        await connection.execute(f"copy told from program $${command}$$")
        lines = [line for (line,) in await connection.fetch("select line from told")]
        await connection.close()
        return lines

    async def test() -> None:
        assert await run("id -u") == [str(NOBODY)]
        status = dict(line.split(":", 1) for line in await run("tr -d '\\t ' < /proc/self/status"))
        assert (status["Uid"], status["Groups"]) == (str(NOBODY) * 4, "")
        assert int(status["CapEff"], 16) == int(status["CapPrm"], 16) == 0
        assert status["NoNewPrivs"] == "1", "so sudo and its like cannot help"
        inherited = os.environ.keys() & {line.split("=")[0] for line in await run("env")}
        assert inherited <= {"LC_ALL", "TZ", "PATH", "PWD", "SHLVL", "_"}, "the last four are the shell's own"
        assert await run(f"ls {local.janitor.folder} 2>&1 || true") == [
            f"ls: cannot open directory '{local.janitor.folder}': Permission denied"
        ]

    local.run(test())


def test_a_log_is_not_opened_through_a_link(local: Any, tmp_path: Path) -> None:
    target = tmp_path / "precious"
    (tmp_path / "log").symlink_to(target)
    with pytest.raises(OSError, match="symbolic links"):
        local.run(local.janitor.spawn(["echo", "overwritten"], log=tmp_path / "log"))
    assert not target.exists()


def test_the_path_of_a_run_may_be_longer_than_that_of_a_socket(local: Any) -> None:
    async def test() -> None:
        server = PostgresServer()
        await server.start(local.janitor, local.janitor.folder / ("x" * 100) / ("y" * 100))
        tables = PostgresTables(server.address, [Secret])
        async with tables.transaction() as t:
            await t.put(Secret(1))
        await tables.close()
        await server.stop()

    local.run(test())
