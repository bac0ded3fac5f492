"""An object is deleted while a scan of it is already scheduled.  The scan's result creates the object again.

Assumed: PostgreSQL, that a new object is scanned at once, and that a result names its object.
"""

import kit
from kit import FIXED, route

REPORT = kit.Report(
    50,
    "https://github.com/SSC-ICT-Innovatie/nl-kat-coordination/issues/2497",
    needs="overlap",
    at="objects",
    also=("twice",),
)
db = kit.Postgres("CREATE TABLE objects (hostname text PRIMARY KEY, address text);" + kit.OUTBOX)
broker, graph = kit.Broker(outbox=db if FIXED else None), kit.Service("graph")


@route("POST /objects")
def add(hostname):
    with db.transaction(FIXED):
        if not db("INSERT INTO objects VALUES (?) ON CONFLICT DO NOTHING RETURNING 1", hostname):
            return 409
        broker.send("scans", hostname=hostname)


@route("GET /objects/*")
def show(hostname):
    return {
        "addresses": [
            address for (address,) in db("SELECT address FROM objects WHERE hostname = ?", hostname)
        ]
    }


@route("POST /objects/*/delete")
def delete(hostname):
    db("DELETE FROM objects WHERE hostname = ?", hostname)


@route("POST /observations")
def observe(hostname, address):
    if FIXED:
        db("UPDATE objects SET address = ? WHERE hostname = ?", address, hostname)
    else:
        update = " ON CONFLICT (hostname) DO UPDATE SET address = excluded.address"
        db("INSERT INTO objects VALUES (?, ?)" + update, hostname, address)


@broker.consumer("scans")
def scan(hostname):
    graph("POST /observations", hostname=hostname, address="192.0.2.7")


def journey(ask):
    ask("POST /objects", hostname="shop.example.org")
    ask.until("GET /objects/shop.example.org", addresses=["192.0.2.7"])
    ask("POST /objects/shop.example.org/delete")
    return ask("GET /objects/shop.example.org") == {"addresses": []}


def clash(ask):
    ask("POST /objects", hostname="shop.example.org")
    ask("POST /objects/shop.example.org/delete")
    ask.pause()
    ask.pause()
    return ask("GET /objects/shop.example.org") == {"addresses": []}


def is_right(sent):
    return not db("SELECT hostname FROM objects WHERE address IS NULL")
