"""How the messages of a protocol are found in a connection, and sent again."""

from __future__ import annotations

import asyncio
import base64
import contextlib
from collections.abc import Callable, Iterator
from typing import NamedTuple
from urllib.parse import quote

from polyarch.core import Request, Response

TO_PORT = "to-port"
"""A header with the port of the service, unless that is its usual one."""
ACCEPTED = Response(200, b"", "text/plain")


class Cut(NamedTuple):
    """Bytes that a client has sent, and the message that they complete."""

    data: bytes
    message: Request | None = None
    answer: asyncio.Future[Response | None] | None = None
    """Its result is None if the message turns out not to be a step.  Without it, no answer is awaited."""
    why_no_step: str = ""
    """If the bytes are a message that cannot be sent again."""


class Listener(NamedTuple):
    """Where a client has connected."""

    port: int
    """On loopback."""
    joins: Callable[[str], None]
    """Gets the name of a consumer group that the client uses."""


class TurnedAway(Exception):
    """Says why a client cannot be served."""


class Protocol:
    """One connection of a client."""

    method = ""

    def __init__(self, listener: Listener) -> None:
        self.listener = listener

    @staticmethod
    def opens(data: bytes) -> bool:
        """Whether a client of this protocol begins with these bytes."""
        raise NotImplementedError

    def sent(self, data: bytes) -> Iterator[Cut]:
        """The client's bytes.  Those of an incomplete frame are kept until the rest comes."""
        raise NotImplementedError

    def received(self, data: bytes) -> bytes:
        """Read the server's bytes, and return those for the client."""
        return data

    @staticmethod
    async def send(message: Request, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> Response:
        """Send a message on a new connection."""
        raise NotImplementedError


def target_of(*parts: str) -> str:
    """The path that names a message."""
    return "/" + "/".join(quote(part, safe="*:") for part in parts if part)


def login_of(message: Request) -> tuple[str, str] | None:
    """Its user and password."""
    with contextlib.suppress(ValueError):
        if encoded := message.headers.get("authorization", "").removeprefix("Basic "):
            user, _, password = base64.b64decode(encoded).decode().partition(":")
            return user, password
    return None


def refused(status: int, reason: bytes) -> Response:
    """The answer to a message that was not taken."""
    return Response(status, reason, "text/plain")


def as_bytes(word: str) -> bytes:
    """A recording has a character for each byte."""
    try:
        return word.encode("latin-1")
    except UnicodeEncodeError as error:
        raise ValueError(f"{word[error.start]!r} is not a byte: write one character for each byte") from None
