"""The queues of an AMQP 0-9-1 broker.  The protocol cannot list them, so their names are taken from what its
clients send."""

from __future__ import annotations

import re
import socket
import struct
from collections.abc import Iterable

_OPEN, _DECLARE, _CONSUME, _GET = b"\0\x0a\0\x28", b"\0\x32\0\x0a", b"\0\x3c\0\x14", b"\0\x3c\0\x46"
_CLOSES = b"\0\x0a\0\x32", b"\0\x14\0\x28"
_NOT_FOUND, _LOCKED = 404, 405
_METHOD, _HEADER, _EXCLUSIVE, _AUTO_DELETE = 1, 7, 4, 8
_PRIVATE = re.compile(r"^amq\.|^celeryev\.|\.pidbox$")
_FOR_RESULTS = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-[35][0-9a-f]{3}-[0-9a-f-]{17}")
"""The queue in which Celery's ``rpc://`` keeps one client's results, which nobody need ever fetch."""


def names_in(data: bytes) -> set[str]:
    """``"HOST "`` for each virtual host that these frames open, and ``" QUEUE"`` for each queue that they
    declare or read, unless it belongs to a single connection."""
    found = set()
    while len(data) > _HEADER:
        end = _HEADER + int.from_bytes(data[3:_HEADER])
        if data[end : end + 1] != b"\xce":
            break
        method, fields = data[_HEADER : _HEADER + 4] * (data[0] == _METHOD), data[_HEADER + 4 : end]
        if method == _OPEN:
            found.add(f"{_text(fields)[0]} ")
        elif method in (_DECLARE, _CONSUME, _GET):
            name, flags = _text(fields[2:])
            is_for_results = _FOR_RESULTS.fullmatch(name) and (method != _DECLARE or flags & _AUTO_DELETE)
            is_private = (
                is_for_results or _PRIVATE.search(name) or (method == _DECLARE and flags & _EXCLUSIVE)
            )
            if name and not is_private:
                found.add(f" {name}")
        data = data[end + 1 :]
    return found


def _text(fields: bytes) -> tuple[str, int]:
    """A short string, and the byte after it."""
    end = 1 + int.from_bytes(fields[:1])
    return fields[1:end].decode(errors="replace"), int.from_bytes(fields[end : end + 1])


class Closed(OSError):
    """The broker has closed the channel or the connection."""


def queue_lengths(
    sock: socket.socket, user: str, password: str, host: str, queues: Iterable[str]
) -> dict[str, int]:
    """The number of waiting messages in those of the queues that exist.  Nothing is created or consumed.
    The client libraries cannot be used for this, because they do not connect to Unix sockets."""
    with sock.makefile("rb") as answers:

        def send(channel: int, group: int, method: int, fields: bytes = b"") -> None:
            sock.sendall(
                struct.pack("!BHIHH", _METHOD, channel, 4 + len(fields), group, method) + fields + b"\xce"
            )

        def receive() -> bytes:
            if len(header := answers.read(_HEADER)) < _HEADER or header[0] != _METHOD:
                raise ConnectionError("the broker has refused the login, or has ended the connection")
            frame = answers.read(int.from_bytes(header[3:]) + 1)
            if frame[:4] in _CLOSES:
                raise Closed(int.from_bytes(frame[4:6]), _text(frame[6:])[0])
            return frame[4:-1]

        sock.sendall(b"AMQP\0\0\x09\x01")
        receive()
        secret = f"\0{user}\0{password}".encode()
        send(
            0, 10, 11, bytes(4) + _short("PLAIN") + len(secret).to_bytes(4) + secret + _short("en_US")
        )  # start-ok
        send(0, 10, 31, receive()[:6] + bytes(2))  # tune-ok, without heartbeats
        send(0, 10, 40, _short(host) + bytes(2))  # open
        receive()
        lengths = {}
        for channel, queue in enumerate(queues, 1):  # an unknown queue closes its channel
            send(channel, 20, 10, bytes(1))
            receive()
            send(channel, 50, 10, bytes(2) + _short(queue) + b"\x01" + bytes(4))  # a passive declaration
            try:
                lengths[queue] = int.from_bytes(receive()[-8:-4])
            except Closed as closed:
                if closed.errno not in (_NOT_FOUND, _LOCKED):
                    raise
                send(channel, 20, 41)  # close-ok
        send(0, 10, 50, (200).to_bytes(2) + bytes(5))  # close
        receive()
    return lengths


def _short(text: str) -> bytes:
    data = text.encode()[:255]
    return bytes([len(data)]) + data
