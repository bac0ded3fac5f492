"""Each version alone is its own reference.  What both show and do alone, every mix of them must too.

Whatever differs between the references has changed on purpose, or varies by itself, and is not compared.
The exception is a user's value that they store in different forms: each must show it as it does alone."""

from __future__ import annotations

import dataclasses
import enum
import functools
import operator
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from polyarch.diagnosis.checks.architectures.unchanged import Difference, Unchanged, is_work
from polyarch.diagnosis.checks.upgrades.stored_values import converted
from polyarch.diagnosis.copy.journey import Shown, Snapshot
from polyarch.diagnosis.copy.scenario import Column, Outcome
from polyarch.diagnosis.oracle.checkers.pages import PageDifference
from polyarch.diagnosis.oracle.checkers.times_of_day import with_clocks_alike
from polyarch.diagnosis.oracle.checkers.wording import name_of, told
from polyarch.diagnosis.oracle.observation import Observation, Page
from polyarch.diagnosis.oracle.passages import Passage
from polyarch.diagnosis.oracle.usual.facts import Fact, Kind
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.sandbox.versions.merging import NEW, OLD
from polyarch.own_systems.sandbox.versions.migration import Task
from polyarch.runtimes.links.protocols.names import may_write

_NUMBER = re.compile(r"[^\w-]*(-?\d{1,3}(?:,\d{3})+|-?\d+)(?:[.,](\d+))?\W*")
_TELLING = 3
"""Letters from which a typed word is unlikely to stand on a page by chance."""


class Phase(enum.Enum):
    """A step has another reference in each."""

    JOURNEY = enum.auto()
    AGAIN = enum.auto()
    """It is sent once more, in the state with the most rows."""
    REST = enum.auto()
    """The journey goes on from that state."""


class Turn(NamedTuple):
    """A step for an instance."""

    step: Shown
    instance: int
    phase: Phase = Phase.JOURNEY
    is_aside: bool = False
    """Whether its person goes on without the tokens in this answer."""
    is_undone: bool = False
    """Whether the stores are put back afterwards."""
    is_echo: bool = False
    """Whether it repeats a read in order to meet what that has cached."""
    lacks: frozenset[str] = frozenset()
    """The fields of its form that are not sent."""

    @property
    def version(self) -> int:
        return min(self.instance, NEW)


@dataclasses.dataclass(kw_only=True)
class Versions:
    """All that the stages know."""

    new: Unchanged
    """The copy to which the journey was shown."""
    programs: dict[int, Sequence[str]]
    """By version, the services that have an instance of it."""
    workers: set[str]
    """Those without a port."""
    start: Snapshot
    """In the present copy, the state before the journey."""
    full: Snapshot
    """There, the state with the most rows."""
    cut: int = 0
    """The number of steps that lead to it."""
    migration: Sequence[Task] = ()
    errors_when_installed: dict[Task, str] = dataclasses.field(default_factory=dict)
    """How a command that the settings name ends on a bare installation of the new version."""
    seeding: Sequence[Task] = ()
    """The tasks that are not repeated, although they may create tables."""
    fresh_schema: frozenset[Column] = frozenset()
    old_schema: frozenset[Column] = frozenset()
    migrated_schema: frozenset[Column] = frozenset()
    old_rows: Mapping[str, int] = dataclasses.field(default_factory=dict)
    """By table, their number before the latest migration."""
    migrated_rows: Mapping[str, int] = dataclasses.field(default_factory=dict)
    migrated: Sequence[Change] = ()
    """All that the latest migration has changed."""
    left_out: list[Shown] = dataclasses.field(default_factory=list)
    """The steps that succeed only in the new version."""
    remembers: bool = False
    """Whether programs must start again for a journey to repeat."""
    conflict: str = ""
    """Why the migration succeeds only without the old version."""
    old_day: Passage = dataclasses.field(default_factory=Passage)
    """What the old version does by itself on the migrated rows."""
    reported: set[str] = dataclasses.field(default_factory=set)
    """The causes of the findings so far."""
    _alone: dict[tuple[int, Phase, Shown], list[Outcome]] = dataclasses.field(
        default_factory=lambda: defaultdict(list)
    )

    @property
    def steps(self) -> Sequence[Shown]:
        return self.new.steps

    def processes(self, instance: int, services: Iterable[str] | None = None) -> list[str]:
        """The instances of one version."""
        wanted = self.programs[min(instance, NEW)]
        return [f"{name}-{instance}" for name in wanted if services is None or name in services]

    def keep(self, version: int, phase: Phase, outcome: Outcome) -> None:
        """Add to a version's reference."""
        self._alone[version, phase, outcome.step].append(outcome)

    def alone(self, version: int, phase: Phase, step: Shown) -> list[Outcome]:
        """What a version does for a step without the other."""
        return self._alone[version, phase, step]

    def samples(self, turn: Turn) -> list[Outcome]:
        """Those of both versions, beginning with its own."""
        versions = (OLD, NEW) if turn.version == OLD else (NEW, OLD)
        return [sample for version in versions for sample in self.alone(version, turn.phase, turn.step)]

    def changed_name_in(self, error: str) -> str:
        """A table or a column that only one of the schemas has in that form; empty if it names none."""
        old, new = self.old_schema, self.migrated_schema
        tables = {column.table for column in old} ^ {column.table for column in new}
        columns = [
            column.name for column in (*sorted(old - new), *sorted(new - old)) if column.table not in tables
        ]
        words = {*re.findall(r"\w+", error)} if new else set()
        return next((name for name in (*sorted(tables), *columns) if name in words), "")

    def may_fill_a_cache(self, step: Shown) -> bool:
        """Whether it is a read that writes in either version."""
        samples = (sample for version in (OLD, NEW) for sample in self.alone(version, Phase.JOURNEY, step))
        return step.is_read and any(sample.seen.changes or _writes(sample.seen) for sample in samples)

    def difference(self, turn: Turn, outcome: Outcome) -> Difference | None:
        """What the mix owes, and has not delivered."""
        if not self.new.is_steady(turn.step):
            return None
        own, other = (
            self.alone(version, turn.phase, turn.step) for version in (turn.version, 1 - turn.version)
        )
        page = _page_difference(outcome.page, [s.page for s in own], [s.page for s in other], self._words)
        rows = {} if self.new.only_reads(turn.step) else self.missing_work([*own, *other], outcome.seen)
        return Difference(outcome, page, rows) if page or rows else None

    def missing_work(self, samples: Sequence[Outcome], seen: Observation) -> Mapping[Kind, str]:
        """A clause for each change that all samples have made, and that this observation lacks."""
        usual = Usual(self.new.context, [sample.seen for sample in samples])
        kinds = {_place(fact): fact.kind for fact in usual.facts(samples[0].seen) if is_work(usual, fact)}
        owed = functools.reduce(operator.and_, (_traces(usual.facts(sample.seen)) for sample in samples))
        done, clauses = _traces(usual.facts(seen)), dict[Kind, str]()
        for place, cell in sorted(owed - done, key=repr):
            if (kind := kinds.get(place)) is None:
                continue
            if done[place, None] < owed[place, None]:
                clauses[kind] = told(kind, frozenset(), owed[place, None], done[place, None])
            else:
                clauses.setdefault(kind, f"{name_of(kind, cell[0] if cell else '')} gets another value")
        return clauses

    @functools.cached_property
    def _words(self) -> Words:
        """Both versions must have made their first run."""
        typed = typed_words(self.steps)
        if any(not step.is_read for step in self.left_out):
            return Words(typed, frozenset())
        stored = (self._stored(version) for version in (OLD, NEW))
        owed = functools.reduce(operator.and_, stored, typed)
        for old, new in zip(self.writes(OLD), self.writes(NEW)):
            owed |= {*map(value_of, converted(old, new, self.new.context))}
        return Words(typed, owed)

    def writes(self, version: int) -> list[Outcome]:
        """The writes of a version's first run."""
        return [self.alone(version, Phase.JOURNEY, step)[0] for step in self.steps if not step.is_read]

    def _stored(self, version: int) -> frozenset[str]:
        runs = (self.alone(version, Phase.JOURNEY, step)[0] for step in self.steps)
        text = " ".join(change.after or "" for outcome in runs for change in outcome.seen.changes)
        return frozenset(text.replace('"', " ").split())


class Words(NamedTuple):
    """The users' own words."""

    typed: frozenset[str]
    stored: frozenset[str]
    """The words that both versions store, perhaps in different forms, although one may not show them."""


def typed_words(steps: Iterable[Shown]) -> frozenset[str]:
    """Those that writes send in their fields."""
    values = (value for step in steps if not step.is_read for _, value in step.form.fields)
    words = (word for value in values for word in value.split())
    return frozenset(word for word in words if sum(map(str.isalpha, word)) >= _TELLING) - {
        "true",
        "false",
        "null",
    }


def value_of(word: str) -> str:
    """A word of a page without what a version may have changed: the name of its field, and how a number is
    written.  ``12``, ``12.00`` and ``$12`` are one value."""
    value = word.partition("=")[2] or word
    if number := _NUMBER.fullmatch(value):
        return f"{number[1].replace(',', '')}.{number[2] or ''}".rstrip("0").rstrip(".")
    return value


def _page_difference(
    page: Page, own: Sequence[Page], other: Sequence[Page], words: Words
) -> PageDifference | None:
    page, *samples = with_clocks_alike([page, *own, *other])
    own, other = samples[: len(own)], samples[len(own) :]
    alike, others = ([sample for sample in pages if sample.status == page.status] for pages in (own, other))
    if not alike:  # the other version's answer is an excuse, unless it is a failure
        return None if others and 0 < page.status < 500 else PageDifference(page, own[0])
    shown, values = Counter(page.words), Counter(map(value_of, page.words))
    missing = [word for word in _common(s.words for s in alike) if value_of(word) in words.stored - {*values}]
    if others:
        samples = [*alike, *others]
        if _common(sample.location for sample in samples) - Counter(page.location):
            return PageDifference(page, alike[0])
        missing += _common(sample.words for sample in samples) - shown
        missing += _common([*map(value_of, sample.words)] for sample in samples) - values
    else:
        samples = alike
    most = functools.reduce(operator.or_, (Counter(map(value_of, sample.words)) for sample in samples))
    surplus = [value for value in values - most if value in words.typed and others]
    if not missing and not surplus:
        return None
    by_value = {value_of(word): word for word in reversed(missing)}
    return PageDifference(page, alike[0], tuple(reversed(by_value.values())), tuple(surplus))


def _common(samples: Iterable[Sequence[str]]) -> Counter[str]:
    return functools.reduce(operator.and_, map(Counter, samples))


_Place = tuple[str, str, str]
_Trace = tuple[_Place, tuple[str, object] | None]


def _place(fact: Fact) -> _Place:
    """Without its store, since that of a file is named after the services that share it."""
    return fact.kind.place.table, fact.kind.verb, fact.kind.column


def _traces(facts: Iterable[Fact]) -> Counter[_Trace]:
    """Each change counts once by itself, and once with each of its values."""

    def of(fact: Fact) -> Iterator[_Trace]:
        yield _place(fact), None
        yield from ((_place(fact), cell) for cell in fact.cells if cell[1] is not None)
        if fact.kind.verb in ("rise", "fall") and not fact.is_id:
            yield _place(fact), ("", fact.amount)

    return Counter(trace for fact in facts for trace in of(fact))


def _writes(seen: Observation) -> int:
    return sum(may_write(timed.call.name) for timed in seen.calls)
