"""Calls that share a connection are told apart, however their bytes are split."""

import struct
import time
from collections import deque

import hpack
import pytest
from hypothesis import given
from hypothesis import strategies as st

from polyarch.runtimes.links.call_faults import Conversation, Orders, Watch
from polyarch.runtimes.links.call_names import Namer
from polyarch.runtimes.links.ledger import told
from polyarch.runtimes.links.protocols.names import MAIL
from polyarch.runtimes.links.streams import Streams

PREFACE, AMQP = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", b"AMQP\0\0\x09\x01"


def opened(opening):
    namer = Namer(opening)
    streams = Streams(namer.decoder, namer, ["a", "b", 1, opening, 0.0, 0.0, 0, 0, b"", 1, 0.0], deque())
    streams.feed(opening, True, 0.0)
    return streams


def names(streams, data, from_client, step=1, now=1.0):
    chunks = (data[at : at + step] for at in range(0, len(data), step))
    return [one.name for chunk in chunks for one in streams.feed(chunk, from_client, now) if one.name]


def frame(kind, flags, stream, payload):
    return len(payload).to_bytes(3) + struct.pack(">BBI", kind, flags, stream) + payload


@pytest.mark.parametrize("step", [1, 1000])
def test_calls_of_grpc_are_answered_in_any_order(step):
    streams, client = opened(PREFACE), hpack.Encoder()
    health, charge, quote = (
        client.encode({":method": "POST", ":path": path, "content-type": "application/grpc"})
        for path in ("/grpc.health.v1.Health/Check", "/shop.Bank/Charge", "/shop.Bank/Quote")
    )
    sent = frame(1, 4, 1, health) + frame(1, 0, 3, charge[:5]) + frame(9, 4, 3, charge[5:])
    sent += frame(1, 4 | 8 | 32, 5, b"\2" + bytes(5) + quote + bytes(2)) + frame(0, 1, 3, b"order")
    assert names(streams, sent, True, step) == ["shop.Bank/Charge", "shop.Bank/Quote"]
    ok = hpack.Encoder().encode({":status": "200"})
    assert names(streams, frame(1, 5, 1, ok) + frame(1, 5, 5, ok), False, step, 2.0) == ["shop.Bank/Quote"]
    assert not names(streams, frame(3, 0, 3, bytes(4)), True, step, 3.0)
    assert [(e.what, e.end, e.status, e.abandoned) for e in map(told, streams.ledger)] == [
        ("shop.Bank/Charge", 0.0, 0, 3.0),
        ("shop.Bank/Quote", 2.0, 200, 0.0),
    ]
    assert not streams.open


def sized(data):
    return len(data).to_bytes(4) + data


def request(key, version, number, body=b""):
    return sized(struct.pack(">hhi", key, version, number) + b"\0\1c" + body)


@pytest.mark.parametrize("records", [b"", b"a batch"])
@pytest.mark.parametrize("version", [4, 16])
def test_only_a_fetch_with_records_is_a_delivery(version, records):
    streams, one = opened(request(18, 3, 1)), (1).to_bytes(4)
    produce = request(0, 7, 3, b"\xff\xff" + bytes(6) + one + b"\0\6orders")
    sent = request(1, version, 2) + produce + request(12, 3, 4) + request(8, 7, 5)
    assert names(streams, sent, True) == ["Produce orders", "OffsetCommit"]
    compact = bytes([len(records) + 1]) + records
    body = {
        4: bytes(4) + one + b"\0\1t" + one + bytes(22) + b"\xff" * 4 + sized(records),
        16: bytes(11) + b"\2" + bytes(16) + b"\2" + bytes(35) + compact + bytes(3),
    }[version]
    assert names(streams, sized((2).to_bytes(4) + body), False) == ["delivery"] * bool(records)
    assert names(streams, sized((4).to_bytes(4)) + sized((5).to_bytes(4)), False) == ["OffsetCommit"]


def test_a_consumer_joins_until_its_group_has_answered():
    streams = opened(request(11, 5, 1))
    assert streams.decoder.joins_until > time.monotonic() + 1000
    names(streams, sized((1).to_bytes(4)), False)
    assert streams.decoder.joins_until < time.monotonic() + 5


def test_deliveries_of_amqp_are_held_until_they_are_acknowledged():
    streams = opened(AMQP)

    def method(number, fields, from_client):
        streams.feed(b"\1\0\1" + sized(struct.pack(">HH", 60, number) + fields) + b"\xce", from_client, 0.0)

    method(20, b"\0\0\4jobs\0\0", True)
    method(21, b"\1a", False)
    method(20, b"\0\0\4logs\1b\2", True)  # without acknowledgements
    for number, consumer in enumerate(b"aaab", 1):
        method(60, bytes([1, consumer]) + number.to_bytes(8), False)
    assert streams.decoder.unacknowledged() == {"/ jobs": 3}
    method(80, (2).to_bytes(8) + b"\1", True)
    assert streams.decoder.unacknowledged() == {"/ jobs": 1}


def test_a_mail_is_one_call():
    talk, watch = Conversation(Namer(b"ehlo web\r\n")), Watch(Orders(services={"w": "web"}))
    for line in b"mail FROM:<a@b>", b"250 OK", b"data", b"354 Go", b"Subject: a", b".", b"250 OK", b"QUIT":
        watch.passing(talk, 1, ("w", "m"), line + b"\r\n", line[:1].isdigit(), 0.0)
    assert [(one.point.name, one.point.reply) for one in watch.messages] == [(MAIL, False), (MAIL, True)]


@pytest.mark.parametrize("cuts", [(), (20,), (21,), (20, 21)])
def test_a_command_of_mongodb_is_named_although_its_header_comes_first(cuts):
    """Node's driver writes the header, the kind of section and the document one by one."""
    document = b"\x14\0\0\0\x02find\0\x05\0\0\0pubs\0\0"
    message = struct.pack("<iiiiIB", 21 + len(document), 7, 0, 2013, 0, 0) + document
    talk = Conversation(Namer(message))
    watch = Watch(Orders(services={"web-0": "web", "db-0": "db"}))
    for _ in range(2):
        for begin, end in zip((0, *cuts), (*cuts, None), strict=True):
            watch.passing(talk, 1, ("web-0", "db-0"), message[begin:end], False, 0.0)
        watch.passing(talk, 1, ("web-0", "db-0"), b"answer", True, 0.0)
    assert [one.point.name for one in watch.messages] == ["find pubs"] * 4


def test_a_connection_that_cannot_be_decoded_says_so():
    streams = opened(PREFACE)
    assert streams.feed(frame(1, 4, 1, b"\xff\xff"), True, 0.0) is None
    assert [told(one).protocol for one in streams.ledger] == ["HTTP/2"]


@given(st.binary(), st.sampled_from([PREFACE, AMQP, request(18, 3, 1), b"GET / HTTP/1.1", b"EHLO a", b""]))
def test_any_bytes_get_a_printable_name(data, opening):
    assert (Namer(opening or data).request(data, new_turn=True) or "").isprintable()
