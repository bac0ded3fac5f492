"""What a feed needs to know about a job library."""

from __future__ import annotations

import contextlib
from typing import Any, NamedTuple

import msgspec

from polyarch.runtimes.links.protocols.names import without_values

LONG_AGO = 1
"""A time in seconds since 1970.  Some libraries leave out 0."""


class Key(NamedTuple):
    """A key of Redis, with its value as the client library returns it."""

    name: str
    kind: str
    value: Any
    """For a stream: a function that reads its entries."""

    @property
    def members(self) -> list[bytes]:
        """Those of a list, a set or a sorted set."""
        if self.kind == "zset":
            return [*self.value[::2]]
        return [*self.value] if self.kind in ("list", "set") else []

    def has_fields(self, *names: bytes) -> bool:
        """Whether it is a hash with all of these."""
        return self.kind == "hash" and all(name in self.value for name in names)


class Job(NamedTuple):
    """A job that a record tells of."""

    state: str
    """``WAITING``, ``FAILED`` or ``RESULT``."""
    name: str
    """That of the job if the record has it, or else that of its queue."""


class Library:
    """A name alone proves nothing: a library must first have left a record that nobody else would write."""

    def prefix_of(self, key: Key) -> str | None:
        """What the names of its keys begin with, if this key shows that the library is in use."""
        raise NotImplementedError

    def jobs_in(self, key: Key) -> list[Job] | None:
        """None if the key is not the library's.  Its name is without the prefix."""
        raise NotImplementedError

    def age(self, server: Any, prefix: str, key: Key) -> None:
        """Make the jobs that a worker holds in this record look abandoned."""


def document(text: object) -> Any:
    """Its JSON, or None."""
    with contextlib.suppress(ValueError, RecursionError):
        if isinstance(text, bytes):
            return msgspec.json.decode(text)
    return None


def named(state: str, name: object) -> Job:
    """A name may hold ids."""
    return Job(state, without_values(name.decode("latin-1") if isinstance(name, bytes) else str(name)))


def raw(name: str) -> bytes:
    """The name of a key as the server has it."""
    return name.encode("latin-1")
