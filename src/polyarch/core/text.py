"""Turns the bytes of users' files into text."""

from __future__ import annotations

import codecs
import json
from collections.abc import Iterable, Iterator
from itertools import chain


def decoded(data: bytes, where: object, errors: str = "strict") -> str:
    """A file whose format demands Unicode, as text."""
    try:
        return data.decode(json.detect_encoding(data), errors)
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        name = error.encoding.upper()
        raise ValueError(f"{where}:{line}: this is not {name} text; save the file as UTF-8") from None


def unicode_pieces(pieces: Iterator[bytes], errors: str) -> Iterator[str]:
    """A long file whose format demands Unicode, as text.  No character is split between two pieces."""
    first = next(filter(None, pieces), b"")
    return codecs.iterdecode(chain([first], pieces), json.detect_encoding(first), errors)


def decoded_pieces(pieces: Iterable[bytes]) -> Iterator[str]:
    """A log or a table as text, piece by piece.  A spreadsheet may have saved it in the Windows code page."""
    from bs4.dammit import UnicodeDammit  # only a command that reads such a file waits for it

    for piece in unicode_pieces(iter(pieces), "surrogateescape"):
        data = piece.encode(errors="surrogateescape")
        yield UnicodeDammit(data, user_encodings=["utf-8", "windows-1252", "latin-1"]).unicode_markup or ""
