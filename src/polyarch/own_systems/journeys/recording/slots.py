"""The values in a recorded request, and the same request with placeholders for some of them."""

from __future__ import annotations

import base64
import contextlib
import email.policy
import json
import re
from collections.abc import Callable, Iterator
from typing import Any, Literal, NamedTuple
from urllib.parse import parse_qsl, quote, quote_plus, unquote

from polyarch.core.random_text import random_parts, random_spans
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.requests.cookies import cookies_in
from polyarch.own_systems.requests.formats.curl import FORM, basic

Part = Literal["path", "query", "field", "header", "referer", "login", "word"]

_OPEN, _CLOSE, _BARE = "\ufdd0", "\ufdd1", "\ufdd2"
"""Stand for the braces of a placeholder while a request is encoded, and mark a number in JSON."""
_MARKED = re.compile(f"({_OPEN}.*?{_CLOSE})")
_ADDRESS = re.compile(r"(https?://localhost(?::\d+)?)?(/[^\s?#]*)(?:\?([^\s#]*))?")
_LIKE_A_PLACEHOLDER = re.compile(r"\{(?=[\w.@+,:-]+\})|(?<=\s)=(?=>\s)")
_QUOTED_ID = re.compile(r"""(?<=["'])(?=[\w-]*\d)[\w-]{8,64}={0,2}(?=\\?["'])""", re.ASCII)
_MOST_WORDS = 20
"""Ids in one value.  Each is looked for in all earlier answers, and a document may quote thousands."""
_CONTROL = re.compile(r"[\x00-\x08\x0e-\x1a]")
_PACKED = re.compile(r"(?i)^application/(?!.*json)[\w.+-]*(msgpack|proto|grpc|cbor|bson|avro|thrift)")
_CONSTANT = re.compile(r"accept.*|content-type|origin|user-agent|x-requested-with")


class Slot(NamedTuple):
    """A value in a request."""

    part: Part
    """``login`` is the password of basic authentication, and ``word`` an id within a longer value."""
    name: str
    """That of its field or header; in a path, the segment before it."""
    value: str
    is_piece: bool = False
    """Whether it is a random-looking piece of a longer value or of a name."""

    @property
    def is_address(self) -> bool:
        """Whether it is an address within the system, whose parts are slots too."""
        return _ADDRESS.fullmatch(self.value) is not None and self.value.count("?") <= 3


Change = Callable[[Slot], str | None]
"""Gives the new text of a value, or None to keep it."""


class Upload(NamedTuple):
    """A part of a multipart form; without a name, a body that is not text."""

    name: str
    content: str | bytes
    filename: str = ""
    type: str = ""


class Rewritten(NamedTuple):
    """A request with placeholders."""

    target: str
    headers: dict[str, str]
    body: str = ""
    form: tuple[Upload, ...] = ()


def placeholder(name: str) -> str:
    """What stands for ``{name}`` in the result of a ``Change``."""
    return f"{_OPEN}{name}{_CLOSE}"


def slots_of(exchange: Exchange, *, with_pieces: bool = False) -> list[Slot]:
    """All values that a request sends."""
    found: list[Slot] = []
    rewritten(exchange, found.append)
    return [slot for slot in dict.fromkeys(found) if slot.value and (with_pieces or not slot.is_piece)]


def rewritten(exchange: Exchange, change: Change) -> Rewritten:
    """The request with changed values."""
    path, _, query = exchange.target.partition("?")
    target = _braced(_address(path, query, change))
    headers = {name: _braced(_header(name, value, change)) for name, value in exchange.headers.items()}
    kind = exchange.headers.get("content-type", "")
    if kind.startswith("multipart/form-data") and (form := tuple(_parts(kind, exchange.body, change))):
        del headers["content-type"]
        return Rewritten(target, headers, form=form)
    if is_opaque(exchange.body, kind):
        return Rewritten(target, headers, form=(Upload("", exchange.body, "body", kind),))
    text = exchange.body.decode()
    with contextlib.suppress(ValueError, RecursionError):
        if text.lstrip().startswith(("{", "[")):
            document = json.loads(text)
            changed = _json(document, "", change)
            if changed == document and kind.startswith("text/"):
                return Rewritten(target, headers, verbatim(text))
            body = json.dumps(changed, ensure_ascii=False)
            body = _LIKE_A_PLACEHOLDER.sub(lambda found: f"\\u{ord(found[0]):04x}", body)
            return Rewritten(target, headers, _braced(re.sub(f'"{_BARE}(.*?)"', r"\1", body)))
    is_form = kind.startswith(FORM) and "=" in text
    return Rewritten(
        target,
        headers,
        _braced(_pairs(text, "field", change) if is_form else _value(Slot("field", "body", text), change)),
    )


def is_opaque(content: bytes, kind: str) -> bool:
    """Whether the values in a body cannot be told apart.  ``kind``: its content type."""
    try:
        text = content.decode()
    except UnicodeError:
        return True
    return bool(text and (_CONTROL.search(text) or _PACKED.search(kind)))


def verbatim(text: str) -> str:
    """A text in which nothing is taken for a placeholder, or for the arrow before a read-back."""
    return _LIKE_A_PLACEHOLDER.sub(lambda found: f"{{U+{ord(found[0]):04X}}}", text)


def _braced(text: str) -> str:
    return verbatim(text).replace(_OPEN, "{").replace(_CLOSE, "}")


def _encoded(text: str, encode: Callable[[str], str]) -> str:
    return "".join(piece if at % 2 else encode(piece) for at, piece in enumerate(_MARKED.split(text)))


def _value(slot: Slot, change: Change) -> str:
    """A value that is an address within the system has values of its own."""
    if (new := change(slot)) is not None:
        return _pieces(new, slot, change)
    found = _ADDRESS.fullmatch(slot.value)
    if found is None or not slot.is_address:
        text = _words(slot.value, change) if slot.part in ("field", "query") else slot.value
        return _pieces(text, slot, change)

    def inner(one: Slot) -> str | None:
        one = one._replace(part="referer") if "referer" in slot.name.lower() else one
        new = change(one)
        if new and new.startswith(f"{_OPEN}env:"):  # nothing will encode a variable inside this address
            return change(one._replace(value=quote(one.value, safe="", errors="surrogateescape"))) or new
        return new

    new = (found[1] or "") + _address(found[2], found[3] or "", inner)
    return new if _OPEN in new else slot.value


def _pieces(text: str, whole: Slot, change: Change, decode: Callable[[str], str] = str) -> str:
    """A text with changes to the random-looking pieces between its placeholders."""

    def changed(literal: str) -> str:
        kept, position = [], 0
        for begin, end in random_spans(literal):
            piece = whole._replace(value=decode(literal[begin:end]))
            if piece != whole and (new := change(piece._replace(is_piece=True))):
                kept += [literal[position:begin], new]
                position = end
        return "".join([*kept, literal[position:]])

    return _encoded(text, changed)


def _name(name: str, part: Part, change: Change) -> str:
    """The name of a field, a file or a cookie may be random too."""
    return _pieces(name, Slot(part, "name", ""), change)


def _words(text: str, change: Change) -> str:
    """A text may quote ids, as a GraphQL query does, or JSON within a form."""

    def new(found: re.Match[str]) -> str:
        return change(Slot("word", "id", found[0])) or found[0]

    return _QUOTED_ID.sub(new, text, count=_MOST_WORDS)


def _address(path: str, query: str, change: Change) -> str:
    segments, before = [], ""
    for segment in path.split("/"):
        stem = re.sub(r"\.(json|html|xml)$", "", segment)
        slot = Slot("path", before, unquote(stem))
        new = change(slot)
        kept = stem.replace("{", "%7B").replace("}", "%7D") if new is None else _encoded(new, quote)
        segments.append(_pieces(kept, slot, change, unquote) + segment[len(stem) :])
        before = slot.value or before
    return "/".join(segments) + (f"?{_pairs(query, 'query', change)}" if query else "")


def _pairs(text: str, part: Part, change: Change) -> str:
    def encode(piece: str) -> str:
        return quote_plus(piece, safe="/:@,", errors="surrogateescape")

    pairs = []
    for pair in text.split("&"):
        for name, value in parse_qsl(pair, keep_blank_values=True, errors="surrogateescape"):
            new = _encoded(_value(Slot(part, name, value), change), encode)
            if "=" in pair:
                pairs.append(f"{_encoded(_name(name, part, change), encode)}={new}")
            else:
                pairs.append(_pieces(quote(pair, safe="%/+:,"), Slot(part, "name", ""), change, unquote))
    return "&".join(pairs)


def _json(value: Any, name: str, change: Change) -> Any:
    if isinstance(value, dict):
        return {_name(key, "field", change): _json(one, key, change) for key, one in value.items()}
    if isinstance(value, list):
        return [_json(one, name, change) for one in value]
    if type(value) is int:
        new = change(Slot("field", name, str(value)))
        return value if new is None else _BARE * new.startswith(_OPEN) + new
    return _value(Slot("field", name, value), change) if isinstance(value, str) else value


def _header(name: str, value: str, change: Change) -> str:
    if _CONSTANT.fullmatch(name):
        return value if name in ("content-type", "user-agent") else _name(value, "header", change)
    if name == "cookie":
        return "; ".join(
            f"{_name(key, 'header', change)}={_value(Slot('header', key, one), change)}"
            for key, one in cookies_in(value)
        )
    scheme, _, rest = value.partition(" ")
    if name != "authorization" or not rest:
        return _value(Slot("referer" if name == "referer" else "header", name, value), change)
    with contextlib.suppress(ValueError):
        if scheme.lower() == "basic":
            user, _, password = base64.b64decode(rest).decode().partition(":")
            new = change(Slot("login", "password", password))
            if new and _OPEN not in new and not random_parts(user):
                return basic(f"{user}:{new}")
    return f"{scheme} {_value(Slot('header', name, rest), change)}"


def _parts(kind: str, body: bytes, change: Change) -> Iterator[Upload]:
    head = f"Content-Type: {kind}\r\n\r\n".encode(errors="replace")
    for part in email.message_from_bytes(head + body, policy=email.policy.HTTP).iter_parts():
        name, content = str(part.get_param("name", "", "content-disposition")), part.get_payload(decode=True)
        content = content if isinstance(content, bytes) else b""
        public = _braced(_name(name, "field", change))
        if filename := part.get_filename():
            filename = _braced(_name(filename, "field", change))
            yield Upload(public, content, filename, part.get_content_type())
        elif filename is None and name and is_opaque(content, part.get_content_type()):
            yield Upload(public, content, "", part.get_content_type())
        elif filename is None and name:
            text = _value(Slot("field", name, content.decode(errors="replace")), change)
            yield Upload(public, _braced(text))
