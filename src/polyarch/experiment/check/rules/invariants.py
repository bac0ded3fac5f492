"""Reads what an architecture's ``invariants`` gives."""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator
from typing import Any


def texts_in(given: Any, architecture: object) -> Iterator[str]:
    """Its violations, one by one.  ``ValueError`` for anything else, which might have meant one."""
    if type(given) is str:
        given = [given] if given else []
    elif not isinstance(given, Iterable):
        raise _wrong(given, architecture)
    for text in _all_of(given) if isinstance(given, Generator) else given:
        if not isinstance(text, str):
            raise _wrong(text, architecture)
        yield text


def _all_of(texts: Generator[Any, Any, Any]) -> Iterator[Any]:
    """A text that a generator returns is a violation too."""
    if last := (yield from texts):
        yield from last if isinstance(last, list | tuple) else [last]


def _wrong(value: Any, architecture: object) -> ValueError:
    what = f"a {type(value).__name__}" if value is not None else "None"
    return ValueError(
        f"{type(architecture).__name__}.invariants must yield a text for each violation, "
        f'such as "one leader: a and b lead", or return a list of them; it gave {what}'
    )
