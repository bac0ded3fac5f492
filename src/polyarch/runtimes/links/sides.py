"""A wire, and the ends of the connections that ``wires.py`` forwards on it."""

from __future__ import annotations

import socket
import time
from collections import deque
from collections.abc import Callable
from typing import Any, Literal

from polyarch.runtimes.links.call_faults import Conversation
from polyarch.runtimes.links.pairs import End
from polyarch.runtimes.links.rules import Link
from polyarch.runtimes.links.streams import Streams


class Side(End):
    """One end of a forwarded connection."""

    __slots__ = ("came", "exchange", "late", "late_bytes", "link", "number", "parked", "port", "streams",
                 "talk", "wire")  # fmt: skip

    wire: Wire
    """Of a client."""
    port: int
    number: int
    """Number of the connection."""
    talk: Conversation
    """Of a client that has sent something."""
    link: Link | None
    """The link for data that arrives here."""

    def __init__(self, sock: socket.socket, client: bool, now: float) -> None:
        super().__init__(sock, client, now)
        self.link = None
        self.streams: Streams | None = None
        self.late: deque[tuple[float, bytes | None]] = deque()
        """Data in transit with its arrival time; None: the end of the stream."""
        self.late_bytes = 0
        self.exchange: list[Any] | None = None
        """For a client: its latest exchange."""
        self.parked: dict[str, Side] = {}
        """For a client: its idle connections to other replicas, in the order of their turns."""
        self.came = 0.0
        """For a client that has waited for a process to start: since when."""

    def is_joining(self) -> bool:
        """Whether it is a consumer that waits for its group."""
        return bool(
            self.streams and not self.closed_read and self.streams.decoder.joins_until > time.monotonic()
        )


class Wire:
    """A port of a service, with all sockets at which others reach it."""

    alias = ""
    """Its address, if that is a second one for its service, and can take a detour of its own."""

    def __init__(
        self,
        port: int,
        connect: Callable[[str], tuple[str, socket.socket, Any] | Literal["later"] | None],
        *,
        patience: float = 0.0,
        replicas: Callable[[str], int] | None = None,
        is_own: bool = False,
    ) -> None:
        """``connect``: returns for a source the process, a socket to it, and its address; None: there is
        none, and the connection is refused; ``later``: the client waits for ``Wires.retry``.  ``patience``:
        seconds after which an unanswered request is given up with its connection; 0: never.  ``replicas``:
        returns for a source the number of processes that take turns at its HTTP requests.  ``is_own``:
        whether it leads to a service of the run, whose TLS may be ended at the proxy."""
        self.is_own = is_own
        self.replicas = replicas
        self.port = port
        self.connect = connect
        self.patience = patience

    def of(self, accepted: socket.socket) -> Wire | None:
        """The wire of a new connection: this one, unless its listener serves several.  None: somebody
        else has taken the connection over."""
        return self
