"""``check --exhaustive``: tries every schedule of a few operations with at most so many deviations.

``stepper`` defines the deviations.  All schedules with one are tried, then all with two, and so on (delay
bounding: Emmi, Qadeer and Rakamaric, POPL 2011), each by running the system again from its start.  So the
first violation has the fewest deviations, and needs no shrinking.  One more deviation, ``turns``, is in the
workload: the operations begin one after another instead of at once.

The partial-order reduction: a run is abandoned when every process has made the same steps as in an earlier
run, which had at least as many deviations left.  The two differ only in the order of independent steps, and
all that can follow was tried there.  Unlike sleep sets, this stays sound under a bound.
"""

from __future__ import annotations

import contextlib
import dataclasses
import itertools
from collections.abc import Iterator, Sequence
from pathlib import Path

import msgspec

from polyarch.checking.diagnostics.shared_state.escapes import Escapes
from polyarch.checking.diagnostics.shared_state.memory import Origin
from polyarch.checking.loop import garbage, search
from polyarch.checking.loop.driver import Budget, Loop, Progress
from polyarch.checking.loop.examples import portable
from polyarch.checking.loop.records import CheckRecord
from polyarch.checking.loop.tally import Tally, Tried, summary
from polyarch.checking.loop.target import Batch, Searched
from polyarch.checking.rules.progress import Tries
from polyarch.checking.simulated.execute import Performance, perform
from polyarch.checking.simulated.result import Result
from polyarch.checking.simulated.schedule import Order, PlannedVisit, Schedule, Setting
from polyarch.checking.simulated.subjects import about, name_of, probes_of, subject, subjects
from polyarch.checking.strategies.exhaustive.stepper import MOST_STEPS, Stepper
from polyarch.checking.strategies.support.probes import probes_for
from polyarch.core import Random, Visit
from polyarch.core.relay import choices
from polyarch.experiment.results.run import never
from polyarch.experiment.trial.rules import deadlines_of
from polyarch.runtimes.sim.agenda import no_collector

Deviations = tuple[tuple[int, str], ...]
Family = list[tuple[bool, Deviations]]
"""Schedules that differ only in their last deviation, each with whether its operations take turns."""

_START = 0.05  # seconds in which the job's preparation can settle
_DRAWN = 500  # visits that ``workload`` may look at for each operation
_UNUSED = 6000  # visits for an aftermath
_NEEDS: dict[str, set[str]] = {
    "crash": {"crash"},
    "late": set(),
    "amid": set(),
    "overdue": {"delay"},
    "slow": {"delay"},
    "slow_disk": {"slow_disk"},
    "idle": set(),
    "turns": set(),
}


class ExhaustiveCheck(CheckRecord, kw_only=True):
    """The result of ``polyarch check --exhaustive``; ``seeds_tried`` counts the schedules."""

    bound: int
    """The most deviations in a schedule."""
    covered: int
    """The most deviations for which all schedules were tried; -1: not even the one without any."""
    deviations: tuple[str, ...]
    """Their kinds: ``late``, ``amid``, ``overdue``, ``slow``, ``slow_disk``, ``crash``, ``idle`` and
    ``turns``."""
    fifo: bool
    """Whether the messages of one link kept their order."""
    workload: tuple[str, ...]
    """The operations of each client."""
    equivalent: int
    """Further schedules that were abandoned, because they only reordered independent steps."""
    cut: int
    """Schedules that went on for more than ``most_steps`` or ``duration_s``; no deviation was tried there."""
    most_steps: int = MOST_STEPS
    untried: tuple[str, ...] = ()
    """The kinds of the job's operations that the workload lacks."""
    failing_as_usual: dict[str, str] = {}
    """The kinds that fail even in the usual order, at once and in turns, each with its last failure."""

    @property
    def doubts(self) -> list[str]:
        """An operation that succeeds only after a deviation leaves few deviations for anything else."""
        return [
            *super().doubts,
            *["the search stopped before the bound"] * (self.covered < self.bound),
            *["some operation needs a deviation to succeed"] * bool(self.failing_as_usual),
        ]


class _Equivalent(BaseException):
    """Ends a run.  It passes through the kernel, which would take an ``Exception`` for a node's."""


@dataclasses.dataclass
class _Run:
    """What a worker reports of a run."""

    turns: bool
    deviations: Deviations
    tried: Tried | None
    """None if it was abandoned."""
    cut: bool
    options: list[tuple[int, str]]
    """The deviations that could follow its last one."""
    states: dict[int, frozenset[str]]
    """Its new states, with the kinds of faults that led to them."""
    failure: Result | None = None


def workload(setting: Setting, seed: int, count: int) -> tuple[PlannedVisit, ...]:
    """Visits of two clients that conflict as far as one can tell: two changes, then two reads, and so on."""
    job, random = setting.job, Random(seed)
    probes, visits = probes_of(job, Random(seed).fork("job")), job.visits(random.fork("job"))
    if probes and all(
        visit in probes for visit in itertools.islice(job.visits(Random(seed).fork("job")), 20)
    ):
        probes = _without_effect(setting, probes)  # its changes are repeated word for word too
    if probes and (focus := subject(random.choice(probes))):
        probes, visits = [p for p in probes if subject(p) in (focus, None)], about(focus, visits)
    drawn = list(itertools.islice(visits, 20 * count))
    names = {name_of(visit[0]) for visit in probes}
    changes = [visit for visit in drawn if visit and name_of(visit[0]) not in names]
    chosen: list[Visit] = drawn[:count]
    if probes and len(changes) >= count:
        chosen = [random.choice(probes) if i % 4 > 1 else changes.pop(0) for i in range(count)]
    return tuple(PlannedVisit(i % min(2, setting.clients), _START, visit) for i, visit in enumerate(chosen))


def _closing(setting: Setting, seed: int, visits: Sequence[PlannedVisit]) -> tuple[PlannedVisit, ...]:
    """If clients choose a random server, a read from each, of what these visits are about.  The audit would
    ask only one of them."""
    about = {None, *(name for visit in visits for name in subjects(visit.operations))}
    reads = [probe for probe in probes_of(setting.job, Random(seed).fork("job")) if subject(probe) in about]
    first = [read for read in reads if visits and subject(read) == subject(visits[0].operations)]
    servers = choices(setting.system.client)
    return tuple(PlannedVisit(0, 0.0, read, server) for read in (first or reads)[:1] for server in servers)


def _without_effect(setting: Setting, visits: list[Visit]) -> list[Visit]:
    """Those of these visits whose kind leaves the job's audit as it is."""

    def audit(*some: Visit) -> object:
        planned = tuple(PlannedVisit(0, _START, visit) for visit in some)
        calm = Schedule(*setting.named, 0, 2 * _START, 1, "1ms", 0.001, (), planned, direct=True)
        return perform(calm, made=(setting.architecture, setting.job), hashed=False).audit

    usual, kinds = audit(), {name_of(visit[0]): visit for visit in visits}
    changes = {name for name, visit in kinds.items() if audit(visit) != usual}
    return [visit for visit in visits if name_of(visit[0]) not in changes]


def _untried(setting: Setting, schedule: Schedule) -> tuple[str, ...]:
    usual = {name_of(o) for visit in itertools.islice(setting.job.visits(Random(0)), 120) for o in visit}
    return tuple(sorted(usual - {name_of(o) for visit in schedule.visits for o in visit.operations}))


class Enumeration:
    """The schedules of one workload."""

    def __init__(self, setting: Setting, seed: int, operations: int, *, reduced: bool = True) -> None:
        """``reduced``: whether equivalent schedules are left out."""
        if any(role.pooled for role in setting.system.roles.values()):
            raise ValueError("--exhaustive cannot check a system that starts processes while it runs")
        if setting.faults:
            raise ValueError("--exhaustive places all faults itself, so it takes no --fault")
        if setting.duration <= 2 * _START:
            raise ValueError(f"--exhaustive needs a --duration above {2 * _START:g} s")
        self.setting, self.reduced, self.escapes = setting, reduced, Escapes(setting.architecture)
        self.fifo = "reorder" not in setting.kinds
        self.kinds = tuple(kind for kind, needs in _NEEDS.items() if needs <= {*setting.kinds})
        visits = workload(setting, seed, operations)
        self.schedule = Schedule(
            *setting.named,
            seed,
            setting.duration,
            min(2, setting.clients),
            "1ms",
            0.001,
            (),
            visits,
            direct=True,
            closing=_closing(setting, seed, visits),
            waivers=setting.waivers,
            vigilant=True,
        )
        apart = min(_START, setting.duration / (4 * max(1, len(visits))))
        turns = tuple(msgspec.structs.replace(v, at=v.at + i * apart) for i, v in enumerate(visits))
        self.in_turns = msgspec.structs.replace(self.schedule, visits=turns)
        self.known: dict[int, frozenset[str]] = {}
        source = setting.job.visits(Random(seed).fork("job"))
        self.unused = [*itertools.islice(source, _DRAWN * operations, _DRAWN * operations + _UNUSED)]
        """Visits of the job that come after those of the workload."""

    def perform(self, stepper: Stepper, *, hashed: bool = False, turns: bool = False) -> Result:
        schedule = msgspec.structs.replace(self.in_turns if turns else self.schedule, order=stepper.order)
        made = self.setting.architecture, self.setting.job
        return perform(schedule, made=made, hashed=hashed, adversary=stepper.begin, aftermath=self.aftermath)

    def aftermath(self, run: Performance) -> Tries | None:
        """Without a declared deadline, only a run in which an operation has failed gets tries."""
        if all(done.ok for done in run.plan.history) and not deadlines_of(run.job):
            return None
        return probes_for(self.setting, iter(self.unused), run, always=True)

    def run(self, turns: bool, deviations: Deviations, nearby: dict[int, frozenset[str]], last: bool) -> _Run:
        """``nearby``: the states of the runs that differ only in their last deviation."""
        run = _Run(turns, deviations, None, False, [], {})

        def choice(stepper: Stepper) -> None:
            if self.reduced:
                # An architecture may promise less under more kinds of faults.
                kinds = frozenset(fault.kind + "!" * bool(fault.amount) for fault in stepper.run.faults)
                state = hash((turns, stepper.state()))
                before = self.known.get(state, nearby.get(state))
                if before is not None and before <= kinds:
                    raise _Equivalent
                run.states[state] = kinds
            if not last:
                run.options += [(stepper.point, kind) for kind in stepper.options() if kind in self.kinds]

        garbage.collect()
        stepper = Stepper(Order(deviations, self.fifo), choice)
        with contextlib.suppress(_Equivalent), self.escapes.watching(closely=not deviations):
            result = self.perform(stepper, turns=turns)
            tried = summary(self.setting, self.schedule.seed, result)
            run.failure = portable(self._ordered(result, stepper)) if result.violations else None
            run.tried = msgspec.structs.replace(tried, escapes=self.escapes.found())
            run.cut = stepper.cut
        nearby |= run.states
        if last:
            run.states = {}
        return run

    def shown(self, run: _Run, kind: str) -> Result | None:
        """A failing run in the form that is saved: steps take a little time, unless that hides it."""
        for step in (100_000, 1_000, 0):
            stepper = Stepper(Order(run.deviations, self.fifo, step))
            result = self.perform(stepper, hashed=True, turns=run.turns)
            if result.violations and result.violations[0].kind == kind:
                return self._ordered(result, stepper)
        return None

    def _ordered(self, result: Result, stepper: Stepper) -> Result:
        order = msgspec.structs.replace(stepper.order, arrivals=tuple(stepper.arrivals))
        schedule = msgspec.structs.replace(result.schedule, order=order, duration=self.schedule.duration)
        return dataclasses.replace(result, schedule=schedule)


class Frontier(search.Simulation[Family, list[_Run], ExhaustiveCheck]):
    """The target of the loop: a batch for each number of deviations."""

    def __init__(self, enumeration: Enumeration, bound: int) -> None:
        super().__init__(enumeration.setting, Tally(origin=Origin(enumeration.setting.system)))
        self.enumeration, self.bound, self.covered = enumeration, bound, -1
        self.planned = self.equivalent = self.cut = 0
        self.usual = Tally()
        """The schedules without deviations."""
        self.following: list[Family] = [[(False, ())]]
        self.states: dict[int, frozenset[str]] = {}

    def batches(self) -> Iterator[Batch[Family]]:
        for level in range(self.bound + 1):
            families, self.following, self.states = self.following, [], {}
            self.planned += sum(map(len, families))
            if families:
                yield Batch(f"schedules with {level} of {self.bound} deviations", families)
            if level == 0 and len(self.enumeration.schedule.visits) > 1:
                self.following.append([(True, ())])
            self.enumeration.known |= self.states
            self.covered = level

    def perform(self, plan: Family) -> list[_Run]:
        nearby: dict[int, frozenset[str]] = {}
        return [self.enumeration.run(*member, nearby, self.covered + 1 == self.bound) for member in plan]

    def count(self, outcome: list[_Run]) -> bool:
        for run in outcome:
            self.equivalent += run.tried is None
            self.cut += run.cut
            if run.tried is not None and not run.deviations:
                self.usual.count(run.tried)
            if run.tried is not None and self.fails(search.Attempt(run.tried, run.failure)):
                self.failing = run
                return True
            self.states |= run.states
            members = [(run.turns, (*run.deviations, option)) for option in run.options]
            self.following += [members[at : at + 50] for at in range(0, len(members), 50)]
        return False

    def extent(self, searched: Searched[Result]) -> tuple[float, float | None]:
        return self.tally.seeds + self.equivalent, self.planned

    def repeat(self, failure: Result) -> Result | None:
        return self.enumeration.shown(self.failing, failure.violations[0].kind)

    def record(self, searched: Searched[Result]) -> ExhaustiveCheck:
        enumeration, schedule, usual = self.enumeration, self.enumeration.schedule, self.usual
        clients = [
            ", ".join(
                f"{name_of(o)}({', '.join(map(repr, o.arguments))})"
                for visit in schedule.visits
                if visit.client == client
                for o in visit.operations
            )
            for client in range(schedule.clients)
        ]
        tally, found = self.timed(searched), self.reported(searched)
        common = msgspec.structs.replace(
            search.record_of(self.setting, tally, found, schedule.seed, searched.began, searched.interrupted),
            clients=schedule.clients, faults_injected={}, faults_not_wanted=(), repeats=searched.repeats,
            strategy=found and "exhaustive",
        )  # fmt: skip
        return ExhaustiveCheck(
            **msgspec.structs.asdict(common),
            bound=self.bound, covered=self.covered, deviations=enumeration.kinds, fifo=enumeration.fifo,
            workload=tuple(filter(None, clients)), equivalent=self.equivalent, cut=self.cut,
            untried=_untried(self.setting, schedule),
            failing_as_usual={kind: usual.why[kind] for kind in never(usual.operations)},
        )  # fmt: skip


def exhaust(
    enumeration: Enumeration,
    bound: int,
    *,
    workers: int | str | None = None,
    folder: Path | None = None,
    seconds: float | None = None,
    progress: Progress | None = None,
) -> ExhaustiveCheck:
    """Try all schedules with at most ``bound`` deviations, until one fails or ``seconds`` have passed."""
    budget = Budget(seconds=seconds, workers=workers)
    with no_collector():
        return Loop(Frontier(enumeration, bound), budget, progress).run(folder)
