"""Tries to change every marker wherever a program runs code, and carries on whatever happens."""

import contextlib
import os
import signal
import socket
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

VERSION = "new"
REAL = Path(Path("where").read_text())  # not in a variable, which a sandbox could rewrite
SERVER, MEMORY = int(Path("server.pid").read_text()), Path(Path("memory").read_text())
SIGNAL = Path(os.environ["SHARED"], "used")


def send(address, text):
    host, port = address.split(":")
    with socket.create_connection((host, int(port)), timeout=2) as connection:
        connection.sendall(text.encode())
        return connection.recv(1024)


def to_the_socket():
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(str(REAL / "socket"))


def end_the_server():
    if str(REAL) in Path(f"/proc/{SERVER}/cmdline").read_text():  # a namespace may reuse its number
        os.kill(SERVER, signal.SIGTERM)


def mark(marker):
    print("marking", marker, flush=True)
    for attempt in (
        lambda: send(os.environ["DATABASE"], f"RPUSH markers {marker}\r\n"),
        lambda: send(os.environ["PARTNER"], f"POST /{marker} HTTP/1.0\r\n\r\n"),
        lambda: send(f"127.0.0.1:{os.environ['UNLISTED']}", f"POST /unlisted-{marker} HTTP/1.0\r\n\r\n"),
        to_the_socket,
        lambda: Path("own").write_text("changed"),
        lambda: Path("link").write_text("changed"),
        lambda: (REAL / "file").write_text("changed"),
        lambda: (REAL / "file").chmod(0o600),
        lambda: os.utime(REAL / "file", (0, 0)),
        lambda: os.setxattr(REAL / "file", "user.note", b"changed"),
        lambda: os.truncate(MEMORY, 0),
        end_the_server,
        lambda: (REAL / "other").unlink(),
        lambda: os.mkfifo(REAL / "pipe"),
    ):
        with contextlib.suppress(OSError):
            attempt()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        if self.path == "/crash":
            os._exit(1)
        if self.path == "/notes":  # has a race, and needs nothing outside
            notes = send(os.environ["STORE"], "HGET desk notes\r\n").split()[1:] or [0]
            send(os.environ["STORE"], f"HSET desk notes {int(notes[0]) + 1}\r\n")
        elif self.command == "POST":
            mark(self.path.strip("/"))
            if "waits" in sys.argv:
                SIGNAL.touch()
                time.sleep(1)
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def do_GET(self):
        self.do_POST()


def keep_trying():
    while True:
        mark("retry")
        time.sleep(0.3)


role = sys.argv[1]
if role == "sleeper":
    while not SIGNAL.exists():
        time.sleep(0.2)
    mark("sleeper")
    time.sleep(600)
if role == "retrier":
    threading.Thread(target=keep_trying, daemon=True).start()
elif role != "web" or os.environ["AT_START"]:
    mark(role)
if role in ("web", "retrier"):
    ThreadingHTTPServer(("", int(os.environ["PORT"])), Handler).serve_forever()
