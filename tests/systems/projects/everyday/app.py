"""A web server, an optional service and a worker, with the bugs that BUGS names."""

import contextlib
import os
import select
import signal
import socket
import socketserver
import sys
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler

BUGS = os.environ["BUGS"].split(",")
pool, stopping = [], threading.Event()
threads = threading.Semaphore(int(os.environ.get("THREADS") or (3 if "all-threads-taken" in BUGS else 1000)))


def connection():
    with contextlib.suppress(IndexError):
        while link := pool.pop():
            if "dead-pool" in BUGS or not select.select([link], [], [], 0)[0]:
                return link
    return socket.create_connection(("store", 6379), 3)


def redis(command, link=None):
    own = link or connection()
    own.sendall(f"{command}\r\n".encode())
    answer = own.recv(4096).decode().split()
    if not answer or answer[0][0] == "-":
        raise ConnectionError(answer)
    if link is None:
        pool.append(own)
    return answer[1] if answer[1:] else None


def tips():
    timeout = None if "missing-timeout" in BUGS else 1
    for _ in range(2):
        with contextlib.suppress(OSError), urllib.request.urlopen("http://tips:8000/", None, timeout):
            return


def web(path):
    with threads:
        if path == "/home":
            tips()
        elif path == "/cart":
            redis("GET cart")
        else:
            redis(f"SADD orders {path}")


def serve(work):
    class Page(BaseHTTPRequestHandler):
        def do_GET(self):
            try:
                work(self.path)
                self.send_response_only(200)
            except OSError:
                self.send_response_only(503)
            self.send_header("Content-Length", "0")
            self.end_headers()

        do_POST = do_GET

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address, request_queue_size, timeout = True, 256, 0.05

    with Server(("", 8000), Page) as server:
        while not stopping.is_set():
            server.handle_request()
        if "dropped-on-sigterm" in BUGS:
            os._exit(0)


def worker():
    link = None
    while not stopping.is_set():
        with contextlib.suppress(OSError):
            if "never-reconnects" in BUGS:
                link = link or connection()
            while order := redis("SRANDMEMBER orders", link):
                redis(f"SMOVE orders shipped {order}", link)
        time.sleep(0.1)


signal.signal(signal.SIGTERM, lambda *_: stopping.set())
if sys.argv[1] == "worker":
    worker()
elif sys.argv[1] == "tips":
    serve(lambda _: None)
else:
    if "dies-at-start" in BUGS:
        redis("PING")
    serve(web)
