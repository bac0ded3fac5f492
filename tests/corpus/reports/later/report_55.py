"""An edit leaves a book's time of change as it was, so other browsers get 304 and keep showing the old name.

The cause is taken from the commit that closed the report.  Assumed: SQLite, and one book on a page.
"""

import json
import re
from email.utils import formatdate
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import kit
from kit import FIXED, route

REPORT = kit.Report(55, "https://github.com/enchant97/note-mark/issues/138", needs="neither", at="/books/")
db = kit.Sqlite("CREATE TABLE IF NOT EXISTS books (slug text PRIMARY KEY, name text, updated_at integer);")


@route("POST /books")
def create(slug, name):
    if not db("INSERT OR IGNORE INTO books VALUES (?, ?, ?) RETURNING slug", slug, name, int(kit.now())):
        return 409


@route("PATCH /books/*")
def rename(slug, name):
    if FIXED:  # the header has whole seconds, and must change with each edit
        change = "name = ?1, updated_at = max(updated_at + 1, ?2)"
        db(f"UPDATE books SET {change} WHERE slug = ?3 AND name <> ?1", name, int(kit.now()), slug)
    else:
        db("UPDATE books SET name = ? WHERE slug = ?", name, slug)


@route("GET /books/*")
def show(slug):
    for name, updated_at in db("SELECT name, updated_at FROM books WHERE slug = ?", slug):
        return {"name": name, "modified": formatdate(updated_at, usegmt=True)}
    return 404


class Handler(kit.Handler):
    def do_GET(self):
        if not re.fullmatch("/books/[^/]+", self.path):
            return super().do_GET()
        status, book = kit.attempt(lambda: kit.dispatch(f"GET {self.path}", {}))
        modified = book.pop("modified", None)
        is_known = modified and modified == self.headers["If-Modified-Since"]
        self.send_response(304 if is_known else status)
        if modified:
            self.send_header("Cache-Control", "private, max-age=0, must-revalidate")
            self.send_header("Last-Modified", modified)
        if is_known:
            return self.end_headers()
        body = json.dumps(book).encode()
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def main():
    kit.serve(handler=Handler)


def journey(ask):
    ask("POST /books", slug="recipes", name="Recipes")
    ask("GET /books/recipes")
    ask("PATCH /books/recipes", name="Family recipes")
    ask("GET /books/recipes")


def clash(trial):
    journey(trial)
    with kit.serving(handler=Handler) as address:
        with urlopen(f"{address}/books/recipes") as page:
            cached = {"If-Modified-Since": page.headers["Last-Modified"]}
        trial("PATCH /books/recipes", name="Cakes")
        try:
            with urlopen(Request(f"{address}/books/recipes", headers=cached)) as page:
                return json.load(page) == {"name": "Cakes"}
        except HTTPError:
            return False


def is_right(sent):
    return db.one("SELECT count(*) FROM books") <= 1
