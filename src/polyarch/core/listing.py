"""Messages that list several problems, one a line."""

from __future__ import annotations

from collections.abc import Sequence

_ITEM = "\n  - "


def listed(heading: str, problems: Sequence[str]) -> str:
    """The only problem, or a heading with all of them below it."""
    items = list(dict.fromkeys(" ".join(problem.split()) for problem in problems))
    return items[0] if len(items) == 1 else _ITEM.join([f"{heading}:", *items])


def items_of(message: str) -> list[str]:
    """The problems that a message lists, or the message itself."""
    first, *others = (" ".join(part.split()) for part in message.split(_ITEM))
    return others or [first]


def compact(message: str) -> str:
    """The message on one line, or on one line for each problem that it lists."""
    return _ITEM.join(" ".join(part.split()) for part in message.split(_ITEM))
