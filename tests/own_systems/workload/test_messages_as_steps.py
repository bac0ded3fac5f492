"""What a test sends to a published port is recorded, and can be sent again."""

import asyncio
import contextlib
import json
import struct

import hpack
import pytest

from polyarch.core import Request
from polyarch.own_systems.journeys.recording.ports import Port, Ports
from polyarch.own_systems.journeys.recording.relay import Relay
from polyarch.own_systems.products.catalogue.kafka.broker import by_topic, frame_of, string
from polyarch.own_systems.requests.formats.curl import basic
from polyarch.own_systems.requests.messages import amqp, grpc
from polyarch.own_systems.requests.messages.known import send_message
from polyarch.own_systems.requests.messages.redis import only_stores
from polyarch.runtimes.links.protocols.redis import commands_in

pytestmark = pytest.mark.local


async def redis_server(reader, writer):
    while data := await reader.read(1 << 16):
        writer.write(b"+OK\r\n" * len(commands_in(data)[0]))


async def amqp_server(reader, writer):
    while await reader.read(1 << 16):
        writer.write(amqp._frame(1, 0, bytes(12)))


async def grpc_server(reader, writer):
    await reader.read(1 << 16)
    trailers = hpack.Encoder().encode([("grpc-status", "0")])
    writer.write(grpc._frame(0, 0, 1, b"\0\0\0\0\2ok") + grpc._frame(1, 5, 1, trailers))
    await reader.read()


async def kafka_server(reader, writer):
    while await reader.read(1 << 16):
        writer.write(kafka_reply(by_topic({("orders", 1): bytes(18)}) + bytes(4)))


def kafka_reply(body):
    return struct.pack(">ii", len(body) + 4, 0) + body


async def through_a_port(serve, *messages):
    """The answers, and what was recorded."""

    async def accept(reader, writer):
        with contextlib.closing(writer):
            await serve(reader, writer)

    async def door():
        return server.sockets[0].getsockname()[1]

    async with await asyncio.start_server(accept, "127.0.0.1", 0) as server:
        ports = Ports(relay := Relay({}), lambda: asyncio.sleep(0))
        port = await ports.open(Port("broker", 0, door))
        answers = [await send_message(port, message) for message in messages]
        await ports.close()
    return answers, [Request(kept.method, kept.target, kept.body, kept.headers) for kept in relay.exchanges]


def to_redis(target, *commands, **headers):
    return Request(
        "REDIS", target, json.dumps(commands).encode(), {"content-type": "application/json", **headers}
    )


LOGIN = {"authorization": basic("ada:open:sesame")}
RECORDS = (
    '[{"topic":"orders","value":{"price": 1.10},"key":"7","partition":1,"headers":{"type":"paid"}},'
    '{"topic":"orders","value":"\xff","partition":1},{"topic":"orders","value":null,"partition":1}]'
).encode()
ROUTE = {"amqp-host": "shop", "amqp-exchange": "orders", "amqp-key": "paid", "amqp-properties": "%10%00%02"}


@pytest.mark.parametrize(
    ("serve", "message"),
    [
        (redis_server, to_redis("/xadd/crates", ["XADD", "crates", "*", {"jars": "\xff"}], **LOGIN)),
        (
            redis_server,
            to_redis("/lpush/jobs", ["INCR", "n"], ["LPUSH", "jobs", "a"], **{"redis-database": "2"}),
        ),
        (amqp_server, Request("AMQP", "/orders/paid", b"\xff" * 9000, LOGIN | ROUTE)),
        (grpc_server, Request("GRPC", "/shop.Orders/Pay", b"\x08\x01", {"content-type": "application/grpc"})),
        (kafka_server, Request("KAFKA", "/orders", RECORDS, {"content-type": "application/json"})),
    ],
    ids=["stream", "transaction", "amqp", "grpc", "kafka"],
)
def test_a_message_that_is_sent_is_recorded_as_the_same_step(serve, message):
    answers, recorded = asyncio.run(through_a_port(serve, message))
    assert [answer.status for answer in answers] == [200]
    assert recorded == [message]


def test_a_grpc_server_that_is_stopping_gracefully_still_answers():
    async def stopping(reader, writer):
        writer.write(grpc._frame(7, 0, 0, struct.pack("!II", 2**31 - 1, 0)))  # GOAWAY, without an error
        await grpc_server(reader, writer)

    [answer], _ = asyncio.run(through_a_port(stopping, Request("GRPC", "/shop.Orders/Pay", b"\x08\x01")))
    assert (answer.status, answer.body) == (200, b"ok")


def test_reads_are_no_steps_and_stored_data_is_no_message():
    sent = [["GET", "a"]], [["BRPOP", "jobs", "0"]], [["SET", "a", "1"]], [["RPUSH", "jobs", "1"]]
    _, recorded = asyncio.run(through_a_port(redis_server, *(to_redis("/", *commands) for commands in sent)))
    assert [(step.target, only_stores(step)) for step in recorded] == [
        ("/set/a", True),
        ("/rpush/jobs", False),
    ]


async def at_kafkas_port(request, reply):
    """The port, what its client gets, and the obstacles."""

    async def accept(reader, writer):
        with contextlib.closing(writer):
            await reader.read(1 << 16)
            writer.write(reply)

    async def door():
        return server.sockets[0].getsockname()[1]

    async with await asyncio.start_server(accept, "127.0.0.1", 0) as server:
        ports = Ports(Relay({}), lambda: asyncio.sleep(0))
        port = await ports.open(Port("kafka", 0, door, advertises=True))
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        with contextlib.closing(writer):
            for piece in request[:4], request[4:]:
                writer.write(piece)
                await asyncio.sleep(0.01)
            received = await reader.read()
        await ports.close()
    return port, received, [reason for _, reason in ports.obstacles]


def node(host="broker.example", port=9092):
    return bytes(4) + string(host) + port.to_bytes(4)


@pytest.mark.parametrize(("asked", "before"), [((3, 0), b"\0\0\0\1"), ((10, 0), bytes(2))])
def test_a_client_of_kafka_never_learns_the_advertised_address(asked, before):
    port, received, _ = asyncio.run(at_kafkas_port(frame_of(asked, b""), kafka_reply(before + node())))
    assert received == kafka_reply(before + node("127.0.0.1", port))


def test_the_versions_whose_replies_have_further_addresses_are_not_offered():
    offer = kafka_reply(struct.pack(">hi9h", 0, 3, 0, 3, 13, 60, 0, 2, 8, 2, 9))
    _, received, _ = asyncio.run(at_kafkas_port(frame_of((18, 0), b""), offer))
    assert received == kafka_reply(struct.pack(">hi6h", 0, 2, 0, 3, 9, 8, 2, 9))


@pytest.mark.parametrize(
    ("sent", "reason"),
    [
        (b"\x16\x03\x01" + bytes(99), "without TLS"),
        (frame_of((17, 1), string("PLAIN")), "SASL"),
        (frame_of((1, 16), b""), "version 16 of the request 1"),
        (frame_of((60, 0), b""), "version 0 of the request 60"),
        (frame_of((3, 0), b""), "several brokers"),
    ],
)
def test_a_client_that_could_leave_the_run_is_turned_away(sent, reason):
    _, received, (obstacle,) = asyncio.run(at_kafkas_port(sent, kafka_reply(b"\0\0\0\2" + node() * 2)))
    assert received == b""
    assert reason in obstacle
