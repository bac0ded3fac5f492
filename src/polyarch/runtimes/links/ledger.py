"""Parses the exchanges that the wires have recorded: method and path of HTTP, the first words of SQL, command
and key of Redis."""

from __future__ import annotations

import functools
from collections.abc import Sequence
from typing import Any

from polyarch.core.records import Record
from polyarch.runtimes.links.protocols.http import status_of, trace_of
from polyarch.runtimes.links.protocols.known import label_of, summary_of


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
    """A protocol that multiplexes requests on a connection (``AMQP``) or is encrypted (``TLS``), so that
    round trips do not correspond to requests.  Otherwise empty."""
    abandoned: float = 0.0
    """When the connection was closed without an answer, as by a client that gives up; otherwise 0."""


def told(exchange: Sequence[Any]) -> Exchange:
    """Parse a recorded exchange."""
    source, target, port, head, start, end, sent, received, answer, number = exchange[:10]
    abandoned = exchange[10] if len(exchange) > 10 else 0.0
    if len(exchange) > 11:  # a stream, which was named as it passed
        what, protocol, trace = exchange[11], "", trace_of(head)
    else:
        what, protocol, trace = _parsed(head)
    return Exchange(
        source, target, port, what, start, end, sent, received, status_of(answer), *trace, number,
        protocol, abandoned,
    )  # fmt: skip


@functools.lru_cache(maxsize=2048)  # the statements of a journey, which each rewind repeats
def _parsed(head: bytes) -> tuple[str, str, tuple[str, str]]:
    protocol = label_of(head)
    return "" if protocol else summary_of(head), protocol, trace_of(head)
