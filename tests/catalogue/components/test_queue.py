"""The queue port on NATS JetStream, and on the streams of Redis."""

from __future__ import annotations

import asyncio
import shutil
import signal
import time
from collections.abc import Coroutine, Iterator
from itertools import count
from typing import Any

import pytest
from trampoline import drive

from polyarch.catalogue.components.nats import NatsQueue
from polyarch.catalogue.components.nats_server import NatsServer
from polyarch.catalogue.components.redis import RedisQueue, RedisServer
from polyarch.core.errors import BadArguments, Timeout, Unreachable
from polyarch.core.records import Record
from polyarch.runtimes.component import ComponentError

pytestmark = pytest.mark.local


class Job(Record):
    order: str


class Other(Record):
    number: int


BROKERS: dict[str, tuple[type[Any], type[Any]]] = {
    "nats": (NatsServer, NatsQueue),
    "redis": (RedisServer, RedisQueue),
}
without_redis = pytest.mark.skipif(shutil.which("redis-server") is None, reason="redis-server is missing")


@pytest.fixture(scope="module", params=["nats", pytest.param("redis", marks=without_redis)])
def server(local: Any, request: pytest.FixtureRequest) -> Any:
    server = BROKERS[request.param][0]()
    local.run(server.start(local.janitor, local.janitor.folder / request.param))
    return server


def connected(server: Any, **settings: Any) -> Any:
    """The queue of a server's kind."""
    return next(queue for kind, queue in BROKERS.values() if kind is type(server))(server.address, **settings)


@pytest.fixture
def queue(local: Any, server: Any) -> Iterator[Any]:
    queue = connected(server, ack_wait=0.3, time_limit=0.5)
    yield queue
    local.run(queue.close())


@pytest.fixture
def topic(numbers: Iterator[int] = count()) -> str:
    return f"topic-{next(numbers)}"


async def in_task(work: Coroutine[Any, Any, Any]) -> Any:
    return await asyncio.get_running_loop().create_task(work)


async def orders(queue: Any, topic: str, group: str = "g", **more: Any) -> list[str]:
    """Take messages and acknowledge them."""
    taken = await queue.take(topic, group, Job, **more)
    for delivery in taken:
        await delivery.ack()
        await delivery.ack()
    return [delivery.message.order for delivery in taken]


def test_messages_come_in_order_to_every_group_and_once_to_each(local: Any, queue: Any, topic: str) -> None:
    async def test() -> None:
        for n in range(5):
            await queue.publish(topic, Job(f"o{n}"), id=str(n))
        assert await orders(queue, topic, "one", at_most=3) == ["o0", "o1", "o2"]
        assert await orders(queue, topic, "one") == ["o3", "o4"]
        assert await orders(queue, topic, "two") == ["o0", "o1", "o2", "o3", "o4"]
        assert await orders(queue, topic, "one", wait=0.4) == [], "acknowledged ones never come again"

    local.drive(test())


def test_a_second_publish_with_the_same_id_is_ignored(local: Any, queue: Any, topic: str) -> None:
    async def test() -> None:
        for _ in range(3):
            await queue.publish(topic, Job("a"), id="1")
        assert await orders(queue, topic) == ["a"]

    local.drive(test())


def test_what_is_not_acknowledged_comes_again_with_its_id_and_the_attempt(
    local: Any, queue: Any, topic: str
) -> None:
    async def test() -> None:
        await queue.publish(topic, Job("a"), id="the-id")
        (first,) = await queue.take(topic, "g", Job)
        assert (first.id, first.attempt) == ("the-id", 1)
        assert await queue.take(topic, "g", Job, wait=0.1) == []
        (second,) = await queue.take(topic, "g", Job, wait=1.0)
        assert (second.id, second.attempt, second.message) == ("the-id", 2, Job("a"))
        await second.ack()

    local.drive(test())


def test_claimed_messages_leave_the_backlog_and_a_redelivered_one_is_not_claimed(
    local: Any, queue: Any, topic: str
) -> None:
    async def test() -> None:
        for n in range(2):
            await queue.publish(topic, Job(f"o{n}"), id=str(n))
        assert await queue.backlog(topic, "g") == 2
        first, _ = await queue.take(topic, "g", Job)
        assert await first.claim()
        assert await queue.backlog(topic, "g") == 1
        (again,) = await queue.take(topic, "g", Job, wait=2.0)
        assert not await again.claim()
        assert await queue.backlog(topic, "g") == 0

    local.drive(test())


def test_with_one_message_pending_the_next_comes_when_it_is_acknowledged(
    local: Any, server: Any, topic: str
) -> None:
    queue = connected(server, ack_wait=30.0, max_ack_pending=1)

    async def test() -> None:
        for n in range(3):
            await queue.publish(topic, Job(f"o{n}"), id=str(n))
        (first,) = await queue.take(topic, "g", Job)
        waiting = drive(queue.take(topic, "g", Job, wait=20.0))
        assert await queue.take(topic, "g", Job, wait=0.2) == []
        await first.ack()
        (second,) = await waiting
        assert second.message == Job("o1")

    local.drive(test())
    local.run(queue.close())


def test_who_waits_gets_a_message_as_soon_as_it_is_there(local: Any, queue: Any, topic: str) -> None:
    async def test() -> None:
        waiting = [drive(orders(queue, topic, at_most=1, wait=120.0)) for _ in range(2)]
        began = time.monotonic()
        assert await queue.take(topic, "other", Job, wait=0.1) == []
        assert time.monotonic() - began >= 0.1
        await queue.publish(topic, Job("a"), id="1")
        await queue.publish(topic, Job("b"), id="2")
        assert sorted(await waiting[0] + await waiting[1]) == ["a", "b"]
        assert time.monotonic() - began < 120, "before their wait is over"

    local.drive(test())


def test_what_was_published_survives_a_sigkill_and_the_queue_works_again_after_the_restart(
    local: Any, server: Any, queue: Any, topic: str
) -> None:
    async def test() -> None:
        for n in range(50):
            await queue.publish(topic, Job(f"o{n}"), id=str(n))
        await in_task(server.kill())
        with pytest.raises((Unreachable, Timeout)):
            await queue.publish(topic, Job("x"), id="x")
        for _ in range(2):
            with pytest.raises(Unreachable):
                await queue.publish(topic, Job("x"), id="x")
            with pytest.raises(Unreachable):
                await queue.take(topic, "g", Job)
        await in_task(server.restart())
        await queue.publish(topic, Job("o49"), id="49")
        assert await orders(queue, topic, at_most=100) == [f"o{n}" for n in range(50)]

    local.drive(test())


def test_a_take_under_way_when_the_server_dies_is_unreachable_at_once(
    local: Any, server: Any, queue: Any, topic: str
) -> None:
    async def test() -> None:
        began = time.monotonic()
        taking = drive(queue.take(topic, "g", Job, wait=120.0))
        await queue.take(topic, "other", Job, wait=0.1)
        await in_task(server.kill())
        with pytest.raises(Unreachable):
            await taking
        assert time.monotonic() - began < 120, "before its wait is over"
        await in_task(server.restart())

    local.drive(test())


def test_a_server_that_does_not_answer_a_publish_is_a_timeout(
    local: Any, server: Any, queue: Any, topic: str
) -> None:
    async def test() -> None:
        await queue.publish(topic, Job("a"), id="1")
        await in_task(server.kill(signal.SIGSTOP))
        await in_task(asyncio.sleep(0.2))  # on a busy machine, its threads do not all stop at once
        try:
            with pytest.raises(Timeout):
                await queue.publish(topic, Job("b"), id="2")
        finally:
            await in_task(server.kill(signal.SIGCONT))
        await queue.publish(topic, Job("b"), id="2")
        assert await orders(queue, topic) == ["a", "b"]

    local.drive(test())


def test_a_message_of_another_type_is_refused_in_one_line(local: Any, queue: Any, topic: str) -> None:
    async def test() -> None:
        await queue.publish(topic, Job("a"), id="1")
        with pytest.raises(BadArguments, match=r"message 1 .* is not a valid Other"):
            await queue.take(topic, "g", Other)

    local.drive(test())


def test_a_taken_port_is_one_clear_line(local: Any, server: Any) -> None:
    if not server.port:
        pytest.skip("this server listens on a Unix socket, so it has no port that could be taken")
    second = NatsServer(port=server.port)
    with pytest.raises(ComponentError, match=rf"^port {server.port} is in use: [^\n]*$"):
        local.run(second.start(local.janitor, local.janitor.folder / "second"))


def test_messages_and_bytes_are_counted(local: Any, queue: Any, topic: str) -> None:
    async def test() -> None:
        await queue.publish(topic, Job("a"), id="1")
        seen: list[tuple[int, int | None]] = []
        queue.on_traffic = lambda messages, bytes: seen.append((messages, bytes))
        await queue.publish(topic, Job("b" * 1000), id="2")
        ((messages, bytes),) = seen
        assert messages == 2
        assert bytes is not None
        assert 1000 < bytes < 3000
        assert await orders(queue, topic, at_most=2) == ["a", "b" * 1000]
        assert [messages for messages, _ in seen[1:]] in ([3, 1, 1], [2, 2, 2])  # of NATS, and of Redis

    local.drive(test())
