"""The names of the statements that JDBC, Hibernate, pgx and sqlc send."""

import pytest

from polyarch.runtimes.links.call_names import SESSION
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
