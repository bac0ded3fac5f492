"""The values that are known to be secret, and the places where each of them is masked.

Most values are masked wherever they stand.  A *common* value, such as the password ``admin`` or a PIN, is
also a word or a figure of Polyarch's own sentences.  It is masked everywhere in users' data.  In a sentence,
it is masked only where data is quoted: in a request, a call, a key or quotation marks.  A common password of
the system's own files, such as ``postgres``, often names its hosts, folders and keys too.  It stays readable
as a part of such a name."""

from __future__ import annotations

import functools
import html
import json
import re
from collections import defaultdict
from collections.abc import Collection, Iterable
from pathlib import Path
from urllib.parse import quote, quote_plus, unquote

MASK = "***"

_DISTINCT = 6
"""Length from which a value is not a part of another word or a figure by chance."""
_LONG = 16
"""Length from which a value is masked inside other words too."""
_SHORTEST_NUMBER = 3
"""The length of a card's code."""
_LONGEST = 2000
"""Of a longer value, such as an encoded file, only the beginning is searched for."""
_WORDS = re.compile(r"[A-Za-z -]+")
_ESCAPES = (r"[0-9\[]m", r"\\[nrt]", "%[0-9A-F]{2}")
"""A word may begin right after a colour code or an escape."""
_AFTER_A_NAME = r"""=|\\?["']\s*:"""
"""The name of a field stays readable, even if it is ``password`` and so is the password."""
_JOINS = "[./_-]"
_QUOTED_DATA = re.compile(
    r"""\b[A-Z]{3,}\ (?P<operand>[^\s"']++)                   # a request or a call
    | (?<!\w)(?<!\w\[)(?P<quote>["'])[^\s"']++(?P=quote)(?!\s*:)  # a value, but no field's name
    | (?<=[\w\]]=)[^\s&"']++
    | (?<![\w.*/:-])(?![\w./-]++:\d)(?P<key>[\w.*-]++(?::[\w.*-]++)++)  # not a line of a file, nor a port
    """,
    re.VERBOSE,
)


class Values:
    """A set of texts that can be searched for all at once."""

    def __init__(self, unless_before: str = "(?!)", unless_after: str = "") -> None:
        """``unless_before``: a pattern for what must not follow a word.  ``unless_after``: one of a fixed
        length for what must not precede it."""
        self._unless_before, self._unless_after = unless_before, unless_after
        self._patterns: dict[str, str] = {}
        self._compiled: re.Pattern[str] | None = None

    def add(self, value: str, *, is_a_word: bool = False) -> None:
        """``is_a_word``: whether it counts only as a whole word."""
        if not value or value in self._patterns:
            return
        rest = re.escape(value[1:_LONGEST])
        if is_a_word:
            whole = re.escape(value[0]) + rest
            beginnings = "|".join(f"(?<={escape}{whole})" for escape in _ESCAPES)
            rest += rf"(?:(?<![A-Za-z0-9]{whole})|{beginnings})(?![A-Za-z0-9]|{self._unless_before})"
            if self._unless_after:
                rest += f"(?<!{self._unless_after}{whole})"
            if value.isdecimal():
                rest += rf"(?<!\d\.{whole})"
        self._patterns[value] = rest
        self._compiled = None

    def masked(self, text: str) -> str:
        """The text without these values."""
        if not self._patterns:
            return text
        self._compiled = self._compiled or self._compile()
        return self._compiled.sub(MASK, text)

    def _compile(self) -> re.Pattern[str]:
        """Grouping by the first character keeps the search fast for the thousands of ids of an import."""
        groups = defaultdict[str, list[str]](list)
        for value in sorted(self._patterns, key=len, reverse=True):
            groups[value[0]].append(self._patterns[value])
        return re.compile("|".join(f"{re.escape(first)}(?:{'|'.join(g)})" for first, g in groups.items()))


class KnownSecrets:
    """The secrets that this process has seen."""

    def __init__(self) -> None:
        self.configured = Values()
        """Those of the system's files, which are the same in every run."""
        self.names: set[str] = set()
        """The names and paths of the system and its services, which must stay readable."""
        self.routes: set[str] = set()
        """The words that are a part of the application's paths, whatever the password."""
        self.of_the_project: dict[str, None] = {}
        """The secrets of the system's files, in the order in which they were found."""
        self._distinct = Values()
        self._words = Values(unless_before=rf"{_AFTER_A_NAME}|(?:{_JOINS}|:)[\w*/]", unless_after=_JOINS)
        self._common = Values(unless_before=_AFTER_A_NAME)

    def add_sent(self, secret: str) -> None:
        """Add a value that a user has sent."""
        if secret.isdecimal() and len(secret) < _SHORTEST_NUMBER:
            return
        for spelling in sorted({*spellings(secret), *_as_in_names(secret)}):
            if self._is_common(spelling):
                self._common.add(spelling, is_a_word=True)
            else:
                self._distinct.add(spelling, is_a_word=len(spelling) < _DISTINCT)

    def add_of_the_project(self, secret: str, *, is_a_name: bool) -> None:
        """Add a value of the system's files.  ``is_a_name``: whether it also names a user or a service."""
        self.of_the_project[secret] = None
        for spelling in sorted(spellings(secret)):
            if is_a_name or self._is_common(spelling):
                self._words.add(spelling, is_a_word=True)
            else:
                self._distinct.add(spelling, is_a_word=len(spelling) < _LONG)

    def masked(self, text: str) -> str:
        """The text without the values that are secret wherever they stand."""
        return self.configured.masked(self._distinct.masked(text))

    def masked_in_data(self, data: str) -> str:
        """A text of the application or of its users, without the common values."""
        return self._words.masked(self._common.masked(data))

    def masked_in_sentence(self, sentence: str) -> str:
        """A text of Polyarch, without the common values in the data that it quotes."""
        if self.masked_in_data(sentence) == sentence:
            return sentence
        return _QUOTED_DATA.sub(self._masked_quotation, sentence)

    def _masked_quotation(self, found: re.Match[str]) -> str:
        spared: Collection[str] = self.names if found["key"] else ()  # as in --fault crash:redis
        if (found["operand"] or "").startswith("/"):
            spared = self.routes
        verb = found[0].removesuffix(found["operand"]) if found["operand"] else ""
        path, mark, query = found[0].removeprefix(verb).partition("?")
        is_spared = any(
            self._common.masked(word) == MASK and is_word_of(word, path) for word in sorted(spared)
        )
        if not is_spared:
            is_a_value = not (found["operand"] or found["key"] or path.strip("\"'") in self.names)
            path = self.masked_in_data(path) if is_a_value else self._common.masked(path)
        return verb + path + mark + self.masked_in_data(query)

    def _is_common(self, value: str) -> bool:
        if len(value) < _DISTINCT and not value.isalpha():
            return True
        if value in self.routes or any(value in name for name in sorted(self.names)):
            return True
        return is_own_word(value)


def spellings(secret: str) -> set[str]:
    """A secret as programs write it into URLs, JSON, pages and logs."""
    return {
        secret,
        unquote(secret),
        quote(secret, errors="replace"),
        quote(secret, "", errors="replace"),
        quote_plus(secret, errors="replace"),
        json.dumps(secret)[1:-1],
        json.dumps(secret, ensure_ascii=False)[1:-1],
        repr(secret)[1:-1],
        html.escape(secret),
        html.escape(secret, quote=False),
    }


def _as_in_names(secret: str) -> Iterable[str]:
    """The names of keys and calls have a star or an N in place of a number, which hides only a part."""
    if secret.isdecimal() and float(secret) >= 10 ** (_SHORTEST_NUMBER - 1):
        yield f"{float(secret):g}"  # as a finding quotes a number
    starred = re.sub(r"[^\W_]*\d[^\W_]*", "*", secret)
    if sum(map(str.isalpha, starred)) >= _DISTINCT:
        yield re.sub(r"\*(?:[-_.:]?\*)+", "*", starred)
        yield re.sub(r"\d+", "N", secret)


def is_word_of(word: str, text: str) -> bool:
    """Whether a text has this whole word."""
    return word in text and bool(re.search(rf"(?<![A-Za-z0-9]){re.escape(word)}(?![A-Za-z0-9])", text))


@functools.lru_cache(maxsize=1024)
def is_own_word(value: str) -> bool:
    """Whether masking a value everywhere could change Polyarch's own wording, which its source holds."""
    if not _WORDS.fullmatch(value):
        return False
    return value in _own_words() if len(value) >= _DISTINCT else is_word_of(value, _own_words())


@functools.cache
def _own_words() -> str:
    files = Path(__file__).parents[1].rglob("*.py")
    return "\n".join(file.read_text(encoding="utf-8") for file in files)
