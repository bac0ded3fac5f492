"""Changes in files and in SQLite."""

import contextlib
import sqlite3

import pytest

from polyarch.own_systems.instruments.feeds.feed import Change, net
from polyarch.own_systems.instruments.feeds.files import Files, Folder


@pytest.fixture
def look(tmp_path, monkeypatch):
    (data := tmp_path / "data").mkdir()
    monkeypatch.chdir(data)
    files = Files(str(tmp_path / "scratch"))

    def changes():
        found = files.changes([Folder("web", str(data), "/data")])
        assert not found["hidden"]
        return [(c.table, c.unit, c.before, c.after) for c in net(Change(*one) for one in found["changes"])]

    return changes


@pytest.mark.parametrize("journal", ["wal", "delete"])
def test_only_committed_rows_of_a_locked_database_are_seen(look, journal):
    with contextlib.closing(sqlite3.connect("shop.db", isolation_level=None)) as database:
        database.executescript(
            f'PRAGMA journal_mode = {journal}; CREATE TABLE "a b" (n); INSERT INTO "a b" VALUES (1)'
        )
        assert look() == []
        database.executescript('UPDATE "a b" SET n = 2; BEGIN EXCLUSIVE; INSERT INTO "a b" VALUES (2)')
        assert look() == [("a b", "row", '{"n": 1}', '{"n": 2}')]
        database.execute("COMMIT")
        assert look() == [("a b", "row", None, '{"n": 2}')]
    assert look() == []


def test_files_come_grow_and_go_and_links_are_not_followed(look, tmp_path):
    (ledger := tmp_path / "data/ledger").write_text("a\n")
    look()
    ledger.write_text("a\nb\n")
    (order := ledger.with_name("order.json")).write_text('{"n": 1}')
    ledger.with_name("link").symlink_to(__file__)
    assert look() == [("/data/ledger", "line", None, '"b"'), ("/data/order.json", "file", None, '{"n": 1}')]
    order.unlink()
    assert look() == [("/data/order.json", "file", '{"n": 1}', None)]
