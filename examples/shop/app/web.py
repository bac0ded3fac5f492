"""The shop's web server.  Sessions and new orders go to Redis; products and completed orders are in
PostgreSQL."""

import json
import secrets
from http.cookies import SimpleCookie
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from stores import redis, sql


class Shop(BaseHTTPRequestHandler):
    def do_GET(self):
        self.handle_with(self.get)

    def do_POST(self):
        self.handle_with(self.post)

    def get(self):
        kind, _, key = self.path.strip("/").partition("/")
        if kind == "products" and key.isdigit():
            rows = sql("SELECT name FROM products WHERE id = $1", key)
        elif kind == "orders" and key:
            rows = sql("SELECT name FROM orders WHERE name = $1", key)
        elif kind == "orders":
            return 200, [name for (name,) in sql("SELECT name FROM orders")], None
        else:
            return (404, "not found", None) if kind else (200, "welcome", None)
        return (200, {"name": rows[0][0]}, None) if rows else (404, "not found", None)

    def post(self):
        form = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        if self.path == "/login":
            if form.get("password") != "example":
                return 401, "wrong password", None
            session = secrets.token_hex(16)
            redis("SET", f"session:{session}", form.get("user"))
            return 200, "welcome", session
        if self.path != "/orders" or "name" not in form:
            return 404, "not found", None
        cookie = SimpleCookie(self.headers.get("Cookie")).get("session")
        if cookie is None or redis("GET", f"session:{cookie.value}") is None:
            return 401, "log in first", None
        redis("LPUSH", "orders", form["name"])
        return 202, "accepted", None

    def handle_with(self, method):
        try:
            status, answer, session = method()
        except OSError as error:
            status, answer, session = 500, str(error), None
        body = json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        if session:
            self.send_header("Set-Cookie", f"session={session}; HttpOnly")
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer(("0.0.0.0", 8000), Shop).serve_forever()
