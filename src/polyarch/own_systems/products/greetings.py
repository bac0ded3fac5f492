"""Asks a port what it speaks.  No question changes any data, or needs a login."""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import Iterable
from typing import NamedTuple

_PATIENCE = 1.0
"""Seconds for an answer.  A server of another protocol may wait for more bytes."""
_MOST_BYTES = 1 << 14

PING = b"PING\r\n"
HTTP = b"GET / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"


class Greeting(NamedTuple):
    """What a client may send first, and a pattern for the answer that only this product gives."""

    question: bytes
    answer: bytes


async def answered(door: str, greetings: Iterable[Greeting]) -> Greeting | None:
    """The greeting that the server behind a Unix socket answers."""
    by_question: dict[bytes, list[Greeting]] = {}
    for greeting in greetings:
        by_question.setdefault(greeting.question, []).append(greeting)
    # Redis logs a request in HTTP as an attack, so that one comes last.
    for question in sorted(by_question, key=lambda question: (question == HTTP, question)):
        with contextlib.suppress(OSError, TimeoutError):
            async with asyncio.timeout(_PATIENCE):
                if found := await _ask(door, by_question[question]):
                    return found
    return None


async def _ask(door: str, greetings: list[Greeting]) -> Greeting | None:
    reader, writer = await asyncio.open_unix_connection(door)
    with contextlib.closing(writer):
        writer.write(greetings[0].question)
        heard = b""
        while len(heard) < _MOST_BYTES and (more := await reader.read(_MOST_BYTES)):
            heard += more
            for greeting in greetings:
                if re.search(greeting.answer, heard, re.DOTALL):
                    return greeting
    return None
