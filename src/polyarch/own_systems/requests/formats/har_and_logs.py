"""Requests from recordings: a browser's HAR file, or a server's access log."""

from __future__ import annotations

import base64
import contextlib
import functools
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, groupby, islice
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode, urljoin, urlsplit

import msgspec

from polyarch.core.http import Request
from polyarch.core.limits import LOG
from polyarch.core.log_lines import ASSUMED, Logged, logged
from polyarch.core.printable import printable
from polyarch.core.text_files import text_lines
from polyarch.own_systems.description.model import Note
from polyarch.own_systems.requests.formats.curl import HEADER_NAME
from polyarch.own_systems.requests.templates import Template
from polyarch.runtimes.hints import say

_VARIABLE = re.compile(r"(?<=[/=,])([0-9]{1,15}|[0-9a-f]{8}-[0-9a-f-]{27}|[0-9a-f]{24,64})(?=[/?&,.]|$)")
_WITH_BODY = ("POST", "PUT", "PATCH")
_MOST_SHAPES = 40
_MOST_KEPT = 50_000
"""Different requests of a log that are in memory at a time."""
_MOST_VALUES, _MOST_TARGETS = 20, 5
"""How many requests stand for a kind: if one part of it varies, and if several do."""
OF_THE_BROWSER = re.compile(
    r"(:|sec-|proxy-|if-none-|if-modified-).*|host|cookie|origin|referer|connection|keep-alive|upgrade.*|te|expect"
    r"|content-length|(accept|content|transfer)-encoding|priority|pragma|cache-control|dnt"
)
"""Headers that concern the browser's connection, its cache or the address at which it saw the system."""
_IN_TARGETS = "!\"$%&'()*+,/:;<=>?@[\\]^`{|}"


def from_har(document: dict[str, Any], notes: list[Note]) -> list[Template]:
    """The requests of a recording, unchanged.  ``own_entries`` says which are the system's."""
    seen: dict[str, Template] = {}
    counts, left_out = Counter[str](), Counter[tuple[str, str]]()
    given = document["log"].get("entries")
    given = given if isinstance(given, list) else []
    entries, host = own_entries(given)
    for number, entry in enumerate(entries, 1 + len(given) - len(entries)):
        try:
            request = entry["request"]
            url = urlsplit(request["url"])
            if url.scheme not in ("http", "https"):
                left_out["", f"they are not HTTP ({url.scheme}:)"] += 1
            elif url.netloc != host:
                left_out[
                    f" to {url.netloc.rpartition('@')[2]}", f"they did not go to {host.rpartition('@')[2]}"
                ] += 1
            elif (made := _recorded(request, url.path or "/", url.query)) is None:
                left_out["", "their bodies are binary, or were not recorded"] += 1
            elif not all(map(HEADER_NAME.fullmatch, made.headers)):
                left_out["", "HTTP does not allow the name of one of their headers"] += 1
            else:
                seen[str(made)] = made
                counts[str(made)] += 1
        except AttributeError, KeyError, TypeError, ValueError:
            raise ValueError(
                f"entry {number} of the recording is not a request with a method and a URL"
            ) from None
    notes += [
        Note(0, f"{n} requests{which} are left out: {why}") for (which, why), n in left_out.most_common()
    ]
    total = counts.total()
    return [msgspec.structs.replace(made, weight=counts[key] / total) for key, made in seen.items()]


def own_entries(entries: list[Any]) -> tuple[list[Any], str]:
    """The entries of a recording after its first redirects to another scheme or host, which production's edge
    has made; and the host of the first of them, which is taken as the system's own."""
    first = 0
    for at, entry in enumerate(entries):
        with contextlib.suppress(AttributeError, KeyError, TypeError, ValueError):  # from_har names the entry
            url, response = urlsplit(entry["request"]["url"]), entry.get("response") or {}
            if url.scheme not in ("http", "https"):
                continue
            if response.get("status") in (301, 302, 303, 307, 308) and at + 1 < len(entries):
                to = urlsplit(
                    urljoin(url.geturl(), response.get("redirectURL") or entries[at + 1]["request"]["url"])
                )
                # A visit that returns was only sent elsewhere to log in.
                if to[:2] != url[:2] and (
                    to.hostname == url.hostname
                    or all(
                        urlsplit(one["request"]["url"])[:2] != url[:2] for one in entries[at + 1 : at + 1000]
                    )
                ):
                    first = at + 1
                    continue
            return entries[first:], url.netloc
    return entries[first:], ""


def _recorded(request: dict[str, Any], path: str, query: str) -> Template | None:
    """None if its body cannot be sent again."""
    pairs = ((str(one["name"]).lower(), str(one["value"])) for one in request.get("headers") or ())
    headers = {k: v for k, v in pairs if not OF_THE_BROWSER.fullmatch(k) and f"{k}{v}".isprintable()}
    posted = request.get("postData") or {}
    body, kind = posted.get("text") or "", posted.get("mimeType") or ""
    if not isinstance(body + kind, str) or not re.fullmatch("[A-Za-z-]+", request["method"]):
        raise TypeError
    try:
        body = (base64.b64decode(body) if posted.get("encoding") == "base64" else body.encode()).decode()
    except ValueError:
        return None
    if not body and not kind.startswith("multipart/"):
        body = urlencode([(one["name"], one.get("value", "")) for one in posted.get("params") or ()])
    if not body and (kind.startswith("multipart/") or (request.get("bodySize") or 0) > 0):
        return None
    if body and kind and kind.isprintable():
        headers.setdefault("content-type", kind)
    # Browsers leave the query in the URL; some converters only list it.
    query = query or urlencode(
        [(one["name"], one.get("value", "")) for one in request.get("queryString") or ()]
    )
    target = quote(f"{path}?{query}" if query else path, safe=_IN_TARGETS)
    return Template(
        method=request["method"].upper(), target=target, body=body, headers=headers, is_literal=True
    )


def from_log(lines: Iterable[str], notes: list[Note]) -> list[Template]:
    """The most frequent kinds of requests with their shares.  Requests that differ only in numbers and ids
    are of one kind; its templates give only requests that the log holds."""
    shapes: defaultdict[tuple[str, ...], Counter[tuple[str, ...]]] = defaultdict(Counter)
    totals = Counter[tuple[str, ...]]()
    failed = kept = succeeded = 0
    for entry in _entries(lines, notes):
        if entry.status >= 400:
            failed += 1
            continue
        succeeded += 1
        parts = _VARIABLE.split(entry.target.replace("{", "%7B").replace("}", "%7D"))
        shape, fillers = (entry.method, *parts[::2]), tuple(parts[1::2])
        if shape in shapes or len(shapes) < _MOST_KEPT:
            totals[shape] += 1
            if fillers in (values := shapes[shape]) or not values or kept < _MOST_KEPT:
                kept += fillers not in values
                values[fillers] += 1
    common = totals.most_common(_MOST_SHAPES)
    total, made, replaced = sum(often for _, often in common), [], 0
    for shape, often in common:
        (method, first, *rest), values = shape, shapes[shape]
        chosen = _chosen(values)
        replaced += often - chosen.total()
        for fillers, count in chosen.items():
            target = first + "".join(map("".join, zip(fillers, rest, strict=True)))
            made.append(Template(method=method, target=target, weight=count / chosen.total() * often / total))
    for count, text in (
        (failed, "that had failed (status 400 and above) are left out"),
        (succeeded - total, f"of {len(shapes) - len(common)} rare kinds are left out"),
        (replaced, "for rare ids are left out: the most frequent of their kinds stand for them"),
    ):
        notes += [Note(0, f"{count} requests {text}")] if count else []
    return made


def _chosen(values: Counter[tuple[str, ...]]) -> Counter[tuple[str, ...]]:
    """The values or placeholders that stand for the variable parts of a kind, and for how many requests."""
    varying = [at for at, column in enumerate(zip(*values, strict=True)) if len(set(column)) > 1]
    if len(varying) != 1:
        return Counter(dict(values.most_common(_MOST_TARGETS)))
    (at,), first = varying, next(iter(values))
    texts = sorted((one[at] for one in values), key=lambda text: (len(text), text))
    low, width = texts[0], len(texts[0]) if texts[0].startswith("0") else 0
    if low.isdigit() and all(text == str(int(low) + step).zfill(width) for step, text in enumerate(texts)):
        placeholder, count = f"{{{low}-{texts[-1]}}}", values.total()
    else:
        most = values.most_common(_MOST_VALUES)
        placeholder, count = "{" + ",".join(one[at] for one, _ in most) + "}", sum(n for _, n in most)
    return Counter({(*first[:at], placeholder, *first[at + 1 :]): count})


def is_log(lines: Sequence[str]) -> bool:
    """Whether these are lines of an access log."""
    return any(map(logged, lines[:1000]))


def lines_of(path: str | Path) -> Iterator[str]:
    """The lines of a log or of a list of requests, which may be compressed."""
    return (line.rstrip("\r\n") for line in text_lines(path, LOG))


def arrivals(path: str | Path, notes: list[Note] | None = None) -> Iterator[tuple[float, Request]]:
    """The requests of an access log with their times, in seconds since the first one.  Most logs have a
    resolution of one second: requests of the same second are spread over it.  ``notes`` is complete after the
    last request; without it, the user is told."""
    first, last, found = None, 0.0, [] if notes is None else notes
    for time, group in groupby(_entries(lines_of(path), found), lambda entry: entry.seconds):
        first = time if first is None else first
        together = list(islice(group, _MOST_KEPT))  # any others come at the end of the second
        spread = 0.0 if time % 1 else 1 / len(together)
        for index, entry in enumerate(chain(together, group)):
            last = max(
                last, time - first + min(1.0, index * spread)
            )  # a log is sorted by the times of the answers
            yield last, Request(entry.method, entry.target)
    if notes is None:
        tell(path, found)


def tell(path: str | Path, notes: Iterable[Note]) -> None:
    """Tell the user what was left out of a file, once."""
    for note in notes:
        _say_once(f"{Path(path).name}: {note.text}")


@functools.lru_cache(maxsize=1000)
def _say_once(text: str) -> None:
    say(printable(text))


def _entries(lines: Iterable[str], notes: list[Note]) -> Iterator[Logged]:
    """The entries that can be sent again."""
    without_body = unread = assumed = 0
    for line in lines:
        entry = logged(line)
        if entry is None or not entry.target.startswith("/"):
            unread += bool(line.strip()) and not line.startswith("#")
        elif entry.method in _WITH_BODY:
            without_body += 1
        else:
            assumed += "status" in entry.lacks
            yield entry._replace(target=quote(entry.target, safe=_IN_TARGETS, errors="replace"))
    if without_body:
        what = f"{without_body} requests with a body (POST, PUT, PATCH)"
        notes.append(Note(0, f"{what} are left out: a log does not tell the body"))
    if assumed:
        notes.append(Note(0, f"{assumed} requests are {ASSUMED['status']}"))
    if unread:
        notes.append(Note(0, f"{unread} lines are left out: they hold no request in a known format"))
