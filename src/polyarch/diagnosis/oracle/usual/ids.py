"""After a rewind, new rows get the same ids each time, so those look like a part of the work.  But a
rollback skips an id, and two requests that overlap may swap theirs.  Neither is a difference."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence

from polyarch.diagnosis.oracle import hints
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.effects import Effect, Pattern
from polyarch.diagnosis.oracle.usual.facts import Fact, Kind, Place, Value, place_of
from polyarch.diagnosis.oracle.usual.row_index import RowIndex
from polyarch.own_systems.instruments.feeds.feed import Change, net

_NUMBER = re.compile(r"(\d+)")
_FEW = 8
"""Rows with which each matched row is compared again.  All of them would take quadratic time."""


def renumbered(
    facts: Sequence[Fact], effect: Effect, usual: Iterable[Change], seen: Iterable[Change]
) -> tuple[list[Fact], set[Kind]]:
    """The facts, with the usual ids in those that differ from a piece of work in nothing else.
    Also returns the kinds in which only a column's name says that its numbers are ids."""
    works = [*map(effect.work_of, facts)]
    found = [fact for fact, work in zip(facts, works) if work]
    strays = [fact for fact, work in zip(facts, works) if not work]
    if not any(fact.kind in effect.by_kind for fact in strays):
        return [*found, *strays], set()
    ids, guessed = _Ids(usual, seen, facts), set()
    left: dict[Pattern, int] = {work: int(work.least) for work in effect.patterns}
    for done in filter(None, works):
        left[done] -= 1
    for at, (fact, done) in enumerate(zip(found, filter(None, works))):
        # By its id, a row may have passed for one that has random values where it has the usual ones.
        own = effect.by_kind[fact.kind]
        stricter = (work for work in own[:_FEW] if left[work] > 0 and len(work.cells) > len(done.cells))
        if better := next((work for work in stricter if ids.explain(work, fact, by_name=False)), None):
            found[at] = _with_ids_of(better, fact)
            left[better] -= 1
            left[done] += 1
    lacking = {kind: [work for work in own if left[work] > 0] for kind, own in effect.by_kind.items()}
    indexes = {kind: RowIndex([work.cells for work in own]) for kind, own in lacking.items() if own}
    turns = Counter[object]()
    for fact in strays:
        near = effect.near(fact, turns)
        if index := indexes.get(fact.kind):
            near[:0] = (lacking[fact.kind][at] for at in index.near(fact.cells, turns))
        near.sort(key=lambda work: (-left[work], _distance(work, fact)))
        work = next((work for work in near if ids.explain(work, fact, by_name=False)), None)
        if work is None and (work := next((w for w in near if ids.explain(w, fact, by_name=True)), None)):
            guessed.add(fact.kind)
        if work is None:
            found.append(fact)
            continue
        left[work] -= 1
        found.append(_with_ids_of(work, fact))
    return found, guessed


def is_a_skipped_id(
    usual: Observation, seen: Observation, kind: Kind, column: str, old: Value, new: Value
) -> bool:
    """Whether two values are the ids that a new row has got in two runs.  2 is then not twice 1."""
    if kind.verb != "insert" or not (column.lower() == "id" or hints.REFERENCE.search(column)):
        return False
    was, now = (_new_ids(run.changes) for run in (usual, seen))
    return any(_as_id(old) in ids and _as_id(new) in now[place] for place, ids in was.items())


def _with_ids_of(work: Pattern, fact: Fact) -> Fact:
    columns = {column for column, _ in work.cells}
    varying = [cell for cell in fact.cells if cell[0] not in columns]
    return fact._replace(cells=work.cells.union(varying) if varying else work.cells)


def _distance(work: Pattern, fact: Fact) -> int:
    """A number is likelier to be an id than the digits in a text are."""
    return sum(2 if isinstance(value, str) else 1 for _, value in work.cells - fact.cells)


class _Ids:
    def __init__(self, usual: Iterable[Change], seen: Iterable[Change], facts: Sequence[Fact]) -> None:
        self.usual, self.seen, self.facts = _new_ids(usual), _new_ids(seen), facts
        self._complete: dict[tuple[Kind, str, Place], bool] = {}

    def explain(self, work: Pattern, fact: Fact, *, by_name: bool) -> bool:
        """Whether all differences are those of ids."""
        for column, old in work.cells - fact.cells:
            for other, new in fact.cells:
                if other == column and self._are_alike(fact.kind, column, old, new, by_name):
                    break
            else:
                return False
        return True

    def _are_alike(self, kind: Kind, column: str, old: Value, new: Value, by_name: bool) -> bool:
        """A text may hold ids too, as an address does."""

        def is_same_row(was: str, now: str) -> bool:
            for place, ids in self.usual.items():
                if was not in ids or now not in self.seen[place]:
                    continue
                if now not in ids or isinstance(old, str) or self._has_every_id(kind, column, place):
                    return True
                if by_name and (hints.REFERENCE.search(column) or (column and column in place.table)):
                    return True
            return False

        if isinstance(old, float) and isinstance(new, float):
            return is_same_row(_as_id(old), _as_id(new))
        before, after = _NUMBER.split(str(old)), _NUMBER.split(str(new))
        return len(before) == len(after) and all(a == b or is_same_row(a, b) for a, b in zip(before, after))

    def _has_every_id(self, kind: Kind, column: str, place: Place) -> bool:
        """Whether a column has all new ids of a place.  A small count equals only some, and by chance."""
        if (kind, column, place) not in self._complete:
            cells = (cell for fact in self.facts if fact.kind == kind for cell in fact.cells)
            values = {_as_id(value) for name, value in cells if name == column}
            self._complete[kind, column, place] = self.seen[place] <= values
        return self._complete[kind, column, place]


def _as_id(value: Value) -> str:
    return str(value).removesuffix(".0")


def _new_ids(changes: Iterable[Change]) -> defaultdict[Place, set[str]]:
    found = defaultdict[Place, set[str]](set)
    for row in net(changes):
        if row.before is None:
            found[place_of(row)].update(
                _NUMBER.findall(row.table) if row.unit in ("key", "file") else [row.key]
            )
    return found
