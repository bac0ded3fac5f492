"""Diagnoses a user's own system: what its requests exercise and cost, and what each failure does.

First the experiment is proved.  Then the system gets a steady load while one part after another is killed,
paused, slowed down, disconnected and muted.  After each fault the diagnosis looks for lost work, and repairs
what is still broken, so that no failure is attributed to the next part.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

import msgspec

from polyarch.diagnosis.copy.invariants import Invariants
from polyarch.diagnosis.copy.recording.safety import way_out
from polyarch.diagnosis.copy.scenario import TOO_LATE
from polyarch.diagnosis.engine.copies import MOST, Share, Topic, affordable, shared
from polyarch.diagnosis.engine.experiment import Experiment
from polyarch.diagnosis.engine.journey_copies import for_a_further_copy
from polyarch.diagnosis.engine.queue import Engine
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.of_outages import Findings
from polyarch.diagnosis.findings.outside import Outside
from polyarch.diagnosis.findings.record import Costs, Diagnosis
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.diagnosis.oracle.usual.system import UsualSystem
from polyarch.diagnosis.oracle.ways import EVENTS, POWER, USUAL
from polyarch.diagnosis.outages.caveats import Caveats
from polyarch.diagnosis.outages.joining import NOTHING_APPLIES
from polyarch.diagnosis.outages.judging import Judge
from polyarch.diagnosis.outages.load.users import Scripted, Users
from polyarch.diagnosis.outages.load_lab import LoadLab
from polyarch.diagnosis.outages.runner.audits import Auditor
from polyarch.diagnosis.outages.runner.control import ControlRun
from polyarch.diagnosis.outages.runner.events import can_happen
from polyarch.diagnosis.outages.runner.perform import Runner
from polyarch.diagnosis.outages.runner.steady import SteadyLoad
from polyarch.diagnosis.outages.summary import Calm, Summary
from polyarch.diagnosis.outages.traffic import Traffic
from polyarch.diagnosis.outages.whole_parts import KILLS, WholeParts, planned_outages
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial
from polyarch.experiment.workers.pool import can_fork, cores
from polyarch.own_systems.description.outside import attempts_in
from polyarch.own_systems.requests.hindered import refuse_a_hindered_load

_BRIEF, _LONG = 7.0, 25.0
"""Seconds that an experiment is expected to take; the second value: if it waits for timeouts."""


class _Start(NamedTuple):
    """What the first copy has proved, and the others must find too."""

    copies: int
    rate: float
    requests: Sequence[str]
    logs: str


_START = Topic("start", _Start)


def diagnose(
    question: Question,
    *,
    quick: bool = False,
    early: Callable[[Costs], None] | None = None,
    scope: Scope = Scope(longest_timeout=30.0),
) -> Diagnosis:
    """Determine what happens to a user's own system when each of its parts fails.  ``quick``: parts are only
    killed.  ``early`` is called with the first results.  ``Interrupted``: Ctrl-C ended it early."""
    if POWER in scope.ways and question.runtime == "cluster":
        raise ValueError("--fault-kinds power requires --on local or --on docker")
    scope = dataclasses.replace(scope, ways=("crash",), quick=True) if quick else scope
    is_alone = scope.traffic or scope.call or question.runtime == "cluster" or not can_fork()
    further = functools.partial(_further_copy, question, scope, time.monotonic())
    copies = 1 if is_alone else scope.copies or min(3 * cores(), MOST // 2)
    with (
        shared(copies, further, fixed=bool(scope.copies)) as share,
        _examiner(question, scope, share) as first,
    ):
        return first.run(early)


@contextlib.contextmanager
def _examiner(question: Question, scope: Scope, share: Share) -> Iterator[Examiner]:
    trial, users = Trial(question), None
    try:
        users = Traffic(trial, scope.traffic) if scope.traffic else Scripted(trial)
        yield Examiner(trial, users, scope, share)
    finally:
        trial.close()
        if users is not None:
            users.close()


def _further_copy(question: Question, scope: Scope, began: float, share: Share) -> None:
    """A copy takes part only if the same requests work in it as in the first."""
    start = share.awaited(_START)
    if share.number >= start.copies:
        return
    share.join()
    question = dataclasses.replace(for_a_further_copy(question, start.logs, share), rate=start.rate)
    scope = dataclasses.replace(scope, seconds=scope.seconds - (time.monotonic() - began))
    with _examiner(question, scope, share) as examiner:
        examiner.prove(None)
        if sorted(examiner.usual.durations) != start.requests or examiner.usual.failing(0.0):
            return
        try:
            record = examiner.examine()
        except Interrupted as interrupted:
            record = interrupted.record
        examiner.engine.contribute(record)


class Examiner(Auditor):
    """The steps of a diagnosis, in their order."""

    def __init__(self, trial: Trial, users: Users, scope: Scope, share: Share | None = None) -> None:
        super().__init__(trial, users)
        self.scope, self.share = scope, share or Share()
        self.control = ControlRun(trial, users)
        self.engine = Engine(self.share, is_thorough=scope.is_thorough)
        self.engine.deadline = trial.began + scope.seconds
        self._has_killed_the_stores = False
        self._working: list[str] = []
        """The kinds of request that have worked before the latest experiment."""
        self.final: tuple[dict[int, Counter[str]], int | None] | None = None
        """The result of ``final_work``, if power cuts follow."""
        self.remarks: list[str] = []

    def run(self, early: Callable[[Costs], None] | None) -> Diagnosis:
        self.prove(early)
        return self.examine()

    def examine(self) -> Diagnosis:
        """All experiments, after the proof."""
        try:
            if self.prepare():
                self.start_copies()
                self.break_all()
                self.parts.look_without_workers()
                self.cut_power()
        except KeyboardInterrupt:
            self.engine.interrupt()
            raise Interrupted(msgspec.structs.replace(self.stop(), interrupted=True)) from None
        return self.record()

    def prove(self, early: Callable[[Costs], None] | None) -> None:
        """Learn what the system does without faults."""
        sandbox = self.subject.sandbox
        before = attempts_in(self.subject.wait(sandbox.outside_hosts))
        usual = self.control.run()
        self.subject.wait(lambda: refuse_a_hindered_load(sandbox, before))
        self.caveats = Caveats(self.control)
        proof = usual.proof(self.subject.services, self.subject.parts)
        if early is not None:
            early(Costs(system=self.trial.question.called, requests=tuple(usual.costs), proof=proof))
        self.check_machines()
        self.calm = Calm(self.control, proof, self.trial.footprint(), self.used_memory())
        self._note_failures(usual)
        self._equip(usual)

    def prepare(self) -> bool:
        """Get ready to look for lost work.  Returns whether faults could have a visible effect."""
        if not self.usual.durations or self.usual.unsteady:
            return False
        self.subject.wait(self.stores.watch)
        self.trial.perform(self.prove_the_audit)
        self.runner.learner.audited = self.audit is not None
        self.subject.wait(self.stores.watch)
        return True

    def start_copies(self) -> None:
        """Copies must not meet, so a system that reaches anything outside its run gets none."""
        if self.share.number:
            return
        copies, sandbox = len(self.share.forks) + 1, self.subject.sandbox
        if copies > 1 and (why := way_out(sandbox)):
            if self.share.fixed:
                self.remarks.append(f"only one copy runs, because {why}")
            copies = 1
        elif copies > 1 and not self.share.fixed:
            work = sum(_LONG if way in ("pause", "partition") else _BRIEF for _, way in self.experiments())
            starting, busy = time.monotonic() - self.trial.began, self.control.utilisation
            copies = min(copies, affordable(work, starting, busy, sum(self.calm.memory.values())))
        start = _Start(copies, self.users.rate, sorted(self.usual.durations), sandbox.description.logs)
        self.share.say(_START, start)
        if copies == 1:
            self.share.stay_alone()

    def learn(self) -> None:
        """Learn what the visits write, and look at the invariants before any fault."""
        self.invariants.begin()
        self.runner.learn(wants_calls=bool(self.scope.ways_at_calls or self.scope.races))
        if self.runner.limits == [] and not self.runner.learner.routes:
            self.invariants.written.clear()
        self.invariants.written &= self.load.reach.services

    def break_all(self) -> None:
        """Break one whole part after another."""
        engine = self.engine
        self.learn()
        planned = [self.parts.experiment(part, way) for part, way in self.experiments()]
        self._note_omissions(planned)
        self._working, engine.may_take, engine.after = [*self.load.usual], self._may_take, self._look_around
        engine.plan(self._in_turns(planned))
        if self.share.fixed:
            self.share.until_all_are_ready(
                lambda: self.lab.wait("waiting for the other copies"), engine.deadline
            )
        engine.run(self.lab)
        if not self.share.number:
            self._note_what_is_left()

    def _in_turns(self, planned: Sequence[Experiment]) -> list[Experiment]:
        """Beside other copies, each finishes one group before it asks for the next."""
        firsts: dict[str, int] = {}
        numbered = []
        for number, experiment in enumerate(planned):
            is_shared = experiment.group and not self.share.is_alone
            turn = firsts.setdefault(experiment.group, number) if is_shared else number
            numbered.append(dataclasses.replace(experiment, turn=(turn, number)))
        return numbered

    def _may_take(self, experiment: Experiment) -> bool:
        """The copy that kills the stores goes straight on to their power cuts.  So it must not be the
        first, which does what the others leave."""
        if not self.share.number:
            return not (self.cuts_power and experiment.group == KILLS)
        is_due = self._has_killed_the_stores and self.cuts_power and experiment.group != KILLS
        if is_due and self.share.awaited(_START).copies > 2:
            return False
        return self.load.usual == self.load.system.durations

    def _look_around(self, latest: Experiment) -> None:
        """Look at the system after it has recovered from an experiment."""
        self.invariants.after(latest.part, latest.fault)
        self.caveats.after(latest.part, latest.fault)
        self._has_killed_the_stores |= latest.group == KILLS
        given_up = ", ".join(kind for kind in self._working if kind not in self.load.usual)
        self._working = [*self.load.usual]
        if given_up and self.engine.untried and self.load.usual and not self.share.number:
            self.undecided.append(
                f"{given_up} never worked again after the {latest.fault} of {latest.part}, so later "
                "experiments could not use it"
            )

    def _note_what_is_left(self) -> None:
        self.remarks += [f"a further copy has failed: {why}" for why in self.share.failures[:1]]
        for entry in self.engine.ledger:
            if entry.obstacle and not entry.decides:
                self.undecided.append(f"the {entry.key} has no result: {entry.obstacle}")
        if waiting := self.engine.untried:
            left = ", ".join(f"{experiment.fault} of {experiment.part}" for experiment in waiting[:3])
            more = f" and {len(waiting) - 3} more" if len(waiting) > 3 else ""
            self.undecided.append(f"{self.lab.obstacle or TOO_LATE}, so these were not tried: {left}{more}")

    def cut_power(self) -> None:
        """End the usual diagnosis with a power cut of each store."""
        if self.cuts_power:
            self.final = self.final_work()
            self.parts.cut_power(self.final[0])

    def record(self) -> Diagnosis:
        """The results so far."""
        work, checked = self.final or self.final_work()
        if not self.trial.stopped:
            self.outside = self._look_outside()
        return self.summary.record(work, checked)

    def stop(self) -> Diagnosis:
        """The results so far, without another look at the system."""
        self.trial.stopped = True
        self.users.close()
        return self.record()

    # -- what the steps use ---------------------------------------------------------------------------------

    @property
    def usual(self) -> UsualSystem:
        """What the system does without faults."""
        return self.control.usual

    @property
    def cuts_power(self) -> bool:
        """Whether power cuts follow the experiments."""
        return (
            tuple(self.scope.ways) == USUAL
            and not self.scope.only
            and self.trial.question.runtime != "cluster"
        )

    @property
    def summary(self) -> Summary:
        """What assembles the record."""
        return Summary(self.calm, self.engine, self.parts, self.outside, self.caveats)

    def experiments(self) -> list[tuple[str, str]]:
        """The parts to break as a whole, each with a way."""
        return planned_outages(self.load, self.outside, self.scope)

    def used_memory(self) -> dict[str, float]:
        """The memory of each service in MB."""
        used: dict[str, float] = defaultdict(float)
        for name, usage in self.subject.wait(self.subject.sandbox.used).items():
            used[service_of(name)] += usage.memory_mb
        return {name: round(mb, 1) for name, mb in used.items()}

    def _equip(self, usual: UsualSystem) -> None:
        self.load = SteadyLoad(self.trial, self.users, usual, self.stores)
        self.runner = Runner(self.load)
        self.outside = self._look_outside()
        self.findings = Findings(self.subject, self.scope.repeat, list(usual.fronts), usual.links)
        self.judge = Judge(self.findings, self.runner.loads, self.scope)
        self.invariants = Invariants(self.stores, self.scope.repeat)
        self.lab = LoadLab(self.runner, self.invariants, self)
        self.parts = WholeParts(self.lab, self.judge, self.scope, self.remarks)

    def _look_outside(self) -> Outside:
        return Outside(self.subject.wait(self.subject.sandbox.outside_hosts), self.usual.reach)

    def _note_failures(self, usual: UsualSystem) -> None:
        self.remarks += [f"{kind} always fails: {how}" for kind, how in usual.never.items()]
        self.remarks += self.control.remarks
        if usual.unsteady:
            self.undecided.append(f"{usual.unsteady}, so no part was broken")
        elif failing := usual.failing(0.0):
            self.remarks.append(f"{failing}, so a fault may be blamed for others")
        if self.trial.question.runtime == "cluster":
            self.remarks.append(
                "each new connection between machines needs a TLS handshake, which counts as time in the "
                "service that is called"
            )

    def _note_omissions(self, planned: Sequence[Experiment]) -> None:
        if impossible := [way for way in self.scope.ways if way in EVENTS and not can_happen(self.load, way)]:
            where = "with --tests" if self.subject.operations else "on a cluster"
            self.remarks.append(f"these cannot be tried {where}: {', '.join(impossible)}")
        if not planned and not self.scope.call:
            self.undecided.append(NOTHING_APPLIES)
