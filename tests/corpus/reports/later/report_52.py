"""A client gives up on a slow request that then succeeds.  Its retry stores the same memories again.

Assumed: SQLite in place of the product's own store.  The slow splitting of the text is a plain split here.
"""

import hashlib

import kit
from kit import FIXED, route

REPORT = kit.Report(52, "https://github.com/P0luz/Ombre-Brain/pull/103", needs="repeat", at="/grow|buckets")
db = kit.Sqlite("""
CREATE TABLE IF NOT EXISTS buckets (id integer PRIMARY KEY, content text);
CREATE TABLE IF NOT EXISTS fingerprints (digest text PRIMARY KEY);
""")


@route("POST /grow")
def grow(content):
    memories = content.split(". ")
    digest = hashlib.sha256(content.encode()).hexdigest()
    with db.transaction():
        if not FIXED or db("INSERT OR IGNORE INTO fingerprints VALUES (?) RETURNING digest", digest):
            for memory in memories:
                db("INSERT INTO buckets (content) VALUES (?)", memory)
    return {"stored": len(memories)}


@route("GET /buckets")
def show():
    return {"buckets": [content for (content,) in db("SELECT content FROM buckets ORDER BY id")]}


def journey(ask):
    ask("POST /grow", content="Ada moved to Leeds. She has a cat")
    ask("GET /buckets")


def is_right(sent):
    return db.one("SELECT count(*) = count(DISTINCT content) FROM buckets")
