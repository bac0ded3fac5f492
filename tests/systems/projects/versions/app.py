"""A list of suppliers.  ``change.py`` says what its new version does differently, and is empty in the old."""

import http.client
import json
import os
import sys
import time
import traceback
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from change import CHANGES
from clients import redis, sql

MIGRATIONS = {
    "first": "CREATE TABLE suppliers (name text PRIMARY KEY, city text, fax text, telex text);"
    "CREATE TABLE plans (name text); CREATE TABLE letters (text text)",
    "required column": "ALTER TABLE suppliers ADD website text NOT NULL",
    "optional column": "ALTER TABLE suppliers ADD website text",
    "emptied column": "UPDATE suppliers SET city = NULL",
    "used column": "ALTER TABLE suppliers DROP fax",
    "unused column": "ALTER TABLE suppliers DROP telex",
    "unknown migration": "SELECT 1",
}
COLUMNS = "name, city" if "used column" in CHANGES else "name, city, fax"


def migrate():
    while True:
        try:
            sql("CREATE TABLE IF NOT EXISTS migrations (name text PRIMARY KEY)")
            break
        except OSError:
            time.sleep(0.1)
    for name in ("first", *CHANGES):
        if name in MIGRATIONS and not sql(f"SELECT name FROM migrations WHERE name = '{name}'"):
            sql(f"INSERT INTO migrations VALUES ('{name}'); {MIGRATIONS[name]}")


def seed():
    sql("INSERT INTO plans VALUES ('free')")


def welcome(name, city="", **_):
    sql(f"INSERT INTO letters VALUES ('Dear {name}')")


def strict_welcome(name):
    welcome(name)


def add(name):
    website = {"website": "none"} if "required column" in CHANGES else {}
    row = {"name": name, "city": "Leeds", **website}
    sql(f"INSERT INTO suppliers ({', '.join(row)}) VALUES {(*row.values(),)} ON CONFLICT DO NOTHING")
    if os.environ.get("QUEUE"):
        import rq
        from redis import Redis

        has_a_city = {"job with a new argument", "job with an ignored argument"} & {*CHANGES}
        task = "app.strict_welcome" if os.environ["QUEUE"] == "strict" else "app.welcome"
        rq.Queue(connection=Redis("redis")).enqueue(task, name, **({"city": "Leeds"} if has_a_city else {}))


if "job with a new argument" in CHANGES:
    strict_welcome = welcome


def show(name):
    row = sql(f"SELECT row_to_json(s) FROM (SELECT {COLUMNS} FROM suppliers WHERE name = '{name}') s")
    return {**json.loads(row), **({"website": None} if "optional column" in CHANGES else {})} if row else 404


def remove(name):
    sql(f"DELETE FROM suppliers WHERE name = '{name}'")


def plans(_):
    key = "plans:2" if "cached list under a new key" in CHANGES else "plans"
    is_a_list = {"cached list", "cached list under a new key"} & {*CHANGES}
    if not (cached := redis(f"GET {key}")):
        number = int(sql("SELECT count(*) FROM plans"))
        redis(f"SET {key} {(cached := json.dumps([number] if is_a_list else number))} EX 600")
    return {"plans": json.loads(cached)[0] if is_a_list else int(cached)}


def price(name):
    back = http.client.HTTPConnection("back", 8000)
    back.request("GET", f"/{'tariffs' if 'renamed call' in CHANGES else 'rates'}/{name}")
    return {"price": json.load(back.getresponse())["rate"]}


ROUTES = {"POST suppliers": add, "GET suppliers": show, "DELETE suppliers": remove, "GET plans": plans}
ROUTES["GET tariffs" if "renamed call" in CHANGES else "GET rates"] = lambda _: {"rate": 12}
ROUTES["GET prices"] = price
if "new route" in CHANGES:
    ROUTES["GET cities"] = lambda _: {"cities": sql("SELECT count(city) FROM suppliers")}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        route, _, name = self.path[1:].partition("/")
        try:
            answer = ROUTES.get(f"{self.command} {route}", lambda _: 404)(name) or {}
        except Exception:
            traceback.print_exc()
            answer = 500
        self.send_response(answer if isinstance(answer, int) else 200)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    do_POST = do_DELETE = do_GET


def serve():
    if os.environ.get("STRICT") and int(sql("SELECT count(*) FROM migrations")) > 1 + len(CHANGES):
        sys.exit("the database is newer than this program")
    ThreadingHTTPServer(("", 8000), Handler).serve_forever()


if __name__ == "__main__":
    globals()[sys.argv[1]]()
