"""Jobs in lists of Redis.  Those of dials can overtake each other, and the cover of a deleted album blocks
its list."""

import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from clients import redis, sql


class Web(BaseHTTPRequestHandler):
    def do_POST(self):
        _, name, number = self.path.split("/")
        try:
            if name == "removals":
                sql(f"DELETE FROM albums WHERE id = {int(number)}")
            else:
                redis(f"LPUSH {name} {number}")
            self.send_response(200)
        except OSError:
            self.send_response(503)
        self.send_header("Content-Length", "0")
        self.end_headers()


def insist(work, text):
    while True:
        try:
            return work(text)
        except OSError:
            time.sleep(0.2)


def turn(level):
    insist(sql, f"UPDATE dials SET level = {level}")


def draw(album):
    insist(sql, f"INSERT INTO covers VALUES ({album}) ON CONFLICT DO NOTHING")


def consume(name, work, taken):
    while True:
        if job := insist(redis, f"BRPOPLPUSH {name} {taken} 1"):
            work(job)
            insist(redis, f"DEL {taken}")


if sys.argv[1] == "web":
    ThreadingHTTPServer(("", 8000), Web).serve_forever()
for queue in ("dials", turn, "dials:one"), ("dials", turn, "dials:two"), ("covers", draw, "covers:one"):
    threading.Thread(target=consume, args=queue).start()
