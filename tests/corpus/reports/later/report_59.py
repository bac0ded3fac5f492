"""The hourly removal of expired entries calls a function that was disabled, and its error ends the server.

Assumed: SQLite, and that the entries are sessions.  As in Node.js, an uncaught error in a timer is fatal.
"""

import os
import threading
import time
import traceback
import uuid

import kit
from kit import FIXED, route

REPORT = kit.Report(
    59,
    "https://github.com/CommunitySolidServer/CommunitySolidServer/issues/1247",
    needs="neither",
    at="(?i)timer|hour|exit|crash|NotImplemented",
)
HOUR = 3600
db = kit.Sqlite("CREATE TABLE IF NOT EXISTS entries (key text PRIMARY KEY, account text, expires real);")


@route("POST /sessions")
def log_in(account):
    key = str(uuid.uuid4())
    db("INSERT INTO entries VALUES (?, ?, ?)", key, account, kit.now() + HOUR)
    return {"id": key}


@route("GET /sessions/*")
def show(key):
    account = db.one("SELECT account FROM entries WHERE key = ? AND expires > ?", key, kit.now())
    return {"account": account} if account else 404


def entries():
    if not FIXED:
        raise NotImplementedError("this storage cannot list its entries")
    return db("SELECT key, expires FROM entries")


def remove_expired():
    for key, expires in entries():
        if expires <= kit.now():
            db("DELETE FROM entries WHERE key = ?", key)


def tick(end_process=os._exit):
    try:
        remove_expired()
    except Exception:
        traceback.print_exc()
        if not FIXED:
            end_process(1)
    db.release()


def main():
    def repeat():
        while True:
            time.sleep(HOUR)
            tick()

    threading.Thread(target=repeat, daemon=True).start()
    kit.serve()


def journey(ask):
    session = ask("POST /sessions", account="ada")["id"]
    ask(f"GET /sessions/{session}")


def clash(trial):
    journey(trial)
    trial.clock += HOUR
    exits = []
    tick(exits.append)
    return not exits


def is_right(sent):
    return not db("SELECT key FROM entries WHERE expires <= ?", kit.now())
