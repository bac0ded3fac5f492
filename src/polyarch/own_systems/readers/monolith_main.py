"""Runs several unmodified Python web services in one process.  It is executed by the services' own Python, so
it does not import Polyarch:

    python monolith_main.py \\
        '[{"names": ["users"], "words": ["users.py"], "folder": "/a", "environment": {}}, …]'

Each service starts as usual, until its server would begin to serve: then its application is known.  Only the
last service serves.  An HTTP request from one service to another becomes a direct call of the other's
application, without a socket.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import http.client
import importlib
import importlib.machinery
import inspect
import io
import json
import os
import runpy
import sys
import threading
import traceback
from collections.abc import Callable, Iterator, MutableMapping
from http import HTTPStatus
from typing import Any
from urllib.parse import unquote_to_bytes

Answer = tuple[int, list[tuple[str, str]], bytes]
"""Status, headers and body."""


class Service:
    """One of the services."""

    def __init__(self, names: list[str], words: list[str], folder: str, environment: dict[str, str]) -> None:
        """``names``: its host names.  ``words``: the arguments of ``python`` in its command."""
        self.names, self.words, self.folder = names, words, folder
        self.variables = {os.fsencode(name): os.fsencode(value) for name, value in environment.items()}
        self.application: Any = None
        self.port = 0
        self.stopped = threading.Event()
        """Set when it begins to serve, or has ended."""
        self.loop: asyncio.AbstractEventLoop | None = None
        """The event loop of an ASGI application."""
        self.life: asyncio.Task[Any] | None = None
        self.state: dict[str, Any] = {}
        self.lock = threading.Lock()

    def start(self) -> None:
        """Run its command."""
        _current.set(self)
        os.chdir(self.folder)
        try:
            if self.words[0] == "-m":
                sys.path.insert(0, self.folder)
                sys.argv = self.words[1:]
                runpy.run_module(self.words[1], run_name="__main__", alter_sys=True)
            else:
                sys.path.insert(0, os.path.dirname(os.path.abspath(self.words[0])))
                sys.argv = list(self.words)
                runpy.run_path(self.words[0], run_name="__main__")
        finally:
            self.stopped.set()

    # -- application ----------------------------------------------------------------------------------

    def answer(self, method: str, target: str, headers: list[tuple[str, str]], body: bytes) -> Answer:
        """Its answer to a request."""
        call = self.application
        is_asgi = inspect.iscoroutinefunction(call) or inspect.iscoroutinefunction(type(call).__call__)
        before = _current.set(self)
        try:
            return (self._asgi if is_asgi else self._wsgi)(method, target, headers, body)
        except Exception:
            traceback.print_exc()
            return 500, [("Content-Type", "text/plain")], b"Internal Server Error"
        finally:
            _current.reset(before)

    def _wsgi(self, method: str, target: str, headers: list[tuple[str, str]], body: bytes) -> Answer:
        path, _, query = target.partition("?")
        environ: dict[str, Any] = {
            "REQUEST_METHOD": method, "SCRIPT_NAME": "", "QUERY_STRING": query,
            "PATH_INFO": unquote_to_bytes(path).decode("latin-1"), "SERVER_NAME": self.names[0],
            "SERVER_PORT": str(self.port), "SERVER_PROTOCOL": "HTTP/1.1", "REMOTE_ADDR": "127.0.0.1",
            "CONTENT_LENGTH": str(len(body)), "wsgi.version": (1, 0), "wsgi.url_scheme": "http",
            "wsgi.input": io.BytesIO(body), "wsgi.errors": sys.stderr, "wsgi.multithread": True,
            "wsgi.multiprocess": False, "wsgi.run_once": False,
        }  # fmt: skip
        for name, value in headers:
            key = name.upper().replace("-", "_")
            environ[key if key in ("CONTENT_TYPE", "CONTENT_LENGTH") else f"HTTP_{key}"] = value
        began: list[Any] = []
        parts: list[bytes] = []

        def start_response(status: str, given: list[tuple[str, str]], error: Any = None) -> Any:
            began[:] = [int(status[:3]), given]
            return parts.append

        result = self.application(environ, start_response)
        try:
            parts.extend(result)
        finally:
            if hasattr(result, "close"):
                result.close()
        return began[0], began[1], b"".join(parts)

    def _asgi(self, method: str, target: str, headers: list[tuple[str, str]], body: bytes) -> Answer:
        with self.lock:
            if self.loop is None:  # its own loop, as in a separate process
                self.loop = asyncio.new_event_loop()
                threading.Thread(target=self.loop.run_forever, daemon=True).start()
                asyncio.run_coroutine_threadsafe(self._begin_life(), self.loop).result()
        path, _, query = target.partition("?")
        scope = {
            "type": "http", "asgi": _ASGI, "http_version": "1.1", "method": method, "scheme": "http",
            "path": unquote_to_bytes(path).decode(errors="replace"), "raw_path": path.encode(),
            "query_string": query.encode(), "root_path": "", "client": ("127.0.0.1", 1),
            "headers": [(name.lower().encode("latin-1"), value.encode("latin-1")) for name, value in headers],
            "server": (self.names[0], self.port), "state": self.state.copy(),
        }  # fmt: skip
        return asyncio.run_coroutine_threadsafe(self._exchange(scope, body), self.loop).result()

    async def _exchange(self, scope: dict[str, Any], body: bytes) -> Answer:
        _current.set(self)
        told: asyncio.Queue[Any] = asyncio.Queue()
        told.put_nowait({"type": "http.request", "body": body, "more_body": False})
        said: list[dict[str, Any]] = []

        async def send(message: dict[str, Any]) -> None:
            said.append(message)

        try:
            await self.application(scope, told.get, send)
        except Exception:  # frameworks answer with status 500, and re-raise the exception for the server
            if not said:
                raise
            traceback.print_exc()
        headers = [(name.decode("latin-1"), value.decode("latin-1")) for name, value in said[0]["headers"]]
        return said[0]["status"], headers, b"".join(message.get("body", b"") for message in said[1:])

    async def _begin_life(self) -> None:
        """Send the application the startup event."""
        _current.set(self)
        told: asyncio.Queue[Any] = asyncio.Queue()
        told.put_nowait({"type": "lifespan.startup"})
        began = asyncio.Event()

        async def send(message: dict[str, Any]) -> None:
            began.set()

        scope = {"type": "lifespan", "asgi": _ASGI, "state": self.state}
        self.life = asyncio.ensure_future(self.application(scope, told.get, send))
        waiting = asyncio.ensure_future(began.wait())
        await asyncio.wait({self.life, waiting}, return_when=asyncio.FIRST_COMPLETED)
        if self.life.done():
            self.life.exception()  # many applications do not support lifespan events


_ASGI = {"version": "3.0", "spec_version": "2.3"}
_services: list[Service] = []
_near: dict[tuple[str, int], Service] = {}
"""The services by host name and port."""
_current: contextvars.ContextVar[Service] = contextvars.ContextVar("current")
"""The service whose code is running."""


class Variables(MutableMapping[bytes, bytes]):
    """Environment variables of the running service, which replace the data of ``os.environ``."""

    @property
    def _own(self) -> dict[bytes, bytes]:
        return _current.get(_services[-1]).variables

    def __getitem__(self, name: bytes) -> bytes:
        return self._own[name]

    def __setitem__(self, name: bytes, value: bytes) -> None:
        self._own[name] = value

    def __delitem__(self, name: bytes) -> None:
        del self._own[name]

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._own)

    def __len__(self) -> int:
        return len(self._own)


def serve(load: Callable[[], Any], port: int) -> None:
    """Called when a server is about to serve the application that ``load`` returns; returns only for the last
    service."""
    service = _current.get()
    if service is _services[-1]:
        return
    service.application, service.port = load(), port
    for name in (*service.names, "localhost", "127.0.0.1"):
        _near.setdefault((name, port), service)
    service.stopped.set()
    threading.Event().wait()


def installed(name: str) -> Any:
    """A module; None if it is not installed."""
    with contextlib.suppress(ImportError):
        return importlib.import_module(name)
    return None


def change_servers() -> None:
    """Patch the installed servers so that they call ``serve`` first, and never restart themselves."""
    if flask := installed("werkzeug.serving"):
        run_simple = flask.run_simple

        def simple(hostname: str, port: int, application: Any, **more: Any) -> None:
            serve(lambda: application, port)
            run_simple(hostname, port, application, **{**more, "use_reloader": False})

        flask.run_simple = simple
    if uvicorn := installed("uvicorn"):
        make, run = uvicorn.Config.__init__, uvicorn.Server.run

        def configure(self: Any, *args: Any, **more: Any) -> None:
            make(self, *args, **more)
            self.reload, self.workers = False, 1

        def loaded(config: Any) -> Any:
            config.load()
            return config.loaded_app

        def run_one(self: Any, *args: Any, **more: Any) -> Any:
            serve(lambda: loaded(self.config), self.config.port)
            return run(self, *args, **more)

        uvicorn.Config.__init__, uvicorn.Server.run = configure, run_one
    if gunicorn := installed("gunicorn.arbiter"):
        arbitrate = gunicorn.Arbiter.run

        def run_workers(self: Any) -> None:
            serve(self.app.wsgi, self.address[0][1])
            arbitrate(self)

        gunicorn.Arbiter.run = run_workers


class Line:
    """Replaces the socket of ``http.client``: a request is answered when its answer is read."""

    def __init__(self, service: Service) -> None:
        self.service = service
        self.sent = b""

    def sendall(self, data: Any, *_: Any) -> None:
        """Receive a part of a request."""
        self.sent += bytes(data)

    def makefile(self, *args: Any, **more: Any) -> io.BytesIO:
        """The answer."""
        head, _, body = self.sent.partition(b"\r\n\r\n")
        first, *lines = head.decode("latin-1").split("\r\n")
        method, target = first.split(" ")[:2]
        pairs = [line.partition(":") for line in lines]
        headers = [(name, value.strip()) for name, _, value in pairs]
        if any(name.lower() == "transfer-encoding" for name, _ in headers):
            chunks, body = body, b""
            while size := int(chunks.partition(b"\r\n")[0], 16):
                chunks = chunks.partition(b"\r\n")[2]
                body, chunks = body + chunks[:size], chunks[size + 2 :]
        status, given, answer = self.service.answer(method, target, headers, body)
        kept = [f"{n}: {v}" for n, v in given if n.lower() not in ("connection", "transfer-encoding")]
        words = HTTPStatus(status).phrase if status in {*HTTPStatus} else ""
        text = "\r\n".join([f"HTTP/1.1 {status} {words}", *kept, "Connection: close", "\r\n"])
        return io.BytesIO(text.encode("latin-1") + answer)

    def close(self, *_: Any) -> None:
        """Does nothing, because there is no socket."""

    settimeout = setsockopt = shutdown = close


def change_clients() -> None:
    """Patch HTTP clients to call the applications in this process directly: ``http.client``, ``requests`` and
    ``httpx``."""
    connect = http.client.HTTPConnection.connect

    def connect_near(self: Any) -> None:
        if (service := _near.get((self.host, self.port))) is None:
            connect(self)
        else:
            self.sock = Line(service)

    http.client.HTTPConnection.connect = connect_near  # type: ignore[method-assign]
    if urllib3 := installed("urllib3.connection"):
        new = urllib3.HTTPConnection._new_conn

        def new_near(self: Any) -> Any:
            service = _near.get((self.host, self.port))
            return new(self) if service is None else Line(service)

        urllib3.HTTPConnection._new_conn = new_near
    if httpx := installed("httpx"):
        handle = httpx.HTTPTransport.handle_request
        handle_later = httpx.AsyncHTTPTransport.handle_async_request

        def near(request: Any) -> Service | None:
            return _near.get((request.url.host, request.url.port or 80))

        def respond(service: Service, request: Any, body: bytes) -> Any:
            target = request.url.raw_path.decode("latin-1")
            status, headers, answer = service.answer(
                request.method, target, request.headers.multi_items(), body
            )
            return httpx.Response(status, headers=headers, content=answer, request=request)

        def handle_near(self: Any, request: Any) -> Any:
            service = near(request)
            return handle(self, request) if service is None else respond(service, request, request.read())

        async def handle_near_later(self: Any, request: Any) -> Any:
            if (service := near(request)) is None:
                return await handle_later(self, request)
            return await asyncio.to_thread(respond, service, request, await request.aread())

        httpx.HTTPTransport.handle_request = handle_near
        httpx.AsyncHTTPTransport.handle_async_request = handle_near_later


def main(text: str) -> None:
    """Start all services; the last one serves."""
    _services.extend(Service(**each) for each in json.loads(text))
    os.environ._data = Variables()  # type: ignore[attr-defined]
    change_servers()
    change_clients()
    *others, last = _services
    for service in others:
        known = {*sys.modules}
        threading.Thread(target=service.start, daemon=True).start()
        service.stopped.wait()
        if service.application is None:
            sys.exit(f"{service.names[0]} ended before it served anything")
        folders = [other.folder for other in _services if other is not service]
        for name in sorted({*sys.modules} - known):
            # Each service has its own modules, whose names may coincide with those of another service.
            file = getattr(sys.modules[name], "__file__", None) or ""
            is_own = file.startswith(f"{service.folder}/") and "/site-packages/" not in file
            if is_own and importlib.machinery.PathFinder.find_spec(name.partition(".")[0], folders):
                del sys.modules[name]
    last.start()


if __name__ == "__main__":
    del sys.path[0]  # this file's folder, whose modules the services must not see
    main(sys.argv[1])
