"""The unchanged system is the specification: what it shows and stores for each step of the journey."""

from __future__ import annotations

import dataclasses
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from polyarch.diagnosis.copy.journey import Shown, Snapshot, is_lasting_write
from polyarch.diagnosis.copy.scenario import Outcome, Outcomes
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.checkers.pages import PageDifference, page_difference
from polyarch.diagnosis.oracle.checkers.times_of_day import TIME_OF_DAY
from polyarch.diagnosis.oracle.checkers.wording import name_of, shown, told
from polyarch.diagnosis.oracle.observation import Context, Observation
from polyarch.diagnosis.oracle.passages import Passage
from polyarch.diagnosis.oracle.usual.effects import Pattern
from polyarch.diagnosis.oracle.usual.facts import Fact, Kind
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.diagnosis.oracle.usual.sent import is_write
from polyarch.runtimes.links.protocols.names import MAIL, may_write

_QUOTED = 3
"""Words of a page that are enough to recognise a difference."""


class Difference(NamedTuple):
    """A step beside the same step of the unchanged system."""

    outcome: Outcome
    page: PageDifference | None
    rows: Mapping[Kind, str] = {}
    """A clause for each unusual change."""

    @property
    def step(self) -> Shown:
        return self.outcome.step

    @property
    def clause(self) -> str:
        """``GET /me answers 401 instead of 200``"""
        if self.page:
            return f"{self.step.name} {page_clause(self.page)}"
        return f"{self.step.name} answers as usual, but {' and '.join([*self.rows.values()][:2])}"


@dataclasses.dataclass(kw_only=True)
class Unchanged:
    """All that an architecture's experiments know beforehand."""

    context: Context
    steps: Sequence[Shown]
    start: Snapshot
    end: Snapshot
    idle: Passage = dataclasses.field(default_factory=Passage)
    """What the system has done by itself after the journey."""
    weeks: Passage = dataclasses.field(default_factory=Passage)
    """What it has done in the weeks after that."""
    runs: list[Outcomes] = dataclasses.field(default_factory=list)
    """The undisturbed ones.  Each began with a restart."""
    programs: Sequence[str] = ()
    """The services that have a second instance."""
    servers: Sequence[str] = ()
    """Those of them that listen on a port."""
    single: Sequence[str] = ()
    """The user's programs that have no second instance."""
    mounts: Mapping[str, bool] = dataclasses.field(default_factory=dict)
    """The paths that both instances have mounted, each with whether it holds their code."""
    is_of_the_project: Callable[[str], bool] = lambda _: False
    """Whether the user's own folder has a file with this relative path."""
    databases: Sequence[str] = ()
    """The files of SQLite."""
    beginning: Mapping[tuple[str, str], int] = dataclasses.field(default_factory=dict)
    """By store and table, the rows that the programs have written at their first start."""
    calls_at_start: int = 0
    writes: Sequence[Shown] = ()
    """One of each kind."""
    scope: Scope = dataclasses.field(default_factory=Scope)

    def mount_of(self, path: str) -> str:
        """The innermost of the mounts that holds a file; empty if none does."""
        return max(
            (mount for mount in self.mounts if f"{path}/".startswith(f"{mount}/")), key=len, default=""
        )

    def samples(self, step: Shown) -> list[Outcome]:
        """Its undisturbed outcomes."""
        return [run[step] for run in self.runs if step in run]

    @property
    def compared(self) -> list[Shown]:
        """The steps that can be judged."""
        return [step for step in self.steps if self.is_steady(step)]

    def is_steady(self, step: Shown) -> bool:
        """Whether each undisturbed run has done what the step did when it was shown, and it counts."""
        return step.name not in self.context.ignored and all(map(is_as_shown, self.samples(step)))

    def always_changes(self, step: Shown, store: str) -> bool:
        """Whether it has changed that store in each undisturbed run."""
        changes = (sample.seen.changes for sample in self.samples(step))
        return all(any(change.store == store for change in own) for own in changes)

    def late_writes(self, step: Shown) -> list[Call]:
        """The calls that write after its answer, or may do so."""
        samples = [sample.seen for sample in self.samples(step)]
        found = [*map(late_writes, samples), *(map(self._handed_on, samples) if step.is_read else ())]
        return next(filter(None, found), [])

    def _handed_on(self, seen: Observation) -> list[Call]:
        """The writes that a page has left to another program, or that were not over at its answer.  On a
        busy machine they may seem to have come first."""
        programs = {name for name, product in self.context.products.items() if not product}
        found = []
        for timed in filter(is_write, seen.calls if seen.changes else ()):
            if {timed.call.caller, timed.call.callee} <= programs or timed.end > seen.answers[0].seconds:
                found.append(timed.call)
        return found

    def only_reads(self, step: Shown) -> bool:
        """What a read writes before its answer is not compared, since it may just fill a cache."""
        return step.is_read and not self.late_writes(step)

    def difference(self, outcome: Outcome, *beside: Outcome) -> Difference | None:
        """``beside``: further undisturbed outcomes."""
        step = outcome.step
        if not self.is_steady(step):
            return None
        samples = [*self.samples(step), *beside]
        page = page_difference([sample.page for sample in samples], outcome.page)
        usual = Usual(self.context, [sample.seen for sample in samples])
        rows = {} if self.only_reads(step) else dict(_unusual_rows(usual, outcome.seen))
        return Difference(outcome, page, rows) if page or rows else None


def is_as_shown(outcome: Outcome) -> bool:
    """Whether a step has got its answer again, and has written again."""
    step, seen = outcome.step, outcome.seen
    if seen.gap:
        return False
    if not step.seen.answers[0].accepted:
        return outcome.response.status == step.response.status
    has_written = bool(seen.changes or _writes(seen))
    return seen.answers[0].accepted and (has_written or step.is_read or not is_lasting_write(step))


def late_writes(seen: Observation) -> list[Call]:
    """Those that begin after the answer."""
    late = (timed.call for timed in seen.calls if timed.begin > seen.answers[0].seconds)
    return [call for call in late if may_write(call.name) and call.name != "COMMIT"]


def _writes(seen: Observation) -> int:
    return sum(may_write(timed.call.name) for timed in seen.calls)


def is_work(usual: Usual, work: Pattern | Fact) -> bool:
    """Files count only by the pages that need them, since an instance may keep its own for any purpose."""
    if work.kind.unit in ("file", "line") or usual.is_optional(work):
        return False
    return work.kind.place.table == MAIL or not usual.is_doubtful(work)


def _unusual_rows(usual: Usual, seen: Observation) -> Iterator[tuple[Kind, str]]:
    compared = usual.compare(seen)
    odd = {work.kind for work, times in compared.times.items() if times != 1}
    shuffled = {kind for kind in odd if _is_only_shuffled(usual, seen, kind)}
    strays = {f.kind: f for f in compared.strays if is_work(usual, f) and f.kind not in shuffled}
    for work, times in compared.times.items():
        if times == 1 or work.kind in shuffled or not is_work(usual, work):
            continue
        if strays.pop(work.kind, None) and not times:
            yield work.kind, f"{name_of(work.kind)} gets other values"
        else:
            yield work.kind, told(work.kind, work.cells, work.least, compared.amounts[work])
    for kind, fact in strays.items():
        yield kind, f"{told(kind, fact.cells, 0, fact.amount)}, unlike before"


def _is_only_shuffled(usual: Usual, observed: Observation, kind: Kind) -> bool:
    """If a column varies between the undisturbed runs in only some new rows, the others have agreed by
    chance, as when ids are handed out in a random order.  Only the number of such rows says anything."""
    patterns = usual.effect.by_kind[kind]
    columns = [{column for column, value in work.cells if isinstance(value, float)} for work in patterns]
    runs = [Counter(fact.cells for fact in usual.facts(seen) if fact.kind == kind) for seen in usual.samples]
    has_varied = any(run != runs[0] for run in runs) and any(own != columns[0] for own in columns)
    rows = sum(fact.kind == kind for fact in usual.facts(observed))
    return kind.verb == "insert" and has_varied and rows in [run.total() for run in runs]


def page_clause(found: PageDifference) -> str:
    """``answers 404 instead of 200``"""
    if not found.page.status:
        return "gets no answer"
    if found.page.status != found.usual.status:
        return f"answers {found.page.status} instead of {found.usual.status}"
    if found.is_rearranged:
        return "shows its values in other places"
    if not found.missing and not found.surplus:
        return "redirects elsewhere"
    missing, surplus = _quoted(found.missing), _quoted(found.surplus)
    if missing and surplus:
        return f"shows {surplus} instead of {missing}"
    if missing or surplus:
        return f"lacks {missing}" if missing else f"also shows {surplus}"
    return "shows other values"


def _quoted(words: Iterable[str]) -> str:
    """Only small numbers and plain words, since people commit records."""
    harmless = []
    for word in words:
        field, _, value = word.rpartition("=")
        is_a_number = len(value) < 6 and value.replace(".", "", 1).isdecimal()
        if TIME_OF_DAY.fullmatch(value) or shown(field, float(value) if is_a_number else value):
            harmless.append(word if field.isidentifier() and is_a_number else value)
    return f'"{" ".join(harmless[:_QUOTED])}"' if harmless else ""
