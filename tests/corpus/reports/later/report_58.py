"""An upgrade replaces motions with polls, and drops the old table without converting its rows.

Assumed: the server migrates at its start, and votes are left out.  The twin keeps a view for the old version.
"""

from unittest.mock import patch

import kit
from kit import FIXED, route

REPORT = kit.Report(
    58,
    "https://github.com/loomio/loomio/issues/4259",
    needs="neither",
    at="motions|/proposals",
    options=("--since", "before"),
)
VERSION = 2
db = kit.Postgres("CREATE TABLE motions (id serial PRIMARY KEY, title text, outcome text);")


def table():
    return "motions" if VERSION == 1 else "polls"


def migrate():
    with db.transaction():
        db("SELECT pg_advisory_xact_lock(1)")
        if db.one("SELECT to_regclass(?) IS NOT NULL", table()):
            return
        if FIXED:
            db("ALTER TABLE motions RENAME TO polls")
            db("CREATE VIEW motions AS SELECT id, title, outcome FROM polls")
        else:
            db("CREATE TABLE polls (id serial PRIMARY KEY, title text, outcome text)")
            db("DROP TABLE motions")
        db("ALTER TABLE polls ADD kind text DEFAULT 'proposal'")


@route("POST /proposals")
def propose(title):
    return {"id": db.one(f"INSERT INTO {table()} (title) VALUES (?) RETURNING id", title)}


@route("PUT /proposals/*/outcome")
def decide(proposal, outcome):
    if not db(f"UPDATE {table()} SET outcome = ? WHERE id = ? RETURNING id", outcome, proposal):
        return 404


@route("GET /proposals")
def show():
    rows = db(f"SELECT title, outcome FROM {table()} ORDER BY id")
    return {"proposals": [{"title": title, "outcome": outcome} for title, outcome in rows]}


def main():
    migrate()
    db.release()
    kit.serve()


def journey(ask):
    proposal = ask("POST /proposals", title="Meet on Fridays")["id"]
    ask(f"PUT /proposals/{proposal}/outcome", outcome="Agreed")
    ask("GET /proposals")


def clash(trial):
    with patch.dict(globals(), VERSION=1):
        journey(trial)
        before = show()
    migrate()
    return show() == before


def is_right(sent):
    return not db("SELECT id FROM polls WHERE title IS NULL")
