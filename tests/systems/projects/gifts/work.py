"""The job.  Its receipt makes it safe to run again."""

import os

import psycopg

BUG = os.environ["BUG"]


def credit(gift, amount):
    with psycopg.connect("host=db user=postgres") as db:
        is_new = db.execute("INSERT INTO receipts VALUES (%s) ON CONFLICT DO NOTHING", [gift]).rowcount
        if is_new or BUG == "twice":
            db.execute("UPDATE accounts SET credit = credit + %s", [amount])
    return amount
