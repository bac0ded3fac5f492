"""Rewinding real servers, while their clients stay connected."""

import concurrent.futures
import datetime
import time

import bson
import pymongo
import pytest
import redis

from polyarch.own_systems.instruments.feeds.feed import LIFETIME
from polyarch.own_systems.instruments.feeds.history import BLOCKED
from rewinding import MARIADB, POSTGRESQL, require, running

pytestmark = [pytest.mark.systems, pytest.mark.slow, pytest.mark.usefixtures("namespaces")]


@pytest.fixture(params=["namespaces", "ports"])
def mode(request, monkeypatch):
    """To save a start of each server, one mode uses snapshots and the other triggers."""
    if request.param == "ports":
        monkeypatch.setattr("polyarch.own_systems.products.feeds.sql.LARGE", 0)
    return request.param


def check_obstacles(system, connect, users):
    """Open transactions, restarts and changes of the schema."""
    run, mark, insert = connect(), system.changes.mark(), f"INSERT INTO {users} (name) VALUES ('late')"
    before = sorted(run(f"SELECT id FROM {users}"))
    run(f"BEGIN;\n{insert}")
    assert system.rewind(mark) == {"db": BLOCKED}
    run("COMMIT")
    assert "users" in {one.table for one in system.read()}
    after = sorted(run(f"SELECT id FROM {users}"))
    system.restart()
    run = connect()
    assert system.rewind(mark) == {}
    assert sorted(run(f"SELECT id FROM {users}")) == before
    system.open()
    run(insert)
    assert sorted(run(f"SELECT id FROM {users}")) == after
    run(f"CREATE TABLE {users}2 (n int)")
    assert "users2 was created" in system.rewind(mark)["db"]
    run(f"DROP TABLE {users}2")
    assert system.rewind(mark) == {}


def test_postgresql(tmp_path, mode):
    schema = r"""SET timezone = 'Asia/Tokyo'; SET datestyle = 'German';
    CREATE TABLE users (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text UNIQUE, gone int, t bytea,
        r numeric, f float8, j json, b jsonb, a int[], at timestamptz DEFAULT now(), i interval,
        big text GENERATED ALWAYS AS (upper(name)) STORED);
    ALTER TABLE users DROP gone;
    CREATE TABLE "Or ders" (id serial PRIMARY KEY, owner int REFERENCES users ON DELETE CASCADE);
    CREATE TABLE audit (data json);
    CREATE TABLE parts (n int) PARTITION BY RANGE (n);
    CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (3);
    CREATE TABLE high PARTITION OF parts DEFAULT;
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
        AS $$ BEGIN INSERT INTO audit VALUES ('1'); RETURN NULL; END $$;
    CREATE TRIGGER usual AFTER INSERT OR DELETE ON users FOR EACH ROW EXECUTE FUNCTION note();
    CREATE TRIGGER always AFTER INSERT OR DELETE ON users FOR EACH ROW EXECUTE FUNCTION note();
    ALTER TABLE users ENABLE ALWAYS TRIGGER always;
    INSERT INTO users (name, t, r, f, j, b, a, i) VALUES ('é"(,', '\x00ff', 1.100000000000000000010,
        0.1::float8 + 0.2, '{"a":  1, "a": 2}', 'null', '[2:3]={1,NULL}', '-1 day 2 s');
    INSERT INTO parts SELECT generate_series(1, 5)"""
    steps = [
        """INSERT INTO users (name) VALUES (''); INSERT INTO "Or ders" (owner) VALUES (1), (2)""",
        "BEGIN; INSERT INTO users DEFAULT VALUES; ROLLBACK",
        "UPDATE users SET name = name || 'x'; UPDATE parts SET n = n + 1",
        "DELETE FROM users WHERE id = 1",
        "TRUNCATE parts, users RESTART IDENTITY CASCADE",
    ]
    queries = [
        f"SELECT x::text FROM {name} x" for name in ("users", '"Or ders"', "audit", "parts", "pg_sequences")
    ]
    with running(tmp_path, {"db": POSTGRESQL}, mode) as system:
        (run := system.postgresql())(schema)
        system.check_rewinding(run, steps, lambda: [sorted(run(text)) for text in queries])
        assert bool(system.changes.feeds["db"].logged) == (mode == "ports")
        run("TRUNCATE parts")
        assert [(one.table, one.after) for one in system.read()] == [("parts", None)] * 5
        check_obstacles(system, system.postgresql, "users")


def test_postgresql_with_virtual_columns(tmp_path, mode):
    schema = """CREATE TABLE items (id int PRIMARY KEY, r int,
        gross numeric(6, 2) GENERATED ALWAYS AS (r * 1.2));
    CREATE TABLE notes (t text, "Big t" text GENERATED ALWAYS AS (upper(t)));
    INSERT INTO items SELECT n, 5 FROM generate_series(1, 5) n;
    INSERT INTO notes SELECT 'a,' || n FROM generate_series(1, 5) n"""
    steps = [
        "UPDATE items SET r = 7 WHERE id = 1; INSERT INTO items VALUES (6, NULL)",
        "DELETE FROM notes WHERE t = 'a,1'; INSERT INTO notes VALUES ('b')",
        "TRUNCATE items",
    ]
    with running(tmp_path, {"db": {**POSTGRESQL, "image": "postgres:18"}}, mode) as system:
        (run := system.postgresql())(schema)
        queries = [f"SELECT x::text FROM {name} x" for name in ("items", "notes")]
        system.check_rewinding(run, steps, lambda: [sorted(run(text)) for text in queries])
        assert bool(system.changes.feeds["db"].logged) == (mode == "ports")
        run("INSERT INTO notes VALUES ('c')")
        assert [one.after for one in system.read()] == ['{"t":"c","Big t":"C"}']


def check_shortcuts(system, run):
    """MySQL's feed saves statements, and still misses no write."""
    feed, mark = system.changes.feeds["db"], system.changes.mark()
    run("INSERT INTO audit VALUES ('early')")
    system.wait(system.changes.read_ahead())
    run("INSERT INTO audit VALUES ('late')")
    assert len(system.read()) == 2

    def statements_of_a_look():
        before = feed.sent
        assert system.read() == []
        return feed.sent - before

    assert min(statements_of_a_look() for _ in range(5)) == 1
    other = system.mysql()
    feed._run("SELECT get_lock('gate', 0)")  # so that the write can end without any statement of others
    with concurrent.futures.ThreadPoolExecutor() as threads:
        waiting = threads.submit(other, "INSERT INTO shop.audit VALUES (get_lock('gate', 60))")
        while not run("SELECT 1 FROM information_schema.processlist WHERE state = 'User lock'"):
            assert not waiting.done()
        assert system.read() == []
        feed._run("SELECT release_lock('gate')")
        waiting.result()
    assert [change.after for change in system.read()] == ['{"data": "1"}']
    assert system.rewind(mark) == {}
    computed = dict(feed.checksums)
    run("DELETE FROM audit WHERE false")
    assert system.read() == []
    assert feed.checksums == computed


def test_mariadb(tmp_path, mode):
    require("mysqld")
    schema = r"""CREATE DATABASE shop;
    USE shop;
    SET time_zone = '+09:00';
    CREATE TABLE users (id bigint AUTO_INCREMENT PRIMARY KEY, name varchar(20) CHARSET latin1 UNIQUE, t blob,
        r decimal(30, 25), f float, d double, j json, b bit(9), e enum('2', '1'), p point, y year, day date,
        at timestamp(6) DEFAULT now(6) ON UPDATE now(6), big text AS (upper(name)) STORED);
    CREATE TABLE `or%ders` (id varchar(9) PRIMARY KEY, owner bigint REFERENCES users (id) ON DELETE CASCADE);
    CREATE TABLE audit (data text);
    CREATE SEQUENCE tickets;
    CREATE TRIGGER one AFTER INSERT ON users FOR EACH ROW INSERT INTO audit VALUES ('it''s 5%');
    CREATE TRIGGER two BEFORE INSERT ON users FOR EACH ROW BEGIN SET NEW.d = NEW.d + 1; END;
    INSERT INTO users (name, t, r, f, d, j, b, e, p, y, day) VALUES ('é', x'00ff', 1.1000000000000000000001,
        1.2345678, 1e0 / 3, '{"a":  "😀"}', 257, '1', point(1, 2), 2020, '0000-00-00')"""
    steps = [
        "INSERT INTO users (name) VALUES ('');\nINSERT INTO `or%ders` VALUES ('a', 1), ('b', 2)",
        "BEGIN;\nINSERT INTO users () VALUES ();\nROLLBACK",
        "SELECT nextval(tickets)",
        "UPDATE users SET name = concat(name, 'x')",
        "DELETE FROM users WHERE id = 1",
        "TRUNCATE `or%ders`",
    ]
    queries = [f"SELECT * FROM {name}" for name in ("users", "`or%ders`", "audit", "tickets")]
    queries += ["SELECT f + 0e0 FROM users", "SHOW CREATE TABLE users"]
    with running(tmp_path, {"db": MARIADB}, mode) as system:
        (run := system.mysql())(schema)
        system.check_rewinding(run, steps, lambda: [run(text) for text in queries])
        assert bool(system.changes.feeds["db"].logged) == (mode == "ports")
        run("INSERT INTO users (d) VALUES (1)")
        assert [one.after for one in system.read() if one.table == "audit"] == ['{"data": "it\'s 5%"}']
        check_shortcuts(system, run)
        check_obstacles(system, system.mysql, "shop.users")
        (run := system.mysql())("""USE shop;
        CREATE TABLE events SELECT seq FROM seq_1_to_6000;
        CREATE TABLE likes (owner bigint REFERENCES users (id) ON DELETE CASCADE);
        INSERT INTO likes SELECT 1 FROM events""")
        mark = system.open()
        run("DELETE FROM users WHERE id > 1;\nINSERT INTO likes VALUES (1)")
        assert system.rewind(mark) == system.changes.hidden == {}
        for table, statement in {"likes": "DELETE FROM users", "events": "TRUNCATE events"}.items():
            mark = system.changes.mark()
            run(statement)
            assert table in system.rewind(mark)["db"]
            assert f"db {table}" in system.changes.hidden


def test_redis(tmp_path, mode):
    require("redis-server")
    steps = [
        "SET a 1; HSET h a 1 b 2; RPUSH l a b; SADD s a b; ZADD z 0.1 a; PFADD p a; XADD x * a 1",
        "RPOPLPUSH l l; EXPIRE a 500; XGROUP CREATE x g 0; MOVE h 3",
        "XREADGROUP GROUP g c STREAMS x >",
        "FLUSHALL",
    ]
    with running(tmp_path, {"db": {"image": "redis", "command": "redis-server --port 6379"}}, mode) as system:
        server, third = (redis.Redis(unix_socket_path=system.socket(), db=n) for n in (0, 3))

        def dump():
            return [
                {k: (one.smembers(k) if k == b"s" else one.dump(k), one.ttl(k) > 0) for k in one.scan_iter()}
                for one in (server, third)
            ]

        def run(text):
            for command in text.split(";"):
                server.execute_command(*command.split())

        system.check_rewinding(run, steps, dump)
        run("SET short 1 PX 1000; SET long 1 PX 100000")
        mark = system.open()
        time.sleep(1.1)
        assert system.read() == []
        assert system.rewind(mark) == {}
        assert 0 < server.pttl("short") <= 1000
        assert 99_000 < server.pttl("long") <= 100_000
        run("SET meanwhile 1")
        assert [one.table for one in system.read()] == ["meanwhile"]
        run("EXPIRE long 9000")
        assert [(change.table, change.key) for change in system.read()] == [("long", LIFETIME)]
        system.restart()
        system.socket()
        assert system.rewind(mark) == {}
        assert server.get("long") == b"1"


def test_redis_with_expiring_fields(tmp_path):
    require("redis-server")
    with running(
        tmp_path, {"db": {"image": "redis", "command": "redis-server --port 6379"}}, "ports"
    ) as system:
        server = redis.Redis(unix_socket_path=system.socket())
        if "hexpire" not in server.command():
            pytest.skip("fields expire from Redis 7.4 on")
        server.hset("holds", mapping={"hall": 1, "short": 2, "long": 3})
        server.hpexpire("holds", 1000, "short")
        server.hpexpire("holds", 100_000, "long")
        mark = system.open()
        time.sleep(1.1)
        assert server.hget("holds", "short") is None
        assert system.read() == [], "an expiry is nobody's work"
        assert system.rewind(mark) == {}
        hall, short, long = server.hpttl("holds", "hall", "short", "long")
        assert hall == -1
        assert 0 < short <= 1000
        assert 99_000 < long <= 100_000
        server.hset("holds", "new", 4)
        server.hexpire("holds", 600, "new")
        assert [(one.before, one.after, one.expires) for one in system.read()] == [(None, '{"new": 4}', True)]
        server.hexpire("holds", 9000, "long")
        assert [one.key for one in system.read()] == [LIFETIME]
        server.hpersist("holds", "long")
        assert {one.expires for one in system.read()} == {True, False}
        assert system.rewind(mark) == {}
        assert sorted(server.hkeys("holds")) == [b"hall", b"long", b"short"]
        assert 99_000 < server.hpttl("holds", "long")[0] <= 100_000


def test_mongodb(tmp_path, mode):
    require("mongod")
    values = [bson.Int64(1), 1.0, bson.Decimal128("1.10"), bson.Binary(b"x" * 16, 4), datetime.datetime.min]
    with running(tmp_path, {"db": {"image": "mongo", "command": "mongod --port 27017"}}, mode) as system:
        client = pymongo.MongoClient(f"mongodb://{system.socket().replace('/', '%2F')}")
        shop = system.stack.enter_context(client).shop
        shop.users.create_index("n", unique=True)
        shop.users.insert_many([{"n": 1, "values": values}, {"_id": {"a": 1}, "n": 2}])
        steps = [
            lambda: shop.orders.insert_one({}),
            lambda: [
                shop.users.update_one({"n": a}, {"$set": {"n": b}}) for a, b in ((1, 3), (2, 1), (3, 2))
            ],
            lambda: shop.users.find_one_and_update({}, {"$set": {"more": 1}}),
            lambda: shop.users.aggregate([{"$out": "orders"}]),
            lambda: shop.users.delete_many({}),
            lambda: client.admin.orders.insert_one({}),
            lambda: client.local.orders.insert_one({}),
        ]
        every = shop.users, shop.orders, client.admin.orders, client.local.orders
        system.check_rewinding(
            lambda step: step(),
            steps,
            lambda: [sorted(map(bson.encode, one.find())) for one in every],
        )
        mark = system.changes.mark()
        shop.users.drop()
        assert system.rewind(mark) == {"db": "the collection users was dropped"}


def test_views_and_large_objects_are_noticed_and_an_ignored_store_is_rewound(tmp_path):
    require("redis-server")
    with running(tmp_path, {"db": POSTGRESQL, "kv": {"image": "redis"}}) as system:
        run, cache = system.postgresql(), redis.Redis(unix_socket_path=system.socket("kv"))
        run("CREATE TABLE sales (n int); CREATE MATERIALIZED VIEW sums AS TABLE sales WITH NO DATA")
        run("CREATE UNIQUE INDEX ON sums (n)")
        system.stores.ignored = ["kv"]
        mark = system.open()
        cache.set("page", "old")
        assert system.changes.hidden == {}
        for statement, table in {
            "REFRESH MATERIALIZED VIEW sums": "sums",
            "INSERT INTO sales VALUES (1)": "sales",
            "REFRESH MATERIALIZED VIEW CONCURRENTLY sums": "sums",
            "SELECT lo_from_bytea(7, 'a')": "pg_largeobject",
            "SELECT lo_put(7, 0, 'b')": "pg_largeobject",
        }.items():
            run(statement)
            assert [change.table for change in system.read()] == [table]
        assert [*system.changes.hidden] == ["db sums", "db pg_largeobject"]
        assert system.rewind(mark) == {}
        assert cache.keys() == system.read() == []


def test_a_new_chunk_of_timescaledb_is_a_write_to_its_table(tmp_path, mode):
    """The statements are those by which the extension stores a first row."""
    with running(tmp_path, {"db": POSTGRESQL}, mode) as system:
        run = system.postgresql()
        run("""CREATE SCHEMA _timescaledb_internal; CREATE SCHEMA _timescaledb_catalog;
        CREATE TABLE _timescaledb_catalog.chunk (id serial); CREATE TABLE readings (value int)""")
        mark = system.open()
        run("""CREATE TABLE _timescaledb_internal._hyper_1_1_chunk () INHERITS (readings);
        INSERT INTO _timescaledb_catalog.chunk DEFAULT VALUES;
        INSERT INTO _timescaledb_internal._hyper_1_1_chunk VALUES (7)""")
        assert [(one.table, one.after) for one in system.read()] == [("readings", '{"value":7}')]
        assert system.rewind(mark) == {}
        assert run("SELECT * FROM readings") == []
        assert len(run("SELECT * FROM _timescaledb_catalog.chunk")) == 1
