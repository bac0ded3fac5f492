"""Writes to Redis.  The body lists the commands, of which a transaction has several."""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import Iterator, Sequence

from polyarch.core import Request, Response
from polyarch.own_systems.requests.formats.curl import basic
from polyarch.own_systems.requests.messages.protocol import (
    ACCEPTED,
    Cut,
    Listener,
    Protocol,
    as_bytes,
    login_of,
    refused,
    target_of,
)
from polyarch.runtimes.links.protocols.job_calls import Command
from polyarch.runtimes.links.protocols.names import ENQUEUE, SESSION, may_write
from polyarch.runtimes.links.protocols.redis import Commands, commands_in

_DATABASE = "redis-database"
_MESSAGES = ("xadd", "lpush", "rpush", "zadd", "publish", "spublish", ENQUEUE)
_NO_STEP = re.compile(
    r"B[LRZ]|X(READ|INFO|PENDING)|CONFIG|DBSIZE|ECHO|TIME|PUBSUB|MONITOR|Z(COUNT|RANK)|HVALS|HKEYS"
)
"""Further reads, and blocking ones, for which no step could wait."""


class Redis(Protocol):
    """Follows the login and the choice of a database, which each message needs again."""

    method = "REDIS"

    def __init__(self, listener: Listener) -> None:
        super().__init__(listener)
        self._rest, self._headers = b"", {"content-type": "application/json"}
        self._transaction: list[Command] | None = None
        self._answers: list[asyncio.Future[Response | None]] = []

    @staticmethod
    def opens(data: bytes) -> bool:
        return re.match(rb"\*\d+\r\n", data) is not None

    def sent(self, data: bytes) -> Iterator[Cut]:
        size = commands_in(rest := self._rest + data)[1]
        if rest[size : size + 1] not in (b"", b"*"):
            raise ValueError("this is not a Redis command")
        self._rest = rest[size:]
        for command in commands_in(rest[:size])[0]:
            message = self._message(self._completed_by(command))
            answer = asyncio.get_running_loop().create_future() if message else None
            self._answers += [answer] if answer else []
            yield Cut(_encoded([command]), message, answer)

    def received(self, data: bytes) -> bytes:
        """Any reply will do.  If the message was refused, its control shows that."""
        while self._answers:
            if not (answer := self._answers.pop()).done():
                answer.set_result(ACCEPTED)
        return data

    def _completed_by(self, command: Command) -> list[Command]:
        verb, *arguments = command
        if verb == b"HELLO" and b"AUTH" in arguments:
            verb, arguments = b"AUTH", arguments[arguments.index(b"AUTH") + 1 :][:2]
        if verb == b"AUTH":
            user, password = [b"default", *arguments][-2:]
            self._headers["authorization"] = basic(f"{user.decode()}:{password.decode()}")
        elif verb == b"SELECT" and arguments:
            self._headers[_DATABASE] = arguments[0].decode()
        elif verb == b"MULTI":
            self._transaction = []
        elif verb in (b"EXEC", b"DISCARD"):
            whole, self._transaction = self._transaction or [], None
            return whole if verb == b"EXEC" else []
        elif self._transaction is None:
            return [command]
        else:
            self._transaction.append(command)
        return []

    def _message(self, commands: Sequence[Command]) -> Request | None:
        names = [
            Commands().request(_encoded(part), True) or SESSION for part in ([*commands], *zip(commands))
        ]
        name = next((name for name in names if name.split()[0].lower() in _MESSAGES), names[0])
        if name == SESSION or not may_write(name) or _NO_STEP.match(name):
            return None
        body = json.dumps([_written(command) for command in commands]).encode()
        verb, _, key = name.partition(" ")  # in upper case, it would be masked like an id
        return Request(self.method, target_of(verb.lower(), key), body, dict(self._headers))

    @staticmethod
    async def send(message: Request, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> Response:
        commands, first = [_read(words) for words in json.loads(message.body)], list[Command]()
        if login := login_of(message):
            first.append([b"AUTH", *(word.encode() for word in login[login[0] == "default" :])])
        if number := message.headers.get(_DATABASE):
            first.append([b"SELECT", number.encode()])
        for batch in [[command] for command in first] + [
            [[b"MULTI"], *commands, [b"EXEC"]] if commands[1:] else commands
        ]:
            writer.write(_encoded(batch))
            errors = [await _error_in_a_reply(reader) for _ in batch]
            if any(errors):
                return refused(400, next(filter(None, errors)))
        return ACCEPTED


def only_stores(step: Request) -> bool:
    """Whether a test has only stored data in Redis, without sending a message."""
    return step.method == Redis.method and step.target.split("/")[1].lower() not in _MESSAGES


def _written(command: Command) -> list[object]:
    """The fields of a stream's entry keep their names, by which secrets are recognised."""
    words = [word.decode("latin-1") for word in command]
    at = words.index("*") + 1 if words[0] == "XADD" and "*" in words else len(words)
    fields = dict(zip(words[at::2], words[at + 1 :: 2]))
    return [*words[:at], fields] if fields and at + 2 * len(fields) == len(words) else [*words]


def _read(words: Sequence[object]) -> Command:
    flat = list[object]()
    for word in words:
        flat += [part for pair in word.items() for part in pair] if isinstance(word, dict) else [word]
    return [as_bytes(word if isinstance(word, str) else json.dumps(word)) for word in flat]


def _encoded(commands: Sequence[Command]) -> bytes:
    return b"".join(
        b"*%d\r\n" % len(command) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in command)
        for command in commands
    )


async def _error_in_a_reply(reader: asyncio.StreamReader) -> bytes:
    line = (await reader.readuntil(b"\r\n")).rstrip()
    if line[:1] == b"*":
        return max([await _error_in_a_reply(reader) for _ in range(int(line[1:]))], default=b"")
    if line[:1] == b"$" and int(line[1:]) >= 0:
        await reader.readexactly(int(line[1:]) + 2)
    return line[1:] if line[:1] == b"-" else b""
