"""What the applications share: a web server, timers, queues, clients of stores and services, and a user.

In a project, the application is ``app.py``, and ``python -c 'import app, kit; kit.serve()'`` serves it.
An application that starts in another way has a ``main`` of its own.
"""

import asyncio
import itertools
import json
import os
import re
import sqlite3
import threading
import time
import traceback
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import cached_property
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.error import HTTPError
from urllib.request import Request, urlopen

FIXED = bool(os.environ.get("FIXED"))
"""Whether this is the corrected twin."""
LONG_POLL = 1
ROUTES, TIMERS, STORES, CONSUMERS, SERVICES = [], [], [], [], []
MEMORY = {}
"""What a program keeps only until it ends."""
OUTBOX = "CREATE TABLE outbox (id serial PRIMARY KEY, queue text, body text);"
REDELIVER_AFTER_MS = 3000
"""Real queues wait for minutes.  This is longer than any job here takes."""
KINDS = {
    "overlap": ("race",),
    "repeat": ("twice", "race"),
    "fault": ("partial", "lost"),
    "neither": ("race", "twice", "partial", "lost"),
}


@dataclass(frozen=True)
class Report:
    position: int
    address: str
    needs: str
    at: str
    """A regular expression for the requests or tables of the bug."""
    release: str = "No release on PyPI or npm is known."
    """Why the real program is not used."""
    workers: int = 1
    also: tuple[str, ...] = ()
    options: tuple[str, ...] = ()
    """What a user adds to ``polyarch break`` to ask about replicas or an upgrade."""

    @property
    def kinds(self):
        """The kinds of finding that can describe the bug."""
        return KINDS[self.needs] + self.also


def before_call():
    """The proofs replace this, to hold or crash the caller."""


def on_sent(send_again):
    """The proofs replace this, to deliver a message's copy later."""


def now():
    return time.time()


def later(work):
    threading.Thread(target=attempt, args=(work,)).start()


def outside(url, body, key=None):
    """Post to a provider that honours idempotency keys."""
    headers = {"Content-Type": "application/json"} | ({"Idempotency-Key": key} if key else {})
    urlopen(Request(url, json.dumps(body).encode(), headers), timeout=10).close()


class Store:
    def __init__(self, schema=""):
        self.schema, self.local = schema, threading.local()
        self.name = type(self).__name__.lower()
        STORES.append(self)

    @property
    def address(self):
        host, port = os.environ[self.name.upper()].split(":")
        return {"host": host, "port": int(port)}

    def release(self):
        """A request or a timer has ended."""


class Sql(Store):
    """Each request has its own connection.  Outside a transaction, each statement commits."""

    begin = "BEGIN"

    def __call__(self, text, *values):
        before_call()
        if not hasattr(self.local, "connection"):
            self.local.connection = self.connect()
        return [tuple(row) for row in self.execute(self.local.connection, text, values)]

    def one(self, text, *values):
        rows = self(text, *values)
        return rows[0][0] if rows else None

    @contextmanager
    def transaction(self, wanted=True):
        """After an error, closing the connection rolls it back."""
        if wanted:
            self(self.begin)
        yield
        if wanted:
            self("COMMIT")

    def create(self):
        for statement in self.schema.split(";")[:-1]:
            self(statement)

    def release(self):
        if connection := vars(self.local).pop("connection", None):
            connection.close()


class Postgres(Sql):
    def connect(self):
        import asyncpg

        self.local.runner = asyncio.Runner()
        return self.local.runner.run(
            asyncpg.connect(**self.address, user="postgres", ssl=False, timeout=10, command_timeout=10)
        )

    def execute(self, connection, text, values):
        numbers = itertools.count(1)
        text = re.sub(r"\?", lambda _: f"${next(numbers)}", text)
        if text in ("BEGIN", "COMMIT"):  # as asyncpg's own transactions send them
            self.local.runner.run(connection.execute(text))
            return []
        return self.local.runner.run(connection.fetch(text, *values))

    def release(self):
        if connection := vars(self.local).pop("connection", None):
            connection.terminate()
        if runner := vars(self.local).pop("runner", None):
            runner.close()


class MariaDb(Sql):
    def connect(self):
        import pymysql

        return pymysql.connect(
            **self.address, user="root", database="app", autocommit=True, read_timeout=10, ssl_disabled=True
        )

    def execute(self, connection, text, values):
        with connection.cursor() as cursor:
            cursor.execute(text.replace("?", "%s"), values)
            return cursor.fetchall()


class Sqlite(Sql):
    begin = "BEGIN IMMEDIATE"

    def connect(self):
        return sqlite3.connect(os.environ["SQLITE"], isolation_level=None, timeout=10)

    def execute(self, connection, text, values):
        return connection.execute(text, values)


class Client(Store):
    """Has the methods of the driver's ``client``."""

    def __getattr__(self, method):
        before_call()
        return getattr(self.client, method)


class Mongo(Client):
    def __init__(self, collection):
        super().__init__()
        self.collection = collection

    @cached_property
    def client(self):
        import pymongo

        return pymongo.MongoClient(**self.address, timeoutMS=10_000).app[self.collection]


class Redis(Client):
    @cached_property
    def client(self):
        import redis

        return redis.Redis(**self.address, decode_responses=True, socket_timeout=10)


class Broker(Redis):
    """Queues in a Redis of their own.  With an ``outbox``, sending is part of that database's transaction."""

    def __init__(self, outbox=None):
        super().__init__()
        self.outbox, self.lists = outbox, set()
        every(1, wanted=outbox)(self.relay)

    def send(self, queue, **message):
        if self.outbox:
            self.outbox("INSERT INTO outbox (queue, body) VALUES (?, ?)", queue, json.dumps(message))
        else:
            self.publish(queue, json.dumps(message))

    def relay(self):
        for row, queue, body in self.outbox("SELECT id, queue, body FROM outbox ORDER BY id"):
            self.publish(queue, body)
            self.outbox("DELETE FROM outbox WHERE id = ?", row)

    def publish(self, queue, body):
        if queue in self.lists:
            self.lpush(queue, body)
        else:
            self.xadd(queue, {"body": body})
        on_sent(lambda: self.publish(queue, body))

    def consumer(self, queue, acknowledges=True):
        """A stream delivers a message until its handler has succeeded.  Otherwise a list delivers it once."""

        def register(handler):
            take = self.take_from_stream if acknowledges else self.take_from_list
            CONSUMERS.append(lambda: take(queue, handler))
            return handler

        if not acknowledges:
            self.lists.add(queue)
        return register

    def take_from_list(self, queue, handler):
        if taken := self.brpop(queue, LONG_POLL):
            handler(**json.loads(taken[1]))

    def take_from_stream(self, queue, handler):
        import redis

        try:
            entries = self.xautoclaim(queue, "workers", "worker", REDELIVER_AFTER_MS, count=1)[1]
        except redis.ResponseError:  # the group does not exist yet
            with suppress(redis.ResponseError):
                self.xgroup_create(queue, "workers", "0", mkstream=True)
            entries = []
        if not entries:
            streams = self.xreadgroup("workers", "worker", {queue: ">"}, count=1, block=int(LONG_POLL * 1000))
            entries = streams[0][1] if streams else []
        for entry, fields in entries:
            handler(**json.loads(fields["body"]))
            self.xack(queue, "workers", entry)


class Service:
    """Calls a service over HTTP.  All run the same file, but only ``web`` is open to the user."""

    def __init__(self, name, timeout=10, attempts=1):
        self.name, self.timeout, self.attempts = name, timeout, attempts
        SERVICES.append(self)

    def __call__(self, line, **body):
        for _ in range(self.attempts - 1):
            with suppress(OSError):
                return call(self, line, body)
        return call(self, line, body)


def call(service, line, body):
    method, path = line.split()
    data = None if method == "GET" else json.dumps(body).encode()
    url = os.environ[f"{service.name.upper()}_URL"] + path
    request = Request(url, data, {"Content-Type": "application/json"}, method=method)
    with urlopen(request, timeout=service.timeout) as answer:
        return json.load(answer)


def route(line):
    """The handler gets each ``*`` of the path, and the body's fields.  It returns a status or a dict."""

    def register(handler):
        ROUTES.append((re.compile(line.replace("*", "([^/]+)")), handler))
        return handler

    return register


def every(seconds, wanted=True):
    """A timer of the worker.  Like cron, it goes by the clock."""

    def register(timer):
        if wanted:
            TIMERS.append((seconds, timer))
        return timer

    return register


def attempt(work):
    try:
        answer = work()
        return (answer, {}) if isinstance(answer, int) else (200, answer or {})
    except Exception:
        traceback.print_exc()
        return 500, {}
    finally:
        for store in STORES:
            store.release()


def dispatch(line, body):
    for pattern, handler in ROUTES:
        if found := pattern.fullmatch(line):
            return handler(*(int(part) if part.isdecimal() else part for part in found.groups()), **body)
    return 200 if line == "GET /" else 404


class Handler(BaseHTTPRequestHandler):
    wbufsize = -1

    def do_GET(self):
        sent = self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}"
        status, answer = attempt(lambda: dispatch(f"{self.command} {self.path}", json.loads(sent)))
        body = json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_PUT = do_PATCH = do_GET


def serve(port=8000, server=ThreadingHTTPServer, handler=Handler):
    for store in STORES:
        if isinstance(store, Sqlite):
            attempt(store.create)
    server.request_queue_size = 128
    server(("127.0.0.1", port), handler).serve_forever()


@contextmanager
def serving(server=ThreadingHTTPServer, handler=Handler):
    """The address of a real server, for a proof that needs one."""
    with server(("127.0.0.1", 0), handler) as running:
        threading.Thread(target=running.serve_forever, args=(0.01,)).start()
        try:
            yield f"http://127.0.0.1:{running.server_port}"
        finally:
            running.shutdown()


def work():
    def repeat(seconds, timer):
        while True:
            time.sleep(seconds - time.time() % seconds)
            attempt(timer)

    def consume(take):
        while True:
            if attempt(take)[0] != 200:
                time.sleep(0.2)  # the broker may be down

    threads = [threading.Thread(target=repeat, args=timer) for timer in TIMERS]
    threads += [threading.Thread(target=consume, args=(take,)) for take in CONSUMERS]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def run_worker_once():
    for _, timer in TIMERS:
        timer()
    for take in CONSUMERS:
        take()


class Refused(Exception):
    """A step of the journey has failed."""


class User:
    """Sends a journey's requests, one at a time."""

    def __call__(self, line, **body):
        status, answer = self.send(line, body)
        if status != 200:
            raise Refused(f"{line}: {status}")
        return answer

    def until(self, line, **expected):
        for _ in range(20):
            self.pause()
            if expected.items() <= self(line).items():
                return
        raise TimeoutError(f"{line} never gave {expected}")

    def pause(self):
        time.sleep(1)

    def send(self, line, body):
        method, path = line.split()
        url = os.environ["POLYARCH_URL"].rstrip("/") + path
        data = None if method == "GET" else json.dumps(body).encode()
        request = Request(url, data, {"Content-Type": "application/json"}, method=method)
        try:
            with urlopen(request, timeout=60) as answer:
                return answer.status, json.load(answer)
        except HTTPError as error:
            return error.code, {}


def load(file, fixed):
    """The names that an application defines.  It replaces the one that was loaded before."""
    global FIXED
    FIXED = fixed
    for registered in ROUTES, TIMERS, STORES, CONSUMERS, SERVICES:
        registered.clear()
    names = {}
    exec(compile(file.read_text(), file, "exec"), names)
    return names
