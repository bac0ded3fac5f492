"""Records for Kafka.  The body lists those that a producer has sent together."""

from __future__ import annotations

import asyncio
import contextlib
import struct
import time
from collections.abc import Iterator, Sequence

import msgspec

from polyarch.core import Request, Response
from polyarch.own_systems.products.catalogue.kafka import addresses
from polyarch.own_systems.products.catalogue.kafka.batches import Record, batch_of, records_in
from polyarch.own_systems.products.catalogue.kafka.broker import by_topic, frame_of, partitions_in, string
from polyarch.own_systems.requests.messages.protocol import (
    ACCEPTED,
    Cut,
    Listener,
    Protocol,
    TurnedAway,
    as_bytes,
    refused,
    target_of,
)
from polyarch.runtimes.links.protocols.kafka import Fields, request_fields
from polyarch.runtimes.links.protocols.kafka import Kafka as Decoder
from polyarch.runtimes.links.protocols.names import without_values

_SASL_HANDSHAKE = 17
_OF_A_GROUP = {8: 8, 11: 6, 68: 0}
"""OffsetCommit, JoinGroup and ConsumerGroupHeartbeat, each with its first flexible version."""
_METADATA, _PRODUCE = (addresses.METADATA, 1), (addresses.PRODUCE, 3)
"""Old versions that Kafka 4 still accepts.  The first creates the topics that it names."""
_BEING_CREATED = (3, 5, 6)
_ATTEMPTS, _PAUSE = 30, 0.1
"""A new topic has a leader within about a second."""
_ALL_REPLICAS, _MILLISECONDS = -1, 10_000


class _Written(msgspec.Struct, omit_defaults=True, forbid_unknown_fields=True):
    """A record in a step.  A text has a character for each byte, and an object or an array stays JSON."""

    topic: str
    value: msgspec.Raw
    key: str | None = None
    partition: int = 0
    headers: dict[str, str | None] = {}


class Kafka(Protocol):
    """A reply has the number of its request."""

    method = "KAFKA"

    def __init__(self, listener: Listener) -> None:
        super().__init__(listener)
        self._requests = self._replies = b""
        self._asked: dict[bytes, tuple[int, int]] = {}
        self._answers: dict[bytes, asyncio.Future[Response | None]] = {}

    opens = staticmethod(Decoder.opens)

    def sent(self, data: bytes) -> Iterator[Cut]:
        frames, self._requests = _frames_in(self._requests + data)
        for frame in frames:
            key, version = self._asked[frame[8:12]] = struct.unpack_from(">hh", frame, 4)
            if key == _SASL_HANDSHAKE:
                raise TurnedAway("a login with SASL is not supported")
            if not addresses.is_offered(key, version):
                raise TurnedAway(f"version {version} of the request {key} is not supported")
            if key in _OF_A_GROUP:
                self.listener.joins(request_fields(frame, version >= _OF_A_GROUP[key]).text())
            yield self._produced(frame, version) if key == addresses.PRODUCE else Cut(frame)

    def _produced(self, frame: bytes, version: int) -> Cut:
        fields = request_fields(frame, flexible=version >= 9)
        fields.take(fields.length(2) if version >= 3 else 0)  # the transaction
        is_answered = fields.number(2) != 0
        fields.take(4)  # the timeout
        try:
            written = [
                _written(topic, partition, record)
                for topic, partition in partitions_in(fields)
                for record in records_in(fields.take(fields.length()))
            ]
        except ValueError as reason:
            return Cut(frame, why_no_step=str(reason))
        target = target_of(without_values(written[0].topic))
        message = Request(
            self.method, target, msgspec.json.encode(written), {"content-type": "application/json"}
        )
        if not is_answered:
            return Cut(frame, message)
        answer = self._answers[frame[8:12]] = asyncio.get_running_loop().create_future()
        return Cut(frame, message, answer)

    def received(self, data: bytes) -> bytes:
        frames, self._replies = _frames_in(self._replies + data)
        try:
            return b"".join(map(self._passed_back, frames))
        except addresses.SeveralBrokers:
            raise TurnedAway("a cluster of several brokers is not supported") from None

    def _passed_back(self, frame: bytes) -> bytes:
        """Records that were refused are no step, since their client sends them again."""
        key, version = self._asked.pop(frame[4:8])
        answer = self._answers.pop(frame[4:8], None)
        if answer and not answer.done():
            answer.set_result(None if _error_in(frame, version) else ACCEPTED)
        return addresses.redirected(frame, key, version, self.listener.port)

    @staticmethod
    async def send(message: Request, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> Response:
        async def ask(request: tuple[int, int], body: bytes) -> bytes:
            writer.write(frame_of(request, body))
            size = await reader.readexactly(4)
            return size + await reader.readexactly(int.from_bytes(size))

        partitions: dict[tuple[str, int], list[Record]] = {}
        for one in msgspec.json.decode(message.body, type=list[_Written]):
            partitions.setdefault((one.topic, one.partition), []).append(_read(one))
        for place, records in partitions.items():
            batch = batch_of(records, time.time_ns() // 1_000_000)
            body = struct.pack(">hhi", -1, _ALL_REPLICAS, _MILLISECONDS)
            body += by_topic({place: len(batch).to_bytes(4) + batch})
            for _ in range(_ATTEMPTS):
                if (error := _error_in(await ask(_PRODUCE, body), _PRODUCE[1])) not in _BEING_CREATED:
                    break
                await ask(_METADATA, (1).to_bytes(4) + string(place[0]))
                await asyncio.sleep(_PAUSE)
            if error:
                return refused(400, f"partition {place[1]} of {place[0]} answers with error {error}".encode())
        return ACCEPTED


def _frames_in(data: bytes) -> tuple[Sequence[bytes], bytes]:
    """The whole ones, and the rest."""
    frames, at = [], 0
    while (end := at + 4 + int.from_bytes(data[at : at + 4])) <= len(data):
        frames.append(data[at:end])
        at = end
    return frames, data[at:]


def _error_in(reply: bytes, version: int) -> int:
    """The first in a reply to Produce, or 0."""
    fields = Fields(reply, flexible=version >= 9)
    for _ in partitions_in(fields):
        if error := fields.number(2):
            return error
        fields.take(24 if version >= 5 else 16 if version >= 2 else 8)  # offsets and a time
        if version >= 8:
            fields.length()  # without an error, no record has one of its own
            fields.text()
    return 0


def _written(topic: str, partition: int, record: Record) -> _Written:
    headers = {name.decode("latin-1"): _text(value) for name, value in record.headers}
    if len(headers) < len(record.headers):
        raise ValueError("it has the same header twice")
    return _Written(topic, _value(record.value), _text(record.key), partition, headers)


def _value(data: bytes | None) -> msgspec.Raw:
    """The fields of JSON keep their names, by which ids and secrets are recognised."""
    if data and data.startswith((b"{", b"[")):
        with contextlib.suppress(ValueError):
            msgspec.json.decode(data)
            return msgspec.Raw(data)
    return msgspec.Raw(msgspec.json.encode(_text(data)))


def _read(one: _Written) -> Record:
    value: bytes | None = bytes(one.value)
    if bytes(one.value).startswith((b'"', b"null")):
        value = _bytes(msgspec.json.decode(one.value))
    headers = [(_bytes(name) or b"", _bytes(text)) for name, text in one.headers.items()]
    return Record(_bytes(one.key), value, tuple(headers))


def _text(data: bytes | None) -> str | None:
    return None if data is None else data.decode("latin-1")


def _bytes(text: str | None) -> bytes | None:
    return None if text is None else as_bytes(text)
