"""Leads a journey through the stages of an upgrade, and gives each its verdict."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import os
import threading
import time
from collections.abc import Iterator
from copy import copy as shallow_copy
from typing import cast

from msgspec.structs import replace

from polyarch.diagnosis.checks.architectures.examination import MoveExamination
from polyarch.diagnosis.checks.architectures.findings import some
from polyarch.diagnosis.checks.architectures.rows import unjudged
from polyarch.diagnosis.checks.upgrades import order, stages
from polyarch.diagnosis.checks.upgrades.copy import OldInstallation, old_copy
from polyarch.diagnosis.checks.upgrades.installation import (
    builders_at_start,
    data_in_the_project,
    installation_of,
    old_setup,
)
from polyarch.diagnosis.checks.upgrades.references import Versions
from polyarch.diagnosis.copy.copy import Copy, Source, fresh_copy
from polyarch.diagnosis.copy.scenario import TOO_LATE, Inventory, Mark, TakeStock, Unreadable
from polyarch.diagnosis.engine.copies import Share, shared
from polyarch.diagnosis.engine.experiment import Experiment
from polyarch.diagnosis.engine.journey_copies import for_a_further_copy, number_of_copies
from polyarch.diagnosis.engine.queue import Engine
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.engine.steps import OBSTACLES
from polyarch.diagnosis.findings.baseline_of_rows import beside
from polyarch.diagnosis.findings.lines_of_versions import Code
from polyarch.diagnosis.findings.record import Diagnosis, Finding
from polyarch.diagnosis.oracle.call_records import Calls
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.description.model import WEB_SERVERS, Description
from polyarch.own_systems.requests.visits import SETUP
from polyarch.own_systems.sandbox.spares import programs_in, sharing_the_project
from polyarch.own_systems.sandbox.versions.covers import in_place
from polyarch.own_systems.sandbox.versions.merging import NEW, OLD, has_changed
from polyarch.own_systems.sandbox.versions.older import Older
from polyarch.own_systems.sandbox.versions.sameness import doubts
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.base import SessionError


def examine_versions(question: Question, source: Source, scope: Scope) -> Diagnosis:
    """Try the upgrade from ``scope.older``.  ``Interrupted``: Ctrl-C ended the experiments early."""
    assert scope.older is not None
    examination = _Examination(question, dataclasses.replace(scope, baseline=None), scope.older)
    try:
        examination.run(source)
    except KeyboardInterrupt as interrupt:
        if examination.shown is None or isinstance(interrupt, Interrupted):
            raise
        raise Interrupted(replace(examination.record(), interrupted=True)) from None
    return beside(examination.record(), scope.baseline) if scope.baseline else examination.record()


class _Examination:
    known: Versions

    def __init__(self, question: Question, scope: Scope, older: Older) -> None:
        self.question, self.scope, self.older = question, scope, older
        self.system = cast("OwnSystem", question.architecture)
        self.engine = Engine()
        self._announced: set[tuple[str, str]] = set()
        self.gaps: list[str] = []
        """Those that all stages have."""
        self.remarks: list[str] = []
        self.shown: Diagnosis | None = None
        """The record of the first copy, as soon as the journey has ended."""
        self.began = time.monotonic()
        self.starting = 0.0
        """The seconds since then in which programs were started or stopped, or migrated."""

    def record(self) -> Diagnosis:
        assert self.shown is not None
        ledger, new = stages.without_needless_work(self.engine.ledger), self.known.new
        rows = stages.rows_of(ledger, [*self.gaps, *(unjudged(new) if new.runs else ())], self.remarks)
        return replace(
            self.shown,
            since=self.older.label,
            moves=rows,
            copies=1 + len(self.engine.share.contributions),
            compared=tuple(dict.fromkeys(step.name for step in new.compared if new.runs)),
            findings=stages.distinct_findings(ledger),
            calls=Calls(
                seconds=round(time.monotonic() - self.began, 1), seconds_starting=round(self.starting, 1)
            ),
            undecided=tuple(f"{row.name}: {row.because}" for row in rows if row.works == "unknown"),
        )

    def run(self, source: Source) -> None:
        self.engine.announce = functools.partial(self._announce, source)
        try:
            with self._new_copy(source) as first:
                old = self._learn_the_new(first)
            if old is not None:
                self._upgrade(first.copy, old)
        except (*OBSTACLES, SessionError) as why:
            if self.shown is None:
                raise
            self.gaps.append(self.older.in_words(" ".join(str(why).split())))
        self._announce(source)

    def _announce(self, source: Source, _: Finding | None = None) -> None:
        """Tell of each cause once, as soon as it is certain to stand in the answer."""
        for finding in stages.distinct_findings(stages.without_needless_work(self.engine.ledger)):
            if (finding.move, finding.cause) not in self._announced:
                self._announced.add((finding.move, finding.cause))
                source.announce(finding)

    def _has_worked(self, experiment: Experiment, copy: Copy) -> bool:
        """Make the next experiment of the queue, which is this one."""
        try:
            self.engine.run(copy)
        finally:
            self.starting += copy.starting
        entry = self.engine.ledger.by_key[experiment.key]
        if entry.conclusion is None:
            entry.obstacle = self.older.in_words(entry.obstacle or copy.obstacle or TOO_LATE)
        return entry.conclusion is not None and not self.engine.ledger.findings_in(stages.MIGRATION)

    # -- the new version alone ----------------------------------------------------------------------------

    @contextlib.contextmanager
    def _new_copy(self, source: Source) -> Iterator[MoveExamination]:
        system = shallow_copy(self.system)
        system.doubled = tuple(programs_in(system.description, system.front_service))
        question = dataclasses.replace(self.question, architecture=system)
        with fresh_copy(question, source, self.scope.repeat) as copy:
            copy.follow_the_versions()
            yield MoveExamination(copy, self.scope)

    def _learn_the_new(self, first: MoveExamination) -> OldInstallation | None:
        builders, started = builders_at_start(first.copy), first.copy.perform(TakeStock())
        prepared = started

        async def after_the_setup() -> None:
            nonlocal prepared
            prepared = await first.observer.changes.inventory()

        first.show(after_the_setup)
        self.gaps += first.gaps
        self.engine.deadline = first.engine.deadline
        self.began, inventory = first.copy.ended, first.copy.perform(TakeStock())
        self._note_the_journey(first, inventory)
        if not self.known.steps or any(step.is_unsafe for step in first.copy.journey.shown):
            return None
        old = self._old_installation(first, inventory)
        installation = installation_of(first.copy, self.older, builders, started, prepared)
        alone = order.new_version_alone(self.known, installation)
        self.engine.plan([alone])
        return old if self._has_worked(alone, first.copy) else None

    def _note_the_journey(self, first: MoveExamination, inventory: Inventory) -> None:
        """Leave the setup out of the journey, because each version runs its own."""
        copy, new = first.copy, first.known
        own = [step for step in new.steps if step.person != SETUP]
        if own and own != new.steps:
            new.start = own[0].before
        new.steps = own
        self.known = Versions(
            new=new, programs={NEW: new.programs}, workers={*copy.subject.workers}, start=new.start,
            full=new.end, fresh_schema=inventory.columns,
        )  # fmt: skip
        self.shown = first.bare_record()

    def _old_installation(self, first: MoveExamination, inventory: Inventory) -> OldInstallation:
        """``Unreadable`` if the old version cannot be told from the new one, or cannot run beside it."""
        older, new, journey = self.older, self.system.description, first.copy.journey.shown
        if older.description is None:
            raise Unreadable(f"the old version cannot run here: {older.obstacle}")
        if getattr(first.subject.sandbox, "mode", "namespaces") != "namespaces":
            raise Unreadable("two versions of local programs need user namespaces; use --on docker")
        self.gaps += doubts(older, new, [*self.known.programs[NEW]])
        data = data_in_the_project(new, inventory, journey)
        for file in (file for file, is_database in data.items() if is_database and file.exists()):
            raise Unreadable(
                f"the project holds {os.path.relpath(file, new.root)}, so the old version cannot create "
                "its own database. Move that file away, or into a named volume"
            )
        old = in_place(older, new, data)
        self._check_the_services(old)
        own = [step for step in journey if step.person != SETUP]
        installer = [step for step in own if step.at < self.known.steps[0].at]
        if installer and self.known.steps[0].is_read:
            installer.append(self.known.steps[0])
        return OldInstallation(
            description=old,
            setup=old_setup(older, first.subject.job),
            tasks=[name for name in first.subject.services if name not in first.subject.parts],
            prepared=[step for step in journey if step.person == SETUP],
            installer=installer,
        )

    def _check_the_services(self, old: Description) -> None:
        new, front = self.system.description, self.system.front_service
        before = {service.name: service for service in old.services}
        pairs = [(before[now.name], now) for now in sharing_the_project(new).services if now.name in before]
        if not any(
            now.name == front and earlier.published[:1] == now.published[:1] for earlier, now in pairs
        ):
            raise Unreadable(f"the old version has no service {front} with the same port")
        changed = [now for earlier, now in pairs if has_changed(earlier, now)]
        has_the_same_files = not self.older.changed and self.older.file.name == os.path.basename(new.file)
        if has_the_same_files or (not changed and len(pairs) == len(before) == len(new.services)):
            raise Unreadable("both versions run the same code, so there is nothing to compare")
        if stores := [now.name for now in changed if now.what and now.what not in WEB_SERVERS]:
            self.remarks.append(f"The change to {some(stores)} was not applied: stores keep their old setup.")

    # -- the upgrade --------------------------------------------------------------------------------------

    def _upgrade(self, first: Copy, old: OldInstallation) -> None:
        """The copy of the new version has ended, so forks can take along what it has taught."""
        engine, is_apart = self.engine, not first.way_out and threading.active_count() == 1
        copies = min(2, number_of_copies(self.question, self.scope)) if is_apart else 1
        with_rows, without_rows = (
            order.with_the_rows(self.known),
            order.without_the_rows(self.known, engine.ledger),
        )
        with shared(copies, functools.partial(self._help, first, old), fixed=False) as engine.share:
            engine.plan([with_rows, without_rows])
            try:
                with self._old_copy(first, old) as copy:
                    has_worked = self._has_worked(with_rows, copy)
            except KeyboardInterrupt:
                engine.interrupt()
                raise
        if has_worked and engine.untried:
            with self._old_copy(first, old) as copy:
                self._has_worked(without_rows, copy)

    def _help(self, first: Copy, old: OldInstallation, share: Share) -> None:
        """The work of the second copy."""
        share.join()
        self.question = for_a_further_copy(self.question, first.subject.sandbox.description.logs, share)
        engine = Engine(share)
        engine.deadline = self.engine.deadline
        engine.plan([order.without_the_rows(self.known, engine.ledger)])
        with self._old_copy(first, old) as copy:
            with contextlib.suppress(KeyboardInterrupt):
                engine.run(copy)
            engine.contribute(None)

    @contextlib.contextmanager
    def _old_copy(self, first: Copy, old: OldInstallation) -> Iterator[Copy]:
        older, known = self.older, self.known
        assert older.description is not None
        if time.monotonic() >= self.engine.deadline:
            raise Unreadable(TOO_LATE)
        with contextlib.ExitStack() as stack:
            began = time.monotonic()
            try:
                found = stack.enter_context(old_copy(first, old, self.question))
            except SessionError as error:
                raise Unreadable(f"the old version does not start by itself: {error}") from None
            self.starting += time.monotonic() - began
            services = [found.subject.services[name] for name in found.instances.services]
            known.programs[OLD] = [service.name for service in services if not service.is_added]
            known.programs[NEW] = [service.name for service in services if service.has_spare]
            known.workers.update(name for name in found.subject.workers if name in known.programs[OLD])
            found.versions.code = {
                OLD: Code(older.description, [older.tree / path for path in older.changed]),
                NEW: Code(self.system.description, [older.new_tree / path for path in older.changed]),
            }
            known.start = found.perform(Mark())
            yield found
