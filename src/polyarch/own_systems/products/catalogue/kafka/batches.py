"""Reads and writes the batches in which Kafka's producers send their records."""

from __future__ import annotations

import gzip
import struct
import zlib
from collections.abc import Callable, Iterator, Sequence
from compression import zstd
from typing import NamedTuple

from polyarch.runtimes.links.protocols.kafka import Fields

_FORMAT = 2
"""That of Kafka 0.11 and later."""
_CODEC, _TRANSACTIONAL = 0x07, 0x10
_CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
_UNPACK: dict[str, Callable[[bytes], bytes]] = {
    "none": bytes,
    "gzip": gzip.decompress,
    "zstd": zstd.decompress,
}
_CASTAGNOLI = 0x82F63B78


class Record(NamedTuple):
    """A message."""

    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[bytes, bytes | None], ...] = ()


def records_in(batch: bytes) -> Iterator[Record]:
    """``ValueError`` says why they cannot be sent again."""
    header = Fields(batch, flexible=False, header=16)
    if header.number(1) != _FORMAT:
        raise ValueError("it has the format of Kafka 0.10")
    header.take(4)  # the checksum
    attributes = header.number(2)
    header.take(34)  # offsets, timestamps and the producer
    count, codec = header.number(4), _CODECS[min(attributes & _CODEC, len(_CODECS) - 1)]
    if attributes & _TRANSACTIONAL:
        raise ValueError("it belongs to a transaction")
    if codec not in _UNPACK:
        raise ValueError(f"it is compressed with {codec}")
    try:
        fields = Fields(_UNPACK[codec](batch[header.at :]), flexible=False, header=0)
    except OSError, EOFError, zlib.error, zstd.ZstdError:
        raise ValueError(f"it is no valid {codec}") from None
    for _ in range(count):
        fields.varint()  # its size
        fields.take(1)  # its attributes
        fields.varint()  # its time
        fields.varint()  # its offset
        key, value = _bytes_in(fields), _bytes_in(fields)
        headers = [(_bytes_in(fields) or b"", _bytes_in(fields)) for _ in range(fields.varint() >> 1)]
        yield Record(key, value, tuple(headers))


def batch_of(records: Sequence[Record], milliseconds: int) -> bytes:
    """As a producer sends it that is neither idempotent nor in a transaction."""
    count, no_producer = len(records), (-1, -1, -1)
    checked = struct.pack(">hiqqqhii", 0, count - 1, milliseconds, milliseconds, *no_producer, count)
    for offset, record in enumerate(records):
        fields = [bytes(2), _signed(offset), _sized(record.key), _sized(record.value)]
        fields.append(_signed(len(record.headers)))
        fields += [_sized(name) + _sized(value) for name, value in record.headers]
        checked += _sized(b"".join(fields))
    rest = struct.pack(">ibI", -1, _FORMAT, _crc32c(checked)) + checked
    return struct.pack(">qi", 0, len(rest)) + rest


def varint(number: int) -> bytes:
    """Seven bits to a byte, the lowest first."""
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def _signed(number: int) -> bytes:
    return varint(number * 2 if number >= 0 else -number * 2 - 1)


def _sized(data: bytes | None) -> bytes:
    return _signed(-1) if data is None else _signed(len(data)) + data


def _bytes_in(fields: Fields) -> bytes | None:
    size = fields.varint()
    return None if size & 1 else fields.take(size >> 1)


def _crc32c(data: bytes) -> int:
    """The standard library has only the other polynomial."""
    value = 0xFFFFFFFF
    for byte in data:
        value ^= byte
        for _ in range(8):
            value = value >> 1 ^ (_CASTAGNOLI if value & 1 else 0)
    return value ^ 0xFFFFFFFF
