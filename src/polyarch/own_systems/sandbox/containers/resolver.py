"""Stands between a container and Docker's DNS server.

Since the fix of CVE-2024-29018, Docker may forward no query from an internal network, not even to the hub.
So the hub gets each query first, asks Docker, and answers by itself where Docker has failed.  No query
leaves the container's network."""

from __future__ import annotations

import contextlib
import itertools
import socket
from collections.abc import Callable

from polyarch.own_systems.sandbox.dns import SERVER

_SERVER_FAILURE = 2
_LARGEST = 65_535


class Relay:
    """The queries of one network."""

    def __init__(self, front: socket.socket, back: socket.socket, answer: Callable[[bytes], bytes]) -> None:
        """The container's queries arrive at ``front``, and go to Docker from ``back``."""
        self.front, self.back, self.answer = front, back, answer
        self._numbers = itertools.count()
        self._waiting: dict[bytes, tuple[bytes, tuple[str, int]]] = {}

    def take_query(self) -> None:
        """It gets a new id, because two programs may have chosen the same."""
        with contextlib.suppress(OSError):
            query, client = self.front.recvfrom(_LARGEST, socket.MSG_DONTWAIT)
            number = (next(self._numbers) % 2**16).to_bytes(2)
            self._waiting[number] = query, client
            self.back.sendto(number + query[2:], socket.MSG_DONTWAIT, (SERVER, 53))

    def take_reply(self) -> None:
        """Pass on Docker's answer, or our own."""
        with contextlib.suppress(OSError, LookupError, ValueError):
            reply = self.back.recv(_LARGEST, socket.MSG_DONTWAIT)
            query, client = self._waiting.pop(reply[:2])
            if reply[3] & 0xF == _SERVER_FAILURE:
                reply = self.answer(query)
            self.front.sendto(query[:2] + reply[2:], socket.MSG_DONTWAIT, client)
