"""Finds the parts of a text that look randomly generated, such as keys, tokens and UUIDs.

People join letters that can be spoken, and seldom switch between letters and digits or between cases.  Each
pair of neighbouring characters is therefore evidence for or against chance, and the evidence is added up."""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterator

UUID = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE)

_FOLLOWERS = {
    "a": "abcdfghijklmnprstuvwxyz", "b": "abeijlorsuy", "c": "acehiklorstuyz", "d": "abdegilorsuy",
    "e": "abcdefghijklmnopqrstuvwxyz", "f": "aefilortuy", "g": "aeghilnorsuy", "h": "aeilortu",
    "i": "abcdefgjklmnoprstvxyz", "j": "aeiou", "k": "aehilnorstu", "l": "adefilmnopstuvy",
    "m": "abeilmopsu", "n": "acdefghijklmnopstuvyz", "o": "abcdefgiklmnoprstuvwxy", "p": "aehiloprstuy",
    "q": "lu", "r": "abcdefgiklmnoprstuvwyz", "s": "acefhiklmnopqstuwy", "t": "acefhilmnorstuwyz",
    "u": "abcdefgiklmnoprst", "v": "aeio", "w": "aehinors", "x": "aceipt", "y": "aceilmnopst", "z": "aeiouy",
}  # fmt: skip
"""The letters that commonly follow each letter in languages with the Latin alphabet.  These are half of all
pairs, and about 97 % of the pairs in words."""
_COMMON_PAIR = -0.5
_RARE_PAIR = 2.5
_NEW_CASE = 1.0
_DIGIT_BESIDE_A_LETTER = 1.5
_LETTER_OF_A_LONG_WORD = 0.45
_ENOUGH = 6.5
"""The evidence from which a text counts as random."""
_SHORTEST = 8

_RUN = re.compile(r"\\u[0-9a-fA-F]{4}|\\[nrt]|(?P<run>(?:[A-Za-z0-9+/_-]|%2[BFbf])++)|%[0-9A-Fa-f]{2}")
"""The characters of Base64 in its several spellings.  Other escapes end a run."""
_WORD = re.compile(rf"%2[BF]|(?P<word>{UUID.pattern}(?![A-Z0-9])|[A-Z0-9]+)", re.IGNORECASE | re.ASCII)
_HEXADECIMAL = re.compile(r"(?=.*[a-f])(?=.*\d)[0-9a-f]{10,}|(?=.*[A-F])(?=.*\d)[0-9A-F]{10,}")
_LONG_NUMBER = re.compile(r"(?!1[5-9]\d{17}$|20\d\d[01]\d[0-3])\d{18,}")
"""Longer than a card's number or a measurement, and neither a time in nanoseconds nor a date."""
_MIXED = re.compile(r"(?=.*[a-z])(?=.*[A-Z])(?=.*\d[A-Za-z]+\d).{16,}")
"""Names have no digits in several places between letters of both cases."""
_ASSET = re.compile(
    r"(?<![\w-])[\w-]++(?:\.chunk|\.min|\.bundle)*\.(?:m?js|css|map|wasm|woff2?|ttf)\b"
    r"|(?<![\w-])[a-z][\w-]*[.-]\w{8,12}\.(?:png|jpe?g|gif|svg|webp|avif|ico)\b",
    re.ASCII,
)
"""The name of a file to which a bundler has added a hash of its content."""
_LONGEST_NAME = 100


def is_random(text: str) -> bool:
    """Whether all of a text is one random value."""
    return next(random_spans(text), None) == (0, len(text))


def random_parts(text: str) -> list[str]:
    """The random values in a text, as they are spelt there."""
    return [text[begin:end] for begin, end in random_spans(text)]


def random_spans(text: str) -> Iterator[tuple[int, int]]:
    """The beginning and the end of each random value in a text."""
    for run in _RUN.finditer(text):
        if len(run["run"] or "") < _SHORTEST:
            continue
        for begin, end in _spans_in(run):
            if not _is_in_an_asset_name(text, begin, end):
                yield begin, end


def _spans_in(run: re.Match[str]) -> Iterator[tuple[int, int]]:
    """A run may be one value in Base64, or a path or a name with values between its words."""
    words = [word for word in _WORD.finditer(run.string, *run.span()) if word["word"]]
    for stand_alone, group in itertools.groupby(words, key=lambda word: _stands_alone(word[0])):
        neighbours = list(group)
        unusual = [at for at, word in enumerate(neighbours) if not _is_plain(word[0])]
        core = neighbours[unusual[0] : unusual[-1] + 1] if unusual else []
        if not stand_alone and _are_random([word[0] for word in core]):
            yield core[0].start(), core[-1].end()
        else:
            yield from (word.span() for word in core if _are_random([word[0]]))


def _stands_alone(word: str) -> bool:
    """Whether a word is not a piece of a longer random value."""
    return _has_the_form_of_an_id(word) or (len(word) >= 5 and word.islower() and _is_plain(word))


def _has_the_form_of_an_id(word: str) -> bool:
    return any(form.fullmatch(word) for form in (UUID, _HEXADECIMAL, _LONG_NUMBER))


def _are_random(words: list[str]) -> bool:
    characters = "".join(words)
    if len(characters) < _SHORTEST or not _is_varied(characters):
        return False
    if len(words) == 1 and (_has_the_form_of_an_id(characters) or _MIXED.fullmatch(characters)):
        return True
    # People also join abbreviations and numbers, as in h264-mp4-1080p, so each further word needs more.
    return sum(map(_evidence, words)) >= _ENOUGH + _DIGIT_BESIDE_A_LETTER * (len(words) - 1)


def _is_plain(word: str) -> bool:
    has_one_case = word.islower() or word.isupper() or word.istitle()
    return len(word) >= 3 and word.isalpha() and has_one_case and _evidence(word) < 0


def _is_varied(text: str) -> bool:
    """Fixtures such as 00000000-0000-0000-0000-000000000001 are not."""
    return len(set(text) - {"-"}) > 4


def _evidence(word: str) -> float:
    total = 0.0
    for first, second in itertools.pairwise(word):
        if first.isdigit() != second.isdigit():
            total += _DIGIT_BESIDE_A_LETTER
        elif first.islower() and second.isupper():
            total += _NEW_CASE
        elif first.isalpha():
            total += _COMMON_PAIR if second.lower() in _FOLLOWERS[first.lower()] else _RARE_PAIR
    total += _NEW_CASE * len(re.findall("[a-z][A-Z]{2}|[A-Z][a-z][A-Z]", word))
    excess = re.findall("[a-z]{10}([a-z]+)|[A-Z]{10}([A-Z]+)", word)
    return total + _LETTER_OF_A_LONG_WORD * sum(len(lower + upper) for lower, upper in excess)


def _is_in_an_asset_name(text: str, begin: int, end: int) -> bool:
    nearby = _ASSET.finditer(text, max(0, begin - _LONGEST_NAME), end + _LONGEST_NAME)
    return end - begin < _LONGEST_NAME and any(name.start() < end < name.end() for name in nearby)
