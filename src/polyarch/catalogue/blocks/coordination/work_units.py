"""Work units for workers that come and go, are slow, or return wrong results.

Anderson, "BOINC: a system for public-resource computing and storage", GRID 2004 (matching results); Sarmenta,
"Sabotage-tolerance mechanisms for volunteer computing systems", FGCS 18(4), 2002 (voting, spot checks); Dean
and Ghemawat, "MapReduce", OSDI 2004, section 3.6 (backup tasks).

A unit is given to as many workers as its result needs votes.  If results differ, further workers get the
unit, until ``quorum`` results match.  A worker has one unit at a time: if it asks for another one, the first
was lost.  A worker that is silent for longer than the ``deadline`` is given up.  An idle worker gets the unit
that has been in progress for longest (a *backup task*), if that is unusually long: it does not matter whether
the first worker is slow, dead or disconnected.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Hashable
from math import inf
from typing import Generic, TypeVar

from polyarch.core import Future, Node, Picture, Timeout

T = TypeVar("T")
R = TypeVar("R", bound=Hashable)


class Unit(Generic[T, R]):
    """One piece of work."""

    __slots__ = ("accept", "backed", "given", "number", "queued", "results", "running", "task")

    def __init__(self, number: int, task: T, accept: Callable[[R], None]) -> None:
        self.number = number
        self.task = task
        self.accept = accept
        """Called with the result when enough workers agree on it."""
        self.results: dict[str, R] = {}
        """By worker."""
        self.given: set[str] = set()
        """Workers that have got it; only they may vote."""
        self.running: set[str] = set()
        """Workers that are processing it."""
        self.queued = 0
        """The number of further workers that should get it."""
        self.backed = False
        """Whether there is a backup task."""

    def may_go_to(self, worker: str) -> bool:
        """Each worker has one vote."""
        return worker not in self.results and worker not in self.running


class Units(Generic[T, R]):
    """Assigns units to workers, and decides which results are accepted."""

    def __init__(
        self,
        *,
        quorum: int = 1,
        copies: int = 1,
        deadline: float = inf,
        backup: float = inf,
        incarnation: int = 0,
    ) -> None:
        """``quorum``: the number of results that must match; ``copies``: workers that get a unit at once, if
        more; ``deadline``: seconds; ``backup``: the multiple of the mean duration after which another worker
        gets the unit too; ``incarnation``: of the node, because results may arrive after its restart."""
        self.quorum = quorum
        self.copies = max(copies, quorum)
        self.deadline = deadline
        self.backup = backup
        self.open: dict[int, Unit[T, R]] = {}
        self.queue: deque[Unit[T, R]] = deque()
        self.started: dict[str, tuple[Unit[T, R], float]] = {}
        """Each worker's unit and the time when it got it; the oldest first."""
        self.banned: set[str] = set()
        self.means: dict[type, float] = {}
        """Mean seconds per unit, by kind of task."""
        self.last = incarnation << 32
        """The number of the last unit."""
        self.given = self.accepted = 0
        self.news = ""
        """The last decision about a late or lying worker, for the viewer."""
        self._late: dict[float, tuple[str, ...]] = {}
        """The workers whose tasks got a backup at the same time as the last one."""

    def add(self, task: T, accept: Callable[[R], None]) -> None:
        """Add a task."""
        self.last += 1
        unit = self.open[self.last] = Unit(self.last, task, accept)
        self._queue(unit, self.copies)

    def take(self, worker: str, now: float) -> Unit[T, R] | None:
        """A unit for an idle worker."""
        if worker in self.banned:
            return None
        self._give_up(worker)
        while self.started:
            oldest, (_, since) = next(iter(self.started.items()))
            if now - since < self.deadline:
                break
            self._give_up(oldest)
            self.news = f"gives up on {oldest}, whose deadline has passed"
        unit = self._next(worker) or self._backup(worker, now)
        if unit is not None:
            self.given += 1
            unit.given.add(worker)
            unit.running.add(worker)
            self.started[worker] = unit, now
        return unit

    def finish(self, worker: str, number: int, result: R, now: float) -> None:
        """A worker returns a result.  It counts if the worker has got the unit, even if it was given up."""
        if worker in self.started and self.started[worker][0].number == number:
            unit, since = self.started.pop(worker)
            mean = self.means.setdefault(type(unit.task), now - since)
            self.means[type(unit.task)] += (now - since - mean) / 8
        if number not in self.open or worker in self.banned:
            return
        unit = self.open[number]
        if worker not in unit.given or worker in unit.results:
            return
        unit.running.discard(worker)
        unit.results[worker] = result
        if sum(other == result for other in unit.results.values()) >= self.quorum:
            self.accepted += 1
            del self.open[number]
            unit.accept(result)
        else:
            self._ask_others(unit)

    def ban(self, worker: str) -> None:
        """A worker has returned a wrong result: it gets no more units, and its votes on open units are
        removed."""
        self.banned.add(worker)
        self.news = f"bans {worker} for a wrong result"
        self._give_up(worker)
        for unit in self.open.values():
            if unit.results.pop(worker, None) is not None:
                self._ask_others(unit)

    def _give_up(self, worker: str) -> None:
        """Stop waiting for a worker's unit."""
        if worker in self.started:
            unit, _ = self.started.pop(worker)
            unit.running.discard(worker)
            unit.backed = False
            if unit.number in self.open:
                self._ask_others(unit)

    def _ask_others(self, unit: Unit[T, R]) -> None:
        """Assign the unit to as many further workers as a quorum still needs."""
        votes = max(Counter(unit.results.values()).values(), default=0)
        self._queue(unit, self.quorum - votes - len(unit.running))

    def _queue(self, unit: Unit[T, R], workers: int) -> None:
        """Queue the unit for this many further workers."""
        while unit.queued < workers:
            unit.queued += 1
            self.queue.append(unit)

    def _next(self, worker: str) -> Unit[T, R] | None:
        """The first queued unit that is not done and that the worker has not had yet."""
        while self.queue and self.queue[0].number not in self.open:
            self.queue.popleft()
        for at, unit in enumerate(self.queue):
            if unit.number in self.open and unit.may_go_to(worker):
                del self.queue[at]
                unit.queued -= 1
                return unit
        return None

    def _backup(self, worker: str, now: float) -> Unit[T, R] | None:
        """The unit that has been in progress for longest, if that is unusual for its kind."""
        for first, (unit, since) in self.started.items():
            usual = self.means.get(type(unit.task), inf)
            late = now - since >= self.backup * usual
            if late and not unit.backed and unit.number in self.open and unit.may_go_to(worker):
                unit.backed = True
                self._late = {now: (*self._late.get(now, ()), first)}
                *earlier, last = self._late[now]
                self.news = f"gives the late task of {last} to another worker too"
                if earlier:
                    self.news = f"gives the late tasks of {', '.join(earlier)} and {last} to others too"
                return unit
        return None


class Desk(Generic[T, R]):
    """The queue at which workers ask a node for units and wait for them."""

    def __init__(self, node: Node, units: Units[T, R], period: float = 0.05) -> None:
        """``period``: seconds between checks for overdue units."""
        self.node = node
        self.units = units
        self.period = period
        self.waiting: dict[str, Future[Unit[T, R]]] = {}
        self.looking = False

    def picture(self) -> Picture:
        """The picture of the node that has this desk."""
        return Picture(state={"open tasks": len(self.units.open)}, news=self.units.news)

    async def do(self, task: T) -> R:
        """Have a task done, however long it takes, and return the result."""
        done: Future[R] = self.node.future()
        self.units.add(task, done.set)
        self.serve()
        return await done

    async def next(self, worker: str, patience: float = 5.0) -> Unit[T, R] | None:
        """The next unit for a worker; None if there is none within ``patience`` seconds."""
        if unit := self.units.take(worker, self.node.now):
            return unit
        mine: Future[Unit[T, R]] = self.node.future()
        self.waiting[worker] = mine
        self.look_again()
        try:
            return await mine.within(patience)
        except Timeout:
            return None
        finally:
            if self.waiting.get(worker) is mine:
                del self.waiting[worker]

    def finish(self, worker: str, number: int, result: R) -> None:
        """A worker returns a result; if results differ, another worker gets the unit."""
        self.units.finish(worker, number, result, self.node.now)
        self.serve()

    def serve(self) -> None:
        """Assign units to waiting workers."""
        for worker in list(self.waiting) if self.units.open else ():
            if unit := self.units.take(worker, self.node.now):
                self.waiting.pop(worker).set(unit)
        self.look_again()

    def look_again(self) -> None:
        """Check again later, if workers wait although not all units are done: assigned units may become
        overdue."""

        def look() -> None:
            self.looking = False
            self.serve()

        if self.waiting and self.units.open and not self.looking:
            self.looking = True
            self.node.after(self.period, look)
