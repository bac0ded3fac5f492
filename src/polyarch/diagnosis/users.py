"""The load of a diagnosis, and its history."""

from __future__ import annotations

import abc
from collections.abc import Iterator

import msgspec

from polyarch.core import Done, Failure, Random, Task, Visit
from polyarch.core.control import Experimenter
from polyarch.diagnosis.subject import Subject
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.workload.visits import Script

__all__ = ["Scripted", "Users"]


class Users(abc.ABC):
    """Whoever sends the requests."""

    def __init__(self) -> None:
        self.history: list[Done] = []
        """In the order of their ends."""
        self.rate = 1.0
        """Requests per second."""

    @abc.abstractmethod
    async def begin(self, x: Experimenter) -> None:
        """Send requests steadily."""

    @abc.abstractmethod
    async def end(self, x: Experimenter) -> None:
        """Return when the requests under way have ended."""

    @abc.abstractmethod
    def under_way(self, since: float) -> int:
        """The number of unanswered requests that were sent after a time."""

    @abc.abstractmethod
    def close(self) -> None:
        """Send nothing more."""


class Scripted(Users):
    """Users who follow the job's scripts, in turn and at equal intervals: then every kind of request is tried
    during each fault, and two runs can be compared."""

    def __init__(self, trial: Trial) -> None:
        super().__init__()
        self.scripts: list[Script] = list(Subject(trial).job.scripts)
        self._random = Random(trial.question.seed).fork("diagnosis")
        self._tasks: list[Task] = []
        self._open = False
        self._sent: list[float] = []

    async def visit(self, x: Experimenter, script: Script, user: str = "") -> list[Done]:
        """Make one visit."""
        return await self._follow(x, script.visit(self._random, "diagnosis", "" if script.new_user else user))

    async def _follow(self, x: Experimenter, visit: Visit) -> list[Done]:
        made: list[Done] = []
        for operation in visit:
            start, value, code, detail, outcome = x.now, None, "", "", "ok"
            self._sent.append(start)
            try:
                value = msgspec.to_builtins(await x.client.ask(*operation.arguments))
            except Failure as failure:
                code, detail, outcome = failure.code, failure.detail, "fail" if failure.definite else "info"
            self._sent.remove(start)
            times = start, start, x.now
            made.append(Done(0, operation.kind, operation.arguments, *times, outcome, value, code, detail))  # type: ignore[arg-type]
            self.history.append(made[-1])
            if outcome != "ok":
                break
        return made

    async def begin(self, x: Experimenter) -> None:
        async def arrive() -> None:
            due = x.now
            for script in self._turns():
                await x.sleep(max(0.0, due - x.now))
                if not self._open:
                    return
                self._tasks.append(x.spawn(self.visit(x, script)))
                due += len(script.steps) / self.rate

        self._open = True
        self._tasks.append(x.spawn(arrive()))

    def _turns(self) -> Iterator[Script]:
        """The scripts by their weights, of which none is below half the mean."""
        least = sum(script.weight for script in self.scripts) / len(self.scripts) / 2
        weights = [max(least, script.weight) for script in self.scripts]
        credit = list(weights)
        while True:
            at = credit.index(max(credit))
            credit = [have + weight for have, weight in zip(credit, weights)]
            credit[at] -= sum(weights)
            yield self.scripts[at]

    async def end(self, x: Experimenter) -> None:
        self._open = False
        while self._tasks:
            await self._tasks.pop()

    def under_way(self, since: float) -> int:
        return sum(start >= since for start in self._sent)

    def close(self) -> None:
        self._open = False
