"""Messages to RabbitMQ.  The body is that of the message, and headers say where it goes."""

from __future__ import annotations

import asyncio
import struct
from collections.abc import Iterator
from urllib.parse import quote, unquote, unquote_to_bytes

from polyarch.core import Request, Response
from polyarch.own_systems.requests.formats.curl import basic
from polyarch.own_systems.requests.messages.protocol import (
    ACCEPTED,
    Cut,
    Listener,
    Protocol,
    login_of,
    refused,
    target_of,
)
from polyarch.runtimes.links.protocols.amqp import Amqp as Decoder
from polyarch.runtimes.links.protocols.amqp import short_string
from polyarch.runtimes.links.protocols.names import ENQUEUE, SESSION, without_values

_PREFACE, _END = b"AMQP\0\0\x09\x01", b"\xce"
_METHOD, _CONTENT, _BODY, _HEADER = 1, 2, 3, 7
_START_OK, _TUNE_OK, _OPEN, _CLOSE = (10, 11), (10, 31), (10, 40), (10, 50)
_OPEN_CHANNEL, _CLOSE_CHANNEL, _CONFIRM = (20, 10), (20, 40), (85, 10)
_PUBLISH, _NACK = (60, 40), (60, 120)
_HOST, _EXCHANGE, _KEY, _PROPERTIES = "amqp-host", "amqp-exchange", "amqp-key", "amqp-properties"
_GUEST, _NO_PROPERTIES = ("guest", "guest"), b"\0\0"
_SMALLEST_FRAME = 4088
"""Bytes of a body that every broker accepts in one frame."""


class Amqp(Protocol):
    """A message is a method, a header and its body, each in frames of its own."""

    method = "AMQP"

    def __init__(self, listener: Listener) -> None:
        super().__init__(listener)
        self._rest, self._preface = b"", len(_PREFACE)
        self._headers: dict[str, str] = {}
        self._begun: dict[int, list[bytes]] = {}
        """By channel, the contents of the frames of an incomplete message."""

    @staticmethod
    def opens(data: bytes) -> bool:
        return data.startswith(_PREFACE)

    def sent(self, data: bytes) -> Iterator[Cut]:
        yield Cut(data[: self._preface])
        self._rest, self._preface = self._rest + data[self._preface :], 0
        while len(self._rest) >= (size := _HEADER + int.from_bytes(self._rest[3:_HEADER]) + 1):
            frame, self._rest = self._rest[:size], self._rest[size:]
            yield Cut(frame, self._completed_by(frame[0], int.from_bytes(frame[1:3]), frame[_HEADER:-1]))

    def _completed_by(self, kind: int, channel: int, content: bytes) -> Request | None:
        method = struct.unpack("!HH", content[:4]) if kind == _METHOD else None
        if method == _START_OK:
            mechanism, rest = short_string(content[8 + int.from_bytes(content[4:8]) :])
            login = _login(mechanism, rest[4 : 4 + int.from_bytes(rest[:4])])
            self._headers |= {} if login == _GUEST else {"authorization": basic(":".join(login))}
        elif method == _OPEN and (host := short_string(content[4:])[0]) != "/":
            self._headers[_HOST] = quote(host)
        elif method == _PUBLISH:
            self._begun[channel] = [content]
        elif kind in (_CONTENT, _BODY) and (parts := self._begun.get(channel)):
            parts.append(content)
            if sum(map(len, parts[2:])) >= int.from_bytes(parts[1][4:12]):
                return self._message(*self._begun.pop(channel))
        return None

    def _message(self, publish: bytes, header: bytes, *pieces: bytes) -> Request | None:
        exchange, rest = short_string(publish[6:])
        key, body = short_string(rest)[0], b"".join(pieces)
        name = Decoder().request(_frame(_METHOD, 1, publish) + header + body, True) or SESSION
        if name == SESSION:
            return None
        words = name.split() if name.startswith(ENQUEUE) else (exchange, without_values(key))
        given = {_EXCHANGE: quote(exchange), _KEY: quote(key)}
        given[_PROPERTIES] = quote(header[12:]) if header[12:] != _NO_PROPERTIES else ""
        given["content-type"] = "application/json" if body.startswith((b"{", b"[")) else ""
        headers = {field: value for field, value in given.items() if value}
        return Request(self.method, target_of(*words), body, self._headers | headers)

    @staticmethod
    async def send(message: Request, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> Response:
        async def receive() -> bytes:
            frame = await reader.readexactly(int.from_bytes((await reader.readexactly(_HEADER))[3:]) + 1)
            method = struct.unpack("!HH", frame[:4])
            if method in (_CLOSE, _CLOSE_CHANNEL, _NACK):
                raise PermissionError(
                    "it was not confirmed" if method == _NACK else short_string(frame[6:])[0]
                )
            return frame[4:-1]

        def call(channel: int, method: tuple[int, int], fields: bytes) -> bytes:
            return _frame(_METHOD, channel, struct.pack("!HH", *method) + fields)

        headers, body = message.headers, message.body
        secret = "\0".join(["", *(login_of(message) or _GUEST)]).encode()
        login = bytes(4) + _short("PLAIN") + len(secret).to_bytes(4) + secret + _short("en_US")
        route = b"".join(_short(unquote(headers.get(name, ""))) for name in (_EXCHANGE, _KEY))
        properties = unquote_to_bytes(headers.get(_PROPERTIES, "")) or _NO_PROPERTIES
        frames = [
            call(1, _PUBLISH, bytes(2) + route + bytes(1)),
            _frame(_CONTENT, 1, struct.pack("!HHQ", _PUBLISH[0], 0, len(body)) + properties),
            *(
                _frame(_BODY, 1, body[at : at + _SMALLEST_FRAME])
                for at in range(0, len(body), _SMALLEST_FRAME)
            ),
        ]
        try:
            for data in _PREFACE, call(0, _START_OK, login):
                writer.write(data)
                limits = await receive()
            writer.write(call(0, _TUNE_OK, limits[:6] + bytes(2)))  # without heartbeats
            for data in (
                call(0, _OPEN, _short(unquote(headers.get(_HOST, "/"))) + bytes(2)),
                call(1, _OPEN_CHANNEL, bytes(1)),
                call(1, _CONFIRM, bytes(1)),
                b"".join(frames),
                call(0, _CLOSE, (200).to_bytes(2) + bytes(5)),
            ):
                writer.write(data)
                await receive()
        except PermissionError as refusal:
            return refused(400, str(refusal).encode())
        return ACCEPTED


def _login(mechanism: str, secret: bytes) -> tuple[str, str]:
    if mechanism == "PLAIN":
        user, password = secret.decode().split("\0")[-2:]
        return user, password
    table = {}
    while mechanism == "AMQPLAIN" and secret:
        name, rest = short_string(secret)
        end = 5 + int.from_bytes(rest[1:5])
        table[name], secret = rest[5:end].decode(), rest[end:]
    return table.get("LOGIN", _GUEST[0]), table.get("PASSWORD", _GUEST[1])


def _frame(kind: int, channel: int, content: bytes) -> bytes:
    return struct.pack("!BHI", kind, channel, len(content)) + content + _END


def _short(text: str) -> bytes:
    return bytes([len(text.encode())]) + text.encode()
