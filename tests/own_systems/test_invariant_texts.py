"""What the shell and the database get from an invariant.  Nothing here is run."""

import json

import pytest

from polyarch.core.redaction import redacted_field
from polyarch.own_systems.description.invariants import invariants_in
from polyarch.own_systems.description.settings import read_settings
from polyarch.own_systems.readers.detect import described


@pytest.fixture
def read(tmp_path, monkeypatch):
    def invariant(given):
        monkeypatch.setenv("LIMIT", "7")
        (tmp_path / ".env").write_text("OUT=exports\n")
        database = {"image": "postgres:16", "environment": {"POSTGRES_HOST_AUTH_METHOD": "trust"}}
        (file := tmp_path / "compose.yaml").write_text(json.dumps({"services": {"db": database}}))
        (tmp_path / "polyarch.yaml").write_text(json.dumps({"invariants": [given]}))
        return invariants_in(described(str(file), False, ""))[0]

    return invariant


@pytest.mark.parametrize(
    "text",
    [
        "d=$(mktemp -d); ls $d/* ${d}/*",
        'test -z "$debts"',
        "OUT=$(mktemp -d); ls $OUT/*",
        "for OUT in a b; do ls ${OUT:?}; done",
        "n=1; test ${n:-0} = 0",
        "cd out && ls $PWD/*",
        ". ./settings.sh; ls $OUT/*",
        "echo ${name%.csv} ${#name} $1 $? | awk '{print $NF}'",
        "set -e; curl $POLYARCH_URL ${POLYARCH_PORT_DB}",
        "test -z \"$(psql -c 'select 1 from debts')\"",
    ],
)
def test_a_command_keeps_its_own_variables(read, text):
    assert read(text).command == text


def test_variables_that_are_set_and_double_dollars_are_replaced(read):
    assert read("echo '$OUT' ${LIMIT} $$own ${NONE:-5}").command == "echo 'exports' 7 $own 5"


def test_a_query_keeps_its_dollar_quotes(read):
    assert read("SELECT $q$ a $q$, '$cash' LIMIT $LIMIT").sql == "SELECT $q$ a $q$, '$cash' LIMIT 7"


@pytest.mark.parametrize(
    "text", ["/* a */ SELECT 1", "# a\nselect 1", "SELECT*FROM t", "SET a = 1; SELECT 1", "-- a", "CALL a()"]
)
def test_sql_is_never_a_command(read, text):
    assert read(text).sql == text


def test_a_mistyped_query_is_refused(read):
    with pytest.raises(ValueError, match="may be a query or a command"):
        read("SELCT id FROM accounts WHERE debt > credit")


def test_anchors_and_setup_commands_keep_their_variables(tmp_path):
    text = "x-a: &a ls $d ${e%x}\ninvariants: [*a]\nsetup: [{service: web, command: ls $d}]"
    (tmp_path / "polyarch.yaml").write_text(text)
    found = read_settings(tmp_path / "compose.yaml", {})
    assert (found["invariants"], found["setup"][0]["command"]) == (["ls $d ${e%x}"], "ls $d")


@pytest.mark.parametrize(
    "given",
    [
        "SELECT 1 FROM users WHERE api_key <> 'hunter'",
        {"command": "mysql -u root -phunter -e ''"},
        {"command": "redis-cli -p 1 -a 'hunter' ping"},
        {"command": "PGPASSWORD=hunter psql"},
    ],
)
def test_a_name_holds_no_secret(read, given):
    assert "hunter" not in read(given).name


def test_a_row_shows_its_data_but_no_secret():
    secret = {"password": "a b", "password_digest": "abc", "resetToken": "abc", "x": "$2b$12$abc"}
    assert {redacted_field(*one) for one in secret.items()} == {"***"}
    plain = {"credit": "-5000", "status": "paid", "tokens": "40000"}
    assert {name: redacted_field(name, value) for name, value in plain.items()} == plain


@pytest.mark.parametrize("text", ["sh check.sh $OUT ${LIMIT}", "SELECT 1 FROM t WHERE a = '$OUT'"])
def test_a_name_shows_variables_and_not_their_values(read, text):
    assert read(text).name == text
