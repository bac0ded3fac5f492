"""The leading replica hands work to its own service, with a token that each replica makes up for itself.

The other replicas answer 403.  Assumed: a lock in PostgreSQL picks the leader, and a refused file has failed.
"""

import secrets
import threading
from unittest.mock import patch

import kit
from kit import FIXED, every, route

REPORT = kit.Report(
    54,
    "https://github.com/argoproj-labs/old-argo-dataflow/issues/319",
    needs="neither",
    at="/process|403|failed",
    workers=0,
    options=("--as", "replicas"),
)
db = kit.Postgres("""
CREATE TABLE files (name text PRIMARY KEY, content text, state text DEFAULT 'new', words int);
CREATE TABLE secrets (token text);
INSERT INTO secrets VALUES (gen_random_uuid());
""")
replicas = kit.Service("web")


def own_token():
    if FIXED:
        return db.one("SELECT token FROM secrets")
    return kit.MEMORY.setdefault("token", secrets.token_hex())


@route("PUT /files/*")
def upload(name, content):
    db("INSERT INTO files (name, content) VALUES (?, ?) ON CONFLICT DO NOTHING", name, content)


@route("GET /files/*")
def show(name):
    for state, words in db("SELECT state, words FROM files WHERE name = ?", name):
        return {"state": state, "words": words}
    return 404


@route("POST /process")
def process(name, token):
    if token != own_token():
        return 403
    content = db.one("SELECT content FROM files WHERE name = ?", name)
    db("UPDATE files SET state = 'done', words = ? WHERE name = ?", len(content.split()), name)


@every(1)
def lead():
    if not db.one("SELECT pg_try_advisory_lock(1)"):  # held until this turn's connection closes
        return
    for (name,) in db("SELECT name FROM files WHERE state = 'new' ORDER BY name"):
        try:
            replicas("POST /process", name=name, token=own_token())
        except OSError as error:
            if "403" not in str(error):
                raise
            db("UPDATE files SET state = 'failed' WHERE name = ?", name)


def main():
    threading.Thread(target=kit.work, daemon=True).start()
    kit.serve()


def journey(ask):
    ask("PUT /files/monday.txt", content="rain all day")
    ask.until("GET /files/monday.txt", state="done")
    ask("PUT /files/tuesday.txt", content="sunny")
    ask.until("GET /files/tuesday.txt", state="done")


def clash(trial):
    def call_another_replica(*arguments):
        with patch.object(kit, "MEMORY", {}):
            return trial.call(*arguments)

    journey(trial)
    trial("PUT /files/wednesday.txt", content="fog")
    with patch.object(kit, "call", call_another_replica):
        trial.pause()


def is_right(sent):
    return not db("SELECT name FROM files WHERE state <> 'done'")
