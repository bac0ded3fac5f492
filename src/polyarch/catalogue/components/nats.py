"""NATS: the queue port on top of a server (``nats_server.py``).

The server requires a token.  While it is down, another user could listen on its port; so clients send the
token only to a server of the current user.
"""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import Coroutine, Sequence
from pathlib import Path
from typing import Any, TypeVar

import msgspec
from nats.aio.client import Client
from nats.aio.msg import Msg
from nats.errors import Error as NatsError
from nats.js.api import AckPolicy, ConsumerConfig, StreamConfig
from nats.js.errors import BadRequestError

from polyarch.catalogue.blocks.ports.queue import Delivery, M, Queue
from polyarch.core import BadArguments, Record, Timeout, Unreachable
from polyarch.runtimes.links.traffic import OnTraffic, SocketMeter
from polyarch.runtimes.supervise.ports import HOST
from polyarch.runtimes.supervise.strangers import is_stranger

T = TypeVar("T")

MESSAGE_ID = "Nats-Msg-Id"
STREAM_EXISTS = 10058  # the server's code for a stream of this name with other settings


class _Link:
    """A connection, with the streams and consumers that are known to exist on the server."""

    def __init__(self) -> None:
        self.client = Client()
        self.ready: set[tuple[str, ...]] = set()
        self.inboxes: list[_Inbox] = []
        """Inboxes that no request uses."""
        self.running: set[asyncio.Task[Any]] = set()
        self.lost = False

    async def open(self, server: str, seconds: float) -> None:
        settings = json.loads(Path(server).read_bytes())

        def token() -> str:
            """Called after the server's greeting, and before anything is sent."""
            here = settings["listen"].startswith(f"{HOST}:")
            if here and is_stranger(*map(self._writer().get_extra_info, ("sockname", "peername"))):
                raise PermissionError("another user listens at its port")
            return settings["authorization"]["token"]  # type: ignore[no-any-return]

        try:
            await self.client.connect(
                f"nats://{settings['listen']}",
                token=token,
                connect_timeout=max(1, int(seconds)),
                # Reconnect only when necessary: a client that reconnects by itself buffers meanwhile, and
                # reports only after a timeout what is already known.
                allow_reconnect=False,
                max_reconnect_attempts=1,  # 0 would be forever
                reconnect_time_wait=0,
                error_cb=_ignore,
                closed_cb=self._on_close,
            )
        except BaseException:
            if (writer := self._writer()) is not None:  # the client does not close it
                writer.close()
            raise
        self.meter = SocketMeter(self._writer())
        self.meter.take()  # the cost of opening belongs to no operation

    def _writer(self) -> Any:
        return getattr(self.client._transport, "_io_writer", None)

    async def _on_close(self) -> None:
        self.lost = True
        for task in self.running:
            task.cancel()

    async def inbox(self) -> _Inbox:
        """A free inbox, or a new one."""
        if self.inboxes:
            return self.inboxes.pop()
        inbox = _Inbox(self.client.new_inbox())
        await self.client.subscribe(inbox.subject, cb=inbox.take)
        return inbox

    async def run(self, work: Coroutine[Any, Any, T]) -> T:
        """Run in an asyncio task, which the client's timeouts need; ConnectionResetError if the connection is
        lost meanwhile."""
        task = asyncio.get_running_loop().create_task(work)
        self.running.add(task)
        try:
            return await task
        except asyncio.CancelledError:
            if self.lost:
                raise ConnectionResetError("the connection was lost") from None
            raise
        finally:
            self.running.discard(task)
            task.cancel()  # in case this coroutine is being closed; otherwise it has ended


class _Inbox:
    """Receives the answers to one request for messages; it is reused for later requests."""

    def __init__(self, subject: str) -> None:
        self.subject = subject
        self.expect(0)

    def expect(self, batch: int) -> None:
        """Prepare for up to ``batch`` messages."""
        self.batch = batch
        self.messages: list[Msg] = []
        self.status = ""
        self.over = asyncio.Event()

    async def take(self, message: Msg) -> None:
        """Receive a message, or the server's notice that there will be no more."""
        status = (message.headers or {}).get("Status")
        if status is None:
            self.messages.append(message)
        else:
            self.status = status
        if status is not None or len(self.messages) >= self.batch:
            self.over.set()


class _Delivery(Delivery[M]):
    def __init__(self, queue: NatsQueue, reply: str, id: str, message: M, attempt: int) -> None:
        self._queue = queue
        self._reply = reply
        self._acknowledged = False
        self.id = id
        self.message = message
        self.attempt = attempt

    async def ack(self) -> None:
        """Acknowledge the message.  If that cannot be sent, the message is redelivered."""
        if not self._acknowledged:
            self._acknowledged = await self._queue._acknowledge(self._reply)

    async def claim(self) -> bool:
        """The server does not report whether another consumer has acknowledged it, but it counts
        deliveries."""
        return await self._queue._acknowledge(self._reply, confirmed=True) and self.attempt == 1


class NatsQueue(Queue):
    """The queue port on JetStream: a stream for each topic, a durable consumer for each group.

    It uses a single connection, which is opened when needed, and reopened after a loss.  Works in asyncio
    tasks and in Polyarch's own."""

    def __init__(
        self,
        server: str,
        *,
        ack_wait: float = 5.0,
        max_ack_pending: int = 10_000,
        time_limit: float = 2.0,
        remember_ids: float = 120.0,
    ) -> None:
        """``server``: its settings file.  A message that is not acknowledged within ``ack_wait`` seconds is
        redelivered; ``max_ack_pending``: maximum number of unacknowledged messages of a topic in each group.
        ``time_limit``: timeout for each answer of the server, in seconds.  A repeated publish with the same
        id is ignored for ``remember_ids`` seconds."""
        self.server = server
        self.ack_wait = ack_wait
        self.max_ack_pending = max_ack_pending
        self.time_limit = time_limit
        self.remember_ids = remember_ids
        self.on_traffic: OnTraffic | None = None
        """Called after each operation with its messages, and the bytes on the socket since the last call.
        (The connection is shared: totals are exact, but single figures may belong to another operation.)"""
        self._link: _Link | None = None
        self._opening: asyncio.Task[_Link] | None = None

    async def publish(self, topic: str, message: Record, *, id: str) -> None:
        link = await self._connected()
        try:
            await link.run(self._publish(link, topic, msgspec.msgpack.encode(message), id))
        except NatsError, OSError, TimeoutError:
            raise Timeout("the queue did not confirm the message") from None

    async def take(
        self, topic: str, group: str, of: type[M], *, at_most: int = 16, wait: float = 1.0
    ) -> Sequence[Delivery[M]]:
        link = await self._connected()
        try:
            messages = await link.run(self._take(link, topic, group, at_most, wait))
        except NatsError, OSError, TimeoutError:
            # Messages in transit are not lost: they are redelivered.
            raise Unreachable("the queue does not answer") from None
        return [self._delivery(message, of) for message in messages]

    async def backlog(self, topic: str, group: str) -> int:
        link = await self._connected()
        try:
            return await link.run(self._backlog(link, topic, group))
        except NatsError, OSError, TimeoutError:
            raise Unreachable("the queue does not answer") from None

    async def close(self) -> None:
        """Close the connection; the next use opens another."""
        if self._link is not None:
            link, self._link = self._link, None
            await link.client.close()

    def _delivery(self, message: Msg, of: type[M]) -> Delivery[M]:
        id = (message.headers or {}).get(MESSAGE_ID, "")
        try:
            content = msgspec.msgpack.decode(message.data, type=of)
        except msgspec.DecodeError as error:
            raise BadArguments(
                f"message {id} on {message.subject} is not a valid {of.__name__}: {error}"
            ) from None
        return _Delivery(self, message.reply, id, content, message.metadata.num_delivered or 1)

    async def _connected(self) -> _Link:
        if self._link is not None and self._link.client.is_connected:
            return self._link
        if self._opening is None:
            self._opening = asyncio.get_running_loop().create_task(self._open())
            self._opening.add_done_callback(self._opened)
        try:
            return await asyncio.shield(self._opening)  # shared by all waiting callers
        except NatsError, OSError, TimeoutError:
            raise Unreachable("the queue cannot be reached") from None

    async def _open(self) -> _Link:
        link = _Link()
        await asyncio.wait_for(link.open(self.server, self.time_limit), self.time_limit)
        return link

    def _opened(self, opening: asyncio.Task[_Link]) -> None:
        self._opening = None
        if not opening.cancelled() and not opening.exception():
            self._link = opening.result()

    def _count(self, link: _Link, messages: int) -> None:
        if self.on_traffic is not None:
            self.on_traffic(messages, link.meter.take())

    async def _publish(self, link: _Link, topic: str, data: bytes, id: str) -> None:
        await self._ensure_stream(link, topic)
        answer = await link.client.request(_subject(topic), data, self.time_limit, headers={MESSAGE_ID: id})
        if refusal := json.loads(answer.data).get("error"):
            raise NatsError(refusal.get("description", "not stored"))
        self._count(link, 2)

    async def _take(self, link: _Link, topic: str, group: str, at_most: int, wait: float) -> list[Msg]:
        await self._ensure_consumer(link, topic, group)
        subject = f"$JS.API.CONSUMER.MSG.NEXT.{topic}.{group}"
        messages: list[Msg] = []
        # First ask for available messages; if there are none, wait for the first one.  If max_ack_pending
        # holds messages back, the server answers the first request only after its timeout.
        if wait <= 0 or self.max_ack_pending >= at_most > 1:
            messages = await self._pull(link, subject, at_most, {"batch": at_most, "no_wait": True}, 0.0)
        if not messages and wait > 0:
            request = {"batch": 1, "expires": int(wait * 1e9)}
            messages = await self._pull(link, subject, 1, request, wait)
        return messages

    async def _pull(
        self, link: _Link, subject: str, batch: int, request: dict[str, Any], wait: float
    ) -> list[Msg]:
        inbox = await link.inbox()
        inbox.expect(batch)
        await link.client.publish(subject, json.dumps(request).encode(), inbox.subject)
        await asyncio.wait_for(inbox.over.wait(), wait + self.time_limit)
        link.inboxes.append(inbox)  # but not after a timeout, because its answer may still arrive
        self._count(link, 1 + len(inbox.messages) + bool(inbox.status))
        if inbox.status == "503":  # no responders: the consumer no longer exists
            link.ready.clear()
            raise NatsError("JetStream does not answer")
        return inbox.messages

    async def _backlog(self, link: _Link, topic: str, group: str) -> int:
        await self._ensure_consumer(link, topic, group)
        info = await link.client.jetstream(timeout=self.time_limit).consumer_info(topic, group)
        return (info.num_pending or 0) + (info.num_ack_pending or 0)

    async def _acknowledge(self, reply: str, *, confirmed: bool = False) -> bool:
        """Whether it was sent; with ``confirmed``, whether the server has answered."""
        link = self._link
        if link is None or not link.client.is_connected:
            return False
        try:
            if confirmed:
                await link.run(link.client.request(reply, b"+ACK", self.time_limit))
            else:
                await link.run(link.client.publish(reply, b"+ACK"))
        except NatsError, OSError, TimeoutError:
            return False
        self._count(link, 1 + confirmed)
        return True

    async def _ensure_stream(self, link: _Link, topic: str) -> None:
        if (topic,) in link.ready:
            return
        if not re.fullmatch(r"[\w-]+", topic):
            raise ValueError(f"invalid topic {topic!r}: use only letters, digits, - and _")
        config = StreamConfig(name=topic, subjects=[_subject(topic)], duplicate_window=self.remember_ids)
        try:
            await link.client.jetstream(timeout=self.time_limit).add_stream(config)
        except BadRequestError as error:
            if error.err_code != STREAM_EXISTS:
                raise
        link.ready.add((topic,))

    async def _ensure_consumer(self, link: _Link, topic: str, group: str) -> None:
        if (topic, group) in link.ready:
            return
        await self._ensure_stream(link, topic)
        config = ConsumerConfig(
            durable_name=group,
            ack_policy=AckPolicy.EXPLICIT,
            ack_wait=self.ack_wait,
            max_ack_pending=self.max_ack_pending,
        )
        await link.client.jetstream(timeout=self.time_limit).add_consumer(topic, config)
        link.ready.add((topic, group))


def _subject(topic: str) -> str:
    return f"polyarch.{topic}"


async def _ignore(error: Exception) -> None:
    """Errors that the client reports here are also raised in its callers."""
