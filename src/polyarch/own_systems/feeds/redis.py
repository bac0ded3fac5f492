"""The feed of Redis and Valkey.  Client-side tracking names the changed keys, and needs no setting."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Iterator, Sequence
from typing import Any

import msgspec

from polyarch.own_systems.feeds.feed import MOST_ROWS, WAITING, Change, Feed, as_json
from polyarch.own_systems.products.product import PATIENCE

_COMMANDS: dict[bytes, tuple[Any, ...]] = {
    b"string": ("GET",),
    b"ReJSON-RL": ("JSON.GET",),
    b"hash": ("HGETALL",),
    b"list": ("LRANGE", 0, -1),
    b"set": ("SMEMBERS",),
    b"zset": ("ZRANGE", 0, -1, "WITHSCORES"),
    b"stream": ("XINFO GROUPS",),
}
_TRACKER = "tracker"


class Redis(Feed):
    """Redis or Valkey."""

    def __init__(self, store: str, path: str, login: tuple[str, str]) -> None:
        super().__init__(store, path, login)
        self.deadlines: dict[tuple[str, str], float] = {}
        self.streams: set[bytes] = set()
        """These are read each time, because an acknowledgement is not reported."""

    def _server(self, number: str) -> Any:
        import redis

        if number not in self.open:
            self.open[number] = redis.Redis(
                unix_socket_path=self.path, db=int(number), username=self.login[0] or None,
                password=self.login[1] or None, socket_timeout=PATIENCE, protocol=2,
            )  # fmt: skip
        return self.open[number]

    def seconds_left(self, key: Change) -> float:
        """Until a key expires; negative if it does not, or is gone."""
        return self.deadlines.get((key.database, key.table), 0.0) - time.monotonic()

    async def delete(self, key: Change) -> None:
        """Remove a key."""
        await asyncio.to_thread(self._server(key.database).delete, key.table.encode("latin-1"))

    def _touched(self) -> set[bytes] | None:
        """The keys that have changed in any database; None if that is unknown."""
        from redis import ResponseError

        if _TRACKER not in self.open:
            tracker = self._server("0").client()
            try:
                tracker.client_tracking_on(clientid=tracker.client_id(), bcast=True)
                tracker.execute_command("SUBSCRIBE", "__redis__:invalidate")
                self.open[_TRACKER] = tracker
            except ResponseError:  # it is older than Redis 6, or does not permit that
                tracker.close()
            return None
        connection, reports = self.open[_TRACKER].connection, []
        connection.send_command("PING")
        while (message := connection.read_response())[0] != b"pong":
            reports.append(message[2])
        return None if None in reports else {key for keys in reports for key in keys} | self.streams

    def _look(self) -> None:
        sizes = {name[2:]: size["keys"] for name, size in self._server("0").info("keyspace").items()}
        if sum(sizes.values()) > MOST_ROWS:
            raise ValueError(f"it has more than {MOST_ROWS:,} keys")
        touched = self._touched()
        for number in sorted({*sizes, *(number for number, _ in self.copies)}):
            if (keys := touched) is None:
                known = (key.encode("latin-1") for database, key in self.copies if database == number)
                keys = {*known, *self._server(number).scan_iter(count=5000)}
            self._read(number, sorted(keys))

    def _read(self, number: str, keys: Sequence[bytes]) -> None:
        batch, now = self._server(number).pipeline(transaction=False), time.monotonic()
        for key in keys:
            batch.type(key).pttl(key)
        answers = batch.execute()
        for key, kind in zip(keys, answers[::2]):
            command, *arguments = _COMMANDS.get(kind, ("DUMP",))
            batch.execute_command(command, key, *arguments)
        for key, kind, left, value in zip(
            keys, answers[::2], answers[1::2], batch.execute(raise_on_error=False)
        ):
            place, rows = (number, key.decode("latin-1")), []
            if kind != b"none" and value not in (None, {}) and not isinstance(value, Exception):
                rows = [
                    Change(self.store, place[1], unit, name, None, as_json(data), left >= 0, number)
                    for unit, name, data in self._rows(number, key, kind, value)
                ]
            if self.deadlines.pop(place, float("inf")) <= time.monotonic() and not rows:
                self.copies.pop(place, None)  # its expiry is nobody's work
            if left >= 0:
                self.deadlines[place] = now + left / 1000
            self.compare(place, rows)

    def _rows(self, number: str, key: bytes, kind: bytes, value: Any) -> Iterator[tuple[str, str, object]]:
        """The unit, the name and the value of each."""
        if kind == b"hash":
            yield "key", "", _fields(value)
        elif kind == b"zset":
            for member, score in zip(value[::2], value[1::2]):
                yield (
                    "entry",
                    member.decode("latin-1"),
                    {"member": _decoded(member), "score": _decoded(score)},
                )
        elif kind in (b"list", b"set"):
            yield from (("entry", one.decode("latin-1"), _decoded(one)) for one in value)
        elif kind != b"stream":
            yield "key", "", _decoded(value)
        else:
            self.streams.add(key)
            server = self._server(number)
            for name, fields in () if value else server.xrange(key):
                yield "entry", name.decode(), _fields(fields)
            for group in value:
                unread = server.xrange(key, b"(" + group["last-delivered-id"])
                yield from [(WAITING, "", {})] * (group["pending"] + len(unread))


def _fields(fields: dict[bytes, bytes]) -> dict[str, object]:
    return {name.decode("latin-1"): _decoded(value) for name, value in sorted(fields.items())}


def _decoded(value: bytes) -> object:
    with contextlib.suppress(ValueError, RecursionError):
        return msgspec.json.decode(value)
    with contextlib.suppress(ValueError, TypeError, RecursionError):
        if value[:1] >= b"\x80":
            return msgspec.to_builtins(msgspec.msgpack.decode(value), str_keys=True)
    return value.decode("latin-1")
