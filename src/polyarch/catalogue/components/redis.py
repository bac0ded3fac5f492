"""The Redis server, and the queue port on its streams.

It listens on a Unix socket that only the current user can open.  A topic is a stream, and a consumer group is
one of the stream's groups (redis.io, *Redis Streams*).  Operations with several steps are scripts, which
Redis executes atomically.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec
from redis import RedisError
from redis.asyncio import Redis
from redis.asyncio.retry import Retry
from redis.backoff import NoBackoff

from polyarch.catalogue.blocks.ports.queue import Delivery, M, Queue
from polyarch.core import BadArguments, Record, Timeout, Unreachable
from polyarch.runtimes.component import Component, Entrance, find_program
from polyarch.runtimes.links.traffic import OnTraffic

SOCKET = "redis.sock"
PAUSE = 0.005
"""Seconds between two checks whether the previous message has been acknowledged."""

PUBLISH = """
if redis.call('SET', KEYS[2], 1, 'NX', 'EX', ARGV[1]) then
  redis.call('XADD', KEYS[1], '*', 'id', ARGV[2], 'data', ARGV[3])
end"""
"""Add a message, unless one with the same id was added recently."""

TAKE = """
local topic, group, most, again, pending = KEYS[1], ARGV[1], tonumber(ARGV[2]), ARGV[3], tonumber(ARGV[4])
redis.pcall('XGROUP', 'CREATE', topic, group, 0, 'MKSTREAM')
local taken = {}
for _, entry in ipairs(redis.call('XAUTOCLAIM', topic, group, 'one', again, 0, 'COUNT', most)[2]) do
  local known = redis.call('XPENDING', topic, group, entry[1], entry[1], 1)
  table.insert(taken, {entry[1], entry[2], known[1][4]})
end
local room = math.min(most - #taken, pending - redis.call('XPENDING', topic, group)[1])
if room > 0 then
  local new = redis.call('XREADGROUP', 'GROUP', group, 'one', 'COUNT', room, 'STREAMS', topic, '>')
  for _, entry in ipairs(new and new[1][2] or {}) do table.insert(taken, {entry[1], entry[2], 1}) end
end
return {taken, redis.call('XINFO', 'STREAM', topic)[8], room}"""
"""Return messages that were not acknowledged in time, and then new ones, up to the limit of unacknowledged
ones; also the topic's last message, and how many new ones could have been taken."""


BACKLOG = """
redis.pcall('XGROUP', 'CREATE', KEYS[1], ARGV[1], 0, 'MKSTREAM')
for _, group in ipairs(redis.call('XINFO', 'GROUPS', KEYS[1])) do
  local known = {}
  for i = 1, #group, 2 do known[group[i]] = group[i + 1] end
  if known['name'] == ARGV[1] then
    return known['pending'] + #redis.call('XRANGE', KEYS[1], '(' .. known['last-delivered-id'], '+')
  end
end"""
"""The number of messages that a group has not acknowledged or not taken.  (Redis counts them too, but not
after a restart.)"""


class RedisServer(Component):
    """A Redis server that writes each change to a file.

    Acknowledged messages are with the operating system, so a SIGKILL of the server loses none.  A power
    failure may lose those of the last second, or none if it always syncs."""

    name = "redis-server"

    def __init__(self, *, always: bool = False) -> None:
        """``always``: whether it syncs before each acknowledgement, instead of every second."""
        super().__init__(port=0)
        self.always = always

    @property
    def address(self) -> str:
        """The folder of its socket."""
        return str(self.folder)

    @property
    def entrance(self) -> Entrance:
        return Entrance(str(self.folder / SOCKET), self.address)

    async def healthy(self) -> bool:
        client = _client(self.folder / SOCKET)
        try:
            return bool(await asyncio.wait_for(client.execute_command("PING"), 1.0))  # fails while it loads
        except RedisError, OSError:
            return False
        finally:
            await client.connection_pool.disconnect()

    def _command(self) -> list[str | Path]:
        settings = {
            "port": "0",
            "unixsocket": SOCKET,
            "unixsocketperm": "700",
            "save": '""',
            "appendonly": "yes",
            "appendfsync": "always" if self.always else "everysec",
        }
        file = self._write("redis.conf", "".join(f"{name} {value}\n" for name, value in settings.items()))
        return [find_program("redis-server", "apt-get install redis-server"), file]


def _client(socket: Path) -> Any:
    """A client that returns answers as they are, and never sends a command twice."""
    client = Redis(
        unix_socket_path=str(socket),
        protocol=2,
        retry=Retry(NoBackoff(), 0),
        socket_timeout=None,
        max_connections=1 << 16,
    )
    client.response_callbacks.clear()
    return client


def packed(*words: str | bytes | int) -> bytes:
    """A command in the protocol's format (redis.io, *RESP*), for counting its bytes."""
    parts = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts)


def _size(answer: Any) -> int:
    """The bytes of an answer of numbers, bulk strings and lists, which the library does not count."""
    if isinstance(answer, list):
        return _size(len(answer)) + sum(map(_size, answer))
    if isinstance(answer, bytes):
        return _size(len(answer)) + len(answer) + 2
    return len(b":%d\r\n" % (-1 if answer is None else answer))


class _Delivery(Delivery[M]):
    def __init__(self, queue: RedisQueue, place: tuple[str, str, bytes], id: str, message: M, attempt: int):
        self._queue = queue
        self._place = place
        self._acknowledged = False
        self.id = id
        self.message = message
        self.attempt = attempt

    async def ack(self) -> None:
        """Acknowledge the message.  If that cannot be sent, the message is redelivered."""
        self._acknowledged = self._acknowledged or await self._acknowledge() is not None

    async def claim(self) -> bool:
        """The first consumer to acknowledge it may process it, unless another one has had it."""
        return await self._acknowledge() == 1 and self.attempt == 1

    async def _acknowledge(self) -> int | None:
        """The number of messages that this acknowledged; None if the server did not answer."""
        try:
            return int(await self._queue.ask("XACK", *self._place))
        except RedisError, OSError:
            return None


class RedisQueue(Queue):
    """The queue port on Redis.  Each command has its own connection, because some commands wait."""

    def __init__(
        self,
        server: str,
        *,
        ack_wait: float = 5.0,
        max_ack_pending: int = 10_000,
        time_limit: float = 2.0,
        remember_ids: float = 120.0,
    ) -> None:
        """``server``: the folder of its socket; ``ack_wait``: seconds after which an unacknowledged message
        is redelivered; ``max_ack_pending``: maximum number of unacknowledged messages in a group;
        ``time_limit``: timeout for an answer in seconds; ``remember_ids``: seconds for which ids are
        remembered."""
        self.socket = Path(server) / SOCKET
        self.ack_wait = ack_wait
        self.max_ack_pending = max_ack_pending
        self.time_limit = time_limit
        self.remember_ids = remember_ids
        self.on_traffic: OnTraffic | None = None
        self._redis = _client(self.socket)

    async def publish(self, topic: str, message: Record, *, id: str) -> None:
        known, data = f"{topic}:{id}", msgspec.msgpack.encode(message)
        try:
            await self.ask("EVAL", PUBLISH, 2, topic, known, round(self.remember_ids), id, data)
        except (RedisError, OSError) as error:
            if isinstance(error.__context__, ConnectionRefusedError | FileNotFoundError):
                raise Unreachable("the queue cannot be reached") from None
            raise Timeout("the queue did not confirm that it stored the message") from None

    async def take(
        self, topic: str, group: str, of: type[M], *, at_most: int = 16, wait: float = 1.0
    ) -> Sequence[Delivery[M]]:
        clock = asyncio.get_running_loop().time
        until, again = clock() + wait, round(1000 * self.ack_wait)
        try:
            while True:
                taken, last, room = await self.ask(
                    "EVAL", TAKE, 1, topic, group, at_most, again, self.max_ack_pending
                )
                left = min(until - clock(), self.ack_wait / 10)  # then a message may be due for redelivery
                if taken or left <= 0:
                    return [self._delivery(topic, group, entry, of) for entry in taken]
                if room > 0:
                    await self.ask(
                        "XREAD", "BLOCK", max(1, round(1000 * left)), "STREAMS", topic, last, wait=left
                    )
                else:
                    await self._run(asyncio.sleep(min(PAUSE, left)))
        except RedisError, OSError:
            raise Unreachable("the queue does not answer") from None

    async def backlog(self, topic: str, group: str) -> int:
        try:
            return int(await self.ask("EVAL", BACKLOG, 1, topic, group))
        except RedisError, OSError:
            raise Unreachable("the queue does not answer") from None

    async def close(self) -> None:
        """Close the connections; the next use opens others."""
        await self._run(self._redis.connection_pool.disconnect(inuse_connections=False))

    def _delivery(self, topic: str, group: str, entry: Any, of: type[M]) -> Delivery[M]:
        place, (_, id, _, data), attempt = entry
        try:
            content = msgspec.msgpack.decode(data, type=of)
        except msgspec.DecodeError as error:
            raise BadArguments(
                f"message {id.decode()} on {topic} is not a valid {of.__name__}: {error}"
            ) from None
        return _Delivery(self, (topic, group, place), id.decode(), content, attempt)

    async def ask(self, *words: str | bytes | int, wait: float = 0.0) -> Any:
        """The answer to a command, which may take ``wait`` seconds longer than usual."""
        return await self._run(self._exchange(words, wait + self.time_limit))

    async def _run(self, work: Any) -> Any:
        """Run in an asyncio task, which timeouts need; callers may run in other tasks."""
        return await asyncio.get_running_loop().create_task(work)

    async def _exchange(self, words: Sequence[str | bytes | int], seconds: float) -> Any:
        async with asyncio.timeout(seconds):
            answer = await self._redis.execute_command(*words)
        if self.on_traffic is not None:
            self.on_traffic(2, len(packed(*words)) + _size(answer))
        return answer
