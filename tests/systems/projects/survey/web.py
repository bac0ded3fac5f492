"""Three surveys store their answers in three ways, and the second hides the errors of its store.

CHANGES: with ``merged``, the second stores like the first.  With ``honest``, it reports errors.  With
``idle``, it stores nothing."""

import json
import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import redis

db = redis.Redis("db", retry=None)
CHANGES = os.environ["CHANGES"].split()
KEYS = {1: "votes", 2: "votes" if "merged" in CHANGES else "ratings", 3: "remarks"}


def store(survey, answer):
    if survey not in KEYS:
        return 404
    if survey == 2 and "idle" in CHANGES:
        return 200
    try:
        db.sadd(KEYS[survey], answer)
    except redis.RedisError:
        return 200 if survey == 2 and "honest" not in CHANGES else 500
    return 200


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        self.send_response(store(**json.loads(self.rfile.read(int(self.headers["content-length"])))))
        self.send_header("content-length", "0")
        self.end_headers()


ThreadingHTTPServer(("0.0.0.0", 8000), Handler).serve_forever()
