"""Logs and tables as servers, spreadsheets and people save them."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Iterator, Mapping, Sequence
from decimal import Decimal
from itertools import chain, islice
from operator import itemgetter

from polyarch.core.limits import TRACE, File, Limit, PastLimit
from polyarch.core.text import decoded_pieces

_LONGEST_LINE = 1_000_000
_ABOVE = 20
"""Number of lines in which a header is searched."""
_TYPED = str.maketrans({"\u2212": "-", "£": None, " ": None, "\xa0": None, "\u202f": None})
"""Characters in numbers besides digits: a minus sign, a currency, and spaces between thousands."""
_THOUSANDS = re.compile(r",\d{3}(?!\d)")


def text_lines(file: File, limit: Limit = TRACE) -> Iterator[str]:
    """The lines of a file, with their ends.  It may be compressed, in any Unicode encoding or in the Windows
    code page, and is never in memory as a whole."""
    begun, number = "", 1
    for piece in chain(filter(None, decoded_pieces(limit.pieces(file))), [""]):
        lines = io.StringIO(begun + piece, newline="").readlines()
        if max(map(len, lines), default=0) > _LONGEST_LINE:
            number += lines.index(max(lines, key=len))
            raise PastLimit(f"{file}, line {number}: too long: the limit is {_LONGEST_LINE:,} characters")
        begun = lines.pop() if piece and lines else ""
        number += len(lines)
        yield from lines


class NoHeader(ValueError):
    """None of a file's first lines names all the columns."""

    def __init__(self, message: str, found: int = 0) -> None:
        super().__init__(message)
        self.found = found
        """How many of the columns the best line names."""


class Table:
    """Some columns of a file with commas, semicolons, tabs or bars.  It may have lines above its header,
    further columns and empty rows."""

    def __init__(self, file: File, columns: Mapping[str, Sequence[str]]) -> None:
        """``columns``: for at least two, the accepted names in lower case without punctuation."""
        self.file = file
        self._above, self._delimiter, self._places, self._width = self._header(columns)
        self.decimal_comma = self._delimiter != ","
        """Whether its numbers may have one."""

    def _header(self, columns: Mapping[str, Sequence[str]]) -> tuple[int, str, list[int], int]:
        """The header's line, the separator, the positions of the wanted columns, and the number of all."""
        best: tuple[int, int, list[str]] = -1, 0, []
        for number, line in enumerate(islice(text_lines(self.file), _ABOVE), 1):
            for delimiter in ",;\t|":
                cells = next(csv.reader([line[:100_000]], delimiter=delimiter, skipinitialspace=True))
                names = [re.sub(r"\W|_", "", name).lower() for name in cells]
                places = [next((names.index(n) for n in own if n in names), -1) for own in columns.values()]
                if -1 not in places:
                    return number, delimiter, places, len(names)
                missing = [name for name, place in zip(columns, places) if place < 0]
                best = max(best, (len(columns) - len(missing), -number, missing))
        found, above, missing = best
        if not above:
            raise ValueError(f"{self.file} is empty: its first line must be {','.join(columns)}")
        wanted = f"no column {missing[0]!r}; the columns must be {', '.join(columns)}"
        raise NoHeader(f"{self.file}, line {-above}: {wanted}", found)

    def __iter__(self) -> Iterator[tuple[int, tuple[str, ...]]]:
        """The number of each row's line, and its fields in the order of the wanted columns."""
        above, width, pick = self._above, self._width, itemgetter(*self._places)
        lines = islice(text_lines(self.file), above, None)
        reader = csv.reader(lines, delimiter=self._delimiter, strict=True)
        try:
            for fields in reader:
                if len(fields) != width or not fields[0].strip():
                    if not any(map(str.strip, fields)):
                        continue
                    if len(fields) < width or any(fields[width:]):
                        raise self.error(
                            above + reader.line_num, f"{len(fields)} fields; the header names {width}"
                        )
                yield above + reader.line_num, pick(fields)
        except csv.Error as error:
            raise self.error(above + reader.line_num, f"{error}: not comma-separated values") from None

    def error(self, line: int, what: object) -> ValueError:
        """The error for a line."""
        return ValueError(f"{self.file}, line {line}: {what}")


def typed_number(text: str, comma: bool) -> Decimal:
    """Parse a number; ``comma``: it may have a decimal comma, because columns are separated by another
    character.  Otherwise three digits after a comma are thousands."""
    text = text.translate(_TYPED)
    if "," in text and (comma or not _THOUSANDS.search(text)):
        text = text.replace(".", "").replace(",", ".")
    return Decimal(text.replace(",", ""))
