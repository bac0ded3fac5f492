"""Takes an order: asks for its user, reserves its product, and queues its payment."""

import uuid

from database import transaction
from service import call, insist, serve


def show(product):
    return call("GET", f"http://products:8000/products/{product}")


def place(user):
    if (status := call("GET", f"http://users:8000/users/{user}")) != 200:
        return status
    order = str(uuid.uuid4())
    try:
        reservation("PUT", order)
    except OSError:
        insist(reservation, "DELETE", order)
        return 503
    insist(store, order)
    return 201


def reservation(method, order):
    if (status := call(method, f"http://products:8000/reservations/{order}")) != 200:
        raise OSError(f"products answers {status}")


def store(order):
    with transaction() as sql:
        if sql("INSERT INTO orders VALUES ($1) ON CONFLICT DO NOTHING RETURNING id", order):
            sql("INSERT INTO queue VALUES ($1)", order)


serve({"GET /products": show, "POST /orders": place})
