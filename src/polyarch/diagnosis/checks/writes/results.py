"""Makes the record of a journey's experiments.  Each write is tested, or is a gap with its reason."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from polyarch.core.redaction import redacted
from polyarch.diagnosis.checks.repairs import has_lost_its_check
from polyarch.diagnosis.checks.writes.calls.coverage import unmatched_once
from polyarch.diagnosis.checks.writes.calls.on_pages import without_offers_for_pages
from polyarch.diagnosis.checks.writes.calls.overlaps import Raced
from polyarch.diagnosis.checks.writes.kind import all_kinds
from polyarch.diagnosis.engine.driver import Loop
from polyarch.diagnosis.engine.ledger import not_fully_tested
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.engine.second_copy import Outcome
from polyarch.diagnosis.findings.baseline import is_new, knows_damage, predates, was_examined, weaker_than
from polyarch.diagnosis.findings.damage import merged_by
from polyarch.diagnosis.findings.merging import calls_hit, combined, ranked, with_faults_of
from polyarch.diagnosis.findings.outside import gaps_outside
from polyarch.diagnosis.findings.record import OF_A_SERVICE, OF_WRITES, Diagnosis, Finding, Part
from polyarch.diagnosis.findings.request_names import is_called, route_of
from polyarch.diagnosis.lab.invariants import Invariants
from polyarch.diagnosis.lab.journeys.playing import Playing
from polyarch.diagnosis.lab.journeys.shown import Shown
from polyarch.diagnosis.lab.journeys.watching import MOST
from polyarch.diagnosis.lab.runner.learning import Request
from polyarch.diagnosis.lab.stores import counted
from polyarch.diagnosis.oracle.aims import AT_CALLS, RACE
from polyarch.diagnosis.oracle.call_records import Calls, Gap, Tested, Writes
from polyarch.experiment.load.generator import Load
from polyarch.experiment.trial.trial import Trial, record_of
from polyarch.own_systems.description import is_dashboard
from polyarch.own_systems.stand_ins.records import sentences
from polyarch.own_systems.workload.messages.known import PROTOCOLS
from polyarch.own_systems.workload.messages.redis import only_stores

NO_WRITE = "no write could be tested"
_NAMED = 6
"""Requests that one remark lists."""


class Results:
    """What is known so far."""

    def __init__(self, trial: Trial, playing: Playing, invariants: Invariants, scope: Scope) -> None:
        self.trial, self.playing, self.invariants, self.scope = trial, playing, invariants, scope
        self.subject, self.ignored = playing.subject, invariants.stores.ignored
        self.began = time.monotonic()
        """When the journey ended."""
        self.writes: list[Shown] = []
        self.remarks: list[str] = []
        self.is_guessed = False
        self.loops: list[Loop] = []
        self.of_the_second = Outcome(frozenset(), (), Calls(), (), ())
        """The faults that a second copy has taken over."""

    def tested_requests(self) -> list[Request]:
        """Those whose experiments have been planned."""
        every = (request for loop in self.loops for request in loop.notes.requests)
        return [request for request in every if request.writes or request in self.writes]

    def record(self) -> Diagnosis:
        """The record, without targets."""
        subject, question, scope = self.subject, self.trial.question, self.scope
        findings = [finding for loop in self.loops for finding in loop.findings()]
        findings = [*self.of_the_second.findings, *findings]
        findings = [_compared(one, scope.baseline) for one in (*findings, *self.invariants.findings())]
        hosts = [] if self.trial.stopped else subject.wait(subject.sandbox.outside_hosts)
        hosts = [*hosts, *self.of_the_second.hosts]
        calls = self._calls().with_gaps(gaps_outside(hosts, self.ignored))
        subject.job.is_audited = False
        run = record_of(
            self.trial, Load(duration=0.0), [self.playing.watcher.visitor.users.result((), 1.0)], (None, None)
        )
        notes = [f"line {n.line}: {n.text}" if n.line else n.text for n in subject.description.notes]
        undecided = [reason for loop in self.loops for reason in loop.undecided]
        undecided += [*self.of_the_second.undecided, *self._why_cut_short()]
        if not any(one.faults or one.races for one in calls.tested):
            undecided.append(NO_WRITE)
        unreached = self._unreached()
        found = Diagnosis(
            system=question.called,
            front=subject.system.front_service,
            requests=(),
            parts=tuple(map(self._part, subject.parts)),
            run=replace(run, verdicts=(), duration_s=0.0),
            remarks=(
                *sentences(hosts),
                *self.remarks,
                *self.playing.watcher.visitor.changes.remarks,
                *self._about_other_requests(calls),
                *_about_unreached(unreached),
            ),
            notes=(*notes, *subject.sandbox.limits),
            runtime=question.runtime,
            logs=subject.sandbox.description.logs,
            findings=_distinct(ranked(findings)),
            calls=calls,
            quick=scope.quick,
            copies=2 if self.of_the_second.names else 1,
            only_writes=True,
            undecided=tuple(undecided),
            dropped=dict(self._dropped(calls)),
            unreached=tuple(filter(scope.must_reach, unreached)),
        )
        found = self.invariants.recorded(found)
        return _beside(found, scope.baseline) if scope.baseline else found

    def outcome(self) -> Outcome:
        """What a second copy adds to the record of the first."""
        findings = [finding for loop in self.loops for finding in loop.findings()]
        hosts = [] if self.trial.stopped else self.subject.wait(self.subject.sandbox.outside_hosts)
        undecided = [reason for loop in self.loops for reason in loop.undecided]
        names = frozenset(write.name for write in self.writes)
        return Outcome(names, findings, self._calls(), hosts, undecided)

    def _part(self, name: str) -> Part:
        service, started = self.subject.services[name], self.subject.programs[f"{name}-0"].started
        return Part(
            name=name, what=service.what, processes=service.replicas, ports=started.ports,
            start_s=round(started.seconds, 2),
        )  # fmt: skip

    def _calls(self) -> Calls:
        calls = Calls(writes=Writes(0, 0, 0), seconds=round(time.monotonic() - self.began, 1))
        for loop in self.loops:
            calls = calls.plus(loop.covered() or Calls())
        planned = [one.name for one in self.tested_requests()]
        calls = calls.with_gaps(self._untested(planned))
        if self.of_the_second.names:
            calls = _with_faults(calls, self.of_the_second.calls)
        shown = (one.name for one in self.writes if one.name in planned or not one.script)
        names = dict.fromkeys([*shown, *planned, *(gap.request for gap in calls.gaps)])
        calls = replace(calls, tested=tuple(map(self._tested, names)))
        calls = calls.with_new_gaps(self._without_evidence(calls))
        return without_offers_for_pages(calls, self.playing.watcher.journey.shown)

    def _tested(self, name: str) -> Tested:
        results = (result for loop in self.loops for result in loop.results)
        overlaps = (raced for loop in self.loops for raced in loop.notes.of(Raced))
        elsewhere = sum(write.faults for write in self.of_the_second.calls.tested if write.request == name)
        return Tested(
            name,
            sum(result.seen.hit and result.request.name == name for result in results) + elsewhere,
            sum(pair.first.name == name for pair, _ in overlaps),
        )

    def _why_cut_short(self) -> Iterator[str]:
        if stranded := self.playing.watcher.visitor.stopped.stranded:
            yield stranded
        if time.monotonic() < self.began + self.scope.seconds:
            return
        begun = {entry.request for loop in self.loops for entry in loop.ledger.entries if entry.is_judged}
        begun |= {write.request for write in self.of_the_second.calls.tested if write.faults}
        wanted = (write.name for write in (*self.writes, *self.tested_requests()) if write.works)
        if left := [name for name in dict.fromkeys(wanted) if name not in begun]:
            others = f" and {counted(len(left) - 1, 'other write')}" if left[1:] else ""
            yield f"the time limit left {left[0]}{others} without any experiment"

    def _untested(self, planned: Sequence[str]) -> Iterator[Gap]:
        ended = "the run was interrupted" if self.trial.stopped else "the time limit was reached"
        ended = self.playing.watcher.visitor.stopped.stranded or ended
        visited = [script for loop in self.loops for script in loop.runner.scripts]
        for write in self.writes:
            is_visited = write.script and write.script in visited and write.name.partition(" (")[0] in planned
            if not is_visited and (write.untested or write.name not in planned):
                why = f"{write.name} was not tested: {write.untested or ended}. {write.cure}".strip()
                yield Gap(
                    write.name, OF_WRITES, why, () if write.cure or not write.untested else (write.name,)
                )
            elif tables := sorted(place.table for place in write.remembered):
                why = f"{write.name} was not fully tested: it wrote {' and '.join(tables)} only once."
                yield Gap(write.name, OF_WRITES, why, tuple(tables))
        for name, why in self.playing.problems().items():
            if name not in self.ignored:
                yield Gap(name, OF_WRITES, f"{name} was not tested: {why.rstrip('.')}.")
        if self.playing.watcher.unwatched:
            why = f"Only the first {MOST:,} requests were watched. Show the others in another run."
            yield Gap("later requests", OF_WRITES, why)

    def _without_evidence(self, calls: Calls) -> Iterator[Gap]:
        """Only the user's own choice of experiments excuses a write that got none."""
        scope = self.scope
        if scope.parts or scope.call:
            return
        for kind in (kind for kind in all_kinds() if kind.is_essential and kind.is_wanted(scope)):
            if len(scope.pair) > 1 and kind.name in calls.made:
                continue  # one of the two may only be the partner
            for name in (write.request for write in calls.tested):
                if kind.name == AT_CALLS and name in self.of_the_second.names:
                    continue  # its gaps have come with its results
                if not any(loop.ledger.has_judged(kind, name) for loop in self.loops):
                    yield not_fully_tested(name, kind.decides, "it makes no call that can be broken or held")

    def _dropped(self, calls: Calls) -> Iterator[tuple[str, str]]:
        """The steps that have failed without any fault, and that the table of writes lacks."""
        in_the_table = {route_of(write.request) for write in calls.tested}
        for number, played in enumerate(self.playing.steps, 1):
            if played.problem and route_of(played.shown.name) not in in_the_table:
                yield played.shown.name, redacted(f"step {number} of the journey {played.problem}")
        working = {step.name for step in self.playing.shown if step.seen.answers[0].accepted}
        for step in self.playing.shown:
            is_known = step.name in working or route_of(step.name) in in_the_table
            if step.response.status >= 500 and not step.is_read and not is_known:
                yield step.name, f"it gets {step.response.status} even without a fault"

    def _unreached(self) -> list[str]:
        """The user's programs that took no part in any step, such as a consumer that got no message."""
        subject, visitor = self.subject, self.playing.watcher.visitor
        steps = *self.playing.shown, *self.tested_requests()
        calls = [timed.call for step in steps for seen in step.samples for timed in seen.calls]
        reached = {name for call in calls for name in (call.caller, call.callee)}
        reached |= {visitor.services.get(f"{step.service}-0", "") for step in self.playing.shown}
        reached |= {
            name
            for step in self.playing.shown
            for change in step.seen.changes
            for name in change.store.split("+")
        }
        own = (
            name
            for name in subject.parts
            if not subject.services[name].what and not is_dashboard(subject.services[name])
        )
        if self.scope.pair:
            return []
        return [name for name in own if not {name, visitor.services[f"{name}-0"]} & reached]

    def _about_other_requests(self, calls: Calls) -> Iterator[str]:
        """Those whose methods suggest a write, and that are none."""
        if not self.scope.pair:
            yield from unmatched_once(self.playing.watcher.visitor.context, calls)
        if self.is_guessed:
            yield "the requests are guessed; show your own with --browse or --tests"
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


def _about_unreached(programs: Sequence[str]) -> Iterator[str]:
    if programs:
        verb, pronoun = ("are", "them") if programs[1:] else ("is", "it")
        yield f"{', '.join(programs)} {verb} untested: no request or message reached {pronoun}"


def _with_faults(calls: Calls, second: Calls) -> Calls:
    """Both copies have accounted for the same writes, and each has made some of their faults."""
    theirs = {write.request: write for write in second.requests}
    requests = tuple(with_faults_of(theirs.get(write.request, write), [write]) for write in calls.requests)
    counts = Calls(
        judged=second.judged, experiments=second.experiments, made=second.made, refusals=second.refusals
    )
    calls = replace(
        counts.plus(calls),
        requests=requests,
        hit=calls_hit(requests),
        limits=tuple(dict.fromkeys((*calls.limits, *second.limits))),
    )
    return calls.with_gaps(gap for gap in second.gaps if gap not in calls.gaps)


def _distinct(findings: Sequence[Finding]) -> tuple[Finding, ...]:
    """Findings with one cause are one finding.  Every race stays, since it is the verdict on two requests."""

    def gist(finding: Finding) -> object:
        if finding.cause in (RACE, "invariant"):
            return finding.call, finding.other, finding.evidence
        return finding.kind, finding.request, finding.other, finding.cause, finding.service

    ordered = sorted(findings, key=lambda one: one.request.startswith("GET ") and not one.afterwards)
    return tuple(merged_by(gist, ordered))


def _compared(finding: Finding, baseline: Diagnosis | None) -> Finding:
    """A baseline without a journey has examined only the requests of its visits."""
    if baseline is None or baseline.calls is None or predates(baseline, finding):
        return finding
    calls, known = baseline.calls, baseline.findings or ()
    if finding.cause in OF_A_SERVICE and calls.tested and not knows_damage(baseline):
        return replace(
            finding, new=all((f.cause, f.service) != (finding.cause, finding.service) for f in known)
        )
    if calls.tested:
        was_looked_for = bool(calls.raced if finding.kind == RACE else calls.judged)
    else:
        is_visited = any(one.request == finding.request for one in calls.requests)
        was_looked_for = is_visited and was_examined(finding, baseline, prolonged=False, quick=True)
    return replace(finding, new=is_new(finding, False, baseline)) if was_looked_for else finding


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


def joined(whole: Diagnosis, writes: Diagnosis) -> Diagnosis:
    """The record of a diagnosis, with that of its journey.  What rewinding has tested is no longer a gap."""
    assert writes.calls is not None
    calls, tested = (
        whole.calls or Calls(),
        {one.request for one in writes.calls.tested if one.faults or one.races},
    )
    closed = [gap for gap in calls.gaps if gap.request in tested and "is repeated" in gap.reason]
    limits = tuple(one for one in calls.limits if not one.startswith(tuple(gap.reason for gap in closed)))
    calls = replace(calls, gaps=(), unjudged=(), limits=limits).with_gaps(
        g for g in calls.gaps if g not in closed
    )
    broken = (one for one in writes.run.verdicts if one.broken)
    undecided = (one for one in writes.undecided if one != NO_WRITE)
    return replace(
        whole,
        calls=writes.calls.plus(calls),
        findings=ranked([*(writes.findings or ()), *(whole.findings or ())]),
        run=replace(whole.run, verdicts=tuple(combined([*whole.run.verdicts, *broken]))),
        remarks=tuple(dict.fromkeys((*whole.remarks, *writes.remarks))),
        undecided=tuple(dict.fromkeys((*whole.undecided, *undecided))),
        dropped=whole.dropped | writes.dropped,
        unreached=tuple(name for name in whole.unreached if name in writes.unreached),
        interrupted=whole.interrupted or writes.interrupted,
    )
