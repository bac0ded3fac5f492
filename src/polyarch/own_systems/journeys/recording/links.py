"""The one rule of recordings: a value that a request sends, and that an earlier answer held, is captured."""

from __future__ import annotations

import contextlib
import functools
import itertools
import json
import re
from collections.abc import Collection, Iterator, Sequence
from typing import Any, NamedTuple
from urllib.parse import unquote

from polyarch.core.random_text import is_random, random_parts
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.journeys.recording.privacy import PROOF, Privacy
from polyarch.own_systems.journeys.recording.slots import Slot
from polyarch.own_systems.requests.templates import KINDS

_ID = re.compile(r"(?i:(?:^|[\W_])(?:ids?|pk|key|number|no|slug|ref|code|version|rev\w*)\W*$)|[a-z]I[dD]s?$")
_OF_EVERY_ANSWER = re.compile(r"content-.*|date|age|expires|server|vary|set-cookie|access-control-.*")
_MOMENT = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d[\d.]* ?[\w+:-]*")
"""A form may send back the time of its row's latest change, as a lock."""
_POSITION = re.compile(r"(?<=[:.])\d+(?=\.|$)")
"""The position of a row, in a path through JSON."""
_LOOKED_AT = 200
"""Number of earlier answers in which a value is looked for."""
_KEPT_VALUES = 200
"""Recent values whose places are remembered, since most requests send the same few tokens and names."""
_MOST_PIECES = 50
"""Random pieces of one request that are looked for.  A document may have thousands."""
_LEAD, _ROW = 80, 250
"""Characters before a value that may tell where it is: about one tag, and a form with a few of them."""
_CERTAIN = 4
"""Length from which a value does not match by chance."""


class Link(NamedTuple):
    """Where a value comes from."""

    source: Exchange
    where: str
    name: str


class Place(NamedTuple):
    """A place in an answer that holds a value."""

    where: str
    name: str = ""
    """What the answer calls it."""


class Links:
    """The origin of every value in a recording."""

    def __init__(
        self, exchanges: Sequence[Exchange], taken: Collection[str] = (), *, is_sent_once: bool = False
    ) -> None:
        """``taken``: names that captures must not have.  ``is_sent_once``: whether a fresh copy gets these
        requests, so that its lists have the same rows with the same numbers."""
        self._is_sent_once = is_sent_once
        self.privacy = Privacy(exchanges)
        self.slots = {
            asked: [slot for slot in sent if not slot.is_piece] for asked, sent in self.privacy.slots.items()
        }
        self.of: dict[Exchange, dict[Slot, Link]] = {}
        self.first_sent: dict[str, Exchange] = {}
        """The first request with each value."""
        self._taken, self._names = {*taken, *KINDS}, dict[tuple[Exchange, str], str]()
        self._latest: dict[Slot, Link] = {}
        self._leaves = functools.cache(_paths_by_value)
        self._known_places = functools.lru_cache(_LOOKED_AT * _KEPT_VALUES)(self._public_places)
        for at, one in enumerate(exchanges):
            earlier = exchanges[max(0, at - _LOOKED_AT) : at]
            numbers = frozenset(slot.value for slot in self.slots[one] if _is_small(slot.value))
            found = ((slot, self._link(slot, earlier, numbers)) for slot in self.slots[one])
            self.of[one] = {slot: link for slot, link in found if link}
            self.of[one] |= self._links_of_pieces(one, earlier, numbers)
            self._latest |= self.of[one]
            for slot in self.privacy.slots[one]:
                self.first_sent.setdefault(slot.value, one)

    def is_password(self, slot: Slot) -> bool:
        """Whether a user has typed it as a password."""
        return self.privacy.is_password(slot)

    def _links_of_pieces(
        self, asked: Exchange, earlier: Sequence[Exchange], numbers: frozenset[str]
    ) -> dict[Slot, Link]:
        """The links of the random pieces whose whole values are not captured."""
        captured = "\n".join(slot.value for slot in self.of[asked])
        pieces = (slot for slot in self.privacy.slots[asked] if slot.is_piece)
        by_value = {slot.value: link for slot, link in self.of[asked].items()}
        found = {}
        for piece in itertools.islice(pieces, _MOST_PIECES):
            link = by_value.get(piece.value)
            if link is None and piece.value not in captured:
                link = self._link(piece, earlier, numbers)
            if link:
                found[piece] = link
        return found

    def is_public(self, *texts: str) -> bool:
        """Whether these texts may be written down."""
        return all(self.privacy.mask(text) == text for text in texts)

    def _link(self, slot: Slot, earlier: Sequence[Exchange], numbers: frozenset[str]) -> Link | None:
        """``numbers``: the small ones that the same request sends."""
        value = slot.value
        is_text = re.search(r"\s|^(/|https?://)[\w/.:-]*(\?|$)", value) and not _MOMENT.fullmatch(value)
        if self.is_password(slot) or is_text or value == "0":
            return None
        if not _is_generated(slot):
            numbers = frozenset()  # only tokens are sought by their rows; this keeps other places remembered
        held = [(one, place) for one in earlier for place in self._known_places(one, slot, numbers)]
        if not held:
            return self._latest.get(slot)
        sender = self.first_sent.get(value)
        is_first_sent = sender and sender.number <= held[0][0].number and slot not in self._latest
        if is_first_sent and not _is_small(value):
            return None  # the user has chosen it, and the answers only repeat it
        last_write = next((one for one in reversed(earlier) if one.writes), None)
        ranked = []
        for one, place in held:
            if _is_generated(slot) or not _is_small(value):
                rank = self._rank(slot, one, place, is_first=one is held[0][0])
            else:
                rank = self._rank_of_a_number(slot, one, place, is_latest=one is last_write)
            ranked += [(rank, one, place)] if rank else []
        if not ranked:
            return self._latest.get(slot)
        _, source, place = max(ranked, key=lambda entry: entry[0])
        if (source, place.where) not in self._names:
            name = _name_for(slot._replace(name=self.privacy.mask(slot.name)), place)
            self._names[source, place.where] = unused(name, self._taken)
            self._taken.add(self._names[source, place.where])
        return Link(source, place.where, self._names[source, place.where])

    def _rank_of_a_number(
        self, slot: Slot, one: Exchange, place: Place, *, is_latest: bool
    ) -> tuple[int, ...]:
        """A small number matches by chance, unless the names on both sides agree.  ``is_latest``: whether
        the answer is that of the latest write."""
        kind, wanted = place.where.partition(":")[0], _stems(slot.name)
        is_echo = any(sent.value == slot.value and _stems(sent.name) & wanted for sent in self.slots[one])
        is_made = one.writes and not is_echo
        is_id = kind == "location" or _ID.search(place.name)
        wants_an_id = slot.part == "path" or _ID.search(slot.name)
        about = _stems(place.name) or _stems("".join(re.findall(r"[A-Za-z]{2,}", unquote(one.path))[-1:]))
        if kind == "regex":  # the answer links to the very address
            return 2, False, not is_echo, one.number
        if self._is_sent_once and not is_made and _depends_on_an_order(one, place, slot.value):
            return ()  # a fresh copy has the same number, but its list may have another order
        if wanted & about and (is_id or wants_an_id) and (is_id or is_made or slot.name == place.name):
            return 2, is_made, not is_echo, one.number
        if slot.name == place.name and wants_an_id:
            return 1, is_made, not is_echo, one.number
        is_own_id = kind == "location" or place.name.lower() in ("id", "pk", "data.id")
        is_vague = slot.part == "path" or slot.name == "id"
        if is_vague and ((is_latest and is_own_id) or (slot.name == "id" and kind == "field" and is_id)):
            return 0, one.number
        return ()

    def _rank(self, slot: Slot, one: Exchange, place: Place, *, is_first: bool) -> tuple[int, ...]:
        """How likely a place is the origin of a value; empty if the match is chance.  An id comes from the
        write that made it, and a form's token from the latest page.  ``is_first``: whether no earlier answer
        has the value."""
        kind, value = place.where.partition(":")[0], slot.value
        is_echo = any(sent.value == value for sent in self.slots[one])
        is_new = one.writes and is_first and not is_echo
        if not _is_generated(slot):
            typed = (sent.value for sent in self.slots[one] if sent.part == "field")
            is_slug = _letters(value) in map(_letters, typed)
            is_code = re.search(r"\d|[a-z][A-Z]", value) and value not in self.first_sent
            is_id = is_code or (kind == "json" and _ID.search(place.name))
            return (2,) if is_new and kind in ("json", "location", "regex") and (is_slug or is_id) else ()
        if is_new and (
            kind in ("json", "location", "header") or slot.part == "path" or slot.name == "authorization"
        ):
            return 3, kind != "regex"
        return 2, not is_echo, not one.writes, kind != "regex", one.number, place.name == slot.name

    def _public_places(self, one: Exchange, slot: Slot, numbers: Collection[str]) -> tuple[Place, ...]:
        return tuple(place for place in self._places(one, slot, numbers) if self.is_public(place.where))

    def _places(self, one: Exchange, slot: Slot, numbers: Collection[str]) -> Iterator[Place]:
        value, page = slot.value, one.page
        for path in self._leaves(page.body).get(value, ())[:20]:
            yield Place(f"json:{path}", ".".join(re.findall(r"[^.\d][^.]*", path)[-2:]))
        location = unquote(one.response.headers.get("location", ""))
        if value in location:
            yield from _places_in_address(one, location, value)
        yield from (Place(f"field:{name}", name) for name, held in one.fields.items() if held == value)
        if _is_generated(slot):
            for name, held in one.response.headers.items():
                if held == value and not _OF_EVERY_ANSWER.fullmatch(name):
                    yield Place(f"header:{name}", name)
            for key, held in one.jar.cookies.items():
                if value in (held, unquote(held)):
                    name = key.partition(";")[0]
                    yield Place(f"cookie:{name}" if value == held else f"decoded-cookie:{name}", name)
        is_new_id = one.writes and slot.part in ("path", "query")
        is_in_text = (_is_generated(slot) or is_new_id) and value.encode(errors="replace") in page.body
        if is_in_text:
            text = page.body.decode(errors="replace")
            pattern = _pattern_in_text(text, slot)
            if self._is_sent_once and _is_generated(slot) and not _finds_only(pattern, text, value):
                pattern = _pattern_by_row(text, value, numbers) or pattern or _pattern_by_count(text, value)
            if pattern:
                yield Place(f"regex:{pattern}", slot.name)


def route_words(target: str) -> list[str]:
    """The last two words of a path, to name something after it.  A query counts only if it holds the route,
    as in ``/?rest_route=/posts``."""
    path = re.sub(r"\?\w+=(?=/)|[?&].*", "", target)
    return re.findall(r"[a-z]{2,}", re.sub(r"[^/]*\{.*?\}|\.php", "", path).lower())[-2:]


def unused(name: str, taken: Collection[str], joint: str = "_") -> str:
    """The name, with a number if it is taken."""
    names = itertools.chain([name], (f"{name}{joint}{number}" for number in itertools.count(2)))
    return next(one for one in names if one not in taken)


def _letters(text: str) -> str:
    return re.sub(r"[\W_]", "", text).lower()


def _is_small(value: str) -> bool:
    return value.isdigit() and len(value) <= _CERTAIN


@functools.lru_cache(maxsize=256)  # it is asked for each earlier answer
def _is_generated(slot: Slot) -> bool:
    """Whether a value looks as if a program had made it up."""
    value = slot.value
    if PROOF.search(slot.name) and slot.part not in ("path", "referer") and not _ID.search(slot.name):
        return value not in ("1", "true", "false", "null")
    if value.isdigit():
        return not _is_small(value)
    if is_random(value):
        return True
    changes = len(re.findall(r"\d(?=[A-Za-z])|[A-Za-z](?=\d)|[a-z](?=[A-Z])|[A-Z](?=[A-Z][a-z])", value))
    return len(value) >= 8 and (changes >= 3 or bool(re.search(r"\d{4}|^[0-9a-f]+$", value)))


def _stems(name: str) -> set[str]:
    """What a name is about: ``order`` for ``orders``, ``orderId`` and ``data.order.id``."""
    words = (word.lower() for word in re.findall(r"[A-Z]?[a-z]+|[A-Z]+", name))
    plain = (word for word in words if not _ID.fullmatch(word) and word not in ("data", "result"))
    return {re.sub(r"(?<=..)(ies|y|e?s|e)$", "", word) for word in plain}


def _name_for(slot: Slot, place: Place) -> str:
    if slot.name == "authorization":
        return "token"
    name = f"{slot.name.removesuffix('s')}_id" if slot.part in ("path", "referer") else slot.name
    name = name if 3 <= len(name) <= 30 else place.name if len(place.name) >= 3 else "id"
    return "_".join(re.findall(r"[a-z]+", name.lower().removeprefix("x-"))) or "value"


def _paths_by_value(body: bytes) -> dict[str, list[str]]:
    """The paths to each text and whole number in JSON."""
    found: dict[str, list[str]] = {}
    for path, value in leaves_of(body):
        if type(value) in (str, int):
            found.setdefault(str(value), []).append(path)
    return found


def leaves_of(body: bytes) -> Iterator[tuple[str, Any]]:
    """The plain values in JSON with their paths, the shortest first."""
    with contextlib.suppress(ValueError, RecursionError):
        waiting: list[tuple[str, Any]] = [("", json.loads(body))]
        for path, value in waiting:
            if isinstance(value, dict | list):
                items = value.items() if isinstance(value, dict) else enumerate(value)
                waiting += [
                    (f"{path}.{key}", one) for key, one in items if re.fullmatch(r"[\w@-]+", str(key))
                ]
            else:
                yield path[1:], value


def _depends_on_an_order(answer: Exchange, place: Place, value: str) -> bool:
    """Whether a place is in a row of a list, and other rows have other values there."""
    column = _POSITION.sub("*", place.where)
    leaves = leaves_of(answer.page.body)
    return any(_POSITION.sub("*", f"json:{path}") == column and str(held) != value for path, held in leaves)


def _places_in_address(one: Exchange, location: str, value: str) -> Iterator[Place]:
    for found in re.finditer(rf"([A-Za-z_-]*)([/=]){re.escape(value)}(?=[/?&#]|$)", location):
        for pattern in _patterns_in_address(location, found):
            if one.jar.value_at(where := f"location:{pattern}", one.response) == value:
                yield Place(where, found[1])
                break


def _patterns_in_address(address: str, found: re.Match[str]) -> Iterator[str]:
    if found[1] and address[: found.start()][-1:] in ("", "/", "?", "&"):
        yield rf"\b{found[1]}{found[2]}([^/?&#]+)"
    after = re.split("[?#]", address[found.end() :])[0].count("/")
    yield f"([^/?#]+){'/[^/?#]*' * after}(?:[?#]|\\Z)"


def _pattern_in_text(text: str, slot: Slot) -> str:
    """A pattern that finds a value by the shortest text before it, which has no numbers that may change."""
    value, shape = slot.value, _group_for(slot.value)
    if text.strip() == value:
        return shape
    if not _is_generated(slot):
        name = re.escape(slot.name)
        pattern = rf"/{name}\\?/{shape}" if slot.part == "path" else rf"\?{name}={shape}"
        return pattern if _finds_only(pattern, text, value) else ""
    for before in _leads(text, value):
        found = re.search(before + shape, text)
        if found and found[1] == value:
            return before + shape
    return ""


def _pattern_by_row(text: str, value: str, numbers: Collection[str]) -> str:
    """A pattern that finds the token of one row in a list, by that row's number."""
    for pieces in _pieces_before(text, value, _ROW):
        for at in reversed(range(2, len(pieces))):
            if pieces[at] in numbers:
                before = _general(pieces[at - 2 : at]) + pieces[at] + _general(pieces[at + 1 :])
                if _finds_only(pattern := before + _group_for(value), text, value):
                    return pattern
    return ""


def _pattern_by_count(text: str, value: str) -> str:
    """A pattern that finds a value by how many like it come first."""
    for before in _leads(text, value):
        values = re.findall(before + _group_for(value), text)
        if value in values:
            pattern = rf"(?s)\A(?>.*?{before}){{{values.index(value) + 1}}}{_group_for(value)}"
            if _finds_only(pattern, text, value):
                return pattern
    return ""


def _finds_only(pattern: str, text: str, value: str) -> bool:
    return bool(pattern) and set(re.findall(pattern, text)) == {value}


def _group_for(value: str) -> str:
    if value.isdigit():
        return r"(\d+)"
    return r"([\w-]+)" if re.fullmatch(r"[\w-]+", value) else r"""([^\s"'<>&]+)"""


def _leads(text: str, value: str) -> Iterator[str]:
    """Patterns for the text before a value, the shortest first."""
    for pieces in _pieces_before(text, value, _LEAD):
        for count in range(1, len(pieces) + 1):
            is_telling = len("".join(pieces[-count:])) >= 10 and pieces[-count].isalpha()
            if is_telling or count == len(pieces):
                yield _general(pieces[-count:])


def _pieces_before(text: str, value: str, length: int) -> Iterator[list[str]]:
    for found in itertools.islice(re.finditer(rf"(?<![\w-]){re.escape(value)}(?![\w-])", text), 10):
        yield re.findall(r"\w+|\s+|.", text[max(0, found.start() - length) : found.start()])


def _general(pieces: Sequence[str]) -> str:
    return "".join(map(_general_piece, pieces))


def _general_piece(piece: str) -> str:
    if piece.isspace():
        return r"\s+"
    return r"\w+" if re.search(r"\d", piece) or random_parts(piece) else re.escape(piece)
