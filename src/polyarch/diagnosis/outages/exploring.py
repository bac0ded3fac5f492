"""``check`` for a system without an adapter: random schedules of several faults under its users' requests.

The proof, the audit and the findings are those of a diagnosis.  Findings of lost work, of repeated work and
of a system that does not recover break promises; downtime during a fault does not.  Before the schedules,
single writes get one or two faults at their calls, on a copy of their own.
"""

from __future__ import annotations

import contextlib
import secrets
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Literal, NamedTuple, cast

import msgspec

from polyarch.checking.loop.driver import Budget, Loop
from polyarch.checking.loop.exit_codes import exit_code
from polyarch.checking.loop.target import Batch, Searched, Target
from polyarch.checking.shrinking.reducer import FewerFaults
from polyarch.core import Done, Failure, Verdict
from polyarch.core.control import Experimenter
from polyarch.core.records import Record
from polyarch.diagnosis.checks.writes.examination import examine_writes
from polyarch.diagnosis.checks.writes.results import NO_WRITE
from polyarch.diagnosis.copy.copy import Source
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.gate import OUT_OF_TIME
from polyarch.diagnosis.findings.record import INVARIANT, Diagnosis, Finding
from polyarch.diagnosis.oracle.aims import AT_A_CALL, Aim, parse_call
from polyarch.diagnosis.oracle.call_records import UNJUDGED, Calls, RequestCalls, Struck
from polyarch.diagnosis.oracle.checkers.verdicts import verdict_on
from polyarch.diagnosis.oracle.outages import Observed, counted, held, is_cache
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.diagnosis.oracle.usual.reach import Proof
from polyarch.diagnosis.outages.diagnose import Examiner
from polyarch.diagnosis.outages.joining import joined_calls
from polyarch.diagnosis.outages.load.users import Scripted
from polyarch.diagnosis.outages.load_lab import Break
from polyarch.diagnosis.outages.plans import Fault, LoadPlan
from polyarch.diagnosis.outages.runner.schedules import PROMISES, Saved, draw, suspect
from polyarch.diagnosis.outages.totals import calls_under_load
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.results import outputs
from polyarch.experiment.results.base import ResultRecord
from polyarch.experiment.results.files import write_file
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.description.invariants import ignored_in, invariants_in, once_in
from polyarch.own_systems.requests.job import is_confirmed
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.faults.kinds import FAULTS

_AIMED = 1 << 30
"""The number of the first experiment at calls.  Those of schedules are indexes of their observations."""


class Request(Record, frozen=True):
    """A user's request during a schedule.  Times are seconds since the first fault."""

    name: str
    start: float
    end: float
    outcome: Literal["ok", "fail", "info"]
    answer: str


class Violation(Record, frozen=True):
    """A broken promise, and the smallest schedule that showed it."""

    promise: str
    finding: Finding
    faults: tuple[Fault, ...]
    """As they happened."""
    requests: tuple[Request, ...]
    found_with: int
    """The number of faults in the first schedule that showed it."""


class SystemCheck(ResultRecord, frozen=True, kw_only=True):
    """The result of ``check`` or ``replay`` for a system without an adapter."""

    system: str
    on: str
    kind: Literal["check", "replay"]
    services: tuple[str, ...]
    proof: Proof | None
    schedules: int
    """Including repetitions."""
    requests: int
    faults: dict[str, int]
    """The number of faults of each kind."""
    not_killed: tuple[str, ...]
    """The services that no schedule killed."""
    verdicts: tuple[Verdict, ...]
    violation: Violation | None
    promise: str = ""
    """For a replay: the promise that the saved schedule broke."""
    broke: int = 0
    """For a replay: the number of runs that broke it again."""
    file: str | None = None
    """The saved schedule."""
    command: str = ""
    """The command that repeats it."""
    undecided: tuple[str, ...] = ()
    """Why the result is not an all-clear, whatever was found."""
    warnings: tuple[str, ...] = ()
    power_cuts: tuple[str, ...] = ()
    """For each service: how much its last power cut dropped."""
    limits: tuple[str, ...] = ()
    wall_s: float = 0.0
    interrupted: bool = False
    repetitions: int = 0
    """How often the failing schedule was run again unchanged.  That ends as soon as it fails."""
    repeats: bool | None = None
    """Whether the violation happened again, or None if that was not tried."""
    strategy: str | None = None
    """The strategy that found the violation."""
    calls: Calls | None = None
    """The faults at single calls."""

    @property
    def doubts(self) -> Sequence[str]:
        """Why finding no violation is not an all-clear."""
        return self.undecided

    @property
    def exit_code(self) -> int:
        """0: no promise was broken; 1: one was; 3: the schedules prove too little."""
        broken = any(verdict.broken for verdict in self.verdicts)
        return exit_code(interrupted=self.interrupted, broken=broken, doubts=self.doubts)


class Plan(Record, frozen=True, kw_only=True):
    """What to try: a schedule for each seed, or else a saved one as often as there are seeds."""

    seeds: Sequence[int]
    seconds: float = float("inf")
    """After which no further schedule begins."""
    seconds_for_calls: float = 0.0
    """Additional time for the faults at calls.  Without any, they get half of ``seconds``."""
    ways: Sequence[str] = ()
    given: Sequence[Fault] = ()
    """The faults that every schedule has."""
    promises: Sequence[str] = ()
    """Empty: all that can be tested."""
    saved: Saved | None = None
    folder: str = "failing"
    command: Callable[[str], str] = str
    """The command that replays a file."""


def explore(question: Question, plan: Plan) -> SystemCheck:
    """Start the system, and follow the plan.  ``Interrupted``: Ctrl-C ended it early."""
    description = cast("OwnSystem", question.architecture).description
    # Mistakes are refused before anything starts.
    _ = invariants_in(description), ignored_in(description), once_in(description)
    began = time.monotonic()
    writes = _faults_at_calls(question, plan)
    spent = writes.calls.seconds if writes and writes.calls and not plan.seconds_for_calls else 0.0
    trial, users = Trial(question), None
    try:
        users = Scripted(trial)
        examiner = Examiner(trial, users, Scope(ways=plan.ways or ["crash"]))
        examiner.prove(None)
        target = _Schedules(_Explorer(examiner, plan, writes, began))
        loop = Loop(target, Budget(seconds=plan.seconds - min(spent, plan.seconds / 2)), question.progress)
        return loop.run(None if plan.saved else Path(plan.folder))
    finally:
        trial.close()
        if users is not None:
            users.close()


def _faults_at_calls(question: Question, plan: Plan) -> Diagnosis | None:
    """None if the plan has none.  Ctrl-C ends the whole check."""
    saved = [Aim(parse_call(f.call), f.way) for f in plan.saved.faults if f.call] if plan.saved else []
    ways = [aim.way for aim in saved] if plan.saved else [way for way in plan.ways if way in AT_A_CALL]
    if not ways or plan.given:
        return None
    seconds = plan.seconds_for_calls or plan.seconds / 2
    try:
        return examine_writes(
            question, Source(), Scope(ways=ways, searches=True, faults=saved, seconds=seconds)
        )
    except Interrupted:
        raise KeyboardInterrupt from None


def _faults_of(finding: Finding) -> tuple[Fault, ...]:
    aims = Aim(parse_call(finding.call), finding.fault), *finding.further_faults
    return tuple(Fault(f"{aim.part}-0", aim.way, 0, 0, call=str(aim.call)) for aim in aims)


class _Failure(NamedTuple):
    promise: str
    at: int
    """The number of the experiment that broke it."""


class _Explorer:
    """Gives a proved system schedules as its experiments."""

    def __init__(self, examiner: Examiner, plan: Plan, writes: Diagnosis | None, began: float) -> None:
        """``writes``: the record of the faults at calls."""
        self.examiner, self.plan, self.writes, self.began = examiner, plan, writes, began
        self.trial, self.users, self.load = examiner.trial, examiner.users, examiner.load
        self.subject, self.stores, self.observed = examiner.subject, examiner.stores, examiner.observed
        self.promises = [name for name in PROMISES if name in (plan.promises or PROMISES)]
        self.invariants = examiner.invariants
        at_calls = [finding for finding in writes.findings or () if finding.call] if writes else []
        self.aimed = dict(enumerate(at_calls, _AIMED))
        self.schedules: dict[int, Sequence[Fault]] = {at: _faults_of(one) for at, one in self.aimed.items()}
        """The planned faults of each experiment."""
        self.single = (writes.calls if writes else None) or Calls()
        self.blamed: dict[int, Counter[str]] = {}
        self.checked = 0
        self.audit_counts = False

    # -- experiments --------------------------------------------------------------------------------------

    def choices(self) -> list[tuple[str, str]]:
        """The experiments of a diagnosis for each process, beginning with the kills of stores and workers."""
        reached, first = self.examiner.usual.reach.services, [*self.stores.names, *self.load.consumers]
        pairs = sorted(
            self.examiner.experiments(),
            key=lambda p: (p[1] != "crash", p[0] not in first, p[0] not in reached),
        )
        given = {fault.process for fault in self.plan.given if FAULTS[fault.way].process}
        programs = [process for process in self.subject.programs if self.plan.ways and process not in given]
        return [(process, way) for part, way in pairs for process in programs if service_of(process) == part]

    async def learn_about_the_audit(self, x: Experimenter) -> None:
        """Learn whether it can see repeated work: an answer must name the write, and not by its id."""
        self.audit_counts = self.subject.job.listing is not None
        for how in {
            done.name: done.arguments[4] for done in self.users.history if is_confirmed(done)
        }.values():
            if (back := how.get("read_back")) and "{" not in back[1]:
                with contextlib.suppress(Failure):
                    self.audit_counts |= how["unique"] in await x.client.whole(*back)

    def perform(self, faults: Sequence[Fault]) -> None:
        before, first = self.load.usual, suspect(self.load, faults)
        seen = self.examiner.lab.perform(Break(LoadPlan(service_of(first.process), first.way, faults)))
        self.schedules[at := len(self.observed)] = faults
        self.observed.append(seen)
        self.examiner.look_for_work(seen)
        when = " and ".join(f"{one.part} {FAULTS[one.way].words.past}" for one in seen.faults)
        self.invariants.look(self.invariants.blame(seen.part, seen.way, f"After {when}"), at)
        if self.examiner.audit is not None:
            self.blamed = self.examiner.work.totals(self.users.history, self.examiner.audit)
        if given_up := ", ".join(kind for kind in before if kind not in self.load.usual):
            self.examiner.undecided.append(
                f"{given_up} never worked again, so later schedules could not use it"
            )

    # -- judgements ---------------------------------------------------------------------------------------

    def diagnosis(self, *, interrupted: bool) -> Diagnosis:
        """Work that has appeared late is not lost, so the last audit revises the earlier ones."""
        if interrupted:
            self.trial.stopped = True
            self.users.close()
        self.blamed, checked = self.examiner.final = self.examiner.final_work()
        self.checked = checked or 0
        return self.examiner.record()

    def breaking(self, promise: str) -> dict[int, Finding]:
        """The experiments that broke a promise, each with its finding."""
        if promise == "invariants":
            found = {at: one for at, one in self.aimed.items() if one.cause == INVARIANT}
            return found | {at: one for at, one in self.invariants.breaches().items() if at in self.schedules}
        wrong = {at: one for at, one in self.aimed.items() if one.kind == PROMISES[promise]}
        found = {at: one for at, one in wrong.items() if one.cause != INVARIANT}
        for at, seen in enumerate(self.observed):
            findings = self.examiner.judge.judged(seen, self.blamed.get(at, Counter()), self.checked)
            for one in (one for one in seen.faults if one.not_back):
                findings[:0] = (f for f in self.examiner.findings.of(one, Counter(), 0) if f.kind == "stuck")
            if finding := next((one for one in findings if one.kind == PROMISES[promise]), None):
                found[at] = finding
        return found

    @property
    def calls(self) -> Calls | None:
        """The record of the faults at calls and of the totals.  A search claims nothing about what its time
        has left untried."""
        under_load = calls_under_load(self.examiner.runner, lambda _: True)
        if self.writes is None:
            return under_load
        return joined_calls(
            under_load or Calls(), self.single.without_gaps(lambda gap: OUT_OF_TIME in gap.reason)
        )

    @property
    def experiments(self) -> int:
        """The schedules and the faults at calls, with their repetitions."""
        at_calls = min(self.single.experiments, 1) if self.plan.saved else self.single.experiments
        return len(self.observed) + at_calls

    @property
    def struck(self) -> list[tuple[RequestCalls, Struck]]:
        """Each fault at a call, with its request."""
        return [(r, fault) for r in self.single.requests for call in r.calls for fault in call.struck]

    def smallest(self, promise: str) -> int:
        return min(self.breaking(promise), key=lambda at: len(self.schedules[at]))

    def verdict(self, promise: str) -> Verdict:
        breaches = [found[self.smallest(promise)].evidence] if (found := self.breaking(promise)) else []
        if promise == "no-duplicates" and (twice := self.blamed.get(-1, Counter())["twice"]):
            breaches.append(f"Without any fault, the work of {counted(twice, 'request')} was done twice.")
        if breaches:
            return verdict_on(promise, breaches=breaches)
        if promise == "invariants":
            every = self.invariants.verdicts()
            if self.writes and not self.observed:
                every = [*self.writes.run.verdicts]
            every = every or [Verdict(promise, None, "polyarch.yaml lists none")]
            worst = min(every, key=lambda one: (not one.broken, bool(one.holds)))
            return Verdict(promise, worst.holds, worst.detail, worst.undecided)
        if promise == "recovers":
            schedules = counted(self.experiments, "schedule")
            return verdict_on(promise, evidence=[schedules] if self.experiments else [], untested=schedules)
        gaps = [calls.unknown(PROMISES[promise])] if (calls := self.calls) else []
        evidence, untested = self.evidence(promise)
        return verdict_on(promise, gaps=gaps, evidence=evidence, untested=untested)

    def evidence(self, promise: str) -> tuple[list[str], str]:
        """What speaks for a promise about data, and what to say if nothing does."""
        audit_sees = promise == "no-lost-writes" or (promise == "no-duplicates" and self.audit_counts)
        is_read_back = audit_sees and self.examiner.audit is not None
        judged = sum(
            f.outcome not in UNJUDGED for request, f in self.struck if request.effect or is_read_back
        )
        judged = judged or (self.single.judged if self.plan.saved else 0)
        evidence = [f"{counted(judged, 'visit')} with faults at calls"] if judged else []
        if promise == "all-or-nothing":
            return evidence, "no change in a store was compared"
        interrupts = (
            seen.outage.bad or not FAULTS[one.way].unit for seen in self.observed for one in seen.faults
        )
        if self.checked and not evidence and not any(interrupts):
            return [], "no fault interrupted a request"
        if self.checked and not evidence and not audit_sees:
            return [], "no read-back can tell one write from two"
        evidence += [counted(self.checked, "confirmed write")] if self.checked and audit_sees else []
        if promise == "no-lost-writes":
            kills = (one for seen in self.observed for one in seen.faults if one.compared)
            stores = {one.part: held(one.before) for one in kills if one.before and not is_cache(one)}
            evidence += [f"{contents} in {name}" for name, contents in stores.items()]
        return evidence, "no write was read back"

    def failure(self) -> _Failure | None:
        saved = [self.plan.saved.promise] if self.plan.saved else []
        promise = next(filter(self.breaking, [*saved, *self.promises]), None)
        return None if promise is None else _Failure(promise, self.smallest(promise))

    def violation(self) -> Violation | None:
        if (failure := self.failure()) is None:
            return None
        (promise, at), found = failure, self.breaking(failure.promise)
        found_with = len(self.schedules[next(number for number in self.schedules if number in found)])
        if at in self.aimed:
            return Violation(promise, found[at], tuple(self.schedules[at]), (), found_with)
        seen = self.observed[at]
        zero = seen.outage.kill
        requests = (_request(done, zero) for done in seen.outage.hit)
        faults = tuple(_as_it_happened(one, zero) for one in seen.faults)
        return Violation(promise, found[at], faults, tuple(requests), found_with)

    # -- the record ---------------------------------------------------------------------------------------

    def result(self, found: Diagnosis, searched: Searched[_Failure]) -> SystemCheck:
        """The record, given the diagnosis that sums up the same experiments."""
        plan, faults = self.plan, [one for seen in self.observed for one in seen.faults]
        applies = {"invariants": self.invariants.states, "all-or-nothing": self.stores.names}
        promises = [name for name in self.promises if plan.promises or applies.get(name, True)]
        verdicts, violation = tuple(map(self.verdict, promises)), self.violation()
        hits = [fault.fault for _, fault in self.struck if fault.outcome != "missed"]
        if plan.saved and self.single.judged:
            hits = [fault.way for fault in plan.saved.faults]
        of_writes = self.writes.undecided if self.writes else ()
        undecided = [
            *found.undecided,
            *(reason for reason in of_writes if reason != NO_WRITE and OUT_OF_TIME not in reason),
            *(f"{kind} always fails: {how}" for kind, how in self.examiner.usual.never.items()),
        ]
        undecided += [
            f"{verdict.name} could not be tested: {verdict.detail}"
            for verdict in verdicts
            if verdict.holds is None
            and (
                verdict.undecided or verdict.name in ((plan.saved.promise,) if plan.saved else plan.promises)
            )
        ]
        if not undecided and not hits and not any(seen.reached or seen.outage.bad for seen in self.observed):
            undecided.append("no fault struck a service that requests reached")
        killed, warnings = (
            {one.part for one in faults if FAULTS[one.way].process == "kill"},
            list(found.remarks),
        )
        warnings += [
            f"{one.part} lost its keys when it was killed, but all were to expire, as in a cache"
            for one in faults
            if one.loss and is_cache(one)
        ]
        more: dict[str, Any] = {}
        if plan.saved:
            more = {"promise": plan.saved.promise, "broke": len(self.breaking(plan.saved.promise))}
        elif violation is not None:
            file = searched.file
            more = {"file": file, "command": plan.command(file) if file else "", "strategy": "timed_faults"}
            if violation.finding.call:  # the engine reports only what it has repeated
                more |= {"repetitions": 1, "repeats": True}
            elif searched.first is not None and searched.first.promise == violation.promise:
                repeats = searched.repeats and len(self.breaking(violation.promise)) > 1
                more |= {"repetitions": searched.repetitions, "repeats": repeats}
            more["strategy"] = "calls" if violation.finding.call else more["strategy"]
            if searched.unsaved:
                warnings.append(f"the schedule could not be saved: {searched.unsaved}")
        return SystemCheck(
            system=self.subject.system.file, on=found.runtime, kind="replay" if plan.saved else "check",
            services=tuple(self.subject.parts), proof=found.proof, schedules=self.experiments,
            requests=len(self.users.history), calls=self.calls,
            faults=dict(sorted(Counter([*hits, *(one.way for one in faults)]).items())),
            not_killed=tuple(name for name in self.subject.parts if name not in killed), verdicts=verdicts,
            violation=violation, undecided=tuple(dict.fromkeys(undecided)), 
            limits=found.notes, power_cuts=tuple(found.power_cuts.values()),
            warnings=tuple(text for text in dict.fromkeys(warnings) if text not in undecided),
            wall_s=round(time.monotonic() - self.began, 3), interrupted=searched.interrupted, **more,
        )  # fmt: skip


class _Schedules(Target[Sequence[Fault], None, _Failure, SystemCheck]):
    """The target of the loop.  The explorer keeps all outcomes, because later audits revise them."""

    repeatable = False

    def __init__(self, explorer: _Explorer) -> None:
        self.explorer, self.plan = explorer, explorer.plan
        self.diagnosis: Diagnosis | None = None
        self.is_ready = explorer.examiner.prepare()
        if self.is_ready:
            explorer.trial.perform(explorer.learn_about_the_audit)
            explorer.examiner.learn()

    def batches(self) -> Iterator[Batch[Sequence[Fault]]]:
        x, plan = self.explorer, self.plan
        if not self.is_ready or (plan.saved and x.writes):
            return
        x.blamed = x.examiner.work.totals(x.users.history, x.examiner.audit) if x.examiner.audit else {}
        choices, fixed = x.choices(), plan.saved.faults if plan.saved else plan.given
        for number, seed in enumerate(plan.seeds if choices or fixed else (), 1):
            drawn = draw(seed, choices, x.load.down) if choices else ()
            yield Batch(f"schedule {number}", [(*fixed, *drawn)])

    def perform(self, plan: Sequence[Fault]) -> None:
        self.explorer.perform(plan)

    def count(self, outcome: None) -> bool:
        """The search goes on until the gravest promise that can be tested is broken."""
        x = self.explorer
        testable = {
            "no-lost-writes": x.examiner.audit or x.stores.names,
            "no-duplicates": x.examiner.audit or x.single.hit,
            "all-or-nothing": x.single.hit,
            "invariants": x.invariants.states,
        }
        gravest = next((name for name in x.promises if testable.get(name, True)), None)
        return not x.load.usual or bool(not self.plan.saved and gravest and x.breaking(gravest))

    def failure(self) -> _Failure | None:
        return self.explorer.failure()

    def can_repeat(self) -> bool:
        failure = self.failure()
        is_of_a_schedule = failure is None or failure.at < _AIMED
        return not self.plan.saved and is_of_a_schedule and bool(self.explorer.load.usual)

    def faults_of(self, failure: _Failure) -> tuple[Fault, ...]:
        return tuple(self.explorer.schedules[failure.at])

    def repeat(self, failure: _Failure, faults: Sequence[Fault] = ()) -> _Failure | None:
        at = len(self.explorer.observed)
        if self.can_repeat():
            self.perform(faults or self.faults_of(failure))
        return failure._replace(at=at) if at in self.explorer.breaking(failure.promise) else None

    def reducer(self, failure: _Failure) -> FewerFaults[_Failure]:
        first = suspect(self.explorer.load, self.faults_of(failure))
        return FewerFaults(failure, self.faults_of, partial(self.repeat, failure), guess=(first,))

    def finish(self, searched: Searched[_Failure]) -> _Failure | None:
        self.diagnosis = self.explorer.diagnosis(interrupted=searched.interrupted)
        return self.failure()

    def save(self, failure: _Failure, folder: Path) -> Path:
        x, (promise, at) = self.explorer, failure
        saved = Saved(
            "system check 1", promise, x.breaking(promise)[at].evidence, x.trial.question.seed, x.users.rate,
            self.faults_of(failure), "docker" if x.subject.system.engine else "local",
            tuple(self.plan.promises),
        )  # fmt: skip
        file = folder / f"{Path(x.subject.system.file).stem}-{secrets.token_hex(3)}.json"
        write_file(file, msgspec.json.format(msgspec.json.encode(saved), indent=1) + b"\n", outputs.NEW)
        return file

    def record(self, searched: Searched[_Failure]) -> SystemCheck:
        return self.explorer.result(self.diagnosis or self.explorer.diagnosis(interrupted=True), searched)


def _request(done: Done, zero: float) -> Request:
    answer = done.code or str(done.value["status"])
    return Request(done.name, done.start - zero, done.end - zero, done.outcome, answer)


def _as_it_happened(seen: Observed, zero: float) -> Fault:
    outage = seen.outage
    return Fault(
        seen.process, seen.way, round(outage.kill - zero, 3), round(outage.back - outage.kill, 3), seen.given
    )
