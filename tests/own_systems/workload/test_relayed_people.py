"""The relay follows a browser through requests that it does not record."""

import asyncio
import itertools
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web

from polyarch.own_systems.journeys.recording.journey import WrittenJourney
from polyarch.own_systems.journeys.recording.relay import Relay
from polyarch.own_systems.requests.sending.connections import Door


def test_a_cookie_that_an_image_renews_makes_no_new_person():
    numbers = itertools.count()

    async def renew(_):
        return web.Response(text="done", headers={"Set-Cookie": f"session=s{next(numbers)}; Path=/"})

    async def record():
        await (server := web.ServerRunner(web.Server(renew))).setup()
        await web.TCPSite(server, "127.0.0.1", 0).start()
        await (relay := Relay({"": Door(server.addresses[0][1])})).open()
        address = relay.addresses[""]
        async with aiohttp.ClientSession(address) as ada, aiohttp.ClientSession(address) as bob:
            for method, path in ("POST", "/login"), ("GET", "/logo.png"), ("POST", "/notes"):
                for person in ada, bob:
                    await (await person.request(method, path)).read()
        await relay.close()
        await server.cleanup()
        return relay.exchanges

    steps = WrittenJourney(asyncio.run(record()), (), {}, Path()).steps
    assert [step["user"] for step in steps] == ["person-1", "person-2", "person-1", "person-2"]


def test_a_stream_and_each_message_on_a_socket_are_steps():
    async def serve(request):
        if "upgrade" not in request.headers:
            return web.Response(text="data: 1\n\ndata: 2\n\n", content_type="text/event-stream")
        await (socket := web.WebSocketResponse()).prepare(request)
        await socket.send_str("hello")
        async for message in socket:
            await socket.send_str(repr(message.data))
        return socket

    async def record():
        await (server := web.ServerRunner(web.Server(serve))).setup()
        await web.TCPSite(server, "127.0.0.1", 0).start()
        await (relay := Relay({"": Door(server.addresses[0][1])})).open()
        async with aiohttp.ClientSession(relay.addresses[""]) as browser:
            assert await (await browser.get("/events")).text() == "data: 1\n\ndata: 2\n\n"
            await (await browser.post("/answers")).read()
            async with browser.ws_connect("/chat") as socket:
                assert await socket.receive_str() == "hello"
                await socket.send_str("text")
                assert await socket.receive_str() == "'text'"
                await socket.send_bytes(b"\xff")
                await socket.receive_str()
        await relay.close()
        await server.cleanup()
        return [(str(one), one.body, one.response.body, one.is_asset) for one in relay.exchanges]

    assert asyncio.run(record()) == [
        ("GET /events", b"", b"1", False),
        ("POST /answers", b"", b"2", False),
        ("WS /chat", b"", b"hello", False),
        ("WS /chat", b"text", b"'text'", False),
        ("WS /chat", b"\xff", b"b'\\xff'", False),
    ]


@pytest.mark.parametrize(
    ("asked", "answered", "status"),
    [(b"X: a\0b", b"X: a", b"400"), (b"X\0: a", b"X: a", b"400"), (b"X: a", b"X: a\x01b", b"502")],
)
def test_a_malformed_header_gets_a_status_and_no_traceback(caplog, asked, answered, status):
    async def serve(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n%b\r\n\r\n" % answered)
        writer.close()

    async def ask():
        async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
            await (relay := Relay({"": Door(server.sockets[0].getsockname()[1])})).open()
            reader, writer = await asyncio.open_connection("127.0.0.1", relay.addresses[""].split(":")[2])
            writer.write(b"GET / HTTP/1.1\r\nHost: localhost\r\n%b\r\n\r\n" % asked)
            line = await reader.readline()
            writer.close()
            await relay.close()
            return line

    assert asyncio.run(ask())[9:12] == status
    assert caplog.records == []
