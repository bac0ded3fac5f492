"""Wires between sockets of one process, without any namespaces."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import socket
from collections.abc import Callable, Coroutine
from typing import Any

import pytest
import uvloop

from polyarch.runtimes.links.call_faults import Orders, Point
from polyarch.runtimes.links.ledger import Exchange, told
from polyarch.runtimes.links.rules import Rule
from polyarch.runtimes.links.sides import Wire
from polyarch.runtimes.links.wires import Wires

pytestmark = pytest.mark.local

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


def wired(
    serve: Callable[[asyncio.StreamReader, asyncio.StreamWriter], Coroutine[Any, Any, None]],
    use: Callable[[Wires, Callable[[], Coroutine[Any, Any, Streams]]], Coroutine[Any, Any, None]],
) -> list[Exchange]:
    """Run ``use`` with wires and a way to open connections to ``serve``; what the ledger has then."""

    async def run() -> list[Exchange]:
        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        port = server.sockets[0].getsockname()[1]

        def connect(_: str) -> tuple[str, socket.socket, Any]:
            sock = socket.socket()
            sock.setblocking(False)
            return "server", sock, ("127.0.0.1", port)

        wires = Wires()
        listener = socket.create_server(("127.0.0.1", 0))
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)  # less than one read brings
        wires.listen(listener, Wire(port, connect), lambda _: "client")
        await use(wires, lambda: asyncio.open_connection(*listener.getsockname()))
        return [told(exchange) for exchange in wires.exchanges()]

    return uvloop.run(asyncio.wait_for(run(), 30))


async def answer_all(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Read until the client has finished, then send much."""
    size = len(await reader.read())
    writer.write(b"x" * size)
    await writer.drain()
    writer.close()


@pytest.mark.parametrize("rules", [[], [Rule(delay=0.005)]])
def test_a_client_that_has_finished_gets_all_of_a_long_answer(rules: list[Rule]) -> None:
    size = 2 << 20

    async def use(wires: Wires, connect: Callable[[], Coroutine[Any, Any, Streams]]) -> None:
        wires.disturb(rules)
        reader, writer = await connect()
        writer.write(b"y" * size)
        writer.write_eof()
        got = 0
        while data := await reader.read(1 << 20):
            got += len(data)
            await asyncio.sleep(0.001)  # so slowly that the wire must wait again and again
        assert got == size
        writer.close()

    (exchange,) = wired(answer_all, use)
    assert (exchange.sent, exchange.received) == (size, size)


def test_the_ledger_reads_what_a_request_was() -> None:
    trace, parent = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
    head = f"GET /a HTTP/1.1\r\nTraceparent: 00-{trace}-{parent}-01\r\n\r\n".encode()

    def read(head: bytes, answer: bytes = b"") -> Exchange:
        return told(["a-0", "b-0", 80, head, 1.0, 2.0, len(head), 0, answer, 1])

    http = read(head, b"HTTP/1.1 204")
    assert (http.what, http.status, http.trace, http.parent) == ("GET /a", 204, trace, parent)
    assert read(b"Q\0\0\0\x1fSELECT name FROM users\0").what == "SELECT name FROM"
    assert read(b"Q\0\0\0ASELECT name FROM users\0").what == "SELECT name FROM"
    assert read(b"\x0f\0\0\0\x03SELECT 1 FROM a").what == "SELECT 1 FROM"  # MySQL
    assert read(b"*3\r\n$3\r\nSET\r\n$6\r\ncart:7\r\n$1\r\nx\r\n").what == "SET cart:7"
    assert read(b"INCR hits\r\n").what == "INCR hits"
    assert read(b"*2\r\n$4\r\nAUTH\r\n$6\r\nsecret\r\n").what == "AUTH"
    assert read(b"PRI * HTTP/2.0\r\n").protocol == "HTTP/2"
    assert read(b"\x16\x03\x01").protocol == "TLS"


@pytest.mark.parametrize("state", ["idle", "waiting", "held"])
def test_a_sealed_target_loses_its_connections_and_gets_nothing_more(state: str) -> None:
    received, has_ended = list[bytes](), asyncio.Event()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while data := await reader.read(100):
                received.append(data)
                if data != b"waiting":
                    writer.write(b"done")
        has_ended.set()

    async def is_reset(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer):
            writer.write(b"late")
            assert await reader.read(100) == b""

    async def use(wires: Wires, connect: Callable[[], Coroutine[Any, Any, Streams]]) -> None:
        reader, writer = await connect()
        writer.write(b"own")
        await reader.read(100)
        wires.disturb([Rule(loss=1.0)] if state == "held" else [])
        if state != "idle":
            writer.write(state.encode())
            while len(wires.ledger) < 2:
                await asyncio.sleep(0.001)
        wires.seal(["server"])
        wires.disturb([])
        await has_ended.wait()
        assert wires.stopped.total() == (0 if state == "idle" else 1)
        with contextlib.suppress(ConnectionError, RuntimeError):  # uvloop refuses to write after a reset
            await is_reset(reader, writer)
        with contextlib.suppress(ConnectionError, RuntimeError):
            await is_reset(*await connect())
        assert wires.stopped == {("client", "server"): 2}

    wired(serve, use)
    assert {*received} <= {b"own", b"waiting"}


@pytest.mark.parametrize(("status", "expected"), [(200, b"ababab"), (101, b"aaaaaa")])
def test_replicas_take_turns_at_the_requests_of_one_connection(status: int, expected: bytes) -> None:
    opened: list[str] = []

    async def replica(name: str) -> tuple[str, Any]:
        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            opened.append(name)
            while await reader.read(1000):
                writer.write(f"HTTP/1.1 {status} {name}".encode())
            writer.close()

        return name, (await asyncio.start_server(serve, "127.0.0.1", 0)).sockets[0].getsockname()

    async def run() -> bytes:
        turns = itertools.cycle([await replica("a"), await replica("b")])

        def connect(_: str) -> tuple[str, socket.socket, Any]:
            name, address = next(turns)
            return name, socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK), address

        wires, listener, names = Wires(), socket.create_server(("127.0.0.1", 0)), b""
        wires.listen(listener, Wire(80, connect, replicas=lambda _: 2), lambda _: "client")
        reader, writer = await asyncio.open_connection(*listener.getsockname())
        for _ in expected:
            writer.write(b"GET / HTTP/1.1\r\n\r\n")
            names += (await reader.read(1000))[-1:]
        writer.close()
        while wires.ends:
            await asyncio.sleep(0.01)
        assert "".join(told(exchange).target for exchange in wires.exchanges()) == names.decode()
        return names

    assert uvloop.run(asyncio.wait_for(run(), 30)) == expected
    assert len(opened) < len(expected)


def test_a_refusal_answers_every_attempt_with_503_until_it_ends() -> None:
    served = list[bytes]()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer):
            if data := await reader.read(100):
                served.append(data)
                writer.write(b"HTTP/1.1 201 Created\r\n\r\n")

    async def use(wires: Wires, connect: Callable[[], Coroutine[Any, Any, Streams]]) -> None:
        async def post(path: bytes) -> bytes:
            reader, writer = await connect()
            with contextlib.closing(writer):
                writer.write(b"POST %b HTTP/1.1\r\n\r\n" % path)
                await asyncio.sleep(0.05)
                writer.write(b"a body that follows")
                return (await reader.read(100))[9:12]

        fault = Point("client", "server", "POST /prints", False, 1), "refuse"
        wires.calls("begin", Orders(services={"client": "client"}, faults=(fault,)))
        assert [await post(b"/prints"), await post(b"/others")] == [b"503", b"503"]
        assert not served
        assert [message.is_refused for message in wires.calls("release").messages] == [True, True]
        assert await post(b"/prints") == b"201"

    wired(serve, use)
