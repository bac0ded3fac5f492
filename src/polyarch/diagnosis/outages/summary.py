"""Assembles the record of a diagnosis from the results of its steps."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

import msgspec

from polyarch.core import Verdict
from polyarch.core.records import Record
from polyarch.diagnosis.engine.queue import Engine
from polyarch.diagnosis.findings.baseline import weaker_than
from polyarch.diagnosis.findings.merging import merged, ranked
from polyarch.diagnosis.findings.needs import needs_of
from polyarch.diagnosis.findings.outside import Outside, gaps_outside
from polyarch.diagnosis.findings.record import Diagnosis, Finding, Part
from polyarch.diagnosis.oracle.checkers.cards import card_for
from polyarch.diagnosis.oracle.checkers.verdicts import verdict_on
from polyarch.diagnosis.oracle.outages import Observed, held
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.diagnosis.oracle.usual.reach import Proof
from polyarch.diagnosis.oracle.ways import EVENTS, LATE_START
from polyarch.diagnosis.outages.caveats import Caveats
from polyarch.diagnosis.outages.joining import with_call_verdicts
from polyarch.diagnosis.outages.power import with_power_cuts
from polyarch.diagnosis.outages.runner.control import ControlRun
from polyarch.diagnosis.outages.runner.events import can_happen
from polyarch.diagnosis.outages.totals import calls_under_load, unmatched
from polyarch.diagnosis.outages.whole_parts import WholeParts, planned_outages
from polyarch.experiment.results.run import BlastRadius, RunRecord, by_kind, operations_of
from polyarch.experiment.trial.aggregate import never_done
from polyarch.experiment.trial.trial import record_of
from polyarch.own_systems.description.model import is_dashboard
from polyarch.own_systems.description.outside import sentences
from polyarch.own_systems.requests.job import ACCEPTED, CONFIRMED, ONCE


class Calm(Record, frozen=True):
    """What was measured before the first fault."""

    control: ControlRun
    proof: Proof
    footprint: tuple[int | None, float | None]
    memory: dict[str, float]


class Summary:
    """The results of one copy of the system, to which those of the others are added."""

    def __init__(
        self,
        calm: Calm,
        engine: Engine,
        parts: WholeParts,
        outside: Outside,
        caveats: Caveats,
    ) -> None:
        self.calm, self.engine, self.parts = calm, engine, parts
        self.outside, self.caveats = outside, caveats
        self.scope, self.share, self.load = parts.scope, engine.share, parts.load
        self.trial, self.subject, self.usual = parts.trial, parts.load.subject, calm.control.usual
        self.observed, self.judge = parts.auditor.observed, parts.judge

    def record(self, work: dict[int, Counter[str]], checked: int | None) -> Diagnosis:
        """``work`` and ``checked`` are the result of ``Auditor.final_work``."""
        findings = self._findings(work, checked or 0)
        exercised = self._exercised(findings, work)
        findings = [self.outside.advised(one) for one in findings]
        findings += self.judge.compared(self.outside.unnoticed(self.observed, self.scope.repeat), None)
        found = self._completed(self._of_parts(work, checked, findings, exercised))
        undecided = [*self.parts.auditor.undecided, *self._doubts(exercised), *found.undecided]
        if self.scope.baseline and not self.share.number:
            undecided += weaker_than(found, self.scope.baseline)
        idle = (part.name for part in found.parts if not part.exercised and not part.what)
        programs = (name for name in idle if not is_dashboard(self.subject.services[name]))
        found = msgspec.structs.replace(
            found,
            undecided=tuple(dict.fromkeys(undecided)),
            unreached=tuple(filter(self.scope.must_reach, programs)),
        )
        return self.caveats.applied(found)

    def _findings(self, work: dict[int, Counter[str]], checked: int) -> list[Finding]:
        judge = self.judge
        findings = judge.compared(self.parts.lab.invariants.findings(), None)
        for at, seen in enumerate(self.observed):
            wrong = work.get(at, Counter())
            findings += judge.compared(judge.judged(seen, wrong, checked), seen, wrong["lost"])
        for name in (seen.part for seen in self.observed if seen.way == self.scope.ways[0]):
            if contents := next((s.before for s in self.observed if s.part == name and s.before), None):
                findings += judge.compared(list(judge.findings.of_store(name, contents)), None)
        return findings

    def _exercised(self, findings: Sequence[Finding], work: dict[int, Counter[str]]) -> set[str]:
        """The services that requests were seen to reach, or whose failure they have felt."""
        felt = {(f.part, f.fault) for f in findings if f.kind == "down"}
        felt |= {(s.part, s.way) for s in self.observed if s.outage.dead}
        felt |= {(s.part, s.way) for at, s in enumerate(self.observed) if work.get(at, Counter())["lost"]}
        return self.usual.reach.services | {part for part, way in felt if way != LATE_START}

    def _doubts(self, exercised: set[str]) -> Iterator[str]:
        subject, usual = self.subject, self.usual
        behind = [n for n in subject.parts if n not in usual.fronts and not is_dashboard(subject.services[n])]
        if usual.durations and behind and not exercised & {*behind}:
            yield "no request reached any of the services behind the front"
        if any(host.stopped and host.name not in self.load.stores.ignored for host in self.outside.hosts):
            yield "calls to outside hosts were stopped, which may have caused or hidden findings"
        if not usual.durations:
            yield "no request was accepted, even with all parts in order"

    def _remarks(self, exercised: set[str]) -> Iterator[str]:
        yield from sentences(self.outside.hosts)
        yield from self.parts.remarks
        for name, why in self.load.stores.unread.items():
            yield f"{name} could not be looked into: {why}"
        for s in self.observed:
            if self.shows_little(s) and s.part in exercised:
                missed = f"no request reached {s.process} just before its {s.way}"
                yield f"{missed}, so that experiment shows little"

    def _of_parts(
        self, work: dict[int, Counter[str]], checked: int | None, findings: list[Finding], exercised: set[str]
    ) -> Diagnosis:
        subject, usual, q = self.subject, self.usual, self.trial.question
        notes = [f"line {n.line}: {n.text}" if n.line else n.text for n in subject.description.notes]
        cards = [self.card(seen, work.get(at, Counter())) for at, seen in enumerate(self.observed)]
        judged = [seen for seen in self.observed if (seen.part, seen.way) not in self.caveats.spoilt]
        return Diagnosis(
            system=q.called,
            project=subject.description.name,
            front=usual.members[0],
            requests=tuple(usual.costs),
            parts=tuple(self.part(name, name in exercised) for name in subject.parts),
            run=self.steady_load(work, checked, findings),
            down_s=self.load.down,
            failures=tuple(card for card in cards if card.way not in EVENTS),
            events=tuple(c for c in cards if c.way in EVENTS and (c.role, c.way) not in self.caveats.spoilt),
            remarks=tuple(self._remarks(exercised)),
            notes=(*notes, *subject.sandbox.limits),
            runtime=q.runtime,
            logs=subject.sandbox.description.logs,
            proof=self.calm.proof,
            findings=ranked(findings),
            needs=tuple(need for seen in judged if not self.shows_little(seen) for need in needs_of(seen)),
            timeouts=tuple(wait for seen in judged for wait in seen.waits),
            examined=self.examined(),
            quick=self.scope.quick,
            writes_checked=checked,
            workers_unchecked=self.parts.workers_unchecked,
            writes_lost=sum(one["lost"] for one in work.values()),
            stores_checked={s.part: held(s.before) for s in self.observed if s.before and s.compared},
        )

    def _completed(self, found: Diagnosis) -> Diagnosis:
        """With the invariants, the totals, the power cuts and the other copies."""
        runner = self.parts.lab.runner
        found = self.parts.lab.invariants.recorded(found)
        if calls := calls_under_load(runner, self.scope.takes):
            calls = calls.with_gaps(gaps_outside(self.outside.hosts, self.load.stores.ignored))
            remarks = *found.remarks, *unmatched(runner.learner), *runner.visitor.changes.remarks
            found = msgspec.structs.replace(found, calls=calls, remarks=remarks)
        found = with_power_cuts(
            found, self.observed, self.parts.power_cuts, self.judge.findings, self.scope.baseline
        )
        if others := [one.result for one in self.share.contributions]:
            found = merged(found, others, planned_outages(self.load, self.outside, self.scope))
        if found.calls:
            found = msgspec.structs.replace(found, calls=found.calls.with_visits())
        return with_call_verdicts(found)

    def examined(self) -> dict[str, tuple[str, ...]]:
        """By kind of fault, the chosen parts for which no experiment is left."""
        left, parts = (
            {*((one.part, one.fault) for one in self.engine.untried), *self.caveats.spoilt},
            self.scope.parts or [*self.subject.parts, *self.outside.stand_ins],
        )
        ways = [
            way
            for way in self.scope.ways
            if (self.observed or self.share.contributions)
            and (way not in EVENTS or can_happen(self.load, way))
        ]
        ways += ["race"] if self.scope.races else []
        return {way: tuple(part for part in parts if (part, way) not in left) for way in ways}

    def steady_load(
        self, work: dict[int, Counter[str]], checked: int | None, findings: Sequence[Finding]
    ) -> RunRecord:
        """The record of the load before any fault, with the verdicts about all writes."""
        control, usual = self.calm.control, self.usual
        history = control.seen.load.history
        self.subject.job.is_audited = False  # the work has been looked for
        run = record_of(self.trial, control.load, [control.result], self.calm.footprint)
        refused = "; ".join(f"{kind} always gets {how}" for kind, how in usual.refused.items())
        verdicts = [Verdict(ACCEPTED, bool(usual.durations) or None, refused)]
        if checked is not None:
            total = sum(work.values(), Counter[str]())
            lost = [finding for finding in findings if finding.kind == "lost"]
            known = bool(lost and self.scope.baseline) and not any(finding.new for finding in lost)
            said = f"{total['lost']} of {checked} confirmed writes are missing"
            breaches = [said] if total["lost"] else []
            verdicts.append(verdict_on(CONFIRMED, breaches=breaches, evidence=[said], excused=known))
            unprovoked = bool(work.get(-1, Counter())["twice"])  # under a fault it is a finding like others
            said = f"{total['twice']} are there twice"
            breaches = [said] if total["twice"] else []
            verdicts.append(verdict_on(ONCE, breaches=breaches, evidence=[said], excused=not unprovoked))
        others = (verdict for verdict in run.verdicts if verdict.name != ACCEPTED)
        return msgspec.structs.replace(
            run, verdicts=(*verdicts, *others), operations=operations_of(history),
            operations_by_kind=by_kind(history), never_done=never_done(history),
        )  # fmt: skip

    def card(self, seen: Observed, work: Counter[str]) -> BlastRadius:
        card = card_for(self.trial.question, seen, work, self.load.users.rate)
        return msgspec.structs.replace(card, working=()) if self.shows_little(seen) else card

    def shows_little(self, seen: Observed) -> bool:
        """Whether requests may have succeeded only because none needed the broken process just then."""
        return bool(self.usual.busy) and not seen.reached and not seen.outage.bad

    def part(self, name: str, exercised: bool) -> Part:
        running = [one for process, one in self.subject.programs.items() if service_of(process) == name]
        return Part(
            name=name,
            what=self.subject.services[name].what,
            processes=len(running),
            ports=running[0].started.ports,
            datagrams=running[0].started.datagrams,
            start_s=round(max(one.started.seconds for one in running), 2),
            memory_mb=self.calm.memory.get(name),
            exercised=exercised,
            calls=tuple(sorted(target for source, target in self.usual.links if source == name)),
        )
