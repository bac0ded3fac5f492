"""The path from settings to a result: open a session, load it, inject faults, check the results, record them.

``Trial`` is one running architecture; ``run`` makes one record of one trial; ``compare`` (in ``compare.py``)
keeps several trials open and measures them alternately.
"""

from __future__ import annotations

import contextlib
import dataclasses
import time
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

import msgspec

from polyarch.core import Broken, Done, Failure, Job, Random, System, Task, Verdict
from polyarch.core.control import Caused, Experimenter
from polyarch.experiment.interrupts import InEvent, Interrupted, between_events, look
from polyarch.experiment.load.churn import Churning
from polyarch.experiment.load.generator import Load, LoadClient, LoadResult, Timing, advance
from polyarch.experiment.load.partition_clients import is_store, sides_of
from polyarch.experiment.measure.histogram import Histogram
from polyarch.experiment.recording.live import LiveRecorder, recorder_of, recording_of
from polyarch.experiment.recording.sim import Recorder
from polyarch.experiment.results.backlog import Backlog
from polyarch.experiment.results.environment import environment
from polyarch.experiment.results.profile import source_of_costs
from polyarch.experiment.results.run import RunRecord, by_kind, operations_of
from polyarch.experiment.results.utilisation import averaged, watched
from polyarch.experiment.trial import aggregate, waiting
from polyarch.experiment.trial.final_state import judge_final_state
from polyarch.experiment.trial.judge import Findings, examine, heal, run_audit, wait_until_ready
from polyarch.experiment.trial.power import prepare_power_cuts, results_of_power_cuts
from polyarch.experiment.trial.prediction import predicted
from polyarch.experiment.trial.rules import ask_progress, ask_rules, deadlines_of
from polyarch.experiment.trial.sandboxed import prepare_job, run_load
from polyarch.experiment.trial.spec import Question, churn_of, faults_of, load_of, promised_by
from polyarch.runtimes import open_session
from polyarch.runtimes.base import Session, SessionError
from polyarch.runtimes.faults.spec import Fault, inject, lasts
from polyarch.runtimes.hints import expect
from polyarch.runtimes.loading import ImportPath
from polyarch.runtimes.processors import Elsewhere
from polyarch.runtimes.sim.agenda import no_collector
from polyarch.runtimes.sim.restarts import restart_seconds
from polyarch.runtimes.sim.session import clients_of

if TYPE_CHECKING:
    from polyarch.experiment.results.profile import Profile

T = TypeVar("T")

_PAGE = 2000  # operations of the history fetched at a time: far below the largest message
_HEALED = 120.0  # seconds after which a system is checked even if it is not ready again
_READY = {"sim": 3600.0, "local": 120.0}  # seconds after which a system that is not ready is given up
STOPPING = 0.5  # processor time in seconds, after Ctrl-C, to end a simulation and check its results


class Trial:
    """A deployed and prepared architecture, until ``close``."""

    def __init__(self, question: Question, *, duration: float | None = None, kills: bool = False) -> None:
        """``duration``: of the load with the faults, if it is not the question's own.  ``kills``: each role
        will be killed.  ``BadFault`` for a fault that does not fit; ``SessionError`` if it cannot start."""
        self.question = q = question
        self.began = time.monotonic()
        self.system = System(per_process=q.options.get("per_process", 1))
        q.architecture.build(self.system)
        self.faults = faults_of(q, self.system, duration)
        random = Random(q.seed).fork("churn")
        self.churn = [Churning(churn, self.system, random) for churn in churn_of(q, self.system)]
        self.stopped = False
        """Whether Ctrl-C ended it early."""
        self.until = 0.0
        """The processor time at which an interrupted simulation must have ended."""
        self.under_way: list[Task] = []
        """The faults during a load."""
        self.under_faults: dict[str, Any] = {}
        """Metrics from the end of the load, before the remaining faults were healed."""
        self.memory_by_role: dict[str, float] = {}
        """At the latest ``footprint``."""
        self.loaded_at = 0.0
        """Start of the load with the faults, by the clock of histories."""
        self.aimed: dict[str, str] = {}
        """The processes that faults have selected when they began (``leader``, ``best``)."""
        self.cut_short: dict[str, None] = {}
        """The faults that would have outlasted the load, and were healed at its end."""
        self.recorder: Recorder | LiveRecorder | None = None
        self.elsewhere = Elsewhere()
        """Processor time of other programs under load."""
        through = clients_of(q.options.get("network"), q.placement)
        self.sides = sides_of(self.faults, q.runtime) if is_store(q.job) and len(through) < 2 else None
        """The sides of a partition, each with its own client."""
        own: dict[str, Any] = {}
        options = dict(q.options)
        self.profile: Profile | None = options.pop("profile", None)
        if self.profile is not None:
            options["machine"] = self.profile.machine
        self.restarts = restart_seconds(self.system) if q.runtime == "sim" else {}
        if measured := options.get("machine"):
            self.restarts = {**self.restarts, **measured.restarts}
        if self.restarts:
            own["restarts"] = self.restarts
        if self.sides is not None:
            self.faults = self.sides.put_behind(self.faults)
            own["more_clients"] = through = self.sides.clients
        elif through:
            own["dispersed"] = True
        on_links = [fault for fault in self.faults if fault.kind not in ("crash", "pause", "skew", "load")]
        if q.runtime != "sim" and (on_links or q.placement.places or q.steering is not None):
            own["disturbed"] = True
        if q.runtime != "sim" and q.recording is not None:
            own["recorded"] = True
        if q.runtime == "local" and kills:
            own["keep_starter"] = True
        load = LoadClient(job=ImportPath.of(q.job, q.job.values), seed=q.seed, through=through)
        self.phase("starting")
        if q.runtime == "sim":
            waiting.warn_if_large(q.architecture, self.system)
        self.session: Session = open_session(
            q.runtime, q.architecture, seed=q.seed, beside_clients=[load], **own, **options
        )
        try:
            self.phase("preparing")
            self.perform(self._prepare)
            if q.runtime != "sim":
                prepare_power_cuts(self.session, self.faults)
        except BaseException:
            self.close()
            raise

    def perform(self, experiment: Callable[[Experimenter], Coroutine[Any, Any, T]]) -> T:
        """Run an experiment in the session, which can continue after Ctrl-C (except after ``InEvent``)."""
        with between_events(0, self.session) if self.question.runtime == "sim" else contextlib.nullcontext():
            try:
                return self.session.perform(experiment)
            except Broken as broken:
                if broken.__cause__ is None and not type(self.question.job).__module__.startswith(
                    "polyarch."
                ):
                    # The load client runs a user's job, and only its own report has the line.
                    bugs = self.session.perform(lambda x: x.control.traffic()).bugs
                    if bug := next((bug for bug in bugs if bug.startswith("loadclient")), None):
                        raise SessionError(f"the job raised {bug.partition(': ')[2]}") from broken
                raise

    def in_time(self) -> contextlib.AbstractContextManager[None]:
        """After Ctrl-C in a simulation, interrupt with ``KeyboardInterrupt`` whatever takes more than half of
        the remaining time."""
        if self.question.runtime != "sim" or not self.stopped:
            return contextlib.nullcontext()
        return between_events(max(0.02, (self.until - time.process_time()) / 2), self.session)

    async def _prepare(self, x: Experimenter) -> None:
        q = self.question
        name, limit = q.called, _READY.get(q.runtime, 120.0)
        if q.runtime == "sim" and (joining := waiting.joining(q.architecture, self.system)):
            limit = max(limit, 2 * joining)
            expect(joining, lambda: x.now, waiting.faster(q.architecture), growing=True)
        try:
            missing = await wait_until_ready(x, q.architecture, limit)
            if missing:
                raised = "".join(f"; {bug}" for bug in (await x.control.traffic()).bugs[:1])
                raise SessionError(f"{name} is not ready for work: {missing}{raised}")
            await prepare_job(x, q.job, self.session, self.phase)
        except Failure as failure:
            if failure.__cause__ is not None:  # a bug, not an answer of the system
                raise
            raise SessionError(f"{name} cannot be prepared for the load: {failure}") from failure

    def phase(self, name: str, seconds: float | None = None) -> None:
        """Report the next phase and its duration in virtual time."""
        label = f"{self.question.called}: {name}"
        kernel = getattr(getattr(self, "session", None), "kernel", None)
        if kernel is None:
            self.question.progress(label, 0.0, seconds)
            return
        begin = kernel.now * 1e-9
        # If operations take longer than the load, its duration is meaningless.
        if seconds is not None and self.question.steering is None and not self.question.job.one_client:
            expect(seconds, lambda: kernel.now * 1e-9 - begin, waiting.faster(self.question.architecture))

        def tell(now: float) -> None:
            look()
            done = now - begin
            self.question.progress(label, done if seconds is None else min(done, seconds), seconds)

        kernel.progress = tell
        tell(begin)

    # -- loading ----------------------------------------------------------------------------------------

    def load(
        self,
        load: Load,
        *,
        phase: str = "load",
        faults: Sequence[Fault] = (),
        churn: bool = False,
        utilisation: bool = True,
    ) -> LoadResult:
        """Put the system under load, and inject the faults at their times.  ``churn``: with churn.
        ``utilisation``: whether to measure it."""
        self.phase(phase, load.duration)
        churning, q = self.churn if churn else [], self.question

        async def experiment(x: Experimenter) -> LoadResult:
            for one in churning:
                await one.begin(x)
            begin, end = x.now, x.now + load.duration
            if faults or q.steering is not None or (churn and not self.loaded_at):
                self.loaded_at = begin
            lasting = any(lasts(fault, load.duration) for fault in faults)
            look = x.spawn(self._look_under_faults(x, end)) if lasting else None

            async def do(fault: Fault) -> None:
                hit = await inject(x, fault, begin, end, self.system, look)
                if hit and (fault.end is None or fault.end > load.duration):
                    self.cut_short[fault.text] = None
                if fault.aims:
                    own = [process.name for process in self.system.processes() if process.name in hit]
                    self.aimed[fault.text] = ", ".join(own) or "no process"

            injected = [x.spawn(do(fault)) for fault in faults]
            injected += [x.spawn(one.run(x, begin, end)) for one in churning]
            if self.sides is not None and self.sides.fault in faults:
                injected.append(x.spawn(self.sides.watch(x, load, self.question.job)))
            if q.steering is not None and self.recorder is not None and churn:
                steered = q.steering.steer(x, load, self.recorder, begin, self._read_fault, self.faults)
                injected.append(x.spawn(steered))
            if live := q.runtime != "sim":
                injected.append(x.spawn(advance(x, q.progress, f"{q.called}: {phase}", load.duration)))
            together = live or q.placement.together
            watch = partial(watched, x, self.system, load.settle, load.duration, together=together)
            watching = [x.spawn(watch())] if utilisation else []
            self.under_way = [*injected, *watching]
            result = await run_load(x, q.job, self.session, load, has_faults=bool(faults))
            for task in injected:
                await task
            return msgspec.structs.replace(result, utilisation=await watching[0] if watching else {})

        if self.question.recording is not None and churn and self.recorder is None:
            self.recorder = recorder_of(self.session, led=self.question.architecture.led)
        try:
            # Containers are not this process's children, so they would count as other programs.
            with self.elsewhere.watch() if q.runtime in ("local", "cluster") else contextlib.nullcontext():
                return self.perform(experiment)
        finally:
            if self.recorder is not None:
                self.recorder.detach()

    def _read_fault(self, text: str) -> Fault:
        """Parse a fault that a user orders during the load."""
        return faults_of(dataclasses.replace(self.question, faults=[text]), self.system)[0]

    def stop(self, until: float | None = None) -> LoadResult:
        """After Ctrl-C: end the load and its faults.  Returns the load's result; for a simulation without
        operations that would exceed the time limit (``until``: a processor time)."""
        self.stopped, self.until = True, until or time.process_time() + STOPPING
        try:
            with self.in_time():
                return self.perform(self._stop)
        except InEvent:
            raise
        except KeyboardInterrupt:
            return self.perform(lambda x: x.at("loadclient", LoadClient).stop(False))

    async def _stop(self, x: Experimenter) -> LoadResult:
        """End the load and its faults."""
        for task in self.under_way:
            task.cancel()
        if self.question.steering is not None:  # first, because it may be restarting a process
            await self.question.steering.repair(x)
        await heal(x.control, self._paused(), self._skewed())
        for churning in self.churn:
            await churning.quiet()
        return await x.at("loadclient", LoadClient).stop()

    def _paused(self) -> list[str]:
        """The processes that may be paused."""
        return [p.name for p in self.system.processes()] if self.faults else []

    def _skewed(self) -> list[str]:
        return [name for fault in self.faults if fault.kind == "skew" for name in fault.sources]

    async def _look_under_faults(self, x: Experimenter, end: float) -> None:
        """At the end of the load, before the remaining faults are healed: collect metrics."""
        await x.sleep(end - x.now)
        with contextlib.suppress(Failure):
            self.under_faults = await self.question.architecture.metrics_under_faults(x)

    def end_churn(self) -> None:
        """Restart all absent peers."""

        async def experiment(x: Experimenter) -> None:
            for churning in self.churn:
                await churning.all_back(x)
            if self.churn:
                await wait_until_ready(x, self.question.architecture, _HEALED)

        self.perform(experiment)

    def plan(self, loads: Sequence[Load]) -> None:
        """Draw the visits of future open loops now, so that they do not depend on earlier loads."""

        expect(sum(load.duration for load in loads), lambda: 0.0)  # drawing them may take long

        async def experiment(x: Experimenter) -> None:
            await x.at("loadclient", LoadClient).plan(list(loads))

        self.perform(experiment)

    def skip_to(self, visits: int) -> int:
        """Skip visits until closed loops have drawn this many; returns how many they have drawn."""
        return self.perform(lambda x: x.at("loadclient", LoadClient).skip_to(visits))

    def history(self, first: int = 0) -> list[Done]:
        """All operations so far (from number ``first`` on), as seen by their clients."""
        return self._paged(lambda clients, at: clients.past(first + at, _PAGE))

    def timings(self, first: int) -> list[Timing]:
        """The times of the operations from number ``first`` on."""
        return self._paged(lambda clients, at: clients.timings(first + at, _PAGE))

    def _paged(self, read: Callable[[LoadClient, int], Awaitable[Sequence[T]]]) -> list[T]:
        async def fetch(x: Experimenter) -> list[T]:
            history: list[T] = []
            while True:
                page = await read(x.at("loadclient", LoadClient), len(history))
                history += page
                if len(page) < _PAGE:
                    return history

        return self.perform(fetch)

    # -- the end ----------------------------------------------------------------------------------------

    def verdicts(self, history: Sequence[Done]) -> tuple[list[Verdict], dict[str, Any]]:
        """Heal all faults, wait until the system is quiet, read the final state, and judge; returns the
        verdicts and the architecture's metrics."""
        self.phase("checking")
        q = self.question
        if self.sides is not None:
            self.sides.take(history)

        async def look(x: Experimenter) -> Findings:
            async def all_back() -> None:
                for churning in self.churn:
                    await churning.all_back(x)

            crashed = [p.name for p in self.system.processes()] if self.faults or self.stopped else []
            found = await examine(
                x, q.architecture, q.job, paused=self._paused(), crashed=crashed, skewed=self._skewed(),
                ready_within=_HEALED, before_restart=all_back,
            )  # fmt: skip
            return await self._with_rules(x, history, found) if q.job.declared_rules else found

        try:
            found = self.perform(look)
        except Failure as failure:
            bugs: Sequence[str] = ()
            if isinstance(failure, Broken) or q.runtime == "sim":  # a live system may not answer this either
                bugs = self.perform(lambda x: x.control.traffic()).bugs
            why = bugs[0] if bugs else str(failure)  # a node's own report has the line
            return [Verdict("the system can be looked at when all is healed", False, why)], {}
        verdicts, found = judge_final_state(q, history, found, self.perform)
        if deaths := self.session.deaths:
            verdicts.append(Verdict("no process ended by itself", False, deaths[0]))
        metrics = {**found.metrics, **self.under_faults}
        try:
            metrics |= q.job.figures(history, found.audit)
        except Exception:
            if not any(verdict.broken for verdict in promised_by(q, verdicts)):  # which it must not hide
                raise
        if self.cut_short:
            metrics["healed_with_the_load"] = tuple(self.cut_short)
        if self.aimed:
            metrics["aimed_at"] = self.aimed
        if self.sides is not None:
            metrics = {**metrics, **self.sides.metrics()}
        return promised_by(q, verdicts), metrics

    async def _with_rules(self, x: Experimenter, history: Sequence[Done], found: Findings) -> Findings:
        """Add the verdicts of the rules that ask the healed system."""
        q = self.question
        verdicts = await ask_rules(
            x,
            q.architecture,
            q.job,
            history,
            q.architecture.recovers_within,
            lambda name: q.architecture.promises(name, [*q.faults, *q.churn]),
        )
        for rule in deadlines_of(q.job):
            attempt = partial(x.at("loadclient", LoadClient).probe, rule.operation)
            verdicts.append(await ask_progress(x, q.job, rule, attempt))
        bugs = (await x.control.traffic()).bugs
        return dataclasses.replace(found, verdicts=[*found.verdicts, *verdicts], bugs=bugs)

    def whole_again(self, limit: float = 10.0) -> None:
        """Wait until the system is ready, but at most ``limit`` seconds."""
        self.perform(lambda x: wait_until_ready(x, self.question.architecture, limit))

    def measured(self, *, everything: bool = False) -> dict[str, Any]:
        """The job's ``measures`` so far; empty if the system is too broken to determine them.
        ``everything``: the architecture's own metrics too."""
        names = [measure.name for measure in type(self.question.job).measures]
        names += self.question.architecture.metrics if everything else ()
        if not names:
            return {}
        self.phase("measuring")
        q = self.question

        async def look(x: Experimenter) -> dict[str, Any]:
            with contextlib.suppress(Failure):  # the system may be broken: then use the current state
                if q.job.measures:
                    await run_audit(x, q.architecture, q.job)  # waits for unfinished work
            with contextlib.suppress(Failure):
                return (await q.architecture.observe(x))[0]
            return {}

        metrics = self.perform(look)
        own = {} if q.job.figures_include_kills or not q.job.measures else q.job.figures(self.history(), None)
        return {name: metrics[name] for name in names if name in metrics} | own | self.under_faults

    def backlog(self, results: Sequence[LoadResult]) -> Backlog | None:
        """The job's queued work during these rounds; None if it has none, or if that cannot be read.  Faults
        delay such work without any overload, so there is none under faults either."""
        disturbed = any(fault.kind != "load" for fault in self.faults) or self.churn or self.stopped
        if type(self.question.job).queued is Job.queued or not results or disturbed:
            return None
        loads = [(result.began, result.began + result.seconds) for result in results]
        if self.question.runtime == "sim":  # no time passes between rounds
            loads = [(loads[0][0], loads[-1][1])]
        return self.perform(lambda x: x.at("loadclient", LoadClient).backlog(loads))

    def with_backlog(self, results: Sequence[LoadResult]) -> list[LoadResult]:
        """The rounds, the last one with the backlog of all."""
        backlog = self.backlog(results)
        return [*results[:-1], *(msgspec.structs.replace(last, backlog=backlog) for last in results[-1:])]

    def nodes(self) -> dict[str, int]:
        """Number of nodes of each role."""
        return {role.name: role.count for role in self.system.roles.values()}

    def footprint(self) -> tuple[int | None, float | None]:
        """Number of processes, including components but not clients, and their memory (10^6 bytes)."""
        if self.question.runtime == "sim":  # which has no memory, but may have a million processes to ask
            return None, None

        async def ask(x: Experimenter) -> dict[str, dict[str, float]]:
            return await x.control.resources()

        found = self.perform(ask)
        parts = {name: r for name, r in found.items() if name != "client"}
        if not parts or any("memory_mb" not in r for r in parts.values()):
            return None, None
        memory = sum(r["memory_mb"] for r in parts.values()) * 1.048576
        roles = {name: role.process_names() for name, role in self.system.roles.items()} | {
            "client": ["client"]
        }
        for role, names in roles.items():
            if most := max((found[name]["memory_mb"] for name in names if name in found), default=0.0):
                self.memory_by_role[role] = round(most * 1.048576, 1)
        return len(parts), round(memory, 1)

    def caused(self) -> Caused:
        """The traffic caused so far by operations whose costs are counted."""

        async def ask(x: Experimenter) -> Caused:
            return (await x.control.traffic()).caused

        return self.perform(ask)

    @property
    def trace_hash(self) -> str | None:
        """A hash of all events, on ``sim``."""
        return self.session.trace_hash

    def close(self) -> None:
        """End the session and clean up."""
        self.session.close()


def run(question: Question, kind: type[Trial] = Trial) -> RunRecord:
    """Run one architecture under one load with its faults, and judge it.  ``Interrupted``: Ctrl-C ended the
    load early."""
    with no_collector() if question.runtime == "sim" else contextlib.nullcontext():
        return _run(question, kind)


def _run(q: Question, kind: type[Trial]) -> RunRecord:
    load = load_of(q)
    trial = kind(q)
    try:
        try:
            result = trial.load(load, faults=trial.faults, churn=True)
        except InEvent:
            raise
        except KeyboardInterrupt:
            result = trial.stop()
        if q.steering is not None:
            q.faults = [*q.faults, *q.steering.faults]
        lost = aggregate.lost_with(trial.session.losses, trial.loaded_at, load.duration)
        trial.faults += map(trial._read_fault, lost)
        q.faults = [*q.faults, *lost]
        record = record_of(trial, load, [result], trial.footprint())
    finally:
        trial.close()
    if record.interrupted:
        raise Interrupted(record)
    return record


def record_of(
    trial: Trial,
    load: Load,
    results: Sequence[LoadResult],
    footprint: tuple[int | None, float | None],
    measured: Mapping[str, Any] | None = None,
) -> RunRecord:
    """The record of a trial after its load: ``results`` of the rounds.  ``measured``: metrics in addition to
    the architecture's own."""
    q = trial.question
    history = trial.history()
    loaded = aggregate.part_of(history, results)
    try:
        with trial.in_time():
            verdicts, metrics = trial.verdicts(history)
        cost = aggregate.cost_of(results, [trial.caused()])
        backlog = trial.backlog(results)
    except KeyboardInterrupt:  # report the measurements anyway
        trial.stopped, backlog = True, None
        verdicts, metrics, cost = (
            [Verdict("promises are kept", None, "interrupted before they were checked")],
            {},
            None,
        )
    untested, dropped = results_of_power_cuts(trial.session, trial.faults)
    verdicts, metrics = [*verdicts, *untested], {**metrics, **dropped, **(measured or {})}
    latency, by_operation = aggregate.latency_of(results)
    if codes := aggregate.failures_of(loaded):
        metrics = {**metrics, "failures": codes}
    first = min((fault.start for fault in trial.faults if fault.kind != "load"), default=None)
    lateness = Histogram()
    for result in results:
        lateness.merge(Histogram.from_dict(result.lateness))
    if lateness.count and q.runtime != "sim":
        metrics = {**metrics, "generator_lateness_ms": lateness.summary()}
    faulted = aggregate.part_of(history, results[:1]) if first is not None else []
    load_end = trial.loaded_at + sum(result.seconds for result in results[:1])
    outage = aggregate.outage_of(faulted, trial.loaded_at + first, load_end) if first is not None else None
    record = RunRecord(
        architecture=q.called,
        job=type(q.job).name,
        runtime=q.runtime,
        seed=q.seed,
        parameters={**q.architecture.values, **q.job.values},
        nodes=trial.nodes(),
        rate_per_s=load.rate,
        clients=load.clients,
        trace=q.trace,
        speedup=load.speedup if q.trace is not None else None,
        duration_s=round(sum(r.seconds for r in results), 6),
        operations=operations_of(loaded, q.job.expected_refusals),
        operations_by_kind=by_kind(loaded, q.job.expected_refusals),
        never_done=aggregate.never_done(loaded, q.job.expected_refusals, q.job.patience),
        throughput_per_s=aggregate.throughput_of(results),
        latency_ms=latency,
        latency_by_operation_ms=by_operation or None,
        cost_per_operation=cost,
        utilisation=averaged(r.utilisation for r in results),
        backlog=backlog,
        processes=footprint[0],
        memory_mb=footprint[1],
        memory_by_role_mb=trial.memory_by_role,
        other_programs_percent=trial.elsewhere.percent,
        restart_s=trial.restarts,
        costs=source_of_costs(q.options, q.job),
        regions=dict(trial.session.regions),
        machines=trial.session.hosts(),
        faults=tuple(q.faults),
        churn=tuple(churning.done() for churning in trial.churn),
        verdicts=tuple(verdicts),
        metrics=metrics,
        tradeoff=q.architecture.tradeoff.figures if q.architecture.tradeoff else (),
        measures=type(q.job).measures,
        trace_hash=trial.trace_hash,
        wall_s=round(time.monotonic() - trial.began, 3),
        outage_s=outage,
        outage_unended=aggregate.is_unended(faulted, outage, load_end),
        interrupted=trial.stopped,
        environment=environment(),
    )
    if q.recording is not None and trial.recorder is not None:
        answers = q.job.expected_refusals
        q.recording(recording_of(trial.recorder, record, load.duration, answers, q.architecture.locate))
    return predicted(record, q, Trial)
