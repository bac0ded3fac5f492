"""Reserves a product for an order.  A reservation that arrives after its own cancellation stays for ever."""

from database import transaction
from service import serve


def find(name):
    with transaction() as sql:
        return 200 if sql("SELECT name FROM products WHERE name = $1", name) else 404


def reserve(order):
    with transaction() as sql:
        sql("INSERT INTO reservations VALUES ($1, 'held') ON CONFLICT DO NOTHING", order)
    return 200


def cancel(order):
    with transaction() as sql:
        sql("DELETE FROM reservations WHERE id = $1", order)
    return 200


serve({"GET /products": find, "PUT /reservations": reserve, "DELETE /reservations": cancel})
