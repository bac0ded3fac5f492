"""Readings of a meter pile up while nobody watches, so a new WebSocket gets old ones as if they were live.

Assumed: the meter posts its readings, SQLite keeps their history, and the buffer holds a hundred.
"""

import asyncio
import os
from collections import deque

import kit
from aiohttp import ClientSession, web
from aiohttp.test_utils import TestServer
from kit import FIXED

REPORT = kit.Report(56, "https://github.com/mthmulders/hyperion/issues/3", needs="neither", at="/live")
db = kit.Sqlite("CREATE TABLE IF NOT EXISTS readings (number integer PRIMARY KEY, watts integer);")


def application():
    viewers, waiting = set(), deque(maxlen=100)

    async def receive(request):
        reading = await request.json()
        status, answer = await asyncio.to_thread(kit.attempt, lambda: store(**reading))
        if answer.get("new"):
            if not viewers and not FIXED:
                waiting.append(reading)
            await asyncio.gather(*(each.send_json(reading) for each in viewers), return_exceptions=True)
        return web.json_response({}, status=status)

    async def live(request):
        socket = web.WebSocketResponse()
        await socket.prepare(request)
        viewers.add(socket)
        try:
            while waiting:
                await socket.send_json(waiting.popleft())
            async for _ in socket:
                pass
        finally:
            viewers.discard(socket)
        return socket

    async def page(request):
        status, answer = await asyncio.to_thread(kit.attempt, lambda: kit.dispatch(f"GET {request.path}", {}))
        return web.json_response(answer, status=status)

    app = web.Application()
    app.add_routes([web.post("/readings", receive), web.get("/live", live), web.get("/{page:.*}", page)])
    return app


def store(number, watts):
    return {"new": bool(db("INSERT OR IGNORE INTO readings VALUES (?, ?) RETURNING number", number, watts))}


@kit.route("GET /history")
def history():
    return {"watts": [watts for (watts,) in db("SELECT watts FROM readings ORDER BY number")]}


def main():
    kit.attempt(db.create)
    web.run_app(application(), host="127.0.0.1", port=8000)


async def watch(address):
    """The meter runs, and somebody opens the dashboard.  The result is what it has shown."""
    shown = []
    async with ClientSession(address, raise_for_status=True) as session:
        await session.post("/readings", json={"number": 1, "watts": 310})
        async with session.ws_connect("/live") as socket:
            await session.post("/readings", json={"number": 2, "watts": 450})
            while 450 not in shown:
                shown.append((await socket.receive_json(timeout=20))["watts"])
        await session.get("/history")
    return shown


async def watch_own_server():
    async with TestServer(application()) as server:
        return await watch(server.make_url(""))


def journey(ask):
    is_proof = type(ask) is not kit.User
    asyncio.run(watch_own_server() if is_proof else watch(os.environ["POLYARCH_URL"].rstrip("/")))


def clash(trial):
    return asyncio.run(watch_own_server()) == [450]


def is_right(sent):
    return history() == {"watts": [310, 450]}
