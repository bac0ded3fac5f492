"""Finds the front of a system and requests that work, and waits until it is ready for them."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.core import Done
from polyarch.core.control import Experimenter
from polyarch.core.printable import printable
from polyarch.core.redaction import redacted
from polyarch.diagnosis.copy.recording.safety import why_kept_back
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.diagnosis.oracle.usual.system import UsualSystem
from polyarch.diagnosis.outages.load.first_aid import MIGRATE, SHOW
from polyarch.diagnosis.outages.load.from_a_journey import adopt_the_journey
from polyarch.diagnosis.outages.load.users import Scripted, Users
from polyarch.diagnosis.outages.subject import Subject, awaited
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.description.model import chosen_front, members_with, possible_fronts
from polyarch.own_systems.requests.job import is_confirmed
from polyarch.own_systems.requests.shapes import ERROR_ANSWER
from polyarch.own_systems.requests.statuses import NOT_HTTP
from polyarch.own_systems.requests.templates import TCP
from polyarch.own_systems.requests.visits import USERS, Script
from polyarch.runtimes.hints import say

_WARM_UP, _WRONG = 30.0, 2.0
"""Seconds for which a system may return only errors at first; the second value: if they show that it is
broken."""
_LASTING = ("http-500", "no-capture", "unexpected-value", ERROR_ANSWER, NOT_HTTP)
"""The failures that show it."""


class FirstRequests:
    """The requests before anything is observed, and the services that end in that time."""

    def __init__(self, trial: Trial, users: Users) -> None:
        self.trial, self.subject = trial, Subject(trial)
        system = self.subject.system
        self.members = members_with(self.subject.description, system.front_service)
        front, why = chosen_front(self.subject.description)
        self.fronts = {system.front_service: why if front == system.front_service else "it was named"}
        self.remarks: list[str] = []
        self.first = 0
        """The beginning of the history after the warm-up."""
        self.ended: dict[str, str] = {}
        """The services that have failed by themselves, for good or again and again, with the causes."""
        self.was_loaded = False
        self.given = list(users.scripts) if isinstance(users, Scripted) else []
        self._ends: dict[str, str] = {}
        """All that have ended, with the latest causes."""

    async def _look_for_ends(self, _: Experimenter) -> None:
        """Note the services that have ended, so that no fault is blamed for that."""
        ends = await awaited(self.subject.sandbox.ended())
        for name, one in {service_of(one.process): one for one in ends}.items():
            cause, returns = one.cause.rstrip("."), self.subject.services[name].returns_after(one.status)
            has_failed = one.status or self.subject.programs[one.process].started.ports
            # One that is restarted may only have waited for another, unless it still ends under the load.
            if has_failed and (not returns or (self.was_loaded and name in self._ends)):
                self.ended[name] = cause
            self._ends[name] = cause

    def explain_failures(self, history: Sequence[Done]) -> None:
        """Name the services that have ended, or else a front that never speaks HTTP."""
        self.trial.perform(self._look_for_ends)
        if not any(done.outcome == "ok" for done in history):
            self.ended = self._ends
        self.remarks += [
            f"{name} ended without any fault: {cause}"
            for name, cause in self._ends.items()
            if name not in self.ended
        ]
        unanswered = [d for d in history if d.code in ("broken", "timeout") and not d.name.startswith(TCP)]
        if history and not self.ended and len(unanswered) == len(history):
            self.remarks.append(
                f"{self.members[0]} gave no answer in HTTP; if it speaks another protocol, send it a line "
                "with --ask 'tcp: …'"
            )

    def find(self, users: Scripted) -> None:
        """Warm the system up, take the load from a journey, and look for another front if need be."""
        trial, subject = self.trial, self.subject
        trial.phase("first requests")
        is_accepted = trial.perform(lambda x: self._warm_up(x, users))
        journey = subject.job.for_a_load
        if journey and subject.job.is_guessed and not why_kept_back(subject.sandbox) and not self.ended:
            trial.phase("repeating the journey")
            self.remarks += trial.perform(lambda x: adopt_the_journey(x, subject, users, journey))
            if subject.job.follows_the_journey:
                is_accepted = trial.perform(lambda x: self._warm_up(x, users))
        if not is_accepted and users.scripts == self.given:
            self._try_other_fronts(users)
        self.first = len(users.history)

    def warn_without_writes(self, usual: UsualSystem) -> None:
        """Say at once if no write works."""
        writes = [kind for kind in usual.seen.kinds if not kind.startswith(("GET ", "HEAD ", TCP))]
        if writes and not self.ended and not any(kind in usual.durations for kind in writes):
            answers = map({**usual.never, **usual.refused}.get, writes)
            said = ["", *usual.seen.logged.values()][-1] or next(filter(None, answers), "")
            self.remarks.append(f"no write works{f' ({said})' if said else ''}: {SHOW}; {MIGRATE}")
            say(printable(redacted(self.remarks[-1])))

    async def begin_again(self, x: Experimenter, users: Scripted) -> None:
        """Undo what too much load has done to the user's own programs."""
        subject, kept = self.subject, len(users.history)
        await self._look_for_ends(x)
        own = [name for name in subject.parts if not subject.services[name].what]
        self.ended = {name: cause for name, cause in self.ended.items() if name not in own}
        await subject.restart(x, own)
        await subject.set_up_again(x)
        await self._warm_up(x, users)
        del users.history[kept:]

    async def _warm_up(self, x: Experimenter, users: Scripted) -> bool:
        """Wait until requests succeed, since some services listen long before they are ready, and let every
        user log in.  Returns whether any request is accepted."""
        await x.client.learn(True)
        begin = x.now
        while True:
            made = [done for script in users.scripts for done in await users.visit(x, script, "0")]
            codes = {done.code or (ERROR_ANSWER if done.value["error"] else "") for done in made} - {""}
            starting = {code for code in codes if code[:6] != "http-4" and code not in _LASTING}
            await self._look_for_ends(x)
            if not codes or self.ended or x.now > begin + (_WARM_UP if starting else _WRONG):
                break
            await x.sleep(0.2)
        if len(users.scripts) > 1:
            for user in map(str, range(1, USERS)):
                for script in (one for one in users.scripts if not one.new_user):
                    made += await users.visit(x, script, user)
        return any(map(is_confirmed, made))

    def _try_other_fronts(self, users: Scripted) -> None:
        """If the front accepts none of the given requests and nobody named it, they may be for another."""
        subject, first = self.subject, self.members
        if subject.job.is_guessed or subject.system.front or subject.description.front:
            return

        async def accepts(x: Experimenter, members: list[str]) -> bool:
            await x.client.turn_to(tuple(members))
            made = [done for script in users.scripts for done in await users.visit(x, script, "0")]
            return any(map(is_confirmed, made))

        for name in (name for name in possible_fronts(subject.description) if name not in first):
            members = members_with(subject.description, name)
            if self.trial.perform(lambda x, members=members: accepts(x, members)):  # type: ignore[misc]
                self.members, self.fronts = (
                    members,
                    {name: f"it accepts the requests, and {first[0]} does not"},
                )
                self.trial.perform(lambda x: self._warm_up(x, users))
                return
        self.trial.perform(lambda x: x.client.turn_to(tuple(first)))

    def ask_too(self, users: Scripted, name: str) -> list[Script]:
        """Add the first page of another published service, if it has one."""
        scripts, kept = self.subject.job.scripts_for([f"GET http://{name}/"]), len(users.history)
        made = self.trial.perform(lambda x: users.visit(x, scripts[0]))
        del users.history[kept:]
        if not all(map(is_confirmed, made)):
            return []
        self.fronts[name] = "it has a published port, and no other request reaches it"
        users.scripts += scripts
        return scripts
