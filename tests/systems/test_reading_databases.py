"""The readers of rows and the SQL invariants, against real servers."""

import asyncio
import json
import shutil
from collections import Counter

import pymongo
import pymysql
import pytest
from bson import Decimal128

import polyarch as pa
from polyarch.diagnosis.calls.figures import change_between
from polyarch.diagnosis.rows import READERS
from polyarch.own_systems.products.known import STORES
from polyarch.stores.cluster import running
from polyarch.stores.subject import subject_of

pytestmark = [pytest.mark.systems, pytest.mark.slow, pytest.mark.usefixtures("namespaces")]

KEPT = "SELECT id FROM orders WHERE price < 0"
NO_GAPS = "SELECT max(id) - count(*) AS gaps FROM orders HAVING max(id) > count(*)"


@pytest.mark.parametrize("project", ["orders"], indirect=True)
@pytest.mark.parametrize(
    ("invariants", "code", "said"),
    [
        ({KEPT: True, NO_GAPS: False}, 1, "such as gaps = 1"),
        ({KEPT: True, "SELECT cost FROM orders": None, "DELETE FROM orders": None}, 3, "read-only"),
    ],
    ids=["broken", "invalid"],
)
def test_sql_invariants_are_kept_broken_or_not_tested(project, invariants, code, said):
    """An INSERT whose reply is lost is rolled back, but has used up its id."""
    settings = {"ask": 'POST /orders {"name": "{unique}", "price": 3}', "invariants": [*invariants]}
    (project / "polyarch.yaml").write_text(json.dumps(settings))
    call = "POST /orders: api>db INSERT INTO orders"
    found = pa.run(project / "compose.yaml", on="local", call=call, fault_kinds="mute")
    verdicts = [one for one in found.run.verdicts if "invariant" in one.name]
    assert (found.exit_code, [one.holds for one in verdicts]) == (code, [*invariants.values()]), found.text()
    assert said in verdicts[-1].detail
    assert [one.call for one in found.findings] == [call] * (code == 1)


def mysql_writes(path):
    with pymysql.connect(unix_socket=path, user="root", password="pw-1", autocommit=True) as server:
        run = server.cursor().execute
        run("CREATE DATABASE shop")
        run("USE shop")
        run("CREATE TABLE `order` (id int, status text, total decimal(5, 2))")
        run("CREATE VIEW again AS SELECT * FROM `order`")
        run("CREATE TABLE log (id int)")
        run("INSERT INTO `order` VALUES (1, 'open', 1)")
        run("INSERT INTO log VALUES (1), (2), (3)")
        yield
        run("UPDATE `order` SET status = 'paid', total = 3.5")
        run("INSERT INTO log VALUES (4)")
        yield


def mongodb_writes(path):
    with pymongo.MongoClient(f"mongodb://root:pw-1@{path.replace('/', '%2F')}") as server:
        server.shop.order.insert_one({"status": "open", "total": Decimal128("1")})
        server.shop.create_collection("again", viewOn="order")
        server.shop.log.insert_many([{}, {}, {}])
        yield
        server.shop.order.update_one({}, {"$set": {"status": "paid", "total": Decimal128("3.5")}})
        server.shop.log.insert_one({})
        yield


@pytest.mark.parametrize(
    ("program", "image", "variables", "writes", "unit"),
    [
        ("mysqld", "mariadb", "MARIADB_ROOT_PASSWORD: pw-1", mysql_writes, "rows"),
        (
            "mongod", "mongo", "MONGO_INITDB_ROOT_USERNAME: root, MONGO_INITDB_ROOT_PASSWORD: pw-1",
            mongodb_writes, "documents",
        ),
    ],
    ids=["MySQL", "MongoDB"],
)  # fmt: skip
def test_a_reader_sees_updates_and_counts_large_tables(
    project, monkeypatch, program, image, variables, writes, unit
):
    if not (shutil.which(program) or shutil.which(program, path="/usr/sbin")):
        pytest.skip(f"{program} is not installed")
    monkeypatch.setattr("polyarch.diagnosis.rows.MOST_ROWS", 2)
    file = project / "compose.yaml"
    file.write_text(f"services:\n  db: {{image: {image}, environment: {{{variables}}}}}\n")
    subject = subject_of(file)
    what = subject.servers[0].what

    async def snapshots():
        async with running(subject) as cluster:
            (link := cluster.site.folder / STORES[what].socket).symlink_to(await cluster.sandbox.door("db"))
            reader = READERS[what](str(link), ("root", "pw-1"))
            found = [await reader.rows() for _ in writes(str(link))]
            await reader.close()
            return [Counter(("db", row) for row in rows) for rows in found]

    before, after = asyncio.run(snapshots())
    assert [row.weight for _, row in after if row.name == "log"] == [4]
    assert {str(figure): n for figure, n in change_between(before, after).items()} == {
        "order.status = open in db": -1, "order.status = paid in db": 1, "order.total in db": 2.5,
        f"{unit} of log in db": 1,
    }  # fmt: skip
