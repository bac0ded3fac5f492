"""A web server's log as a workload: which objects were requested, and when.

It reads the formats of ``core/log_lines.py``, such as the Common Log Format that Apache and nginx write, and
CSV with the columns second, method, path, status and bytes.
"""

from __future__ import annotations

import csv
import re
from calendar import timegm
from collections.abc import Iterator
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from polyarch.core.log_lines import FORMATS, logged

COLUMNS = ("second", "method", "path", "status", "bytes")
_LINE = re.compile(
    r'\S+ \S+ .*?\[(\d\d)/(\w{3})/(\d{4}):(\d\d):(\d\d):(\d\d) ([+-]\d\d)(\d\d)\] "(.*?)" (\d{3}) (\d+|-)'
)
_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
_TARGET = re.compile(r"/[!-~]*")


class Requested(NamedTuple):
    """A request that was answered with an object, or with "not modified"."""

    seconds: float
    """Seconds since the first line of the log."""
    path: str
    size: int
    """Size of the response in bytes; 0 if the client had a copy."""


def requests(path: Path) -> Iterator[Requested]:
    """The requests of a log, in order: GET with status 200 or 304.  ``ValueError`` with the number of a line
    that cannot be read."""
    with path.open(encoding="latin-1", newline="") as file:
        first = file.readline()
        if not first.strip():
            raise ValueError(f"{path} is empty")
        names = [name.strip().lower() for name in first.split(",")]
        if _LINE.match(first):
            lines = _common(path, chain([first], file))
        elif set(COLUMNS) <= set(names):
            lines = _columns(path, csv.DictReader(file, names))
        elif logged(first):
            entries = filter(None, map(logged, chain([first], file)))  # such logs hold other messages too
            lines = ((one.seconds, one.method, one.target, one.status, one.size) for one in entries)
        else:
            wanted = f"{FORMATS}, or the columns {', '.join(COLUMNS)}"
            raise ValueError(f"{path}, line 1: this is not {wanted}")
        begin: float | None = None
        latest = 0.0
        for seconds, method, target, status, size in lines:
            begin = seconds if begin is None else begin
            latest = max(latest, seconds - begin)  # servers write a line after the response
            if method == "GET" and status in (200, 304) and _TARGET.fullmatch(target):
                yield Requested(latest, target, size if status == 200 else 0)


_Line = tuple[float, str, str, int, int]


def _columns(path: Path, rows: csv.DictReader[str]) -> Iterator[_Line]:
    for row in rows:
        try:
            size = int(row["bytes"] or 0)
            yield float(row["second"]), row["method"], row["path"], int(row["status"]), size
        except (TypeError, ValueError) as error:
            raise ValueError(f"{path}, line {rows.line_num + 1}: {error}") from None


def _common(path: Path, lines: Iterator[str]) -> Iterator[_Line]:
    for number, line in enumerate(lines, 1):
        found = _LINE.match(line)
        if found is None or found[2] not in _MONTHS:
            if line.strip():
                raise ValueError(f"{path}, line {number}: not the Common Log Format: {line.strip()[:60]!r}")
            continue
        day, month, year, hour, minute, second, ahead, minutes, request, status, size = found.groups()
        date = int(year), _MONTHS.index(month) + 1, int(day), int(hour), int(minute), int(second)
        zone = 3600 * int(ahead) + 60 * int(minutes) * (-1 if ahead[0] == "-" else 1)
        method, _, target = request.partition(" ")
        sent = 0 if size == "-" else int(size)
        yield timegm(date) - zone, method, target.partition(" ")[0], int(status), sent
