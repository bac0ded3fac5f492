"""MySQL and MariaDB: the program that replaces their images, how their contents are read, and an adapter."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Collection, Iterator
from typing import Any

from polyarch.core.errors import Refused
from polyarch.own_systems.products.adapter import Adapter, Layout, NeedsOwnAdapter
from polyarch.own_systems.products.configuration import Account, Login, variable
from polyarch.own_systems.products.greetings import PING, Greeting
from polyarch.own_systems.products.guarantees import LEVELS, Guarantees, isolation, settings_text
from polyarch.own_systems.products.product import MOST_TABLES, PATIENCE, Contents, Product, Remedy
from polyarch.own_systems.products.programs import Container, Program, bash, command_of, first_files, required

_NO_PASSWORD = ("MYSQL_ALLOW_EMPTY_PASSWORD", "MARIADB_ALLOW_EMPTY_ROOT_PASSWORD", "ALLOW_EMPTY_PASSWORD")
_ACCOUNTS = (
    Account("root", "MYSQL_ROOT_USER", "MYSQL_ROOT_PASSWORD"),
    Account("root", "MARIADB_ROOT_USER", "MARIADB_ROOT_PASSWORD", waivers=_NO_PASSWORD),
    *(Account("root", f"{name}_USER", f"{name}_PASSWORD") for name in ("MYSQL", "MARIADB")),
)
_FLUSH, _SNAPSHOTS = "innodb_flush_log_at_trx_commit", "innodb_snapshot_isolation"
_CREATE_MYSQL = """set -e${BASH:+o pipefail}
cd /var/lib/mysql
test -d mysql && exit 0
if mysqld --no-defaults --version | grep -q MariaDB; then
    mariadb-install-db --no-defaults --datadir="$PWD" --skip-test-db \\
        --auth-root-authentication-method=normal >/dev/null
else
    mysqld --no-defaults --initialize-insecure --datadir="$PWD"
fi
mysqld --no-defaults --datadir="$PWD" --pid-file="$PWD/first.pid" \\
    --socket="$MYSQL_UNIX_PORT" --skip-networking &
server=$! password=
ask() { MYSQL_PWD=$password mysql --no-defaults --socket="$MYSQL_UNIX_PORT" -u root "$@"; }
until ask -e 'SELECT 1' >/dev/null 2>&1; do kill -0 $server; sleep 0.1; done
printf %s "$1$2" | ask
password=$MYSQL_ROOT_PASSWORD
shift 2
for file in "$@"; do
    case "$file" in
        *.sh) if test -x "$file"; then "$file"; else . "$file"; fi ;;
        *.sql) ask "$MYSQL_DATABASE" < "$file" ;;
        *.sql.gz) gunzip -c "$file" | ask "$MYSQL_DATABASE" ;;
        *.sql.xz) xzcat "$file" | ask "$MYSQL_DATABASE" ;;
        *.sql.zst) zstd -dc "$file" | ask "$MYSQL_DATABASE" ;;
    esac
done
ask -e SHUTDOWN
wait $server
"""
"""Creates a database as the image does: passwords, user, database, and initialization scripts."""


def _on_local(container: Container) -> Program:
    program = required(container.path, "mysqld", "install MySQL or MariaDB")
    root, user, password, base = (
        container.setting(f"MYSQL_{what}", f"MARIADB_{what}")
        for what in ("ROOT_PASSWORD", "USER", "PASSWORD", "DATABASE")
    )
    lines = [f"CREATE USER 'root'@'%' IDENTIFIED BY {_quoted(root)};"]
    lines.append("GRANT ALL ON *.* TO 'root'@'%' WITH GRANT OPTION;")
    named = f"`{base.replace('`', '``')}`"
    if base:
        lines.append(f"CREATE DATABASE {named};")
    if user:
        lines.append(f"CREATE USER {_quoted(user)}@'%' IDENTIFIED BY {_quoted(password)};")
        lines.append(f"GRANT ALL ON {named if base else '*'}.* TO {_quoted(user)}@'%';")
    last = f"ALTER USER 'root'@'localhost' IDENTIFIED BY {_quoted(root)};"
    data, door = "/var/lib/mysql", "/run/mysqld/mysqld.sock"
    fixed = ["--no-defaults", f"--datadir={data}", f"--pid-file={data}/mysqld.pid", "--bind-address=*"]
    return Program(
        "MySQL",
        command_of(
            container,
            program,
            "mysqld",
            "mariadbd",
            fixed=[*fixed, f"--socket={door}", *_configured(container)],
        ),
        (3306,),
        {"MYSQL_UNIX_PORT": door, "MYSQL_DATABASE": base, "MYSQL_ROOT_PASSWORD": root},
        prepare=((bash(), "-c", _CREATE_MYSQL, "sh", "\n".join(lines), last, *first_files(container)),),
        volumes=(data, os.path.dirname(door)),
        root=False,
        programs=os.path.dirname(program),
    )


def _configured(container: Container) -> list[str]:
    """The settings in the project's option files that decide verdicts.  Others may not suit this server."""
    files, paths = container.files, ["/etc/my.cnf", "/etc/mysql/my.cnf"]
    for folder in ("/etc/my.cnf.d", *(f"/etc/mysql/{kind}conf.d" for kind in ("mariadb.", "", "mysql."))):
        names = sorted({*dict(files.below(folder)), *files.texts_below(folder)})
        paths += [f"{folder}/{name}" for name in names if name.endswith(".cnf")]
    wanted = f"{_FLUSH}|{_SNAPSHOTS}|sync_binlog|transaction_isolation".replace("_", "[-_]")
    text = "\n".join(files.read(path) or "" for path in paths)
    others = [
        name
        for section in re.findall(
            r"(?ms)^\s*\[(?:mysqld|server|mariadbd?|galera)[-.\d]*\](.*?)(?=^\s*\[|\Z)", text
        )
        for name in re.findall(r"(?m)^\s*(\w[\w.-]*)", section)
        if not re.fullmatch(wanted, name)
    ]
    if others:
        names = list(dict.fromkeys(others))
        listed = ", ".join(names[:8]) + (f" and {len(names) - 8} more" if len(names) > 8 else "")
        container.notes.omit(
            container.place, f"these settings of MySQL's option files are not applied: {listed}"
        )
    return [f"--loose-{n}={value}" for n, value in re.findall(rf"(?m)^\s*({wanted})\s*=\W*([\w-]+)", text)]


def _quoted(text: str) -> str:
    return "'" + text.replace("\\", "\\\\").replace("'", "\\'") + "'"


def _guarantees(cursor: Any) -> Guarantees:
    cursor.execute("SHOW VARIABLES")
    values = dict(cursor.fetchall())
    syncing = [_FLUSH, *["sync_binlog"] * (values["log_bin"] == "ON")]
    called = str(values.setdefault("transaction_isolation", values.get("tx_isolation", "")))
    repeatable = LEVELS[values.get(_SNAPSHOTS) == "ON"]
    level = {"SERIALIZABLE": LEVELS[2], "REPEATABLE-READ": repeatable, "READ-COMMITTED": LEVELS[0]}
    return Guarantees(
        settings_text(values, *syncing),
        values[_FLUSH] in ("1", "3") and all(values[name] == "1" for name in syncing[1:]),
        settings_text(values, "transaction_isolation", _SNAPSHOTS),
        *isolation(level.get(called, ""), called),
    )._replace(reads_early=True)


def _read(path: str, login: Login, names: Collection[str]) -> Contents:
    import pymysql

    server = pymysql.connect(
        unix_socket=path, user=login[0], password=login[1].encode(), read_timeout=PATIENCE, autocommit=True
    )
    with server, server.cursor() as cursor:
        cursor.execute("SELECT @@datadir, @@read_only, @@innodb_flush_log_at_trx_commit")
        ((folder, read_only, flushes),) = cursor.fetchall()
        found = Contents("row", folder=folder, primary=read_only in (0, "OFF"))
        found.guarantees = _guarantees(cursor)
        if not flushes:
            found.forgets[""] = "unflushed-log"
        cursor.execute(
            "SELECT table_schema, table_name, engine FROM information_schema.tables WHERE table_type = "
            "'BASE TABLE' AND table_schema NOT IN ('mysql', 'sys', 'performance_schema') ORDER BY 1, 2"
        )
        for database, table, engine in cursor.fetchall()[:MOST_TABLES]:
            quoted = ".".join(f"`{name.replace('`', '``')}`" for name in (database, table))
            cursor.execute(f"SELECT count(*) FROM {quoted}")
            ((found.sizes[f"{database} {table}"],),) = cursor.fetchall()
            found.forgets |= {f"{database} {table}": "memory-table"} if engine == "MEMORY" else {}
    return found


# -- its adapter -------------------------------------------------------------------------------------------

_DENIED = (1044, 1045, 1698)
_NOT_DONE = (1020, 1205, 1213, 1290, 1792, 1836)
"""Error numbers: a write conflict, a lock timeout, a deadlock, and a server that is read-only."""
_IS_READ_ONLY = "SELECT 1 FROM DUAL WHERE CAST(@@read_only AS CHAR) NOT IN ('0', 'OFF')"
_PUT = "INSERT INTO polyarch_values VALUES (%s, %s) ON DUPLICATE KEY UPDATE v = %s"
_APPEND = "INSERT INTO polyarch_lists VALUES (%s, %s) ON DUPLICATE KEY UPDATE v = CONCAT(v, ',', %s)"


def settings(layout: Layout) -> dict[str, Any]:
    """The ports, the logins, and the database that the image creates."""
    names = (variable(layout.as_started(n), "MYSQL_DATABASE", "MARIADB_DATABASE") for n in layout.members)
    return {
        "ports": {name: layout.port(name, 3306) for name in layout.members},
        "logins": layout.logins(_ACCOUNTS),
        "database": next(filter(None, names), "polyarch"),
    }


class Client:
    """It uses the first member that is neither read-only nor a replica, beginning with its own."""

    def __init__(self, member: str, ports: dict[str, int], logins: list[list[str]], database: str) -> None:
        self.ports = sorted(ports.items(), key=lambda one: one[0] != member)
        self.logins, self.database = logins, database
        self.db: Any = None

    def _log_in(self, host: str, port: int) -> Any:
        import pymysql

        for user, password in self.logins:
            try:
                return pymysql.connect(
                    host=host, port=port, user=user, password=password.encode(), autocommit=True,
                    connect_timeout=1, read_timeout=3,
                )  # fmt: skip
            except pymysql.OperationalError as error:
                if error.args[0] not in _DENIED:
                    raise
        raise NeedsOwnAdapter(f"{host} needs a password that is not in the system's files")

    def _primary(self) -> Any:
        import pymysql

        problem = "all members are read-only or replicas"
        for host, port in self.ports:
            try:
                cursor = self._log_in(host, port).cursor()
            except pymysql.OperationalError as error:
                problem = f"{host}: {error}"
                continue
            follows = cursor.execute(_IS_READ_ONLY)
            for word in ("REPLICA", "SLAVE") if len(self.ports) > 1 else ():
                with contextlib.suppress(pymysql.DatabaseError):  # another version, or no privilege
                    follows = follows or cursor.execute(f"SHOW {word} STATUS")
            if not follows:
                return cursor.connection
            cursor.connection.close()
        raise Refused(problem)

    def _create_tables(self, cursor: Any) -> None:
        known = "SELECT 1 FROM information_schema.tables WHERE table_schema = %s AND table_name = %s"
        named = f"`{self.database.replace('`', '``')}`"
        if not cursor.execute(known, (self.database, "polyarch_lists")):
            cursor.execute(f"CREATE DATABASE IF NOT EXISTS {named}")
            for table, kind in ("polyarch_values", "bigint"), ("polyarch_lists", "varchar(2000)"):
                cursor.execute(
                    f"CREATE TABLE IF NOT EXISTS {named}.{table} (k varchar(99) PRIMARY KEY, v {kind})"
                )
        cursor.execute(f"USE {named}")

    @contextlib.contextmanager
    def _cursor(self) -> Iterator[Any]:
        import pymysql

        if self.db is None:
            self.db = self._primary()
            self._create_tables(self.db.cursor())
        try:
            yield self.db.cursor()
        except pymysql.DatabaseError as error:
            if error.args[0] not in _NOT_DONE:
                raise
            self.db.rollback()
            raise Refused(str(error)) from None

    def get(self, key: str) -> int | None:
        with self._cursor() as cursor:
            found = cursor.execute("SELECT v FROM polyarch_values WHERE k = %s", (key,))
            return int(cursor.fetchone()[0]) if found else None

    def put(self, key: str, value: int) -> None:
        with self._cursor() as cursor:
            cursor.execute(_PUT, (key, value, value))

    def compare_and_set(self, key: str, expected: int, value: int) -> bool:
        swap = "UPDATE polyarch_values SET v = %s WHERE k = %s AND v = %s"
        with self._cursor() as cursor:
            return bool(cursor.execute(swap, (value, key, expected)))

    def transact(self, steps: list[tuple[str, str, int | None]]) -> list[list[int]]:
        reads = []
        with self._cursor() as cursor:
            self.db.begin()
            for action, key, value in steps:
                if action == "append":
                    cursor.execute(_APPEND, (key, value, value))
                else:
                    cursor.execute("SELECT v FROM polyarch_lists WHERE k = %s", (key,))
                    reads.append([int(item) for (row,) in cursor.fetchall() for item in row.split(",")])
            self.db.commit()
        return reads

    def guarantees(self) -> Guarantees:
        with self._log_in(*self.ports[0]) as own:
            return _guarantees(own.cursor())

    def leader(self) -> str:
        self.db = self.db or self._primary()
        if self.db.cursor().execute(_IS_READ_ONLY):
            raise ConnectionError("it has become read-only")
        return str(self.db.host)

    def close(self) -> None:
        if self.db is not None:
            self.db.close()


PRODUCT = Product(
    "MySQL",
    ("mysql", "mariadb", "mysql-server"),
    _on_local,
    programs=("mysqld", "mariadbd"),
    port=3306,
    greeting=Greeting(PING, rb"\A..\0\0\x0a\d+\.\d"),  # the server speaks first
    accounts=_ACCOUNTS,
    read=_read,
    adapters=tuple(
        Adapter(
            name,
            __name__,
            settings,
            f"{name.lower()}(-server|-galera)?",
            f"{name.lower()}d",
            libraries=("pymysql",),
            elects="wsrep|galera|group.replication",
            least=3,
            ports=(3306,),
            conditional=LEVELS,
        )
        for name in ("MySQL", "MariaDB")
    ),
    remedies={
        "unflushed-log": Remedy(
            "{service} confirms unwritten commits: set innodb_flush_log_at_trx_commit=1.",
            ("", "--innodb-flush-log-at-trx-commit=1"),
        ),
        "memory-table": Remedy("Tables of the MEMORY engine are empty after a restart: use InnoDB."),
    },
)
