"""Shows a journey to one copy of a system, and then gives each architecture its turn."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Sequence
from copy import copy as shallow_copy
from pathlib import Path
from typing import TypeVar, cast

from msgspec.structs import replace

from polyarch.diagnosis.checks.architectures import plays, rows
from polyarch.diagnosis.checks.architectures.findings import some
from polyarch.diagnosis.checks.architectures.local_state import Cause
from polyarch.diagnosis.checks.architectures.move import Move, all_moves
from polyarch.diagnosis.checks.architectures.unchanged import Unchanged
from polyarch.diagnosis.checks.journey_record import record_of_the_journey
from polyarch.diagnosis.copy import scenario as steps
from polyarch.diagnosis.copy.copy import Copy, Source, fresh_copy
from polyarch.diagnosis.copy.journey import Rung, Shown, changes_the_schema
from polyarch.diagnosis.copy.scenario import Step
from polyarch.diagnosis.engine.copies import Share, Topic
from polyarch.diagnosis.engine.journey_copies import copies_for, deadline_of, lead
from polyarch.diagnosis.engine.queue import Engine
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.engine.steps import OBSTACLES
from polyarch.diagnosis.findings.baseline_of_rows import beside
from polyarch.diagnosis.findings.located import with_lines
from polyarch.diagnosis.findings.record import Diagnosis, Finding
from polyarch.diagnosis.oracle.call_records import Calls
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.settings.checks import one_line
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.instruments.clock.itinerary import YEAR
from polyarch.own_systems.sandbox.fenced.shared_network import PROJECT, PortsLaboratory
from polyarch.own_systems.sandbox.local.client import Lab
from polyarch.own_systems.sandbox.spares import mounts_of, programs_in
from polyarch.own_systems.system import OwnSystem, as_started

T = TypeVar("T")
ALL = "all"
_COMPARED = Topic("compared", dict[str, int])


def _chosen(scope: Scope) -> list[Move]:
    return [move for move in all_moves().values() if {move.name, ALL} & {*scope.moves}]


@contextlib.contextmanager
def shown_copy(
    question: Question, source: Source, scope: Scope, share: Share | None = None
) -> Iterator[MoveExamination]:
    """A copy that has seen the journey, and is fit for the architectures of ``scope.moves``."""
    moves, system = _chosen(scope), shallow_copy(cast("OwnSystem", question.architecture))
    if any(move.needs_spares for move in moves):
        programs = programs_in(system.description, system.front_service)
        system.doubled = tuple(name for name in programs if name in (scope.parts or programs))
    system.gets_a_standby = any(move.needs_a_standby for move in moves)
    with one_line():
        _ = system.description  # a mistake under read_replica
    question = dataclasses.replace(question, architecture=system)
    with fresh_copy(question, source, scope.repeat, finds_lines=True) as copy:
        copy.sender.watches_every_write = bool(copy.instances.doubled)
        examination = MoveExamination(copy, dataclasses.replace(scope, baseline=None), moves, share)
        lead(copy, examination.engine.share, mostly_waits=True)
        examination.show()
        yield examination


def examine_moves(question: Question, source: Source, scope: Scope) -> Diagnosis:
    """Try those architectures.  ``Interrupted``: Ctrl-C ended the experiments early."""
    names = {name for move in _chosen(scope) for name in (move.includes, move.name) if name}
    if len(names) == 1:
        scope = dataclasses.replace(scope, copies=1)
    with (
        copies_for(question, source, scope, functools.partial(_help, scope)) as share,
        shown_copy(question, source, scope, share) as examination,
    ):
        try:
            if examination.learn():
                examination.try_each()
            found = examination.with_lines(examination.record())
        except KeyboardInterrupt:
            examination.copy.is_interrupted = True
            examination.engine.interrupt()
            raise Interrupted(replace(examination.record(), interrupted=True)) from None
    return beside(found, scope.baseline) if scope.baseline else found


def _help(scope: Scope, question: Question, source: Source, share: Share) -> None:
    """The work of a further copy.  It takes part only if it repeats all steps that the first copy does."""
    with shown_copy(question, source, scope, share) as examination:
        if not examination.learn():
            return
        wanted = share.awaited(_COMPARED)
        if not Counter(wanted) <= examination.compared:
            return
        with contextlib.suppress(KeyboardInterrupt):
            examination.try_each()
        examination.engine.contribute(None)


class MoveExamination:
    """One copy of a system, with what the unchanged system does there."""

    known: Unchanged

    def __init__(
        self, copy: Copy, scope: Scope, moves: Sequence[Move] = (), share: Share | None = None
    ) -> None:
        self.copy, self.scope, self.moves = copy, scope, moves
        self.subject, self.observer = copy.subject, copy.observer
        self.engine = Engine(share)
        self.engine.announce = self._announce
        self.gaps: list[str] = []
        """Those that all verdicts have."""
        self.remarks: list[str] = []

    def _announce(self, finding: Finding) -> None:
        """An architecture that is only included has no row of its own."""
        for move in self.moves:
            is_inherited = finding.move == move.includes and finding.cause.startswith(move.inherited)
            if finding.move == move.name or (finding.move and is_inherited):
                self.copy.source.announce(replace(finding, move=move.name, fault=move.name))

    def show(self, prepared: Callable[[], Awaitable[None]] | None = None) -> None:
        """Let the journey happen on the first instances.  ``prepared`` is called after the setup."""
        copy, wait, stores, instances = (
            self.copy,
            self.subject.wait,
            self.observer.stores,
            self.copy.instances,
        )
        sources = (service_of(exchange.source) for exchange in wait(self.subject.sandbox.exchanges))
        calls = sum(source in instances.doubled for source in sources)
        beginning = wait(stores.sizes) if calls else {}

        async def after_the_setup() -> None:
            nonlocal beginning
            await instances.note_files()
            if prepared:
                await prepared()
            if beginning:  # a table that shrinks by itself is a queue, whose length depends on the moment
                now = await stores.sizes()
                beginning = {table: rows for table, rows in beginning.items() if now.get(table, 0) >= rows}

        copy.recorder.watches_images = True
        copy.show(after_the_setup)
        self.engine.deadline = deadline_of(copy, self.engine.share, self.scope)
        own = [name for name in self.subject.parts if not self.subject.services[name].what]
        journey, context = copy.journey.shown, self.observer.context
        installed = max((step.at + 1 for step in journey if _is_an_installer(step)), default=0)
        if installed:
            wait(instances.note_files)
            installer = journey[installed - 1].name
            self.remarks.append(f"{installer} changes the schema, so experiments begin after it")
        end = copy.perform(steps.Mark())
        # An installer may go on after its answer, while the browser waits for the first form.
        settled = [step for step in journey[installed:] if not (installed and step.is_read)]
        self.known = Unchanged(
            context=context,
            start=next((step.before for step in settled), end),
            end=end,
            steps=[step for step in journey[installed:] if step.response.status and not step.is_unsafe],
            programs=instances.doubled,
            servers=[name for name in instances.doubled if name not in self.subject.workers],
            mounts=wait(self._mounts),
            is_of_the_project=lambda path: Path(self.subject.description.root, path).exists(),
            single=[name for name in own if name not in instances.doubled],
            beginning=beginning,
            calls_at_start=calls,
            writes=[write for write in copy.writes if self.scope.takes(write)],
            scope=self.scope,
            databases=sorted(set().union(*self.observer.changes.volumes.databases.values())),
        )
        self.gaps += self._left_out(installed)

    async def _mounts(self) -> dict[str, bool]:
        found: dict[str, bool] = {}
        for name in self.copy.instances.doubled:
            service = await as_started(self.subject.sandbox, self.subject.services[name])
            found |= mounts_of(service, self.subject.description.root)
        sandbox = self.subject.sandbox
        if (
            isinstance(sandbox, Lab) and sandbox.mode == PortsLaboratory.mode
        ):  # it names files by their copies
            folders = sorted(
                {path.partition("/")[0] for path in await self.observer.changes.times_of_files()}
            )
            return {folder: folder == PROJECT and any(found.values()) for folder in folders}
        return found

    def _left_out(self, installed: int) -> Iterator[str]:
        """Why the steps that are repeated do not stand for the whole journey."""
        copy, repeated = self.copy, {step.name for step in self.known.steps}
        for step in copy.journey.shown:
            if step.is_unsafe:
                yield f"no request is sent again, because {step.untested}. {step.cure}".rstrip(".")
        lacking = [write for write in copy.writes if write.name not in repeated and not write.is_unsafe]
        if lacking := [write for write in lacking if not write.is_read and not _is_an_installer(write)]:
            yield f"{some(write.name for write in lacking)} cannot be sent again"
        yield from (f"{name}: {why}" for name, why in copy.playing.problems().items())
        if copy.recorder.unwatched:
            yield "the journey is too long to be watched whole"
        if not any(step.seen.answers[0].accepted for step in self.known.steps):
            yield "no step of the journey has succeeded and can be repeated"

    def learn(self) -> bool:
        """Make the undisturbed runs, which all architectures share.  Returns whether that was possible."""
        known = self.known
        if not known.steps:
            return False
        try:
            if known.programs:
                known.idle = self.perform(steps.Advance(is_close=True))
                if not known.idle.is_cut_short:
                    known.weeks = self.perform(steps.Advance(YEAR))
            self.engine.follow(self.copy, plays.learn(known))
        except OBSTACLES as why:
            self.gaps.append(f"the journey cannot be repeated: {why}")
            return False
        for step in known.steps:
            step.learn([sample.seen for sample in known.samples(step)])
        if not self.engine.share.number:
            self.engine.share.say(_COMPARED, self.compared)
        return True

    @property
    def compared(self) -> Counter[str]:
        """By name, the number of steps that can be judged."""
        return Counter(step.name for step in self.known.compared)

    def try_each(self) -> None:
        """Reach the verdicts.  Further copies begin with the slowest architectures, which evens the load."""
        engine, share, planned = self.engine, self.engine.share, rows.experiments_for(self.moves, self.known)
        if share.number:
            planned = [dataclasses.replace(move, turn=(-move.turn[0],)) for move in planned]
        engine.plan(planned)
        if share.fixed:
            share.until_all_are_ready(lambda: self.copy.wait("waiting for the other copies"), engine.deadline)
        engine.run(self.copy)

    def perform(self, step: Step[T]) -> T:
        """Take a step that decides nothing."""
        return self.engine.follow(self.copy, iter(step))

    def record(self) -> Diagnosis:
        """The record, without targets."""
        ledger, copy = self.engine.ledger, self.copy
        why = copy.obstacle or self.engine.why_unfinished(is_interrupted=False)
        untried = {experiment.key for experiment in self.engine.untried}
        table = tuple(
            rows.row_of(move, ledger, [*self.gaps, why] if move.name in untried else self.gaps)
            for move in self.moves
        )
        may_skip = ALL in self.scope.moves and any(row.works != "untried" for row in table)
        open_rows = (
            row for row in table if row.works == "unknown" or (row.works == "untried" and not may_skip)
        )
        findings = [finding for move in self.moves for finding in rows.findings_of(move, ledger)]
        return replace(
            self.bare_record(),
            moves=table,
            compared=tuple(self.compared) if self.known.runs else (),
            findings=tuple(sorted(findings, key=lambda finding: finding.severity != "error")),
            calls=Calls(seconds=round(time.monotonic() - copy.ended, 1)),
            copies=1 + len(self.engine.share.contributions),
            undecided=tuple(f"{row.name}: {row.because}" for row in open_rows),
        )

    def bare_record(self) -> Diagnosis:
        """That of the journey alone."""
        named = [*(write.name for write in self.copy.writes), *self.copy.playing.problems()]
        return replace(record_of_the_journey(self.copy, self.scope, named), remarks=tuple(self.remarks))

    def with_lines(self, found: Diagnosis) -> Diagnosis:
        """The lines are sought in the unchanged system."""
        names = {moment.call.request for finding in found.findings or () for moment in finding.story}
        wanted = [step for step in self.known.steps if step.name in names]
        if not wanted:
            return found
        copy, steps = self.copy, [*plays.before(self.known, wanted[-1]), wanted[-1]]
        try:
            run = self.engine.follow(copy, plays.play(self.known, steps))
        except OBSTACLES:
            return found
        for step, outcome in run.items():
            step.before = outcome.before
        found = with_lines(found, copy.find_lines(found.findings or (), [*run], self.engine.deadline))
        lacking = tuple(finding for finding in found.findings or () if not finding.locations)
        for step in run:  # a program that remembers an answer makes its call only after a restart
            step.rung = Rung.RESTART
        remembered = tuple(finding for finding in lacking if finding.cause == Cause.STALE)
        traced = copy.find_lines(remembered, [*run], self.engine.deadline)
        again = dict(zip(remembered, with_lines(replace(found, findings=remembered), traced).findings or ()))
        findings = (again.get(finding, finding) for finding in found.findings or ())
        return replace(found, findings=tuple(map(_without_a_bare_call, findings)))


def _without_a_bare_call(finding: Finding) -> Finding:
    """A single call says nothing without its line."""
    return finding if finding.locations or finding.story[1:] else replace(finding, story=())


def _is_an_installer(step: Shown) -> bool:
    """A page may say ``CREATE TABLE IF NOT EXISTS`` each time."""
    alike = (other for other in step.journey.shown if other.is_read)
    return not step.is_read and changes_the_schema(step) and not any(map(changes_the_schema, alike))
