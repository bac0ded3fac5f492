"""Accounts for every experiment.  A cell passes only if all of its experiments have passed."""

from __future__ import annotations

import dataclasses
from collections import Counter
from collections.abc import Collection, Iterable, Iterator

from msgspec.structs import replace

from polyarch.diagnosis.copy.scenario import TOO_LATE, Scenario
from polyarch.diagnosis.engine.experiment import Cell, Conclusion, Experiment, Finished, NotApplicable
from polyarch.diagnosis.findings.record import Finding, Moved
from polyarch.diagnosis.oracle.call_records import Calls, Gap
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.outages import counted

ENDED_EARLY = "the run ended early"


@dataclasses.dataclass
class Entry:
    """What has become of an experiment, as plain data."""

    key: str = ""
    decides: tuple[Cell, ...] = ()
    kind: str = ""
    is_extra: bool = False
    copy: int = 0
    """The number of the copy that has planned or made it."""
    has_begun: bool = False
    conclusion: Conclusion | None = None
    obstacle: str = ""
    """Why it has no conclusion, if that is known."""
    has_evidence: bool = False
    flaws: dict[int, tuple[list[str], str]] = dataclasses.field(default_factory=dict)
    """By scenario: its requests, and why its latest observation rules nothing out."""
    gaps: list[Gap] = dataclasses.field(default_factory=list)
    withheld: list[str] = dataclasses.field(default_factory=list)
    conditions: list[str] = dataclasses.field(default_factory=list)
    shared: list[str] = dataclasses.field(default_factory=list)
    remarks: list[str] = dataclasses.field(default_factory=list)
    findings: list[Finding] = dataclasses.field(default_factory=list)
    seconds: float = 0.0

    def observed(self, scenario: Scenario, seen: Observation) -> None:
        """Whether a fault that has missed its call matters is for the experiment to say."""
        requests = [request.name for request in scenario.requests]
        key = hash(scenario.going_on(()))
        if why := seen.gap or seen.caveat:
            self.flaws[key] = requests, why
        elif seen.hit:
            self.flaws.pop(key, None)
            self.has_evidence = True
        elif not scenario.faults:
            self.flaws[key] = requests, "it could not be sent again"

    @property
    def is_judged(self) -> bool:
        """Whether it has observed a scenario, and has judged that."""
        return isinstance(self.conclusion, Finished) and self.has_evidence

    @property
    def rows(self) -> list[str]:
        """Those of its cells."""
        return [*dict.fromkeys(cell.row for cell in self.decides)]

    @property
    def columns(self) -> tuple[str, ...]:
        """Those of its cells."""
        return tuple(dict.fromkeys(cell.column for cell in self.decides))


class Ledger:
    """The entries of one run, in the order in which they were planned."""

    def __init__(self, entries: Iterable[Entry] = (), copy: int = 0) -> None:
        self.by_key = {entry.key: entry for entry in entries}
        self.copy = copy

    def __iter__(self) -> Iterator[Entry]:
        return iter(self.by_key.values())

    def open(self, experiment: Experiment) -> Entry:
        """Enter an experiment when it is planned."""
        entry = Entry(experiment.key, experiment.decides, experiment.kind, experiment.is_extra, self.copy)
        self.by_key[entry.key] = entry
        return entry

    # -- the table of writes ------------------------------------------------------------------------------

    def judged(self) -> set[tuple[str, str]]:
        """Each kind of experiment, with each request about which it has evidence."""
        return {(entry.kind, row) for entry in self if entry.is_judged for row in entry.rows}

    def with_doubts(self, calls: Calls) -> Calls:
        """The record with the doubts that the experiments have voiced.  The first of each is enough."""
        for entry in self:
            if entry.gaps:
                calls = calls.with_gaps(Calls().with_new_gaps(entry.gaps).gaps)
        made = (entry.kind for entry in self if entry.kind and (entry.is_judged or entry.findings))
        return calls.plus(Calls(made=tuple(made)))

    def with_open_cells(self, calls: Calls, writes: Collection[str], why_unfinished: str) -> Calls:
        """The record with a gap for whatever else lacks a verdict."""
        extras = [entry for entry in self if entry.is_extra]
        if left := sum(entry.conclusion is None for entry in extras):
            made = f"{len(extras) - left} of {counted(len(extras), 'experiment')}"
            calls = calls.with_limit(f"Beyond those of a plain break, {made} were made: {why_unfinished}.")
        return calls.with_new_gaps(self._without_a_verdict(writes, why_unfinished))

    def _without_a_verdict(self, writes: Collection[str], why_unfinished: str) -> Iterator[Gap]:
        made = Counter(row for entry in self if entry.is_judged for row in entry.rows)
        for entry in self:
            why = entry.obstacle or why_unfinished
            is_open = entry.conclusion is None and (entry.has_begun or not entry.is_extra)
            for row in entry.rows if is_open else ():
                count = f" after {counted(made[row], 'experiment')}" if why == TOO_LATE and made[row] else ""
                yield not_fully_tested(row, entry.columns, why + count)
            for requests, flaw in entry.flaws.values():
                for name in *entry.rows, *(name for name in requests if name in writes):
                    yield not_fully_tested(name, entry.columns, flaw)

    # -- the tables of architectures and upgrades -----------------------------------------------------------

    def findings_in(self, row: str) -> list[Finding]:
        """Those of an architecture or a stage."""
        return [finding for entry in self for finding in entry.findings if finding.move == row]

    def summary(self, row: str) -> str:
        """That of the last experiment of a row; empty unless that has reached its end."""
        ends = (entry.conclusion for entry in reversed(self.by_key.values()) if Cell(row) in entry.decides)
        return next((end.summary for end in ends if isinstance(end, Finished) and end.summary), "")

    def row(self, name: str, failures: Iterable[Finding], gaps: Iterable[str] = ()) -> Moved:
        """The verdict.  ``failures``: the findings that make it ``no``.  ``gaps``: further ones."""
        entries = [entry for entry in self if Cell(name) in entry.decides]
        conclusions = [entry.conclusion for entry in entries]
        own = (reason for entry in entries for reason in (*entry.withheld, entry.obstacle) if reason)
        row = Moved(
            name=name,
            works="unknown",
            because=ENDED_EARLY,
            gaps=tuple(dict.fromkeys((*gaps, *own))),
            remarks=tuple(dict.fromkeys(remark for entry in entries for remark in entry.remarks)),
            shared=tuple(path for entry in entries for path in entry.shared),
            seconds=round(sum(entry.seconds for entry in entries if len(entry.decides) == 1), 1),
        )
        if titles := dict.fromkeys(finding.title[:1].lower() + finding.title[1:] for finding in failures):
            return replace(row, works="no", because="; ".join(titles))
        for conclusion in conclusions:
            if isinstance(conclusion, NotApplicable) and conclusion.reason:
                return replace(row, works="untried", because=conclusion.reason, gaps=())
        if row.gaps:
            return replace(row, because=row.gaps[0])
        if None in conclusions or not self.summary(name):
            return row
        if conditions := dict.fromkeys(condition for entry in entries for condition in entry.conditions):
            return replace(row, works="if", because=", and ".join(conditions))
        return replace(row, works="yes", because=self.summary(name))


def not_fully_tested(request: str, columns: tuple[str, ...], why: str) -> Gap:
    """``why`` is a clause."""
    return Gap(request, columns, f"{request} was not fully tested: {why.rstrip('.')}.")
