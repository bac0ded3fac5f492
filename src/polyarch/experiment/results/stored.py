"""Stored files: the version of each format, and how files of earlier versions are read.

A file states its format in the field ``polyarch``, such as ``record 2``.  One without that field is of
version 1.  A change that an older file would not fit raises the version here, and adds a migration and a
sample in ``tests/releases/stored``.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

import msgspec

from polyarch.core import limits

T = TypeVar("T")

Document = dict[str, Any]


class _Marked(msgspec.Struct):
    polyarch: Any = None


class Format(NamedTuple):
    """A kind of file that Polyarch writes and reads."""

    name: str
    limit: limits.Limit
    migrations: tuple[Callable[[Document], None], ...] = ()
    """Each changes a document of one version into one of the next, beginning with version 1."""

    @property
    def mark(self) -> str:
        """The value of the field ``polyarch`` in the files that this release writes."""
        return f"{self.name} {len(self.migrations) + 1}"

    def decode(self, data: bytes | str, of: type[T], where: object) -> T:
        """The content of a file that is within its limits.  ``ValueError`` if it is of a newer version or of
        another format, ``msgspec.DecodeError`` if it is damaged."""
        migrations = self.migrations[self._version(data, where) - 1 :]
        if migrations:
            document = msgspec.json.decode(data)
            try:
                for migrate in migrations:
                    migrate(document)
            except AttributeError, KeyError, TypeError:
                document = msgspec.json.decode(data)  # it has another form: decoding says where
            else:
                document["polyarch"] = self.mark
            data = msgspec.json.encode(document)
        return msgspec.json.decode(data, type=of)

    def _version(self, data: bytes | str, where: object) -> int:
        mark = msgspec.json.decode(data, type=_Marked).polyarch
        if mark is None:
            return 1
        name, _, version = str(mark).rpartition(" ")
        if name != self.name or not version.isdecimal() or not int(version):
            known = [one.limit.what for one in FORMATS if one.name == name and one is not self]
            what = known[0] if known else f"of the unknown format {str(mark)[:40]!r}"
            raise ValueError(f"{where} is not {self.limit.what}: it is {what}")
        if int(version) > len(self.migrations) + 1:
            raise ValueError(
                f"{where} has the format {mark!r}, which is newer than this release's {self.mark!r}: "
                "upgrade Polyarch"
            )
        return int(version)


def _measured(value: Any) -> Iterator[Document]:
    """The runs and the points of a scaling that have latencies, anywhere in a document."""
    if isinstance(value, dict) and isinstance(value.get("latency_ms"), dict):
        yield value
    elif isinstance(value, dict | list):
        for part in value.values() if isinstance(value, dict) else value:
            yield from _measured(part)


def _count_latencies(document: Document) -> None:
    """The first release did not say how many operations a latency stands for.  For a whole run these were
    the successful ones; elsewhere the number is unknown, which 0 stands for."""
    for run in _measured(document):
        run["latency_ms"].setdefault("count", run.get("operations", {}).get("ok", 0))
        for latency in (run.get("latency_by_operation_ms") or {}).values():
            latency.setdefault("count", 0)


def _unchanged(document: Document) -> None:
    """The next version only allows more."""


RECORD = Format("record", limits.RECORD, (_count_latencies,))
DIAGNOSIS = RECORD._replace(migrations=(*RECORD.migrations, _unchanged, _unchanged))
"""Version 3 has findings of the kind ``race``, and version 4 has the verdict ``if``."""
PROFILE = Format("profile", limits.PROFILE)
RECORDING = Format("recording", limits.RECORDING)
SCHEDULE = Format("check", limits.SCHEDULE, (_unchanged,))
"""Version 2 names the classes of the catalogue by their names."""
STORE_CHECK = Format("store check", limits.SCHEDULE)
SYSTEM_CHECK = Format("system check", limits.SCHEDULE)
"""The failing schedules of real stores, and of applications."""

FINDING = Format("finding", limits.SCHEDULE._replace(what="a saved finding"), (_unchanged, _unchanged))
"""Version 2 has messages among the steps of its journey, and version 3 may have a scenario."""
FORMATS = RECORD, PROFILE, RECORDING, SCHEDULE, FINDING


def cached_finding(name: str) -> Path:
    """The file of a finding that is kept outside its project."""
    cache = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    return Path(cache, "polyarch", "findings", f"{name}.json")


def is_name_of_a_finding(given: str | Path) -> bool:
    """Whether it looks like ``stuck-db-3fa2c1``, and no file has that name."""
    return bool(re.fullmatch(r"[a-z][a-z-]*-[0-9a-f]{6}", str(given))) and not os.path.exists(given)
