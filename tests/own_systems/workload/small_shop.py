"""A site that needs a migration and an account, whose forms have tokens, and which closes each connection
without saying so."""

import json
import os
import secrets
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl

accounts, sessions, tokens = {"staff": 'it\'s $ecret & "odd"'}, set(), set()
notes, basket, orders, lists = [], [], [], {"wall": [], "feed": []}


def answer(request, body, headers):
    form, origin = dict(parse_qsl(body.decode("latin-1"))), f"http://{headers['host']}"
    if origin != "http://localhost:8123":
        return 400, "unknown host"
    if not os.path.exists("tables"):
        print("OperationalError: no such table: notes", flush=True)
        return 500, "sorry"
    if request == "GET /form":
        tokens.add(token := secrets.token_hex(8))
        return 200, f'<input type=hidden name=proof value="{token}"><a href="{origin}/form">'
    if request == "POST /join":
        if form["name"] in accounts:
            return 200, "that name is taken"
        accounts[form["name"]] = form["password"]
    if request in ("POST /join", "POST /login"):
        if accounts.get(form["name"]) != form["password"]:
            return 200, "wrong password"
        sessions.add(session := f"id={secrets.token_hex(8)}")
        return 303, "", ("location", f"{origin}/form"), ("set-cookie", session)
    if headers["cookie"] not in sessions:
        return 404, "not found"
    match request.split("/"):
        case "POST ", "forget":
            sessions.clear()
        case "POST ", "wipe":
            notes.clear()
        case "POST ", "notes" if form["proof"] in tokens:
            tokens.remove(form["proof"])
            notes.append(form["text"])
            return 303, "", ("location", f"{origin}/notes/{len(notes)}")
        case "GET ", "notes", number if int(number) <= len(notes):
            return 200, notes[int(number) - 1]
        case "POST ", "basket" if form["item"] == "tea":
            basket.append("tea")
        case "POST ", "orders" if basket:
            orders.append(basket.pop())
            basket.clear()
            return 201, json.dumps({"id": len(orders)})
        case "GET ", "orders", number if int(number) <= len(orders):
            return 200, json.dumps({"id": int(number)})
        case "POST ", ("wall" | "feed") as name:
            lists[name].append(form["text"])
        case "GET ", ("wall" | "feed") as name:
            return 200, "\n".join(lists[name][-20 if name == "feed" else 0 :])
        case "POST ", "photos" if b"\x89\xff\r\n\x00" in body:
            pass
        case "GET ", "unread" | "site.css":
            return 200, "{}"
        case _:
            return 404, "not found"
    return 200, "done"


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        status, text, *headers = answer(f"{self.command} {self.path}", body, self.headers)
        self.send_response(status)
        kind = "application/json" if text.startswith("{") else "text/html"
        for header in ("content-type", kind), ("content-length", len(text)), *headers:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(text.encode())
        self.close_connection = True
        time.sleep(0.005)

    do_POST = do_GET


ThreadingHTTPServer(("127.0.0.1", 7000), Handler).serve_forever()
