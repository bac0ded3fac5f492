"""A Compose file that runs in a sandbox, with the ``Changes`` of its stores and files."""

import asyncio
import contextlib
import json
import shutil
import sqlite3
from types import SimpleNamespace

import asyncpg
import pytest
import uvloop
from msgspec.structs import replace

from polyarch.diagnosis.copy.observing.changes import Changes
from polyarch.diagnosis.copy.observing.stores import Stores
from polyarch.own_systems.instruments.feeds.feed import net
from polyarch.own_systems.sandbox.local.client import Lab
from polyarch.own_systems.system import OwnSystem, laboratory
from polyarch.runtimes.supervise.guardian import Janitor

POSTGRESQL = {"image": "postgres", "environment": {"POSTGRES_PASSWORD": "pw-1"}}
MARIADB = {"image": "mariadb", "environment": {"MARIADB_ROOT_PASSWORD": "pw-1"}}
WEB = {"image": "python:3-slim", "command": "python -m http.server 8000", "ports": ["8000"]}


def require(program):
    if not (shutil.which(program) or shutil.which(program, path="/usr/sbin")):
        pytest.skip(f"{program} is not installed")


@contextlib.contextmanager
def running(folder, services, mode="namespaces", *, volumes=None, outside=(), **values):
    """``mode`` is ``namespaces``, ``ports`` or ``docker``."""
    (file := folder / "compose.yaml").write_text(json.dumps({"services": services, "volumes": volumes or {}}))
    description = OwnSystem(file=str(file), engine=mode == "docker", **values).description
    description = replace(description, outside=outside)
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        janitor = runner.run(Janitor.start())
        try:
            sandbox = runner.run(open_sandbox(janitor, description, mode))
            for name in services:
                runner.run(sandbox.start(f"{name}-0"))
            with contextlib.ExitStack() as stack:
                yield System(runner.run, sandbox, janitor, stack)
        finally:
            runner.run(janitor.stop())


async def open_sandbox(janitor, description, mode):
    if mode == "ports":
        return await Lab.open(janitor, janitor.folder / "lab", description, mode)
    return await laboratory(janitor, description)


class System:
    def __init__(self, wait, sandbox, janitor, stack):
        self.wait, self.sandbox, self.folder, self.stack = wait, sandbox, janitor.folder, stack
        services = {one.name: one for one in sandbox.description.services}
        subject = SimpleNamespace(
            sandbox=sandbox, operations=sandbox, description=sandbox.description, services=services,
            parts=[*services], system=SimpleNamespace(inspections={}), janitor=janitor,
        )  # fmt: skip
        self.stores = Stores(subject)
        self.changes = Changes(self.stores)
        stack.callback(lambda: wait(self.changes.close()))

    def socket(self, store="db"):
        assert self.wait(self.stores.look(store, seconds=30)) is not None, self.stores.unread
        return self.wait(self.stores.reader(store)).path

    def postgresql(self, database="postgres"):
        """A function that runs statements in a new session, and returns the rows of a query."""
        host = self.socket().rpartition("/")[0]
        session = self.wait(
            asyncpg.connect(host=host, user="postgres", password="pw-1", database=database, ssl=False)
        )
        self.stack.callback(session.terminate)
        return lambda text: self.wait((session.fetch if text.startswith("SELECT") else session.execute)(text))

    def mysql(self):
        import pymysql

        session = pymysql.connect(unix_socket=self.socket(), user="root", password="pw-1", autocommit=True)
        cursor = self.stack.enter_context(session).cursor()

        def run(text):
            for statement in text.split(";\n"):
                cursor.execute(statement)
            return cursor.fetchall()

        return run

    def shell(self, script):
        (log := self.folder / "shell.txt").write_text("")
        status = self.wait(self.sandbox.execute("web-0", ["/bin/sh", "-ec", script], str(log)))
        assert status == 0, log.read_text()
        return log.read_text()

    def open(self):
        self.wait(self.changes.open())
        assert not self.changes.unread
        return self.changes.mark()

    def read(self):
        return net(self.wait(self.changes.read()))

    def rewind(self, mark):
        return self.wait(self.changes.rewind(mark))

    def restart(self, service="db"):
        self.wait(self.sandbox.kill(f"{service}-0"))
        self.wait(self.sandbox.start(f"{service}-0"))

    def check_rewinding(self, run, steps, dump):
        """Each step changes the dump, and every state comes back, in any order."""
        states = [(self.open(), dump())]
        for step in steps:
            run(step)
            self.read()
            assert dump() != states[-1][1], step
            states.append((self.changes.mark(), dump()))
        for mark, expected in [*states[::-1], *states, states[0], states[-1], states[0]]:
            assert (failed := self.rewind(mark)) == {}, failed
            assert (found := dump()) == expected, (mark, found, expected)
            assert (unread := self.read()) == [], unread


def check_files(folder, mode):
    """Files and a database of the project, which the run sees in an overlay or a copy."""
    (folder / "old/inner").mkdir(parents=True)
    (folder / "old/inner/a").write_text("marker")
    (folder / "notes").write_text("marker\n")
    with contextlib.closing(sqlite3.connect(folder / "shop.db")) as database:
        database.executescript(
            "PRAGMA journal_mode = wal; CREATE TABLE t (n); INSERT INTO t VALUES ('marker')"
        )
    (folder / "sql.py").write_text(
        "import sqlite3, sys\nprint(*sqlite3.connect('shop.db', isolation_level=None).execute(sys.argv[1]))"
    )
    originals = {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}
    web = WEB | {"working_dir": "/app", "volumes": [".:/app", "data:/data"], "environment": {"DATA": "/data"}}
    steps = [
        "echo b >> notes; python -S sql.py 'INSERT INTO t VALUES (2)'; mkdir $DATA/up; echo x > $DATA/up/x",
        "rm -r old; mkdir old; echo new > old/b; chmod 600 notes; ln -s notes link",
        "rm -r notes $DATA/up; mkdir notes; python -S sql.py 'DELETE FROM t'",
    ]
    if mode == "docker":
        (folder / "nested").mkdir()
        web["volumes"].append("./nested:/nested")
        steps += ["touch /nested/a", "chown 999:999 old old/b shop.db", "rm -r old"]
    dump = """python -S sql.py 'SELECT * FROM t'; find . $DATA -exec stat -c '%n %a %u %F' {} + | sort
    find . $DATA -type f ! -name 'shop*' -exec md5sum {} + | sort"""
    with running(folder, {"web": web}, mode, volumes={"data": {}}) as system:
        system.check_rewinding(system.shell, steps, lambda: system.shell(dump))
        mark = system.changes.mark()
        system.shell("python -S sql.py 'INSERT INTO t VALUES (3)'")
        assert [one.after for one in system.read()] == ['{"n": 3}']
        system.restart("web")
        assert system.rewind(mark) == system.changes.shared == {}
        assert "3" not in system.shell("python -S sql.py 'SELECT * FROM t'")
    assert originals == {path: path.read_bytes() for path in originals}
