"""What Polyarch reads of settings and statements, in order to attach a standby or a pooler."""

import pytest

from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.products.attachments.database import Unavailable
from polyarch.own_systems.products.attachments.preparation import ready_for_a_standby
from polyarch.own_systems.products.attachments.splitter import begins_a_statement, session_changes
from polyarch.own_systems.products.catalogue.mysql.standby import in_dialect, settings_to_copy
from polyarch.own_systems.products.catalogue.postgresql import pooler
from polyarch.own_systems.products.catalogue.postgresql.pooler import about_prepared_statements, configuration
from polyarch.own_systems.products.catalogue.postgresql.session_state import SessionState
from polyarch.own_systems.products.catalogue.postgresql.wire import Message, query


def prepared(folder, value, setting="REPLICA"):
    (folder / "polyarch.yaml").write_text(f"read_replica: {setting}")
    web = Service(name="web", command=("web",), folder="/", environment={"REPLICA": value})
    store = Service(name="postgres", command=("postgres",), folder="/", what="PostgreSQL")
    file = str(folder / "compose.yaml")
    return ready_for_a_standby(Description(name="shop", file=file, root=str(folder), services=(web, store)))


@pytest.mark.parametrize(
    ("form", "port"),
    [
        ("{}", 5432),
        ("{}:6543", 6543),
        ("postgres://postgres:postgres@{}/postgres", 5432),
        ("postgres://postgres:1234@{}:5433/postgres?sslmode=disable", 5433),
        ("jdbc:postgresql://{}/postgres", 5432),
        ("user=postgres host={} port=5434", 5434),
        ("Username=postgres;Host={};Port=5435", 5435),
    ],
)
def test_only_the_host_of_the_replicas_setting_is_replaced(tmp_path, form, port):
    found = prepared(tmp_path, form.format("postgres"))
    assert found.services[0].environment["REPLICA"] == form.format(found.replica_alias.address)
    assert (found.replica_alias.store, found.replica_alias.port) == ("postgres", port)


@pytest.mark.parametrize(
    ("value", "setting", "error"),
    [
        ("postgres://postgres:secret@postgres.example.com/shop", "REPLICA", "names no PostgreSQL"),
        ("postgres", "OTHER", "no service sets OTHER"),
        ("postgres", "{a: b}", "takes the name of a variable"),
    ],
)
def test_a_setting_that_leads_nowhere_is_refused_without_its_value(tmp_path, value, setting, error):
    with pytest.raises(ValueError, match=f"polyarch.yaml.*1.*{error}") as raised:
        prepared(tmp_path, value, setting)
    assert "secret" not in str(raised.value)


@pytest.mark.parametrize(
    ("text", "used"),
    [
        ("/* app */ SET SESSION search_path TO a; listen jobs", {"setting", "listen"}),
        ("SELECT set_config('app.tenant', $1, false)", {"setting"}),
        ("SELECT set_config('app.tenant', 'a', true), false", set()),
        ("SET TIME ZONE 'UTC'; SET TRANSACTION READ ONLY; UPDATE a SET b = 1", set()),
        ("INSERT INTO a VALUES ('; SET x = pg_advisory_lock(1)'); DO $f$ x; LISTEN y $f$", set()),
        ("SELECT pg_advisory_xact_lock(1); CREATE TEMP TABLE a (b int) ON COMMIT DROP", set()),
        ("SELECT pg_try_advisory_lock(1); CREATE TEMP TABLE a (b int)", {"lock", "temporary"}),
    ],
)
def test_only_state_that_outlives_a_transaction_is_noted(text, used):
    state = SessionState()
    state.hear_client(query(text))
    assert {*state.used} == used


def test_the_other_session_gets_settings_and_names_but_no_write():
    assert session_changes(query("SET a = 1; INSERT INTO b VALUES (1)")) == [bytes(query("SET a = 1"))]
    assert session_changes(Message(b"P", b"name\0SELECT 1\0\0\0"))
    assert not session_changes(Message(b"P", b"\0SELECT 1\0\0\0"))
    assert begins_a_statement(Message(b"B", b"\0name\0"))
    assert not begins_a_statement(Message(b"B", b"\0\0"))


@pytest.mark.parametrize(
    ("version", "word"), [("11.4.2-MariaDB", "MASTER"), ("8.0.40", "MASTER"), ("8.4.3", "BINARY LOG")]
)
def test_each_server_is_asked_in_its_own_words(version, word):
    assert in_dialect("SHOW MASTER STATUS", version) == f"SHOW {word} STATUS"


def test_a_missing_pgbouncer_is_named_with_its_package(monkeypatch):
    monkeypatch.setattr(pooler, "installed", lambda *_: "")
    with pytest.raises(Unavailable, match="apt install pgbouncer"):
        pooler.find_pgbouncer()


def test_a_standby_gets_the_settings_of_its_primary_but_keeps_its_role():
    primary = {"time_zone": "Asia/Tokyo", "group_concat_max_len": "9", "read_only": "OFF", "server_id": "1"}
    standby = dict.fromkeys(primary, "other")
    assert settings_to_copy(primary | {"wait_timeout": "5"}, standby | {"wait_timeout": "5"}) == [
        "SET GLOBAL time_zone = 'Asia/Tokyo'",
        "SET GLOBAL group_concat_max_len = 9",
    ]


@pytest.mark.parametrize(
    ("version", "loses_the_style", "carries_statements"),
    [("1.18.0", True, False), ("1.20.1", False, False), ("1.21.0", False, True), ("1.25.1", False, True)],
)
def test_pgbouncer_does_what_its_version_can(tmp_path, version, loses_the_style, carries_statements):
    program = tmp_path / "pgbouncer"
    program.write_text(f"#!/bin/sh\necho PgBouncer {version}; echo libevent 2.1.12")
    program.chmod(0o755)
    found = pooler.version_of(str(program))
    state = pooler.Pooler(tmp_path, "PgBouncer", "transaction", found).state
    state.hear_client(query("SET intervalstyle = iso_8601"))
    assert ("setting" in state.used) == loses_the_style
    settings = pooler.configuration(tmp_path, "transaction", found)
    assert ("max_prepared_statements = 200" in settings) == carries_statements


@pytest.mark.parametrize(("version", "is_carried"), [((1, 18), False), ((1, 22), True), ((1, 25), True)])
def test_the_answer_says_whether_the_pooler_carried_prepared_statements(tmp_path, version, is_carried):
    assert ("max_prepared_statements" in configuration(tmp_path, "transaction", version)) == is_carried
    assert about_prepared_statements(version).startswith("It carried") == is_carried
