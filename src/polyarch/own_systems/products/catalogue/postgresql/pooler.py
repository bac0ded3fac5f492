"""The real PgBouncer, between the programs and PostgreSQL.

Left alone, it gives a lone user the same session again and again, so nothing shows.  Several sessions are
therefore opened beforehand, and take turns.  They are never reset, which would hide a forgotten lock."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import secrets
import signal
import subprocess
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from pathlib import Path
from typing import Literal

from polyarch.own_systems.description.logs import cause_in
from polyarch.own_systems.instruments.egress import joined
from polyarch.own_systems.products.attachments.database import (
    PATIENCE,
    Database,
    Unavailable,
    postgresql_session,
    serving,
)
from polyarch.own_systems.products.catalogue.postgresql.session_state import SessionState
from polyarch.own_systems.products.catalogue.postgresql.wire import (
    Message,
    parameters_of,
    read_message,
    read_startup,
)
from polyarch.own_systems.products.programs import installed
from polyarch.runtimes.supervise.enter import NOBODY

Mode = Literal["transaction", "session"]
_SESSIONS = 7
"""A client meets a session again after this many transactions.  A prime fits the fewest rhythms."""
_CAN_PREPARE = 1, 21
_SOCKET = ".s.PGSQL.5432"
_CONFIGURATION = """[databases]
* = host='{folder}' port=1
[pgbouncer]
listen_addr =
listen_port = 5432
unix_socket_dir = {folder}
auth_type = trust
auth_file = {folder}/users
pool_mode = {mode}
server_round_robin = 1
default_pool_size = 100
max_client_conn = 500
server_tls_sslmode = disable
ignore_startup_parameters = extra_float_digits
log_connections = 0
log_disconnections = 0
"""
_ROLES = "SELECT rolname, quote_ident(rolname), quote_nullable(rolpassword) FROM pg_authid WHERE rolcanlogin"


def find_pgbouncer() -> str:
    """Its path on this machine."""
    if program := installed(os.environ.get("PATH", os.defpath), "pgbouncer"):
        return program
    raise Unavailable("PgBouncer is not installed: run apt install pgbouncer, or brew install pgbouncer")


def version_of(program: str) -> tuple[int, ...]:
    """The major and minor version of a PgBouncer; empty if it does not tell."""
    said = subprocess.run([program, "--version"], capture_output=True, errors="replace").stdout
    found = re.search(r"(\d+)\.(\d+)", said)
    return tuple(map(int, found.groups())) if found else ()


def configuration(folder: Path, mode: Mode, version: tuple[int, ...]) -> str:
    """The settings.  Every version that can carry prepared statements does so, as 1.24 does by default."""
    text = _CONFIGURATION.format(folder=folder, mode=mode)
    if version >= _CAN_PREPARE:
        text += "max_prepared_statements = 200\n"
    return text


def about_prepared_statements(version: tuple[int, ...]) -> str:
    """A sentence on how a verdict with this version may differ with another."""
    if version >= _CAN_PREPARE:
        return "It carried prepared statements, which 1.21 to 1.23 do only with max_prepared_statements."
    return "It cannot carry prepared statements. Versions from 1.21 on can, and from 1.24 on do by default."


class Pooler:
    """A running PgBouncer."""

    def __init__(self, folder: Path, name: str, mode: Mode, version: tuple[int, ...] = ()) -> None:
        self.name = name
        """With its version, which decides whether prepared statements work."""
        self.state = SessionState(pooler_version=version)
        self._folder, self._mode = folder, mode
        self._pools: dict[tuple[str, str], asyncio.Task[None]] = {}

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Forward a program's connection."""
        startup = await read_startup(reader, writer)
        given = parameters_of(startup)
        if "user" in given and self._mode == "transaction":  # a request to cancel has no user
            pool = given["user"], given.get("database") or given["user"]
            if pool not in self._pools:
                self._pools[pool] = asyncio.create_task(self._fill(*pool))
            await asyncio.shield(self._pools[pool])
        answers, server = await asyncio.open_unix_connection(self._folder / _SOCKET)
        server.write(startup)
        await asyncio.gather(
            _forward(reader, server, self.state.hear_client),
            _forward(answers, writer, self.state.hear_server),
        )

    async def _fill(self, user: str, database: str) -> None:
        """Transactions that are open at the same time need a session each."""
        try:
            async with contextlib.AsyncExitStack() as clients:
                for _ in range(_SESSIONS):
                    client = await postgresql_session(self._folder, (user, ""), database)
                    clients.push_async_callback(client.close)
                    await clients.enter_async_context(client.transaction())
        except Exception as error:  # asyncpg's have no common base
            raise ConnectionError(str(error)) from None


async def _forward(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, hear: Callable[[Message], None]
) -> None:
    with contextlib.closing(writer), contextlib.suppress(OSError, EOFError):
        while (message := await read_message(reader)) and not writer.is_closing():
            hear(message)
            writer.write(bytes(message))
            await writer.drain()


@contextlib.asynccontextmanager
async def pooler(
    database: Database, sources: Sequence[str], mode: Mode = "transaction"
) -> AsyncIterator[Pooler]:
    """Lead the new connections of these processes through PgBouncer."""
    program, log = find_pgbouncer(), database.log("pgbouncer")
    version = await asyncio.to_thread(version_of, program)
    user = NOBODY if os.geteuid() == 0 else None  # it refuses to run as root
    folder = database.new_folder()
    if user is not None:
        folder = await database.janitor.open_folder(None) / "pool"
        folder.mkdir(mode=0o700)
    async with (
        _known_passwords(database) as passwords,
        serving(joined(database.streams), folder / ".s.PGSQL.1"),
    ):
        (folder / "users").write_text(_users_file(passwords))
        (folder / "ini").write_text(configuration(folder, mode, version))
        if user is not None:
            for path in folder / "users", folder / "ini", folder:
                os.chown(path, user, user)
        earlier = len(log.read_bytes()) if log.exists() else 0
        process = await database.janitor.spawn([program, folder / "ini"], log=log, user=user)
        try:
            running = Pooler(folder, await _until_up(log, earlier, lambda: process.exited), mode, version)
            async with database.detour(running.serve, sources):
                yield running
        finally:
            await process.kill(signal.SIGKILL)


async def _until_up(log: Path, earlier: int, has_ended: Callable[[], bool]) -> str:
    """Returns its name and version."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + PATIENCE
    while True:
        is_over = has_ended() or loop.time() > deadline
        said = log.read_bytes()[earlier:].decode(errors="replace")
        if found := re.search(r"(?i)process up: (PgBouncer [\w.]+)", said):
            return found[1]
        if is_over:
            raise Unavailable(f"PgBouncer does not start: {cause_in(said) or 'it printed nothing'}")
        await asyncio.sleep(0.02)


@contextlib.asynccontextmanager
async def _known_passwords(database: Database) -> AsyncIterator[dict[str, str]]:
    """PgBouncer logs in as each role, but the server stores only hashes.  So the roles other than Polyarch's
    own get a new password for this time."""
    own, password = database.login[0], secrets.token_hex(16)
    others = [role for role in await database.fetch(_ROLES) if role[0] != own]
    try:
        for _, role, _ in others:
            await database.fetch(f"ALTER ROLE {role} PASSWORD '{password}'")
        yield {name: password for name, _, _ in others} | {own: database.login[1]}
    finally:
        for _, role, before in others:
            with contextlib.suppress(Unavailable):  # the server is gone
                await database.fetch(f"ALTER ROLE {role} PASSWORD {before}")


def _users_file(passwords: Mapping[str, str]) -> str:
    def quoted(text: str) -> str:
        return '"' + text.replace('"', '""') + '"'

    return "".join(f"{quoted(user)} {quoted(password)}\n" for user, password in passwords.items())
