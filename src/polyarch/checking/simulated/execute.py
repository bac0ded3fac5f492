"""Performs one schedule on the simulator, and checks the result.

During the run the invariants are checked repeatedly.  After the load all faults are healed, the system must
work again, and the history seen by the clients is judged.  The first violation ends the run.
"""

from __future__ import annotations

import functools
import operator
from collections.abc import Callable, Coroutine, Iterable, Sequence
from typing import Any

import msgspec

from polyarch.checking.rules.eventually import all_verdicts, final_verdicts
from polyarch.checking.rules.invariants import EventChecker, texts_in
from polyarch.checking.rules.progress import HANGS, REFUSED, ProgressCheck, Tries, saved_tries
from polyarch.checking.simulated.aims import Aims
from polyarch.checking.simulated.given import clients_hit, giving_way, is_given, kinds_for_user
from polyarch.checking.simulated.moments import (
    OF_ONE_MESSAGE,
    Ambush,
    Arrivals,
    implied,
    is_of_one_flush,
    lasting,
    meddled,
    moment_of,
)
from polyarch.checking.simulated.result import Result, Violation
from polyarch.checking.simulated.revisions import Since
from polyarch.checking.simulated.schedule import PlannedVisit, Schedule
from polyarch.checking.simulated.script import Plan, Script
from polyarch.checking.simulated.slowdowns import Slowdowns
from polyarch.checking.simulated.subjects import NewSubjects, new_subjects_in, subject_of
from polyarch.checking.simulated.timers import idle_steps
from polyarch.checking.strategies.exhaustive.stepper import Stepper
from polyarch.core import (
    Architecture,
    Done,
    Failure,
    Job,
    Random,
    Verdict,
    Visit,
    settle,
)
from polyarch.core.control import Experimenter
from polyarch.core.convergence import CONVERGE
from polyarch.core.errors import failure_from_wire
from polyarch.core.expectations import NO_RULE_RAISED, raised_in
from polyarch.core.job import ALL_BACK, judge_history
from polyarch.core.relay import choices
from polyarch.core.system import NO_EXCEPTION, RECOVERY
from polyarch.core.tasks import Future, Task
from polyarch.core.unawaited import asking
from polyarch.core.wire import BASE
from polyarch.experiment.results.evidence import without_made_up_times
from polyarch.experiment.trial.judge import allowed, examine, with_grace
from polyarch.experiment.trial.rules import UNANSWERED, ask_rules
from polyarch.runtimes.base import EXPERIMENTER, describe_bug, given
from polyarch.runtimes.faults.random_kinds import UNSYNCED, waits
from polyarch.runtimes.faults.spec import LEADER, OTHERS, Fault, inject
from polyarch.runtimes.hints import expect
from polyarch.runtimes.sim.agenda import ns
from polyarch.runtimes.sim.links import REVISION
from polyarch.runtimes.sim.network import Network, PerLink
from polyarch.runtimes.sim.options import parse_latency
from polyarch.runtimes.sim.session import SimSession

SIMULATOR = REVISION
_HEALING = 60.0  # seconds within which a healed system must be ready again
_UNREADY = "works again when all is healed"
STUCK = (_UNREADY, UNANSWERED, HANGS, REFUSED)
"""The properties that a system violates by not recovering."""
BUSY = "nodes do not keep each other busy for ever"
_ENDLESS = (
    10_000_000  # events after which a run is given up, because nodes keep each other busy in no virtual time
)
_LOSING = ("crash", "power")  # faults for which it matters how many processes they strike
_DRAINING = 0.2  # further seconds for each operation of a surge, whose backlog may remain
_STEP = 0.1  # seconds between two checks of the invariants


def perform(
    schedule: Schedule,
    *,
    made: tuple[Architecture, Job] | None = None,
    watch: Callable[[SimSession], None] | None = None,
    hashed: bool = True,
    simulator: int = SIMULATOR,
    adversary: Callable[[Performance], None] | None = None,
    patience: float = 1.0,
    aftermath: Callable[[Performance], Tries | None] | None = None,
    most_events: int | None = None,
) -> Result:
    """Perform a schedule on the simulator, and check the result.

    ``made``: the architecture and the job, if they already exist.  ``watch`` is called with the session
    before it runs.  ``hashed``: whether the result has a trace hash, which a search does not need.
    ``simulator``: the revision of the simulator to behave as.  ``adversary`` is called when the load begins,
    and may add faults and visits from then on; the result's schedule contains them.  ``patience``: a factor
    for the time that a healed system has to recover.  ``aftermath`` chooses what is tried after the audit.
    ``most_events``: after how many the run counts as endless."""
    architecture, job = made or schedule.make()
    if schedule.order is not None:  # its faults only describe its deviations
        adversary = adversary or Stepper(schedule.order).begin
        schedule = msgspec.structs.replace(schedule, faults=())
    plan = Plan(schedule, job)
    if simulator < Since.OPERATIONS_HAVE_KINDS:
        plan.name_of = operator.attrgetter("name")
    latency = parse_latency(schedule.latency)
    at_once = type(architecture).ready is Architecture.ready and type(job).prepare is Job.prepare
    session = SimSession(
        architecture,
        seed=schedule.seed,
        network=Network(latency=PerLink(latency, Random(schedule.seed)) if schedule.per_link else latency),
        detailed=False,
        links=True,
        clients=schedule.clients,
        disk_sync=schedule.disk_sync,
        beside_clients=[Script(plan=given(plan))],
        hold_starts=at_once and simulator >= Since.FAULTS_MEET_THE_FIRST_START and schedule.order is None,
    )
    session.kernel.legacy = simulator < Since.MESSAGES_ARE_FIXED_WHEN_SENT
    session.kernel.tardy = simulator < Since.LATE_MESSAGES_TIME_OUT
    session.kernel.revision = simulator
    session.kernel.punctual = simulator >= Since.QUEUED_CALLS_TIME_OUT
    session.kernel.unconnected = set() if simulator >= Since.LATE_REQUESTS_OUTLIVE_RESTARTS else None
    session.kernel.forgetful = (
        simulator >= Since.RANDOM_NUMBERS_GO_BY_TIME and schedule.direct and schedule.order is None
    )
    if not hashed:
        session.kernel.trace = None
    try:
        if watch is not None:
            watch(session)
        run = Performance(schedule, architecture, job, session, plan, adversary, patience)
        most_events = most_events or _ENDLESS
        session.kernel.progress = functools.partial(run.limit, most_events)
        if schedule.vigilant and run.has_invariants:
            session.kernel.between = EventChecker(run, _STEP).look
        try:
            result = run.result(session.perform(run.experiment))
        except _EndlessError:
            run.endless(most_events)
            return run.result(None)
        except Exception:  # of a hook, which may have met a system that is already broken
            if run.end:
                run.look()
            if not run.violations:
                raise
            return run.result(None)
        if not result.violations and (aftermath or schedule.aftermath):
            tries = aftermath(run) if aftermath else saved_tries(schedule)
            try:
                return ProgressCheck(run, tries).added_to(result, perform) if tries else result
            except _EndlessError:
                result.undecided.append(HANGS)
        return result
    finally:
        session.kernel.between = None
        session.close()
        expect(0.0, float)  # the hint would keep the whole run in memory


class _EndlessError(Exception):
    pass


class Performance:
    """The state of a run in progress."""

    def __init__(
        self, schedule: Schedule, architecture: Architecture, job: Job, session: SimSession, plan: Plan,
        adversary: Callable[[Performance], None] | None, patience: float = 1.0,
    ) -> None:  # fmt: skip
        self.adversary, self.patience = adversary, patience
        self.schedule = schedule
        self.architecture = architecture
        self.job = job
        self.session = session
        self.control = session.control
        self.plan, plan.route, plan.is_over = plan, self._route, lambda: session.kernel.now >= self.end
        self.seen: dict[Any, Any] = {}
        self.violations: list[Violation] = []
        self.waived: dict[str, bool] = {}
        self.telling: list[bool] = []
        """For each verdict, whether it was promised and had evidence."""
        self.tested: dict[str, bool] = {}
        """For each of the job's rules, whether it had evidence."""
        self.final: list[Verdict] = []
        """Those of the job's rules that ask the healed system."""
        self.raised: Verdict | None = None
        """The first exception in a rule.  The run goes on, because it must not hide a violation."""
        self.audited = True
        self.faults = list(schedule.faults)
        self.visits = list(schedule.visits)
        self.begin = self.end = 0
        """The times of the load in ns."""
        self.over = False
        """Whether the load has ended before its time."""
        self._missed = {place for place, fault in enumerate(self.faults) if moment_of(fault)}
        """The places of the faults whose moments have not come, or that gave way to the user's."""
        self._given = [place for place, fault in enumerate(self.faults) if is_given(fault)]
        self._injections: list[Task] = []
        self._undone: dict[int, Future[None]] = {}
        self._scripts: list[Any] = []
        kind = type(architecture)
        self.has_invariants = kind.invariants is not Architecture.invariants
        self.processes = [session.kernel.processes[p.name] for p in session.system.processes()]
        self._aims = Aims(session, architecture, self.processes, schedule.seed)

    async def experiment(self, x: Experimenter) -> Any:
        schedule, plan = self.schedule, self.plan
        self.x, self._slowdowns = x, Slowdowns(x, self.session)
        await self.architecture.ready(x)
        await asking(self.job.prepare, x.client)
        begin = plan.begin = x.now
        if schedule.order is None:  # otherwise it ends with its operations
            expect(schedule.duration, lambda: self.session.kernel.now * 1e-9 - begin)
        self._begin_load()
        while self.session.starts:  # now that faults can meet their first messages and flushes
            self.session.starts.pop(0).resume()
        while (
            (left := begin + self.schedule.duration - x.now) > 0.0 and not self.violations and not self.over
        ):
            step = _STEP * idle_steps(self.session.kernel, self.begin, self.end, _STEP, self.has_invariants)
            await x.sleep(step if left > step else max(1e-6, left))  # at least one tick of the clock
            self.look()
        if self.violations:
            return None
        await settle(*self._injections)

        async def finish_scripts() -> None:
            if schedule.direct:
                await self.scripts_end()
            else:
                await settle(*self._scripts)
            if self.session.kernel.revision < Since.AUDIT_AWAITS_LATE_MESSAGES:
                x.delayed_until = 0.0
            self.look()

        names = [process.name for process in self.processes]
        # A timer keeps the speed at which it was set, however briefly its clock was slow.
        x.patience = self.patience / (
            self._slowdowns.slowest if self.session.kernel.revision >= Since.GRACE_FOR_SLOW_CLOCKS else 1.0
        )
        look = functools.partial(
            examine, x, self.architecture, self.job, paused=names, crashed=names,
            skewed=names if schedule.clocks_jump else (), ready_within=_HEALING, pass_or_fail=True,
            before_wait=finish_scripts, before_audit=self._close,
        )  # fmt: skip
        lenient = self.session.kernel.revision >= Since.GRACE_FOR_LASTING_FAULTS and not schedule.order
        grace = 2 * sum(lasting(self.faults)) * lenient
        surged = len(plan.history) if schedule.backlog else sum(surge.operations for surge in plan.surges)
        grace += _DRAINING * surged
        try:
            found = await with_grace(x, look, grace)
            for _ in range(3 * (self.session.kernel.revision >= Since.TORN_AUDITS_ARE_REPEATED)):
                if found.missing is not None or not found.audited or not self.job.may_be_torn(found.audit):
                    break
                earlier, found = found, await look(before_audit=None)
                if found.audit == earlier.audit:
                    break
        except Failure as failure:
            return self._violated(UNANSWERED, str(failure))
        if found.missing is not None:
            healing = allowed(x, self.architecture, _HEALING)
            return self._violated(_UNREADY, f"not ready {healing:g} s later")
        self.look()
        for verdict in found.verdicts:
            self.judge(verdict)
            if verdict.name == CONVERGE and verdict.holds is not None:
                self.tested[CONVERGE] = True
        self.audited, within = found.audited, allowed(x, self.architecture, RECOVERY) + grace
        if self.job.declared_rules and not self.violations:
            self.final = await ask_rules(
                x, self.architecture, self.job, plan.history, within, self.would_promise
            )
            self.look()
        asks = type(self.job).finally_ask is not Job.finally_ask
        if asks and not self.violations and self.session.kernel.revision >= Since.FINAL_QUESTIONS:
            self.final += await final_verdicts(x, self.job, plan.history, within, self.would_promise)
            self.look()
        return found.audit

    def judge(self, verdict: Verdict) -> None:
        if verdict.name == NO_RULE_RAISED:
            self.raised = self.raised or verdict
            return
        self.telling.append(self._promises(verdict.name) and (verdict.holds is not None or verdict.undecided))
        if verdict.holds is False:
            self._violated(verdict.name, verdict.detail)

    async def scripts_end(self) -> None:
        for script in self._scripts:
            if not script.done:  # a task of another node cannot be awaited
                script.watch((over := self.x.future()).set)
                await over

    async def _close(self) -> None:
        """Read what wide surges have changed, and make the schedule's closing visits."""
        if unread := self._new_subjects().unread:
            within = allowed(self.x, self.architecture, RECOVERY)
            self.script(0, lambda script: script.reread(0, unread, within))
            await self.scripts_end()
            if (last := self.plan.history[-1]).outcome != "ok":
                why = f"{subject_of(last)!r} was written, but cannot be read for {within:g} s: {last.detail}"
                raise failure_from_wire(last.code, why, last.failed)
        for visit in self.schedule.closing:
            self.script(visit.client, lambda script: script.follow(visit.client, (visit,)))  # noqa: B023
            await self.scripts_end()

    def _new_subjects(self) -> NewSubjects:
        return new_subjects_in(self.job, self.plan.history) if self.plan.surges else NewSubjects()

    def _route(self, client: int, server: str) -> None:
        node: Any = self.session.kernel.directory[f"client-{client}"].node
        node.servers = (server,) if server else choices(self.session.system.client)

    def _begin_load(self) -> None:
        kernel, schedule = self.session.kernel, self.schedule
        self.begin, self.end = kernel.now, kernel.now + ns(schedule.duration)
        for place, fault in enumerate(schedule.faults):
            if place not in self._missed:
                self._inject(place, fault)
        if self._missed:
            kernel.meddle = Ambush(kernel, schedule.faults, self.begin, self.end, self.strike).meddle
        for client in sorted(self.plan.visits):
            self._let_perform(client)
        if self.adversary is not None:
            self.adversary(self)

    def _let_perform(self, client: int) -> None:
        if self.schedule.direct:
            self.script(client, lambda script: script.perform(client))
        else:
            self._scripts.append(self.x.spawn(_ask(self.x, _script_of(client), client)))

    def script(self, client: int, work: Callable[[Any], Coroutine[Any, Any, None]]) -> None:
        env = self.session.kernel.directory[_script_of(client)]
        self._scripts.append(task := Task(env, work(env.node)))
        task.resume()

    def scripts_are_done(self) -> bool:
        return all(script.done for script in self._scripts)

    def free_clients(self) -> list[int]:
        """The idle clients whose processes run."""
        directory = self.session.kernel.directory
        return [client for client in self.plan.idle if directory[_script_of(client)].up]

    def visit(self, client: int, operations: Visit, server: str = "", further: Iterable[Visit] = ()) -> None:
        """Let an idle client begin a visit now.  ``further``: its surge, which is noted as it is made."""
        visit = PlannedVisit(client, (self.session.kernel.now - self.begin) / 1e9, operations, server)
        surge = self.plan.noted(len(self.visits), further) if further else ()
        self.visits.append(visit)
        self.script(client, lambda script: script.improvise(visit, surge))

    def strike(self, place: int, fault: Fault, arrivals: Arrivals, *, open_ended: bool = False) -> Arrivals:
        """The moment of a fault has come.  Returns when the message of that moment arrives.  ``open_ended``:
        ``lift`` may end it early."""
        if open_ended:
            self._undone[place] = self.x.future()
        self.faults[place : place + 1] = [fault]
        self._missed.discard(place)
        if fault.kind in OF_ONE_MESSAGE and fault.text:  # otherwise it concerns a link
            return meddled(fault, arrivals, self.end, self.session.kernel.unconnected)
        if is_of_one_flush(fault):  # which begins when this returns
            begin = self.plan.begin
            self._injections.append(
                self.x.spawn(self._slowdowns.slow(fault, begin, begin + self.schedule.duration, None))
            )
        else:
            self._inject(place, fault)
        return arrivals

    def open_ended(self, *kinds: str) -> list[int]:
        """The places of the faults of these kinds that ``lift`` may still end."""
        return [place for place in self._undone if self.faults[place].kind in kinds]

    def lift(self, place: int) -> None:
        """End an open-ended fault now, if it still lasts."""
        fault, now = self.faults[place], (self.session.kernel.now - self.begin) / 1e9
        if fault.end is not None and fault.start < now < fault.end:
            self.faults[place] = msgspec.structs.replace(fault, end=now)
            self._undone.pop(place).set(None)

    def finish(self, earliest: float) -> None:
        """End the load soon, but not before ``earliest`` seconds of it, by which all faults must be over."""
        duration = round(max(earliest, (self.session.kernel.now - self.begin) * 1e-9 + _STEP) + 0.001, 3)
        if duration < self.schedule.duration:
            self.schedule = msgspec.structs.replace(self.schedule, duration=duration)
            self.end = self.begin + ns(duration)

    def prolong(self, nanoseconds: int) -> None:
        """End the load later."""
        self.end += nanoseconds
        self.schedule = msgspec.structs.replace(self.schedule, duration=(self.end - self.begin) / 1e9)

    def _inject(self, place: int, fault: Fault) -> None:
        begin = self.plan.begin
        self._injections.append(self.x.spawn(self._do(place, fault, begin, begin + self.schedule.duration)))

    def limit(self, events: int, seconds: float) -> None:
        """Called periodically by the kernel."""
        if self.session.kernel.events > events:
            raise _EndlessError

    def endless(self, events: int) -> None:
        seconds = self.session.kernel.now * 1e-9 - self.plan.begin
        found = f"{events:,} events in {seconds:g} s"
        self.violations[:] = [Violation(BUSY, found, seconds)]

    async def _do(self, place: int, fault: Fault, begin: float, end: float) -> None:
        """Inject a fault at its time, after a check of the invariants, because the fault may hide a
        violation."""
        x = self.x
        await x.sleep(begin + fault.start - x.now)
        if waits(fault):
            fault = self.faults[place] = await self._aims.at_its_moment(x, fault, begin, end)
        if x.now >= end:
            return
        self.look()
        if {LEADER, OTHERS, UNSYNCED}.intersection(fault.sources):
            fault = self.faults[place] = self._aims.aimed(fault)
        if self._given and self.session.kernel.revision >= Since.GIVEN_FAULTS_PREVAIL:
            if (rest := giving_way(fault, [self.faults[at] for at in self._given])) is None:
                self._missed.add(place)
                return
            fault = self.faults[place] = rest
        clients = clients_hit(fault, self.schedule.clients) if fault.kind == "crash" else {}
        if fault.kind == "crash" and (fault.amount or clients):
            for name in fault.sources:
                await x.control.crash(name, kept=fault.amount)  # type: ignore[call-arg]
        for client in clients.values():
            for script in self._scripts:
                if script.env.address == _script_of(client):
                    script.cancel()
            self.plan.crashed(client, x.now - begin)
        if fault.kind == "drift":
            await self._slowdowns.drift(fault, begin, end, self._undone.get(place))
        elif fault.kind in ("slow_disk", "slow_core"):
            await self._slowdowns.slow(fault, begin, end, self._undone.get(place))
        elif fault.kind == "operate":
            await self.architecture.operate(x, Random(int(fault.amount)))
        else:
            await inject(x, fault, begin, end, self.session.system, undone=self._undone.get(place))
        for client in clients.values():
            if client in self.plan.visits and self.session.kernel.directory[_script_of(client)].up:
                self._let_perform(client)

    def look(self) -> None:
        """Check the invariants, and that no node has raised an unexpected exception."""
        if self.violations:
            return
        for _, where, error in self.session.kernel.bugs:
            if where != EXPERIMENTER:
                self._violated(NO_EXCEPTION, describe_bug(where, error))
                return
        if not self.has_invariants:
            return
        try:
            said = self.architecture.invariants(self.control.nodes(), self.seen)
            for text in texts_in(said, self.architecture):
                kind, _, detail = text.partition(": ")
                self._violated(kind, detail)
                if self.violations:  # one that was waived must not hide the next
                    return
        except Exception as error:
            self.raised = self.raised or raised_in(self.architecture, "invariants", error)

    def _violated(self, kind: str, detail: str) -> None:
        """Record a violation, if the property was promised."""
        if self._promises(kind):
            self.violations.append(
                Violation(kind, without_made_up_times(detail), self.x.now - self.plan.begin)
            )
        else:
            self.waived[kind] = True

    def _promises(self, kind: str) -> bool:
        """Whether a property is promised under the schedule's faults; if not, it is recorded as waived."""
        if not (promised := self.would_promise(kind)):
            self.waived.setdefault(kind, False)
        return promised

    def would_promise(self, kind: str) -> bool:
        kinds = [(named, f) for f in self.faults for named in kinds_for_user(f, self.schedule.clients)]
        faults = [*(named for named, _ in kinds), *implied(self.faults)]
        faults += [f"{named}:{','.join(f.sources)}@{f.start}" for named, f in kinds if named in _LOSING]
        if kind == ALL_BACK and "operate" in faults:
            return False
        return not self.schedule.waivers or self.architecture.promises(kind, faults)

    def _verdicts(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        if self.audited:
            return all_verdicts(self.job, history, audit, self.final)
        return [*judge_history(self.job, history), *self.final]

    def result(self, audit: Any) -> Result:
        """Judge the history, if there was no violation before."""
        kernel, plan = self.session.kernel, self.plan
        undecided, tested = [], self.tested
        now = kernel.now * 1e-9 - plan.begin
        history = [
            *plan.history,
            *(
                Done(
                    client,
                    plan.name_of(o),
                    o.arguments,
                    start,
                    start,
                    now,
                    "info",
                    None,
                    "running",
                    method=o.name if o.kind else "",
                )
                for client, o, start in plan.open.values()
            ),
        ]
        trace_hash = ""
        if kernel.trace is not None:
            outcomes = [(d.client, d.name, d.outcome, repr(d.value)) for d in history]
            kernel.note(msgspec.msgpack.encode(outcomes))
            trace_hash = kernel.trace_hash
        if not self.violations:
            for verdict in self._verdicts(history, audit):
                tested[verdict.name] = verdict.holds is not None or verdict.undecided
                self.judge(verdict)
                if verdict.undecided and self._promises(verdict.name):
                    undecided.append(verdict.name)
        if self.raised:
            self._violated(NO_RULE_RAISED, self.raised.detail)
        if type(self.job).check is Job.check:  # then a run without any verdict has tested nothing
            self.telling.append(False)
        if self.has_invariants:  # they have names only when they are violated
            self.telling.append(self.would_promise("its invariants hold"))
        faults = tuple(fault for place, fault in enumerate(self.faults) if place not in self._missed)
        for place, surge in plan.further.items():
            self.visits[place] = msgspec.structs.replace(self.visits[place], surge=tuple(surge))
        schedule = msgspec.structs.replace(self.schedule, faults=faults, visits=tuple(self.visits))
        planned = self.schedule if self.adversary is None else schedule
        return Result(
            schedule, history, self.violations, undecided, tested, audit, planned, plan.begin,
            kernel.events, trace_hash, [*plan.numbered, *(BASE + place for place in plan.open)], self.waived,
            plan.chained, surges=plan.surges, judged=len(history), new=self._new_subjects(),
            moot=bool(self.telling) and not any(self.telling),
        )  # fmt: skip


@functools.cache
def _script_of(client: int) -> str:
    return f"script-{client}" if client else "script"


async def _ask(x: Experimenter, address: str, number: int) -> None:
    await x.at(address, Script).perform(number)
