"""A list of notes, on connections that stay open.

With SOUND, it keeps nothing in a session of PostgreSQL, and reads the notes from the primary.
"""

import functools
import http.server
import json
import os

SOUND = bool(os.environ["SOUND"])


@functools.cache
def connection(host):
    if os.environ["IMAGE"].startswith("postgres"):
        import psycopg

        # From their first use on, its statements have names.
        db = psycopg.connect(
            host=host,
            user="clerk",
            password="pencil",
            dbname="postgres",
            autocommit=True,
            prepare_threshold=None if SOUND else 0,
        )
        if not SOUND:
            db.execute("SET search_path = office", prepare=False)
        return db
    import pymysql

    return pymysql.connect(host=host, user="root", password="secret", database="office", autocommit=True)


def sql(statement, variable="DB"):
    db = connection(os.environ[variable])
    if hasattr(db, "ping"):
        db.ping(reconnect=True)
    with db.cursor() as cursor:
        cursor.execute(statement)
        return [row[0] for row in cursor.fetchall()] if cursor.description else []


STATEMENTS = {
    "POST /notes": ("INSERT INTO notes VALUES ('milk')", "DB"),
    "GET /notes": ("SELECT word FROM notes", "DB" if SOUND else "REPLICA"),
    "GET /colours": ("SELECT word FROM colours", "REPLICA"),
    "GET /opening": ("SELECT HOUR(opens) FROM openings", "REPLICA"),
    "GET /welcome": ("INSERT INTO visits VALUES ('guest')", "REPLICA"),
}


class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self):
        try:
            status, words = 200, sql(*STATEMENTS[f"{self.command} {self.path}"])
        except KeyError:
            status, words = 404, []
        except Exception as error:
            status, words = 500, [type(error).__name__]
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps({"words": words}).encode())

    do_GET = do_POST = answer


http.server.HTTPServer(("", 8000), Handler).serve_forever()
