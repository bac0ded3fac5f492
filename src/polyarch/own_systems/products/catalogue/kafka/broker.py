"""Asks a Kafka broker what waits for its consumer groups.

The client libraries cannot be used, because they follow the advertised listeners, which lead nowhere outside
the sandbox.  Each request has the oldest version that will do and that Kafka 4 still accepts.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Callable, Collection, Iterator, Mapping
from typing import NamedTuple, TypeVar

from polyarch.own_systems.products.product import PATIENCE
from polyarch.runtimes.links.protocols.kafka import Fields

T = TypeVar("T")
Partition = tuple[str, int]
"""A topic, and an index."""

_FETCH, _LIST_OFFSETS, _METADATA, _OFFSET_COMMIT, _OFFSET_FETCH = (1, 4), (2, 1), (3, 1), (8, 2), (9, 2)
_LEAVE_GROUP, _DESCRIBE_GROUPS, _LIST_GROUPS = (13, 0), (15, 0), (16, 0)
_OUT_OF_RANGE, _BEING_CREATED = 1, (3, 5, 6)
"""Error codes.  A new topic is listed before its partitions have a leader."""
_COMMITTING = ("", "consumer", "streams")
"""The kinds of group that commit offsets."""
_BYTES = 8 << 20
"""Of a partition's backlog, so much is counted."""
_TRANSACTIONAL, _CONTROL = 0x10, 0x20


class Group(NamedTuple):
    """A consumer group."""

    members: list[str]
    offsets: dict[Partition, int]
    """The committed ones, for all partitions of its topics; -1 where it has none."""
    is_joining: bool

    @property
    def commits(self) -> bool:
        return any(offset >= 0 for offset in self.offsets.values())


class Broker:
    """A connection through a Unix socket.  Errors are ``OSError`` and ``ValueError``."""

    def __init__(self, path: str, patience: float = PATIENCE) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(patience)
        try:
            self.sock.connect(path)
        except OSError:
            self.sock.close()
            raise

    def close(self) -> None:
        self.sock.close()

    def _ask(self, request: tuple[int, int], body: bytes = b"") -> Fields:
        self.sock.sendall(frame_of(request, body))
        return Fields(self._receive(int.from_bytes(self._receive(4))), flexible=False, header=4)

    def _receive(self, size: int) -> bytes:
        data = bytearray()
        while len(data) < size:
            if not (more := self.sock.recv(min(size - len(data), _BYTES))):
                raise ConnectionError("the broker has hung up, as it does if it wants TLS or a login")
            data += more
        return bytes(data)

    def partitions(self) -> list[Partition]:
        """Those of the user's topics."""
        reply, found = self._ask(_METADATA, _int(-1)), []
        brokers = _array(reply, lambda: (reply.take(4), reply.text(), reply.take(4), reply.text()))
        if len(brokers) > 1:
            raise ValueError("a cluster of several brokers cannot be read")
        reply.take(4)  # the controller
        for _topic in range(reply.length()):
            _, topic, is_internal = reply.take(2), reply.text(), reply.number(1)
            for _partition in range(reply.length()):
                _, index, _ = reply.take(2), reply.number(4), reply.take(4)
                for _replicas in range(2):
                    reply.take(4 * reply.length())
                found += [] if is_internal else [(topic, index)]
        return sorted(found)

    def ends(self, partitions: Collection[Partition]) -> dict[Partition, int]:
        """The offsets that the next records will get."""
        reply = self._ask(_LIST_OFFSETS, _int(-1) + by_topic(dict.fromkeys(partitions, _int(-1, 8))))
        found = {}
        for partition in partitions_in(reply):
            _check(reply, *_BEING_CREATED)
            reply.take(8)  # a timestamp
            found[partition] = max(0, reply.number(8))
        return found

    def groups(self, partitions: Collection[Partition]) -> dict[str, Group]:
        """The groups that consume any of these partitions, or are about to."""
        _check(reply := self._ask(_LIST_GROUPS))
        listed = _array(reply, lambda: (reply.text(), reply.text()))
        if shared := [name for name, kind in listed if kind == "share"]:
            raise ValueError(f"the backlog of the share group {shared[0]} cannot be read")
        return {name: self._group(name, partitions) for name, kind in listed if kind in _COMMITTING}

    def _group(self, name: str, partitions: Collection[Partition]) -> Group:
        reply = self._ask(_DESCRIBE_GROUPS, _int(1) + string(name))
        reply.take(6)  # one group, and the error that a group of the newer protocol gets
        _, state, _, _ = (reply.text() for _ in range(4))
        members, topics = [], set()
        for _member in range(reply.length()):
            member, _client, _host = reply.text(), reply.text(), reply.text()
            members.append(member)
            reply.take(reply.length())  # its subscription
            if assignment := reply.take(reply.length()):
                assigned = Fields(assignment, flexible=False, header=2)
                topics |= {topic for topic, _ in partitions_in(assigned)}
        reply, offsets = self._ask(_OFFSET_FETCH, string(name) + _int(-1)), {}
        for partition in partitions_in(reply):
            offsets[partition], _ = reply.number(8), reply.text()
            _check(reply)
        _check(reply)
        topics |= {topic for topic, _ in offsets}
        every = {partition: offsets.get(partition, -1) for partition in partitions if partition[0] in topics}
        return Group(members, every, state.endswith("Rebalance"))

    def waiting(self, group: Group, ends: Mapping[Partition, int]) -> list[tuple[Partition, int]]:
        """The offsets of the records that a group has not committed.  They must be fetched, because the
        markers of transactions and aborted records have offsets too."""
        behind = {at: max(0, offset) for at, offset in group.offsets.items() if max(0, offset) < ends[at]}
        if not behind:
            return []
        wanted = by_topic({at: _int(offset, 8) + _int(_BYTES) for at, offset in behind.items()})
        reply = self._ask(_FETCH, struct.pack(">iiiib", -1, 0, 0, _BYTES * 8, 1) + wanted)  # read committed
        reply.take(4)  # throttle time
        found = []
        for at in partitions_in(reply):
            _check(reply, _OUT_OF_RANGE)  # those records have been deleted
            reply.take(16)
            aborted = _array(reply, lambda: (reply.number(8), reply.number(8)))
            found += [(at, n) for n in offsets_in(reply.take(reply.length()), aborted) if n >= behind[at]]
        return found

    def remove(self, group: str, member: str) -> None:
        """End a member's session, if it still has one."""
        self._ask(_LEAVE_GROUP, string(group) + string(member))

    def commit(self, group: str, offsets: Mapping[Partition, int]) -> bool:
        """Set the offsets of a group.  False if the broker refuses, as it does if the group has members."""
        header = string(group) + _int(-1) + string("") + _int(-1, 8)
        body = by_topic({at: _int(offset, 8) + string("") for at, offset in offsets.items()})
        reply = self._ask(_OFFSET_COMMIT, header + body)
        return not any(reply.number(2) for _ in partitions_in(reply))


def offsets_in(batches: bytes, aborted: Collection[tuple[int, int]]) -> Iterator[int]:
    """Those of the records that a consumer gets.  ``aborted``: producers, each with a first offset."""
    at, rolled_back = 0, set(aborted)
    while at + 61 <= len(batches):  # the size of a batch's header
        first, size, attributes, last, producer = struct.unpack_from(">qi9xhi16xq", batches, at)
        own = {(who, start) for who, start in rolled_back if who == producer and start <= first}
        if attributes & _CONTROL:
            rolled_back -= own
        elif not (own and attributes & _TRANSACTIONAL):
            yield from range(first, first + last + 1)
        at += 12 + size


def _int(number: int, size: int = 4) -> bytes:
    return number.to_bytes(size, signed=True)


def frame_of(request: tuple[int, int], body: bytes) -> bytes:
    """``request``: a key, and a version that is not flexible."""
    frame = struct.pack(">hhi", *request, 0) + string("polyarch") + body
    return _int(len(frame)) + frame


def string(text: str) -> bytes:
    """A text with its length."""
    return _int(len(text.encode()), 2) + text.encode()


def by_topic(partitions: Mapping[Partition, bytes]) -> bytes:
    """An array of topics, each with an array of partitions and their further fields."""
    topics: dict[str, list[bytes]] = {}
    for (topic, index), fields in partitions.items():
        topics.setdefault(topic, []).append(_int(index) + fields)
    parts = (string(topic) + _int(len(own)) + b"".join(own) for topic, own in topics.items())
    return _int(len(topics)) + b"".join(parts)


def _array(reply: Fields, read: Callable[[], T]) -> list[T]:
    return [read() for _ in range(reply.length())]


def partitions_in(reply: Fields) -> Iterator[Partition]:
    """The caller reads the further fields of each."""
    for _topic in range(reply.length()):
        topic = reply.text()
        for _partition in range(reply.length()):
            yield topic, reply.number(4)
            reply.tags()
        reply.tags()


def _check(reply: Fields, *harmless: int) -> None:
    if (code := reply.number(2)) not in (0, *harmless):
        raise ValueError(f"the broker answers with the error code {code}")
