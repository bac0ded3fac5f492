"""Names the messages of a connection, so that the same call is found again in another visit.

Bytes that continue a message have no name.
"""

from __future__ import annotations

from polyarch.runtimes.links.protocols.known import decoder_for
from polyarch.runtimes.links.protocols.names import (
    OPAQUE,
    SESSION,
    may_write,
)
from polyarch.runtimes.links.protocols.tls import Tls

_TLS = Tls()


class Namer:
    """The state of one connection that its names depend on."""

    def __init__(self, opening: bytes) -> None:
        """``opening``: the first bytes that the client sent."""
        self.decoder = decoder_for(opening)()
        self.written = ""
        """The latest write.  It tells the end of its transaction from those of others."""

    def prepare(self, data: bytes) -> None:
        """Remember the statement in a Parse message of PostgreSQL."""
        self.decoder.prepare(data)

    def request(self, data: bytes, *, new_turn: bool) -> str | None:
        """The name of the request that these bytes begin.  ``new_turn``: whether the server spoke last."""
        name = _TLS.request(data, new_turn)
        if name is None:
            name = self.decoder.request(data, new_turn)
        if name is None and new_turn:
            name = OPAQUE[2]
        if name in ("COMMIT", "EXEC", "ROLLBACK"):
            name, self.written = f"{name} of {self.written}" if self.written else name, ""
        elif name and name.split()[0] in ("BEGIN", "START", "MULTI"):
            self.written = ""  # that write was no part of this transaction
        elif name and name != SESSION and may_write(name):
            self.written = name
        return name or None

    def is_delivery(self, data: bytes) -> bool:
        """Whether the server sends a message to a subscriber."""
        return self.decoder.is_delivery(data)

    def is_reply(self, data: bytes) -> bool:
        """Whether bytes of the server are more than flow control or a heartbeat."""
        return self.decoder.is_reply(data)
