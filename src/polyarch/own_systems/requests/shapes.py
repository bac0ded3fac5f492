"""Recognises errors in answers whose status says that all is well."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from typing import Any, NamedTuple

import msgspec

from polyarch.core import Response
from polyarch.own_systems.requests.statuses import EVENTS, unmasked_words_of, words_of

ERROR_ANSWER = "error-answer"
"""The code of such a failure."""
_ENOUGH = 10
"""Number of answers from which a kind's usual shapes are known, unless an experiment decides."""
_LARGEST, _SHORT = 1 << 20, 300
"""Bytes of the largest answer that is parsed, and of one that may be a mere message."""
_ERRORS = ("errors", "error", "err", "exception", "errormessage", "error_message", "fault")
_NO_ERROR = ("0", "ok", "none", "false", "success")
_MESSAGES = ("message", "msg", "detail", "reason")
_STATES = ("status", "result", "state", "type", "code", "statuscode", "status_code")
_RESULT = re.compile(
    r"(?:is_?)?(?:success(?:ful)?|succeeded|ok)|(?:is|has)_?errors?|errno"
    r"|(?:err|error|ret|return|result|response|status)_?code"
)
"""Fields that report the result of a request.  A bare ``code`` or ``status`` may be data."""
_GOOD = re.compile(r"true|false|ok|success|0+|[12]00+|1")
_ACCEPTED = re.compile(r"20\d")
_TROUBLE = re.compile(
    r"error|exception|traceback|\bfail|refused|unavailable|unreachable|timed? ?out|went wrong|maintenance"
    r"|(?:cannot|can't|could not|unable to) ",
    re.IGNORECASE,
)
_HEADING = re.compile(rb"<(?:title|h1)[^>]{0,200}>([^<]{0,200})")
_IN_PAGES = re.compile(_HEADING.pattern + rb"|(Fatal error|Traceback \(most recent|<(?:\w+:)?Fault>)")


class Shape(NamedTuple):
    """What kind of answer it is."""

    form: str
    """``json``, ``message`` (JSON with nothing else), ``page``, ``text``, or ``silence`` on a stream."""
    trouble: str = ""
    """Its words that may describe an error."""
    is_error: bool = False
    """Whether it is an error by a convention, such as GraphQL's or JSON-RPC's."""
    results: tuple[tuple[str, str], ...] = ()
    """The names and values of its result codes."""
    message: str = ""

    @property
    def gist(self) -> tuple[str, ...]:
        """What it has in common with the same answer to another request."""
        return self.form, *re.sub(r"\S*\d\S*|'[^']*'", "", self.trouble).split()[:3]


def shape_of(response: Response) -> Shape:
    """The shape of an answer."""
    body = response.body
    first = body[:100].lstrip()[:1]
    if first in (b"{", b"["):
        try:
            value = (
                msgspec.json.decode(body) if len(body) < (_LARGEST if first == b"{" else 10 * _SHORT) else []
            )
        except ValueError, RecursionError:
            return Shape("text")
        if isinstance(value, list):  # a batch of GraphQL or JSON-RPC
            calls = (
                one
                for one in value
                if isinstance(one, dict) and ("jsonrpc" in one or {*one} <= {"data", "errors"})
            )
            return next((shape for shape in map(_of_object, calls) if shape.is_error), Shape("json"))
        return _with_results(_of_object(value), value)
    if not body and response.content_type == EVENTS:
        return Shape("silence", "the stream delivers nothing")
    form = "page" if first == b"<" else "text"
    parts = [(body, b"")] if len(body) < _SHORT else []
    for heading, certain in (*parts, *_signs_in(body[:20_000])):
        words = unmasked_words_of((heading or certain.strip(b"<>")).decode(errors="replace"))
        if certain or _TROUBLE.search(words):
            return Shape(form, words)
    return Shape(form)


def _signs_in(page: bytes) -> list[tuple[bytes, bytes]]:
    """Pairs of a heading and a certain sign of an error, one of which is empty.  ``_IN_PAGES`` is slow enough
    to lower a measured capacity, so ordinary pages are spared it."""
    if b"Fatal error" in page or b"Traceback (" in page or b"Fault>" in page:
        return _IN_PAGES.findall(page)
    return [(heading, b"") for heading in _HEADING.findall(page)]


def _with_results(shape: Shape, given: dict[str, Any]) -> Shape:
    fields = {name.lower(): value for name, value in given.items()}
    messages = [value for name, value in fields.items() if name.endswith(_MESSAGES)]
    is_envelope = "data" in fields or (bool(messages) and "id" not in fields)
    results = tuple(
        (name, str(value)[:40].lower())
        for name, value in fields.items()
        if isinstance(value, int | str)
        and (_RESULT.fullmatch(name) or (is_envelope and name in ("code", "status")))
    )
    return shape._replace(
        results=results, message=next(map(_words, filter(None, messages)), "") if results else ""
    )


def _of_object(given: dict[str, Any]) -> Shape:
    fields = {name.lower(): value for name, value in given.items()}
    message = next((_words(fields[name]) for name in _MESSAGES if fields.get(name)), "")
    for name in _ERRORS:
        if (value := fields.get(name)) is True:
            return Shape("json", message or name, True)
        if value and isinstance(value, str | list | dict) and _words(value).lower() not in _NO_ERROR:
            return Shape("json", _words(value) or name, True)
    if fields.get("success") is False or fields.get("ok") is False:
        return Shape("json", message or "no success", True)
    for name in _STATES:
        state = str(fields.get(name, ""))[:20].lower()
        if state in ("error", "fail", "failed", "failure") or (message and re.fullmatch(r"[45]\d\d", state)):
            return Shape(
                "json", message or f"{name}: {state}", name == "status" and state in ("error", "fail")
            )
    for result in fields["data"].values() if isinstance(fields.get("data"), dict) else ():
        if isinstance(result, dict):  # the result of a mutation
            if errors := result.get("errors") or result.get("userErrors"):
                return Shape("json", _words(errors), isinstance(errors, list))
            if result.get("ok") is False or result.get("success") is False:
                return Shape("json", "no success")
    is_message = message and fields.keys() <= {*_MESSAGES, *_STATES}
    return Shape("message" if is_message else "json", message if _TROUBLE.search(message) else "")


def _words(value: Any) -> str:
    value = value[0] if isinstance(value, list) and value else value
    if isinstance(value, dict):
        value = next((value[name] for name in _MESSAGES if name in value), value)
    return unmasked_words_of(str(value)[:1000])


class LearnedShapes(NamedTuple):
    """The usual answers to one kind of request."""

    gists: list[tuple[str, ...]]
    works: bool
    results: dict[str, list[str]]


class Shapes:
    """A request that usually gets a result has failed if its answer turns into an error."""

    def __init__(self, learning: bool | None = None) -> None:
        self.learning = learning
        """None: each kind's first answers are the usual ones."""
        self._usual: defaultdict[str, Counter[tuple[str, ...]]] = defaultdict(Counter)
        self._working: set[str] = set()
        self._results: defaultdict[tuple[str, str], set[str]] = defaultdict(set)
        self._adopted: set[str] = set()
        """The kinds whose usual answers are those of another copy of the system."""

    def learned(self) -> dict[str, LearnedShapes]:
        """The usual answers, for another copy to ``adopt``."""
        found = {
            kind: LearnedShapes(list(usual), kind in self._working, {})
            for kind, usual in self._usual.items()
            if usual
        }
        for (kind, name), values in self._results.items():
            found[kind].results[name] = sorted(values)
        return found

    def adopt(self, learned: dict[str, LearnedShapes]) -> None:
        """Learn nothing more about these kinds."""
        self._adopted.update(learned)
        for kind, usual in learned.items():
            self._usual[kind] = Counter(usual.gists)
            self._results.update({(kind, name): set(values) for name, values in usual.results.items()})
            if usual.works:
                self._working.add(kind)

    def _other_result(self, kind: str, shape: Shape) -> str:
        """A result code that has always had one good value, and now has another."""
        for name, value in shape.results:
            usual = self._results.get((kind, name), ())
            if (
                len(usual) == 1
                and value not in usual
                and _GOOD.fullmatch(min(usual))
                and not _ACCEPTED.fullmatch(value)
            ):
                return words_of(f"{name}: {value} {shape.message}")
        return ""

    def error(self, kind: str, shape: Shape, *, varies: bool = False) -> str:
        """What is wrong with an answer; empty if nothing is, or if such answers are usual."""
        usual, gist = self._usual[kind], shape.gist
        turned = shape.is_error and kind in self._working and not varies
        learns = self.learning or (self.learning is None and usual.total() < _ENOUGH and not turned)
        if learns and kind not in self._adopted:
            usual[gist] += 1
            for name, value in shape.results:
                self._results[kind, name].add(value)
            if not shape.is_error:
                self._working.add(kind)
            return ""
        if other := self._other_result(kind, shape):
            shape = shape._replace(trouble=shape.trouble or other)
        if (gist in usual and not other) or kind not in self._working:
            return ""
        if shape.trouble:
            return (
                ""
                if varies and re.search("(?i)not found|no such|not exist", shape.trouble)
                else words_of(shape.trouble)
            )
        forms = {form for form, *_ in usual}
        if shape.form == "page" and forms <= {"json", "message"}:
            return "a page came in place of JSON"
        return (
            "a message came in place of the data"
            if (shape.form, forms, varies) == ("message", {"json"}, False)
            else ""
        )
