"""Keeps a client from outside the run on the port through which it came.

A broker sends its clients on to its advertised address.  Outside the run that leads nowhere, or to a real
broker on this machine.  So no reply may name it: some replies are rewritten, and the others are not offered.
"""

from __future__ import annotations

import struct

from polyarch.own_systems.products.catalogue.kafka.batches import varint
from polyarch.runtimes.links.protocols.kafka import Fields

PRODUCE, _FETCH, METADATA, _FIND_COORDINATOR, _API_VERSIONS = 0, 1, 3, 10, 18
_NEWEST = {PRODUCE: 9, _FETCH: 15, METADATA: 13, _FIND_COORDINATOR: 6, _API_VERSIONS: 4}
"""Newer replies to Produce and Fetch can name a leader's address.  Newer ones of the others are unknown."""
_WITHHELD = (55, 60, 78, 79)
"""DescribeQuorum, DescribeCluster, ShareFetch and ShareAcknowledge, whose replies have addresses too."""
_HOST = b"127.0.0.1"
_UNSUPPORTED = 35


class SeveralBrokers(ValueError):
    """One port cannot stand for all of them."""


def is_offered(key: int, version: int) -> bool:
    """Whether a client may send this request.  It must be free to ask for the versions."""
    return key == _API_VERSIONS or (key not in _WITHHELD and version <= _NEWEST.get(key, version))


def redirected(reply: bytes, key: int, version: int, port: int) -> bytes:
    """The whole frame of a reply, as the client at this port on loopback may see it."""
    if key == _API_VERSIONS:
        reply = _with_offered_versions(reply, version)
    elif key == METADATA:
        reply = _with_broker(reply, version, port)
    elif key == _FIND_COORDINATOR:
        reply = _with_coordinators(reply, version, port)
    return (len(reply) - 4).to_bytes(4) + reply[4:]


def _with_offered_versions(reply: bytes, version: int) -> bytes:
    """The broker's features are left out, because newer transactions need a newer Produce."""
    fields = Fields(reply, flexible=False)  # this header never has tags
    fields.flexible = fields.number(2) != _UNSUPPORTED and version >= 3
    header, no_tags, offered = reply[: fields.at], bytes(fields.flexible), []
    for _ in range(fields.length()):
        key, oldest, newest = struct.unpack(">hhh", fields.take(6))
        fields.tags()
        if key not in _WITHHELD:
            offered.append(struct.pack(">hhh", key, oldest, min(newest, _NEWEST.get(key, newest))) + no_tags)
    count = varint(len(offered) + 1) if fields.flexible else len(offered).to_bytes(4)
    throttle_time = reply[fields.at : fields.at + 4]
    return header + count + b"".join(offered) + throttle_time + no_tags


def _with_broker(reply: bytes, version: int, port: int) -> bytes:
    fields = Fields(reply, flexible=version >= 9)
    fields.take(4 if version >= 3 else 0)  # throttle time
    brokers = fields.length()
    if brokers > 1:
        raise SeveralBrokers
    if brokers:
        _replace_a_node(fields, port)
    return fields.data


def _with_coordinators(reply: bytes, version: int, port: int) -> bytes:
    fields = Fields(reply, flexible=version >= 3)
    fields.take(4 if version >= 1 else 0)  # throttle time
    if version < 4:
        fields.take(2)  # the error
        fields.take(fields.length(2) if version >= 1 else 0)  # its message
        _replace_a_node(fields, port)
        return fields.data
    for _ in range(fields.length()):
        fields.text()  # the group
        _replace_a_node(fields, port)
        fields.take(2)  # the error
        fields.text()  # its message
        fields.tags()
    return fields.data


def _replace_a_node(fields: Fields, port: int) -> None:
    """The next fields are an id, a host and a port."""
    fields.take(4)
    before = fields.data[: fields.at]
    fields.take(fields.length(2) + 4)
    size = varint(len(_HOST) + 1) if fields.flexible else len(_HOST).to_bytes(2)
    before += size + _HOST + port.to_bytes(4)
    fields.data, fields.at = before + fields.data[fields.at :], len(before)
