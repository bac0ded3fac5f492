"""A site with a route for each thing that real servers do.  It has HTTPS if it finds a certificate."""

import asyncio
import collections
import os
import ssl

from aiohttp import web

seen, tokens, notes = collections.Counter(), ["first"], {}


async def answer(request):
    kind, _, key = request.path[1:].partition("/")
    seen[kind] += 1
    match kind:
        case "seen":
            return web.json_response(seen[key])
        case "secure" if not request.secure:
            raise web.HTTPMovedPermanently(f"https://{key}{request.path}")
        case "to":
            raise web.HTTPSeeOther(request.query["place"], headers={"set-cookie": "hop=1"})
        case "door":
            return web.Response(text="<form><input type=password></form>")
        case "hang-up":
            request.transport.abort()
        case "raise":  # as uvicorn: no further request is answered
            request.transport.write(b"HTTP/1.1 500 Error\r\nContent-Length: 0\r\n\r\n")
            await asyncio.sleep(0.5)
            request.transport.abort()
        case "upload":
            form = await request.post()
            return web.json_response([form["title"], form["photo"].filename, form["photo"].file.read().hex()])
        case "events":
            stream = web.StreamResponse(headers={"content-type": "text/event-stream"})
            await stream.prepare(request)
            if key != "ended":
                await stream.write(b': hello\n\ndata: {"n": 1}\n\ndata: {"n": 2}\n\n')
                await asyncio.sleep(60)
            return stream
        case "chat":
            socket = web.WebSocketResponse()
            await socket.prepare(request)
            await socket.send_str("welcome")
            async for message in socket:
                await (socket.close() if message.data == "bye" else socket.send_str(message.data.upper()))
            return socket
        case "login":
            return web.json_response({"token": tokens[-1]}, status=503 if tokens[-1] == "down" else 200)
        case "expire":
            tokens.append(key)
        case "private" if request.headers.get("authorization") != tokens[-1]:
            raise web.HTTPUnauthorized
        case "notes" if request.headers.get("authorization") != tokens[-1]:
            return web.json_response({"error": "token expired"}, status=401)
        case "notes" | "orders":
            if request.method == "POST":
                notes[key] = 0
            if key not in notes:
                raise web.HTTPNotFound
            notes[key] += 1
            return web.json_response({"name": key, "status": "shipped" if notes[key] > 3 else "new"})
        case "graphql" if tokens[-1] == "down":
            return web.json_response({"data": None, "errors": [{"message": "no store"}]})
    said = web.json_response([request.method, request.secure, dict(request.cookies), await request.text()])
    said.enable_compression(web.ContentCoding.gzip)
    return said


async def main():
    runner = web.ServerRunner(web.Server(answer))
    await runner.setup()
    if os.path.exists("site.pem"):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain("site.pem", "site.key")
        for port in 8443, 8001:
            await web.TCPSite(runner, "127.0.0.1", port, ssl_context=context).start()
    await web.TCPSite(runner, "127.0.0.1", 8000).start()
    await asyncio.Event().wait()


asyncio.run(main())
