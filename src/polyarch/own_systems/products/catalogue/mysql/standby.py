"""A replica of MySQL or MariaDB, fed by the binary log."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping

from polyarch.own_systems.products.attachments.database import PATIENCE, Database, Unavailable
from polyarch.own_systems.products.attachments.standby import ACCOUNT, PORT, Standby

_SCRIPT = """echo $$ > pid
PATH="$1/bin:$1/sbin:$PATH" source=$2 password=$3 flavour=$4 follow=$5
shift 5
either() { command -v "$1" || command -v "$2" || { echo "error: $1 is not installed" >&2; false; }; }
if test "$flavour" = MariaDB; then
    server=$(either mariadbd mysqld) client=$(either mariadb mysql) dump=$(either mariadb-dump mysqldump)
    "$(either mariadb-install-db mysql_install_db)" --no-defaults --datadir="$PWD/data" --skip-test-db \\
        --auth-root-authentication-method=normal "$@" >/dev/null
else
    server=mysqld client=mysql dump=mysqldump
    mysqld --no-defaults --initialize-insecure --datadir="$PWD/data" "$@"
fi
set -- --no-defaults --datadir="$PWD/data" --socket="$PWD/socket" --pid-file="$PWD/server.pid" "$@"
MYSQL_PWD=$password "$dump" --no-defaults $source --all-databases --routines --single-transaction > dump
"$server" "$@" --skip-networking &
echo $! > pid
trap 'kill -9 $!' EXIT
ask() { MYSQL_PWD= "$client" --no-defaults --socket="$PWD/socket" -h localhost -u root "$@"; }
until ask -e 'SELECT 1' >/dev/null 2>&1; do kill -0 $!; sleep 0.1; done
{ echo "$follow;"; cat dump; echo 'SHUTDOWN;'; } | ask
wait
echo $$ > pid
test "$flavour" = MariaDB || exec "$server" "$@" --super-read-only
exec "$server" "$@" --read-only --transaction-read-only --init-slave='SET SESSION TRANSACTION READ WRITE'
"""
"""The dump has the accounts, and the position in the log.  ``--read-only`` alone would let root write."""
_WRITABLE = "SET SESSION TRANSACTION READ WRITE"
_EXEMPT = """SELECT DISTINCT user FROM information_schema.processlist
JOIN information_schema.user_privileges ON LOCATE(CONCAT(QUOTE(user), '@'), grantee) = 1
WHERE privilege_type IN ('SUPER', 'READ_ONLY ADMIN') ORDER BY 1"""
_COPIED = (
    "character_set_server", "collation_server", "enforce_gtid_consistency", "gtid_mode",
    "lower_case_table_names", "max_allowed_packet", "max_connections", "sql_mode", "transaction_isolation",
    "default_authentication_plugin", "ft_max_word_len", "ft_min_word_len", "ft_query_expansion_limit",
    "innodb_ft_enable_stopword", "innodb_ft_max_token_size", "innodb_ft_min_token_size", "innodb_page_size",
    "innodb_rollback_on_timeout", "innodb_strict_mode", "ngram_token_size",
)  # fmt: skip
"""The settings that must be in force while the copy is loaded, or cannot be changed later."""
_ITS_OWN = re.compile(
    r"read_only|server_id|gtid|(^|_)log(_|$)|binlog|relay|replica|slave|master|source|rpl_|wsrep|sync|flush"
    r"|file$|dir$|ssl|tls|event_scheduler|buffer_pool|redo|offline_mode"
)
"""The settings of a server's role, identity and files."""
_OPTIONS = (
    f"--port={PORT}", f"--server-id={PORT}", "--skip-log-bin", "--relay-log=relay", "--loose-mysqlx=OFF",
    "--innodb-flush-log-at-trx-commit=0", "--secure-file-priv=", "--loose-mysql-native-password=ON",
)  # fmt: skip


def in_dialect(statement: str, version: str) -> str:
    """MySQL has replaced the words that MariaDB still uses."""
    number = tuple(map(int, re.findall(r"\d+", version)[:3]))
    if "MariaDB" in version or number < (8, 2):
        return statement
    for old, new in (
        ("MASTER STATUS", "BINARY LOG STATUS"), ("CHANGE MASTER", "CHANGE REPLICATION SOURCE"),
        ("MASTER", "SOURCE"), ("SLAVE", "REPLICA"), ("--master-data", "--source-data"),
    ):  # fmt: skip
        statement = statement.replace(old, new)
    return statement


def settings_to_copy(primary: Mapping[str, str], standby: Mapping[str, str]) -> list[str]:
    """The statements that give a standby its primary's settings, such as the time zone."""
    from pymysql.converters import escape_string

    statements = []
    for name, value in primary.items():
        if standby.get(name, value) != value and not _ITS_OWN.search(name):
            literal = value if re.fullmatch(r"-?\d+(\.\d+)?", value) else f"'{escape_string(value)}'"
            statements.append(f"SET GLOBAL {name} = {literal}")
    return statements


class MySqlStandby(Standby):
    """The thread that applies the log is stopped while it is held."""

    _version = ""
    _received = "", 0
    """The file and the position in the primary's log up to which it was promoted."""

    async def _worded(self, statement: str) -> str:
        if not self._version:
            [(self._version,)] = await self.primary.fetch("SELECT version()")
        return in_dialect(statement, self._version)

    @staticmethod
    async def follows(server: Database) -> bool:
        [(version,)] = await server.fetch("SELECT version()")
        return bool(await server.fetch(in_dialect("SHOW SLAVE STATUS", version)))

    async def create(self) -> None:
        primary = self.primary
        values = dict[str, str](await primary.fetch("SHOW GLOBAL VARIABLES"))
        if values["log_bin"] != "ON":
            raise Unavailable(f"{primary.service.name} cannot have a standby: start it with --log-bin")
        await primary.fetch(
            f"CREATE USER {ACCOUNT} IDENTIFIED BY '{self.password}'", f"GRANT ALL ON *.* TO {ACCOUNT}"
        )
        flavour = "MariaDB" if "MariaDB" in values["version"] else "MySQL"
        source = f"-h 127.0.0.1 -P {values['port']} -u {ACCOUNT} --master-data"
        follow = (
            f"CHANGE MASTER TO MASTER_HOST='127.0.0.1', MASTER_PORT={values['port']}, "
            f"MASTER_USER='{ACCOUNT}', MASTER_PASSWORD='{self.password}'"
        )
        if flavour == "MySQL":
            source += " --set-gtid-purged=OFF"
            follow += " /*!80004 , GET_MASTER_PUBLIC_KEY=1 */"
        arguments = [
            values["basedir"],
            await self._worded(source),
            self.password,
            flavour,
            await self._worded(follow),
        ]
        options = [f"--loose-{name}={values[name]}" for name in _COPIED if name in values]
        if values.get("ft_stopword_file", "(built-in)") != "(built-in)":
            options.append(f"--ft-stopword-file={values['ft_stopword_file']}")
        await self.launch(values["datadir"], _SCRIPT, [*arguments, *options, *_OPTIONS])
        for statement in settings_to_copy(values, dict(await self.server.fetch("SHOW GLOBAL VARIABLES"))):
            with contextlib.suppress(Unavailable):  # it is fixed at the start, as the port is
                await self.server.fetch(statement)

    async def hold(self) -> None:
        await self.server.fetch(_WRITABLE, await self._worded("STOP SLAVE SQL_THREAD"))

    async def catch_up(self) -> None:
        [(file, position, *_)] = await self.primary.fetch(await self._worded("SHOW MASTER STATUS"))
        await self._apply(await self._worded("START SLAVE"), file, position)

    async def _apply(self, start: str, file: str, position: int) -> None:
        wait = f"SELECT {await self._worded('MASTER_POS_WAIT')}('{file}', {position}, {PATIENCE:.0f})"
        [(events,)] = await self.server.fetch(_WRITABLE, start, wait)
        if events is None or events < 0:
            raise self.stuck()

    async def promote(self) -> None:
        stop, show = await self._worded("STOP SLAVE"), await self._worded("SHOW SLAVE STATUS")
        [status] = await self.server.fetch(_WRITABLE, f"{stop} IO_THREAD", show)
        # The columns before the log's name differ between versions.
        at = next(at for at, value in enumerate(status) if re.fullmatch(r".+\.\d{6,}", str(value)))
        self._received = status[at], status[at + 1]
        await self._apply(await self._worded("START SLAVE SQL_THREAD"), *self._received)
        settings = await self.server.fetch("SHOW GLOBAL VARIABLES LIKE 't%read_only'")
        names = ["read_only", *(name for name, _ in settings)]
        await self.server.fetch(_WRITABLE, stop, *(f"SET GLOBAL {name} = OFF" for name in names))

    async def missed(self) -> int:
        first, position = self._received
        commits = 0
        for file, *_ in await self.primary.fetch("SHOW BINARY LOGS"):
            if file >= first:
                start = f" FROM {position}" if file == first else ""
                events = await self.primary.fetch(f"SHOW BINLOG EVENTS IN '{file}'{start}")
                commits += sum(str(event[-1]).startswith("COMMIT") for event in events)
        return commits

    async def allow_writes_on_the_primary(self, is_allowed: bool) -> None:
        """MySQL can stop every account.  MariaDB's setting spares those with the right privilege."""
        can_stop_all = await self.primary.fetch("SHOW GLOBAL VARIABLES LIKE 'super_read_only'")
        name = "super_read_only" if can_stop_all and not is_allowed else "read_only"
        await self.primary.fetch(f"SET GLOBAL {name} = {int(not is_allowed)}")

    async def exempt_accounts(self) -> list[str]:
        names = [name for (name,) in await self.primary.fetch(_EXEMPT) if name != ACCOUNT]
        return [name for name in names if name != self.primary.login[0]] or names  # Polyarch is connected too
