"""Interactive control of a run: the user's orders are executed, and become ``--fault`` options that repeat
them.

Orders come from other threads (a page's server) and are executed between two events.  A simulation is slowed
down for this: by default a virtual second takes a real one.
"""

from __future__ import annotations

import contextlib
import dataclasses
import math
import time
from collections import deque
from collections.abc import Callable
from concurrent import futures
from queue import Empty, SimpleQueue
from typing import Any, Literal

import msgspec

from polyarch.core import Done, Failure, Future, Record, Task
from polyarch.core.control import Experimenter
from polyarch.experiment.interrupts import look
from polyarch.experiment.load.generator import USUAL, Load, LoadClient
from polyarch.experiment.recording.format import Delivered, Locate, Run, Taken, assembled
from polyarch.experiment.recording.live import LiveRecorder
from polyarch.experiment.recording.news import Message, News, Operation
from polyarch.experiment.recording.sim import Recorder
from polyarch.runtimes.faults.spec import CLIENT, LEADER, BadFault, Fault, changes_of, inject

_TICK = 0.02
"""Real seconds between two checks for orders."""
_TELL = 0.1
"""Real seconds between two reports."""
_SUMMARY = 1.0
"""Real seconds between two reports with enough data for sentences."""
_RECENT = 10_000
"""Number of operations for these sentences."""


class Order(Record, forbid_unknown_fields=True):
    """A user's order."""

    do: Literal["crash", "pause", "partition", "delay", "load", "speed", "pace", "step"]
    what: str = ""
    """For a fault: its process, or its link (``server-0|server-1``), in the format of ``--fault``.  If it is
    already broken, it is repaired."""
    amount: float = 0.0
    """Factor for the load's rate; or virtual seconds per real second (0: pause); or seconds of delay.
    Unlike ``speed``, ``pace`` does not end a pause."""


class Report(Record):
    """Changes since the last report."""

    run: Run
    """The processes, all faults so far, and the latest changes of pictures."""
    messages: list[Message]
    operations: list[Operation]
    """Samples of the latest ones."""
    summary: Run | None
    """Occasionally: the last operations, without their messages."""
    command: str
    """The command that repeats the run."""
    load: float
    """Current factor of the load's rate."""
    speed: float | None
    """Virtual seconds per real second; None: time is real."""
    pace: float
    """The speed at which a paused simulation resumes."""
    ordered: dict[str, str]
    """The processes and links that orders have broken, each with the kind of its fault."""
    problem: str
    """Why the last order could not be executed."""
    succeeded: int = 0
    """Operations that have succeeded since the load began; ``operations`` has only a sample."""
    failed: int = 0
    """Operations that have failed, or ended with an unknown outcome."""
    deliveries: list[Delivered] = []


@dataclasses.dataclass
class _Ordered:
    """A fault that the user ordered."""

    heads: list[str]
    what: str | None
    """Its process or its link; None: the load."""
    start: float
    undone: Future[None]
    end: float | None = None

    def texts(self, until: float) -> list[str]:
        """In the format of ``--fault``, for a load of ``until`` seconds."""
        end = f"-{_number(until if self.end is None else self.end)}"
        if self.end is None and self.heads[0].startswith("crash"):
            end = ""
        return [f"{head}@{_number(self.start)}{end}" for head in self.heads]


class Steering:
    """Controls a load, and reports its progress."""

    def __init__(
        self,
        tell: Callable[[Report], None],
        ending: Callable[[], None],
        again: Callable[..., str],
        answers: frozenset[str],
        locate: Locate = lambda _: None,
        **about: Any,
    ) -> None:
        """``ending``: called as soon as the load is over; ``again``: returns the command for a ``duration``
        and ``faults``; ``answers``: codes of refusals that are correct results; ``about``: the constant
        fields of a ``Run``."""
        self._ending = ending
        self._news = News(answers, locate)
        self._locate = locate
        self._wanted: SimpleQueue[futures.Future[Run]] = SimpleQueue()
        self._tell = tell
        self._again = again
        self._answers = answers
        self._about = about
        self._orders: SimpleQueue[Order] = SimpleQueue()
        self._ordered: list[_Ordered] = []
        self._tasks: list[Task] = []
        self._recent: deque[tuple[int, Done]] = deque(maxlen=_RECENT)
        self._seconds = self._begin = self._duration = 0.0
        self._speed: float | None = 1.0 if about["runtime"] == "sim" else None
        self._steps = self._succeeded = self._failed = 0
        self._load = 1.0
        self._pace = 1.0
        self._led = False
        self._problem = self._reported = ""

    def order(self, order: Order) -> None:
        """Queue an order.  May be called from any thread."""
        self._orders.put(order)

    def recording(self) -> futures.Future[Run]:
        """Ask for the recording so far, which never comes once the load is over.  May be called from any
        thread."""
        wanted: futures.Future[Run] = futures.Future()
        self._wanted.put(wanted)
        return wanted

    @property
    def faults(self) -> list[str]:
        """The orders so far, in the format of ``--fault``."""
        return [text for one in self._ordered for text in one.texts(self._until)]

    @property
    def command(self) -> str:
        """The command that repeats the run."""
        return self._again(duration=self._until, faults=self.faults)

    @property
    def _until(self) -> float:
        """Duration of the load so far, rounded up: in a simulation to a time up to which a shorter load
        equals a longer one."""
        piece = 0.1 if self._speed is None else USUAL
        return round(min((math.floor(self._seconds / piece) + 1) * piece, self._duration), 6)

    async def steer(
        self,
        x: Experimenter,
        load: Load,
        recorder: Recorder | LiveRecorder,
        begin: float,
        read: Callable[[str], Fault],
        faults: list[Fault],
    ) -> None:
        """Execute orders and report until the load is over.  ``begin``: its start; ``read``: parses a fault,
        or raises ``BadFault``; ``faults``: the run's list of faults, to which ordered ones are added."""
        end = begin + load.duration
        self._begin, self._duration = begin, load.duration
        due = told = summed = time.monotonic()
        while x.now < end:
            self._seconds = round(x.now - begin, 2 if self._speed is None else 6)
            while (order := self._next()) is not None:
                await self._obey(x, order, load, begin, read, faults)
            while not self._wanted.empty():
                run = self._run(*await recorder.so_far(x), load)
                self._wanted.get().set_result(msgspec.structs.replace(run, command=self.command))
            summary = (now := time.monotonic()) >= summed
            if now >= told:
                told = now + _TELL
                summed = now + _SUMMARY if summary else summed
                await self._report(x, recorder, load, summary=summary)
            if self._speed is None or isinstance(recorder, LiveRecorder):
                await x.sleep(min(_TICK, end - x.now))
                continue
            look()
            if (
                summary and recorder.kernel.progress is not None
            ):  # which is called rarely when there are few events
                recorder.kernel.progress(x.now)
            due = max(due + _TICK, time.monotonic() - _TELL)
            time.sleep(max(0.0, due - time.monotonic()))  # the whole simulation waits
            if self._steps:
                self._steps -= 1
                told = 0.0
                await recorder.step()
            else:  # to a round time, which the command can express
                to = begin + round(x.now - begin + _TICK * self._speed, 6)
                await x.sleep(max(0.0, min(to, end) - x.now))
        await self.repair(x)

    async def repair(self, x: Experimenter) -> None:
        """The load is over: repair everything that is still broken."""
        self._ending()
        self._seconds = min(x.now - self._begin, self._duration)
        for one in self._ordered:
            one.undone.set(None)
        for task in self._tasks:
            await task

    def _next(self) -> Order | None:
        try:
            return self._orders.get_nowait()
        except Empty:
            return None

    async def _obey(
        self,
        x: Experimenter,
        order: Order,
        load: Load,
        begin: float,
        read: Callable[[str], Fault],
        faults: list[Fault],
    ) -> None:
        if self._problem == self._reported:  # otherwise a quick next order would hide it
            self._problem = self._reported = ""
        if order.do == "speed":
            self._speed = None if self._speed is None else min(max(order.amount, 0.0), 1.0)
            self._pace = self._speed or self._pace
        elif order.do == "pace":
            self._pace = min(max(order.amount, 1e-6), 1.0)
            self._speed = self._speed and self._pace
        elif order.do == "step":
            self._steps += self._speed is not None
        elif order.do == "load":
            if load.rate is not None and order.amount > 0:
                self._change(order.amount, x)
                self._tasks.append(x.spawn(_accelerate(x, order.amount)))
        elif broken := [one for one in self._ordered if one.what == order.what and one.end is None]:
            for one in broken:
                one.end = max(self._seconds, one.start + 1e-6)
                one.undone.set(None)
        else:
            amount = f"{_number(order.amount)}:" if order.do == "delay" else ""
            one = _Ordered([f"{order.do}:{amount}{order.what}"], order.what, self._seconds, x.future())
            who = await x.control.leader() if self._led and order.do in ("crash", "pause") else None
            try:
                fault = read(*one.texts(load.duration))
            except BadFault as error:
                self._problem = str(error)
                return
            if who == order.what:  # with another seed, or live, the leader may be different
                one.heads = [f"{order.do}:{LEADER}"]
            elif order.do == "partition" and self._speed is not None and CLIENT not in fault.sources:
                # In a partitioned simulation, both sides get their own clients, which do not exist here.
                a, _, b = order.what.partition("|")
                one.heads = [f"partition:{a}>{b}", f"partition:{b}>{a}"]
            faults.append(fault)
            self._ordered.append(one)
            self._tasks.append(x.spawn(self._do(x, fault, begin, load, one)))

    def _change(self, factor: float, x: Experimenter) -> None:
        """Record a change of the load.  While the simulation is paused, only the last one counts."""
        self._load = factor
        for one in [one for one in self._ordered if one.what is None and one.end is None]:
            one.end = self._seconds
            if one.start == one.end:
                self._ordered.remove(one)
        if factor != 1:
            self._ordered.append(_Ordered([f"load:{factor:g}x"], None, self._seconds, x.future()))

    async def _do(self, x: Experimenter, fault: Fault, begin: float, load: Load, ordered: _Ordered) -> None:
        try:
            await inject(x, fault, begin, begin + load.duration, undone=ordered.undone)
        except (LookupError, Failure) as error:  # this part does not support the fault
            self._problem = str(error)

    async def _report(
        self, x: Experimenter, recorder: Recorder | LiveRecorder, load: Load, *, summary: bool
    ) -> None:
        taken, history = await recorder.recent(x)
        self._led = bool(taken.leaders)
        good = sum(one.ok or one.code in self._answers for _, one in history)
        self._succeeded += good
        self._failed += len(history) - good
        # Sentences do not need values, which are slow to format.
        self._recent += ((n, msgspec.structs.replace(one, arguments=(), value=None)) for n, one in history)
        self._reported = self._problem
        bare = dataclasses.replace(taken, messages=())
        self._tell(
            Report(
                run=self._run(bare, (), load),
                messages=self._news.messages(taken),
                operations=self._news.operations(history, taken.begin * 1e-9),
                summary=self._run(bare, self._recent, load) if summary else None,
                command=self.command,
                load=self._load,
                speed=self._speed,
                pace=self._pace,
                ordered={
                    fault.what: fault.heads[0].partition(":")[0]
                    for fault in self._ordered
                    if fault.what is not None and fault.end is None
                },
                problem=self._problem,
                succeeded=self._succeeded,
                failed=self._failed,
                deliveries=recorder.deliveries(),
            )
        )

    def _run(self, taken: Taken, history: Any, load: Load) -> Run:
        return assembled(
            taken, history, since=taken.begin * 1e-9, answers=self._answers, locate=self._locate,
            duration=(taken.end - taken.begin) // 1000, rate=load.rate, clients=load.clients, command="",
            changes=(*load.changes, *changes_of(self.faults)), **self._about,
        )  # fmt: skip


async def _accelerate(x: Experimenter, speed: float) -> None:
    with contextlib.suppress(Failure):
        await x.at("loadclient", LoadClient).accelerate(speed)


def _number(value: float) -> str:
    """Seconds to a microsecond, without needless digits."""
    return f"{value:.6f}".rstrip("0").rstrip(".")
