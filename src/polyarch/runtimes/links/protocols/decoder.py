"""The form of a protocol's decoder.

Where client and server take turns, bytes are parsed only when somebody asks, so that forwarding stays cheap.
A ``Framed`` decoder keeps state, and must be fed every byte of its connection.
"""

from __future__ import annotations

from typing import NamedTuple

_LARGEST = 128 << 20
"""Bytes of the largest frame."""
MOST_OPEN = 10_000
"""The unanswered calls of a connection that are remembered."""


class Decoder:
    """Reads one connection."""

    label = ""
    """The protocol's name, if its round trips do not correspond to requests."""
    statement = b""
    """The text of the latest request in SQL."""

    @staticmethod
    def opens(data: bytes) -> bool:
        """Whether a client of this protocol begins with these bytes."""
        return False

    @staticmethod
    def summary(head: bytes) -> str:
        """The first words of a request, with their values; empty if it is not of this protocol."""
        return ""

    def prepare(self, data: bytes) -> None:
        """Remember a statement that later requests refer to."""

    def request(self, data: bytes, new_turn: bool) -> str | None:
        """The name of the request that these bytes begin; empty if they begin none, and None if they are not
        understood.  ``new_turn``: whether the server spoke last."""
        return None

    def is_delivery(self, data: bytes) -> bool:
        """Whether the server sends a message to a subscriber."""
        return False

    def is_reply(self, data: bytes) -> bool:
        """Whether bytes of the server are more than flow control or a heartbeat."""
        return True


class Piece(NamedTuple):
    """A part of a request or of its reply, on a connection that carries several calls at a time."""

    stream: int
    size: int
    name: str = ""
    """The call's name, if this piece begins a request."""
    text: bytes = b""
    """Its content without framing and compression."""
    ends: bool = False
    """Whether the call is over."""
    polls: bool = False
    """Whether the request only asks for deliveries."""
    delivers: bool = False


class Framed(Decoder):
    """Cuts both directions into frames."""

    length = slice(0, 4)
    """Where a frame has its length."""
    overhead = 4
    """The bytes of a frame that this length does not count."""
    preface = 0
    """The bytes that the client sends before its first frame."""
    multiplexed = True
    """Whether its pieces tell the calls apart."""
    joins_until = 0.0
    """The monotonic time until which the client counts as waiting for its consumer group."""
    members = frozenset[tuple[str, str]]()
    """The consumer groups for which the client has spoken, each with its id as a member."""

    def __init__(self) -> None:
        self._rest = bytearray(), bytearray()

    def feed(self, data: bytes, from_client: bool) -> list[Piece]:
        """The pieces that these bytes complete.  After an exception, the decoder is of no more use."""
        if from_client and self.preface:
            data, self.preface = data[self.preface :], max(0, self.preface - len(data))
        rest, pieces = self._rest[from_client], list[Piece]()
        rest += data
        while len(rest) >= (size := self.overhead + int.from_bytes(rest[self.length])):
            if piece := self.frame(bytes(rest[:size]), from_client):
                pieces.append(piece)
            del rest[:size]
        if size > _LARGEST:
            raise ValueError("the frame is too large")
        return pieces

    def frame(self, data: bytes, from_client: bool) -> Piece | None:
        """Decode a whole frame."""
        raise NotImplementedError

    def unacknowledged(self) -> dict[str, int]:
        """By queue, the messages that the client has received and not yet acknowledged."""
        return {}
