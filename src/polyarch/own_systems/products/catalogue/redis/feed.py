"""The feed of Redis and Valkey.  Client-side tracking names the changed keys, and needs no setting."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import functools
import hashlib
import time
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Any

import msgspec

from polyarch.own_systems.instruments.feeds.feed import (
    LIFETIME,
    MOST_ROWS,
    RESULT,
    WAITING,
    Change,
    Conflict,
    Feed,
    Item,
    Place,
    Position,
    as_json,
)
from polyarch.own_systems.products.catalogue.redis.job_libraries.library import Key
from polyarch.own_systems.products.catalogue.redis.job_libraries.records import JobRecords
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
_RENEWAL = 30_000
"""Milliseconds by which an expiry must move to be a change.  A session slides a little with each request."""
_JITTER = 50
"""Milliseconds by which two readings of one expiry time may differ on a busy machine."""


@dataclasses.dataclass(frozen=True, slots=True)
class _Version:
    """A version of a key.  Equal values can have different dumps, so a digest identifies it."""

    kind: bytes
    digest: bytes
    expiry: int | None
    """By the feed's clock."""
    dump: bytes = dataclasses.field(compare=False)
    expiries: tuple[tuple[bytes, int], ...] = ()
    """Those of a hash's fields, by the feed's clock."""
    fields: dict[bytes, bytes] | None = dataclasses.field(default=None, compare=False)
    """The value of a hash whose fields expire.  Its dump would lose those whose time has come since."""


class Redis(Feed):
    """Redis or Valkey."""

    def __init__(self, store: str, path: str, login: tuple[str, str]) -> None:
        super().__init__(store, path, login)
        self.deadlines: dict[tuple[str, str], float] = {}
        self.field_deadlines: dict[Place, dict[Change, float]] = {}
        """For the rows that are the expiring fields of a hash."""
        self.knows_field_expiries = True
        self.streams: set[bytes] = set()
        """These are read each time, because an acknowledgement is not reported."""
        self.numbers: set[str] = set()
        """The databases that have ever held a key."""
        self.versions: dict[Place, _Version] = {}
        self.time = self.lag = 0
        """The feed's clock at the latest look, and how far rewinds have set it behind the server's."""
        self.looked = 0.0
        """When the latest look began, by this process's clock."""
        self.libraries = defaultdict[str, JobRecords](JobRecords)
        """By database."""
        self.of_libraries: dict[Place, Key] = {}
        """The keys that are their records."""

    def _server(self, number: str) -> Any:
        import redis.backoff
        import redis.retry

        if number not in self.open:
            self.open[number] = redis.Redis(
                unix_socket_path=self.path, db=int(number), username=self.login[0] or None,
                password=self.login[1] or None, socket_timeout=PATIENCE, protocol=2,
                retry=redis.retry.Retry(redis.backoff.NoBackoff(), 0),
            )  # fmt: skip
        return self.open[number]

    def seconds_left(self, key: Change) -> float:
        """Until a key expires; negative if it does not, or is gone."""
        place = key.database, key.table
        of_fields = max(self.field_deadlines.get(place, {}).values(), default=0.0)
        return self.deadlines.get(place, of_fields) - time.monotonic()

    async def delete(self, key: Change) -> None:
        """Remove a key."""
        await asyncio.to_thread(self._server(key.database).delete, key.table.encode("latin-1"))

    async def hasten(self) -> None:
        if self.may_instrument and any(records.in_use for records in self.libraries.values()):
            await self.look()
            await asyncio.to_thread(self._age)

    def _age(self) -> None:
        for (number, _), key in self.of_libraries.items():
            self.libraries[number].age(self._server(number), key)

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
        touched = self._touched()
        self.looked = time.monotonic()
        keyspace, now = self._server("0").pipeline(transaction=False).info("keyspace").time().execute()
        self.time = _milliseconds(now) - self.lag
        sizes = {name[2:]: size["keys"] for name, size in keyspace.items()}
        if sum(sizes.values()) > MOST_ROWS:
            raise ValueError(f"it has more than {MOST_ROWS:,} keys")
        self.numbers.update(sizes)
        for number in sorted(self.numbers):
            if (keys := touched) is None:
                known = (key.encode("latin-1") for database, key in self.versions if database == number)
                keys = {*known, *self._server(number).scan_iter(count=5000)}
            self._read(number, sorted(keys))

    def _read(self, number: str, keys: Sequence[bytes]) -> None:
        batch, now = self._server(number).pipeline(transaction=False), time.monotonic()
        for key in keys:
            batch.type(key)
        kinds = batch.execute()
        for key, kind in zip(keys, kinds):
            _ask_value(batch, key, kind)
            batch.dump(key).pttl(key).time()
        answers = batch.execute(raise_on_error=False)
        present = {
            key: self._key((number, key.decode("latin-1")), kind, value)
            for key, kind, value, dump in zip(keys, kinds, answers[::4], answers[1::4])
            if kind != b"none" and dump and value not in (None, {}) and not isinstance(value, Exception)
        }
        self.libraries[number].notice(present.values())
        hashes = {key: one.value for key, one in present.items() if one.kind == "hash"}
        of_fields = self._field_expiries(number, hashes)
        for at, (key, kind) in enumerate(zip(keys, kinds)):
            value, dump, left, clock = answers[4 * at : 4 * at + 4]
            place, rows, version = (number, key.decode("latin-1")), [], None
            if key not in present:
                self.of_libraries.pop(place, None)
            else:
                expiry = _milliseconds(clock) + left - self.lag if left >= 0 else None
                expiries, digest = of_fields.get(key, ()), self._digest(place, kind, value)
                version = _Version(kind, digest, expiry, dump, expiries, value if expiries else None)
                rows = self._changes(place, version, value)
            self._forget_expired_fields(place, rows)
            self._note_field_deadlines(place, version, self.looked)
            if self.deadlines.pop(place, float("inf")) <= time.monotonic() and not rows:
                self.copies.pop(place, None)  # its expiry is nobody's work
            if left >= 0:
                self.deadlines[place] = now + left / 1000
            self.compare(place, rows)
            if not _is_same(self.versions.get(place), version):
                self._report_lifetime(place, self.versions.get(place), version)
                self._set_version(place, version)

    def _field_expiries(
        self, number: str, hashes: dict[bytes, dict[bytes, bytes]]
    ) -> dict[bytes, tuple[tuple[bytes, int], ...]]:
        """For each hash, its fields that expire.  They can from Redis 7.4 and Valkey 9 on."""
        if not (hashes and self.knows_field_expiries):
            return {}
        batch = self._server(number).pipeline(transaction=False)
        for key, fields in hashes.items():
            batch.execute_command("HPEXPIRETIME", key, "FIELDS", len(fields), *fields)
        found = {}
        for (key, fields), times in zip(hashes.items(), batch.execute(raise_on_error=False)):
            if isinstance(times, Exception):
                self.knows_field_expiries &= "unknown command" not in str(times)
            else:
                found[key] = tuple(sorted((name, at - self.lag) for name, at in zip(fields, times) if at > 0))
        return found

    def _forget_expired_fields(self, place: Place, rows: Sequence[Change]) -> None:
        """Their expiry is nobody's work."""
        deadlines, now = self.field_deadlines.get(place, {}), time.monotonic()
        for row in deadlines.keys() - rows if deadlines else ():
            if deadlines[row] <= now:
                self.copies.get(place, Counter()).pop(row, None)

    def _note_field_deadlines(self, place: Place, version: _Version | None, now: float) -> None:
        self.field_deadlines.pop(place, None)
        if version and version.fields:
            self.field_deadlines[place] = {
                self._field(place, name, version.fields[name]): now + (expiry - self.time - 1) / 1000
                for name, expiry in version.expiries
            }

    def _field(self, place: Place, name: bytes, value: bytes) -> Change:
        """A field that expires is a row of its own."""
        return Change(self.store, place[1], "key", "", None, as_json(_fields({name: value})), True, place[0])

    def _report_lifetime(self, place: Place, old: _Version | None, new: _Version | None) -> None:
        """A key that gains or loses its expiry is reported with its value instead."""
        if not (old and new) or place in self.of_libraries:
            return
        of_fields = dict(new.expiries)
        moves = (old.expiry, new.expiry), *((expiry, of_fields.get(name)) for name, expiry in old.expiries)
        for was, becomes in moves:
            if was and becomes and was > self.time and abs(becomes - was) >= _RENEWAL:
                before, after = (as_json({LIFETIME: expiry / 1000}) for expiry in (was, becomes))
                self.unread.append(
                    Change(self.store, place[1], "key", LIFETIME, before, after, True, place[0])
                )
                return

    def _key(self, place: Place, kind: bytes, value: Any) -> Key:
        if kind == b"stream":
            value = functools.partial(self._server(place[0]).xrange, place[1].encode("latin-1"))
        return Key(place[1], kind.decode(), value)

    def _changes(self, place: Place, version: _Version, value: Any) -> list[Change]:
        records, kind, expires = self.libraries[place[0]], version.kind, version.expiry is not None
        if records.in_use and (jobs := records.jobs_in(key := self._key(place, kind, value))) is not None:
            if place not in self.of_libraries:  # it may be older than the proof that it is a library's
                self.copies.pop(place, None)
            self.of_libraries[place] = key
            # Libraries drop old results, so no load may count them.
            return [
                Change(self.store, job.name, job.state, "", None, "{}", job.state == RESULT, place[0])
                for job in jobs
            ]
        self.of_libraries.pop(place, None)
        fields = []
        if expiring := dict(version.expiries):
            fields = [self._field(place, name, value[name]) for name in expiring]
            value = {name: one for name, one in value.items() if name not in expiring}
            if not value:
                return fields
        return fields + [
            Change(self.store, place[1], unit, name, None, as_json(data), expires, place[0])
            for unit, name, data in self._rows(place[0], place[1].encode("latin-1"), kind, value)
        ]

    def _digest(self, place: Place, kind: bytes, value: Any) -> bytes:
        if kind == b"hash":
            value = sorted(value.items())
        elif kind == b"set":
            value = sorted(value)
        elif kind == b"stream":  # a consumer that only polls changes the dump
            about = self._server(place[0]).xinfo_stream(place[1].encode("latin-1"))
            groups = [(one["name"], one["last-delivered-id"], one["pending"]) for one in value]
            value = groups, about["length"], about["last-generated-id"], about.get("last-entry")
        return hashlib.sha256(repr(value).encode()).digest()

    def record(self, place: Place, counts: Counter[Any]) -> None:
        """The history holds whole keys instead of their entries."""

    def _set_version(self, place: Place, version: _Version | None) -> None:
        if old := self.versions.pop(place, None):
            self.history.record({Item("row", place, old): -1})
        if version:
            self.history.record({Item("row", place, version): 1})
            self.versions[place] = version

    def mark(self) -> Position:
        return Position(self.history.mark(), self.time)

    async def rewind(self, position: Position) -> None:
        wanted = {place: next(counts.elements(), None) for place, counts in self.plan(position)[0].items()}
        if self.may_instrument and (wanted or self.deadlines or self.field_deadlines):
            await asyncio.to_thread(self._restore, wanted, position.time)
        self.history.branch_from(position.state)

    def _restore(self, wanted: dict[Place, _Version | None], then: int) -> None:
        """Each database is written and read back in one transaction, before a waiting worker can act."""
        now = time.monotonic()
        self.time, self.lag = then, _milliseconds(self._server("0").time()) - then
        expiring = {
            place: self.versions.get(place) for place in self.deadlines | self.field_deadlines
        } | wanted
        for number in sorted({number for number, _ in expiring}):
            batch, read_at = self._server(number).pipeline(), {}
            for place, version in (one for one in expiring.items() if one[0][0] == number):
                key = place[1].encode("latin-1")
                self.deadlines.pop(place, None)
                if place in wanted:
                    if version:
                        _ask_to_restore(batch, key, version)
                        _ask_value(batch, key, version.kind)
                    else:
                        batch.delete(key)
                    read_at[place] = len(batch) - 1
                for name, expiry in version.expiries if version else ():
                    batch.execute_command("HPEXPIREAT", key, expiry + self.lag, "FIELDS", 1, name)
                self._note_field_deadlines(place, version, now)
                if version and version.expiry is not None:
                    batch.pexpireat(key, version.expiry + self.lag)
                    self.deadlines[place] = now + (version.expiry - then - 1) / 1000
            answers = batch.execute()
            for place, at in read_at.items():
                self._take_restored(place, wanted[place], answers[at])

    def _take_restored(self, place: Place, version: _Version | None, value: Any) -> None:
        self._set_version(place, version)
        self.copies.pop(place, None)
        self.of_libraries.pop(place, None)
        if version:
            self.copies[place] = Counter(self._changes(place, version, value))
            is_read_whole = version.kind in _COMMANDS and version.kind != b"stream"
            if is_read_whole and self._digest(place, version.kind, value) != version.digest:
                raise Conflict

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


def _ask_value(batch: Any, key: bytes, kind: bytes) -> None:
    command, *arguments = _COMMANDS.get(kind, ("DUMP",))
    batch.execute_command(command, key, *arguments)


def _ask_to_restore(batch: Any, key: bytes, version: _Version) -> None:
    if version.fields:
        batch.delete(key).hset(key, mapping=version.fields)
    else:
        batch.restore(key, 0, version.dump, replace=True)


def _milliseconds(clock: tuple[int, int]) -> int:
    return clock[0] * 1000 + clock[1] // 1000


def _is_same(old: _Version | None, new: _Version | None) -> bool:
    if old and new and old.expiry is not None and new.expiry is not None:
        return dataclasses.replace(old, expiry=new.expiry) == new and abs(old.expiry - new.expiry) <= _JITTER
    return old == new


def _fields(fields: dict[bytes, bytes]) -> dict[str, object]:
    return {name.decode("latin-1"): _decoded(value) for name, value in sorted(fields.items())}


def _decoded(value: bytes) -> object:
    with contextlib.suppress(ValueError, RecursionError):
        return msgspec.json.decode(value)
    with contextlib.suppress(ValueError, TypeError, RecursionError):
        if value[:1] >= b"\x80":
            return msgspec.to_builtins(msgspec.msgpack.decode(value), str_keys=True)
    return value.decode("latin-1")
