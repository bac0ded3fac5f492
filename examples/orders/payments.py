"""Charges the orders in the queue.  It tries again if a connection breaks, but takes any answer for a yes."""

import time

from database import transaction
from service import call, insist


def charge_the_next():
    with transaction() as sql:
        for order in sql("SELECT id FROM queue LIMIT 1 FOR UPDATE SKIP LOCKED"):
            call("POST", "https://api.payments.example/v1/charges", {"Idempotency-Key": order})
            sql("INSERT INTO payments VALUES ($1)", order)
            sql("DELETE FROM queue WHERE id = $1", order)


while True:
    insist(charge_the_next)
    time.sleep(0.1)
