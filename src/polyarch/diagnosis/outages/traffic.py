"""The user's own load or test tool as the users of a diagnosis.  It sends its requests to a relay on
loopback, which passes the bytes on to the front unchanged and notes each answer."""

from __future__ import annotations

import asyncio
import contextlib
import re
import threading
import time
import zlib
from collections import deque
from pathlib import Path
from typing import Any

from httptools import HttpParserError, HttpParserUpgrade, HttpRequestParser, HttpResponseParser

from polyarch.core import Done, Response
from polyarch.core.control import Experimenter
from polyarch.diagnosis.outages.load.users import Users
from polyarch.diagnosis.outages.subject import Subject, awaited
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.requests.shapes import ERROR_ANSWER, Shape, Shapes, shape_of
from polyarch.own_systems.requests.statuses import EVENTS, Statuses, place_of, words_of
from polyarch.runtimes.base import SessionError

_FIRST = 120.0
"""Maximum seconds until the tool's first request."""
_CALM, _LONGEST_CALM, _ENOUGH = 6.0, 30.0, 20
"""Seconds with all parts in order: at least, and at most while there are too few requests."""
_PATIENCE = 10.0
_KEPT = 1 << 16
"""Bytes of an answer in which an error is looked for."""
_ID = re.compile(r"(?<=/)(?:\d+|[^/]*\d{4}[^/]*|(?=[^/]*\d)[0-9a-fA-F-]{8,})(?=/|$)")
_AGAIN = 'while :; do /bin/sh -c "$0"; echo "$?" >"$1"; sleep 0.1; done'
"""Repeats a command, and writes its exit code to a file."""


class Traffic(Users):
    """Runs a command again and again, with the relay's address in ``POLYARCH_URL``."""

    def __init__(self, trial: Trial, command: str) -> None:
        super().__init__()
        self.subject, self.command = Subject(trial), command
        self.statuses, self.shapes = Statuses(learning=True), Shapes(learning=True)
        self.waiting: set[_Connection] = set()
        self.log = Path(self.subject.sandbox.description.logs, "traffic.txt")
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._server: asyncio.Server | None = None
        self._relays: set[asyncio.Task[None]] = set()

    @property
    def now(self) -> float:
        """By the clock of histories."""
        return time.monotonic() - self.subject.epoch

    async def start(self, x: Experimenter) -> None:
        """Start the tool, and wait for its first answered request.  ``SessionError`` if there is none."""
        door = await awaited(self.subject.sandbox.door(self.subject.system.front_service))
        self._thread.start()  # a loop of its own, since the session's pauses between experiments
        self._server = asyncio.run_coroutine_threadsafe(self._listen(str(door)), self._loop).result()
        address = f"http://127.0.0.1:{self._server.sockets[0].getsockname()[1]}"
        janitor = self.subject.janitor
        status, begin = janitor.folder / "traffic-status", x.now
        words = ("/bin/sh", "-c", _AGAIN, self.command, status)
        await awaited(janitor.spawn(words, log=self.log, env={"POLYARCH_URL": address}, cwd=Path.cwd()))
        while not any(done.outcome == "ok" for done in self.history) and x.now < begin + _FIRST:
            if status.exists() and (not self.history or x.now > begin + _LONGEST_CALM):
                break
            await x.sleep(0.1)
        if not self.history and not self.set_aside:
            last = words_of("".join(self.log.read_text(errors="replace").strip().splitlines()[-1:]))
            raise SessionError(
                f"--tests: {self.command!r} sent no HTTP request to $POLYARCH_URL"
                f"{f' ({last})' if last else ''}; its output is in {self.log}"
            )
        first = next((at for at, done in enumerate(self.history) if done.outcome == "ok"), 0)
        del self.history[:first]  # the system was still starting

    async def calm(self, x: Experimenter) -> list[Done]:
        """Learn the usual requests and their statuses."""
        begin = x.now
        while x.now < begin + (_CALM if len(self.history) >= _ENOUGH else _LONGEST_CALM):
            await x.sleep(0.1)
        self.statuses.learning = self.shapes.learning = False
        self.rate = round(len(self.history) / (x.now - begin), 2)
        return list(self.history)

    async def begin(self, x: Experimenter) -> None:
        """The tool never pauses."""

    async def end(self, x: Experimenter) -> None:
        begin = x.now
        while x.now < begin + _PATIENCE and any(one.since < begin for one in tuple(self.waiting)):
            await x.sleep(0.05)

    def under_way(self, since: float) -> int:
        return sum(one.since >= since for one in tuple(self.waiting))

    def close(self) -> None:
        if self._thread.is_alive():
            asyncio.run_coroutine_threadsafe(self._hang_up(), self._loop).result()
            self._loop.call_soon_threadsafe(self._loop.stop)
            self._thread.join()
        self._loop.close()

    async def _listen(self, door: str) -> asyncio.Server:
        def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            self._relays.add(task := asyncio.create_task(_Connection(self).relay(reader, writer, door)))
            task.add_done_callback(self._relays.discard)

        return await asyncio.start_server(accept, "127.0.0.1", 0, backlog=1024)

    async def _hang_up(self) -> None:
        if self._server is not None:
            self._server.close()
        for task in self._relays:
            task.cancel()
        await asyncio.gather(*self._relays, return_exceptions=True)


class _Connection:
    """One connection of the tool.  The ``on_`` methods are called by the parsers of both directions."""

    def __init__(self, traffic: Traffic) -> None:
        self.traffic = traffic
        self.asked: deque[tuple[str, str, float]] = deque()
        """The method, target and start of each unanswered request."""
        self.since = 0.0
        self.requests = _Requests(self)
        self.answers: HttpResponseParser | None = HttpResponseParser(self)
        self.status, self.location, self.delimited = 0, "", False
        self.body, self.is_stream = b"", False

    async def relay(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, door: str) -> None:
        """Pass bytes on until either side ends."""
        front = None
        try:
            data = await reader.read(1 << 16)  # so that a refused request is known
            self.requests.feed(data)
            answers, front = await asyncio.open_unix_connection(door)
            front.write(data)
            asking = asyncio.create_task(self._ask(reader, front))
            try:
                while data := await answers.read(1 << 16):
                    self._hear(data)
                    writer.write(data)
                    await writer.drain()
            finally:
                asking.cancel()
            if self.status and not self.delimited:
                self.on_message_complete()
        except OSError:
            pass
        finally:
            while self.asked:
                self._note(0)
            for side in filter(None, (front, writer)):
                side.close()

    async def _ask(self, reader: asyncio.StreamReader, front: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError):
            while data := await reader.read(1 << 16):
                self.requests.feed(data)
                front.write(data)
                await front.drain()
        if self.asked and self.traffic.now - self.since < 0.5:  # the tool has ended; it did not give up
            self.asked.clear()
            self.traffic.waiting.discard(self)
        front.close()

    def _hear(self, data: bytes) -> None:
        try:
            if self.answers is not None:
                self.answers.feed_data(data)
        except HttpParserError, HttpParserUpgrade:  # another protocol follows
            self.answers = None
        if self.status and self.asked and self.asked[0][0] == "HEAD":
            self.on_message_complete()
            self.answers = HttpResponseParser(self)

    def on_header(self, name: bytes, value: bytes) -> None:
        self.delimited |= name.lower() in (b"content-length", b"transfer-encoding")
        self.is_stream |= name.lower() == b"content-type" and EVENTS.encode() in value
        if name.lower() == b"location":
            self.location = value.decode("latin-1")

    def on_headers_complete(self) -> None:
        assert self.answers is not None
        self.status = self.answers.get_status_code()
        if self.is_stream:  # it may never end
            self.on_message_complete()

    def on_body(self, data: bytes) -> None:
        self.body += data[: _KEPT - len(self.body)]

    def _shape(self) -> Shape:
        with contextlib.suppress(zlib.error):  # unless it is compressed
            self.body = zlib.decompressobj(32 + zlib.MAX_WBITS).decompress(self.body, _KEPT) or self.body
        return shape_of(Response(200, self.body))

    def on_message_complete(self) -> None:
        if self.asked and self.status not in (100, 102, 103):
            self._note(self.status)
        self.status, self.location, self.delimited = 0, "", False
        self.body, self.is_stream = b"", False

    def _note(self, status: int) -> None:
        """Add the oldest request to the history; status 0: it got no answer."""
        traffic, (method, target, start) = self.traffic, self.asked.popleft()
        if not self.asked:
            traffic.waiting.discard(self)
        path = target.partition("?")[0]
        kind, end = f"{method} {_ID.sub('N', path)}", traffic.now
        place = place_of(self.location) if 300 <= status < 400 else ""
        got, varies = target if method == "GET" else "", kind != f"{method} {target}"
        arguments: tuple[Any, ...] = (method, "{}", {}, "", {"kind": kind})  # no answers to compare
        shape = self._shape()
        if (
            status in (0, 429)
            or status >= 500
            or traffic.statuses.is_unusual(kind, status, place, got, varies)
        ):
            code = f"http-{status}" if status else "broken"
            refused = status == 503 or 400 <= status < 500
            done = Done(0, kind, arguments, start, start, end, "fail" if refused else "info", None, code, "")
        elif status < 300 and (words := traffic.shapes.error(kind, shape, varies=varies)):
            done = Done(0, kind, arguments, start, start, end, "info", None, ERROR_ANSWER, words)
        else:
            answer = {"status": status, "body": "", "digest": "", "place": place, "seconds": end - start}
            answer["error"] = shape.trouble if status < 300 and shape.is_error else ""
            done = Done(0, kind, arguments, start, start, end, "ok", answer)
        traffic.note(done)


class _Requests:
    """Reads the requests of a connection."""

    def __init__(self, connection: _Connection) -> None:
        self.connection, self.target = connection, b""
        self.parser: HttpRequestParser | None = HttpRequestParser(self)

    def feed(self, data: bytes) -> None:
        """Read further bytes."""
        try:
            if self.parser is not None:
                self.parser.feed_data(data)
        except HttpParserError, HttpParserUpgrade:
            self.parser = None

    def on_url(self, part: bytes) -> None:
        self.target += part

    def on_headers_complete(self) -> None:
        assert self.parser is not None
        connection, target, self.target = self.connection, self.target.decode("latin-1"), b""
        connection.since = connection.traffic.now
        connection.asked.append((self.parser.get_method().decode(), target, connection.since))
        connection.traffic.waiting.add(connection)
