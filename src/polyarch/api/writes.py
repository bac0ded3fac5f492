"""Tests the writes of a system, for ``break`` and ``run``, and saves their findings."""

from __future__ import annotations

import contextlib
import dataclasses
import time
from collections.abc import Callable
from typing import Any, cast

from msgspec.structs import replace

from polyarch.api.exploring import Exploring, wants_an_exploration
from polyarch.api.saving import with_saved_findings
from polyarch.api.showing import Showing
from polyarch.api.wording import in_words
from polyarch.diagnosis.checks.architectures.examination import examine_moves
from polyarch.diagnosis.checks.upgrades.examination import examine_versions
from polyarch.diagnosis.checks.writes.examination import examine_writes
from polyarch.diagnosis.copy.copy import Source, fresh_copy
from polyarch.diagnosis.copy.journey import names_a_write
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.record import Diagnosis, Finding
from polyarch.diagnosis.oracle.aims import AT_A_CALL
from polyarch.diagnosis.outages.joining import joined
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.description.outside import is_about_the_seal
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.requests.secrets import private_folder
from polyarch.own_systems.requests.visits import Script
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.hints import say


@dataclasses.dataclass(frozen=True)
class WriteTests:
    """How a command tests writes.  The defaults are those of ``run``."""

    showing: Showing | None = None
    confirmed: Callable[[Finding], None] | None = None
    only: bool = False
    """Whether no part is broken as a whole."""
    journey: Script | None = None
    """In place of that of the settings."""
    saves: bool = True
    """Whether each finding gets a file that repeats it."""
    explored: Exploring | None = None

    @property
    def steps(self) -> list[dict[str, Any]]:
        """The saved journey, if people have shown one or it was explored."""
        used = self.showing or self.explored
        return used.steps if used else []

    def after_exploring(self, question: Question, scope: Scope) -> tuple[WriteTests, Question]:
        """Explore, if that was asked for or if there are no requests.  The question is then sealed.  A load
        with ``--resend`` explores nothing, since it is meant to reach the hosts under ``outside``."""
        description = cast("OwnSystem", question.architecture).description
        may_explore = self.only or not (scope.traffic or (description.outside and description.resend))
        is_needed = not (self.showing or self.journey) and may_explore and wants_an_exploration(question)
        explored = self.explored or (Exploring(question) if is_needed else None)
        if explored is None:
            return self, question
        explored.run()
        return dataclasses.replace(self, explored=explored), explored.question

    def diagnose(
        self, question: Question, scope: Scope, under_load: Callable[[Scope], Diagnosis]
    ) -> Diagnosis:
        """The writes get a copy of their own, since rewinding may leave programs with wrong memories."""
        job = cast("Requests", question.job)
        source = Source(
            people=self.showing, journey=None if job.ask else self.journey or job.journey,
            lifts_the_seal=scope.older is None,
            announce=self.confirmed or (lambda _: None),
        )  # fmt: skip
        if self.explored:
            job.repeat_under_load(self.explored.script)
            is_tested = self.only or self.explored.has_writes
            source = dataclasses.replace(source, journey=self.explored.script if is_tested else None)
        if self.only:
            return self._rewound(question, source, scope)
        is_wanted = scope.races or {*scope.ways} & {*AT_A_CALL}
        if scope.traffic or question.runtime == "cluster" or not is_wanted:
            if self.showing and job.is_guessed:  # no write is tested, but the load needs the steps
                with fresh_copy(question, source) as copy:
                    copy.show()
            if not scope.traffic:
                self._give_the_journey(job, source)
            return under_load(scope)
        began = time.monotonic()

        def rest() -> Scope:
            return dataclasses.replace(scope, seconds=scope.seconds - (time.monotonic() - began))

        names_one = not job.is_guessed and any(map(names_a_write, job.scripts))
        if not (source.people or source.journey or names_one or names_a_write(job.setup)):
            whole = under_load(scope)  # it shows whether anything writes
            if not (whole.calls and whole.calls.requests):
                return whole
            return in_words(lambda: self._rewound(question, source, rest()), lambda one: joined(whole, one))
        writes = self._rewound(question, source, scope)
        self._give_the_journey(job, source)
        try:
            return in_words(lambda: under_load(rest()), lambda whole: joined(whole, writes))
        except SessionError as error:
            if not is_about_the_seal(str(error)):
                raise
            return replace(writes, undecided=(*writes.undecided, f"no outage was tested: {error}"))

    def _give_the_journey(self, job: Requests, source: Source) -> None:
        """One that was shown is saved first, because the findings of the load need it to be repeated."""
        if self.showing is None:
            job.repeat_under_load(source.journey)
        elif job.is_guessed:
            try:
                steps = self.showing.steps or self.showing.keep()
                job.repeat_under_load(job.journey_of(steps, private_folder(self.showing.project)))
            except (OSError, ValueError) as error:
                say(f"the outages only read the first page, because the journey could not be saved: {error}")

    def _rewound(self, question: Question, source: Source, scope: Scope) -> Diagnosis:
        examine = examination_for(scope)
        with self.showing.kept_if_interrupted() if self.showing else contextlib.nullcontext():
            return in_words(lambda: examine(question, source, scope), lambda one: self.saved(one, question))

    def saved(self, found: Diagnosis, question: Question) -> Diagnosis:
        """The record, in which each finding has the command that repeats it."""
        if not self.saves:
            return found
        showing, steps = self.showing, self.explored.steps if self.explored else []
        if showing:
            found = replace(found, remarks=(*showing.notes, *filter(None, [showing.error]), *found.remarks))
            found = replace(found, dropped=found.dropped | showing.dropped)
            found = replace(found, undecided=(*showing.doubts, *found.undecided))
        try:
            if showing and (found.findings or not isinstance(showing.shown, str) or found.interrupted):
                steps = showing.keep()
                found = replace(found, offer="" if isinstance(showing.shown, str) else showing.offer())
            has_a_journey = showing or steps or cast("Requests", question.job).journey
            return with_saved_findings(
                found, question, steps, in_the_project=bool(self.only or has_a_journey)
            )
        except (OSError, ValueError) as error:
            return replace(found, remarks=(*found.remarks, f"the findings could not be saved: {error}"))


def examination_for(scope: Scope) -> Callable[[Question, Source, Scope], Diagnosis]:
    """What is done with a journey."""
    if scope.older:
        return examine_versions
    return examine_moves if scope.moves else examine_writes
