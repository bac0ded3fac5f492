"""A listener forwards each block's event.  If the destination is down, it still moves on to the next block.

Assumed: PostgreSQL, and an HTTP destination that ignores repeats.  The web service plays the node.
"""

import traceback

import kit
from kit import FIXED, every, route

REPORT = kit.Report(
    44, "https://github.com/eventeum/eventeum/issues/108", needs="fault", at="received|subscriber"
)
SHOWN_BY = "error"
db = kit.Postgres("""
CREATE TABLE blocks (number int PRIMARY KEY, hash text UNIQUE, amount int);
CREATE TABLE latest_block (id int PRIMARY KEY, number int);
CREATE TABLE received (hash text PRIMARY KEY, amount int);
INSERT INTO latest_block VALUES (1, 0);
""")
node, subscriber = kit.Service("web"), kit.Service("subscriber")


@route("POST /transactions")
def mine(hash, amount):
    with db.transaction():
        db("LOCK TABLE blocks IN EXCLUSIVE MODE")
        db("INSERT INTO blocks SELECT count(*) + 1, ?, ? FROM blocks ON CONFLICT DO NOTHING", hash, amount)


@route("GET /blocks/after/*")
def blocks(number):
    return {"blocks": db("SELECT * FROM blocks WHERE number > ? ORDER BY number", number)}


@route("GET /transfers/*")
def show(hash):
    return subscriber(f"GET /events/{hash}")


@route("POST /events")
def receive(hash, amount):
    db("INSERT INTO received VALUES (?, ?) ON CONFLICT DO NOTHING", hash, amount)


@route("GET /events/*")
def received(hash):
    return {"amount": db.one("SELECT amount FROM received WHERE hash = ?", hash)}


@every(1)
def listen():
    latest = db.one("SELECT number FROM latest_block")
    for number, hash, amount in node(f"GET /blocks/after/{latest}")["blocks"]:
        try:
            subscriber("POST /events", hash=hash, amount=amount)
        except OSError:
            if FIXED:
                raise
            traceback.print_exc()
        db("UPDATE latest_block SET number = greatest(number, ?)", number)


def journey(ask):
    ask("POST /transactions", hash="0xa1", amount=70)
    ask.until("GET /transfers/0xa1", amount=70)


def is_right(sent):
    return db("SELECT hash, amount FROM blocks") == db("SELECT hash, amount FROM received")
