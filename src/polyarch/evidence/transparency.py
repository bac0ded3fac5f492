"""The topic of distribution transparency, which ``polyarch transparency`` measures."""

from __future__ import annotations

from collections.abc import Iterator

from polyarch import api
from polyarch.core import parameter
from polyarch.evidence.machines.topic import Found, Tell, Topic, Value
from polyarch.report.document import Cell
from polyarch.report.transparency import transparency_document


class Transparency(Topic):
    """What do clients notice when parts are elsewhere, move, are replicated, or fail?"""

    name = "transparency"
    architectures: str = parameter("client_server,replicated,highly_available", "those of the shop to test")

    def measure(self, tell: Tell) -> Iterator[Found]:
        document = transparency_document(api.transparency("shop", self.architectures, progress=tell))
        (grid,) = document.brief
        columns = [[cell.text if isinstance(cell, Cell) else cell for cell in row] for row in grid.rows]
        rows: list[dict[str, Value]] = [
            {"kind": kind, **{column[0]: column[place] for column in columns}}
            for place, kind in enumerate(grid.names[1:], 1)
        ]
        legend = "A factor compares latencies; a time says for how long clients noticed the change."
        command = f"To see each change, run polyarch transparency shop {self.architectures} --full."
        yield Found(asks=grid.title + "?", rows=tuple(rows), sentences=(*document.answer, legend, command))
