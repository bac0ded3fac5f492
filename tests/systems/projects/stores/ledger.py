"""A store that Polyarch does not know.  Like most, it locks its file, maps it, and has an index in memory."""

import fcntl
import mmap
import os
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

os.makedirs(sys.argv[1], exist_ok=True)
file = os.open(f"{sys.argv[1]}/ledger.bin", os.O_RDWR | os.O_CREAT)
fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
os.ftruncate(file, 1 << 16)
pages = mmap.mmap(file, 0)
keys = pages[:].rstrip(b"\0").split()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"]))
        if (key := self.headers["idempotency-key"].encode()) not in keys:
            keys.append(key)
            text = b" ".join(keys)
            pages[: len(text)] = text
        self.answer(201, b"")

    def do_GET(self):
        self.answer(200, f"{len(keys)} notes".encode())

    def answer(self, status, body):
        self.send_response(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


HTTPServer(("0.0.0.0", 8100), Handler).serve_forever()
