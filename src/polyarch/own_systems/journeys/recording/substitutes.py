"""When a recorded request is sent again, its answer has other tokens.  Later requests must use those.

No capture is needed: a value that only the old answer has is replaced by the value that the new answer has
after the same word.  A wrong substitute does no harm, because a control follows."""

from __future__ import annotations

import itertools
import operator
import re
from collections import Counter
from collections.abc import Iterator, Mapping
from urllib.parse import quote, unquote

from msgspec.structs import replace

from polyarch.core import Request, Response
from polyarch.own_systems.requests.cookies import name_and_value

_WORD = re.compile(r"[\w.%-]+")
_QUOTED = re.compile(r"[\w.%+/:|-]+=*")
"""A value may be one segment of a path, or Base64 with slashes of its own."""
_SHORTEST = 8
"""Shorter values would match by chance.  Small ids need no substitutes, since counters are rewound."""
_CONTEXTS = 1, 8
"""The numbers of words before a value by which it is found.  The longer wins: a list may have another order,
and a link names its object shortly before its token."""
_GROWTH = 1 << 18
"""Characters by which an answer may have grown.  A recording keeps only the beginning of a large answer, so
the rest of the new one has no counterpart."""


def substitutes(old: Response, new: Response) -> dict[str, str]:
    """The new value for each old one."""
    found = _in_texts(_text(old), _text(new))
    cookies = dict(map(name_and_value, new.cookies))
    found |= {value: cookies[name] for name, value in map(name_and_value, old.cookies) if name in cookies}
    spellings = {}
    for value, other in found.items():
        if len(value) >= _SHORTEST and value != other:
            spellings[unquote(value)] = unquote(other)
            spellings[quote(value, safe="")] = quote(other, safe="")
            spellings[value] = other
    return spellings


def with_substitutes(
    request: Request, values: Mapping[str, str], renewed: Mapping[str, str] | None = None
) -> Request:
    """The request as it would have been sent after the new answers.  ``renewed``: see ``Exchange``."""
    inherited = {
        value: values[origin]
        for value, origin in (renewed or {}).items()
        if origin in values and len(value) >= _SHORTEST
    }
    values = {**inherited, **values}
    longest_first = sorted(values, key=len, reverse=True)

    def changed(text: str) -> str:
        for old in longest_first:
            text = text.replace(old, values[old])
        return text

    body = changed(request.body.decode(errors="surrogateescape")).encode(errors="surrogateescape")
    headers = {name: changed(value) for name, value in request.headers.items()}
    return replace(request, target=changed(request.target), headers=headers, body=body)


def _text(response: Response) -> str:
    headers = (f"{name} {value}" for name, value in sorted(response.headers.items()) if name != "date")
    return " ".join([*headers, response.body.decode(errors="replace")])


def _in_texts(old: str, new: str) -> dict[str, str]:
    found: dict[str, str] = {}
    if new.startswith(old):
        return found
    new = new[: len(old) + _GROWTH]
    for pattern in _WORD, _QUOTED:
        before, after = pattern.findall(old), pattern.findall(new)
        common = {*before}.intersection(after)
        for left, arrived in zip(_by_place(before, common), _by_place(after, common)):
            found |= {value: arrived[place] for place, value in left.items() if place in arrived}
    return found


def _by_place(words: list[str], common: set[str]) -> Iterator[dict[object, str]]:
    """For each of the contexts, the words that are not common, by the common words before them."""
    is_common = list(map(common.__contains__, words))
    anchors = tuple(itertools.compress(words, is_common))
    positions = list(itertools.compress(itertools.count(), map(operator.not_, is_common)))
    for context in _CONTEXTS:
        found, counts = dict[object, str](), Counter[object]()
        for skipped, at in enumerate(positions):
            end = at - skipped
            anchor = anchors[max(0, end - context) : end]
            counts[anchor] += 1
            found[anchor, counts[anchor]] = words[at]
        yield found
