"""One copy of a system to which a journey is shown.  It can send that again, also to other instances."""

from __future__ import annotations

import contextlib
import copy
import dataclasses
import functools
import time
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterator, Sequence
from typing import Any, TypeVar, cast

from polyarch.core.control import Experimenter
from polyarch.diagnosis.findings.of_outages import Repeat
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.lab.instances import failures, steps, version_steps
from polyarch.diagnosis.lab.instances.beginnings import start_together
from polyarch.diagnosis.lab.instances.clock import library_for
from polyarch.diagnosis.lab.instances.crossing import Crossing
from polyarch.diagnosis.lab.instances.instances import NO_DATA
from polyarch.diagnosis.lab.instances.listening import listen
from polyarch.diagnosis.lab.instances.stage import MoveStage
from polyarch.diagnosis.lab.instances.version_stage import VersionStage
from polyarch.diagnosis.lab.instances.waits import Waits
from polyarch.diagnosis.lab.invariants import Invariants
from polyarch.diagnosis.lab.journeys.background import Background
from polyarch.diagnosis.lab.journeys.controls import Controls
from polyarch.diagnosis.lab.journeys.playing import Playing
from polyarch.diagnosis.lab.journeys.rewinding import Rewound
from polyarch.diagnosis.lab.journeys.safety import lift_the_seal, protect_real_data
from polyarch.diagnosis.lab.journeys.selection import writes_of
from polyarch.diagnosis.lab.journeys.shown import Shown
from polyarch.diagnosis.lab.journeys.watching import Watcher
from polyarch.diagnosis.lab.lab import RequestLab
from polyarch.diagnosis.lab.load.users import Scripted
from polyarch.diagnosis.lab.runner.changes import Inventory, Unreadable
from polyarch.diagnosis.lab.runner.perform import VisitRunner
from polyarch.diagnosis.lab.runner.visits import Visitor
from polyarch.diagnosis.lab.steps import Control, Step
from polyarch.diagnosis.lab.stores import Stores
from polyarch.diagnosis.lab.subject import Subject
from polyarch.diagnosis.oracle.usual.topology import configured_alike
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.requests.visits import Script
from polyarch.own_systems.system import OwnSystem

T = TypeVar("T")


@dataclasses.dataclass(frozen=True, kw_only=True)
class Source:
    """Where the requests come from, after the setup.  The first that is given counts."""

    people: Callable[[Watcher], Awaitable[None]] | None = None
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
    question: Question, source: Source, repeat: Repeat = lambda part, way: ""
) -> Iterator[JourneyLab]:
    """A system that has got no request yet."""
    job = Requests(**question.job.values)
    job.leaves_the_setup = True
    system = copy.copy(cast("OwnSystem", question.architecture))
    system.skips_syncs = True
    system.clock = library_for(question.runtime)
    system.may_lack_a_front = bool(source.people or source.journey)
    made = time.time_ns()
    with contextlib.closing(Trial(dataclasses.replace(question, job=job, architecture=system))) as trial:
        lab = JourneyLab(trial, source, repeat, made)
        try:
            yield lab
        finally:
            lab.subject.wait(lab.watcher.close)


class JourneyLab(RequestLab):
    """Its plans begin by putting the stores back."""

    controls: Controls

    def __init__(self, trial: Trial, source: Source, repeat: Repeat, made: int) -> None:
        """``made``: the time before the first start, in nanoseconds since 1970."""
        self._made = made
        self.source, subject = source, Subject(trial)
        stores, seed = Stores(subject), trial.question.seed
        self.visitor = Visitor(stores, Scripted(trial), seed, configured_alike(subject))
        self.watcher = trial.perform(self._watcher)
        self.journey, self.origin = self.watcher.journey, Rewound(self.watcher)
        super().__init__(VisitRunner(trial, self.origin), Invariants(trial, stores, repeat))
        self.playing = Playing(self.watcher, seed, trial.phase)
        self.scripts: Sequence[Script] = ()
        self.writes: list[Shown] = []
        """One of each kind."""
        self.hints: list[Shown] = []
        """The requests after whose answers something was written."""
        self.workers = [name for name in subject.parts if not subject.programs[f"{name}-0"].started.ports]
        self.remarks: list[str] = []
        self.tables: Sequence[str] = ()
        """Those of all stores, after the journey."""
        self.ended = time.monotonic()
        """When the journey ended."""
        self.starting = 0.0
        """The seconds since then in which programs were started or stopped, or migrated."""
        self.after_the_journey: Callable[[], None] = lambda: None
        self._components = contextlib.AsyncExitStack()

    async def _watcher(self, x: Experimenter) -> Watcher:
        return Watcher(self.visitor, x)

    @functools.cached_property
    def stage(self) -> MoveStage:
        """The instances of its programs."""
        return MoveStage(self.origin)

    @functools.cached_property
    def waits(self) -> Waits:
        """The waits that this copy's clock can skip."""
        return Waits(self.stage.clock)

    # -- the journey --------------------------------------------------------------------------------------

    def play(self, after_the_setup: Callable[[], Coroutine[Any, Any, None]] | None = None) -> None:
        """Let the setup and the journey happen."""
        source, playing, wait, setup = self.source, self.playing, self.subject.wait, self.subject.job.setup
        is_for_visits = not (source.people or source.journey or source.is_explored)
        wait(self.visitor.find_stores)
        wait(lambda: self.watcher.until_migrated(self.trial.phase))
        self.visitor.waits = self.waits
        self.trial.perform(self.watcher.pollers.find)
        wait(lambda: playing.setup(setup if is_for_visits else setup.for_a_journey()))
        if after_the_setup:
            wait(after_the_setup)
        if people := source.people:
            if source.lifts_the_seal:
                wait(lambda: lift_the_seal(self.subject, self.trial.phase))
            wait(lambda: _awaiting(people(self.watcher)))
        elif journey := source.journey:
            wait(lambda: playing.journey(journey))
        elif is_for_visits:
            self._show_visits()

    def show(self, after_the_setup: Callable[[], Coroutine[Any, Any, None]] | None = None) -> None:
        """Let the setup and the journey happen, and find their writes."""
        wait = self.subject.wait
        self.play(after_the_setup)
        self.ended = time.monotonic()
        self.after_the_journey()
        self.stage.clock.inspect_again()
        self.trial.phase("watching the idle system")
        background = Background(self.watcher, self.workers)
        wait(background.watch_the_end)
        wait(lambda: protect_real_data(self.journey))
        self.hints = self.trial.perform(background.learn)
        self.writes = writes_of(self.journey, self.source.apart)
        with contextlib.suppress(Unreadable):
            self.tables = wait(self.visitor.changes.inventory).tables

    def _show_visits(self) -> None:
        users, session = self.visitor.users, self.playing.player.setup
        self.trial.perform(lambda x: x.client.share_setup(session.cookies, session.values))
        self.scripts = users.scripts if self.source.visits is None else self.source.visits
        self.trial.phase("making each visit")
        self.subject.wait(lambda: self.playing.visits(self.scripts))

    def prepare_controls(self, writes: Sequence[Shown]) -> None:
        """Get ready for the step ``Control`` on these writes."""
        self.controls = Controls(self.runner.origin, writes, self.hints, has_workers=bool(self.workers))

    def take_stock(self, *, begins_a_journal: bool = False) -> Inventory:
        """See ``TakeStock``."""
        self.subject.wait(self.visitor.find_stores)
        changes = self.visitor.changes
        inventory = self.subject.wait(changes.inventory)
        journal, changes.journal = changes.journal, [] if begins_a_journal else None
        return inventory._replace(journal=journal or ())

    # -- steps --------------------------------------------------------------------------------------------

    def perform(self, step: Step[T]) -> T:
        began = time.monotonic()
        try:
            return super().perform(step)
        finally:
            if isinstance(step, steps.Restart | version_steps.Deploy | version_steps.RunTask):
                self.starting += time.monotonic() - began

    def _result_of(self, step: Step[Any]) -> object:
        perform, wait = self.trial.perform, self.subject.wait
        match step:
            case Control(write, may_restart=False):
                self.trial.phase(f"sending {write.name} again")
                return perform(lambda x: self.controls.is_steady(x, write))
            case Control(write):
                self.trial.phase(f"sending {write.name} again after a restart")
                return perform(lambda x: self.controls.with_more_effort(x, write))
            case steps.Send():
                self.trial.phase(f"{self.doing}: {step.step.name}")
                return perform(lambda x: self.stage.send(x, step))
            case steps.Fetch():
                return wait(lambda: self.stage.fetch(step))
            case steps.Listen():
                self.trial.phase(f"{self.doing}: listening to {step.stream.name}")
                return perform(lambda x: listen(x, self.stage, step))
            case steps.Restart():
                return perform(lambda x: self.stage.restart(x, step))
            case steps.Restore(state):
                return perform(lambda x: self.stage.restore(x, state))
            case steps.RestoreFolder(state, folder):
                return wait(lambda: self.visitor.changes.rewind_folder(state.stores, folder))
            case steps.Advance():
                self.trial.phase(f"{self.doing}: watching the timers")
                return perform(lambda x: self.stage.clock.advance(x, step))
            case steps.Skew():
                return wait(lambda: self.stage.clock.skew(step))
            case steps.NewFiles():
                times = wait(self.visitor.changes.times_of_files)
                return sorted(path for path in times if times[path] > self._made and not NO_DATA.search(path))
            case steps.OwnFiles():
                return wait(self.stage.instances.files_of_the_first)
            case steps.LeftOver():
                return self.stage.instances.left_over
            case steps.Cross(run, writes):
                return self._cross(run, writes)
            case steps.SendSecondTo(instance):
                cast("Crossing", self.runner.origin).second = instance
                return None
            case steps.StartAnew(calls):
                return start_together(self.trial.question, calls)
            case steps.Attach(component):
                self.waits.is_suspended = True
                return wait(lambda: self._components.enter_async_context(component(self.visitor.stores)))
            case steps.Detach():
                self.rest()
                return None
            case steps.Operate(action):
                return wait(action)
            case failures.Endure():
                self.trial.phase(f"{self.doing}: a failure under load")
                return wait(lambda: failures.Failures(self.stage).endure(step))
            case failures.WorksAfterRestart():
                return wait(lambda: failures.Failures(self.stage).works_after_restart(step))
            case version_steps.Mark():
                return perform(lambda _: self.origin.state())
            case version_steps.TakeStock():
                return self.take_stock(begins_a_journal=step.begins_a_journal)
            case version_steps.Deploy():
                return perform(lambda x: self.versions.deploy(x, step))
            case version_steps.RunTask():
                self.trial.phase(f"{self.doing}: {step.task}")
                return perform(lambda x: self.versions.run_task(x, step))
            case version_steps.Relieve():
                return perform(lambda x: self.versions.relieve(x, step))
            case version_steps.ReadLogs():
                return wait(self.versions.read_logs)
            case version_steps.Locate():
                return perform(lambda x: self.versions.locate(x, step))
        return super()._result_of(step)

    @property
    def versions(self) -> VersionStage:
        """The stage of a copy that tries an upgrade."""
        assert isinstance(self.stage, VersionStage)
        return self.stage

    def _cross(self, run: steps.Run, writes: Sequence[Shown]) -> VisitRunner:
        for step, outcome in run.items():
            step.before = outcome.before
        self.use(VisitRunner(self.trial, Crossing(self.watcher, self.stage.instances)))
        self.prepare_controls(writes)
        return self.runner

    def rest(self) -> None:
        self.subject.wait(self._components.aclose)
        self.waits.is_suspended = False


async def _awaiting(work: Awaitable[None]) -> None:
    await work
