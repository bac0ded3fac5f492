"""The wires between real clients of Kafka and librdkafka's mock cluster."""

import asyncio
import socket
from asyncio.subprocess import PIPE
from pathlib import Path

import pytest

from polyarch.runtimes.links.sides import Wire
from polyarch.runtimes.links.wires import Wires

CLIENTS = Path(__file__).with_name("projects") / "kafka/clients.py"


@pytest.mark.systems
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_calls_are_named_and_a_consumer_is_seen_to_join(protocol):
    replies, joining = [], []

    async def watch():
        clients = await asyncio.create_subprocess_exec("python", CLIENTS, protocol, stdin=PIPE, stdout=PIPE)
        try:
            broker = "127.0.0.1", int(await clients.stdout.readline())
            wires, listener = Wires(), socket.create_server(("127.0.0.1", 0))
            kind = socket.SOCK_STREAM | socket.SOCK_NONBLOCK
            wires.listen(
                listener, Wire(9092, lambda _: ("kafka", socket.socket(type=kind), broker)), lambda _: "app"
            )
            wires.calls("begin", {"services": {"app": "app"}})
            clients.stdin.write(b"%d\n" % listener.getsockname()[1])
            while "OffsetCommit" not in replies or joining[-1]:
                await asyncio.sleep(0.1)
                seen = wires.calls("look")
                replies.extend(one.point.name for one in seen.messages if one.point.reply)
                joining.append(seen.joining)
        finally:
            clients.kill()
            await clients.wait()

    asyncio.run(asyncio.wait_for(watch(), 40))
    assert replies == ["Produce orders", "delivery", "OffsetCommit"]
    assert any(joining)
