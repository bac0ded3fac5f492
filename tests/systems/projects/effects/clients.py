"""Clients that need nothing but Python.  Every failure is an ``OSError``."""

import contextlib
import http.client
import socket


@contextlib.contextmanager
def postgresql():
    """Yields a function that runs a statement, and returns the first value of its last row."""
    with socket.create_connection(("db", 5432), 4) as server, server.makefile("rb") as replies:

        def run(text, kind=b"Q"):
            server.sendall(kind + (len(text) + 5).to_bytes(4) + text.encode() + b"\0")
            value = None
            while (kind := replies.read(1)) not in b"E":
                body = replies.read(int.from_bytes(replies.read(4)) - 4)
                value = body[6:].decode() if kind == b"D" else value
                if kind == b"Z":
                    return value
            raise ConnectionError(text)

        run("\0\3\0\0user\0postgres\0", b"")
        yield run


@contextlib.contextmanager
def transaction():
    with postgresql() as run:
        run("BEGIN")
        yield run
        run("COMMIT")


def sql(text):
    with postgresql() as run:
        return run(text)


def redis(command):
    with socket.create_connection(("redis", 6379), 4) as server, server.makefile() as replies:
        server.sendall(f"{command}\r\n".encode())
        if (line := replies.readline().strip())[:1] in "-":
            raise ConnectionError(line)
        return None if line[1:] == "-1" else replies.readline().strip() if line[0] == "$" else line[1:]


def post(host, path, key=None):
    with contextlib.closing(http.client.HTTPConnection(host, 8000, timeout=4)) as server:
        server.request("POST", path, headers={"Idempotency-Key": key} if key else {})
        return server.getresponse().status


def retried(action, *arguments):
    with contextlib.suppress(OSError):
        return action(*arguments)
    return action(*arguments)
