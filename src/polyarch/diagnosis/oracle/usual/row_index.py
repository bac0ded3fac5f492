"""Finds rows by their cells.  An import may change 100,000 rows, so no row is compared with all others.

Both searches descend a tree whose branches are built when they are first needed."""

from __future__ import annotations

import functools
import itertools
from collections import Counter, defaultdict
from collections.abc import Sequence

from polyarch.diagnosis.oracle.usual.facts import Cells, Value

Cell = tuple[str, Value]

_SMALL = 64
"""Up to so many rows, comparing all pairs takes only milliseconds."""
_FEW = 8
"""So many rows with a common cell are compared one by one, which is cheaper than another branch."""


class RowIndex:
    """Distinct rows.  Searches return their positions."""

    def __init__(self, rows: Sequence[Cells]) -> None:
        self.rows = rows
        self._positions = {cells: at for at, cells in enumerate(rows)}
        self._root = _Branch(rows, range(len(rows)))

    def within(self, cells: Cells) -> list[int]:
        """The rows that have no other cells than these, in any order."""
        return self._root.within(cells)

    def largest_within(self, cells: Cells) -> int | None:
        """The first of the largest rows that have no other cells than these."""
        if (same := self._positions.get(cells)) is not None:
            return same
        found = self._root.within(cells)
        if len(found) == 1:
            return found[0]
        return min(found, key=lambda at: (-len(self.rows[at]), at), default=None)

    def near(self, cells: Cells, turns: Counter[object] | None = None) -> Sequence[int]:
        """A few rows that share the most telling of these cells, or all rows of a small index.
        Searches with the same ``turns`` get equally near rows in turn."""
        if len(self.rows) <= _SMALL:
            return range(len(self.rows))
        return self._root.near(cells, Counter() if turns is None else turns)


class _Branch:
    """The rows that have some cells in common."""

    def __init__(self, rows: Sequence[Cells], members: Sequence[int]) -> None:
        self.rows, self.members = rows, members
        self._children: dict[Cell, _Branch] = {}

    def within(self, cells: Cells) -> list[int]:
        if len(self.members) <= _FEW:
            return [at for at in self.members if self.rows[at] <= cells]
        found: list[int] = []
        for cell in (None, *cells):
            filed = self._by_rarest_cell.get(cell)
            if isinstance(filed, _Branch):
                found += filed.within(cells)
            elif filed:
                found += [at for at in filed if self.rows[at] <= cells]
        return found

    def near(self, cells: Cells, turns: Counter[object]) -> list[int]:
        found, common = set[int](), []
        for cell in cells:
            having = self._by_cell.get(cell, ())
            if len(having) <= _FEW:
                found.update(having)
            elif len(having) < len(self.members):
                common.append(cell)
        if not common:
            turn = turns.get(self, 0)
            turns[self] = turn + 1
            return [*sorted(found), self.members[turn % len(self.members)]]
        # All searches split by the same column, so that the branches do not overlap.
        cell = max(common, key=lambda cell: (self._variety[cell[0]], str(cell)))
        if cell not in self._children:
            self._children[cell] = _Branch(self.rows, self._by_cell[cell])
        return [*sorted(found), *self._children[cell].near(cells, turns)]

    @functools.cached_property
    def _by_rarest_cell(self) -> dict[Cell | None, _Branch | list[int]]:
        counts = Counter(itertools.chain.from_iterable(self.rows[at] for at in self.members))
        filed = defaultdict[Cell | None, list[int]](list)
        for at in self.members:
            filed[min(self.rows[at], key=counts.__getitem__, default=None)].append(at)
        return {cell: _Branch(self.rows, own) if len(own) > _FEW else own for cell, own in filed.items()}

    @functools.cached_property
    def _by_cell(self) -> dict[Cell, list[int]]:
        having = defaultdict[Cell, list[int]](list)
        for at in self.members:
            for cell in self.rows[at]:
                having[cell].append(at)
        return having

    @functools.cached_property
    def _variety(self) -> Counter[str]:
        """The number of different values in each column."""
        return Counter(column for column, _ in self._by_cell)
