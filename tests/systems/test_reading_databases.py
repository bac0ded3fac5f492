"""The readers of rows and the SQL invariants, against real servers."""

import asyncio
import json
import shutil

import pymongo
import pymysql
import pytest
from bson import Decimal128

import polyarch as pa
from polyarch.checking.stores.cluster import running
from polyarch.checking.stores.subject import subject_of
from polyarch.diagnosis.oracle.checkers.wording import told
from polyarch.diagnosis.oracle.usual.facts import facts_of
from polyarch.own_systems.products.feeds.known import FEEDS
from polyarch.own_systems.products.known import STORES

pytestmark = [pytest.mark.systems, pytest.mark.slow, pytest.mark.usefixtures("namespaces")]

KEPT = "SELECT id FROM orders WHERE price < 0"
GAPS = "(SELECT last_value FROM orders_id_seq) - count(*)"
NO_GAPS = f"SELECT {GAPS} AS gaps FROM orders HAVING {GAPS} > 0"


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
        run("CREATE TABLE log (id int, n int DEFAULT 0, data blob)")
        run("INSERT INTO `order` VALUES (1, 'open', 1)")
        run("INSERT INTO log (id) VALUES (1), (2), (3)")
        yield
        run("UPDATE `order` SET status = 'paid', total = 3.5")
        run("INSERT INTO log (id, data) VALUES (4, x'ff00')")
        run("UPDATE log SET n = 7 WHERE id = 2")
        yield


def mongodb_writes(path):
    with pymongo.MongoClient(f"mongodb://root:pw-1@{path.replace('/', '%2F')}") as server:
        server.shop.order.insert_one({"status": "open", "total": Decimal128("1")})
        server.shop.create_collection("again", viewOn="order")
        server.shop.log.insert_many([{}, {"n": 0}, {}])
        yield
        server.shop.order.update_one({}, {"$set": {"status": "paid", "total": Decimal128("3.5")}})
        server.shop.log.insert_one({})
        server.shop.log.update_one({"n": 0}, {"$set": {"n": 7}})
        yield


@pytest.mark.parametrize(
    ("program", "image", "variables", "writes", "unit"),
    [
        ("mysqld", "mariadb", "MARIADB_ROOT_PASSWORD: pw-1", mysql_writes, "row"),
        (
            "mongod", "mongo", "MONGO_INITDB_ROOT_USERNAME: root, MONGO_INITDB_ROOT_PASSWORD: pw-1",
            mongodb_writes, "document",
        ),
    ],
    ids=["MySQL", "MongoDB"],
)  # fmt: skip
def test_a_feed_sees_updates_in_small_and_large_tables(
    project, monkeypatch, program, image, variables, writes, unit
):
    if not (shutil.which(program) or shutil.which(program, path="/usr/sbin")):
        pytest.skip(f"{program} is not installed")
    monkeypatch.setattr("polyarch.own_systems.products.feeds.sql.LARGE", 2)
    file = project / "compose.yaml"
    file.write_text(f"services:\n  db: {{image: {image}, environment: {{{variables}}}}}\n")
    subject = subject_of(file)
    what = subject.servers[0].what

    async def snapshots():
        async with running(subject) as cluster:
            (link := cluster.site.folder / STORES[what].socket).symlink_to(await cluster.sandbox.door("db"))
            feed = FEEDS[what]("db", str(link), ("root", "pw-1"))
            feed.may_instrument = True
            found = [await feed.changes() for _ in writes(str(link))]
            await feed.close()
            return found

    before, after = asyncio.run(snapshots())
    assert any(change.table == "log" for change in before) == (what == "MongoDB")  # triggers need no copy
    assert {told(one.kind, one.cells, 0, one.amount) for one in facts_of(after, (), ())} == {
        'order.status becomes "paid"', "order.total rises by 2.5", f"log gains 1 {unit}", "log.n rises by 7",
    }  # fmt: skip
