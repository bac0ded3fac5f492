"""The facts that undisturbed runs have in common, and how another run differs from them."""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from polyarch.diagnosis.oracle.usual.facts import KEY, MARK, Cells, Fact, Kind
from polyarch.diagnosis.oracle.usual.row_index import RowIndex


class Pattern(NamedTuple):
    """A piece of work that every undisturbed run does."""

    kind: Kind
    cells: Cells
    """The values that are the same each time.  The others are ids, or random."""
    least: float
    most: float
    """The number of rows, or the change of a number."""
    expires: bool
    is_id: bool

    @property
    def is_marked(self) -> bool:
        """Whether each visit does it to rows of its own."""
        return any(MARK in value for _, value in self.cells if isinstance(value, str))

    @property
    def is_exact(self) -> bool:
        """Whether it would look different, or do no harm, if it were done twice."""
        has_value = self.kind.verb != "set" or any(column != KEY for column, _ in self.cells)
        return self.least == self.most and has_value


class Comparison(NamedTuple):
    """A run beside the undisturbed ones."""

    amounts: dict[Pattern, float]
    times: dict[Pattern, float]
    """How often each piece of work was done: 1 as usual."""
    matched: list[Fact]
    strays: list[Fact]
    """What no undisturbed run leaves."""
    totals: dict[Kind, tuple[float, float]]
    pieces: Counter[Kind]
    """The number of pieces of work of each kind."""
    guessed: Sequence[Kind] = ()
    """Where a number is unusual, and it is unknown whether it is an id, which may differ, or a count."""

    def rows(self, kind: Kind) -> tuple[float, float]:
        """All that usually come or go in a table, and all that did."""
        return self.totals.get(kind, (0, 0))


class Effect:
    """What some requests do without any fault."""

    def __init__(
        self,
        samples: Sequence[Sequence[Fact]],
        background: Sequence[Fact] = (),
        random: Collection[tuple[Kind, str]] = (),
    ) -> None:
        groups: defaultdict[Kind, list[list[Fact]]] = defaultdict(lambda: [[] for _ in samples])
        for at, facts in enumerate(samples):
            for fact in facts:
                groups[fact.kind][at].append(fact)
        self.patterns: list[Pattern] = []
        self.noisy = {fact.kind for fact in background}
        """The kinds of fact that also come without any request."""
        self.irregular: set[Kind] = set()
        """Those that only some runs have."""
        self.drowned: set[Kind] = set()
        """Those whose work cannot be told from the background."""
        self.by_kind: dict[Kind, list[Pattern]] = {}
        self._indexes: dict[Kind, RowIndex] = {}
        for kind, runs in sorted(groups.items()):
            every, is_complete = _patterns(kind, runs, random)
            own = _unlike(every, [fact for fact in background if fact.kind == kind])
            if own:
                self.by_kind[kind] = sorted(own, key=lambda work: not work.is_marked)
                self._indexes[kind] = RowIndex([work.cells for work in self.by_kind[kind]])
                self.patterns += own
            elif every:
                self.drowned.add(kind)
            is_complete = is_complete and len(own) == len(every)
            if not is_complete and any(self.work_of(fact) is None for facts in runs for fact in facts):
                self.irregular.add(kind)
        self.patterns.sort(key=lambda one: (one.kind.unit in ("file", "line"), not one.is_marked))
        self.places = {kind.place for kind in self.by_kind}

    def work_of(self, fact: Fact) -> Pattern | None:
        """The piece of work that a fact is."""
        index = self._indexes.get(fact.kind)
        at = index.largest_within(fact.cells) if index else None
        return None if at is None else self.by_kind[fact.kind][at]

    def compare(self, facts: Iterable[Fact]) -> Comparison:
        """Assign each fact to the work that it is."""
        amounts, matched, strays, ids = dict.fromkeys(self.patterns, 0.0), [], [], set()
        for fact in facts:
            if (pattern := self.work_of(fact)) is not None:
                amounts[pattern] = _add(amounts[pattern], fact.amount)
                matched.append(fact)
                if pattern.is_id and fact.is_id:  # ids may have gaps
                    ids.add(pattern)
            elif fact.kind not in self.irregular and (fact.kind not in self.noisy or fact.is_marked):
                strays.append(fact)
        times = {p: n / p.least if p.least == p.most else float(n > 0) for p, n in amounts.items()}
        guessed = sorted({work.kind for work in ids if times[work] != 1 and work.kind.column})
        times.update(dict.fromkeys(ids, 1.0))
        observed = Counter(fact.kind for fact in (*matched, *strays))
        totals = {
            kind: (math.fsum(work.least for work in self.by_kind.get(kind, ())), float(observed[kind]))
            for kind in (*self.by_kind, *observed)
        }
        pieces = Counter({kind: len(own) for kind, own in self.by_kind.items()})
        return Comparison(amounts, times, matched, strays, totals, pieces, guessed)

    def near(self, fact: Fact, turns: Counter[object] | None = None) -> list[Pattern]:
        """The pieces of work that are most like a fact; see ``RowIndex.near``."""
        own = self.by_kind.get(fact.kind)
        return [own[at] for at in self._indexes[fact.kind].near(fact.cells, turns)] if own else []

    def nearest(self, fact: Fact, times: dict[Pattern, float]) -> Pattern | None:
        """The work of which a stray fact is a variant."""
        return min(self.near(fact), key=lambda one: (len(one.cells - fact.cells), times[one]), default=None)


def _add(total: float, amount: float) -> float:
    """The sum without the error of binary fractions, so that the order of the rows does not matter."""
    total += amount
    return total if total.is_integer() else float(f"{total:.15g}")


def _unlike(patterns: list[Pattern], background: Sequence[Fact]) -> list[Pattern]:
    """Those that no fact of the background would pass for."""
    if not background:
        return patterns
    index = RowIndex([work.cells for work in patterns])
    alike = {at for fact in background for at in index.within(fact.cells)}
    return [work for at, work in enumerate(patterns) if at not in alike]


def _shared(shapes: list[Cells], facts: Sequence[Fact]) -> list[Cells]:
    """The cells that each shape shares with its likeliest twin."""
    if {fact.cells for fact in facts}.issuperset(shapes):
        return shapes
    common = {cell for cells in shapes for cell in cells} & {cell for fact in facts for cell in fact.cells}
    twins = dict.fromkeys(fact.cells & common for fact in facts)
    index, found = RowIndex([*twins]), []
    for cells in (shape & common for shape in shapes):
        if cells in twins:
            found.append(cells)
        else:
            found.append(max((cells & index.rows[at] for at in index.near(cells)), key=len))
    return [*dict.fromkeys(found)]


def _patterns(
    kind: Kind, runs: Sequence[Sequence[Fact]], random: Collection[tuple[Kind, str]]
) -> tuple[list[Pattern], bool]:
    """The work that all runs have in common, and whether it is known to cover all their facts."""
    runs = [facts for at, facts in enumerate(runs) if facts not in runs[:at]]
    shapes = [fact.cells for fact in min(runs, key=len)]
    if varying := {column for other, column in random if other == kind}:
        shapes = [frozenset(cell for cell in cells if cell[0] not in varying) for cells in shapes]
    shapes = [*dict.fromkeys(shapes)]
    for facts in runs:
        shapes = _shared(shapes, facts)
    index, is_complete = RowIndex(shapes), True
    sums = [[0.0] * len(shapes) for _ in runs]
    expires, is_id = [True] * len(shapes), [True] * len(shapes)
    for amounts, facts in zip(sums, runs):
        for fact in facts:
            if (at := index.largest_within(fact.cells)) is None:
                is_complete = False
                continue
            amounts[at] = _add(amounts[at], fact.amount)
            expires[at] &= fact.expires
            is_id[at] &= fact.is_id
    patterns = [
        Pattern(kind, shapes[at], min(amounts), max(amounts), expires[at], is_id[at])
        for at, amounts in enumerate(zip(*sums))
        if all(amounts)
    ]
    return patterns, is_complete and len(patterns) == len(shapes)
