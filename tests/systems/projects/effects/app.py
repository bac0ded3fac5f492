"""Bugs whose effects are hard to see, and races.  With SOUND=1 they are their correct twins, as long as only
one call is lost.

    python app.py web|loyalty|provider|worker|meter
"""

import contextlib
import itertools
import os
import secrets
import socketserver
import sqlite3
import sys
import time
from http.server import BaseHTTPRequestHandler
from pathlib import Path

from clients import post, postgresql, redis, retried, sql, transaction

SOUND = bool(os.environ.get("SOUND"))


def insert(table, **row):
    values = ", ".join(map(repr, row.values()))
    return f"INSERT INTO {table} ({', '.join(row)}) VALUES ({values}) ON CONFLICT DO NOTHING RETURNING 1"


def set_state(table, name, state):
    return f"UPDATE {table} SET state = '{state}' WHERE name = '{name}'"


def key_of(name):
    """Only the twin has the same key in each attempt."""
    return name if SOUND else "k1" + secrets.token_hex(8)


def twin_retries(statement):
    return retried(sql, statement) if SOUND else sql(statement)


def bill(name):
    sql(insert("bills", name=name, state="due"))


def large_table(name):
    with transaction() if SOUND else postgresql() as run:
        run(insert("receipts", name=name, cents=300))
        run(set_state("bills", name, "settled"))


def sqlite(name):
    retried(lambda: post("loyalty", f"/points/{key_of(name)}"))


def points(key):
    with contextlib.closing(sqlite3.connect("/data/loyalty.db")) as database, database:
        database.execute("CREATE TABLE IF NOT EXISTS points (reason PRIMARY KEY, number)")
        database.execute("REPLACE INTO points VALUES (?, 25)", [key])


def upload(name):
    (file := Path(f"/data/{name}.jpg")).write_bytes(b"\xff\xd8")
    try:
        twin_retries(insert("photos", name=name))
    except OSError:
        file.unlink()
        raise


def double_charge(name):
    retried(post, "provider", f"/charges/{name}", SOUND and name)
    retried(sql, insert("bookings", name=name, state="paid"))


def unbooked_charge(name):
    retried(post, "provider", f"/charges/{name}", name)
    twin_retries(insert("receipts", name=name, cents=1200))


def mail_in_transaction(name):
    def attempt():
        with transaction() as run:
            if run(insert("bookings", name=name, state="announced")):
                post("provider", f"/mails/{name}", key_of(name))

    retried(attempt)


def compensation(name):
    retried(sql, insert("rooms", name=name))
    status = retried(post, "provider", f"/declined/{name}", name)
    with contextlib.suppress(OSError):
        twin_retries(f"DELETE FROM rooms WHERE name = '{name}'")
    return status


def busy_table(name):
    retried(lambda: sql(insert("journal", name=key_of(name), cents=450)))


def quota(name):
    def attempt():
        with transaction() as run:
            if run(insert("bookings", name=name, state="paid")) or not SOUND:
                run("UPDATE quotas SET tokens = tokens - 30")

    retried(attempt)


def given_up(name):
    retried(sql, insert("bookings", name=name, state="nouveau"))
    try:
        sql(insert("rooms", name=name))
    except OSError:
        if SOUND:
            sql(f"DELETE FROM rooms WHERE name = '{name}'")
        sql(set_state("bookings", name, "caduc"))
        raise
    retried(sql, set_state("bookings", name, "valide"))


def late_key(name):
    if not redis(f"GET handled:{name}"):
        sql(insert("receipts", name=key_of(name), cents=800))
        redis(f"SET handled:{name} yes EX 3600")


def article(name):
    sql(insert("articles", name=name, stock=3, cents=900))


def last_item(name):
    with transaction() as run:
        if run(f"SELECT stock FROM articles WHERE name = '{name}'" + " FOR UPDATE" * SOUND) == "0":
            return 409
        run(f"UPDATE articles SET stock = stock - 1 WHERE name = '{name}'")


def voucher(name):
    with transaction() as run:
        if SOUND:
            run("SELECT id FROM quotas FOR UPDATE")
        if run(f"SELECT 1 FROM vouchers WHERE name = '{name}'"):
            return 409
        run(insert("vouchers", name=name))


def lost_update(name):
    likes = int(redis(f"GET likes:{name}") or 0)
    redis(f"INCR likes:{name}" if SOUND else f"SET likes:{name} {likes + 1}")


def stale_cache(name):
    if (cents := redis(f"GET cents:{name}")) is None:
        cents = sql(f"SELECT cents FROM articles WHERE name = '{name}'")
        redis(f"SET cents:{name} {cents} EX 600" + " NX" * SOUND)
    return cents


def discount(name):
    retried(sql, f"UPDATE articles SET cents = 600 WHERE name = '{name}'")
    retried(redis, f"SET cents:{name} 600 EX 600")


def early_job(name):
    def attempt():
        with postgresql() if SOUND else transaction() as run:
            run(insert("parcels", name=name, state="packed"))
            redis(f"LPUSH labels {name}")

    retried(attempt)


def worker(turn):
    if name := redis("LINDEX printing 0") or redis("BRPOPLPUSH labels printing 1"):
        time.sleep(0.1)
        sql(set_state("parcels", name, "sent"))
        redis(f"LREM printing 1 {name}")


def meter(turn):
    time.sleep(0.7)
    sql(insert("journal", name=secrets.token_hex(8), cents=turn % 97))


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        _, action, name = self.path.split("/")
        try:
            result = {"charges": 201, "mails": 202, "declined": 402}.get(action) or globals()[action](name)
        except OSError:
            result = 500
        body = result.encode() if isinstance(result, str) else b""
        self.send_response_only(result if isinstance(result, int) else 200)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.do_POST()


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address, request_queue_size = True, 128


if sys.argv[1] not in ("worker", "meter"):
    Server(("", 8000), Handler).serve_forever()
for turn in itertools.count():
    try:
        globals()[sys.argv[1]](turn)
    except OSError:
        time.sleep(0.1)
