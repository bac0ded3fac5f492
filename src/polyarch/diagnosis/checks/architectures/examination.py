"""Shows a journey to one copy of a system, and then gives each architecture its turn."""

from __future__ import annotations

import contextlib
import copy
import dataclasses
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import Any, cast

from msgspec.structs import replace

from polyarch.diagnosis.checks.architectures import plays, timers
from polyarch.diagnosis.checks.architectures.crossing import race_across
from polyarch.diagnosis.checks.architectures.findings import some
from polyarch.diagnosis.checks.architectures.local_state import Cause
from polyarch.diagnosis.checks.architectures.move import Move, all_moves
from polyarch.diagnosis.checks.architectures.unchanged import Unchanged
from polyarch.diagnosis.checks.architectures.verdicts import OBSTACLES, Verdict, follow
from polyarch.diagnosis.checks.writes.examination import Source, WriteExamination, fresh_copy
from polyarch.diagnosis.checks.writes.kinds import races
from polyarch.diagnosis.engine.driver import Loop
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.baseline_of_rows import beside
from polyarch.diagnosis.findings.record import Diagnosis, Finding
from polyarch.diagnosis.lab.instances import steps
from polyarch.diagnosis.lab.instances.beginnings import beginning_of, calls_at_start, start_together
from polyarch.diagnosis.lab.instances.stage import MoveStage
from polyarch.diagnosis.lab.journeys.locating import with_hooks, with_lines
from polyarch.diagnosis.lab.journeys.selection import changes_the_schema
from polyarch.diagnosis.lab.journeys.shown import Reset, Shown
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.diagnosis.lab.runner.learning import IDLE
from polyarch.diagnosis.lab.runner.visits import QUIET
from polyarch.diagnosis.lab.steps import Step
from polyarch.diagnosis.oracle.call_records import Calls
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.settings.resolve import one_line
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.spares import mounts_of, programs_in
from polyarch.own_systems.system import OwnSystem, as_started

ALL = "all"


@contextlib.contextmanager
def shown_copy(question: Question, source: Source, scope: Scope) -> Iterator[MoveExamination]:
    """A copy that has seen the journey, and is fit for the architectures of ``scope.moves``."""
    moves = [move for move in all_moves().values() if {move.name, ALL} & {*scope.moves}]
    system = copy.copy(cast("OwnSystem", question.architecture))
    if any(move.needs_spares for move in moves):
        programs = programs_in(system.description, system.front_service)
        system.doubled = tuple(name for name in programs if name in (scope.parts or programs))
    system.gets_a_standby = any(move.needs_a_standby for move in moves)
    with one_line():
        _ = system.description  # a mistake under read_replica
    question = with_hooks(dataclasses.replace(question, architecture=system))
    with fresh_copy(question, source, dataclasses.replace(scope, baseline=None)) as shown:
        examination = MoveExamination(shown, moves)
        examination.show()
        yield examination


def examine_moves(question: Question, source: Source, scope: Scope) -> Diagnosis:
    """Try those architectures.  ``Interrupted``: Ctrl-C ended the experiments early."""
    with shown_copy(question, source, scope) as examination:
        try:
            if examination.learn():
                examination.try_each()
            found = examination.with_lines(examination.record())
        except Interrupted:
            raise
        except KeyboardInterrupt:
            examination.trial.stopped = True
            raise Interrupted(replace(examination.record(), interrupted=True)) from None
    return beside(found, scope.baseline) if scope.baseline else found


class MoveExamination:
    """One copy of a system, with the verdicts so far."""

    known: Unchanged

    def __init__(self, shown: WriteExamination, moves: Sequence[Move]) -> None:
        self.shown, self.trial, self.subject, self.visitor = shown, shown.trial, shown.subject, shown.visitor
        self.stage, self.verdicts = MoveStage(shown.visits), [Verdict(move) for move in moves]
        self._reached: dict[str, Verdict] = {}
        self.remarks: list[str] = []
        self._components = contextlib.AsyncExitStack()
        self._calls_at_start = 0
        self.doing = "the unchanged system"

    def show(self, prepared: Callable[[], Awaitable[None]] | None = None) -> list[str]:
        """Let the journey happen on the first instances.  ``prepared`` is called after the setup.  Returns
        the gaps that all verdicts have."""
        shown, wait, stores, instances = (
            self.shown,
            self.subject.wait,
            self.visitor.stores,
            self.stage.instances,
        )
        self._calls_at_start = wait(lambda: calls_at_start(self.subject))
        beginning = wait(lambda: beginning_of(stores)) if self._calls_at_start else None

        async def after_the_setup() -> None:
            nonlocal beginning
            await instances.note_files()
            if prepared:
                await prepared()
            if beginning:  # a table that shrinks by itself is a queue, whose length depends on the moment
                now = (await beginning_of(stores)).rows
                beginning = steps.Beginning(
                    {table: n for table, n in beginning.rows.items() if now.get(table, 0) >= n}
                )

        shown.watcher.watches_images = True
        shown.show(after_the_setup)
        journey, context = shown.journey.shown, self.visitor.context
        installed = max((step.at + 1 for step in journey if _is_an_installer(step)), default=0)
        if installed:
            wait(instances.note_files)
            installer = journey[installed - 1].name
            self.remarks.append(f"{installer} changes the schema, so experiments begin after it")
        end = self.trial.perform(lambda _: shown.visits.state())
        # An installer may go on after its answer, while the browser waits for the first form.
        settled = [step for step in journey[installed:] if not (installed and step.is_read)]
        # The journey can hide late work: in SQLite, or within the next request.  Instances depend on it.
        is_lively = (
            instances.doubled or shown.hints or shown.has_workers or context.idle or context.background
        )
        self.known = Unchanged(
            context=context,
            start=next((step.before for step in settled), end),
            end=end,
            steps=[step for step in journey[installed:] if step.response.status and not step.is_unsafe],
            wait=max([IDLE, *(pause + QUIET for *_, pause in context.pauses)]) if is_lively else 0.0,
            programs=instances.doubled,
            servers=[name for name in instances.doubled if name not in shown.workers],
            mounts=wait(self._mounts),
            beginning=beginning,
            databases=sorted(set().union(*self.visitor.changes.volumes.databases.values())),
        )
        gaps = [*self._left_out(installed)]
        for verdict in self.verdicts:
            verdict.gaps += gaps
        return gaps

    async def _mounts(self) -> dict[str, bool]:
        found: dict[str, bool] = {}
        for name in self.stage.instances.doubled:
            service = await as_started(self.subject.sandbox, self.subject.services[name])
            found |= mounts_of(service, self.subject.description.root)
        return found

    def _left_out(self, installed: int) -> Iterator[str]:
        """Why the steps that are repeated do not stand for the whole journey."""
        shown, repeated = self.shown, {step.name for step in self.known.steps}
        for step in shown.journey.shown:
            if step.is_unsafe:
                yield f"no request is sent again, because {step.untested}. {step.cure}".rstrip(".")
        lacking = [
            write for write in shown.results.writes if write.name not in repeated and not write.is_unsafe
        ]
        if lacking := [write for write in lacking if not write.is_read and not _is_an_installer(write)]:
            yield f"{some(write.name for write in lacking)} cannot be sent again"
        yield from (f"{name}: {why}" for name, why in shown.playing.problems().items())
        if shown.watcher.unwatched:
            yield "the journey is too long to be watched whole"
        if shown.results.is_guessed:
            yield "the requests are guessed; show your own with --browse or --tests"
        if not any(step.seen.answers[0].accepted for step in self.known.steps):
            yield "no step of the journey has succeeded and can be repeated"

    def learn(self) -> bool:
        """Make the undisturbed runs, which all architectures share.  Returns whether that was possible."""
        known = self.known
        if not known.steps:
            return False
        try:
            if known.programs:
                known.idle = cast("Observation", self.perform(steps.WatchIdle(timers.WINDOW)))
            follow(plays.learn(known), self.perform)
        except OBSTACLES as why:
            for verdict in self.verdicts:
                verdict.gaps.append(f"the journey cannot be repeated: {why}")
            return False
        for step in known.steps:
            step.learn([sample.seen for sample in known.samples(step)])
        return True

    def try_each(self) -> None:
        """Reach the verdicts."""
        for verdict in self.verdicts:
            self._try(verdict)
            for finding in verdict.findings:
                self.shown.source.announce(finding)

    def _try(self, verdict: Verdict) -> None:
        began, self.doing = time.monotonic(), f"as {verdict.move.name}"
        if verdict.move.needs_spares and not self.known.programs:
            verdict.because, verdict.is_untried = "no service is a program of your own", True
            return
        verdict.reach(self.known, self.perform)
        self.subject.wait(self._components.aclose)
        self._reached[verdict.move.name] = verdict
        if (included := verdict.move.includes) and not verdict.is_untried:
            if included not in self._reached:
                self._try(Verdict(all_moves()[included]))
            verdict.inherit(self._reached[included])
        verdict.seconds = time.monotonic() - began
        if verdict.move.needs_spares:
            if left := self.stage.instances.left_over:
                verdict.gaps.append(f"{left[0]} could not be removed for a new instance")
            own = (name for name in self.subject.parts if not self.subject.services[name].what)
            if single := [name for name in own if name not in self.known.programs]:
                verdict.remarks.append(steps.Remark(f"These kept their one instance: {some(single)}."))

    def perform(self, step: Step[Any]) -> object:
        self.check_the_time()
        stage, perform, wait = self.stage, self.trial.perform, self.subject.wait
        match step:
            case steps.Send():
                self.trial.phase(f"{self.doing}: {step.step.name}")
                return perform(lambda x: stage.send(x, step))
            case steps.Restart():
                return perform(lambda x: stage.restart(x, step))
            case steps.Restore(state):
                return perform(lambda x: stage.origin.rewind(x, state))
            case steps.RestoreFolder(state, folder):
                return wait(lambda: self.visitor.changes.rewind_folder(state.stores, folder))
            case steps.WatchIdle():
                self.trial.phase(f"{self.doing}: watching the timers")
                return perform(lambda x: stage.watch_idle(x, step))
            case steps.OwnFiles():
                return wait(stage.instances.files_of_the_first)
            case steps.RaceAcross(run, writes):
                crossed = race_across(self.shown, stage.instances, run, writes)
                if not crossed.findings:
                    self.check_the_time()
                return crossed
            case steps.StartAnew():
                return start_together(self.trial.question, self._calls_at_start)
            case steps.Attach(component):
                return wait(lambda: self._components.enter_async_context(component(self.visitor.stores)))
            case steps.Detach():
                return wait(self._components.aclose)
            case steps.Operate(action):
                return wait(action)
        raise TypeError(f"{step} is not a step of an architecture")

    def check_the_time(self) -> None:
        """``Unreadable`` if no further step may begin."""
        if not self.shown.can_go_on:
            raise Unreadable(self.visitor.stopped.stranded or "the time limit was reached")

    def record(self) -> Diagnosis:
        """The record, without targets."""
        rows, results = tuple(verdict.record for verdict in self.verdicts), self.shown.results
        may_skip = ALL in self.shown.scope.moves and any(row.works != "untried" for row in rows)
        open_rows = (
            row for row in rows if row.works == "unknown" or (row.works == "untried" and not may_skip)
        )
        findings = [finding for verdict in self.verdicts for finding in verdict.findings]
        return replace(
            results.record(), moves=rows, remarks=tuple(self.remarks),
            compared=tuple(dict.fromkeys(step.name for step in self.known.compared if self.known.runs)),
            findings=tuple(sorted(findings, key=lambda finding: finding.severity != "error")),
            calls=Calls(seconds=round(time.monotonic() - results.began, 1)),
            undecided=tuple(f"{row.name}: {row.because}" for row in open_rows),
        )  # fmt: skip

    def with_lines(self, found: Diagnosis) -> Diagnosis:
        """The lines are sought in the unchanged system."""
        names = {moment.call.request for finding in found.findings or () for moment in finding.story}
        wanted = [step for step in self.known.steps if step.name in names]
        if not wanted:
            return found
        try:
            run = follow(
                plays.play(self.known, [*plays.before(self.known, wanted[-1]), wanted[-1]]), self.perform
            )
        except OBSTACLES:
            return found
        for step, outcome in run.items():
            step.before = outcome.before
        shown = self.shown
        loop = Loop(shown.runner_for(shown.visits, [*run]), shown.invariants, shown.scope, [races.KIND])
        loop.learn()
        found = with_lines(found, [loop])
        lacking = tuple(finding for finding in found.findings or () if not finding.locations)
        for step in run:  # a program that remembers an answer makes its call only after a restart
            step.reset = Reset.RESTART
        remembered = tuple(finding for finding in lacking if finding.cause == Cause.STALE)
        again = dict(zip(remembered, with_lines(replace(found, findings=remembered), [loop]).findings or ()))
        findings = (again.get(finding, finding) for finding in found.findings or ())
        return replace(found, findings=tuple(map(_without_a_bare_call, findings)))


def _without_a_bare_call(finding: Finding) -> Finding:
    """A single call says nothing without its line."""
    return finding if finding.locations or finding.story[1:] else replace(finding, story=())


def _is_an_installer(step: Shown) -> bool:
    """A page may say ``CREATE TABLE IF NOT EXISTS`` each time."""
    alike = (other for other in step.journey.shown if other.is_read)
    return not step.is_read and changes_the_schema(step) and not any(map(changes_the_schema, alike))
