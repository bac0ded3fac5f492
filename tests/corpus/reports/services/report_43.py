"""A usage event that the pipeline delivers again is stored again, so the customer is billed for it twice.

Assumed: PostgreSQL and a stream of Redis, in place of the product's own store and broker.
"""

import kit
from kit import FIXED, route

REPORT = kit.Report(43, "https://github.com/flexprice/flexprice/issues/2763", needs="repeat", at="usage")
SHOWN_BY = "crash"
db = kit.Postgres(f"""
CREATE TABLE usage (id serial PRIMARY KEY, event text {"UNIQUE" if FIXED else ""}, customer text, units int);
""")
broker = kit.Broker()


@route("POST /events")
def ingest(event_id, customer, units):
    broker.send("events", event_id=event_id, customer=customer, units=units)


@route("GET /customers/*/units")
def total(customer):
    return {"units": db.one("SELECT coalesce(sum(units), 0) FROM usage WHERE customer = ?", customer)}


@broker.consumer("events")
def store(event_id, customer, units):
    once = " ON CONFLICT DO NOTHING" if FIXED else ""
    db("INSERT INTO usage VALUES (DEFAULT, ?, ?, ?)" + once, event_id, customer, units)


def journey(ask):
    ask("POST /events", event_id="event-a", customer="acme", units=40)
    ask.until("GET /customers/acme/units", units=40)
    ask("POST /events", event_id="event-b", customer="acme", units=25)
    ask.until("GET /customers/acme/units", units=65)


def is_right(sent):
    return db.one("SELECT count(*) = count(DISTINCT event) FROM usage")
