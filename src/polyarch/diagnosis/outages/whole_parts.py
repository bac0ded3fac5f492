"""The experiments of a diagnosis that break a whole part under load."""

from __future__ import annotations

import dataclasses
import functools
import time
from collections import Counter

from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.engine.series import Experiment
from polyarch.diagnosis.engine.turns import group_of
from polyarch.diagnosis.findings.outside import Outside
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.lab.load.users import Scripted
from polyarch.diagnosis.lab.runner.perform import Runner
from polyarch.diagnosis.lab.runner.plans import LoadPlan
from polyarch.diagnosis.oracle.outages import Observed
from polyarch.diagnosis.oracle.ways import EVENTS, LATE_START, OF_SINGLE_CALLS, POWER, REFUSALS, WAYS
from polyarch.diagnosis.outages.judging import Judge
from polyarch.diagnosis.outages.power import stores_to_cut
from polyarch.diagnosis.outages.runner.audits import Auditor
from polyarch.diagnosis.outages.runner.events import applies
from polyarch.diagnosis.outages.runner.steady import SteadyLoad
from polyarch.diagnosis.outages.runner.workers import needs_no_workers

_REPETITIONS = 2
"""Number of times that a finding must come again before it counts as new, unless it is about data."""


def planned_outages(load: SteadyLoad, outside: Outside, scope: Scope) -> list[tuple[str, str]]:
    """All kills come first, and those of stores last among them: what they lose may end the diagnosis.
    Caches follow the databases, because they hide writes that a database has missed."""
    subject, reached = load.subject, load.reach.services
    if scope.call or not scope.outages:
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

    def __init__(
        self, runner: Runner, auditor: Auditor, judge: Judge, scope: Scope, remarks: list[str]
    ) -> None:
        """It adds to ``remarks`` what has happened only once."""
        self.runner, self.load, self.trial = runner, runner.load, runner.trial
        self.auditor, self.judge, self.scope, self.remarks = auditor, judge, scope, remarks
        self.caller_was_killed = False
        """Whether faults at single calls come first that may lose work."""
        self.power_cuts: list[tuple[Observed, list[Finding]]] = []
        self.workers_unchecked = False

    def experiment(self, part: str, way: str) -> Experiment:
        """An entry for the agenda."""
        run = functools.partial(self.break_one, part, way)
        return Experiment(part, way, run, group_of(self.load.topology, part, way))

    def break_one(self, part: str, way: str) -> None:
        """Break a whole part, and repeat that if a new finding may be chance."""
        auditor = self.auditor
        if self.caller_was_killed and not auditor.observed:
            auditor.blame_no_part()
        auditor.observed.append(seen := self.broken(part, way))
        auditor.look_for_work(seen)
        for _ in range(_REPETITIONS):
            if not self.load.usual or not self.judge.may_be_chance(auditor.observed[-1]):
                break
            again = self.broken(part, way)
            auditor.look_for_work(again)
            if not self.judge.may_be_chance(again) and not again.loss:
                self.remarks.append(f"{way} of {part} had a new effect once, but not when repeated")
                auditor.observed[-1] = dataclasses.replace(again, loss=seen.loss)

    def broken(self, part: str, way: str) -> Observed:
        """One experiment on a whole part."""
        scope = self.scope
        return self.outage(LoadPlan(part, way, longest_timeout=scope.longest_timeout, chosen=scope.parts))

    def outage(self, plan: LoadPlan) -> Observed:
        """What has happened to the parts that a plan breaks."""
        seen = self.runner.perform(plan).outage
        self.auditor.check_machines()
        assert seen is not None
        return seen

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
                seen = self.broken(part, POWER)
                lost, checked = auditor.lost_afterwards()
                self.power_cuts.append((seen, self.judge.judged(seen, Counter(lost=lost), checked)))
