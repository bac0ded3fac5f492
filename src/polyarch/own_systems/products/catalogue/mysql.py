"""MySQL and MariaDB: the program that replaces their images, and how their contents are read."""

from __future__ import annotations

import os
from collections.abc import Collection

from polyarch.own_systems.products.configuration import Account, Login
from polyarch.own_systems.products.product import MOST_TABLES, PATIENCE, Contents, Product, Remedy
from polyarch.own_systems.products.programs import Container, Program, bash, command_of, first_files, required

_CREATE_MYSQL = """set -e${BASH:+o pipefail}
cd /var/lib/mysql
test -d mysql && exit 0
if command -v mariadb-install-db >/dev/null; then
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
        command_of(container, program, "mysqld", "mariadbd", fixed=[*fixed, f"--socket={door}"]),
        (3306,),
        {"MYSQL_UNIX_PORT": door, "MYSQL_DATABASE": base, "MYSQL_ROOT_PASSWORD": root},
        prepare=((bash(), "-c", _CREATE_MYSQL, "sh", "\n".join(lines), last, *first_files(container)),),
        volumes=(data, os.path.dirname(door)),
        root=False,
        programs=os.path.dirname(program),
    )


def _quoted(text: str) -> str:
    return "'" + text.replace("\\", "\\\\").replace("'", "\\'") + "'"


def _read(path: str, login: Login, names: Collection[str]) -> Contents:
    import pymysql

    server = pymysql.connect(
        unix_socket=path, user=login[0], password=login[1], read_timeout=PATIENCE, autocommit=True
    )
    with server, server.cursor() as cursor:
        cursor.execute("SELECT @@datadir, @@read_only, @@innodb_flush_log_at_trx_commit")
        ((folder, read_only, flushes),) = cursor.fetchall()
        found = Contents("row", folder=folder, primary=read_only in (0, "OFF"))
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


PRODUCT = Product(
    "MySQL",
    ("mysql", "mariadb", "mysql-server"),
    _on_local,
    programs=("mysqld", "mariadbd"),
    port=3306,
    accounts=(
        *(Account("root", "", f"{name}_ROOT_PASSWORD") for name in ("MYSQL", "MARIADB")),
        *(Account("root", f"{name}_USER", f"{name}_PASSWORD") for name in ("MYSQL", "MARIADB")),
    ),
    read=_read,
    remedies={
        "unflushed-log": Remedy(
            "{service} confirms unwritten commits: set innodb_flush_log_at_trx_commit=1.",
            ("", "--innodb-flush-log-at-trx-commit=1"),
        ),
        "memory-table": Remedy("Tables of the MEMORY engine are empty after a restart: use InnoDB."),
    },
)
