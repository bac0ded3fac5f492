"""Parses the exchanges that the wires have recorded: method and path of HTTP, the first words of SQL, command
and key of Redis."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from polyarch.core.records import Record

__all__ = ["Exchange", "told"]

_HTTP = re.compile(rb"([A-Z]{3,7}) (\S+) HTTP/1")
_TRACE = re.compile(rb"\r\ntraceparent: *[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})", re.IGNORECASE)
_SQL = re.compile(
    rb"\b(?:BEGIN|COMMIT|ROLLBACK|SELECT|INSERT|UPDATE|DELETE|SAVEPOINT|CREATE|DROP|TRUNCATE)\b[^\0]*", re.I
)
_RESP = re.compile(rb"\*\d+\r\n\$\d+\r\n([A-Za-z]+[.\w]*)\r\n(?:\$\d+\r\n([^\r]*)\r\n)?")
"""A Redis command: an array of strings."""
_LINE = re.compile(rb"([A-Za-z]{3,12})(?: ([!-~]{1,80})[ -~]*)?\r\n$")
"""A text line, as in older protocols; Redis accepts it too."""
_LOGS_IN = (b"\x04\xd2\x16\x2f", b"\0\3\0\0")
"""PostgreSQL: the client's request for encryption, or its startup message."""
_PASSWORD = re.compile(rb"p\0\0..[ -~\0]", re.DOTALL)
_SECRETS = (b"AUTH", b"PASS", b"LOGIN")
_SHARED = {b"PRI * HTTP/2": "HTTP/2", b"AMQP": "AMQP", b"\x16\x03": "TLS"}


class Exchange(Record, frozen=True, array_like=True):
    """A round trip: a client's request, and the server's answer."""

    source: str
    """The process that sends the request, or ``client``."""
    target: str
    """The process that answers."""
    port: int
    what: str
    """``GET /users/7``, the first words of an SQL statement, or empty."""
    start: float
    """In seconds of the monotonic clock, like ``end``."""
    end: float
    """The time of the latest byte of the answer; 0: there is none yet."""
    sent: int
    """Bytes."""
    received: int
    status: int
    """The HTTP status; 0: another protocol, or no answer."""
    trace: str
    """Part of the ``traceparent`` header, like ``parent``."""
    parent: str
    connection: int
    """Its number."""
    protocol: str = ""
    """A protocol that multiplexes requests on a connection (``HTTP/2``) or is encrypted (``TLS``), so that
    round trips do not correspond to requests.  Otherwise empty."""
    abandoned: float = 0.0
    """When the connection was closed without an answer, as by a client that gives up; otherwise 0."""


def told(exchange: Sequence[Any]) -> Exchange:
    """Parse a recorded exchange."""
    source, target, port, head, start, end, sent, received, answer, number, *abandoned = exchange
    what = trace = parent = protocol = ""
    if http := _HTTP.match(head):
        what = f"{http[1].decode()} {http[2].decode(errors='replace')}"
        if header := _TRACE.search(head):
            trace, parent = header[1].decode().lower(), header[2].decode().lower()
    elif (head[:1] in (b"P", b"Q") or head[3:5] == b"\0\x03") and (sql := _SQL.search(head[5:])):
        # PostgreSQL: Parse, or Query; MySQL: Query as the first packet.  The text follows type and length.
        what = " ".join(word.decode(errors="replace") for word in sql[0].split()[:3])
    elif head[4:8] in _LOGS_IN or _PASSWORD.match(head):
        what = "log in"
    elif protocol := next((name for start_, name in _SHARED.items() if head.startswith(start_)), ""):
        pass
    elif command := _RESP.match(head) or _LINE.match(head):
        name, key = command[1].upper(), command[2]
        what = name.decode()
        if key and name not in _SECRETS:
            what += f" {key[:40].decode(errors='replace')}"
    status = int(answer[9:12]) if answer.startswith(b"HTTP/1.") and answer[9:12].isdigit() else 0
    return Exchange(
        source, target, port, what, start, end, sent, received, status, trace, parent, number, protocol,
        *abandoned,
    )  # fmt: skip
