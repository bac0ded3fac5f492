"""Unary calls of gRPC without TLS.  The body is the encoded argument, and the headers are its metadata.

The library h2 would not do: it refuses the answer of a server that has announced a graceful stop."""

from __future__ import annotations

import asyncio
import dataclasses
import re
import struct
from collections.abc import Iterator

from polyarch.core import Request, Response
from polyarch.own_systems.requests.messages.protocol import TO_PORT, Cut, Listener, Protocol

_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_DATA, _HEADERS, _RESET, _SETTINGS, _PING, _WINDOW_UPDATE, _CONTINUATION = 0, 1, 3, 4, 6, 8, 9
_END_STREAM, _ACK, _END_HEADERS, _PADDED, _PRIORITY = 1, 1, 4, 8, 32
_HEADER, _PREFIX = 9, 5
"""Bytes before the content of a frame, and before a message."""
_FRAME, _WINDOW, _WINDOW_SIZE = 16_384, 65_535, 4
"""What a peer accepts until it says otherwise, and the setting that changes the second."""
_LARGEST = 1 << 24
_TYPE = "application/grpc"
_OF_THE_HOP = re.compile(rf":.*|te|host|user-agent|(grpc-)?accept-encoding|grpc-timeout|connection|{TO_PORT}")
_UPKEEP = ("/grpc.health.", "/grpc.reflection.")
_STATUSES = (200, 499, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401)
"""That of HTTP for each code of gRPC, as in ``google.rpc.Code``."""


@dataclasses.dataclass
class _Stream:
    """One direction of a call."""

    fields: dict[str, str] = dataclasses.field(default_factory=dict)
    data: bytes = b""
    has_ended: bool = False

    @property
    def has_several(self) -> bool:
        return len(self.data) > _PREFIX + int.from_bytes(self.data[1:_PREFIX])

    @property
    def answer(self) -> Response:
        code = self.fields.get("grpc-status", "")
        status = _STATUSES[int(code)] if code.isdecimal() and int(code) < len(_STATUSES) else 502
        body = self.data[_PREFIX:] if status == 200 else self.fields.get("grpc-message", "").encode()
        return Response(status, body, _TYPE)


class _Frames:
    """One direction of a connection."""

    def __init__(self) -> None:
        import hpack

        self.table = hpack.Decoder(_LARGEST)
        self.table.max_allowed_table_size = _LARGEST
        self.streams: dict[int, _Stream] = {}
        self._rest = self._block = b""

    def feed(self, data: bytes) -> Iterator[tuple[bytes, int, _Stream | None]]:
        """Each whole frame with the number of its stream, and that stream if it has now ended."""
        self._rest += data
        while len(self._rest) >= (size := _HEADER + int.from_bytes(self._rest[:3])):
            frame, self._rest = self._rest[:size], self._rest[size:]
            number = int.from_bytes(frame[5:_HEADER])
            has_ended = self._read(frame[3], frame[4], number, frame[_HEADER:])
            yield frame, number, self.streams.pop(number) if has_ended else None

    def _read(self, kind: int, flags: int, number: int, content: bytes) -> bool:
        if kind not in (_DATA, _HEADERS, _CONTINUATION, _RESET):
            return False
        stream = self.streams.setdefault(number, _Stream())
        if kind == _RESET:
            stream.fields.clear()
            return True
        if kind != _CONTINUATION:
            stream.has_ended = bool(flags & _END_STREAM)
            content = content[1 : len(content) - content[0]] if flags & _PADDED else content
        if kind == _DATA:
            stream.data += b"" if stream.has_several else content
            return stream.has_ended
        self._block += content[5:] if kind == _HEADERS and flags & _PRIORITY else content
        if not flags & _END_HEADERS:
            return False
        block, self._block = self._block, b""
        for name, value in self.table.decode(block, raw=True):
            stream.fields[bytes(name).decode("latin-1")] = bytes(value).decode("latin-1")
        return stream.has_ended


class Grpc(Protocol):
    """Calls that stream messages in either direction do not become steps."""

    method = "GRPC"

    def __init__(self, listener: Listener) -> None:
        super().__init__(listener)
        self._requests, self._replies, self._preface = _Frames(), _Frames(), len(_PREFACE)
        self._answers: dict[int, asyncio.Future[Response | None]] = {}

    @staticmethod
    def opens(data: bytes) -> bool:
        return data.startswith(_PREFACE)

    def sent(self, data: bytes) -> Iterator[Cut]:
        preface, self._preface = self._preface, 0
        yield Cut(data[:preface])
        for frame, number, call in self._requests.feed(data[preface:]):
            if call is None or not _is_unary(call):
                yield Cut(frame)
                continue
            headers = {name: value for name, value in call.fields.items() if not _OF_THE_HOP.fullmatch(name)}
            if not call.data[0]:
                headers.pop("grpc-encoding", None)
            self._answers[number] = asyncio.get_running_loop().create_future()
            message = Request(self.method, call.fields[":path"], call.data[_PREFIX:], headers)
            yield Cut(frame, message, self._answers[number])

    def received(self, data: bytes) -> bytes:
        for _, number, ended in self._replies.feed(data):
            reply = ended or self._replies.streams.get(number)
            is_decided = reply and (ended or reply.has_several)
            if reply and is_decided and (answer := self._answers.pop(number, None)) and not answer.done():
                answer.set_result(None if reply.has_several else reply.answer)
        return data

    @staticmethod
    async def send(message: Request, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> Response:
        import hpack

        fields = {":method": "POST", ":scheme": "http", ":path": message.target, ":authority": "localhost"}
        fields |= {name: value for name, value in message.headers.items() if not _OF_THE_HOP.fullmatch(name)}
        fields |= {"te": "trailers", "content-type": _TYPE}
        writer.write(
            _PREFACE
            + _frame(_SETTINGS, 0, 0, struct.pack("!HI", _WINDOW_SIZE, _LARGEST))
            + _frame(_WINDOW_UPDATE, 0, 0, _LARGEST.to_bytes(4))
            + _frame(_HEADERS, _END_HEADERS, 1, hpack.Encoder().encode([*fields.items()]))
        )
        unsent = struct.pack("!?I", "grpc-encoding" in fields, len(message.body)) + message.body
        replies, windows = _Frames(), [_WINDOW, _WINDOW]  # of the connection, and of the stream
        while True:
            while (size := min(len(unsent), _FRAME, *windows)) > 0:
                writer.write(_frame(_DATA, 0 if unsent[size:] else _END_STREAM, 1, unsent[:size]))
                unsent, windows = unsent[size:], [window - size for window in windows]
            if not (data := await reader.read(_FRAME)):
                raise EOFError
            for frame, number, ended in replies.feed(data):
                kind, content = frame[3], frame[_HEADER:]
                if ended:
                    return ended.answer
                if kind in (_SETTINGS, _PING) and not frame[4] & _ACK:
                    writer.write(_frame(kind, _ACK, 0, content if kind == _PING else b""))
                if kind == _WINDOW_UPDATE:
                    windows[number] += int.from_bytes(content)
                elif kind == _SETTINGS:
                    windows[1] += (
                        dict(struct.iter_unpack("!HI", content)).get(_WINDOW_SIZE, _WINDOW) - _WINDOW
                    )


def _is_unary(call: _Stream) -> bool:
    is_grpc = call.fields.get("content-type", "").startswith(_TYPE)
    return (
        is_grpc and bool(call.data) and not call.has_several and not call.fields[":path"].startswith(_UPKEEP)
    )


def _frame(kind: int, flags: int, number: int, content: bytes) -> bytes:
    return len(content).to_bytes(3) + struct.pack("!BBI", kind, flags, number) + content
