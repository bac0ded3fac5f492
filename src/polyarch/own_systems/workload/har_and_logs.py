"""Requests from recordings: a browser's HAR file, or a server's access log."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from itertools import groupby
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlencode, urlsplit

import msgspec

from polyarch.core.http import Request
from polyarch.own_systems.description import Note
from polyarch.own_systems.workload.templates import Template

__all__ = ["arrivals", "from_har", "from_log", "is_log"]

_LINE = re.compile(r'\[(?P<time>[^\]]+)\] "(?P<method>[A-Z]+) (?P<target>\S+)[^"]*" (?P<status>\d{3})')
"""The common and the combined log format."""
_VARIABLE = re.compile(
    r"(?<=[/=,])(?:(?P<number>\d{1,15})|"
    r"(?P<id>[0-9a-f]{8}-[0-9a-f-]{27}|[0-9a-f]{24,64}))(?=[/?&,.]|$)"
)
_WITH_BODY = ("POST", "PUT", "PATCH")
_MOST_SHAPES = 40
_MOST_IDS = 20
_KEPT = ("accept", "authorization", "content-type")
"""Headers that are relevant to a service, in addition to those that begin with ``x-``."""


class _Entry(NamedTuple):
    time: float
    method: str
    target: str
    status: int


def from_har(document: dict[str, Any], notes: list[Note]) -> list[Template]:
    """The requests of a recording, unchanged.  The host of the first request is taken as the system's own."""
    seen: dict[str, tuple[Template, int]] = {}
    others: Counter[str] = Counter()
    cookies = False
    host = ""
    for entry in document["log"]["entries"]:
        request = entry["request"]
        url = urlsplit(request["url"])
        host = host or url.netloc
        if url.netloc != host:
            others[url.netloc or url.scheme] += 1
            continue
        headers = {
            str(header["name"]).lower(): str(header["value"]) for header in request.get("headers") or ()
        }
        cookies = cookies or "cookie" in headers
        posted = request.get("postData") or {}
        parameters = [(p["name"], p.get("value", "")) for p in posted.get("params") or ()]
        made = Template(
            method=request["method"],
            target=(url.path or "/") + (f"?{url.query}" if url.query else ""),
            body=posted.get("text") or urlencode(parameters),
            headers={k: v for k, v in headers.items() if k in _KEPT or k.startswith("x-")},
            is_literal=True,
        )
        seen[str(made)] = made, seen.get(str(made), (made, 0))[1] + 1
    for other, count in others.most_common():
        notes.append(Note(0, f"{count} requests to {other} are left out: they did not go to {host}"))
    if cookies:
        notes.append(Note(0, "cookies are left out: their sessions are over"))
    total = sum(count for _, count in seen.values())
    return [msgspec.structs.replace(made, weight=count / total) for made, count in seen.values()]


def from_log(lines: Sequence[str], notes: list[Note]) -> list[Template]:
    """The most frequent kinds of requests with their shares.  Numbers in them are replaced by the observed
    range."""
    shapes: Counter[tuple[str, str]] = Counter()
    seen: dict[tuple[str, str, int], list[str]] = {}
    failed = 0
    for entry in _entries(lines, notes):
        if entry.status >= 400:
            failed += 1
            continue
        shape = entry.method, _VARIABLE.sub("\0", entry.target)
        shapes[shape] += 1
        for index, found in enumerate(_VARIABLE.finditer(entry.target)):
            values = seen.setdefault((*shape, index), [])
            if found["number"]:
                values[:] = [str(f(map(int, [found[0], *values]))) for f in (min, max)]
            elif found[0] not in values and len(values) < _MOST_IDS:
                values.append(found[0])
    if failed:
        notes.append(Note(0, f"{failed} requests that had failed (status 400 and above) are left out"))
    if len(shapes) > _MOST_SHAPES:
        rare = sum(count for _, count in shapes.most_common()[_MOST_SHAPES:])
        notes.append(Note(0, f"{rare} requests of {len(shapes) - _MOST_SHAPES} rare kinds are left out"))
    common = shapes.most_common(_MOST_SHAPES)
    total = sum(count for _, count in common)
    made = []
    for (method, pattern), count in common:
        first, *rest = pattern.split("\0")
        others = (_placeholder(seen[method, pattern, index]) + text for index, text in enumerate(rest))
        target = first + "".join(others)
        made.append(Template(method=method, target=target, weight=count / total))
    return made


def _placeholder(values: list[str]) -> str:
    if len(set(values)) == 1:
        return values[0]
    is_range = all(value.isdigit() and len(value) <= 15 for value in values)
    return f"{{{values[0]}-{values[1]}}}" if is_range else "{" + ",".join(values) + "}"


def is_log(lines: Sequence[str]) -> bool:
    """Whether these are lines of an access log."""
    return any(_read(line) for line in lines[:20])


def arrivals(path: str | Path, notes: list[Note] | None = None) -> Iterator[tuple[float, Request]]:
    """The requests of an access log with their times, in seconds since the first one.  Most logs have a
    resolution of one second: requests of the same second are spread over it.  ``notes`` is complete after the
    last request."""
    first = None
    last = 0.0
    with Path(path).open(encoding="utf-8", errors="replace") as lines:
        for time, group in groupby(_entries(lines, [] if notes is None else notes), lambda entry: entry.time):
            first = time if first is None else first
            together = list(group)
            spread = 0.0 if time % 1 else 1 / len(together)
            for index, entry in enumerate(together):
                last = max(last, time - first + index * spread)  # a log is sorted by the times of the answers
                yield last, Request(entry.method, entry.target)


def _entries(lines: Iterable[str], notes: list[Note]) -> Iterator[_Entry]:
    """The entries that can be sent again."""
    without_body = unread = 0
    for line in lines:
        entry = _read(line)
        if entry is None:
            unread += bool(line.strip())
        elif entry.method in _WITH_BODY:
            without_body += 1
        elif entry.target.startswith("/"):
            yield entry
    if without_body:
        what = f"{without_body} requests with a body (POST, PUT, PATCH)"
        notes.append(Note(0, f"{what} are left out: a log does not tell the body"))
    if unread:
        notes.append(Note(0, f"{unread} lines are left out: they are no requests"))


def _read(line: str) -> _Entry | None:
    """Parse a line of nginx, Apache, Caddy or Traefik."""
    if found := _LINE.search(line):
        return _Entry(_seconds(found["time"]), found["method"], found["target"], int(found["status"]))
    start = line.find("{")
    if start < 0:
        return None
    try:
        told = json.loads(line[start:])
    except ValueError:
        return None
    request = told.get("request")
    fields = {**told, **request} if isinstance(request, dict) else told
    method = _first(fields, "method", "request_method", "RequestMethod")
    target = _first(fields, "uri", "request_uri", "RequestPath", "path", "url")
    if isinstance(request, str) and request.count(" ") >= 1:  # nginx: "GET / HTTP/1.1"
        method, target = request.split()[:2]
    time = _first(
        fields, "ts", "msec", "time_iso8601", "StartUTC", "time_local", "time", "timestamp", "@timestamp"
    )
    status = _first(fields, "status", "DownstreamStatus", "OriginStatus") or 200
    if not method or not target or time is None:
        return None
    return _Entry(_seconds(time), str(method), str(target), int(status))


def _first(fields: dict[str, Any], *names: str) -> Any:
    return next((fields[name] for name in names if fields.get(name) is not None), None)


def _seconds(time: Any) -> float:
    """Seconds since 1970; 0 if the value is not a time."""
    if isinstance(time, (int, float)):
        return float(time)
    for read in (
        float,
        lambda text: datetime.strptime(text, "%d/%b/%Y:%H:%M:%S %z").timestamp(),
        lambda text: datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp(),
    ):
        try:
            return read(str(time))
        except ValueError:
            continue
    return 0.0
