"""The experiments of a diagnosis that break a whole part under load."""

from __future__ import annotations

import dataclasses
import functools
import time
from collections import Counter

from polyarch.diagnosis.copy.scenario import Steps
from polyarch.diagnosis.engine.experiment import Conclusion, Experiment, Finished
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.outside import Outside
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.outages import Observed
from polyarch.diagnosis.oracle.usual.topology import Topology
from polyarch.diagnosis.oracle.ways import EVENTS, LATE_START, OF_SINGLE_CALLS, POWER, REFUSALS, WAYS, kills
from polyarch.diagnosis.outages.judging import Judge
from polyarch.diagnosis.outages.load.users import Scripted
from polyarch.diagnosis.outages.load_lab import Audit, Break, LoadLab
from polyarch.diagnosis.outages.plans import LoadPlan
from polyarch.diagnosis.outages.power import stores_to_cut
from polyarch.diagnosis.outages.runner.events import applies
from polyarch.diagnosis.outages.runner.steady import SteadyLoad
from polyarch.diagnosis.outages.runner.workers import needs_no_workers

_REPETITIONS = 2
"""Number of times that a finding must come again before it counts as new, unless it is about data."""
KILLS = "kills"
"""The group of the experiments that kill stores."""


def group_of(topology: Topology, part: str, way: str) -> str:
    """What one store loses may show only at the kill of another.  The timeouts that the pause of a part shows
    decide for how long it and its replicas are disconnected."""
    if way == "crash" and topology.services[part].what not in ("", "nginx"):
        return KILLS
    if WAYS[way].isolates and not kills(way) and way not in EVENTS:
        return f"{topology.twins(part)[0]} isolated"
    return f"{part} {way}"


def planned_outages(load: SteadyLoad, outside: Outside, scope: Scope) -> list[tuple[str, str]]:
    """All kills come first, and those of stores last among them: what they lose may end the diagnosis.
    Caches follow the databases, because they hide writes that a database has missed."""
    subject, reached = load.subject, load.reach.services
    if scope.call:
        return []
    wired = {name for name in subject.parts if subject.programs[f"{name}-0"].started.wired}

    def turn(name: str) -> tuple[bool, bool, bool]:
        return subject.is_cache(name), subject.services[name].what == "Redis", name in load.stores.names

    parts = sorted(subject.parts, key=turn)
    named = any(way in EVENTS for way in scope.ways[:1])
    hosts = outside.experiments(scope.ways, scope.parts) if subject.operations else []
    return [one for one in hosts if not scope.only or one in scope.only] + [
        (part, way)
        for way in scope.ways
        for part in parts
        if (not scope.parts or part in scope.parts) and (not scope.only or (part, way) in scope.only)
        and (WAYS[way].process or part in wired) and way not in REFUSALS | OF_SINGLE_CALLS
        and (way in (scope.ways[0], LATE_START) or part in reached or part not in wired)
        and (way not in EVENTS or applies(load, part, way, scope.parts, named=named))
    ]  # fmt: skip


class WholeParts:
    """Breaks them, and has the auditor look for the work after each."""

    def __init__(self, lab: LoadLab, judge: Judge, scope: Scope, remarks: list[str]) -> None:
        """It adds to ``remarks`` what has happened only once."""
        self.lab, self.load, self.trial = lab, lab.runner.load, lab.runner.trial
        self.auditor, self.judge, self.scope, self.remarks = lab.auditor, judge, scope, remarks
        self.power_cuts: list[tuple[Observed, list[Finding]]] = []
        self.workers_unchecked = False

    def experiment(self, part: str, way: str) -> Experiment:
        """The outage of a part."""
        return Experiment(
            key=f"{way} of {part}",
            run=functools.partial(self._break, self._plan(part, way)),
            part=part,
            fault=way,
            group=group_of(self.load.topology, part, way),
        )

    def _break(self, plan: LoadPlan) -> Steps[Conclusion]:
        """Break a whole part, and repeat that if a new finding may be chance."""
        observed = self.auditor.observed
        seen = yield from Break(plan)
        observed.append(seen)
        yield Audit(seen)
        for _ in range(_REPETITIONS):
            if not self.load.usual or not self.judge.may_be_chance(observed[-1]):
                break
            again = yield from Break(plan)
            yield Audit(again)
            if not self.judge.may_be_chance(again) and not again.loss:
                self.remarks.append(f"{plan.way} of {plan.part} had a new effect once, but not when repeated")
                observed[-1] = dataclasses.replace(again, loss=seen.loss)
        return Finished()

    def _plan(self, part: str, way: str) -> LoadPlan:
        return LoadPlan(part, way, longest_timeout=self.scope.longest_timeout, chosen=self.scope.parts)

    def look_without_workers(self) -> None:
        """If only the read-backs speak for a broken worker, find out whether they depend on it."""
        load, users = self.load, self.load.users
        broken = any(seen.part in load.reach.indirect for seen in self.auditor.observed)
        wanted = broken and load.consumers
        if wanted and self.auditor.audit is not None and load.usual and isinstance(users, Scripted):
            self.trial.phase("reading writes back while the workers are paused")
            self.workers_unchecked = self.trial.perform(lambda x: needs_no_workers(x, load, users))

    def cut_power(self, work: dict[int, Counter[str]]) -> None:
        """Cut the power of each store that has lost none of this work; see ``power.py``."""
        auditor, subject, usual = self.auditor, self.load.subject, self.load.usual
        for part in stores_to_cut(auditor.observed, work, auditor.audit is not None):
            is_late = time.monotonic() > self.trial.began + self.scope.seconds
            if self.load.usual != usual or not usual or is_late:
                return
            is_store = part in auditor.stores.names or subject.services[part].what == "NATS"
            if is_store and not subject.is_cache(part):
                seen = self.lab.perform(Break(self._plan(part, POWER)))
                lost, checked = auditor.lost_afterwards()
                self.power_cuts.append((seen, self.judge.judged(seen, Counter(lost=lost), checked)))
