"""A web server's log as a workload: which objects were requested, and when.

It reads the formats of ``core/log_lines.py``, such as the Common Log Format that Apache and nginx write, and
tables (``core/text_files.py``) with the columns second, method, path, status and bytes.
"""

from __future__ import annotations

import contextlib
import functools
import re
from collections import Counter
from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

from polyarch.core.log_lines import ASSUMED, FORMATS, logged, without_host
from polyarch.core.text_files import NoHeader, Table, text_lines, typed_number

COLUMNS = ("second", "method", "path", "status", "bytes")
_NAMES = {name: (name,) for name in COLUMNS} | {"second": ("second", "seconds")}
_FIRST = 1000  # lines, one of which must hold a request
_LATE = 60  # seconds
_COMMON = re.compile(r'[^\s{]\S*+ \S++ [^\[]*+\[[^\] ]++ [+-]\d{4}\] ".*?" \d{3} ')
"""A line of the Common Log Format, also about a client that sent no valid request."""
_VISIBLE = "".join(map(chr, range(33, 127)))
_GROUPED = re.compile(r"[1-9]\d{0,2}(?:[.,'\u2019]\d{3})+")
_MISSING = ("", "-", "na", "n/a", "nan", "null", "none")


class Requested(NamedTuple):
    """A request that was answered with an object, or with "not modified"."""

    seconds: float
    """Seconds since the first line of the log."""
    path: str
    size: int
    """Size of the response in bytes; 0 if the client had a copy."""


def requests(path: Path, remarks: Counter[str] | None = None) -> Iterator[Requested]:
    """The requests of a log, in order: GET with status 200 or 304.  ``ValueError`` with the number of a line
    that cannot be read.  ``remarks`` counts the lines that are left out or incomplete, by reason."""
    remarks = Counter() if remarks is None else remarks
    begin: float | None = None
    latest = 0.0
    for seconds, method, target, status, size in _entries(path, remarks):
        begin = seconds if begin is None else begin
        latest = max(latest, seconds - begin)  # servers write a line after the response
        if method != "GET" or status not in (200, 304):
            remarks["left out, because only a GET with status 200 or 304 is replayed"] += 1
        elif not target.startswith("/"):
            remarks["left out, because the path does not begin with /"] += 1
        else:
            if latest - (seconds - begin) > _LATE:
                remarks[f"replayed late, because the line is more than {_LATE} s out of order"] += 1
            yield Requested(latest, quote(target, _VISIBLE, errors="replace"), size if status == 200 else 0)


_Entry = tuple[float, str, str, int, int]


def _entries(path: Path, remarks: Counter[str]) -> Iterator[_Entry]:
    try:
        return _of_table(Table(path, _NAMES))
    except NoHeader as error:
        if any(map(logged, islice(text_lines(path), _FIRST))):
            return _of_log(path, remarks)
        if error.found > 1:
            raise
    raise ValueError(f"{path}, line 1: this is not {FORMATS}, or the columns {', '.join(COLUMNS)}")


def _of_table(table: Table) -> Iterator[_Entry]:
    comma = table.decimal_comma
    for line, fields in table:
        second, method, target, status, size = map(str.strip, fields)
        try:
            at, code = _number("second", second, comma, whole=False), _number("status", status, comma)
            sent = 0 if size.lower() in _MISSING else _number("bytes", size, comma)
        except ValueError as error:
            raise table.error(line, error) from None
        yield at, method.upper(), without_host(target), int(code), int(sent)


@functools.lru_cache(10_000)
def _number(name: str, text: str, comma: bool, *, whole: bool = True) -> float:
    digits = re.sub(r"\D", "", text) if name == "bytes" and _GROUPED.fullmatch(text) else text
    with contextlib.suppress(ArithmeticError):
        found = typed_number(digits, comma)
        if abs(found) < 10**15 and (not whole or found == abs(int(found))):
            return float(found)
    raise ValueError(f"{name} {text[:40]!r}: a {'whole ' * whole}number such as 200 is needed")


def _of_log(path: Path, remarks: Counter[str]) -> Iterator[_Entry]:
    only_requests = None
    """A log that begins in the Common Log Format holds nothing else; others have a server's messages too."""
    for number, line in enumerate(text_lines(path), 1):
        if not line.strip() or line.startswith("#"):
            continue
        entry = logged(line)
        if only_requests is None:
            only_requests = entry is not None and _COMMON.match(line) is not None
        if entry is not None:
            if not entry.has_time:
                wanted = "ISO 8601, the Common Log Format's, or seconds since 1970"
                raise ValueError(f"{path}, line {number}: the time {entry.time[:40]!r} is not {wanted}")
            for name in entry.lacks:
                remarks[ASSUMED[name]] += 1
            yield entry.seconds, entry.method, entry.target, entry.status, entry.size
        elif only_requests and not _COMMON.match(line):
            raise ValueError(f"{path}, line {number}: not the Common Log Format: {line.strip()[:60]!r}")
        else:
            remarks["left out, because the line holds no request"] += 1
