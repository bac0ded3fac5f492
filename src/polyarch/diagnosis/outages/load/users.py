"""The load of a diagnosis, and its history."""

from __future__ import annotations

import abc
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence

import msgspec

from polyarch.core import Done, Failure, Operation, Random, Task, Visit
from polyarch.core.control import Experimenter
from polyarch.diagnosis.outages.subject import Subject
from polyarch.experiment.load.generator import LoadResult
from polyarch.experiment.measure.histogram import Histogram
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.requests.statuses import NO_VERDICT, RATE_LIMITED
from polyarch.own_systems.requests.visits import Script, label

_WINDOW = 65.0
"""Seconds for which users wait for a rate limit: enough for one that counts by the minute."""
_SLOWEST = 0.5
"""Requests per second below which they do not slow down."""
_BACKLOG, _BURST = 220, 3.0
"""The most visits in a backlog (Tomcat has 200 threads), and the seconds over which so many begin."""
_REST, _CONTROLS = 3.0, 3
"""Seconds without requests before a control, and how many visits in a row must succeed in it."""
_APPROACHING = 3
"""The most visits of a backlog that are at their earlier steps.  More would overload the healthy parts."""


class Users(abc.ABC):
    """Whoever sends the requests."""

    def __init__(self) -> None:
        self.history: list[Done] = []
        """In the order of their ends."""
        self.rate = 1.0
        """Requests per second."""
        self.set_aside: list[Done] = []
        """What is not in the history, because it met a rate limit or an expired login."""

    def note(self, done: Done) -> None:
        """Keep a request that has ended."""
        (self.set_aside if done.code in NO_VERDICT else self.history).append(done)

    async def slow_down(self, x: Experimenter) -> bool:
        """Wait for a rate limit, and stay below it from now on.  Returns whether that can be done."""
        return False

    async def control(self, x: Experimenter, kinds: Collection[str]) -> bool:
        """Whether these kinds of request succeed one at a time, after a rest and a new login.  The load must
        have ended.  The user's own tool cannot be asked to rest."""
        return False

    def catch_up(self, x: Experimenter, kinds: Collection[str], seconds: float) -> None:
        """Add to the running load those requests of these kinds that it would send in so many seconds.  The
        user's own tool cannot be asked to."""
        return

    def result(self, history: Sequence[Done], seconds: float) -> LoadResult:
        """The figures of these requests."""
        latency: dict[str, Histogram] = defaultdict(Histogram)
        for done in (done for done in history if done.outcome == "ok"):
            latency[done.name].record(round(1e9 * (done.end - done.start)))
        n = Counter(done.outcome for done in history)
        return LoadResult(
            len(history), n["ok"], n["fail"], n["info"], seconds, n["ok"],
            {kind: one.to_dict() for kind, one in latency.items()}, Histogram().to_dict(),
            dict(Counter(done.code for done in history if done.code)), 0, 0, 0, 0,
        )  # fmt: skip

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
        self._is_locked_out = False
        """Whether waiting for a rate limit has been in vain."""

    def operations(self, script: Script, user: str = "") -> Visit:
        """The requests of a new visit."""
        return script.visit(self._random, "diagnosis", "" if script.new_user else user)

    async def visit(self, x: Experimenter, script: Script, user: str = "") -> list[Done]:
        """Make one visit."""
        return await self.follow(x, self.operations(script, user))

    async def follow(self, x: Experimenter, visit: Visit, *, waits: bool = True) -> list[Done]:
        """Send requests until one fails.  ``waits``: one that a rate limit refuses is sent again later."""
        made: list[Done] = []
        for operation in visit:
            until, done = x.now + _WINDOW, await self._send(x, operation)
            while done.code == RATE_LIMITED and done.outcome == "fail" and waits and not self._is_locked_out:
                pause = await x.client.limited_for()
                self._is_locked_out = x.now + pause > until
                if not self._is_locked_out:
                    await x.sleep(pause)
                    done = await self._send(x, operation)
            made.append(done)
            self.note(done)
            if done.outcome != "ok":
                break
        return made

    async def _send(self, x: Experimenter, operation: Operation) -> Done:
        start, value, code, detail, outcome = x.now, None, "", "", "ok"
        self._sent.append(start)
        try:
            value = msgspec.to_builtins(await x.client.ask(*operation.arguments))
        except Failure as failure:
            code, detail, outcome = failure.code, failure.detail, "fail" if failure.definite else "info"
        self._sent.remove(start)
        return Done(0, operation.kind, operation.arguments, start, start, x.now, outcome, value, code, detail)  # type: ignore[arg-type]

    async def slow_down(self, x: Experimenter) -> bool:
        if self.rate <= _SLOWEST or self.set_aside[-1].code != RATE_LIMITED:
            return False
        for script in self.scripts:
            await self.visit(x, script)
        admitted = [done.start for done in self.history if done.start > x.now - 2 * _WINDOW]
        allowed = len(admitted) / (x.now - min(admitted)) if admitted else 0.0
        self.rate = round(max(_SLOWEST, min(self.rate, allowed) / 2), 1)
        await x.sleep(1.0)  # these visits count too
        return not self._is_locked_out

    async def control(self, x: Experimenter, kinds: Collection[str]) -> bool:
        async def works() -> bool:
            await x.sleep(_REST)
            for script in (one for one in self.scripts for _ in range(_CONTROLS)):  # one replica may be stuck
                if any(done.outcome != "ok" and done.name in kinds for done in await self.visit(x, script)):
                    return False
            return True

        if await works():
            return True
        await x.client.log_in_again()
        return await works()

    async def begin(self, x: Experimenter) -> None:
        async def arrive() -> None:
            due = x.now
            for script in self._turns():
                await x.sleep(max(0.0, due - x.now))
                if not self._open:
                    return
                self._tasks.append(x.spawn(self.follow(x, self.operations(script), waits=False)))
                due += len(script.steps) / self.rate

        self._open = True
        self._tasks.append(x.spawn(arrive()))

    def catch_up(self, x: Experimenter, kinds: Collection[str], seconds: float) -> None:
        def steps(script: Script) -> int:
            return next((n for n, step in enumerate(script.steps, 1) if label(step.request) in kinds), 0)

        approaching = 0

        async def join(visit: Visit) -> None:
            nonlocal approaching
            approaching += 1
            earlier = await self.follow(x, visit[:-1], waits=False)
            approaching -= 1
            if all(done.outcome == "ok" for done in earlier):
                await self.follow(x, visit[-1:], waits=False)

        async def arrive() -> None:
            due, begun, until = 0.0, 0, x.now + 1.5 * _BURST
            for script in self._turns():
                due += len(script.steps) / self.rate
                limited = any(done.code == RATE_LIMITED for done in self.set_aside)
                if due > seconds or begun == _BACKLOG or x.now > until or limited or not self._open:
                    return
                if count := steps(script):
                    self._tasks.append(x.spawn(join(self.operations(script)[:count])))
                    begun += 1
                    await x.sleep(_BURST / _BACKLOG)
                while approaching >= _APPROACHING:
                    await x.sleep(_BURST / _BACKLOG)

        if any(map(steps, self.scripts)):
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
