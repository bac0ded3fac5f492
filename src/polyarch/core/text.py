"""Turns the bytes of users' files into text."""

from __future__ import annotations

import codecs
import math
from collections.abc import Iterable, Iterator
from itertools import chain

UTF_8 = "utf_8_sig"
"""The codec of UTF-8, with or without a byte order mark."""

_NARROW = ["ascii", "utf_8", "cp1252", "latin_1"]
"""In the order of preference.  Any bytes fit the last."""
_WIDE = ["utf_16", "utf_32", "utf_16_le", "utf_16_be"]
_SAMPLE = 4096


def unicode_encoding(data: bytes) -> str:
    """The Unicode encoding of a file that begins with these bytes."""
    encoding = _detected(_whole_characters(data[:_SAMPLE]))
    return encoding if encoding in _WIDE else UTF_8


def decoded(data: bytes, where: object, errors: str = "strict") -> str:
    """A file whose format demands Unicode, as text."""
    encoding = unicode_encoding(data)
    try:
        return data.decode(encoding, errors)
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        name = "-".join(encoding.upper().split("_")[:2])
        raise ValueError(f"{where}:{line}: this is not {name} text; save the file as UTF-8") from None


def decoded_pieces(pieces: Iterable[bytes]) -> Iterator[str]:
    """A log or a table as text, piece by piece.  It may also be in the Windows code page.  The first piece
    that is not ASCII decides."""
    pieces = iter(pieces)
    rest = b""
    for piece in pieces:
        data = rest + piece
        whole = _whole_characters(data)
        encoding = _detected(whole)
        if encoding in _WIDE or not whole.isascii():
            yield from codecs.iterdecode(chain([data], pieces), encoding, "replace")
            return
        yield whole.decode(encoding)
        rest = data[len(whole) :]
    yield rest.decode(_detected(rest), "replace")


def _detected(data: bytes) -> str:
    """The codec for some bytes.

    The library's threshold and ranking would take a short UTF-8 text for another encoding, and a few accents
    for Chinese.  So it says which encodings fit, and a narrow one wins unless it fills the text with zeros.
    """
    from charset_normalizer import from_bytes  # only a command that reads a file waits for it

    matches = from_bytes(data, cp_isolation=_NARROW + _WIDE, threshold=math.inf, preemptive_behaviour=False)
    fitting = [name for match in matches for name in match.could_be_from_charset]
    narrow = [name for name in _NARROW if name in fitting]
    wide = [name for name in fitting if name in _WIDE]
    preferred = wide + narrow if data.count(0) > len(data) / 3 else narrow + wide
    return UTF_8 if preferred[0] == "utf_8" else preferred[0]


def _whole_characters(data: bytes) -> bytes:
    """The bytes up to their last place at which no encoding is in the middle of a character."""
    for end in range(len(data) - len(data) % 4, 0, -4):
        if data[end - 2 : end].isascii():
            return data[:end]
    return data
