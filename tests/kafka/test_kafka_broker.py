"""The decoder, the feed and the removal of members, with Apache's broker and real clients.

``CAPTURE=1`` writes the bytes that ``tests/runtimes/test_kafka_captures.py`` decodes.
"""

import asyncio
import contextlib
import gzip
import json
import os
import socket
import subprocess
import sys
import time
from asyncio.subprocess import PIPE
from pathlib import Path

import pytest

from polyarch.core import Request
from polyarch.own_systems.instruments.feeds.history import NotRewound
from polyarch.own_systems.instruments.operations import connections_of
from polyarch.own_systems.journeys.recording.ports import Port, Ports
from polyarch.own_systems.journeys.recording.relay import Relay
from polyarch.own_systems.products.catalogue.kafka.broker import Broker
from polyarch.own_systems.products.catalogue.kafka.feed import Kafka
from polyarch.own_systems.readers.detect import read
from polyarch.own_systems.requests.messages.known import send_message
from polyarch.runtimes.links.protocols import kafka
from polyarch.runtimes.links.sides import Wire
from polyarch.runtimes.links.wires import Wires

pytestmark = pytest.mark.kafka
HERE = Path(__file__).parent
BUILT = HERE.parents[1] / ".venv-kafka"
CLIENTS = {
    "java": ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{BUILT}/kafka/libs/*", HERE / "clients/Client.java"],
    "librdkafka": [HERE.parents[1] / ".venv-systems/bin/python", HERE / "clients/client.py"],
    "go": [BUILT / "client"],
}


@pytest.fixture(scope="module")
def ports(tmp_path_factory):
    """Those of a broker on loopback: the one that it advertises, and the one at which it listens."""
    folder = tmp_path_factory.mktemp("kafka")
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(3)]
        advertised, own, controller = (sock.getsockname()[1] for sock in sockets)
    settings = {
        "KAFKA_LISTENERS": f"PLAINTEXT://:{own}",
        "KAFKA_ADVERTISED_LISTENERS": f"PLAINTEXT://127.0.0.1:{advertised}",
    }
    (folder / "compose.yaml").write_text(
        json.dumps({"services": {"kafka": {"image": "apache/kafka", "environment": settings}}})
    )
    (service,) = read(folder / "compose.yaml").services
    command = [
        word.replace("://:", "://127.0.0.1:").replace("39093", str(controller)) for word in service.command
    ]
    with subprocess.Popen(command, cwd=folder, stdout=sys.stderr) as broker:
        try:
            while subprocess.run(service.health.command, capture_output=True).returncode:
                assert broker.poll() is None
                time.sleep(0.2)
            yield advertised, own
        finally:
            broker.kill()


@contextlib.asynccontextmanager
async def wired(ports, door):
    """The wires, and a function that starts a client."""
    wires, started = Wires(), []
    kind, address = socket.SOCK_STREAM | socket.SOCK_NONBLOCK, ("127.0.0.1", ports[1])
    wire = Wire(9092, lambda _: ("kafka", socket.socket(type=kind), address))
    listeners = (
        socket.create_server(("127.0.0.1", ports[0])),
        socket.create_server(str(door), family=socket.AF_UNIX),
    )
    wires.listen(listeners[0], wire, lambda _: "app")
    wires.listen(listeners[1], wire, lambda _: "client")
    wires.calls("begin", {"services": {"app": "app"}})

    async def start(client, name, protocol="classic"):
        command = *CLIENTS[client], f"127.0.0.1:{ports[0]}", name, protocol
        started.append(await asyncio.create_subprocess_exec(*command, stdin=PIPE, stdout=PIPE))
        return started[-1]

    try:
        async with asyncio.timeout(120):
            yield wires, start
    finally:
        for process in started:
            with contextlib.suppress(ProcessLookupError):
                process.kill()
            await process.wait()
        for listener in listeners:
            wires.unlisten(listener)


@pytest.mark.parametrize(
    ("client", "protocol"),
    [
        ("java", "classic"),
        ("java", "consumer"),
        ("librdkafka", "classic"),
        ("librdkafka", "consumer"),
        ("go", "classic"),
    ],
)
def test_calls_are_named_and_a_consumer_is_seen_to_join(ports, tmp_path, monkeypatch, client, protocol):
    name, replies, joining, captured, decoders = f"{client}-{protocol}", [], [], [], {}

    def feed(self, data, from_client, original=kafka.Kafka.feed):
        captured.append([decoders.setdefault(self, len(decoders)), from_client, data.hex()])
        return original(self, data, from_client)

    async def watch():
        async with wired(ports, tmp_path / "door") as (wires, start):
            await start(client, name, protocol)
            while "OffsetCommit" not in replies or joining[-1]:
                await asyncio.sleep(0.1)
                seen = wires.calls("look")
                replies.extend(message.point.name for message in seen.messages if message.point.reply)
                joining.append(seen.joining)
            assert not any(end.streams.broken for end in wires.ends.values() if end.streams)

    monkeypatch.setattr(kafka.Kafka, "feed", feed)
    asyncio.run(watch())
    assert [*dict.fromkeys(replies)] == [f"Produce {name}", "delivery", "OffsetCommit"]
    assert any(joining)
    if os.environ.get("CAPTURE"):
        file = HERE.parent / f"runtimes/stored/kafka/{name}.json.gz"
        file.write_bytes(gzip.compress(json.dumps(captured).encode(), mtime=0))


def test_a_rewind_moves_a_group_past_what_was_left_and_transactions_leave_nothing_else(ports, tmp_path):
    async def run():
        async with wired(ports, tmp_path / "door") as (_, start):
            consumer = await start("librdkafka", "left")
            assert await consumer.stdout.readline() == b"0\n"
            feed = Kafka("kafka", str(tmp_path / "door"), ("", ""))
            feed.may_instrument = True
            await feed.changes()
            before = feed.mark()
            for end in b"abort\n", b"commit\n":  # the offsets 1 and 3, each followed by a marker
                consumer.stdin.write(end)
                await consumer.stdout.readline()
            await feed.drain()
            assert [(row.database, row.table, row.key) for row in await feed.changes()] == [
                ("left", "left", "0 3")
            ]
            with pytest.raises(NotRewound, match="still works on an earlier message"):
                await feed.rewind(before)
            consumer.kill()
            await feed.changes()
            await feed.rewind(before)
            successor = await start("librdkafka", "left")
            assert await successor.stdout.readline() == b"5\n"  # its own message
            await feed.close()

    asyncio.run(run())


def test_the_successor_of_a_removed_member_does_not_wait_for_its_session(ports, tmp_path):
    def remove(member):
        with contextlib.closing(Broker(str(tmp_path / "door"))) as broker:
            broker.remove(*member)

    async def run():
        async with wired(ports, tmp_path / "door") as (wires, start):
            consumer = await start("librdkafka", "killed")
            await consumer.stdout.readline()
            (member,) = {member for connection in connections_of(wires) for member in connection.members}
            consumer.kill()
            await asyncio.to_thread(remove, member)
            successor = await start("librdkafka", "killed")
            assert await asyncio.wait_for(successor.stdout.readline(), 20) == b"1\n"  # the session lasts 45 s

    asyncio.run(run())


@contextlib.asynccontextmanager
async def published(ports):
    """The ports, the one for tests, and their groups.  Nothing listens at the advertised address."""

    async def door():
        return ports[1]

    opened, groups = Ports(Relay({}), lambda: asyncio.sleep(0)), set()
    try:
        async with asyncio.timeout(60):
            yield opened, await opened.open(Port("kafka", 0, door, joins=groups.add, advertises=True)), groups
    finally:
        await opened.close(at_once=True)


@pytest.mark.parametrize(
    ("client", "protocol"),
    [("java", "classic"), ("java", "consumer"), ("librdkafka", "consumer"), ("go", "classic")],
)
def test_a_client_stays_on_the_port_for_tests_and_its_record_is_a_step(ports, client, protocol):
    name = f"test-{client}-{protocol}"

    def has_committed():
        with contextlib.closing(socket.create_connection(("127.0.0.1", ports[1]))) as connection:
            broker = Broker.__new__(Broker)
            broker.sock = connection
            group = broker.groups(broker.partitions()).get(name)
        return group and group.commits

    async def run():
        async with published(ports) as (opened, port, groups):
            command = *CLIENTS[client], f"127.0.0.1:{port}", name, protocol
            process = await asyncio.create_subprocess_exec(*command, stdin=PIPE)
            try:
                while not groups or not await asyncio.to_thread(has_committed):
                    await asyncio.sleep(0.2)
            finally:
                process.kill()
                await process.wait()
        return opened, groups

    opened, groups = asyncio.run(run())
    (step,) = opened.relay.exchanges
    assert (step.target, json.loads(step.body)) == (f"/{name}", [{"topic": name, "value": "7"}])
    assert (groups, opened.obstacles) == ({name}, {})


SEND_AND_READ = """
import sys, confluent_kafka as kafka
address, topic, codec = sys.argv[1:]
common = {"bootstrap.servers": address, "enable.metrics.push": False}
if codec == "read":
    group = {"group.id": topic, "auto.offset.reset": "earliest", "check.crcs": True}
    consumer = kafka.Consumer(common | group)
    consumer.subscribe([topic])
    for record in consumer.consume(6, 30):
        print(record.key(), record.value(), record.headers())
    sys.exit()
settings = {"transactional.id": topic} if codec == "transaction" else {"compression.type": codec}
producer = kafka.Producer(common | settings | {"linger.ms": 300})
if codec == "transaction":
    producer.init_transactions()
    producer.begin_transaction()
while not producer.list_topics(topic).topics[topic].partitions:  # or the records may not share a batch
    pass
order = b'{"price": 1.10, "note": "%b"}' % (b"tea " * 99)
producer.produce(topic, order, b"\\xff", headers={"a": b"1", "b": None})
producer.produce(topic, b"\\0\\x80 plain")
producer.produce(topic, None, b"deleted")
sys.exit(producer.commit_transaction() if codec == "transaction" else producer.flush(30))
"""


async def librdkafka(port, topic, codec):
    command = CLIENTS["librdkafka"][0], "-c", SEND_AND_READ, f"127.0.0.1:{port}", topic, codec
    process = await asyncio.create_subprocess_exec(*command, stdout=PIPE)
    try:
        printed, _ = await process.communicate()
    finally:
        if process.returncode is None:
            process.kill()
    assert process.returncode == 0
    return printed.splitlines()


@pytest.mark.parametrize("codec", ["none", "gzip", "zstd"])
def test_a_step_sends_the_same_bytes_again(ports, codec):
    async def run():
        async with published(ports) as (opened, port, _):
            await librdkafka(port, codec, codec)
            for step in opened.relay.exchanges:
                again = Request(step.method, step.target, step.body, step.headers)
                assert (await send_message(ports[1], again)).status == 200
            return await librdkafka(port, codec, "read")

    records = asyncio.run(run())
    assert len({*records}) == 3
    assert records[:3] == records[3:]


@pytest.mark.parametrize(
    ("codec", "reason"),
    [("snappy", "it is compressed with snappy"), ("transaction", "it belongs to a transaction")],
)
def test_a_record_that_cannot_be_a_step_arrives_and_is_named(ports, tmp_path, codec, reason):
    async def run():  # the broker checks a transaction through its own advertised address
        async with wired(ports, tmp_path / "door"), published(ports) as (opened, port, _):
            await librdkafka(port, codec, codec)
        return opened

    opened = asyncio.run(run())
    assert [*opened.obstacles] == [("kafka", f"a message is not tested, because {reason}")]
    assert opened.relay.exchanges == []


def test_a_step_creates_its_topic_but_no_partition(ports):
    def answer_to(partition):
        body = json.dumps([{"topic": "new", "partition": partition, "value": 7}]).encode()
        return asyncio.run(send_message(ports[1], Request("KAFKA", "/new", body)))

    assert answer_to(0).status == 200
    assert answer_to(5).body == b"partition 5 of new answers with error 3"
