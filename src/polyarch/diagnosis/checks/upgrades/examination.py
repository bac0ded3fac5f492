"""Leads a journey through the stages of an upgrade, and gives each its verdict."""

from __future__ import annotations

import contextlib
import copy
import dataclasses
import functools
import os
import time
from collections.abc import Callable, Iterator
from typing import Any, cast

from msgspec.structs import replace

from polyarch.diagnosis.checks.architectures.findings import some
from polyarch.diagnosis.checks.architectures.verdicts import OBSTACLES
from polyarch.diagnosis.checks.upgrades import alone, order
from polyarch.diagnosis.checks.upgrades.copy import OldInstallation, VersionCopy, old_copy
from polyarch.diagnosis.checks.upgrades.installation import (
    builders_at_start,
    data_in_the_project,
    installation_of,
    old_setup,
)
from polyarch.diagnosis.checks.upgrades.references import Versions
from polyarch.diagnosis.checks.upgrades.verdicts import ALL_STAGES, Stages
from polyarch.diagnosis.checks.writes.examination import Source, fresh_copy
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.baseline_of_rows import beside
from polyarch.diagnosis.findings.lines_of_versions import Code
from polyarch.diagnosis.findings.record import Diagnosis
from polyarch.diagnosis.lab.instances.steps import Restart
from polyarch.diagnosis.lab.instances.version_steps import Deploy, RunTask
from polyarch.diagnosis.lab.runner.changes import Inventory, Unreadable
from polyarch.diagnosis.lab.runner.learning import IDLE
from polyarch.diagnosis.lab.steps import Step, Steps
from polyarch.diagnosis.oracle.call_records import Calls
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.description import WEB_SERVERS, Description
from polyarch.own_systems.spares import programs_in, sharing_the_project
from polyarch.own_systems.system import OwnSystem
from polyarch.own_systems.versions.covers import in_place
from polyarch.own_systems.versions.merging import NEW, OLD, has_changed
from polyarch.own_systems.versions.older import Older
from polyarch.own_systems.versions.sameness import doubts
from polyarch.own_systems.workload.visits import SETUP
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
        self.stages = Stages()
        self.shown: Diagnosis | None = None
        """The record of the first copy, as soon as the journey has ended."""
        self.began = time.monotonic()
        self.starting = 0.0
        """The seconds since then in which programs were started or stopped, or migrated."""

    def record(self) -> Diagnosis:
        assert self.shown is not None
        rows, new = self.stages.rows(self.known), self.known.new
        return replace(
            self.shown,
            since=self.older.label,
            moves=rows,
            compared=tuple(dict.fromkeys(step.name for step in new.compared if new.runs)),
            findings=self.stages.findings,
            calls=Calls(
                seconds=round(time.monotonic() - self.began, 1), seconds_starting=round(self.starting, 1)
            ),
            undecided=tuple(f"{row.name}: {row.because}" for row in rows if row.works == "unknown"),
        )

    def run(self, source: Source) -> None:
        self.stages.announce = source.announce
        try:
            with self._new_copy(source) as first:
                old = self._learn_the_new(first)
            if old is None:
                return
            with self._old_copy(first, old) as second:
                has_worked = order.with_the_rows(functools.partial(self._follow, second), self.stages)
            if has_worked:
                with self._old_copy(first, old) as third:
                    order.without_the_rows(functools.partial(self._follow, third), self.stages)
        except (*OBSTACLES, SessionError) as why:
            if self.shown is None:
                raise
            self.stages.withhold(self.older.in_words(" ".join(str(why).split())))

    def _follow(self, copy: VersionCopy, stage: str, part: Callable[[Versions], Steps[object]]) -> object:
        copy.doing = stage or copy.doing
        return self.stages.follow(stage, part(self.known), self.known, functools.partial(self._timed, copy))

    def _timed(self, copy: VersionCopy, step: Step[Any]) -> object:
        began = time.monotonic()
        try:
            return copy.perform(step)
        finally:
            if isinstance(step, Deploy | Restart | RunTask):
                self.starting += time.monotonic() - began

    # -- the new version alone ----------------------------------------------------------------------------

    @contextlib.contextmanager
    def _new_copy(self, source: Source) -> Iterator[VersionCopy]:
        system = copy.copy(self.system)
        system.doubled = tuple(programs_in(system.description, system.front_service))
        with fresh_copy(dataclasses.replace(self.question, architecture=system), source, self.scope) as shown:
            yield VersionCopy(shown, set(), "the new version")

    def _learn_the_new(self, first: VersionCopy) -> OldInstallation | None:
        builders, started = builders_at_start(first), first.take_stock()
        prepared = started

        async def after_the_setup() -> None:
            nonlocal prepared
            prepared = await first.visitor.changes.inventory()

        self.stages.withhold(*first.show(after_the_setup))
        self.began, inventory = first.shown.results.began, first.take_stock()
        self._note_the_journey(first, inventory)
        if not self.known.steps or any(step.is_unsafe for step in first.shown.journey.shown):
            return None
        old = self._old_installation(first, inventory)
        installation = installation_of(first, self.older, builders, started, prepared)
        self._follow(first, ALL_STAGES, lambda known: alone.learn_the_new(known, installation))
        return old

    def _note_the_journey(self, first: VersionCopy, inventory: Inventory) -> None:
        """Leave the setup out of the journey, because each version runs its own."""
        shown, new = first.shown, first.known
        own = [step for step in new.steps if step.person != SETUP]
        if own and own != new.steps:
            new.start = own[0].before
        new.steps = own
        if not (shown.has_workers or shown.hints or new.context.idle or new.context.background):
            new.wait = 0.0
        self.known = Versions(
            new=new, programs={NEW: new.programs}, workers={*shown.workers}, start=new.start, full=new.end,
            fresh_schema=inventory.columns,
        )  # fmt: skip
        self.shown = replace(shown.results.record(), remarks=tuple(first.remarks))

    def _old_installation(self, first: VersionCopy, inventory: Inventory) -> OldInstallation:
        """``Unreadable`` if the old version cannot be told from the new one, or cannot run beside it."""
        older, new, journey = self.older, self.system.description, first.shown.journey.shown
        if older.description is None:
            raise Unreadable(f"the old version cannot run here: {older.obstacle}")
        if getattr(first.subject.sandbox, "mode", "namespaces") != "namespaces":
            raise Unreadable("two versions of local programs need user namespaces; use --on docker")
        self.stages.withhold(*doubts(older, new, [*self.known.programs[NEW]]))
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
            self.stages.remark(f"The change to {some(stores)} was not applied: stores keep their old setup.")

    # -- the upgrade --------------------------------------------------------------------------------------

    @contextlib.contextmanager
    def _old_copy(self, first: VersionCopy, old: OldInstallation) -> Iterator[VersionCopy]:
        older, known = self.older, self.known
        assert older.description is not None
        left = self.scope.seconds - (time.monotonic() - self.began)
        if left <= 0:
            raise Unreadable("the time limit was reached")
        with contextlib.ExitStack() as stack:
            began = time.monotonic()
            try:
                found = stack.enter_context(
                    old_copy(first, old, self.question, dataclasses.replace(self.scope, seconds=left))
                )
            except SessionError as error:
                raise Unreadable(f"the old version does not start by itself: {error}") from None
            self.starting += time.monotonic() - began
            services = [found.subject.services[name] for name in found.stage.instances.services]
            known.programs[OLD] = [service.name for service in services if not service.is_added]
            known.programs[NEW] = [service.name for service in services if service.has_spare]
            if workers := [name for name in found.shown.workers if name in known.programs[OLD]]:
                known.workers.update(workers)
                known.new.wait = max(known.new.wait, IDLE)
            found.stage.code = {
                OLD: Code(older.description, [older.tree / path for path in older.changed]),
                NEW: Code(self.system.description, [older.new_tree / path for path in older.changed]),
            }
            known.start = found.trial.perform(lambda _: found.stage.origin.state())
            yield found
