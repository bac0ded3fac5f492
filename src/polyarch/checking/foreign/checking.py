"""Performs a program's schedules: searches for one that fails, and shrinks, saves and replays it.

Unlike Polyarch's own nodes, a program may not repeat.  So each run keeps its own account, and a failing
schedule is shrunk only if a second performance has the same trace.
"""

from __future__ import annotations

import contextlib
import dataclasses
import gc
import time
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Any, TextIO

import msgspec

from polyarch.checking.foreign.architecture import Foreign
from polyarch.checking.foreign.fleet import (
    FOLLOWS_PROTOCOL,
    KEEPS_RUNNING,
    NO_STORM,
    WITHIN_LIMITS,
    Entry,
    Fleet,
)
from polyarch.checking.foreign.protocol import printable, read_envelope, type_of
from polyarch.checking.foreign.records import Account, Line, MaelstromTest, ProgramCheck, ProgramReplay
from polyarch.checking.foreign.schedules import among_nodes
from polyarch.checking.foreign.strategies import TIMED, Planner
from polyarch.checking.loop import examples, search
from polyarch.checking.loop.records import Example
from polyarch.checking.loop.tally import Tally, summary
from polyarch.checking.loop.target import Batch, Searched
from polyarch.checking.shrinking.shrink import ScheduleReducer
from polyarch.checking.simulated.execute import SIMULATOR, perform
from polyarch.checking.simulated.result import Result
from polyarch.checking.simulated.schedule import Schedule, typed
from polyarch.core import Job, Verdict
from polyarch.experiment.results.run import by_kind
from polyarch.runtimes.sim.session import SimSession

Made = tuple[Foreign, Job]

UNLIMITED = 1_000_000  # seeds of a search that only its time ends
_MOST_LINES = 20_000  # of an account
_UNSTATED = 11  # the last revision of the simulator that the schedules of programs did not name


@dataclasses.dataclass
class Performance:
    """One run of a schedule, with its messages."""

    made: Made
    result: Result
    fleet: Fleet

    @classmethod
    def of(
        cls,
        schedule: Schedule,
        made: Made,
        *,
        logged: bool = True,
        simulator: int = SIMULATOR,
        adversary: Callable[[Any], None] | None = None,
    ) -> Performance:
        """Perform a schedule.  A run that reaches a limit of the tracer shows nothing."""
        log: list[Entry] = []
        names = {f"node-{at}": name for at, name in enumerate(made[0].names)}

        def observe(
            kind: str, time: int, sender: str, target: str, method: Any, value: Any, arrivals: Any
        ) -> None:
            if kind == "send":
                message = read_envelope(value[0])
                src = names.get(sender, message.src)
                log.append(Entry(time, src, message.dest, value[0].encode(), arrivals))

        def watch(session: SimSession) -> None:
            made[0].latest[0].log, session.kernel.observer = log, observe

        result = perform(
            schedule, made=made, watch=watch if logged else None, simulator=simulator, adversary=adversary
        )
        if adversary is not None:
            faults = tuple(among_nodes(result.given.faults))
            result.given = result.schedule = msgspec.structs.replace(result.given, faults=faults)
        fleet = made[0].latest[0]
        blocked = [note for note in fleet.notes if note.startswith("blocked in")]
        if blocked and result.violations and not fleet.problems:  # virtual time went on without that thread
            fleet.problems[WITHIN_LIMITS] = f"a thread {blocked[0]}"
        if WITHIN_LIMITS in fleet.problems:
            result = dataclasses.replace(result, violations=[], history=[], tested={}, undecided=[])
        return cls(made, result, fleet)

    @property
    def limit(self) -> str:
        """How a node has reached a limit of the tracer; empty if none has."""
        return self.fleet.problems.get(WITHIN_LIMITS, "")

    def failure(self) -> Result:
        """Its result in the form that is saved, with the faults as they were given."""
        return examples.portable(dataclasses.replace(self.result, schedule=self.result.given))

    def account(self) -> Account:
        """What happened, up to the violation."""
        result, schedule = self.result, self.result.schedule
        broken, log = next(iter(result.violations), None), self.fleet.log or []
        crashes = [fault for fault in schedule.faults if fault.kind == "crash"]

        def line(entry: Entry) -> Line:
            at = entry.time * 1e-9 - result.begin
            if not entry.dest:
                return Line(at, entry.src, "", "", printable(entry.text), at)
            body = read_envelope(entry.text).body
            arrival = min(entry.arrivals) * 1e-9 - result.begin if entry.arrivals else None
            for crash in crashes:
                back = min(crash.end or schedule.duration, schedule.duration)
                if (
                    self.fleet.addresses.get(entry.dest) in crash.sources
                    and crash.start <= (arrival or -1) < back
                ):
                    arrival = None
            twice = "  (twice)" if len(entry.arrivals) > 1 else ""
            return Line(
                at, entry.src, entry.dest, printable(type_of(body), 40), _fields(body) + twice, arrival
            )

        if cut := len(log) > _MOST_LINES:  # the clients' messages are never left out
            log = [e for at, e in enumerate(log) if at < _MOST_LINES or "c" in (e.src[:1], e.dest[:1])]
        conflict = result.conflict(self.made[1])
        lines = tuple(map(line, log))
        end = broken.at if broken else max([schedule.duration, *(one.time for one in lines[-1:])])
        if self.fleet.failed_at is not None:  # it is noticed later
            end = self.fleet.failed_at * 1e-9 - result.begin
        kind, detail = (broken.kind, printable(broken.detail, 2000)) if broken else ("", "")
        last_words = tuple(map(printable, self.fleet.last_words)) if cut or kind == NO_STORM else ()
        return Account(
            schedule.duration, schedule.latency, schedule.faults, lines, tuple(conflict), kind, detail, end,
            self.fleet.culprit, last_words, tuple(self.fleet.names),
        )  # fmt: skip


def _fields(body: msgspec.Raw) -> str:
    """A body without what every message has."""
    fields = msgspec.json.decode(body, type=dict[str, msgspec.Raw])
    usual = ("type", "msg_id", "in_reply_to")
    return printable(
        b" ".join(name.encode() + b"=" + bytes(v)[:400] for name, v in fields.items() if name not in usual),
        120,
    )


def try_starting(architecture: Foreign) -> None:
    """Start the nodes once; ``ValueError`` if the program does not get as far as answering ``init``.

    This also fills caches, such as Python's byte code, which would make the first run differ from others."""
    session = SimSession(architecture, detailed=False, links=True)
    try:
        session.perform(_started)
    finally:
        session.close()
    refuse_at_limit(architecture)
    for detail in architecture.latest[0].problems.values():
        raise ValueError(f"{architecture.program} does not start as a node: {detail}")


def refuse_at_limit(architecture: Foreign) -> None:
    """``ValueError`` if its latest run has reached a limit of the tracer."""
    for fleet in architecture.latest:
        if limit := fleet.problems.get(WITHIN_LIMITS):
            raise ValueError(f"the tracer gave up, because {limit}; --on local runs the program without it")


async def _started(x: Any) -> None:
    await x.client.started()


@dataclasses.dataclass
class _Attempt:
    """A worker's result for a seed."""

    attempt: search.Attempt
    notes: list[str]
    account: Account | None
    warnings: dict[str, str]
    limit: str
    strategy: str
    timer: float | None
    duration: float


class ProgramSeeds(search.Simulation[int, _Attempt, ProgramCheck]):
    """The target of the loop: a program's random schedules."""

    made: Made
    abandons = False  # a worker has processes and folders to remove

    def __init__(self, planner: Planner, seeds: range, real_time: str) -> None:
        super().__init__(planner.setting, Tally())
        self.seeds, self.planner, self.real_time = seeds, planner, real_time
        self.warnings: dict[str, str] = {}
        self.limit, self.strategy, self.duration = "", TIMED, planner.setting.duration
        self.timer: float | None = None
        self.notes: dict[str, None] = {}
        self.account: Account | None = None
        self.shrinks = False

    def batches(self) -> Iterable[Batch[int]]:
        return [Batch("exploring", self.seeds)]

    def perform(self, seed: int) -> _Attempt:
        gc.collect(1)
        plan = self.planner.plan(seed)
        run = Performance.of(plan.schedule, self.made, adversary=plan.adversary)
        if plan.adversary and run.result.violations and self.can_repeat():
            again = Performance.of(run.result.given, self.made)  # a strategy's own steps are in the trace
            run = again if again.result.violations else run
        failure, account = (run.failure(), run.account()) if run.result.violations else (None, None)
        tried = summary(self.setting, seed, run.result)
        if run.result.schedule.duration <= plan.schedule.duration:  # it was scaled, and had no long wait
            tried = msgspec.structs.replace(tried, lull=0.0)
        return _Attempt(
            search.Attempt(tried, failure), list(run.fleet.notes), account, run.fleet.warnings(), run.limit,
            plan.strategy, self.planner.timer, plan.schedule.duration,
        )  # fmt: skip

    def count(self, outcome: _Attempt) -> bool:
        self.notes |= dict.fromkeys(outcome.notes)
        self.warnings |= outcome.warnings
        self.account, self.limit, self.strategy = outcome.account, outcome.limit, outcome.strategy
        self.timer, self.duration = outcome.timer or self.timer, max(self.duration, outcome.duration)
        return self.fails(outcome.attempt) or bool(self.limit)

    def extent(self, searched: Searched[Result]) -> tuple[float, float | None]:
        return searched.plans, len(self.seeds) if len(self.seeds) < UNLIMITED else None

    def can_repeat(self) -> bool:
        return self.made[0].traced

    def repeat(self, failure: Result) -> Result | None:
        again = perform(typed(failure.schedule, *self.made), made=self.made)
        return again if examples.example_of(failure, 0, self.made).is_run(again) else None

    def reducer(self, failure: Result) -> ScheduleReducer | None:
        self.shrinks = failure.violations[0].kind != NO_STORM  # one storm costs as much as a hundred runs
        return _ProgramReducer(failure, self.made) if self.shrinks else None

    def finish(self, searched: Searched[Result]) -> Result | None:
        """The smallest failure counts only if it repeats too.  That run provides its account."""
        smallest, searched.smallest = searched.smallest, searched.first
        if smallest is None or not self.shrinks:
            return searched.first
        last = Performance.of(smallest.given, self.made)
        if last.result.trace_hash != smallest.trace_hash or not last.result.violations:
            searched.repeats = False
            return searched.first
        self.account = last.account()
        return last.failure()

    def record(self, searched: Searched[Result]) -> ProgramCheck:
        setting, tally, (architecture, job) = self.setting, self.timed(searched), self.made
        wanted = setting.kinds if len(setting.processes) > 1 else ()  # a single node has no links to disturb
        return ProgramCheck(
            architecture=architecture.name,
            job=job.name,
            parameters={**architecture.values, **job.values},
            seeds_tried=tally.seeds,
            seeds_per_s=round(tally.seeds / tally.seconds, 2) if tally.seconds else None,
            violation=self.reported(searched),
            first_seed=self.seeds.start,
            duration_s=self.duration,
            clients=setting.clients,
            operations=sum(done.attempted for done in tally.operations.values()),
            operations_by_kind=dict(sorted(tally.operations.items())),
            untested=tuple(promise for promise, tested in tally.tested.items() if not tested),
            undecided=tally.undecided,
            cores=tally.workers,
            wall_s=round(time.monotonic() - searched.began, 3),
            interrupted=searched.interrupted,
            command=str(architecture.program),
            faults=tuple(setting.kinds),
            faults_injected={
                **dict.fromkeys(wanted, 0),
                **{k: n for k, n in tally.faults.items() if k != "lasting"},
            },
            schedules_without_faults=tally.faultless,
            real_time=self.real_time,
            notes=tuple(self.notes),
            repeats=searched.repeats,
            strategy=None if self.found is None else self.strategy,
            required=tuple(tally.tested),
            tested=tuple(promise for promise, tested in tally.tested.items() if tested),
            account=self.account,
            warnings=tuple(self.warnings.values()),
            limit=self.limit,
            timer_s=self.timer,
            schedules_with_lulls=tally.lulls,
            longest_s=round(tally.longest, 1),
            longest_fault_s=round(tally.lasting, 1),
            schedules_with_surges=tally.surges,
            most_in_surges=tally.surged,
            schedules_with_sieges=tally.sieges,
            most_repetitions=tally.blows,
            sieges_undecided=tally.sieges_undecided,
        )


class _ProgramReducer(ScheduleReducer):
    def run(self, budget: int, workers: int, counted: Callable[[int], None]) -> None:
        """It uses no workers, because shrinking abandons them in the middle of a run."""
        super().run(budget, 1, counted)


def _saved(run: Performance, folder: Path) -> str | None:
    with contextlib.suppress(OSError):
        return str(examples.save(examples.example_of(run.failure(), run.result.given.seed, run.made), folder))
    return None


def load(file: Path) -> Example:
    """Read a saved schedule; ``ValueError`` if it is invalid, or of a later simulator."""
    example = examples.load(file)
    examples.check_revision(example)
    return msgspec.structs.replace(example, simulator=max(example.simulator, _UNSTATED))


def replay(file: Path, example: Example, made: Made, real_time: str) -> ProgramReplay:
    """Perform a saved schedule with a program that the user has named."""
    run = Performance.of(typed(example.schedule, *made), made, simulator=example.simulator)
    result, promise = run.result, example.violation.kind
    unknown = not result.violations and (promise in result.undecided or result.tested.get(promise) is False)
    # Another version may explain the same violation in other words.
    exact = result.trace_hash == example.trace_hash and [v.kind for v in result.violations[:1]] == [promise]
    return ProgramReplay(
        str(file), made[0].name, example.job, exact, result.trace_hash, example.trace_hash,
        tuple(f"{v.kind}: {v.detail}" for v in result.violations),
        same_program=made[0].digest == example.schedule.architecture.values.get("digest"),
        real_time=real_time,
        notes=tuple(run.fleet.notes), account=run.account(),
        untested=(promise,) if unknown or run.limit else (),
        warnings=tuple(run.fleet.warnings().values()), limit=run.limit,
    )  # fmt: skip


def run_test(
    schedule: Schedule, made: Made, folder: Path, real_time: str, log: TextIO | None
) -> MaelstromTest:
    """Perform one schedule, and report all verdicts and figures."""
    began = time.monotonic()
    run = Performance.of(schedule, made, logged=log is not None)
    for entry in run.fleet.log or ():
        said = printable(entry.text, 2000) + (" (lost)" if entry.dest and not entry.arrivals else "")
        at = entry.time * 1e-9 - run.result.begin
        print(f"{at:9.4f} {entry.src} {entry.dest or 'stderr'} {said}", file=log)
    result, fleet, (architecture, job) = run.result, run.fleet, made
    verdicts = [] if fleet.problems else job.judge(result.history, result.audit)
    verdicts += [Verdict(name, True) for name in (KEEPS_RUNNING, FOLLOWS_PROTOCOL) if not fleet.problems]
    verdicts += [Verdict(WITHIN_LIMITS, None, undecided=True)] * bool(run.limit)
    named = {verdict.name for verdict in verdicts}
    verdicts += {
        v.kind: Verdict(v.kind, False, v.detail) for v in result.violations if v.kind not in named
    }.values()
    taken = sorted(1000 * (done.end - done.start) for done in result.history if done.outcome == "ok")
    return MaelstromTest(
        command=str(architecture.program),
        workload=job.name,
        nodes=architecture.nodes,
        seed=schedule.seed,
        duration_s=schedule.duration,
        partitions=len({fault.start for fault in schedule.faults}),
        verdicts=tuple(verdicts),
        operations_by_kind=by_kind(result.history),
        messages={"clients": fleet.client_messages, "servers": fleet.server_messages},
        metrics={**fleet.figures(), **_latencies(taken), **job.figures(result.history, result.audit)},
        trace_hash=result.trace_hash,
        file=_saved(run, folder) if result.violations else None,
        real_time=real_time,
        notes=tuple(fleet.notes),
        wall_s=round(time.monotonic() - began, 3),
        warnings=tuple(fleet.warnings().values()),
        limit=run.limit,
    )


def _latencies(taken: Sequence[float]) -> dict[str, float]:
    return (
        {"latency_p50_ms": round(taken[len(taken) // 2], 1), "latency_max_ms": round(taken[-1], 1)}
        if taken
        else {}
    )
