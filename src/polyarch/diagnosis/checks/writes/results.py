"""Makes the record of a journey's experiments.  Each write is tested, or is a gap with its reason."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.diagnosis.checks.journey_record import record_of_the_journey
from polyarch.diagnosis.checks.repairs import has_lost_its_check
from polyarch.diagnosis.checks.writes.breadth_first import PAGES, BreadthFirst
from polyarch.diagnosis.checks.writes.calls.coverage import unmatched_once
from polyarch.diagnosis.checks.writes.calls.on_pages import without_offers_for_pages
from polyarch.diagnosis.checks.writes.calls.overlaps import Raced
from polyarch.diagnosis.checks.writes.kind import all_kinds, wanted_kinds
from polyarch.diagnosis.copy.copy import Copy
from polyarch.diagnosis.copy.journey import Request, Shown, is_a_graphql_query
from polyarch.diagnosis.copy.scenario import TOO_LATE
from polyarch.diagnosis.engine.ledger import Entry, Ledger, not_fully_tested
from polyarch.diagnosis.engine.queue import Engine
from polyarch.diagnosis.findings.baseline import (
    as_of_a_visit,
    is_new,
    knows_damage,
    predates,
    was_examined,
    weaker_than,
)
from polyarch.diagnosis.findings.damage import has_same_rows, merged_by
from polyarch.diagnosis.findings.located import Traced
from polyarch.diagnosis.findings.merging import combined_calls, ranked
from polyarch.diagnosis.findings.outside import gaps_outside
from polyarch.diagnosis.findings.record import OF_A_SERVICE, OF_WRITES, Diagnosis, Finding
from polyarch.diagnosis.findings.request_names import is_called, route_of, without_number
from polyarch.diagnosis.oracle.aims import RACE
from polyarch.diagnosis.oracle.call_records import Calls, Gap, Tested
from polyarch.diagnosis.oracle.outages import counted
from polyarch.own_systems.description.outside import OutsideHost, sentences
from polyarch.own_systems.journeys.recording.relay import MOST
from polyarch.own_systems.requests.messages.known import PROTOCOLS
from polyarch.own_systems.requests.messages.redis import only_stores

NO_WRITE = "no write could be tested"
_NAMED = 6
"""Requests that one remark lists."""


class Contributed(NamedTuple):
    """What one copy of the system has found."""

    findings: Sequence[Finding]
    calls: Calls
    hosts: Sequence[OutsideHost]
    undecided: Sequence[str]
    begun: Sequence[str]
    """The requests whose first experiments it has planned."""
    needless: Collection[str]
    """See ``BreadthFirst.needless``."""
    traced: Traced = Traced()


class Results:
    """What is known so far."""

    def __init__(self, copy: Copy, engine: Engine, plan: BreadthFirst, writes: Sequence[Shown]) -> None:
        self.copy, self.engine, self.plan, self._writes = copy, engine, plan, writes
        self.playing, self.invariants = copy.playing, copy.invariants
        self.subject, self.ignored, self.scope = (
            copy.subject,
            copy.invariants.stores.ignored,
            plan.check.scope,
        )
        self.check = plan.check

    @property
    def parts_of_others(self) -> list[Contributed]:
        """Those of the further copies."""
        return [contribution.result for contribution in self.engine.share.contributions]

    @property
    def needless(self) -> set[str]:
        """The pages that have turned out to write nothing, in whichever copy."""
        return self.plan.needless.union(*(part.needless for part in self.parts_of_others))

    @property
    def writes(self) -> list[Shown]:
        """One of each kind."""
        needless = self.needless
        return [write for write in self._writes if write.name not in needless]

    def tested_requests(self) -> list[Request]:
        """Those whose experiments this copy has planned."""
        return [*self.plan.begun]

    def part(self) -> Contributed:
        """What this copy has found."""
        return Contributed(
            findings=self.check.findings(self.engine.ledger),
            calls=self._own_calls(),
            hosts=[] if self.copy.is_interrupted else self.subject.wait(self.subject.sandbox.outside_hosts),
            undecided=self.check.undecided,
            begun=[request.name for request in self.tested_requests()],
            needless=self.plan.needless,
        )

    def record(self) -> Diagnosis:
        """The record, without targets."""
        scope, parts = self.scope, [self.part(), *self.parts_of_others]
        findings = self._in_order([part.findings for part in parts])
        twofold = {without_number(w.name) for w in self._writes if w.name != without_number(w.name)}
        findings += self.invariants.findings()
        findings = [_compared(finding, scope.baseline, twofold) for finding in findings]
        hosts = [host for part in parts for host in part.hosts]
        calls = self._calls(parts).with_gaps(gaps_outside(hosts, self.ignored))
        undecided = [reason for part in parts for reason in part.undecided]
        undecided += self._why_cut_short()
        if not any(one.faults or one.races for one in calls.tested):
            undecided.append(NO_WRITE)
        found = record_of_the_journey(self.copy, scope, {write.request for write in calls.tested})
        found = replace(
            found,
            remarks=(*sentences(hosts), *found.remarks, *self._about_other_requests(calls)),
            findings=_distinct(ranked(findings)),
            calls=calls,
            copies=len(parts),
            undecided=tuple(undecided),
        )
        found = self.invariants.recorded(found)
        return _beside(found, scope.baseline) if scope.baseline else found

    def _in_order(self, of_each_copy: Sequence[Sequence[Finding]]) -> list[Finding]:
        """As one copy would have found them.  That reports a race once, whichever request it has held."""
        if len(of_each_copy) == 1:
            return [*of_each_copy[0]]
        places = {write.name: write.at for write in self._writes}
        numbered = [(number, finding) for number, own in enumerate(of_each_copy) for finding in own]
        numbered.sort(key=lambda pair: (pair[1].kind == RACE, places.get(pair[1].request, 0)))
        kept: list[tuple[int, Finding]] = []
        for number, finding in numbered:
            if not _is_known_elsewhere(finding, [other for copy, other in kept if copy != number]):
                kept.append((number, finding))
        return [finding for _, finding in kept]

    def _own_calls(self) -> Calls:
        calls = self.check.covered()
        faults = Counter(result.request.name for result in self.check.results if result.seen.hit)
        races = Counter(pair.first.name for pair, _ in self.check.notes.of(Raced))
        tested = tuple(Tested(name, faults[name], races[name]) for name in {**faults, **races})
        calls = replace(calls, tested=tested, experiments=self.copy.experiments)
        return calls.with_gaps(self._interrupted())

    def _interrupted(self) -> Iterator[Gap]:
        """For the writes that have not worked in all of their experiments."""
        for write in self.plan.begun:
            if write.untested:
                yield _not_tested(write, write.untested)
            elif tables := sorted(place.table for place in write.remembered):
                why = f"{write.name} was not fully tested: it wrote {' and '.join(tables)} only once."
                yield Gap(write.name, OF_WRITES, why, tuple(tables))

    def _calls(self, parts: Sequence[Contributed]) -> Calls:
        ledger = Ledger(entry for entry in self.engine.ledger if self._counts(entry))
        calls = replace(combined_calls([part.calls for part in parts]), seconds=self._seconds)
        counts = {write.request: write for write in calls.kinds_of_write}
        planned = [name for part in parts for name in part.begun]
        calls = ledger.with_doubts(calls).with_gaps(self._untested(planned))
        calls = in_the_journeys_order(calls, self.copy.journey.shown)
        why = self.copy.obstacle or self.engine.why_unfinished(is_interrupted=self.copy.is_interrupted)
        writes = {write.name for write in self.check.notes.writes}
        calls = ledger.with_open_cells(calls, writes, why)
        shown = (write.name for write in self.writes)
        names = dict.fromkeys([*shown, *planned, *(gap.request for gap in calls.gaps)])
        calls = replace(calls, tested=tuple(counts.get(name, Tested(name, 0, 0)) for name in names))
        calls = calls.with_new_gaps(self._without_evidence(calls))
        return without_offers_for_pages(calls, self.copy.journey.shown)

    @property
    def _seconds(self) -> float:
        return round(time.monotonic() - self.copy.ended, 1)

    def _counts(self, entry: Entry) -> bool:
        return entry.has_begun or self.needless.isdisjoint(entry.rows)

    def _why_cut_short(self) -> Iterator[str]:
        if stranded := self.copy.obstacle:
            yield stranded
        if time.monotonic() < self.engine.deadline:
            return
        begun = {request for _, request in self.engine.ledger.judged()}
        wanted = (write.name for write in (*self.writes, *self.tested_requests()) if write.works)
        if left := [name for name in dict.fromkeys(wanted) if name not in begun]:
            others = f" and {counted(len(left) - 1, 'other write')}" if left[1:] else ""
            yield f"the time limit left {left[0]}{others} without any experiment"
        elif self.scope.races and any(experiment.key == PAGES for experiment in self.engine.untried):
            yield "the time limit left the pages that only read without any experiment"

    def _untested(self, planned: Collection[str]) -> Iterator[Gap]:
        ended = "the run was interrupted" if self.copy.is_interrupted else TOO_LATE
        for write in self.writes:
            if write.name not in planned:
                yield _not_tested(write, write.untested or self.copy.obstacle or ended)
        for name, why in self.playing.problems().items():
            if name not in self.ignored:
                yield Gap(name, OF_WRITES, f"{name} was not tested: {why.rstrip('.')}.")
        yield from self._visits_without_a_write()
        if self.copy.recorder.unwatched:
            why = f"Only the first {MOST:,} requests were watched. Show the others in another run."
            yield Gap("later requests", OF_WRITES, why)

    def _visits_without_a_write(self) -> Iterator[Gap]:
        """A visit that names a write must show one.  The steps beside that, such as a login, need not."""
        steps = [step for step in self.copy.journey.shown if step.script and not step.is_read]
        routes = {route_of(write.name) for write in self.copy.writes} if steps else set()
        writing = [
            step.script for step in steps if route_of(step.name) in routes or step.name in self.ignored
        ]
        idle = [step for step in steps if step.script not in writing and self.scope.takes(step)]
        idle = [step for step in idle if not is_a_graphql_query(step.sent.body.decode(errors="replace"))]
        working = {step.name for step in idle if step.seen.answers[0].accepted}
        for name in dict.fromkeys(step.name for step in idle):
            why = "it changes nothing that can be read" if name in working else "it never succeeds"
            yield Gap(name, OF_WRITES, f"A write of {name} is not visible: {why}.", (name,))

    def _without_evidence(self, calls: Calls) -> Iterator[Gap]:
        """Only the user's own choice of experiments excuses a write that got none."""
        scope, judged = self.scope, self.engine.ledger.judged()
        if scope.parts or scope.call or scope.faults:
            return
        for kind in (kind for kind in wanted_kinds(scope) if kind.is_essential):
            if len(scope.pair) > 1 and kind.name in calls.made:
                continue  # one of the two may only be the partner
            for name in (write.request for write in calls.tested):
                if (kind.name, name) not in judged:
                    yield not_fully_tested(name, kind.decides, "it makes no call that can be broken or held")

    def _about_other_requests(self, calls: Calls) -> Iterator[str]:
        """Those whose methods suggest a write, and that are none."""
        if not self.scope.pair:
            yield from unmatched_once(self.copy.observer.context, calls)
        known = {*(route_of(one.name) for one in self.writes), *(one.request for one in calls.tested)}
        others = [one for one in self.playing.shown if not one.is_read and route_of(one.name) not in known]
        others = [one for one in others if one.name not in (*known, *self.ignored) and self.scope.takes(one)]
        others = [step for step in others if not only_stores(step.sent)]
        others = [step for step in others if step.response.status or step.sent.method not in PROTOCOLS]
        idle = dict.fromkeys(one.name for one in others if one.seen.answers[0].accepted)
        refused = {f"{one.name} ({one.response.status})": None for one in others if one.name not in idle}
        for names, what in (idle, "changed no data that can be read"), (refused, "never succeeded"):
            more = f" and {len(names) - _NAMED} more" if len(names) > _NAMED else ""
            if names:
                yield f"these {what}, so they were not tested: {', '.join([*names][:_NAMED])}{more}"


def in_the_journeys_order(calls: Calls, journey: Sequence[Shown]) -> Calls:
    """The record in an order that does not depend on which copy has made which experiment."""
    places = {step.name: (not step.is_read, step.at) for step in reversed(journey)}

    def place_of(request: str) -> tuple[bool, int]:
        return places.get(request, (True, len(journey)))

    return replace(
        calls,
        requests=tuple(sorted(calls.requests, key=lambda write: place_of(write.request)[1])),
        refusals=tuple(sorted(calls.refusals, key=lambda refusal: place_of(refusal.request))),
        done_again=tuple(sorted(calls.done_again, key=place_of)),
        made=tuple(kind.name for kind in all_kinds() if kind.name in calls.made),
    )


def _not_tested(write: Shown, why: str) -> Gap:
    can_be_ignored = write.untested and not write.cure
    reason = f"{write.name} was not tested: {why}. {write.cure}".strip()
    return Gap(write.name, OF_WRITES, reason, (write.name,) if can_be_ignored else ())


def _is_known_elsewhere(race: Finding, others: Sequence[Finding]) -> bool:
    """Whether the same two requests have races with all of this damage."""
    requests = {race.request, race.other}
    same = [
        other for other in others if other.cause == race.cause and {other.request, other.other} == requests
    ]
    as_severe = [other for other in same if other.severity in ("error", race.severity)]
    damage = {name for other in as_severe for name in other.damage}
    is_covered = {*race.damage} <= damage and has_same_rows(race.pieces, as_severe)
    return race.kind == RACE and bool(same) and is_covered


def _distinct(findings: Sequence[Finding]) -> tuple[Finding, ...]:
    """Findings with one cause are one finding.  Every race stays, since it is the verdict on two requests."""

    def gist(finding: Finding) -> object:
        if finding.cause in (RACE, "invariant"):
            return finding.call, finding.other, finding.evidence
        return finding.kind, finding.request, finding.other, finding.cause, finding.service

    ordered = sorted(findings, key=lambda one: one.request.startswith("GET ") and not one.afterwards)
    return tuple(merged_by(gist, ordered))


def _compared(finding: Finding, baseline: Diagnosis | None, twofold: Collection[str] = ()) -> Finding:
    """A baseline without a journey has examined only the requests of its visits.  ``twofold``: the steps that
    are several kinds of write."""
    if baseline is None or baseline.calls is None or predates(baseline, finding):
        return finding
    calls, known = baseline.calls, baseline.findings or ()
    if finding.cause in OF_A_SERVICE and calls.tested and not knows_damage(baseline):
        return replace(
            finding, new=all((f.cause, f.service) != (finding.cause, finding.service) for f in known)
        )
    if calls.tested:
        was_looked_for = bool(calls.raced if finding.kind == RACE else calls.judged)
        return replace(finding, new=is_new(finding, False, baseline)) if was_looked_for else finding
    old = as_of_a_visit(finding)
    if old.request in twofold:  # that baseline lacks the damage of a first visit, which creates the rows
        old = replace(old, damage=())
    is_visited = any(one.request == old.request for one in calls.requests)
    if is_visited and was_examined(old, baseline, prolonged=False, quick=True):
        return replace(finding, new=is_new(old, False, baseline))
    return finding


def _beside(found: Diagnosis, baseline: Diagnosis) -> Diagnosis:
    """The record with what only its baseline could test."""
    weaker = weaker_than(replace(found, parts=(), writes_checked=baseline.writes_checked), baseline)
    for one in baseline.calls.tested if baseline.calls else ():
        now = [
            write.request
            for write in (found.calls or Calls()).tested
            if is_called(write.request, one.request)
        ]
        if _is_decided(baseline, one.request) and not any(_is_decided(found, name) for name in now):
            weaker.append(f"{one.request} was tested in the baseline, and is not now")
    for old in baseline.findings or ():
        if has_lost_its_check(old, found):
            weaker.append(f"{old.request} had a check in the baseline, and now nothing is refused")
    return replace(found, undecided=tuple(dict.fromkeys((*found.undecided, *weaker))))


def _is_decided(record: Diagnosis, request: str) -> bool:
    return any(record.verdict(request, kind) not in ("open", "untried") for kind in OF_WRITES)
