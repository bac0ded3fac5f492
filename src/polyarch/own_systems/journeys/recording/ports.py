"""Lets tests reach the published ports of a private copy, and records the messages that they send there."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import re
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from typing import Any, NamedTuple

from polyarch.core import Response
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.journeys.recording.relay import Relay
from polyarch.own_systems.requests.messages.kafka import Kafka
from polyarch.own_systems.requests.messages.known import connect, protocol_for
from polyarch.own_systems.requests.messages.protocol import (
    ACCEPTED,
    TO_PORT,
    Cut,
    Listener,
    Protocol,
    TurnedAway,
)
from polyarch.runtimes.links.call_names import Namer
from polyarch.runtimes.links.protocols.names import OPAQUE, SESSION, may_write

_HTTP = re.compile(rb"[A-Z]{3,9} /\S* HTTP/1\.[01]\r\n")
_CHUNK = 1 << 16
_OPENING = 14
"""Bytes of the shortest request to Kafka.  A client may send its size ahead of the rest."""
_ANSWER = 30.0
"""Seconds after which a call is taken for a subscription."""


class Port(NamedTuple):
    """A published port."""

    service: str
    """Empty: the front."""
    other: int
    """Its number, or 0 if it is the usual one of its service."""
    door: Callable[[], Awaitable[str | int]]
    relayed: int = 0
    """The port of the relay that takes its HTTP requests, if it has one."""
    joins: Callable[[str], None] = lambda _group: None
    """Gets each consumer group of a test."""
    advertises: bool = False
    """Whether it is Kafka's, whose replies would lead out of the run if they passed unread."""


class Ports:
    """The messages join the requests of a relay."""

    def __init__(self, relay: Relay, between_steps: Callable[[], Awaitable[None]]) -> None:
        """``between_steps``: ends the latest step, so that an unrecorded write is not counted in it."""
        self.relay, self.between_steps = relay, between_steps
        self.unrecorded: set[str] = set()
        """The services that have got such writes."""
        self.unanswered: dict[str, None] = {}
        """The calls that have got a stream, or no answer."""
        self.obstacles: dict[tuple[str, str], None] = {}
        """Services, each with the reason why a test's client was turned away, or its message is no step."""
        self._servers: list[asyncio.Server] = []
        self._tasks: set[asyncio.Task[Any]] = set()

    async def open(self, port: Port) -> int:
        """Returns the port on loopback that leads there."""
        server = await asyncio.start_server(functools.partial(self._accept, port), "127.0.0.1", 0)
        self._servers.append(server)
        return int(server.sockets[0].getsockname()[1])

    async def close(self, *, at_once: bool = False) -> None:
        """A client may have left right after its last message, which is then still waiting for its turn."""
        for server in self._servers:
            server.close()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(0 if at_once else _ANSWER):
                while self._tasks:
                    await asyncio.wait(self._tasks)
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        """Begin work that ends with the ports."""
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _accept(self, port: Port, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.spawn(_Connection(self, port, reader, writer).run())


class _Connection:
    def __init__(
        self, ports: Ports, port: Port, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self.ports, self.port, self.reader, self.writer = ports, port, reader, writer
        self.protocol: Protocol | None = None
        self.answers: list[asyncio.Future[Response | None]] = []

    async def run(self) -> None:
        """Some servers speak first, so the connection to one cannot wait for the client's first bytes."""
        with contextlib.ExitStack() as ending, contextlib.suppress(Exception):  # its client sees that it ends
            ending.callback(self.writer.close)
            ending.callback(self._give_up)
            server, replies = await self._connect(await self.port.door(), ending)
            data = await self.reader.read(_CHUNK)
            if is_relayed := bool(self.port.relayed and _HTTP.match(data)):
                replies.cancel()
                server.close()
                server, _ = await self._connect(self.port.relayed, ending)
            with self._noting_obstacles():
                await self._pass_all_on(data, server, is_relayed=is_relayed)

    async def _pass_all_on(self, data: bytes, server: asyncio.StreamWriter, *, is_relayed: bool) -> None:
        while self.port.advertises and len(data) < _OPENING and (more := await self.reader.read(_CHUNK)):
            data += more
        listener = Listener(self.writer.get_extra_info("sockname")[1], self.port.joins)
        self.protocol, namer = protocol_for(data, listener), Namer(data)
        if data and self.port.advertises and not isinstance(self.protocol, Kafka):
            raise TurnedAway("only Kafka's protocol without TLS is supported")
        while data:
            if self.protocol is None and not is_relayed:
                await self._before_a_write(namer.request(data, new_turn=True))
            for cut in self.protocol.sent(data) if self.protocol else [Cut(data)]:
                await self._pass_on(cut, server)
            await server.drain()
            data = await self.reader.read(_CHUNK)

    @contextlib.contextmanager
    def _noting_obstacles(self) -> Iterator[None]:
        try:
            yield
        except TurnedAway as reason:
            self.ports.obstacles[self.port.service, f"a client was turned away, because {reason}"] = None

    async def _connect(
        self, place: str | int, ending: contextlib.ExitStack
    ) -> tuple[asyncio.StreamWriter, asyncio.Task[None]]:
        reader, writer = await connect(place)
        replies = asyncio.ensure_future(self._pass_back(reader))
        ending.callback(writer.close)
        ending.callback(replies.cancel)
        return writer, replies

    async def _pass_back(self, server: asyncio.StreamReader) -> None:
        with contextlib.suppress(Exception), self._noting_obstacles():  # its client sees that it ends
            while data := await server.read(_CHUNK):
                self.writer.write(self.protocol.received(data) if self.protocol else data)
        self._give_up()
        self.writer.close()

    def _give_up(self) -> None:
        for answer in self.answers:
            if not answer.done():
                answer.set_result(Response(0))

    async def _before_a_write(self, name: str | None) -> None:
        if name and name != SESSION and may_write(name):
            await self.ports.between_steps()
            if name not in OPAQUE:
                self.ports.unrecorded.add(self.port.service)

    async def _pass_on(self, cut: Cut, server: asyncio.StreamWriter) -> None:
        """A message waits for its turn.  Its answer may need further frames, so it is awaited elsewhere."""
        if cut.why_no_step:
            await self.ports.between_steps()
            self.ports.obstacles[self.port.service, f"a message is not tested, because {cut.why_no_step}"] = (
                None
            )
        if cut.message is None:
            server.write(cut.data)
            return
        is_sent = asyncio.Event()
        self.answers = [answer for answer in (*self.answers, cut.answer) if answer and not answer.done()]
        self.ports.spawn(self._record(cut, server, is_sent))
        await is_sent.wait()

    async def _record(self, cut: Cut, server: asyncio.StreamWriter, is_sent: asyncio.Event) -> None:
        message, port, relay = cut.message, self.port, self.ports.relay
        assert message is not None
        headers = message.headers | ({TO_PORT: str(port.other)} if port.other else {})
        asked = Exchange(message.method, message.target, headers, message.body, Response(0), port.service)
        try:
            async with relay.watched(asked):
                server.write(cut.data)
                is_sent.set()
                with contextlib.suppress(TimeoutError):
                    answer = await asyncio.wait_for(cut.answer, _ANSWER) if cut.answer else ACCEPTED
                    asked.response = answer or asked.response
                if asked.response.status:
                    relay.keep(asked)
                else:
                    self.ports.unanswered[str(asked)] = None
        finally:
            is_sent.set()
