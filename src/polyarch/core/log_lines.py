"""A line of a web server's access log, in any of the formats that Polyarch reads."""

from __future__ import annotations

import functools
import json
import math
import re
from calendar import timegm
from typing import Any, NamedTuple

FORMATS = "the Common Log Format, that of AWS load balancers, or JSON lines (nginx, Caddy, Traefik)"
ASSUMED = {
    "status": 'taken as successful, because no known field holds the status: call it "status"',
    "size": 'taken as 0 bytes, because no known field holds the size: call it "bytes"',
}
"""For the user, by what a line lacks."""

_REQUEST = r'"(?P<method>[A-Z]{1,20}) (?P<target>\S++)[^"]*+"'
_COMMON = re.compile(rf"\[(?P<time>[^\]]{{1,64}})\] {_REQUEST} (?P<status>\d{{3}})(?: (?P<size>\d{{1,15}}))?")
_BALANCER = re.compile(
    rf"(?:\w+ )?(?P<time>\d{{4}}-\S+Z)(?: \S++){{6}} (?P<status>\d{{3}}) "
    rf"\S+ \d+ (?P<size>\d{{1,15}}) {_REQUEST}"
)
_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
_TIME = re.compile(
    r"(?:(\d{4})-(\d\d)-(\d\d)[T ]|(\d\d)/(\w{3})/(\d{4})[: ])(\d\d):(\d\d):(\d\d(?:\.\d+)?)"
    r" ?(?:Z|([+-])(\d\d):?(\d\d)?)?"
)
"""ISO 8601, or the form of the Common Log Format, in which Python's servers put a space before the hour."""
_HOST = re.compile(r"^https?://[^/?]*/?")
_ESCAPE = re.compile(r'\\(?:x([0-9A-Fa-f]{2})|(["\\]))')
"""How nginx and Apache log quotes, backslashes and bytes beyond ASCII."""
_FIELDS = {
    "time": "ts msec timeiso8601 startutc timelocal time timestamp starttime edgestarttimestamp date",
    "method": "method requestmethod httpmethod clientrequestmethod verb",
    "target": "requesturi uri requestpath clientrequesturi urloriginal requesturl path url",
    "status": "status downstreamstatus originstatus statuscode responsestatus responsecode httpstatus "
    "edgeresponsestatus response",
    "size": "size bodybytessent bytessent downstreamcontentsize responsesize responsebytes responsebodybytes "
    "edgeresponsebytes bodybytes bytes",
}
"""The names of fields in JSON, in lower case without punctuation.  nginx's ``uri`` lacks the query."""
_NESTED = ("request", "req", "response", "res", "http", "httprequest", "url", "body")


class Logged(NamedTuple):
    """A request, and its answer."""

    time: str
    """As it is written."""
    method: str
    target: str
    status: int
    size: int
    """Bytes of the answer; 0 if unknown."""
    lacks: tuple[str, ...] = ()
    """``status`` and ``size``, if no known field holds them.  The status is then 200."""

    @property
    def has_time(self) -> bool:
        """Whether its time can be read."""
        return _seconds(self.time) is not None

    @property
    def seconds(self) -> float:
        """Its time in seconds since 1970; 0 if that cannot be read."""
        return _seconds(self.time) or 0.0


def logged(line: str) -> Logged | None:
    """The request in a line; None if it holds none."""
    found = _BALANCER.match(line) or _COMMON.search(line[:20_000])
    if found is None:
        return _of_json(line[start:]) if (start := line.find("{")) >= 0 else None
    target = _ESCAPE.sub(lambda m: f"%{m[1] or format(ord(m[2]), 'X')}", without_host(found["target"]))
    return Logged(found["time"], found["method"], target, int(found["status"]), int(found["size"] or 0))


def without_host(target: str) -> str:
    """The path and query of a URL, as proxies log it."""
    return _HOST.sub("/", target)


def _of_json(text: str) -> Logged | None:
    try:
        told = json.loads(text)
    except ValueError, RecursionError:
        return None
    fields = _flattened(told)
    method, target, time = (_first(fields, name) for name in ("method", "target", "time"))
    if len(words := fields.get("request", "").split()) > 1:  # nginx: "GET / HTTP/1.1"
        method, target = words[:2]
    target = target or "".join(words)
    if not (re.fullmatch("[A-Z]+", method) and target and time):
        return None
    status, size = (
        _first(fields, "status", r"[0-9]{1,3}(\.0)?"),
        _first(fields, "size", r"[0-9]{1,15}(\.0)?|-"),
    )
    lacks = ("status",) * (not status) + ("size",) * (not size)
    return Logged(
        time, method, without_host(target), int(float(status or 200)), int(float(size.strip("-") or 0)), lacks
    )


def _flattened(told: dict[str, Any], depth: int = 3) -> dict[str, str]:
    """The plain values by their names.  Those of an inner object also have its name in front."""
    fields: dict[str, str] = {}
    for key, value in told.items():
        name = _plain_name(key[:40])
        if isinstance(value, str | int | float):
            fields[name] = str(value)
        elif depth and name in _NESTED and isinstance(value, dict):
            for inner, text in _flattened(value, depth - 1).items():
                fields.setdefault(name + inner, text)
                if not (name.startswith("req") and inner.endswith(("size", "bytes"))):  # not the answer's
                    fields.setdefault(inner, text)
    return fields


@functools.lru_cache(maxsize=1000)
def _plain_name(name: str) -> str:
    return re.sub(r"\W|_", "", name).lower()


def _first(fields: dict[str, str], what: str, form: str = ".+") -> str:
    values = (fields[name] for name in _FIELDS[what].split() if name in fields)
    return next((value for value in values if re.fullmatch(form, value)), "")


@functools.lru_cache(maxsize=64)
def _seconds(time: str) -> float | None:
    found = _TIME.fullmatch(time)
    try:
        if found is None:
            seconds = float(time)
            while 1e11 < seconds < 1e20:  # milliseconds, microseconds or nanoseconds
                seconds /= 1000
            return seconds if math.isfinite(seconds) else None
        date = found.group(1, 2, 3) if found[1] else (found[6], _MONTHS.index(found[5]) + 1, found[4])
        whole = timegm((*map(int, date), int(found[7]), int(found[8]), 0))
    except ValueError:
        return None
    zone = 3600 * int(found[11] or 0) + 60 * int(found[12] or 0)
    return whole + float(found[9]) + (zone if found[10] == "-" else -zone)
