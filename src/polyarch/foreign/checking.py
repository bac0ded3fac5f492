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

from polyarch.core import Job, Verdict
from polyarch.experiment.check.loop import examples, search
from polyarch.experiment.check.loop.search import Example
from polyarch.experiment.check.loop.tally import Tally, summary
from polyarch.experiment.check.loop.target import Batch, Searched
from polyarch.experiment.check.shrinking.shrink import ScheduleReducer
from polyarch.experiment.check.simulated.execute import SIMULATOR, Result, perform
from polyarch.experiment.check.simulated.schedule import Schedule, Setting, typed
from polyarch.experiment.results.run import by_kind
from polyarch.foreign.architecture import Foreign
from polyarch.foreign.fleet import FOLLOWS_PROTOCOL, KEEPS_RUNNING, NO_STORM, Entry, Fleet
from polyarch.foreign.protocol import printable, read_envelope, type_of
from polyarch.foreign.records import Account, Line, MaelstromTest, ProgramCheck, ProgramReplay
from polyarch.foreign.schedules import random_schedule
from polyarch.runtimes.sim.session import SimSession

Made = tuple[Foreign, Job]

UNLIMITED = 1_000_000  # seeds of a search that only its time ends
_MOST_LINES = 20_000  # of an account
_UNSTATED = 11  # the last revision of the simulator that the schedules of programs did not name
_FOR_LOOPS = 12  # runs for shrinking an endless loop, each of which takes seconds to notice


@dataclasses.dataclass
class Performance:
    """One run of a schedule, with its messages."""

    made: Made
    result: Result
    fleet: Fleet

    @classmethod
    def of(
        cls, schedule: Schedule, made: Made, *, logged: bool = True, simulator: int = SIMULATOR
    ) -> Performance:
        """Perform a schedule."""
        log: list[Entry] = []

        def observe(
            kind: str, time: int, sender: str, target: str, method: Any, value: Any, arrivals: Any
        ) -> None:
            if kind == "send":
                message = read_envelope(value[0])
                src = f"n{sender.rpartition('-')[2]}" if sender.startswith("node") else message.src
                log.append(Entry(time, src, message.dest, value[0].encode(), arrivals))

        def watch(session: SimSession) -> None:
            made[0].latest[0].log, session.kernel.observer = log, observe

        result = perform(schedule, made=made, watch=watch if logged else None, simulator=simulator)
        return cls(made, result, made[0].latest[0])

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
                if f"node-{entry.dest[1:]}" in crash.sources and crash.start <= (arrival or -1) < back:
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
            self.fleet.culprit, last_words,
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
    for detail in architecture.latest[0].problems.values():
        raise ValueError(f"{architecture.program} does not start as a node: {detail}")


async def _started(x: Any) -> None:
    await x.client.started()


@dataclasses.dataclass
class _Attempt:
    """A worker's result for a seed."""

    attempt: search.Attempt
    notes: list[str]
    account: Account | None


class ProgramSeeds(search.Simulation[int, _Attempt, ProgramCheck]):
    """The target of the loop: a program's random schedules."""

    made: Made
    abandons = False  # a worker has processes and folders to remove

    def __init__(self, setting: Setting, seeds: range, latency: str | None, real_time: str) -> None:
        super().__init__(setting, Tally())
        self.seeds, self.latency, self.real_time = seeds, latency, real_time
        self.notes: dict[str, None] = {}
        self.account: Account | None = None
        self.shrinks = False

    def batches(self) -> Iterable[Batch[int]]:
        return [Batch("exploring", self.seeds)]

    def perform(self, seed: int) -> _Attempt:
        gc.collect(1)
        run = Performance.of(random_schedule(self.setting, seed, self.latency), self.made)
        failure, account = (run.failure(), run.account()) if run.result.violations else (None, None)
        tried = summary(self.setting, seed, run.result)
        return _Attempt(search.Attempt(tried, failure), list(run.fleet.notes), account)

    def count(self, outcome: _Attempt) -> bool:
        self.notes |= dict.fromkeys(outcome.notes)
        self.account = outcome.account
        return self.fails(outcome.attempt)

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
            duration_s=setting.duration,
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
            faults_injected={**dict.fromkeys(wanted, 0), **tally.faults},
            schedules_without_faults=tally.faultless,
            real_time=self.real_time,
            notes=tuple(self.notes),
            repeats=searched.repeats,
            strategy=None if self.found is None else "timed_faults",
            required=tuple(tally.tested),
            tested=tuple(promise for promise, tested in tally.tested.items() if tested),
            account=self.account,
        )


class _ProgramReducer(ScheduleReducer):
    def run(self, budget: int, workers: int, counted: Callable[[int], None]) -> None:
        """It uses no workers, because shrinking abandons them in the middle of a run."""
        loops = "an endless loop" in self.best.violations[0].detail
        super().run(min(budget, _FOR_LOOPS) if loops else budget, 1, counted)


def _saved(run: Performance, folder: Path) -> str | None:
    with contextlib.suppress(OSError):
        return str(search.save(examples.example_of(run.failure(), run.result.given.seed, run.made), folder))
    return None


def load(file: Path) -> Example:
    """Read a saved schedule; ``ValueError`` if it is invalid, or of a later simulator."""
    example = search.load(file)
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
        notes=tuple(run.fleet.notes), account=run.account(), untested=(promise,) if unknown else (),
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
    )


def _latencies(taken: Sequence[float]) -> dict[str, float]:
    return (
        {"latency_p50_ms": round(taken[len(taken) // 2], 1), "latency_max_ms": round(taken[-1], 1)}
        if taken
        else {}
    )
