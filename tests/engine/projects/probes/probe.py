"""A service that does what a test asks of it, over HTTP on port 8000, and echoes UDP on port 9000."""

import os
import socket
import sys
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

count = 0


def answer(peer, verb, rest):
    global count
    if verb == "call":  # /call/b:8000/count
        return urllib.request.urlopen(f"http://{rest}", timeout=20).read().decode()
    if verb == "connect":
        host, _, port = rest.rpartition(":")
        socket.create_connection((host, int(port)), timeout=2).close()
    if verb == "udp":
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.settimeout(2)
            sock.sendto(b"echo", (rest, 9000))
            return sock.recv(99).decode()
    if verb == "count":
        count += 1
        return count
    if verb == "write":
        with open(rest, "w") as file:
            file.write("changed")
    if verb == "read":
        with open(rest) as file:
            return file.read()
    if verb == "compute":
        until = time.process_time() + 0.2
        while time.process_time() < until:
            pass
    if verb == "crash":
        print("RuntimeError: asked to crash", file=sys.stderr, flush=True)
        os._exit(3)
    if verb == "resolve":
        return " ".join(sorted(socket.gethostbyname_ex(rest or socket.gethostname())[2]))
    return {"peer": peer, "env": os.environ.get(rest)}.get(verb, "ok")


class Probe(BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            body = str(answer(self.client_address[0], *self.path[1:].partition("/")[::2])).encode()
        except OSError as error:
            body = f"failed: {type(getattr(error, 'reason', error)).__name__}".encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def echo():
    with socket.socket(type=socket.SOCK_DGRAM) as sock:
        sock.bind(("0.0.0.0", 9000))
        while True:
            sock.sendto(*sock.recvfrom(99))


threading.Thread(target=echo, daemon=True).start()
ThreadingHTTPServer.allow_reuse_address = not os.environ.get("PLAIN_BIND")
ThreadingHTTPServer((os.environ.get("BIND", "0.0.0.0"), 8000), Probe).serve_forever()
