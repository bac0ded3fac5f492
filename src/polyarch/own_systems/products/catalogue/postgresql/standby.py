"""A hot standby of PostgreSQL, fed by streaming replication."""

from __future__ import annotations

import asyncio

from polyarch.own_systems.products.attachments.database import PATIENCE, Database, Unavailable
from polyarch.own_systems.products.attachments.standby import ACCOUNT, PORT, Standby

_SCRIPT = """echo $$ > pid
PATH="$PATH:$1"
pg_basebackup --dbname="$2" --pgdata=data --write-recovery-conf --checkpoint=fast --no-sync --no-password
shift 2
echo 'host all all all trust' > hba
exec postgres -D "$PWD/data" "$@" --data_directory="$PWD/data" --hba_file="$PWD/hba" \\
    --external_pid_file="$PWD/external.pid"
"""
"""Only the sandbox reaches it.  It trusts everybody, because the splitter knows no passwords."""
_SETTINGS = {
    "port": str(PORT),
    "listen_addresses": "*",
    "unix_socket_directories": "",
    "hot_standby": "on",
    "archive_mode": "off",
    "logging_collector": "off",
    "fsync": "off",
    "max_standby_streaming_delay": "1s",  # an idle transaction must not keep it from catching up
}
_WRITABLE = "SET default_transaction_read_only = off"
_FLUSH = "SET synchronous_commit = local", "SELECT pg_logical_emit_message(true, 'polyarch', '')"
"""Only flushed records are sent to a standby, and the application may commit asynchronously."""
_COMMITS = """SELECT count(*) FROM generate_series({}, txid_snapshot_xmax(txid_current_snapshot()) - 1) AS id
WHERE txid_status(id) = 'committed'"""
_READ_ONLY = {"default_transaction_read_only": "on", "autovacuum": "off"}
"""The analysis of a table would count as a write."""
_DATABASES = "SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate"
_SEQUENCES = """SELECT format('SELECT setval(to_regclass(%L), %s)', format('%I.%I', schemaname, sequencename),
last_value) FROM pg_sequences WHERE last_value IS NOT NULL"""


class PostgreSqlStandby(Standby):
    """Its replay is paused while it is held."""

    stop_signal = "QUIT"
    _oldest = _inherited = 0
    """The oldest transaction when it was created, and how many since then it had at its promotion."""

    @staticmethod
    async def follows(server: Database) -> bool:
        return await server.fetch("SELECT pg_is_in_recovery()") == [(True,)]

    async def create(self) -> None:
        primary = self.primary
        await primary.fetch(f"CREATE USER {ACCOUNT} REPLICATION PASSWORD '{self.password}'")
        [(self._oldest,)] = await primary.fetch("SELECT txid_snapshot_xmin(txid_current_snapshot())")
        rows = await primary.fetch("SELECT name, setting, source FROM pg_settings")
        values = {name: value for name, value, _ in rows}
        if values["wal_level"] == "minimal":
            raise Unavailable(f"{primary.service.name} cannot have a standby: set wal_level=replica")
        given = {name: value for name, value, source in rows if source == "command line"}
        if not values["config_file"].startswith(values["data_directory"]):
            given["config_file"] = values["config_file"]
        [(programs,)] = await primary.fetch("SELECT setting FROM pg_config WHERE name = 'BINDIR'")
        source = f"host=127.0.0.1 port={values['port']} user={ACCOUNT} password={self.password}"
        options = [f"--{name}={value}" for name, value in (given | _SETTINGS).items()]
        await self.launch(values["data_directory"], _SCRIPT, [programs, source, *options])

    async def hold(self) -> None:
        await self.server.fetch("SELECT pg_wal_replay_pause()")

    async def catch_up(self) -> None:
        await self.server.fetch("SELECT pg_wal_replay_resume()")
        [(position,)] = await self.primary.fetch(*_FLUSH, "SELECT pg_current_wal_flush_lsn()::text")
        loop = asyncio.get_running_loop()
        deadline = loop.time() + PATIENCE
        while await self.server.fetch(f"SELECT pg_last_wal_replay_lsn() >= '{position}'") != [(True,)]:
            if loop.time() > deadline:
                raise self.stuck()
            await asyncio.sleep(0.01)

    async def promote(self) -> None:
        await self.server.fetch("SELECT pg_promote(false)")
        loop = asyncio.get_running_loop()
        deadline = loop.time() + PATIENCE
        while await self.follows(self.server):
            if loop.time() > deadline:
                raise self.stuck()
            await asyncio.sleep(0.02)
        [(self._inherited,)] = await self.server.fetch(_COMMITS.format(self._oldest))
        await self._close_the_gaps_in_ids()

    async def _close_the_gaps_in_ids(self) -> None:
        """A promoted server skips up to 32 values of each sequence.  That is harmless, but the journey's
        later pages could not be compared."""
        for (name,) in await self.server.fetch(_DATABASES):
            if rows := await self.primary.fetch(_SEQUENCES, within=name):
                await self.server.fetch(*(statement for (statement,) in rows), within=name)

    async def missed(self) -> int:
        [(commits,)] = await self.primary.fetch(_COMMITS.format(self._oldest))
        return int(commits) - self._inherited

    async def allow_writes_on_the_primary(self, is_allowed: bool) -> None:
        change = "ALTER SYSTEM RESET {}" if is_allowed else "ALTER SYSTEM SET {} = {}"
        changes = [change.format(name, value) for name, value in _READ_ONLY.items()]
        await self.primary.fetch(_WRITABLE, *changes, "SELECT pg_reload_conf()")
