"""EDN, the data format of Clojure, in which Jepsen and Knossos write their histories.

Vectors and lists become tuples, sets frozensets, and keywords strings that begin with a colon.  Tags, such as
``#jepsen.history.Op``, are ignored.
"""

from __future__ import annotations

import json
import re
from collections.abc import Hashable, Iterator
from decimal import Decimal, InvalidOperation
from typing import Any

from polyarch.core.limits import HISTORY

_BLANK = r"(?:[\s,]|;[^\n]*)*+"
_TOKEN = re.compile(
    _BLANK + r"""(?:(\#\{|[(\[{])|([)\]}])|"((?:[^"\\]|\\.)*+)"|(\\.[^\s,()\[\]{}"]*|[^\s,()\[\]{}";]+))?""",
    re.DOTALL,
)
"""An opening or closing bracket, a string, an atom, or nothing."""
_REST = re.compile(_BLANK + r"\Z")
_ENDS = {"(": ")", "[": "]", "{": "}", "#{": "}"}
_NAMED = {"nil": None, "true": True, "false": False}
_DISCARD: Any = object()


def elements(text: str) -> Iterator[tuple[int, Any]]:
    """The elements of the single vector or list in a text, or else the text's top-level values, each with its
    line.  ``ValueError`` if the text is not valid EDN."""
    whole = re.match(_BLANK + r"([(\[])", text)
    line, before = 1, 0
    for at, value in _values(text, whole.end(), whole[1]) if whole else _values(text, 0):
        line, before = line + text.count("\n", before, at), at
        yield line, value


def first(text: str) -> Any:
    """The first value of a text; None if there is none.  The rest of the text is ignored."""
    return next((value for _, value in _values(text, 0)), None)


def _values(text: str, at: int, around: str = "") -> Iterator[tuple[int, Any]]:
    """The values from a position on, with their positions, up to the end of the text or of the enclosing
    bracket, after which nothing may follow."""
    # The open brackets, and their elements so far.
    stack: list[tuple[str, int, list[Any]]] = [(around, at - 1, [])]
    while True:
        match = _TOKEN.match(text, at)
        assert match is not None  # it may be empty
        opening, closing, string, atom = match.groups()
        start, at = match.start(match.lastindex or 0), match.end()
        if opening:
            stack.append((opening, start, []))
            if len(stack) > HISTORY.depth:
                HISTORY.check_depth(len(stack), f"line {text.count(chr(10), 0, start) + 1}")
            continue
        if match.lastindex is None:
            if at < len(text) or stack[-1][0]:
                raise _error(text, at if at < len(text) else stack[-1][1], "this value is incomplete")
            return
        if atom and atom[0] in "#^" and atom[:2] != "##":  # a tag, metadata, or "ignore the next value"
            if atom in ("#_", "^"):
                stack[-1][2].append(_DISCARD)
            continue
        if closing:
            if len(stack) == 1:
                if around and (closing != _ENDS[around] or not _REST.match(text, at)):
                    raise _error(text, start, "the history ends here, but more text follows")
                return
            opening, start, items = stack.pop()
            if closing != _ENDS[opening] or (opening == "{" and len(items) % 2):
                raise _error(text, start, f"the bracket {opening} is not closed correctly")
            value = _collection(opening, items)
            if opening == "{" and len(value) < len(items) // 2:
                raise _error(text, start, "this map has a duplicate key")
        else:
            value = _atom(atom) if atom else _string(string)
        siblings = stack[-1][2]
        if siblings and siblings[-1] is _DISCARD:
            siblings.pop()
        elif len(stack) == 1:
            yield start, value
        else:
            siblings.append(value)


def _error(text: str, at: int, what: str) -> ValueError:
    return ValueError(f"line {text.count(chr(10), 0, at) + 1}: {what}")


def _collection(opening: str, items: list[Any]) -> Any:
    if opening == "{":
        return {_key(key): value for key, value in zip(items[::2], items[1::2])}
    return frozenset(map(_key, items)) if opening == "#{" else tuple(items)


def _key(value: Any) -> Hashable:
    try:
        hash(value)
    except TypeError:
        return repr(value)
    return value  # type: ignore[no-any-return]


def _string(string: str) -> str:
    try:
        return json.loads(f'"{string}"', strict=False) if "\\" in string else string
    except json.JSONDecodeError:  # an escape sequence that only Clojure has
        return string


def _atom(atom: str) -> Any:
    if atom in _NAMED:
        return _NAMED[atom]
    if atom.lstrip("+-")[:1].isdigit():
        for suffix, number in (("N", int), ("M", Decimal)):
            try:
                return number(atom.removesuffix(suffix))
            except ValueError, InvalidOperation:
                continue
    return atom
