"""Cuts a document to a number of lines.  It keeps the answer and the beginning of each table."""

from __future__ import annotations

import dataclasses
import io
import re
from collections.abc import Iterable, Sequence

from rich.console import Console, RenderableType

from polyarch.report.document import Cell, Document, Grid, Row
from polyarch.report.table import grid_lines, shown

_ANSWER, _WARNINGS, _CELL = 6, 4, 7
"""The most lines for each."""
_ROWS = 10
_FIRST = 0.6
"""The share of the tables' lines that the first of them gets before the others get any."""
_FIRST_WORD, _LAST_WORD = re.compile(r"^\S{0,20} "), re.compile(r" \S{0,20}$")
"""What a cut leaves of a word.  A part of a longer one, such as an address, still tells something."""
_MORE = "What follows was shortened; --full prints all of it."


def shortened(document: Document, width: int, lines: int) -> Document:
    """The document itself if it fits.  Its first table matters most."""
    if height(shown(document, width), width) <= lines:
        return document
    rest = dataclasses.replace(
        document,
        brief=(),
        answer=_first(document.answer, _ANSWER * width, width, 1, "sentences"),
        about=_MORE,
        warnings=_first(document.warnings, _WARNINGS * width, width, width // 2, "warnings"),
    )
    room = lines - height(shown(rest, width), width)
    tables = [_Table(grid, width) for grid in document.brief if grid.rows]

    def grow(those: Sequence[_Table], lines: float) -> None:
        while those:
            those = [one for one in those if one.grow(lines - sum(table.height for table in tables))]

    grow(tables[:1], _FIRST * room)
    grow(tables, room)
    return dataclasses.replace(rest, brief=[table.beginning(table.count) for table in tables if table.count])


class _Table:
    """The beginning of a table.  A row without a name stays with the one before it."""

    def __init__(self, grid: Grid, width: int) -> None:
        self.grid, self.width = grid, width
        self.ends = [*(at for at, row in enumerate(grid.rows) if at and row[0]), len(grid.rows)]
        self.count = self.height = 0

    def beginning(self, count: int) -> Grid:
        grid, left = self.grid, len(self.ends) - count
        notes = [f"… and {left} more" if left else "", cut(grid.note, 2 * self.width)]
        rows = [self._row(row) for row in grid.rows[: self.ends[count - 1]]]
        title = cut(grid.title, 2 * self.width)
        return dataclasses.replace(grid, title=title, rows=rows, note="\n".join(filter(None, notes)))

    def _row(self, row: Row) -> Row:
        most = _CELL * self.width
        return [
            cut(one, most) if isinstance(one, str) else Cell(cut(one.text, most), one.tone) for one in row
        ]

    def grow(self, room: float) -> bool:
        """Take one more entry, if it needs no more than so many lines."""
        if self.count == min(len(self.ends), _ROWS):
            return False
        needed = 1 + height(grid_lines(self.beginning(self.count + 1), self.width), self.width)
        if fits := needed - self.height <= room:
            self.count, self.height = self.count + 1, needed
        return fits


def cut(text: str, most: int) -> str:
    """A long text loses its middle, because its end says what has happened.  A command stays whole."""
    if len(text) <= most or text.startswith("polyarch "):
        return text
    head, tail = text[: most // 2], text[-most // 2 :]
    return f"{_LAST_WORD.sub('', head)} … {_FIRST_WORD.sub('', tail)}"


def _first(texts: Sequence[str], room: int, width: int, gap: int, what: str) -> list[str]:
    """The texts that fit so many characters.  ``gap``: those that are lost after each."""
    kept = []
    for text in (cut(one, (_CELL - 2) * width) for one in texts):
        if len(text) + gap <= room:
            kept.append(text)
            room -= len(text) + gap
    left = len(texts) - len(kept)
    return [*kept, f"Further {what} are left out ({left})."] if left else kept


def height(parts: Iterable[RenderableType], width: int) -> int:
    """The number of lines that they take."""
    console = Console(file=(text := io.StringIO()), width=width, force_jupyter=False, emoji=False)
    for part in parts:
        console.print(part, crop=False)
    return text.getvalue().count("\n")
