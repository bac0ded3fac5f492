"""A service whose limit follows from its arguments.

usage: service.py PORT [workers=N] [pool=N] [calls=N] [wait=MS] [compute=MS] [forks=N] [rows=N]

It calls back:9000, or with ``rows`` it updates one of so many rows in the PostgreSQL at db.
"""

import asyncio
import contextlib
import os
import random
import socket
import sys
import time
from collections import Counter

given = Counter({name: int(value) for name, value in (word.split("=") for word in sys.argv[2:])})
workers, pool = (asyncio.Semaphore(given[name] or 10_000) for name in ("workers", "pool"))
idle = []


async def connect():
    if not given["rows"]:
        return await asyncio.open_connection("back", 9000)
    import asyncpg

    settings = {"synchronous_commit": "off"}
    return await asyncpg.connect(host="db", user="postgres", ssl=False, server_settings=settings)


async def call():
    async with pool:
        connection = idle.pop() if idle else await connect()
        if given["rows"]:
            async with connection.transaction():
                await connection.execute(
                    f"UPDATE stock SET n = n + 1 WHERE id = {random.randrange(given['rows'])}"
                )
                await asyncio.sleep(0.015)
        else:
            connection[1].write(b"GET / HTTP/1.1\r\nHost: back\r\n\r\n")
            await connection[0].readuntil(b"done")
        idle.append(connection)


async def handle():
    end = time.process_time() + given["compute"] / 1e3
    while time.process_time() < end:
        pass
    await asyncio.sleep(given["wait"] / 1e3)
    for _ in range(given["calls"]):
        await call()


async def serve(reader, writer):
    with contextlib.suppress(OSError, EOFError), contextlib.closing(writer):
        while request := await reader.readuntil(b"\r\n\r\n"):
            async with workers:
                if is_known := request.startswith(b"GET / "):
                    await handle()
            status = b"200 OK" if is_known else b"404 Not Found"
            closing = (
                b"Connection: close\r\n" if given["forks"] else b""
            )  # or one fork would keep its clients
            writer.write(b"HTTP/1.1 %s\r\n%sContent-Length: 4\r\n\r\ndone" % (status, closing))


async def prepare():
    connection = await connect()
    rows = f"SELECT generate_series(0, {given['rows'] - 1}) AS id, 0 AS n"
    await connection.execute(f"SELECT pg_advisory_xact_lock(1); CREATE TABLE IF NOT EXISTS stock AS {rows}")
    await connection.close()


async def main():
    await (await asyncio.start_server(serve, sock=listener, backlog=500)).serve_forever()


if given["rows"]:
    asyncio.run(prepare())
listener = socket.create_server(("0.0.0.0", int(sys.argv[1])))  # within the sandbox's own network
for _ in range(given["forks"]):
    if os.fork() == 0:
        break
asyncio.run(main())
