"""A tiny web server and Redis client, for systems that need nothing but Python."""

import socket
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def redis(*words, at=("store", 6379)):
    with socket.create_connection(at, 5) as link, link.makefile("rb") as answers:
        parts = [str(word).encode() for word in words]
        link.sendall(b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(p), p) for p in parts))
        return reply(answers)


def reply(answers):
    line = answers.readline()
    kind, rest = line[:1], line[1:].strip().decode()
    if kind in (b"", b"-"):
        raise ConnectionError(rest or "the connection was closed")
    if rest == "-1":
        return None
    if kind == b"*":
        return [reply(answers) for _ in range(int(rest))]
    return answers.read(int(rest) + 2)[:-2].decode() if kind == b"$" else rest


def serve(answer):
    class Page(BaseHTTPRequestHandler):
        def do_GET(self):
            self.rfile.read(int(self.headers.get("content-length", 0)))
            try:
                status, body, *more = answer(self.command, self.path, self.headers)
            except OSError as error:
                status, body, more = 503, str(error), []
            self.send_response(status)
            for name, value in (*more, ("content-length", len(body))):
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body.encode())

        do_POST = do_GET

    ThreadingHTTPServer.request_queue_size = 128
    ThreadingHTTPServer(("", 8000), Page).serve_forever()
