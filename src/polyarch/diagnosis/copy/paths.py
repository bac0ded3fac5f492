"""Tells the ids in a path from its words."""

import re
from collections.abc import Callable
from urllib.parse import parse_qsl, quote_plus, unquote

from polyarch.core.random_text import random_parts
from polyarch.core.redaction import redacted, redacted_setting
from polyarch.runtimes.links.protocols.names import without_values

_SMALL_ID = re.compile(r"\d{1,4}")
"""Counters hand out the same in every run, so a name may keep it."""
_RANDOM_LETTERS = re.compile(r"[a-z][A-Z]{2}|[A-Z][a-z]?[A-Z][a-z]?[A-Z]|^[a-f]{8,}$")


def is_same_page(one: str, other: str) -> bool:
    """Whether two paths differ only in their ids."""
    parts, others = one.split("/"), other.split("/")
    return len(parts) == len(others) and all(
        a == b or "N" in (a, b) or _RANDOM_LETTERS.search(a + b) for a, b in zip(parts, others)
    )


def without_ids(target: str, is_a_key: Callable[[str], bool] = lambda _: False) -> str:
    """A path that is the same in each run and holds no token, with the first field of its query."""

    def masked(path: str) -> str:
        return "/".join(
            "*" if is_id(unquote(part)) or is_a_key(unquote(part)) else part for part in path.split("/")
        )

    # Ids go first: a replay knows more secrets than a recording does at this point, and needs the same name.
    path, _, query = target.partition("?")
    path = "/".join("*" if random_parts(part) else part for part in path.split("/"))
    text = redacted_setting(masked(path))
    for name, value in parse_qsl(query)[:1]:
        field = redacted(f"?{name}={quote_plus(masked(value), '/*')}")
        text += f"?{masked(name)}={unquote(field.rpartition('=')[2])}"
    return text.replace(" ", "+")


def _is_a_long_word(text: str) -> bool:
    """Such as ``internationalization``.  Random letters have fewer vowels, and more rare consonants."""
    if not re.fullmatch("[a-z]{20,40}", text) or re.search("[^aeiouy]{5}|q[^u]|[jxz].*[jxz]|^[a-f]+$", text):
        return False
    return 3 * len(re.findall("[aeiou]", text)) >= len(text)


def is_id(text: str) -> bool:
    """Whether a part of a path differs from run to run."""
    if _SMALL_ID.fullmatch(text) or _is_a_long_word(text):
        return False
    return without_values(text) != text or bool(_RANDOM_LETTERS.search(text))
