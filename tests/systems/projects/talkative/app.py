"""Logs every request in full.  A door counts its visits under its password and a grant, with a race."""

import json
import os
import socket
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def redis(*words):
    with socket.create_connection(("store", 6379), timeout=5) as server, server.makefile("rb") as replies:
        parts = b"".join(b"$%d\r\n%b\r\n" % (len(word.encode()), word.encode()) for word in words)
        server.sendall(b"*%d\r\n%b" % (len(words), parts))
        first = replies.readline()
        return replies.readline().strip() if first.startswith(b"$") and first != b"$-1\r\n" else b"0"


class Handler(BaseHTTPRequestHandler):
    def answer(self, body):
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.answer(b"")

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        print("got", self.path, dict(self.headers), body, flush=True)
        if self.path == "/orders" and json.loads(body)["product"] != os.environ["PRODUCT"]:
            return self.send_error(404)
        if self.path.startswith("/doors"):
            given = json.loads(body)
            print("opened with", given["password"], flush=True)
            key = f"door:{given['password']}:{given['grant']}"
            redis("SET", key, str(int(redis("GET", key)) + 5))
        else:
            redis("SET", "latest", body.decode() + self.path)
        return self.answer(b"")


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
