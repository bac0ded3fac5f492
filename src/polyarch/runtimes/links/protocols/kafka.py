"""Kafka's protocol."""

from __future__ import annotations

import contextlib
import math
import re
import struct
import time
from collections.abc import Iterator

from polyarch.runtimes.links.protocols.decoder import MOST_OPEN, Framed, Piece
from polyarch.runtimes.links.protocols.names import without_values

_PRODUCE, _FETCH, _METADATA, _JOIN_GROUP, _HEARTBEAT, _SYNC_GROUP, _GROUP_HEARTBEAT = 0, 1, 3, 11, 12, 14, 68
_CALLS = {_PRODUCE: "Produce", _FETCH: "Fetch", 8: "OffsetCommit", 26: "EndTxn", 28: "TxnOffsetCommit"}
_OPENING = re.compile(rb"\0...\0[\0-\x60]\0[\0-\x1f]\0...(\xff\xff|\0\0|\0.[ -~])", re.DOTALL)
"""The size, key, version, correlation id and client id of a request."""
_FIRST_FETCH = 3.0
"""Seconds in which a consumer that has joined gets its first records."""
_SESSION = 60.0
"""Seconds for which a new member may wait for partitions under the newer group protocol."""
_TOPICS: dict[bytes, str] = {}
"""Names by their random ids.  A client may learn an id on one connection, and use it on another."""


class Kafka(Framed):
    """A reply has the correlation id of its request."""

    def __init__(self) -> None:
        super().__init__()
        self.asked: dict[int, tuple[int, int]] = {}
        """The key and version of each open request."""

    @staticmethod
    def opens(data: bytes) -> bool:
        return bool(_OPENING.match(data))

    def frame(self, data: bytes, from_client: bool) -> Piece | None:
        return self._request(data) if from_client else self._reply(data)

    def _request(self, data: bytes) -> Piece | None:
        key, version, number = struct.unpack_from(">hhi", data, 4)
        if len(self.asked) >= MOST_OPEN:  # with acks=0, nothing answers a producer
            self.asked.clear()
        self.asked[number] = key, version
        with contextlib.suppress(ValueError):  # the calls can be named without it
            if key in (_JOIN_GROUP, _HEARTBEAT, _SYNC_GROUP) and (member := _member(data, key, version))[1]:
                self.members |= {member}
        if key in (_JOIN_GROUP, _SYNC_GROUP):
            self.joins_until = math.inf
        elif key == _GROUP_HEARTBEAT and not self.joins_until:
            self.joins_until = time.monotonic() + _SESSION
        if key not in _CALLS:
            return None
        name = f"{_CALLS[key]} {_topic(data, version) if key == _PRODUCE else ''}".strip()
        return Piece(number, len(data), name, data[12:], polls=key == _FETCH)

    def _reply(self, data: bytes) -> Piece | None:
        number = int.from_bytes(data[4:8], signed=True)
        key, version = self.asked.pop(number, (-1, 0))
        if key in (_JOIN_GROUP, _SYNC_GROUP) or (key == _GROUP_HEARTBEAT and _assigns(data)):
            self.joins_until = time.monotonic() + _FIRST_FETCH
        if key == _METADATA and version >= 10:
            if len(_TOPICS) >= MOST_OPEN:
                _TOPICS.clear()
            with contextlib.suppress(ValueError):
                _TOPICS.update(_topic_ids(data))
        if key not in _CALLS:
            return None
        delivers = key == _FETCH and _has_records(data, version)
        return Piece(number, len(data), text=data[8:] if delivers else b"", ends=True, delivers=delivers)


class Fields:
    """Reads a frame after its header.  A ``flexible`` version has compact lengths and tagged fields."""

    def __init__(self, frame: bytes, flexible: bool, header: int = 8) -> None:
        self.data, self.at, self.flexible = frame, header, flexible
        self.tags()

    def take(self, size: int) -> bytes:
        self.at += size
        if self.at > len(self.data):
            raise ValueError("the frame is too short")
        return self.data[self.at - size : self.at]

    def varint(self) -> int:
        (byte,) = self.take(1)
        return byte if byte < 128 else byte - 128 + (self.varint() << 7)

    def length(self, size: int = 4) -> int:
        """Of an array, bytes or a string; 0 for null."""
        return max(0, self.varint() - 1 if self.flexible else int.from_bytes(self.take(size), signed=True))

    def number(self, size: int) -> int:
        return int.from_bytes(self.take(size), signed=True)

    def text(self) -> str:
        return self.take(self.length(2)).decode(errors="replace")

    def tags(self) -> None:
        for _ in range(self.varint() if self.flexible else 0):
            self.varint()
            self.take(self.varint())


def request_fields(frame: bytes, flexible: bool) -> Fields:
    """Those after the header of a request."""
    client = max(0, int.from_bytes(frame[12:14], signed=True))
    return Fields(frame, flexible, header=14 + client)


def _topic(frame: bytes, version: int) -> str:
    """The first topic of a request to Produce; empty if it has only an unknown id."""
    fields = request_fields(frame, flexible=version >= 9)
    fields.take((fields.length(2) if version >= 3 else 0) + 6)  # the transaction, acks and timeout
    if not fields.length():
        return ""
    return without_values(_TOPICS.get(fields.take(16), "") if version >= 13 else fields.text())


def _member(frame: bytes, key: int, version: int) -> tuple[str, str]:
    """The group and the member that a request names."""
    fields = request_fields(frame, flexible=version >= (6 if key == _JOIN_GROUP else 4))
    group = fields.text()
    fields.take(8 if key == _JOIN_GROUP and version >= 1 else 4)  # timeouts, or the generation
    return group, fields.text()


def _topic_ids(frame: bytes) -> Iterator[tuple[bytes, str]]:
    """Those in a response to Metadata."""
    fields = Fields(frame, flexible=True)
    fields.take(4)  # throttle time
    for _broker in range(fields.length()):
        fields.take(4)
        fields.take(fields.length() + 4)  # its host and port
        fields.text()  # its rack
        fields.tags()
    fields.take(fields.length() + 4)  # the cluster and its controller
    for _topic in range(fields.length()):
        fields.take(2)
        name = fields.text()
        yield fields.take(16), name
        fields.take(1)  # whether it is internal
        for _partition in range(fields.length()):
            fields.take(14)  # error, index, leader and epoch
            for _replicas in range(3):
                fields.take(4 * fields.length())
            fields.tags()
        fields.take(4)  # the authorised operations
        fields.tags()


def _has_records(frame: bytes, version: int) -> bool:
    """Whether a response to Fetch brings any."""
    fields = Fields(frame, flexible=version >= 12)
    fields.take(10 if version >= 7 else 4 if version >= 1 else 0)  # throttle time, error and session
    for _topic in range(fields.length()):
        fields.take(16 if version >= 13 else fields.length(2))  # its id or its name
        for _partition in range(fields.length()):
            fields.take(30 if version >= 5 else 22 if version >= 4 else 14)  # index, error and offsets
            for _aborted in range(fields.length() if version >= 4 else 0):
                fields.take(16)
                fields.tags()
            fields.take(4 if version >= 11 else 0)  # the preferred replica
            if fields.length():
                return True
            fields.tags()
        fields.tags()
    return False


def _assigns(frame: bytes) -> bool:
    """Whether a response to ConsumerGroupHeartbeat gives the member partitions."""
    fields = Fields(frame, flexible=True)
    fields.take(6)  # throttle time and error
    fields.take(fields.length())  # the error's message
    fields.take(fields.length() + 8)  # the member's id, its epoch, and the interval
    return fields.take(1) == b"\x01" and fields.length() > 0
