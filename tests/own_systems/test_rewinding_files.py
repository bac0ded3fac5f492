"""Rewinding files and SQLite."""

import contextlib
import os
import random
import shutil
import socket
import sqlite3
import subprocess
from pathlib import Path

import pytest

from polyarch.own_systems.instruments.feeds.files import Files, Folder
from polyarch.own_systems.instruments.feeds.history import BLOCKED
from rewinding import WEB, check_files, running


class Volume:
    def __init__(self, folder):
        self.files, self.folders = (
            Files(str(folder / "scratch")),
            [Folder("web", str(folder / "data"), "/data")],
        )

    def look(self):
        found = self.files.changes(self.folders)
        assert not found["hidden"]
        return found

    def mark(self):
        return self.look()["state"]

    def rewind(self, mark, *products):
        self.look()
        failures = self.files.rewind(mark, products)["failures"]
        assert self.look()["changes"] == []
        return "".join(failures)


@pytest.fixture
def volume(tmp_path, monkeypatch):
    (tmp_path / "data").mkdir()
    monkeypatch.chdir(tmp_path / "data")
    return Volume(tmp_path)


@pytest.fixture(params=["wal", "delete"])
def database(volume, request):
    with contextlib.closing(sqlite3.connect("shop.db", isolation_level=None)) as database:
        database.executescript(f"PRAGMA journal_mode = {request.param}; PRAGMA synchronous = off")
        yield database


@pytest.mark.local
@pytest.mark.parametrize("mode", ["namespaces", "ports"])
def test_a_project_is_rewound_and_its_originals_are_untouched(namespaces, tmp_path, mode):
    check_files(tmp_path, mode)


def test_sqlite_is_rewound_under_an_open_connection(volume, database):
    database.create_function("own", 1, len, deterministic=True)
    database.executescript("""CREATE VIRTUAL TABLE search USING fts5(text);
    CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, j CHECK (json_valid(j)), n AS (own(j)));
    CREATE TRIGGER copy AFTER INSERT ON t BEGIN INSERT INTO search VALUES (NEW.j); END""")
    empty, insert = volume.mark(), "INSERT INTO t (j) VALUES ('7')"
    database.executescript(f"{insert}; CREATE TABLE later (n)")
    full = volume.mark()
    for mark, rows in (empty, []), (full, [(1,)]), (empty, []):
        assert volume.rewind(mark) == ""
        assert volume.mark() == mark
        assert database.execute("SELECT rowid FROM search('7')").fetchall() == rows
        assert database.execute(insert).lastrowid == len(rows) + 1
    database.execute("BEGIN IMMEDIATE")
    assert BLOCKED in volume.rewind(empty)
    database.execute("COMMIT")
    assert volume.rewind(empty) == ""
    assert database.execute("PRAGMA integrity_check").fetchall() == [("ok",)]


def test_a_rewind_leaves_prepared_statements_valid(volume, database):
    """Otherwise each takes the write lock once in vain, which looks like a further transaction."""
    prepared = []
    database.execute("CREATE TABLE t (n)")
    database.set_authorizer(lambda action, *_: prepared.append(action) or sqlite3.SQLITE_OK)
    empty = volume.mark()
    for _ in range(3):
        database.execute("INSERT INTO t VALUES (1)")
        assert volume.rewind(empty) == ""
        assert database.execute("SELECT * FROM t").fetchall() == []
    assert prepared.count(sqlite3.SQLITE_INSERT) == 1


def test_a_rewind_to_another_schema_is_noticed_by_an_open_connection(volume, database):
    database.execute("CREATE TABLE t (n)")
    narrow = volume.mark()
    database.execute("ALTER TABLE t ADD COLUMN m")
    assert len(database.execute("SELECT * FROM t").description) == 2
    assert volume.rewind(narrow) == ""
    assert len(database.execute("SELECT * FROM t").description) == 1


def test_comparing_only_the_changed_pages_misses_no_row(volume, database):
    database.executescript("PRAGMA secure_delete = off; CREATE TABLE t (id INTEGER PRIMARY KEY, text)")
    chance, states = random.Random(1), [(volume.mark(), set())]
    for _ in range(100):
        before, at = set(database.execute("SELECT * FROM t")), chance.randrange(-300, 300)
        text = "x" * chance.choice([5, 200, 200, 9000]) + str(at % 10)
        insert = f"REPLACE INTO t SELECT value, '{text}' FROM json_each('{[*range(at, at + 60)]}')"
        update = f"UPDATE t SET text = substr(text, 2) || 'y' WHERE id % 50 = {at % 50}"
        database.execute(chance.choice([insert, insert, update, f"DELETE FROM t WHERE id > {at}", "VACUUM"]))
        after, found = set(database.execute("SELECT * FROM t")), volume.look()
        assert sorted(int(one[3]) for one in found["changes"]) == sorted(row[0] for row in before ^ after)
        states.append((found["state"], after))
        if at % 4 == 0:
            mark, rows = chance.choice(states)
            assert volume.rewind(mark) == ""
            assert set(database.execute("SELECT * FROM t")) == rows


def test_a_new_database_is_removed_only_once_it_is_closed(volume):
    before = volume.mark()
    with contextlib.closing(sqlite3.connect("new.db")) as database:
        database.execute("CREATE TABLE t (n)")
        after = volume.mark()
        assert "has it open" in volume.rewind(before)
    assert (volume.rewind(before), os.listdir()) == ("", [])
    assert (volume.rewind(after), os.listdir()) == ("", ["new.db"])


def test_an_open_log_and_the_files_of_a_server_are_left_alone(volume):
    Path("pg").mkdir()
    Path("pg/PG_VERSION").touch()
    with open("log", "wb", buffering=0) as log:
        mark = volume.mark()
        log.write(b"a\n")
        Path("pg/table").touch()
        assert volume.rewind(mark, "PostgreSQL") == ""
        assert "belongs to a PostgreSQL server" in volume.rewind(mark)
        log.write(b"b\n")
    assert Path("log").read_text() == "a\nb\n"
    assert Path("pg/table").exists()


def test_no_link_leads_a_rewind_to_real_files(volume, tmp_path):
    (real := tmp_path / "real").mkdir()
    (real / "a").write_text("marker")
    Path("folder").mkdir()
    names = "folder/a", "soft", "hard"
    for name in names:
        Path(name).write_text("ours")
    mark = volume.mark()
    Path("folder/a").write_text("changed")
    volume.look()
    shutil.rmtree("folder")
    os.symlink(real, "folder")
    assert volume.files.rewind(mark)["failures"]  # the link came after the look
    for name, link in ("soft", os.symlink), ("hard", os.link):
        os.remove(name)
        link(real / "a", name)
    assert volume.rewind(mark) == ""
    assert [Path(name).read_text() for name in names] == ["ours"] * 3
    assert (real / "a").read_text() == "marker"


def test_a_large_folder_is_not_walked_while_only_files_change(volume, monkeypatch):
    for number in range(400):
        Path(str(number)).touch()
    mark = volume.mark()
    Path("a/b").mkdir(parents=True)
    volume.look()
    Path("a").rename("c")
    assert volume.mark() == volume.mark()
    with monkeypatch.context() as patch:
        patch.delattr("polyarch.own_systems.instruments.feeds.listing.stamps_in")
        Path("1").rename("c/b/1")
        Path("2").write_text("x")
        assert [one[1] for one in volume.look()["changes"]] == ["/data/1", "/data/2", "/data/c/b/1"]
    assert volume.rewind(mark) == ""
    assert [path.read_text() for path in Path().iterdir()] == [""] * 400


@pytest.mark.local
def test_a_service_keeps_its_database_and_log_open_in_an_overlay(namespaces, tmp_path):
    (tmp_path / "app.py").write_text("""import socket, sqlite3
database, log = sqlite3.connect("shop.db", isolation_level=None), open("log", "wb", 0)
database.executescript("PRAGMA journal_mode = wal; CREATE TABLE t (n)")
server = socket.create_server(("", 8000))
while True:
    with server.accept()[0] as client:
        if client.recv(1):
            log.write(b"x")
            client.send(b"%d" % database.execute("INSERT INTO t VALUES (0)").lastrowid)
""")
    web = WEB | {"command": "python app.py", "working_dir": "/app", "volumes": [".:/app"]}
    with running(tmp_path, {"web": web}) as system:
        door, mark, answers = system.wait(system.sandbox.door("web")), system.open(), set()
        log = system.shell("cat log")
        for _ in range(3):
            with socket.socket(socket.AF_UNIX) as client:
                client.connect(door)
                client.send(b"?")
                answers.add(int(client.recv(9)))
            assert system.rewind(mark) == {}
        assert (len(answers), system.shell("cat log")) == (1, f"{log}xxx")


@pytest.mark.skipif(not shutil.which("git"), reason="git is not installed")
def test_a_git_repository_comes_back(volume):
    def git(words):
        settings = "--git-dir=.git -c user.name=a -c user.email=a@example.com -c commit.gpgsign=false"
        return subprocess.check_output(f"git {settings} {words}".split())

    git("init")
    states = []
    for step in "commit --allow-empty -m one", "commit --allow-empty -m two", "gc":
        git(step)
        states.append((volume.mark(), git("log")))
    for mark, log in states * 2:
        assert (volume.rewind(mark), git("log"), git("fsck")) == ("", log, b"")
