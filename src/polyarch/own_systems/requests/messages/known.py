"""Chooses the protocol of a connection or of a step, and sends that step."""

from __future__ import annotations

import asyncio
import contextlib

from polyarch.core import BadArguments, Request, Response, Timeout, Unreachable
from polyarch.core.errors import Broken
from polyarch.own_systems.requests.messages.amqp import Amqp
from polyarch.own_systems.requests.messages.grpc import Grpc
from polyarch.own_systems.requests.messages.kafka import Kafka
from polyarch.own_systems.requests.messages.protocol import Listener, Protocol
from polyarch.own_systems.requests.messages.redis import Redis
from polyarch.own_systems.requests.statuses import PATIENCE
from polyarch.own_systems.requests.templates import TIMEOUT

PROTOCOLS: dict[str, type[Protocol]] = {protocol.method: protocol for protocol in (Redis, Amqp, Grpc, Kafka)}
"""By the method of their steps."""


def protocol_for(opening: bytes, listener: Listener) -> Protocol | None:
    """That of a client which begins with these bytes."""
    return next((protocol(listener) for protocol in PROTOCOLS.values() if protocol.opens(opening)), None)


async def connect(place: str | int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """``place``: a Unix socket, or a port on loopback."""
    if isinstance(place, str):
        return await asyncio.open_unix_connection(place)
    return await asyncio.open_connection("127.0.0.1", place)


async def send_message(place: str | int, message: Request) -> Response:
    """Its failures are those of a request."""
    try:
        reader, writer = await connect(place)
    except OSError as error:
        raise Unreachable(f"no connection: {error.strerror}") from None
    try:
        with contextlib.closing(writer):
            async with asyncio.timeout(float(message.headers.get(TIMEOUT, PATIENCE))):
                return await PROTOCOLS[message.method].send(message, reader, writer)
    except TimeoutError:
        raise Timeout("no complete answer in time") from None
    except OSError, EOFError:
        raise Broken("the server closed the connection") from None
    except (ValueError, TypeError, LookupError) as error:
        raise BadArguments(f"{message.method}: {error}") from None
