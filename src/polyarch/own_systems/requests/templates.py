"""Templates of the users' requests, written by hand or derived from other sources.

    GET /products/{1-500}
    POST /orders {"id": "{unique}", "product": {1-500}, "size": "{s,m,l}"} -H 'X-Shop: {north,south}'
    POST https://web/photos -F title={word} -F photo=@cat.png
    WS /chat Hello
    tcp: Hello

Braces that do not enclose a valid placeholder remain unchanged, so JSON needs no escapes.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Collection
from pathlib import Path

import msgspec

from polyarch.core.http import Request
from polyarch.core.personal_secrets import is_card_number
from polyarch.core.randomness import Random
from polyarch.core.records import Record
from polyarch.own_systems.requests.formats.curl import Field, Options

TCP = "tcp:"
"""In place of a method: the target is a line of text for a plain TCP server."""
WEBSOCKET = "WS"
"""In place of a method: the body is a message for a WebSocket."""
SCHEME, PORT, TIMEOUT = ":scheme", ":port", ":timeout"
"""Headers that are not sent, but say where to connect, and how many seconds to wait."""
KINDS = ("unique", "word", "email", "uuid", "date")
"""The names of placeholders."""
ESCAPES = {"{U+003D}": "=", "{U+007B}": "{"}
"""Stand for characters that would begin the arrow before a read-back, or a placeholder."""
_PLACEHOLDER = re.compile(
    r"\{(?:(?P<low>\d+)-(?P<high>\d+)|(?P<kind>unique(?:-uuid)?|word|email|uuid|date)"
    r"|(?P<choice>[\w.@+-]+(?:,[\w.@+-]+)+))\}"
)
_WEIGHT = re.compile(r"(\d+(?:\.\d+)?)% +")
_REQUEST = re.compile(
    r"(?:(?P<method>[A-Z]+) +)?(?:(?P<scheme>https?|wss?)://(?P<host>[^/\s]+)|(?=/))(?P<target>/\S*)?"
    r"(?:\s+(?P<rest>.*))?",
    re.DOTALL,
)
_WORDS = (
    "amber", "birch", "cedar", "delta", "ember", "fjord", "grove",
    "harbor", "island", "jasper", "kite", "lemon", "meadow", "north",
)  # fmt: skip


class Asked(Request):
    """A request generated from a template."""

    unique: str = ""
    """The value of its ``{unique}`` placeholder; empty if it has none."""
    form: tuple[Field, ...] = ()


class Template(Record, frozen=True, kw_only=True):
    """A kind of request."""

    method: str = "GET"
    target: str
    """Path and query."""
    body: str = ""
    headers: dict[str, str] = {}
    """Values by lower-case name."""
    weight: float = 1.0
    """Its frequency relative to the other templates."""
    is_literal: bool = False
    """Whether braces have no special meaning, as in a recorded request."""
    host: str = ""
    """The host of its URL, which matters only if it is the name of a service."""
    port: int = 0
    """The port of that service; 0: the usual one."""
    is_secure: bool = False
    """Whether it is sent with TLS, if the service has that."""
    form: tuple[Field, ...] = ()
    """Uploads and other fields, in place of the body."""
    name: str = ""
    """What reports call it, in place of its whole line."""

    @property
    def placeholders(self) -> set[str]:
        """The kinds of its placeholders: ``unique``, ``word``, …, and ``""`` for ranges and choices."""
        text = "" if self.is_literal else str(self)
        return {(found["kind"] or "").removesuffix("-uuid") for found in _PLACEHOLDER.finditer(text)}

    def concrete(self, random: Random, load: str, unique: str = "") -> Asked:
        """Generate a request.  ``load`` names the load that it belongs to: the same seed gives the same
        requests, except for ``{unique}``, whose values are never repeated in another load, unless
        ``unique`` gives it."""
        where = ({SCHEME: "https"} if self.is_secure else {}) | ({PORT: str(self.port)} if self.port else {})
        if self.is_literal:
            return Asked(self.method, self.target, self.body.encode(), self.headers | where, form=self.form)

        def value(found: re.Match[str]) -> str:
            nonlocal unique
            if low := found["low"]:
                first, last = sorted((int(low), int(found["high"])))
                chosen = str(first + random.below(last - first + 1))
                return chosen.zfill(len(low)) if low.startswith("0") and len(low) > 1 else chosen
            if choice := found["choice"]:
                return str(random.choice(choice.split(",")))
            if found["kind"].startswith("unique"):
                unique = unique or unique_value(random, load)
                return unique if found["kind"] == "unique" else unique_uuid(unique)
            return _KINDS[found["kind"]](random)

        target, body, *headers = (
            _PLACEHOLDER.sub(value, text) for text in (self.target, self.body, *self.headers.values())
        )
        form = tuple(
            msgspec.structs.replace(
                one, text=_PLACEHOLDER.sub(value, one.text), filename=_PLACEHOLDER.sub(value, one.filename)
            )
            for one in self.form
        )
        sent = dict(zip(self.headers, headers)) | where
        return Asked(self.method, target, body.encode(), sent, unique=unique, form=form)

    def __str__(self) -> str:
        headers = (f"-H '{name}: {value}'" for name, value in self.headers.items())
        return " ".join(
            part for part in (self.method, self.target, self.body, *map(str, self.form), *headers) if part
        )


def unique_value(random: Random, load: str) -> str:
    """Sixteen digits, which are valid as a number (also exact in JavaScript) and as a text.  They are never
    a card number, which would be masked."""
    random.bits64()
    number = 10**15 + random.fork(load).below(8 * 10**15)
    return str(number ^ 1 if is_card_number(str(number)) else number)


def unique_uuid(unique: str) -> str:
    """The value of ``{unique-uuid}`` that belongs to one of ``{unique}``."""
    return random_uuid(Random(0).fork(unique))


def random_uuid(random: Random) -> str:
    """A UUID of version 4."""
    digits = f"{random.bits64():016x}{random.bits64():016x}"
    return f"{digits[:8]}-{digits[8:12]}-4{digits[13:16]}-8{digits[17:20]}-{digits[20:]}"


_KINDS: dict[str, Callable[[Random], str]] = {
    "word": lambda random: random.choice(_WORDS),
    "email": lambda random: f"{random.choice(_WORDS)}{random.below(10**6)}@example.com",
    "uuid": random_uuid,
    "date": lambda random: f"{2020 + random.below(10)}-{1 + random.below(12):02}-{1 + random.below(28):02}",
}


def template(text: str, captured: Collection[str] = (), folder: str | Path = ".") -> Template:
    """The template in a line: ``METHOD PATH [BODY]`` with options of curl, by default with ``GET``, or a
    whole command of curl; preceded by its share, if any, such as ``30%``.  ``captured``: further names that
    may stand in braces.  ``folder``: where its files are.  ``ValueError`` for anything else."""
    text = text.strip()
    share = _WEIGHT.match(text)
    line, weight = (text[share.end() :], float(share[1]) / 100) if share else (text, 1.0)
    if line.lower().startswith(TCP):
        return Template(method=TCP, target=line[len(TCP) :].strip(), weight=weight)
    options = Options(Path(folder))
    try:
        if line.startswith("curl "):
            url = "\0".join(shlex.split(options.read(re.sub(r"\\\r?\n", " ", line[5:]).strip()).text))
            line, options.text = (
                "" if "\0" in url else url if re.match(r"/|\w+://", url) else f"http://{url}",
                "",
            )
        if found := _REQUEST.fullmatch(line):
            options.read(found["rest"] or "")
        whole_files = sum(not one.name for one in options.form)
        if bool(options.text) + bool(options.data) + any(one.name for one in options.form) + whole_files > 1:
            raise ValueError("a request has one body: give a text, -d or -F")
        if options.text.startswith("=>"):
            raise ValueError("write a read-back with its method, as in POST /items/1 => GET /items/1")
        if any(value.endswith("***") for value in options.headers.values()):
            raise ValueError("a secret in this request is masked: replace *** with its value")
    except ValueError as error:
        raise ValueError(f"{text!r}: {error}") from None
    if found is None:
        raise ValueError(f"invalid request {text!r}; write METHOD PATH [BODY], as in GET /products/{{1-100}}")
    braces = re.findall(r"\{[^}]*\}?", _PLACEHOLDER.sub("", found["target"] or ""))
    if wrong := [one for one in braces if one[1:-1] not in captured and not one.startswith("{env:")]:
        raise ValueError(
            f"{text!r}: unknown placeholder {wrong[0]}; write {{1-100}}, {{a,b}}, {{word}} or {{unique}}, "
            "or capture it from an answer"
        )
    body, headers, scheme = options.text or "&".join(options.data), options.headers, found["scheme"] or ""
    method = options.method or found["method"] or ("POST" if options.data or options.form else "GET")
    if body[:1] in ("{", "["):
        headers.setdefault("content-type", "application/json")
    return Template(
        method=WEBSOCKET if scheme.startswith("ws") else method,
        target=found["target"] or "/",
        body=body,
        headers=headers,
        weight=weight,
        host=found["host"] or "",
        is_secure=scheme in ("https", "wss"),
        form=tuple(options.form),
    )
