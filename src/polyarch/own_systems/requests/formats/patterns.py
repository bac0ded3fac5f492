"""A text that matches a regular expression.  The expression is parsed, never run."""

from __future__ import annotations

import re
import string
import warnings
from collections.abc import Iterable
from re import _parser  # type: ignore[attr-defined]
from typing import Any

_LONGEST = 2000
_CANDIDATES = string.ascii_lowercase + string.digits[::-1] + string.ascii_uppercase + string.punctuation + " "
_CLASSES = {"DIGIT": string.digits, "WORD": string.ascii_letters + string.digits + "_", "SPACE": " "}


def matching(pattern: str, shortest: int, longest: float) -> str | None:
    """A text of a length within the bounds; None if none is found, or if the pattern looks around."""
    try:
        with warnings.catch_warnings(action="ignore"):
            tree = _parser.parse(re.sub(r"\(\?<(?=\w)", "(?P<", pattern.replace(r"\p{L}", "a")))
        for more in (1, 0):
            if shortest <= len(text := _Writer(more).text(tree)) <= longest:
                return text
        text = _Writer(shortest - len(text)).text(tree)
    except re.error, LookupError, OverflowError, RecursionError:
        return None
    text = text if pattern.endswith("$") else text.ljust(shortest, "x")
    return text if shortest <= len(text) <= longest else None


class _Writer:
    def __init__(self, more: int) -> None:
        self.more = more
        """Characters that repetitions are to add beyond their minimum."""

    def text(self, tree: Iterable[tuple[Any, Any]]) -> str:
        return "".join(self.part(str(kind), value) for kind, value in tree)

    def part(self, kind: str, value: Any) -> str:
        if kind.endswith("_REPEAT"):
            least, most, inner = value
            once = self.text(inner)
            extra = max(0, min(most - least, -(-self.more // max(len(once), 1))))
            self.more -= extra * len(once)
            if (least + extra) * len(once) > _LONGEST:
                raise OverflowError
            return once * int(least + extra)
        if kind == "IN":
            return _one_of([(str(name), item) for name, item in value])
        if kind in ("SUBPATTERN", "BRANCH"):
            return self.text(value[-1] if kind == "SUBPATTERN" else value[1][0])
        if kind == "LITERAL":
            return chr(value)
        return {"AT": "", "ANY": "a", "NOT_LITERAL": "b" if value == ord("a") else "a"}[kind]


def _one_of(items: list[tuple[str, Any]]) -> str:
    def contains(kind: str, item: Any, character: str) -> bool:
        if kind == "CATEGORY":
            return (character in _CLASSES[str(item).rpartition("_")[2]]) != ("NOT" in str(item))
        return bool(item[0] <= ord(character) <= item[1] if kind == "RANGE" else item == ord(character))

    own = "".join(
        chr(item[0] if kind == "RANGE" else item) for kind, item in items if kind in ("RANGE", "LITERAL")
    )
    for character in _CANDIDATES + own:
        if any(contains(*item, character) for item in items) != (items[0][0] == "NEGATE"):
            return character
    raise LookupError
