"""After PostgreSQL has restarted, the lasting connection for metadata stays closed until the server restarts.

Assumed: only the page of a map uses it, and all other statements get a working connection.
"""

import asyncio
from contextlib import suppress

import asyncpg
import kit
from kit import FIXED, route

REPORT = kit.Report(61, "https://github.com/CartoDB/cartodb/issues/3551", needs="fault", at="GET /maps/")
db = kit.Postgres("CREATE TABLE maps (name text PRIMARY KEY, title text);")


class Metadata:
    """A connection that outlives its request."""

    def __init__(self):
        self.loop, self.connection = asyncio.new_event_loop(), None

    async def fetch(self, text, *values):
        if FIXED and self.connection:
            try:
                await self.connection.execute("SELECT 1")
            except Exception:
                self.connection.terminate()
                self.connection = None
        if not self.connection:
            self.connection = await asyncpg.connect(
                **db.address, user="postgres", ssl=False, timeout=10, command_timeout=10
            )
        return await self.connection.fetchval(text, *values)


IDLE = []


def metadata(text, *values):
    kit.before_call()
    try:
        kept = IDLE.pop()
    except IndexError:
        kept = Metadata()
    try:
        return kept.loop.run_until_complete(kept.fetch(text, *values))
    finally:
        IDLE.append(kept)


@route("PUT /maps/*")
def save(name, title):
    db("INSERT INTO maps VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET title = excluded.title", name, title)


@route("GET /maps")
def index():
    return {"maps": [name for (name,) in db("SELECT name FROM maps ORDER BY name")]}


@route("GET /maps/*/embed")
def embed(name):
    title = metadata("SELECT title FROM maps WHERE name = $1", name)
    return {"title": title} if title else 404


def journey(ask):
    ask("PUT /maps/rivers", title="Rivers of Spain")
    ask("GET /maps")
    ask("GET /maps/rivers/embed")


def clash(trial):
    journey(trial)
    others = "backend_type = 'client backend' AND pid <> pg_backend_pid()"
    db(f"SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE {others}")
    for _ in range(3):
        with suppress(Exception):
            return embed("rivers") == {"title": "Rivers of Spain"}
    return False


def is_right(sent):
    return index()["maps"] in ([], ["rivers"])
