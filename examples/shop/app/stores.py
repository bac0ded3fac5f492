"""Minimal clients of Redis and PostgreSQL, so that the example needs nothing but Python."""

import os
import socket
import struct


def redis(*words):
    """Send one command on a new connection."""
    with socket.create_connection((os.environ["REDIS"], 6379)) as server, server.makefile("rb") as answers:
        parts = [str(word).encode() for word in words]
        server.sendall(b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(p), p) for p in parts))
        return _reply(answers)


def _reply(answers):
    line = answers.readline()
    kind, rest = line[:1], line[1:].strip().decode()
    if kind in (b"", b"-"):
        raise ConnectionError(f"Redis: {rest or 'the connection was closed'}")
    if rest == "-1":
        return None
    if kind == b"*":
        return [_reply(answers) for _ in range(int(rest))]
    return answers.read(int(rest) + 2)[:-2].decode() if kind == b"$" else rest


def sql(statement, *values):
    """Run one statement with parameters ($1, $2) on a new connection; returns its rows."""
    with socket.create_connection((os.environ["DATABASE"], 5432)) as server, server.makefile("rb") as answers:
        server.sendall(_message(b"", b"\0\3\0\0user\0postgres\0\0"))
        _rows(server, answers)
        encoded = [str(value).encode() for value in values]
        bound = b"".join(struct.pack("!i", len(value)) + value for value in encoded)
        server.sendall(
            _message(b"P", b"\0" + statement.encode() + bytes(3))
            + _message(b"B", bytes(4) + struct.pack("!h", len(values)) + bound + bytes(2))
            + _message(b"E", bytes(5))
            + _message(b"S", b"")
        )
        return _rows(server, answers)


def _message(kind, body):
    return kind + struct.pack("!i", 4 + len(body)) + body


def _rows(server, answers):
    """Read messages until the server is ready for the next statement."""
    rows = []
    while len(head := answers.read(5)) == 5:
        kind, body = head[:1], answers.read(int.from_bytes(head[1:], "big") - 4)
        if kind == b"Z":
            return rows
        if kind == b"E":
            raise ConnectionError("PostgreSQL: " + body.partition(b"\0M")[2].partition(b"\0")[0].decode())
        if kind == b"R" and body == b"\0\0\0\3":
            server.sendall(_message(b"p", os.environ["DATABASE_PASSWORD"].encode() + b"\0"))
        if kind == b"D":
            row, body = [], body[2:]
            while body:
                end = 4 + int.from_bytes(body[:4], "big")
                row.append(body[4:end].decode())
                body = body[end:]
            rows.append(row)
    raise ConnectionError("PostgreSQL: the connection was closed")
