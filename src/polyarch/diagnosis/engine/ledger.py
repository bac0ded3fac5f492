"""Accounts for every inquiry, so that ``ok`` needs evidence."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterator

from polyarch.diagnosis.checks.writes.kind import Ending, ExperimentKind, all_kinds
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.lab.runner.plans import Plan
from polyarch.diagnosis.oracle.call_records import Calls, Gap
from polyarch.diagnosis.oracle.observation import Observation


@dataclasses.dataclass
class Entry:
    """What has become of an inquiry."""

    kind: ExperimentKind
    request: str
    ending: Ending | None = None
    has_evidence: bool = False
    flaws: dict[Plan, str] = dataclasses.field(default_factory=dict)
    """Why the latest observation of a plan rules nothing out."""
    gaps: list[Gap] = dataclasses.field(default_factory=list)
    findings: list[Finding] = dataclasses.field(default_factory=list)

    def observed(self, plan: Plan, seen: Observation) -> None:
        """Whether a fault that has missed its call matters is for the kind to say."""
        if why := seen.gap or seen.caveat:
            self.flaws[plan] = why
        elif seen.hit:
            self.flaws.pop(plan, None)
            self.has_evidence = True
        elif not plan.aims:
            self.flaws[plan] = "it could not be sent again"

    @property
    def is_judged(self) -> bool:
        """Whether it has seen something, and has judged that."""
        return self.ending is Ending.JUDGED and self.has_evidence


class Ledger:
    """The entries of one loop."""

    def __init__(self) -> None:
        self.entries: list[Entry] = []

    def open(self, kind: ExperimentKind, request: str) -> Entry:
        """Enter an inquiry when it is planned."""
        self.entries.append(Entry(kind, request))
        return self.entries[-1]

    def has_judged(self, kind: ExperimentKind, request: str) -> bool:
        """Whether any inquiry of this kind has evidence about a request."""
        return any(
            entry.is_judged for entry in self.entries if entry.kind is kind and entry.request == request
        )

    def completed(self, calls: Calls, writes: Collection[str], why_unfinished: str) -> Calls:
        """The record with the kinds' own doubts, and with a gap for whatever else lacks a verdict."""
        for entry in self.entries:  # the first reason of each inquiry is enough
            calls = calls.with_gaps(Calls().with_new_gaps(entry.gaps).gaps)
        made = (entry.kind.name for entry in self.entries if entry.is_judged or entry.findings)
        calls = calls.plus(Calls(made=tuple(made), not_made=tuple(kind.name for kind in all_kinds())))
        return calls.with_new_gaps(self._without_a_verdict(writes, why_unfinished))

    def _without_a_verdict(self, writes: Collection[str], why_unfinished: str) -> Iterator[Gap]:
        for entry in self.entries:
            if entry.ending is None:
                yield not_fully_tested(entry.request, entry.kind.decides, why_unfinished)
            for plan, why in entry.flaws.items():
                partners = (sent.request.name for sent in plan.sent if sent.request.name in writes)
                for name in entry.request, *partners:
                    yield not_fully_tested(name, entry.kind.decides, why)


def not_fully_tested(request: str, columns: tuple[str, ...], why: str) -> Gap:
    """``why`` is a clause."""
    return Gap(request, columns, f"{request} was not fully tested: {why.rstrip('.')}.")
