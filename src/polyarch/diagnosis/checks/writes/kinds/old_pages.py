"""Takes an offer twice, as two people do who have opened the same page before either has chosen."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from polyarch.diagnosis.checks.writes.calls.findings import Cause, order_finding
from polyarch.diagnosis.checks.writes.calls.pairs import twice
from polyarch.diagnosis.checks.writes.kind import ExperimentKind, Inquiry
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.copy.journey import Request, Shown
from polyarch.diagnosis.copy.scenario import Run, Sample, Scenario, Send, Steps
from polyarch.diagnosis.engine.experiment import Conclusion, Finished, NotApplicable
from polyarch.diagnosis.engine.steps import Confirm, Doubt
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.aims import RACE
from polyarch.diagnosis.oracle.call_records import Gap
from polyarch.diagnosis.oracle.checkers.repeats import doubled_work
from polyarch.diagnosis.oracle.checkers.sequences import offers, stored_values, withdrawn
from polyarch.diagnosis.oracle.observation import Observation

_OFFER = Cause(
    "stale-offer",
    "Two users get what was offered once",
    "Check it again when it is written, under a lock or with a unique constraint.",
)


def inquiries(notes: Notes, write: Request) -> Iterator[Inquiry]:
    """One for a write of a journey that stores a value which a page has offered."""
    if isinstance(write, Shown) and not write.is_read:
        sent = {*write.form.path.split("/"), *(value for _, value in write.form.fields)}
        chosen = sent & stored_values(write.seen)
        offering = (page for page in write.earlier_pages if offers(page.response.body) & chosen)
        if page := next(offering, None):
            yield Inquiry(write, partial(_take_twice, notes, write, page, chosen))


def _take_twice(notes: Notes, write: Shown, page: Shown, chosen: set[str]) -> Steps[Conclusion]:
    repeated = (yield from Sample(twice(write), 1)) if write.works else None
    if repeated is None or not doubled_work(write.usual, repeated.samples[0]):
        return NotApplicable()
    taken = chosen & (yield from _withdrawn(write, page))

    def judge(seen: Observation) -> Steps[Finding | None]:
        values = taken & (yield from _withdrawn(write, page))
        for work in doubled_work(write.usual, seen):
            if work.kind.verb == "insert" and stored_values(write.seen, work.kind.place) & values:
                evidence = (
                    f"After {write.name}, {page.name} no longer offers what it has taken. But from a page "
                    f"that was opened earlier, the same request succeeds again: {work.clause}."
                )
                return order_finding(_OFFER, evidence, [write, write], work, notes.scope.repeat)
        return None

    if taken:  # unless that repeats, the page varies by itself
        yield Confirm(twice(write), judge, otherwise=())
    return Finished()


def _withdrawn(write: Shown, page: Shown) -> Steps[set[str]]:
    """What the page offers before the write, and not after it."""
    seen = yield from Run(Scenario(write, (Send(page),), later=(page, write, page)))
    if seen.pages:
        before, written, after = seen.pages
        if written.is_accepted and all(0 < read.status < 429 for read in (before, after)):
            is_shown = before.status == after.status == 200  # a form may redirect once it is filled in
            return withdrawn(before.offers, after.offers) if is_shown else set()
    why = f"{write.name} was not tried from an old page, because {page.name} or the write failed."
    yield Doubt([Gap(write.name, (RACE,), why)])
    return set()


KIND = ExperimentKind(
    name="old pages",
    decides=(RACE,),
    is_wanted=lambda scope: scope.races and not scope.call,
    inquiries=inquiries,
    way=RACE,
    follows="races",
)
