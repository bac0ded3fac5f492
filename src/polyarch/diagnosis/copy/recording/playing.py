"""Shows what is written down: the setup, a saved journey, and visits, which are short journeys."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from polyarch.core import Failure, Operation, Random
from polyarch.core.redaction import redacted
from polyarch.diagnosis.copy.durations import CATCHING_UP, POLL
from polyarch.diagnosis.copy.journey import (
    Audited,
    Shown,
    changes_the_schema,
    name_of,
    names_a_write,
    work_of,
)
from polyarch.diagnosis.copy.observing.stopped import reason_and_cure
from polyarch.diagnosis.copy.polling import pause
from polyarch.diagnosis.copy.recording.draws import draws, varies, with_variants
from polyarch.diagnosis.copy.recording.recorder import Recorder
from polyarch.diagnosis.copy.recording.safety import SEND_AGAIN, why_kept_back
from polyarch.own_systems.requests.secrets import SECRET, secrets_for
from polyarch.own_systems.requests.sending.logins import asks_for_a_password
from polyarch.own_systems.requests.sending.player import Player
from polyarch.own_systems.requests.setup import ask_when_ready, perform
from polyarch.own_systems.requests.visits import Manner, Script, Step, label
from polyarch.runtimes.base import SessionError


class Played(NamedTuple):
    """A step of a journey, with its request and the hops of its redirects."""

    step: Step
    sent: list[Shown]
    failure: str

    @property
    def shown(self) -> Shown:
        return self.sent[0]

    @property
    def has_written(self) -> bool:
        own = (one for one in self.sent if one.is_read == self.shown.is_read)
        return any(one.seen.answers[0].accepted and work_of(one) for one in own)

    @property
    def problem(self) -> str:
        """A form may refuse with a status that looks like a success.  A page that is shown has not refused:
        another may have done its work, or that was the late work of an earlier request."""
        for shown in self.sent:
            if self.failure and reason_and_cure(shown.seen.gap)[1]:
                return f"fails, and {shown.seen.gap}"
        is_a_page = self.shown.is_read and not any("location" in one.response.headers for one in self.sent)
        if self.step.writes and not (self.has_written or self.failure or is_a_page):
            return f"gets {self.shown.response.status}, and changes no data"
        return self.failure

    @property
    def is_a_login(self) -> bool:
        return not self.shown.is_read and self.shown.is_login

    @property
    def is_turned_away(self) -> bool:
        """Whether a login has failed, or has led to a form for a password again."""
        return bool(self.problem) or asks_for_a_password(self.sent[-1].response)


def failures_among(steps: Sequence[Played]) -> Iterator[tuple[Played, str]]:
    """The steps that have failed, each with the reason.  After a refused login, that is the reason."""
    refused_logins: dict[str, int] = {}
    for number, one in enumerate(steps, 1):
        person = one.shown.person
        if one.is_a_login and one.is_turned_away:
            refused_logins[person] = number
        elif one.is_a_login or (one.has_written and one.step.writes):
            refused_logins.pop(person, None)
        has_another_cause = one.is_a_login and not asks_for_a_password(one.sent[-1].response)
        if one.problem and person in refused_logins and not has_another_cause:
            login = f"the login in step {min(refused_logins.values())} of the journey"
            yield one, f"{login} was refused; check its user and its password"
        elif one.problem:
            yield one, redacted(f"step {number} of the journey {one.problem}")


class Playing:
    """Performs scripts in front of a recorder."""

    def __init__(self, recorder: Recorder) -> None:
        self.recorder, self.client, self.subject = recorder, recorder.client, recorder.subject
        self.shown, self.random = recorder.journey.shown, Random(self.subject.question.seed).fork("journey")
        ports = {name: doors.by_port for name, doors in self.client.doors.items()}
        self.player = Player(recorder.played, self.client.front, ports)
        self.player.setup.values.update(self.subject.job.secrets)
        self.steps: list[Played] = []
        self.kept_back: dict[str, str] = {}
        """By write of a journey that was not played: the reason."""

    async def setup(self, script: Script) -> None:
        """``SessionError`` names the step that fails."""
        try:
            await perform(script, self.player, self.subject.sandbox, self.subject.phase, self.recorder.finish)
        except Failure as failure:
            raise SessionError(f"{self.subject.system.name} cannot be prepared: {failure.detail}") from None
        _name_after(script, self.shown)

    async def journey(self, script: Script) -> None:
        """A step that fails does not end it, because most later ones do not depend on it."""
        if why := why_kept_back(self.subject.sandbox):
            writes = [step for step in script.steps if step.writes or step.request.method != "GET"]
            self.kept_back = {
                name_of(step.request): f"{why}. {SEND_AGAIN}" for step in writes or script.steps
            }
            return
        await self.client.until_ready()
        self.player.origins = {name: f"http://{doors.main.host}" for name, doors in self.client.doors.items()}
        values = self.player.setup.values
        wanted = [f"{{env:{name}}}" for name in SECRET.findall(repr(script)) if f"env:{name}" not in values]
        values |= secrets_for(wanted, Path(self.subject.description.root))
        for step, operation in zip(script.steps, script.visit(self.random, "journey", "person-1")):
            self.subject.phase(f"the journey, step {len(self.steps) + 1} of {len(script.steps)}")
            played = await self._play(step, operation)
            while self._may_be_early(played):
                await pause(POLL)
                played = await self._play(step, operation)
            self.steps.append(played)
        for one in self.shown:
            one.label = one.name

    async def _play(self, step: Step, operation: Operation) -> Played:
        await self.recorder.finish()
        first, waits = len(self.shown), self._follows_an_installer
        problem = await ask_when_ready(operation, self.player, is_first=False, waits=waits)
        sent = self.shown[first:]
        for request in sent:
            request.expected = step.status
        return Played(step, sent, problem)

    def _may_be_early(self, played: Played) -> bool:
        """A journey is played faster than people made it, so a page may come before the job that makes it."""
        if not (played.failure and played.sent and played.shown.is_read):
            return False
        writes = (one for one in reversed(self.shown) if not one.is_read and one.seen.answers[0].accepted)
        write = next(writes, None)
        if write is None or played.sent[-1].response.status != 404:
            return False
        answered = write.began + write.seen.answers[0].seconds
        return time.monotonic() + self.recorder.observer.ahead < answered + CATCHING_UP

    def failures(self) -> Iterator[tuple[Played, str]]:
        """The steps that have failed, each with the reason."""
        return failures_among(self.steps)

    def problems(self) -> dict[str, str]:
        """By request: how a write of the journey has failed to do what it did when it was recorded."""
        return self.kept_back | {
            one.shown.name: why
            for one, why in failures_among(self.steps)
            if not one.has_written and (one.step.writes or not one.shown.is_read)
        }

    @property
    def _follows_an_installer(self) -> bool:
        """A system may start again after it."""
        writes = [one for one in self.shown if not one.is_read]
        return any(map(changes_the_schema, writes[-1:]))

    async def visits(self, scripts: Sequence[Script]) -> None:
        """Two people make each visit, so that they can meet.  Visits with other random values come last,
        because they may use up a stock."""
        await self.client.until_ready()
        varying = [script for script in scripts if varies(script) and names_a_write(script)]
        for script in scripts:
            first = with_variants(script, self.random) if script in varying else script
            await self._visit(script, first, "a")
            await self._visit(script, script, "b")
        for script in varying:
            for draw in draws(script, self.random):
                await self._visit(script, draw, "b", is_a_draw=True)

    async def _visit(self, script: Script, draw: Script, person: str, *, is_a_draw: bool = False) -> None:
        first = len(self.shown)
        user = f"{person}{first}" if script.new_user else person
        for number, operation in enumerate(draw.visit(self.random, "journey", user)):
            at = len(self.shown)
            problem = await ask_when_ready(operation, self.player, is_first=False, waits=False)
            for shown in self.shown[at:]:
                shown.is_a_draw = is_a_draw or number >= len(script.steps)
            if problem:
                break
            how = msgspec.convert(operation.arguments[4], Manner)
            if how.read_back or (how.listed and self.subject.job.listing):
                self.shown[at].audit = Audited(how, self.player.sessions[how.user].copy())
        _name_after(script, self.shown[first:])
        for one in self.shown[first:]:
            one.script = script


def _name_after(script: Script, shown: Sequence[Shown]) -> None:
    """Call requests what their steps are called.  The hops of redirects have no steps."""
    steps = {label(step.request): step for step in script.steps}
    for one in shown:
        if step := steps.get(one.label):
            one.name, one.step, one.expected = name_of(step.request), step, step.status
            answer = replace(
                one.seen.answers[0], outcome="accepted" if one.accepts(one.response) else "error"
            )
            one.note(replace(one.seen, answers=(answer,)))
