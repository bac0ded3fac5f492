"""Answers an HTTP request with 503 in place of its server."""

from __future__ import annotations

import socket

from polyarch.runtimes.links.pairs import AGAIN, BUFFER, Pairs
from polyarch.runtimes.links.sides import Side

_UNAVAILABLE = b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"


def answer_unavailable(wires: Pairs[Side], client: Side) -> None:
    """The connection stays open, since a body that met a closed one would destroy the answer."""
    if (server := client.peer) is not None:
        client.peer = server.peer = None
        wires.close(server)
    client.state = "refused"
    try:
        client.send(_UNAVAILABLE)
        client.sock.shutdown(socket.SHUT_WR)
    except OSError:
        wires.reset(client)


def drain(wires: Pairs[Side], client: Side) -> None:
    """Discard the rest of a refused request, until its client hangs up."""
    try:
        if not client.recv(BUFFER):
            wires.close(client)
    except OSError as error:
        if error.errno not in AGAIN:
            wires.reset(client)
