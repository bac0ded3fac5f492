"""Has what a run could pass without trying it, one thing for each SCENE."""

import http.server
import os
import socket
from pathlib import Path

SCENE, KEY = os.environ["SCENE"], Path("cookie.key")
if SCENE in ("key", "unused key") and not KEY.exists():
    KEY.write_text(os.urandom(16).hex())
theme = "light"


def redis(*words):
    host, port = os.environ["STORE"].split(":")
    with socket.create_connection((host, int(port))) as line:
        line.sendall(" ".join(words).encode() + b"\r\n")
        return line.recv(1024).decode().strip()


def serve(line, cookie):
    global theme
    login = f"login={KEY.read_text() if SCENE == 'key' else 'ada'}"
    match line:
        case "POST /login":
            return 200, "", login
        case "POST /notes" if SCENE == "key" and cookie != login:
            return 401, "", ""
        case "POST /notes":
            redis("SET", "note", "hello")
        case "POST /theme" if SCENE == "memory":
            theme = "dark"
        case "POST /payouts":
            return 422, "No such branch.", ""
        case "GET /":
            forms = ["/notes", "/payouts"] if SCENE == "form" else ["/notes"]
            fields = "<input name=text><button>Send</button>"
            return 200, theme + "".join(f"<form method=post action={to}>{fields}</form>" for to in forms), ""
    return 200, "done", ""


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        try:
            status, page, cookie = serve(f"{self.command} {self.path}", self.headers.get("Cookie"))
        except OSError:
            status, page, cookie = 503, "", ""
        self.send_response(status)
        if cookie:
            self.send_header("Set-Cookie", cookie)
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Length", str(len(page)))
        self.end_headers()
        self.wfile.write(page.encode())

    do_POST = do_GET


http.server.ThreadingHTTPServer(("", int(os.environ["PORT"])), Handler).serve_forever()
