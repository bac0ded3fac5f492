"""One user of a load, on an otherwise idle system."""

import contextlib
import itertools
from collections.abc import Callable, Mapping

from polyarch.core import Done, Failure, Operation, Random
from polyarch.core.control import Experimenter
from polyarch.diagnosis.copy.durations import QUIET
from polyarch.diagnosis.copy.observing.observer import Observer
from polyarch.diagnosis.copy.observing.stores import Stores
from polyarch.diagnosis.copy.settle import Settler
from polyarch.diagnosis.oracle.observation import Answer, Observation
from polyarch.diagnosis.outages.load.users import Scripted
from polyarch.diagnosis.outages.subject import awaited
from polyarch.own_systems.requests.job import is_expected, names_of
from polyarch.own_systems.requests.visits import Script


class Visitor(Observer):
    """Makes single visits, and observes them."""

    def __init__(self, stores: Stores, users: Scripted, seed: int, replicas: Mapping[str, str]) -> None:
        super().__init__(stores, replicas)
        self.users, self.settler = users, Settler(self)
        self.random, self.numbers = Random(seed).fork("calls"), itertools.count()

    async def read_back(self, x: Experimenter, done: Done) -> int | None:
        """How often the user's own audit finds the work of a request."""
        with contextlib.suppress(Failure):
            return (await self.subject.job.look(x.client, everything=False)).times(done)
        return None

    def visit(self, script: Script, user: str = "0") -> tuple[Operation, ...]:
        """The requests of a new visit.  A new user stays after a failure, in order to try again."""
        name = f"calls {next(self.numbers)}"
        return tuple(script.visit(self.random, name, name if script.new_user else user))

    async def send(self, x: Experimenter, operation: Operation) -> Done:
        """Send a request.  It stays out of the history, or a later fault would be blamed for its fate."""
        (done,) = await self.users.follow(x, (operation,))
        if self.users.history and self.users.history[-1] is done:
            self.users.history.pop()
        return done

    async def silence(self, seconds: float) -> None:
        """Wait until the wires have been silent for so long."""
        await awaited(self.settler.wait(seconds))

    async def settled(self, seen: Observation, deserved: Callable[[Observation], float]) -> Observation:
        """The observation with its calls and changes, after the silence that it has ``deserved``."""
        seconds = QUIET
        while True:
            await self.silence(seconds)
            seen = await awaited(self.completed(seen))
            if deserved(seen) <= seconds:
                return seen
            seconds = deserved(seen)


def mark_of(operation: Operation | Done) -> str:
    """The value of ``{unique}`` in its visit."""
    return str(operation.arguments[4].get("unique", ""))


def answer_of(request: str, done: Done) -> Answer:
    """What the user has received."""
    status, seconds = (
        done.code.removeprefix("http-") or str(done.value["status"]),
        round(done.end - done.start, 4),
    )
    if is_expected(done):
        return Answer(request, "accepted", status, seconds)
    return Answer(request, "none" if done.code == "timeout" else "error", status, seconds)


def begun(request: str, done: Done) -> Observation:
    """An observation that has only one answer so far."""
    return Observation(marks=tuple(names_of(done)), answers=(answer_of(request, done),))
