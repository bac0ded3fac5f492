"""The steps by which the writes of a journey are tested, on one copy of the system."""

from __future__ import annotations

import contextlib
import copy
import dataclasses
import functools
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterator, Sequence
from typing import Any, cast

from msgspec.structs import replace

from polyarch.core.control import Experimenter
from polyarch.diagnosis.checks.writes.results import Results
from polyarch.diagnosis.engine.driver import Loop
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.engine.second_copy import (
    Ended,
    FirstCopy,
    Offer,
    Ready,
    SecondCopy,
    Taken,
    conduct,
    is_for_the_second,
    second_copy,
)
from polyarch.diagnosis.engine.series import Experiment, in_turns
from polyarch.diagnosis.findings.record import Diagnosis, Finding
from polyarch.diagnosis.lab.invariants import Invariants
from polyarch.diagnosis.lab.journeys.background import Background
from polyarch.diagnosis.lab.journeys.controls import Controls
from polyarch.diagnosis.lab.journeys.locating import with_hooks, with_lines
from polyarch.diagnosis.lab.journeys.mirror import Relayed, mirror, remember_secrets
from polyarch.diagnosis.lab.journeys.playing import Playing
from polyarch.diagnosis.lab.journeys.rewinding import Rewound
from polyarch.diagnosis.lab.journeys.safety import lift_the_seal, protect_real_data
from polyarch.diagnosis.lab.journeys.selection import work_of, writes_of
from polyarch.diagnosis.lab.journeys.shown import Reset, Shown, State
from polyarch.diagnosis.lab.journeys.watching import Watcher
from polyarch.diagnosis.lab.load.first_requests import FirstRequests
from polyarch.diagnosis.lab.load.guessing import way_out
from polyarch.diagnosis.lab.load.users import Scripted
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.diagnosis.lab.runner.learning import Learner, Request, Route, names_a_write
from polyarch.diagnosis.lab.runner.origins import Fresh
from polyarch.diagnosis.lab.runner.perform import VisitRunner
from polyarch.diagnosis.lab.runner.visits import Visitor
from polyarch.diagnosis.lab.stores import Stores
from polyarch.diagnosis.lab.subject import Subject
from polyarch.diagnosis.oracle.usual.topology import configured_alike
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial
from polyarch.experiment.workers.pool import can_fork, cores
from polyarch.own_systems.invariants import invariants_in
from polyarch.own_systems.system import OwnSystem
from polyarch.own_systems.workload.job import Requests
from polyarch.own_systems.workload.visits import Script

_BEFORE_RESTARTS = 0.2
"""The share of the time limit after which the writes that need restarts get their turn.  They are slower."""


@dataclasses.dataclass(frozen=True, kw_only=True)
class Source:
    """Where the requests come from, after the setup.  The first that is given counts."""

    people: Callable[[Watcher], Awaitable[None]] | None = None
    """Lets them use the system, and returns when they have finished."""
    journey: Script | None = None
    visits: Sequence[Script] | None = None
    """None: those of the settings, or else guessed ones."""
    lifts_the_seal: bool = False
    """Whether the hosts under ``outside`` can be reached while the people use the system."""
    announce: Callable[[Finding], None] = lambda _: None


def examine_writes(question: Question, source: Source, scope: Scope) -> Diagnosis:
    """``Interrupted``: Ctrl-C ended the experiments early."""
    question = with_hooks(question)
    with _second_copy(question, source, scope) as second, fresh_copy(question, source, scope) as examination:
        examination.share_with(second)
        examination.show()
        try:
            examination.test()
        except KeyboardInterrupt:
            examination.trial.stopped = True
            second.stop()
            examination.take_over()
            raise Interrupted(replace(examination.results.record(), interrupted=True)) from None
        results = examination.results
        return with_lines(results.record(), results.loops)


def _second_copy(
    question: Question, source: Source, scope: Scope
) -> contextlib.AbstractContextManager[SecondCopy]:
    """Only the first breach of an invariant counts, so a system that has some keeps all in order."""
    description = cast("OwnSystem", question.architecture).description
    has_invariants = invariants_in(description)
    is_divisible = scope.races and scope.ways_at_calls and not (scope.call or scope.pair or has_invariants)
    is_possible = question.runtime == "local" and can_fork() and (scope.copies or cores()) > 1
    if description.outside or not (is_divisible and is_possible and (source.people or source.journey)):
        return contextlib.nullcontext(SecondCopy())
    work = functools.partial(_break_calls_for, question, source, scope)
    return second_copy(work, is_asked_for=scope.copies is not None)


def _break_calls_for(question: Question, source: Source, scope: Scope, first: FirstCopy) -> None:
    """The work of the second copy.  The first finds all lines, since each stack helps to read the others."""
    assert first.ready is not None
    system = cast("OwnSystem", question.architecture).with_values(logs=f"{first.ready.logs}/copy-2")
    question = dataclasses.replace(question, architecture=system, progress=lambda *_: None)
    people = functools.partial(mirror, steps=first.steps()) if source.people else None
    source = dataclasses.replace(source, people=people, announce=first.tell)
    with fresh_copy(question, source, dataclasses.replace(scope, races=False, is_a_share=True)) as second:
        try:
            second.show()
        except BaseException:
            remember_secrets(second.watcher)
            raise
        try:
            second.test_for(first)
        except KeyboardInterrupt:
            second.trial.stopped = True
        first.tell(second.results.outcome())


@contextlib.contextmanager
def fresh_copy(question: Question, source: Source, scope: Scope) -> Iterator[WriteExamination]:
    """A system that has got no request yet."""
    job = Requests(**question.job.values)
    job.leaves_the_setup = True
    system = copy.copy(cast("OwnSystem", question.architecture))
    system.skips_syncs = True
    system.may_lack_a_front = bool(source.people or source.journey)
    with contextlib.closing(Trial(dataclasses.replace(question, job=job, architecture=system))) as trial:
        examination = WriteExamination(trial, source, dataclasses.replace(scope, rewinds=True))
        try:
            yield examination
        finally:
            examination.subject.wait(examination.watcher.close)


class _Known(Learner):
    """Writes that their controls have taught already."""

    def __init__(self, route: Route, writes: Sequence[Request], readers: Sequence[Request]) -> None:
        super().__init__(route.visitor, has_workers=False)
        self.routes, self._writes_shown, self._readers = [route], [*writes], [*readers]

    @property
    def requests(self) -> list[Request]:
        return self._writes_shown

    @property
    def readers(self) -> list[Request]:
        return self._readers


class WriteExamination:
    """One copy of a system, to which a journey is shown."""

    def __init__(self, trial: Trial, source: Source, scope: Scope) -> None:
        self.trial, self.source, self.scope, self.subject = trial, source, scope, Subject(trial)
        stores, seed = Stores(self.subject), trial.question.seed
        self.visitor = Visitor(stores, Scripted(trial), seed, configured_alike(self.subject))
        self.watcher = trial.perform(self._watcher)
        self.journey, self.visits = self.watcher.journey, Rewound(self.watcher)
        self.playing = Playing(self.watcher, seed, trial.phase)
        self.invariants = Invariants(trial, stores, scope.repeat)
        self.results = Results(trial, self.playing, self.invariants, scope)
        self.scripts: Sequence[Script] = ()
        self.hints: list[Shown] = []
        """The requests after whose answers something was written."""
        programs = self.subject.programs
        self.workers = [name for name in self.subject.parts if not programs[f"{name}-0"].started.ports]
        self.has_workers = bool(self.workers)
        self.second = SecondCopy()
        self._lent: list[Experiment] = []
        """Those that the second copy has taken."""

    async def _watcher(self, x: Experimenter) -> Watcher:
        return Watcher(self.visitor, x)

    def share_with(self, second: SecondCopy) -> None:
        """Copies must not meet, so a system that reaches anything outside its run stays alone."""
        if not way_out(self.subject.sandbox):
            self.second, second.announce = second, self.source.announce
            own = [name for name in self.subject.parts if not self.subject.services[name].what]
            second.tell(Ready(self.subject.sandbox.description.logs, has_several_programs=len(own) > 1))
            self.watcher.after_relaying = lambda shown: second.tell(
                Relayed(shown.service, shown.person, shown.sent, shown.response, shown.began, shown.renewed)
            )

    # -- the journey --------------------------------------------------------------------------------------

    def show(self, after_the_setup: Callable[[], Coroutine[Any, Any, None]] | None = None) -> None:
        """Let the setup and the journey happen, and find their writes."""
        source, playing, wait, setup = self.source, self.playing, self.subject.wait, self.subject.job.setup
        wait(self.visitor.find_stores)
        wait(lambda: self.watcher.until_migrated(self.trial.phase))
        wait(lambda: playing.setup(setup.for_a_journey() if source.people or source.journey else setup))
        if after_the_setup:
            wait(after_the_setup)
        if people := source.people:
            if source.lifts_the_seal:
                wait(lambda: lift_the_seal(self.subject, self.trial.phase))
            wait(lambda: _awaiting(people(self.watcher)))
        elif journey := source.journey:
            wait(lambda: playing.journey(journey))
        else:
            self._show_visits()
        self.results.began = time.monotonic()
        self.second.tell(Ended(self.results.began))
        self.trial.phase("watching the idle system")
        background = Background(self.watcher, self.workers)
        wait(background.watch_the_end)
        wait(lambda: protect_real_data(self.journey))
        self.hints = self.trial.perform(background.learn)
        self.results.writes = [one for one in writes_of(self.journey) if self.scope.takes(one)]

    def _show_visits(self) -> None:
        job, users, session = self.subject.job, self.visitor.users, self.playing.player.setup
        self.trial.perform(lambda x: x.client.share_setup(session.cookies, session.values))
        if self.source.visits is None and job.is_guessed:
            self.subject.wait(self.watcher.finish)
            first, given = FirstRequests(self.trial, users), job.setup
            first.allow_writes(None)
            first.find(users)
            self.results.remarks += [one for one in first.remarks if "exit code" not in one]
            self.results.is_guessed = True
            if job.setup is not given:
                session.cookies, session.values = self.trial.perform(lambda x: x.client.share_setup({}, {}))
        self.scripts = users.scripts if self.source.visits is None else self.source.visits
        self.trial.phase("making each visit")
        self.subject.wait(lambda: self.playing.visits(self.scripts))

    # -- its writes ---------------------------------------------------------------------------------------

    def test(self) -> None:
        """Those that need restarts come late, because a restart may end the sessions of the others."""
        trial, visits, results = self.trial, self.visits, self.results
        self.invariants.planned()
        self.invariants.is_rewound, visits.keeps_results = True, bool(self.invariants.states)
        end = trial.perform(lambda _: visits.state())
        controls, steady, stubborn = self._controlled()
        readers = [one for one in self.journey.shown if one.is_read and self.scope.takes(one)]
        slow = [one for one in stubborn if one.works and not self._may_be_visited(one.script)]
        waiting = self._rewound(steady, readers)
        self._lend_faults(steady, waiting)
        self._perform(waiting, _BEFORE_RESTARTS if slow else 1.0)
        restarted = []
        for write in slow:
            if self.can_go_on:
                trial.phase(f"sending {write.name} again after a restart")
                trial.perform(lambda x, write=write: controls.with_more_effort(x, write))  # type: ignore[misc]
                if write.reset == Reset.RESTART:
                    restarted.append(write)
                else:  # the next restart would end the sessions that a replay has made for it
                    self._perform(self._rewound([write], ()))
        if restarted:
            self._perform(self._rewound(restarted, ()))
        self._perform(waiting)
        self.second.wait()
        self.take_over()
        self._perform(self._lent)
        tested = results.tested_requests()
        self._visit_anew([one for one in self.scripts if self._is_left(one, tested)], end)

    def _controlled(self) -> tuple[Controls, list[Shown], list[Shown]]:
        """Also returns the writes for which rewinding is enough, and the others."""
        trial, visits, results = self.trial, self.visits, self.results
        controls = Controls(visits, works_later=self.has_workers, can_go_on=lambda: self.can_go_on)
        trial.phase("sending each write again")
        writes = [one for one in results.writes if not self._needs_new_visits(one.script)]
        stubborn = trial.perform(lambda x: controls.rewound(x, writes, self.hints))
        for one in [one for one in writes if one.works and one.is_read and one not in stubborn]:
            if not work_of(one):  # that was the late work of another
                writes.remove(one)
                results.writes.remove(one)
        visits.may_restart = True
        return controls, [write for write in writes if write not in stubborn], stubborn

    def _lend_faults(self, writes: Sequence[Shown], waiting: list[Experiment]) -> None:
        """Perform the other experiments until the second copy has decided which faults it takes."""
        second, until = self.second, self.results.began + _BEFORE_RESTARTS * self.scope.seconds
        second.tell(Offer({write.name: conduct(write) for write in writes if write.works}))
        offered = [experiment for experiment in waiting if is_for_the_second(experiment, self.scope)]
        for experiment in [experiment for experiment in waiting if experiment not in offered]:
            if not (second.may_help and self.can_go_on) or second.taken or time.monotonic() > until:
                break
            experiment.run()
            waiting.remove(experiment)
        taken = second.close_the_offer()
        self._lent = [fault for fault in offered if fault.request in taken]
        waiting[:] = [experiment for experiment in waiting if experiment not in self._lent]

    def take_over(self) -> None:
        """Let the results of the second copy stand for its experiments, if they have arrived."""
        if (outcome := self.second.outcome) and self._lent:
            self.results.of_the_second = outcome
            for experiment in self._lent:
                self.results.loops[0].hand_over(experiment)
            self._lent = [experiment for experiment in self._lent if not experiment.call]  # now needless

    def test_for(self, first: FirstCopy) -> None:
        """As the second copy: break the calls of the writes that do here what they do there."""
        _, steady, _ = self._controlled()
        offered = first.offer().writes
        assert first.ended is not None
        self.results.began = first.ended.at
        writes = [write for write in steady if write.works and offered.get(write.name) == conduct(write)]
        self.results.writes = writes
        first.tell(Taken(frozenset(write.name for write in writes)))
        waiting = self._rewound(writes, ())
        for kept in [one for one in waiting if one.call and not is_for_the_second(one, self.scope)]:
            self.results.loops[0].hand_over(kept)
            waiting.remove(kept)
        self._perform(waiting)

    def _may_be_visited(self, script: Script | None) -> bool:
        return script is not None and self.source.visits is None

    def _needs_new_visits(self, script: Script | None) -> bool:
        """Other random values may lead to other writes."""
        return script is not None and self._may_be_visited(script) and Route(self.visitor, script).varies

    def _is_left(self, script: Script, tested: Sequence[Request]) -> bool:
        own = [one for one in self.results.writes if one.script is script]
        is_unseen = not own and names_a_write(script)
        return self._may_be_visited(script) and (is_unseen or any(one not in tested for one in own))

    def _rewound(self, writes: Sequence[Shown], readers: Sequence[Shown]) -> list[Experiment]:
        return self._planned(self.runner_for(self.visits, writes, readers), lambda _: True)

    def runner_for(
        self, origin: Rewound, writes: Sequence[Shown], readers: Sequence[Shown] = ()
    ) -> VisitRunner:
        """One that knows these steps already."""
        return VisitRunner(
            self.trial, origin, _Known(self.journey, [one for one in writes if one.works], readers)
        )

    def _visit_anew(self, scripts: Sequence[Script], end: State) -> None:
        """A written visit can also be repeated without rewinding, since each has values of its own."""
        if not scripts or not self.can_go_on:
            return
        if any(one.works for one in self.results.writes):
            with contextlib.suppress(Unreadable):
                self.trial.perform(lambda x: self.visits.rewind(x, end))
        self.invariants.is_rewound = False
        learner = Learner(self.visitor, has_workers=self.has_workers)
        learner.audited = self.subject.job.is_audited
        tested = {one.name for one in self.results.tested_requests()}
        runner = VisitRunner(self.trial, Fresh(self.visitor), learner, scripts)
        self._perform(self._planned(runner, lambda one: one.name not in tested and self.scope.takes(one)))

    def _planned(self, runner: VisitRunner, takes: Callable[[Request], bool]) -> list[Experiment]:
        runner.announce = self.source.announce
        loop = Loop(runner, self.invariants, dataclasses.replace(self.scope, takes=takes))
        loop.deadline = self.results.began + self.scope.seconds
        waiting = in_turns(loop.planned())
        self.results.loops.append(loop)
        return waiting

    def _perform(self, waiting: list[Experiment], share: float = 1.0) -> None:
        """``share``: that of the time limit after which the rest is left waiting."""
        while (
            waiting and self.can_go_on and time.monotonic() < self.results.began + share * self.scope.seconds
        ):
            waiting[0].run()
            del waiting[0]
            self.second.listen()

    @property
    def can_go_on(self) -> bool:
        return (
            time.monotonic() < self.results.began + self.scope.seconds and not self.visitor.stopped.stranded
        )


async def _awaiting(work: Awaitable[None]) -> None:
    await work
