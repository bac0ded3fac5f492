import asyncio
import os
import sys

import aiohttp


async def use():
    async with aiohttp.ClientSession(os.environ["POLYARCH_URL"]) as browser:
        await browser.get("/")
        if sys.argv[1] == "events":
            async with browser.get("/events", headers={"accept": "text/event-stream"}) as events:
                await browser.post("/messages", json={"text": "good morning"})
                assert b"good morning" in await events.content.readline()
            return
        async with browser.ws_connect("/chat") as socket:
            await socket.send_json({"join": "lobby"})
            assert await socket.receive_str() == "joined"
            await socket.send_json({"say": "good morning"})
            assert await socket.receive_str() == "good morning"


asyncio.run(use())
