"""The names of the statements that JDBC, Hibernate, pgx and sqlc send."""

import pytest

from polyarch.runtimes.links.protocols.mysql import MySql
from polyarch.runtimes.links.protocols.names import SESSION
from polyarch.runtimes.links.protocols.postgresql import PostgreSql
from polyarch.runtimes.links.protocols.sql import statement_name


def message(kind, body):
    return kind + (4 + len(body)).to_bytes(4) + body


@pytest.mark.parametrize(
    ("statement", "name"),
    [
        (b"-- ping", SESSION),
        (b"-- name: Order :one\nSELECT * FROM orders", "SELECT FROM orders"),
        (b"-- it's the last\nUPDATE orders SET note = '--'", "UPDATE orders"),
        (b"select nextval('orders_seq')", SESSION),
        (b"INSERT INTO orders VALUES (nextval('orders_seq'))", "INSERT INTO orders"),
    ],
)
def test_comments_and_the_allocation_of_ids_are_no_calls(statement, name):
    assert statement_name(statement) == name


def test_a_statement_that_was_prepared_behind_another_keeps_its_name():
    decoder = PostgreSql()
    decoder.prepare(message(b"P", b"\0BEGIN\0\0\0") + message(b"P", b"S_2\0DELETE FROM outbox\0\0\0"))
    assert decoder.request(message(b"B", b"\0S_2\0"), new_turn=True) == "DELETE FROM outbox"


@pytest.mark.parametrize(
    ("statement", "name"),
    [
        (b"SELECT EXTRACT(year FROM created) FROM orders", "SELECT FROM orders"),
        (b"select substring(lower(a) from 2), trim(both from b) from orders", "SELECT FROM orders"),
        (b"SELECT a IS NOT DISTINCT FROM b FROM orders", "SELECT FROM orders"),
        (b"SELECT EXTRACT(epoch FROM (SELECT max(created) FROM orders))", "SELECT FROM orders"),
        (b"SELECT count(*) FROM (SELECT 1 FROM ONLY orders) AS counted", "SELECT FROM orders"),
        (b"SELECT charge(substring(code FROM 2))", "SELECT"),
        (b"/* copied\nfrom billing */ SELECT * FROM orders", "SELECT FROM orders"),
        (b"SELECT E'it\\'s from home' FROM orders", "SELECT FROM orders"),
        (b"SELECT 'C:\\' FROM orders WHERE a = 'b'", "SELECT FROM orders"),
        (b"WITH due AS (SELECT id FROM jobs FOR UPDATE SKIP LOCKED) UPDATE jobs SET n = 1", "UPDATE jobs"),
        (b"ALTER TABLE a ADD b int REFERENCES c ON UPDATE CASCADE ON DELETE SET NULL", "ALTER"),
        (b"DELETE FROM ONLY orders", "DELETE FROM orders"),
        (b"UPDATE ONLY orders SET n = 1", "UPDATE orders"),
    ],
)
def test_a_statement_is_named_after_its_table(statement, name):
    assert statement_name(statement) == name


def test_a_string_of_mysql_does_not_end_at_an_escaped_quote():
    query = b"\0\0\0\0\3# it's a read\nSELECT * FROM notes WHERE text = 'don\\'t delete from carts'"
    assert MySql().request(query, new_turn=True) == "SELECT FROM notes"
