"""A chat that tells only its own listeners, and builds its script at the first page.  SOUND repairs both."""

import asyncio
import os

import redis.asyncio
from aiohttp import web

SOUND, BUNDLE = bool(os.environ.get("SOUND")), "/static/chat.1a2b.js"
store, routes = redis.asyncio.Redis(host="redis", decode_responses=True), web.RouteTableDef()
listeners, built = set(), {BUNDLE} if SOUND else set()


async def tell(text):
    for send in [*listeners]:
        try:
            await send(text)
        except OSError:
            listeners.discard(send)


async def say(text):
    await store.sadd("messages", text)
    await (store.publish("chat", text) if SOUND else tell(text))


@routes.get("/")
async def page(request):
    built.add(BUNDLE)
    return web.Response(text=f'<script src="{BUNDLE}"></script>Chat', content_type="text/html")


@routes.get("/static/{name}")
async def script(request):
    return web.Response(status=200 if request.path in built else 404, content_type="text/javascript")


@routes.post("/messages")
async def post(request):
    await say((await request.json())["text"])
    return web.json_response({})


@routes.get("/events")
async def events(request):
    await (stream := web.StreamResponse(headers={"content-type": "text/event-stream"})).prepare(request)
    listeners.add(lambda text: stream.write(f"data: {text}\n\n".encode()))
    await asyncio.Event().wait()


@routes.get("/chat")
async def chat(request):
    await (socket := web.WebSocketResponse()).prepare(request)
    has_joined = False
    async for message in socket:
        order = message.json()
        if "join" in order:
            has_joined = True
            listeners.add(socket.send_str)
            await socket.send_str("joined")
        elif has_joined:
            await say(order["say"])
    return socket


async def start():
    async def subscribe():
        await (channel := store.pubsub(ignore_subscribe_messages=True)).subscribe("chat")
        async for message in channel.listen():
            await tell(message["data"])

    app = web.Application()
    app["subscriber"] = asyncio.create_task(subscribe())
    app.add_routes(routes)
    return app


web.run_app(start(), port=8000, shutdown_timeout=0.1)
