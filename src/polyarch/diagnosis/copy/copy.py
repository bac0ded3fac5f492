"""One copy of a system.  It is shown a journey, and then takes the steps of experiments."""

import contextlib
import dataclasses
import time
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping, Sequence
from copy import copy as shallow_copy
from typing import Any, cast

from polyarch.core import Failure, Response
from polyarch.core import Request as Message
from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.copy import scenario as steps
from polyarch.diagnosis.copy.client import Client
from polyarch.diagnosis.copy.clock import Clock, library_for
from polyarch.diagnosis.copy.controls import Controls
from polyarch.diagnosis.copy.failover import Failover
from polyarch.diagnosis.copy.health import Health
from polyarch.diagnosis.copy.instances import Instances
from polyarch.diagnosis.copy.invariants import Invariants
from polyarch.diagnosis.copy.journey import Request, Shown, recorded
from polyarch.diagnosis.copy.listening import listen
from polyarch.diagnosis.copy.locating import find_stacks
from polyarch.diagnosis.copy.observing.observer import Observer
from polyarch.diagnosis.copy.observing.stores import Stores
from polyarch.diagnosis.copy.observing.visible import with_embedded_json
from polyarch.diagnosis.copy.passages import Travel
from polyarch.diagnosis.copy.polling import pause
from polyarch.diagnosis.copy.recording.background import Background
from polyarch.diagnosis.copy.recording.playing import Playing
from polyarch.diagnosis.copy.recording.recorder import Recorder
from polyarch.diagnosis.copy.recording.safety import lift_the_seal, protect_real_data, way_out
from polyarch.diagnosis.copy.recording.selection import writes_of
from polyarch.diagnosis.copy.restore import Restorer
from polyarch.diagnosis.copy.samples import Samples
from polyarch.diagnosis.copy.scenario import FIRST, Inventory, Outcome, Scenario, Step, Trace, Unreadable
from polyarch.diagnosis.copy.send import Sender
from polyarch.diagnosis.copy.settle import Settler
from polyarch.diagnosis.copy.sqlite_holds import SqliteHolds, holds_a_transaction
from polyarch.diagnosis.copy.system import Subject, running
from polyarch.diagnosis.copy.versions import Versions
from polyarch.diagnosis.findings.located import Traced
from polyarch.diagnosis.findings.of_outages import Repeat
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.aims import AT_A_CALL, Call
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.diagnosis.oracle.usual.topology import configured_alike
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.instruments.feeds.folders import NO_DATA
from polyarch.own_systems.instruments.stacks.hooks import are_wanted
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.requests.visits import Script
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.links.protocols.names import may_write

type Hook = Callable[[], Awaitable[None]]


@dataclasses.dataclass(frozen=True, kw_only=True)
class Source:
    """Where the requests come from, after the setup.  The first that is given counts."""

    people: Callable[[Recorder], Awaitable[None]] | None = None
    """Lets them use the system, and returns when they have finished."""
    journey: Script | None = None
    visits: Sequence[Script] | None = None
    """None: those of the settings."""
    is_explored: bool = False
    """Whether the explorer comes after the setup, in place of any of these."""
    lifts_the_seal: bool = False
    """Whether the hosts under ``outside`` can be reached while the people use the system."""
    apart: Collection[str] = ()
    """The names under which every request is tested, and not only the first of each kind."""
    announce: Callable[[Finding], None] = lambda _: None


@contextlib.contextmanager
def fresh_copy(
    question: Question, source: Source, repeat: Repeat = lambda part, way: "", *, finds_lines: bool = False
) -> Iterator[Copy]:
    """A system that has got no request yet.  ``finds_lines``: whether it can be asked for stacks."""
    system = shallow_copy(cast("OwnSystem", question.architecture))
    system.skips_syncs = True
    system.clock = library_for(question.runtime)
    system.may_lack_a_front = bool(source.people or source.journey)
    system.stack_hooks = finds_lines and are_wanted()
    made = time.time_ns()
    with running(
        dataclasses.replace(question, job=Requests(**question.job.values), architecture=system)
    ) as subject:
        copy = Copy(subject, source, repeat, made)
        try:
            yield copy
        finally:
            subject.wait(copy.client.close)


class Copy:
    """A running system with its journey."""

    controls: Controls
    versions: Versions

    def __init__(self, subject: Subject, source: Source, repeat: Repeat, made: int) -> None:
        """``made``: the time before the first start, in nanoseconds since 1970."""
        self.subject = subject
        self.source = source
        self.made = made
        self.observer = Observer(Stores(subject), configured_alike(subject))
        self.clock = Clock(self.observer)
        self.settler = Settler(self.observer, self.clock)
        self.client = Client(self.observer)
        self.instances = Instances(self.client)
        self.sender = Sender(self.settler, self.instances)
        self.restorer = Restorer(self.sender, self.clock, subject.question.seed)
        self.health = Health(self.restorer)
        self.invariants = Invariants(self.observer.stores, repeat)
        self.samples = Samples(self.health, self.invariants.excuse)
        self.recorder = Recorder(self.restorer)
        self.playing = Playing(self.recorder)
        self.journey = self.recorder.journey
        self.writes: list[Shown] = []
        """One of each kind."""
        self.tables: Sequence[str] = ()
        """The tables of all stores, after the journey."""
        self.ended = time.monotonic()
        """When the journey ended."""
        self.after_the_journey: Callable[[], None] = lambda: None
        self.doing = "the unchanged system"
        """What the user is told that the steps are for."""
        self.is_interrupted = False
        self.experiments = 0
        """The number of scenarios with a fault or a race."""
        self.starting = 0.0
        """The seconds in which programs were started, stopped or migrated."""
        self.at_work: set[str] = set()
        """The services whose timers have changed data."""
        self._sqlite = SqliteHolds(self.samples)
        self._components = contextlib.AsyncExitStack()

    @property
    def obstacle(self) -> str:
        """Why this copy can make no further experiment; empty if it can."""
        return self.observer.stopped.stranded

    @property
    def way_out(self) -> str:
        """How a write might reach anything but this copy's own data; empty if it cannot."""
        return way_out(self.subject.sandbox)

    # -- the journey ----------------------------------------------------------------------------------------

    async def play(self, after_the_setup: Hook | None = None) -> None:
        """Let the setup and the journey happen."""
        source, playing, job = self.source, self.playing, self.subject.job
        is_for_visits = not (source.people or source.journey or source.is_explored)
        await self.recorder.begin()
        await playing.setup(job.setup if is_for_visits else job.setup.for_a_journey())
        if after_the_setup:
            await after_the_setup()
        if source.people:
            if source.lifts_the_seal:
                await lift_the_seal(self.subject)
            await source.people(self.recorder)
        elif source.journey:
            await playing.journey(source.journey)
        elif is_for_visits:
            self.subject.phase("making each visit")
            await playing.visits(job.scripts if source.visits is None else source.visits)

    def show(self, after_the_setup: Hook | None = None) -> None:
        """Let the setup and the journey happen, and find their writes."""
        self.subject.wait(lambda: self.play(after_the_setup))
        self.ended = time.monotonic()
        self.after_the_journey()
        self.subject.phase("watching the idle system")
        self.subject.wait(self._learn_the_journey)

    async def _learn_the_journey(self) -> None:
        self.clock.inspect_again()
        late = await self.recorder.end()
        await protect_real_data(self.journey)
        hints = await Background(self.recorder).learn(late)
        self.sender.suspects.update(
            step for step in self.journey.shown if any(map(step.may_have_fallen_to, hints))
        )
        connections = await self.subject.connections()
        self.restorer.has_blocking_reads = any(connection.waits is not None for connection in connections)
        self.writes = writes_of(self.journey, self.source.apart)
        with contextlib.suppress(Unreadable):
            self.tables = (await self.observer.changes.inventory()).tables

    def begin_experiments(self, writes: Sequence[Shown], deadline: float, *, is_quick: bool) -> None:
        """Get ready for scenarios with these writes.  ``deadline``: a monotonic time."""
        self.experiments = 0
        self.invariants.begin()
        self.invariants.is_rewound = True
        self.health.keeps_results = bool(self.invariants.states)
        self.controls = Controls(self.health, writes)
        self.restorer.may_restart = True
        self.settler.deadline = deadline + durations.GRACE
        self.sender.faults.longest_delay = durations.HOLD if is_quick else durations.HOLD_A_WRITE

    def follow_the_versions(self, first: Copy | None = None) -> None:
        """Get ready for an upgrade.  ``first``: the copy whose journey this one will be sent."""
        self.versions = Versions(self.restorer, first.versions.varying if first else set())
        if first:
            self.observer.idle |= first.observer.idle
            self.settler.works_later |= first.settler.works_later
            self.sender.suspects |= first.sender.suspects

    def find_lines(self, findings: Sequence[Finding], requests: Sequence[Request], deadline: float) -> Traced:
        """Send requests again, and ask for the stacks at the calls of these findings."""
        return self.subject.wait(lambda: find_stacks(self.health, findings, requests, self.ended, deadline))

    # -- steps ----------------------------------------------------------------------------------------------

    async def run(self, scenario: Scenario, *, is_confirmation: bool = False) -> Trace:
        """Run a scenario.  One with a start begins and ends with a working system."""
        if scenario.start is None:
            return await self.sender.perform(scenario)
        self.subject.phase(_phase(scenario))
        if not scenario.faults:
            return Trace(await self.samples.take(scenario, is_confirmation=is_confirmation))
        self.experiments += 1
        if holds_a_transaction(scenario):
            return Trace(await self._sqlite.run(scenario, is_confirmation=is_confirmation))
        return await self.health.run(scenario, is_confirmation=is_confirmation)

    def perform[T](self, step: Step[T]) -> T:
        """Take one step."""
        began = time.monotonic()
        try:
            return cast("T", self._result_of(step))
        finally:
            if isinstance(step, steps.Restart | steps.Deploy | steps.RunTask):
                self.starting += time.monotonic() - began

    def _result_of(self, step: Step[Any]) -> object:
        """Two steps need an event loop of their own."""
        match step:
            case steps.CheckInvariants(premise):
                self.invariants.look(premise)
                return None
            case steps.StartAnew(calls):
                return _start_together(self.subject.question, calls)
        return self.subject.wait(lambda: self._take(step))

    async def _take(self, step: Step[Any]) -> object:
        restorer, instances, changes = self.restorer, self.instances, self.observer.changes
        match step:
            case steps.Run(scenario, is_confirmation):
                return (await self.run(scenario, is_confirmation=is_confirmation)).seen
            case steps.Sample(scenario, samples):
                return await self.samples.usual(scenario, samples)
            case steps.Control(write, may_restart):
                self.subject.phase(f"sending {write.name} again")
                return await (self.controls.climb if may_restart else self.controls.is_steady)(write)
            case steps.ComparePages(references, later, seen):
                return await self.samples.page_differences(references, later, seen)
            case steps.Send():
                return await self._send(step)
            case steps.Fetch():
                return await self._fetch(step)
            case steps.Listen():
                self.subject.phase(f"{self.doing}: listening to {step.stream.name}")
                return await listen(restorer, step)
            case steps.Advance():
                return await self._advance(step)
            case steps.Skew(instance, seconds):
                return await self.clock.skew({f"{name}-{instance}": seconds for name in instances.doubled})
            case steps.Mark():
                return await restorer.snapshot()
            case steps.Restore(state, ""):
                await restorer.restore(state)
            case steps.Restore(state, folder):
                await changes.rewind_folder(state.stores, folder)
            case steps.Adopt(outcomes):
                self._adopt(outcomes)
            case steps.Restart(state, numbers, keeps_files, without):
                wanted, kept = instances.numbered(numbers), instances.numbered([FIRST]) if keeps_files else []
                await restorer.deploy(state, wanted, wanted, keeping_files=kept, without=without)
            case steps.Deploy(state, processes, anew):
                await restorer.deploy(state, processes, anew)
            case steps.CloseIdle(call):
                return await self._close_idle(call)
            case steps.Attach(component):
                self.clock.is_suspended = True
                return await self._components.enter_async_context(component(self.observer.stores))
            case steps.Detach():
                await self._detach()
            case steps.Operate(action):
                return await action()
            case steps.Endure():
                self.subject.phase(f"{self.doing}: a failure under load")
                return await Failover(restorer).endure(step)
            case steps.WorksAfterRestart():
                return await Failover(restorer).works_after_restart(step)
            case steps.NewFiles():
                times = await changes.times_of_files()
                return sorted(path for path in times if times[path] > self.made and not NO_DATA.search(path))
            case steps.OwnFiles():
                return await instances.files_of_the_first()
            case steps.LeftOver():
                return instances.left_over
            case steps.TakeStock(begins_a_journal):
                return await self._take_stock(begins_a_journal=begins_a_journal)
            case steps.RunTask():
                self.subject.phase(f"{self.doing}: {step.task}")
                return await self.versions.run_task(step)
            case steps.Relieve():
                return await self.versions.relieve(step)
            case steps.ReadLogs():
                return await self.versions.read_logs()
            case steps.Locate():
                return await self.versions.locate(step)
            case _:
                raise TypeError(f"a copy cannot perform {step}")
        return None

    def rest(self) -> None:
        """Remove what an experiment has added to the system."""
        self.subject.wait(self._detach)

    def wait(self, why: str) -> None:
        """Let the system run on for a moment."""
        self.subject.phase(why)
        self.subject.wait(lambda: pause(durations.BRIEF))

    async def _detach(self) -> None:
        await self._components.aclose()
        self.clock.is_suspended = False

    async def _send(self, send: steps.Send) -> Outcome:
        step = recorded(send.request)
        self.subject.phase(f"{self.doing}: {step.name}")
        before = await self.restorer.mark()
        seen, (reply,) = await self.run(Scenario(None, (send,)))
        if not send.is_aside:
            self.sender.take_tokens(step, reply.response)
        page = with_embedded_json(step.page(reply.response), reply.response)
        refusals = tuple(
            (Call(step.name, point.caller, point.callee, point.name, point.occurrence), text)
            for point, text in self.observer.refusals
        )
        return Outcome(step, before, reply.sent, reply.response, page, seen, refusals)

    async def _fetch(self, order: steps.Fetch) -> Response:
        await self.instances.steer(order.instance)
        headers = order.page.sent.headers
        kept = {name: value for name, value in headers.items() if name in ("host", "cookie", "authorization")}
        try:
            return await self.client.exchange(
                order.page.step.service, Message("GET", order.target, b"", kept)
            )
        except Failure:
            return Response(0)

    async def _advance(self, order: steps.Advance) -> object:
        self.subject.phase(f"{self.doing}: watching the timers")
        passage = await Travel(order, self.clock, self.sender).perform()
        for moment in (moment for moment in passage.moments if moment.changes):
            self.at_work.update(timed.call.caller for timed in moment.calls if may_write(timed.call.name))
        return passage

    def _adopt(self, outcomes: steps.Outcomes) -> None:
        for step, outcome in outcomes.items():
            step.before = outcome.before
        self.restorer.forget()
        self.controls = Controls(self.health, [write for write in self.writes if write in outcomes])
        self.samples = Samples(self.health, self.invariants.excuse)
        self._sqlite = SqliteHolds(self.samples)

    async def _close_idle(self, call: Call) -> int:
        observer, subject = self.observer, self.subject
        subject.phase(f"closing the idle connections to {call.callee}")
        callers = [process for process, service in observer.services.items() if service == call.caller]
        stores = (process for process in subject.programs if service_of(process) == call.callee)
        closed = sum([await subject.local.close_idle(callers, store) for store in stores])
        await observer.watch()
        await self.settler.wait(durations.QUIET)
        await self.settler.wait_for_threads()
        return closed

    async def _take_stock(self, *, begins_a_journal: bool) -> Inventory:
        changes = self.observer.changes
        await self.observer.find_stores()
        inventory = await changes.inventory()
        journal = changes.journal or ()
        changes.journal = [] if begins_a_journal else None
        return inventory._replace(journal=journal)


def _phase(scenario: Scenario) -> str:
    names = " and ".join(request.name for request in scenario.requests[:2])
    if not scenario.faults:
        return f"sending {names}"
    aim = scenario.aims[0]
    return f"{aim.label} at {aim.call}" if aim.way in AT_A_CALL else f"{names} in a race"


def _start_together(question: Question, calls: int) -> Mapping[tuple[str, str], int]:
    """An instance that fails while the other starts gets another try, as it would in production."""
    system = shallow_copy(cast("OwnSystem", question.architecture))
    system.start_delay = min(durations.SLOWER_CALL, durations.SLOWER_START / calls)
    try:
        with running(dataclasses.replace(question, architecture=system)) as subject:
            return subject.wait(Stores(subject).sizes)
    except (SessionError, ComponentError) as error:
        why = " ".join(str(error).split())
        raise Unreadable(f"a copy with two instances from its start fails: {why}") from None
