"""The control run of a diagnosis: its requests without any fault, one at a time and then steadily."""

from __future__ import annotations

import functools
from typing import Any

import psutil
from msgspec.structs import replace

from polyarch.core import Done
from polyarch.core.control import Experimenter
from polyarch.diagnosis.oracle.observation import Undisturbed
from polyarch.diagnosis.oracle.usual.system import REGULAR, SHAKY, UsualSystem
from polyarch.diagnosis.outages.load.first_aid import logged_errors
from polyarch.diagnosis.outages.load.first_requests import FirstRequests
from polyarch.diagnosis.outages.load.users import Scripted, Users
from polyarch.diagnosis.outages.runner.undisturbed import Observer
from polyarch.diagnosis.outages.traffic import Traffic
from polyarch.experiment.load.generator import Load, LoadResult
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.requests.statuses import NO_VERDICT
from polyarch.own_systems.requests.visits import Script, label

_ONE_BY_ONE, _FIRST_FIGURES = 1.5, 3.0
"""Seconds in which requests are sent one at a time, for each kind of request and for all together."""
_VISITS = range(4, 60)
"""Number of visits of each kind in that time.  More would only fill the system's queues."""
_CALM, _LONGEST_REST = 3.0, 30.0
"""Seconds at a steady rate with all parts in order, and the most without any request."""
_GENTLE = 2.0
"""The requests per second that are tried if too many fail."""


class ControlRun:
    """Collects the observations.  What follows from them so far decides which one comes next."""

    def __init__(self, trial: Trial, users: Users) -> None:
        self.trial, self.users, self.observer = trial, users, Observer(trial)
        self.subject, self.requests = self.observer.subject, FirstRequests(trial, users)
        self.remarks = self.requests.remarks
        self.load = Load(duration=_CALM)
        self.result: LoadResult
        self.utilisation = 1.0
        """The share of this machine's cores that is in use under a steady load."""
        own = tuple(name for name in self.subject.parts if not self.subject.services[name].what)
        self.seen = Undisturbed(own=own, idle=(self.observer.idle(),))
        self._note()

    @functools.cached_property
    def usual(self) -> UsualSystem:
        """What follows from the observations so far."""
        return UsualSystem(self.seen)

    def _note(self, **fields: Any) -> None:
        requests, links = self.requests, tuple(sorted(self.observer.links))
        self.seen = replace(
            self.seen, members=(*requests.members,), fronts={**requests.fronts}, ended={**requests.ended},
            links=links, **fields,
        )  # fmt: skip
        vars(self).pop("usual", None)

    def run(self) -> UsualSystem:
        """Make all observations."""
        users = self.users
        if isinstance(users, Traffic):
            self._foreign(users)
            return self.usual
        assert isinstance(users, Scripted)
        self._scripted(users)
        usual = self.usual
        self.requests.explain_failures(usual.history)
        self._note(logged=logged_errors(self.trial, users, usual.never))
        self.requests.warn_without_writes(self.usual)
        if usual.doubt:
            self.observer.idle()  # queues drain
            self._note(idle=(*self.seen.idle, self.observer.idle(min(usual.doubt, _LONGEST_REST))))
        return self.usual

    def _scripted(self, users: Scripted) -> None:
        trial, subject, requests = self.trial, self.subject, self.requests
        requests.find(users)
        trial.perform(lambda x: x.client.learn(True))
        self._one_by_one(users, users.scripts)
        for name in subject.open_to_users if subject.job.is_guessed else ():
            is_reached = name in requests.members or name in self.usual.reach.services
            if not is_reached and (scripts := requests.ask_too(users, name)):
                self._one_by_one(users, scripts)
        if given := trial.question.rate:
            self._steady(users, given, _CALM)
        else:
            self._find_a_rate(users)
        users.history += self.seen.load.history
        trial.perform(lambda x: x.client.learn(False))

    def _one_by_one(self, users: Scripted, scripts: list[Script]) -> None:
        kinds = [label(step.request) for script in scripts for step in script.steps]
        seen = self.observer.one_by_one(
            users, scripts, min(_FIRST_FIGURES, _ONE_BY_ONE * len(kinds)), _VISITS
        )
        self._note(kinds=(*self.seen.kinds, *kinds), single=(*self.seen.single, seen))

    def _find_a_rate(self, users: Scripted) -> None:
        rate = min(self.subject.job.rate, self.usual.bearable_rate)
        self._steady(users, rate, max(_CALM, REGULAR / rate))
        while self.seen.load.gap and self.trial.perform(users.slow_down):
            self._steady(users, users.rate, max(_CALM, _VISITS.start * len(self.seen.kinds) / users.rate))
            if not self.seen.load.gap:
                self.remarks.append(f"a rate limit refused requests (429), so the load is {users.rate:g}/s")
        if not self.seen.ended and users.rate > _GENTLE and (failing := self.usual.failing(SHAKY)):
            self.remarks.append(f"at {users.rate:.3g} requests/s, {failing}, so the load is {_GENTLE:g}/s")
            self.trial.perform(lambda x: self.requests.begin_again(x, users))
            self._steady(users, _GENTLE, 2 * _CALM)

    def _steady(self, users: Scripted, rate: float, duration: float) -> None:
        trial, aside = self.trial, len(users.set_aside)
        users.rate = trial.question.rate = rate
        self.load = Load(duration=duration, rate=rate, name="calm")

        async def evenly(x: Experimenter) -> list[Done]:
            kept = len(users.history)
            await users.begin(x)
            await x.sleep(duration)
            await users.end(x)
            made, users.history[kept:] = users.history[kept:], []
            self.result = users.result(made, duration)
            return made

        def send() -> list[Done]:
            # The load generator has bursts, and lacks the scripts that were found since.
            if aside or users.scripts != self.requests.given:
                trial.phase("all parts in order")
                return trial.perform(evenly)
            self.result = trial.load(self.load, phase="all parts in order")
            made = trial.history(self.result.first)
            users.set_aside += [done for done in made if done.code in NO_VERDICT]
            return [done for done in made if done.code not in NO_VERDICT]

        psutil.cpu_percent()  # the next call measures from here
        seen = self.observer.around(send)
        self.utilisation, self.requests.was_loaded = psutil.cpu_percent() / 100, bool(seen.history)
        hindrance = next((NO_VERDICT[done.code] for done in users.set_aside[aside:]), "")
        self._note(load=replace(seen, gap=hindrance))

    def _foreign(self, users: Traffic) -> None:
        async def send(x: Experimenter) -> list[Done]:
            self.trial.phase("waiting for the first request")
            await users.start(x)
            self.trial.phase("all parts in order")
            begin, made = x.now, await users.calm(x)
            self.load = Load(duration=x.now - begin, rate=users.rate)
            return made

        seen = replace(self.observer.around(lambda: self.trial.perform(send)), seconds=self.load.duration)
        self.result = users.result(seen.history, seen.seconds)
        if len(users.set_aside) > SHAKY * len(seen.history):
            seen = replace(seen, gap=NO_VERDICT[users.set_aside[-1].code])
        self.requests.was_loaded = bool(seen.history)
        self.requests.explain_failures(seen.history)
        self._note(load=seen)
