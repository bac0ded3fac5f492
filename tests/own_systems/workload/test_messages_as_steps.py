"""What a test sends to a published port is recorded, and can be sent again."""

import asyncio
import contextlib
import json

import hpack
import pytest

from polyarch.core import Request
from polyarch.own_systems.workload.formats.curl import basic
from polyarch.own_systems.workload.messages import amqp, grpc
from polyarch.own_systems.workload.messages.known import send_message
from polyarch.own_systems.workload.messages.redis import only_stores
from polyarch.own_systems.workload.recording.ports import Port, Ports
from polyarch.own_systems.workload.recording.relay import Relay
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
    ],
    ids=["stream", "transaction", "amqp", "grpc"],
)
def test_a_message_that_is_sent_is_recorded_as_the_same_step(serve, message):
    answers, recorded = asyncio.run(through_a_port(serve, message))
    assert [answer.status for answer in answers] == [200]
    assert recorded == [message]


def test_reads_are_no_steps_and_stored_data_is_no_message():
    sent = [["GET", "a"]], [["BRPOP", "jobs", "0"]], [["SET", "a", "1"]], [["RPUSH", "jobs", "1"]]
    _, recorded = asyncio.run(through_a_port(redis_server, *(to_redis("/", *commands) for commands in sent)))
    assert [(step.target, only_stores(step)) for step in recorded] == [
        ("/set/a", True),
        ("/rpush/jobs", False),
    ]
