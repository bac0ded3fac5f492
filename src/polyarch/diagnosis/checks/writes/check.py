"""Turns the inquiries of all kinds into experiments, and collects what they have found on one copy."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from polyarch.diagnosis.checks.writes.calls.coverage import coverage
from polyarch.diagnosis.checks.writes.calls.results import Result
from polyarch.diagnosis.checks.writes.kind import ExperimentKind, Inquiry, all_kinds, wanted_kinds
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.copy.journey import Journey, Request
from polyarch.diagnosis.engine.experiment import Cell, Experiment
from polyarch.diagnosis.engine.ledger import Ledger
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.call_records import Calls

Asked = tuple[ExperimentKind, Inquiry]
_FAULTS = 6
"""Faults in each turn after the first.  A race takes as long, with its serial orders and its points."""


class WriteCheck:
    """The experiments on the requests of one copy."""

    def __init__(self, journey: Journey, scope: Scope, kinds: Sequence[ExperimentKind] = ()) -> None:
        """``kinds``: by default, all that the scope wants."""
        self.journey, self.scope = journey, scope
        self.kinds = kinds or wanted_kinds(scope)
        self.notes = Notes(scope=scope, services=journey.observer.services)
        self.struck: set[str] = set()
        """The requests for which faults are planned."""
        self._keys: set[str] = set()

    # -- planning -----------------------------------------------------------------------------------------

    def about(self, write: Request, kinds: Iterable[ExperimentKind]) -> Iterator[Asked]:
        """The inquiries of some kinds about a write."""
        return ((kind, inquiry) for kind in kinds for inquiry in kind.inquiries(self.notes, write))

    def about_pages(self) -> list[Asked]:
        """All inquiries about reads."""
        return [(kind, inquiry) for kind in self.kinds for inquiry in kind.about_pages(self.notes)]

    def experiments(self, asked: Iterable[Asked], lane: str) -> Iterator[Experiment]:
        """Their ``turn`` is that within their request, followed by the rank of their kind.  A request gets
        the first experiment of each kind before it gets a second."""
        counts = Counter[tuple[str, str]]()
        latest: dict[tuple[str, str], int] = {}
        for kind, inquiry in asked:
            name, aim = inquiry.request.name, inquiry.aim
            series = name, kind.follows or kind.name
            if not inquiry.sums_up:
                latest[series] = math.ceil(counts[series] / (_FAULTS if aim else 1))
                counts[series] += 1
            key = f"{kind.name}, {lane}: {f'{aim.way} at {aim.call}' if aim else name}"
            while key in self._keys:
                key += "'"
            self._keys.add(key)
            if aim:
                self.struck.add(name)
            yield Experiment(
                key=key,
                run=inquiry.steps,
                decides=tuple(Cell(name, column) for column in kind.decides),
                kind=kind.name,
                part=aim.part if aim else self.journey.observer.subject.system.front_service,
                fault=aim.way if aim else kind.way,
                turn=(latest.get(series, 0), kind.rank),
                series=" ".join(series),
                is_extra=inquiry.is_extra,
            )

    # -- results ------------------------------------------------------------------------------------------

    @property
    def results(self) -> Sequence[Result]:
        """Those of the faults at calls."""
        return self.notes.of(Result)

    @property
    def undecided(self) -> list[str]:
        """Why the run is no all-clear."""
        reasons = []
        calls = [str(call) for request in self.notes.writes for call in request.calls]
        is_raced = self.scope.races and any(map(self.scope.is_the_call, calls))
        if self.scope.call and not (self.struck or is_raced or self.scope.written):
            known = ", ".join(map(repr, calls)) or "unknown"
            reasons.append(f"no chosen fault applies to {self.scope.call!r}; the calls are {known}")
        if self.scope.faults and not self.struck:
            reasons.append(f"the system no longer makes the call {self.scope.faults[0].call}")
        return reasons

    def findings(self, ledger: Ledger) -> list[Finding]:
        """Those that this copy has confirmed."""
        own = [entry for entry in ledger if entry.key in self._keys and entry.copy == ledger.copy]
        found: list[Finding] = []
        for kind in self.kinds:
            confirmed = [finding for entry in own if entry.kind == kind.name for finding in entry.findings]
            found += kind.findings(self.notes, confirmed)
        return found

    def covered(self) -> Calls:
        """What this copy has tested, and what its results leave open.  The ledger adds to that."""
        calls = coverage(self.journey, self.notes)
        for kind in self.kinds:
            calls = kind.coverage(self.notes, calls)
        return calls.plus(Calls(not_made=tuple(kind.name for kind in all_kinds())))
