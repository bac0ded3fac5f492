"""Explores a private copy of a system, and saves the journey.  Commands then test it like any other."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from pathlib import Path
from typing import cast

from msgspec.structs import replace

from polyarch.api.showing import Browse, Showing
from polyarch.core.redaction import redacted
from polyarch.diagnosis.copy.copy import Source, fresh_copy
from polyarch.diagnosis.copy.observing.logs import error_since, logs_of
from polyarch.diagnosis.copy.recording.exploring import explore_the_copy
from polyarch.diagnosis.copy.recording.recorder import Recorder
from polyarch.diagnosis.copy.recording.safety import protect_real_data
from polyarch.diagnosis.findings.record import Diagnosis, Reached
from polyarch.diagnosis.findings.request_names import is_listed
from polyarch.diagnosis.outages.load.first_aid import MIGRATE
from polyarch.experiment.settings.checks import one_line
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.journeys.exploring.explorer import Exploration, logins_in
from polyarch.own_systems.journeys.exploring.values import is_invented
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.journeys.recording.journey import WrittenJourney
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.requests.secrets import private_folder
from polyarch.own_systems.requests.visits import SETUP, Script
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.hints import say

_EXPLORED = "explored.yaml"
"""The file of a journey that nobody has shown.  It must not replace one that took a person's time."""
_NO_WRITE = "exploring found no form and no OpenAPI operation that writes; show one with --browse or --tests"
_ONE_ACCOUNT = "no two users raced, because the explorer had one account; list a second under login"


def sealed(question: Question) -> Question:
    """The same without ``--resend``.  The user has vouched for their own requests, not for every button."""
    system = cast("OwnSystem", question.architecture)
    if not system.resend:
        return question
    if system.description.outside:
        say("--resend does not apply to explored requests: the hosts under outside stay sealed off")
    return dataclasses.replace(question, architecture=system.with_values(resend=False))


def wants_an_exploration(question: Question) -> bool:
    """Whether nobody has written down any request."""
    job = cast("Requests", question.job)
    return job.is_guessed and job.journey is None and question.runtime != "cluster"


def with_untested(found: Diagnosis, names: Sequence[str]) -> Diagnosis:
    """The record of a saved exploration, with the writes that it is known to lack."""
    if found.reached is None:
        return found
    left = [name for name in names if not any(is_listed(write, [name]) for write in found.reached.writes)]
    missed = dict.fromkeys(left, "polyarch.yaml lists it under untested")
    return replace(found, reached=replace(found.reached, missed=missed))


class Exploring(Showing):
    """One use of a system by the explorer, after that of any people."""

    def __init__(self, question: Question, shown: str | Browse = "") -> None:
        super().__init__(sealed(question), shown, "--tests")
        self.file = self.file if shown else _EXPLORED
        self.exploration = Exploration()
        self.script: Script | None = None
        """The journey that ``run`` has made; None if no request has worked."""
        with one_line():
            logins_in(cast("OwnSystem", question.architecture).description)

    @property
    def has_writes(self) -> bool:
        """Whether the journey has any."""
        return any(one.writes or one.has_effect for one in (*self.exchanges, *self.exploration.steps))

    @property
    def untested(self) -> list[str]:
        return [*map(redacted, self.exploration.missed)]

    @property
    def is_worth_keeping(self) -> bool:
        """Whether the journey may stand for the application.  One that ends at the login would pass in CI."""
        return self.has_writes and not self.exploration.obstacle

    def explore(self, *, after_the_settings: bool = True) -> None:
        """Start a copy, and explore it.  ``after_the_settings``: whether their requests come first."""
        question, job = self.question, cast("Requests", self.question.job)
        source = Source(is_explored=True)
        if self.shown:
            source = Source(people=self, lifts_the_seal=True)
        elif after_the_settings and not wants_an_exploration(question):
            source = Source(journey=None if job.ask else job.journey)
        with self.kept_if_interrupted(), fresh_copy(question, source) as copy:
            copy.subject.wait(copy.play)
            wait, recorder = copy.subject.wait, copy.recorder
            if recorder.journey.shown:
                wait(recorder.finish)
            wait(lambda: protect_real_data(copy.journey))
            if not self.shown:
                self._take_the_played_steps(recorder)
            before = wait(lambda: logs_of(copy.subject))
            cookies = copy.playing.player.setup.cookies
            self.exploration = wait(lambda: explore_the_copy(recorder, self.exchanges, cookies))
            if not self.has_writes and self.exploration.missed:
                self.error = wait(lambda: error_since(copy.subject, before))

    def _take_the_played_steps(self, recorder: Recorder) -> None:
        self.recorder = recorder
        for step in recorder.journey.shown:
            if step.person != SETUP:
                sent, service = step.sent, "" if step.service == recorder.client.front else step.service
                asked = Exchange(
                    sent.method, sent.target, dict(sent.headers), sent.body, step.response, service
                )
                asked.sender = step.person or "person-1"
                recorder.recorded[asked] = step
                self.exchanges.append(asked)

    def run(self) -> None:
        """Explore, and make the ``script``.  A journey without writes leaves no file in the project."""
        self.explore()
        if self.has_writes:
            self.keep()
        else:
            self.steps = self.journey(self.project).steps
        if self.steps:
            folder = private_folder(self.project) if self.has_writes else self.project
            self.script = cast("Requests", self.question.job).journey_of(self.steps, folder)

    def recorded(self) -> list[Exchange]:
        return [*super().recorded(), *self.exploration.steps]

    def journey(self, uploads: Path) -> WrittenJourney:
        journey = super().journey(uploads)
        for value in filter(is_invented, journey.writer.links.privacy.values):  # whatever its field is called
            journey.writer.made_up[value] = value
        return journey

    @property
    def advice(self) -> str:
        """What to do if the explorer has not got in, or has found no write."""
        if self.exploration.obstacle or self.has_writes:
            return self.exploration.obstacle
        for name, reason in self.exploration.missed.items():
            return f"no explored write works ({name}: {reason}); {MIGRATE}"
        return _NO_WRITE

    def added_to(self, found: Diagnosis) -> Diagnosis:
        """The record, with what the exploration has reached and missed."""
        exploration = self.exploration
        reached = replace(
            found.reached or Reached(),
            routes=tuple(exploration.routes),
            missed={redacted(name): redacted(reason) for name, reason in exploration.missed.items()},
            requests=exploration.requests,
            seconds=exploration.seconds,
        )
        doubts, remarks = [*self.doubts], [*self.notes, self.error]
        if exploration.has_one_account:
            remarks.insert(0, _ONE_ACCOUNT)
        (doubts if found.only_writes else remarks).append(redacted(self.advice))
        return replace(
            found,
            reached=reached,
            undecided=(*filter(None, doubts), *found.undecided),
            remarks=(*filter(None, remarks), *found.remarks),
            dropped=found.dropped | self.dropped,
            offer=self.offer() if self.is_worth_keeping else "",
        )
