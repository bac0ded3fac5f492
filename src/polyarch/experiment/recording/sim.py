"""Records a simulated session.

The simulator does not depend on this module.  While a recorder is attached, every scheduled event carries the
message that caused it, so causes are known, not guessed: a message's cause is the one that its sender was
handling, however many awaits lie between.  Events started by a timer have no cause.  The events themselves,
their order and the trace stay the same.
"""

from __future__ import annotations

import bisect
import dataclasses
import itertools
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from polyarch.core import Done, Future, Task
from polyarch.core.control import Control, Experimenter
from polyarch.core.picture import snapshot_of
from polyarch.experiment.load.generator import LoadClient
from polyarch.experiment.recording.contents import parameter_names
from polyarch.experiment.recording.format import (
    ANSWER,
    CALL,
    FAILURE,
    ONEWAY,
    Delivered,
    Part,
    Sent,
    Taken,
)
from polyarch.experiment.recording.pictures import PictureLog
from polyarch.runtimes.base import EXPERIMENTER
from polyarch.runtimes.faults.kinds import FAULTS
from polyarch.runtimes.sim.events import (
    Until,
    on_answer,
    on_arrival,
    on_deadline,
    on_deep_answer,
    on_failure,
    on_oneway,
    on_oneway_arrival,
    on_request,
    on_timer,
    on_wake,
)
from polyarch.runtimes.sim.session import SimSession
from polyarch.runtimes.sim.transfers import Transfer, on_sent

LIMIT = 100_000
"""Default number of messages in a recording."""
SAMPLE = 500
"""Number of messages in a progress report, and of changes of pictures."""
_SWEEP_NS = 1_000_000
"""Time between two looks at all pictures, for each node that has one."""
_LONGEST_STEP_NS = 1_000_000_000
_NEAR_NS = 250_000_000
"""Time before and after the beginning and end of a fault in which messages are omitted last."""
_KINDS = {"call": CALL, "answer": ANSWER, "failure": FAILURE, "send": ONEWAY}
_REQUESTS = frozenset({on_arrival, on_request})
_ANSWERS = frozenset({on_answer, on_deep_answer, on_failure})
_ONEWAYS = frozenset({on_oneway, on_oneway_arrival})
_LINKS = tuple(name for name, kind in FAULTS.items() if kind.link and kind.unit)

_Context = tuple[int, int, int]
"""The cause of an event: the message being handled, the first message of its exchange, and the number of the
operation; 0: none."""
_NOTHING: _Context = (0, 0, 0)


class Powers:
    """Records all changes to processes and links, whether by the run's faults or by churn."""

    def __init__(self, control: Control, now: Callable[[], int]) -> None:
        self.disturbances: list[dict[str, Any]] = []
        self._control = control
        self._now = now
        self._open: dict[tuple[str, Any], dict[str, Any]] = {}
        for name in ("crash", "pause", "restart", "resume", "disturb", "heal", "skew"):
            setattr(control, name, getattr(self, f"_{name}")(getattr(control, name)))

    def detach(self) -> None:
        """Restore the control's methods, and stop recording."""
        for name in ("crash", "pause", "restart", "resume", "disturb", "heal", "skew"):
            delattr(self._control, name)

    def _begins(self, key: Any, kind: str, who: Any, to: Any = (), amount: float = 0.0) -> None:
        if (kind, key) not in self._open:
            fault = {"kind": kind, "who": who, "to": to, "start": self._now(), "end": None, "amount": amount}
            self._open[kind, key] = fault
            self.disturbances.append(fault)

    def _ends(self, kind: str, key: Any) -> None:
        if fault := self._open.pop((kind, key), None):
            fault["end"] = self._now()

    def _crash(self, crash: Any) -> Any:
        async def noted(process: str, **how: Any) -> None:
            self._begins(process, "crash", (process,))
            await crash(process, **how)

        return noted

    def _restart(self, restart: Any) -> Any:
        async def noted(process: str) -> None:
            await restart(process)
            self._ends("crash", process)

        return noted

    def _pause(self, pause: Any) -> Any:
        async def noted(process: str) -> None:
            self._begins(process, "pause", (process,))
            await pause(process)

        return noted

    def _resume(self, resume: Any) -> Any:
        async def noted(process: str) -> None:
            await resume(process)
            self._ends("pause", process)

        return noted

    def _skew(self, skew: Any) -> Any:
        async def noted(process: str, *, offset: float = 0.0, drift: float = 1.0) -> None:
            await skew(process, offset=offset, drift=drift)
            if offset or drift != 1.0:
                self._begins(process, "skew", (process,), amount=offset or drift)
            else:
                self._ends("skew", process)

        return noted

    def _disturb(self, disturb: Any) -> Any:
        async def noted(sources: Any, targets: Any, **how: float) -> int:
            rule: int = await disturb(sources, targets, **how)
            kind, amount = next(((k, how[k]) for k in _LINKS if how.get(k)), ("loss", how.get("mute", 0.0)))
            kind = "partition" if kind == "loss" and amount >= 1 else kind
            self._begins(rule, kind, sources, targets, amount)
            return rule

        return noted

    def _heal(self, heal: Any) -> Any:
        async def noted(rule: int | None = None) -> None:
            await heal(rule)
            for kind, key in list(self._open):
                if kind not in ("crash", "pause", "skew") and rule in (None, key):
                    self._ends(kind, key)

        return noted


class Recorder:
    """Observes a simulation from ``attach`` to ``detach``."""

    def __init__(self, session: SimSession, *, led: bool, limit: int = LIMIT) -> None:
        """``led``: whether to determine the leader; ``limit``: approximate number of messages to keep."""
        self.session = session
        self.kernel = kernel = session.kernel
        self.limit = limit
        self.begin = kernel.now
        self.end: int | None = None
        self.messages: list[Sent] = []
        self.leaders: list[tuple[int, str | None]] = []
        self.dropped = 0
        """Number of omitted messages."""
        self._seen = 0
        self._shown = self._ended = 0
        """Numbers of messages and operations that ``recent`` has returned."""
        self._told: Taken | None = None
        self._led = led
        self._looked = -1
        self._context = _NOTHING
        self._leaving: list[Sent] = []
        """Copies of the message being sent, whose events are scheduled next."""
        self._lost: Sent | None = None
        """The message that was just lost."""
        self._asked: dict[Task, int] = {}
        """The last call of each waiting task."""
        self._under_way: dict[Transfer, _Context] = {}
        """The causes of large messages, whose events are replaced later."""
        self._held: dict[int, tuple[Any, _Context]] = {}
        """Events that wait until a node is ready for them, by identity."""
        self._one_in = [1, 1]
        """Sampling rates near faults and elsewhere: one message in this many is kept."""
        self.pictures = PictureLog(session.system, self.begin)
        self._senders: dict[str, None] = {}
        """The nodes that have sent something since the last look at pictures."""
        self._sweep()
        self.powers = Powers(session.control, lambda: kernel.now)
        kernel.wrap = self._scheduled
        kernel.observer = self._observed
        if led:
            self._look()

    def detach(self) -> None:
        """Stop recording."""
        if self.end is not None:
            return
        self.end = self.kernel.now
        self._sweep()
        self.kernel.observer = None
        self.kernel.wrap = None
        self.powers.detach()
        if len(self.messages) > self.limit or self.dropped:
            self._leave_out()

    def operations(self) -> list[tuple[int, Done]]:
        """The operations of the load so far, each with the number that its messages carry."""
        nodes = [env.node for env in self.kernel.directory.values()]
        loads = [node for node in nodes if isinstance(node, LoadClient)]
        return [one for node in loads for one in zip(node.numbered, node.history)]

    def deliveries(self) -> list[Delivered]:
        """The deliveries that the pictures have shown since the last call."""
        return self.pictures.deliveries()

    async def recent(self, x: Experimenter) -> tuple[Taken, list[tuple[int, Done]]]:
        """Events since the last call: a sample of the messages, and completed operations."""
        if self._told is None:
            self._told = self.taken()
        new = list(itertools.takewhile(lambda m: m.number > self._shown, reversed(self.messages)))[::-1]
        self._shown = self._seen
        load: Any = self.kernel.directory["loadclient"].node
        ended = list(zip(load.numbered[self._ended :], load.history[self._ended :]))
        self._ended += len(ended)
        sample = thinned(new, self.powers.disturbances, SAMPLE, [1, 1])
        news = self.pictures.news(SAMPLE)
        return dataclasses.replace(self._told, messages=sample, end=self.kernel.now, pictures=news), ended

    async def so_far(self, x: Experimenter) -> tuple[Taken, list[tuple[int, Done]]]:
        """All events and operations, while the load goes on."""
        return self.taken(), self.operations()

    async def step(self) -> None:
        """Advance the simulation until the next message is sent."""
        seen, until = self._seen, self.kernel.now + _LONGEST_STEP_NS
        while self._seen == seen and self.kernel.now < until:
            await Until(max(self.kernel.next, self.kernel.now + 1))

    def taken(self, begin: int | None = None, end: int | None = None) -> Taken:
        """The events between two times of the simulation in ns; by default all of them."""
        parts = _parts(self.session)
        places = {part.name: number for number, part in enumerate(parts)}
        homes = {
            address: places[env.process.name]
            for address, env in self.kernel.directory.items()
            if env.process.name in places
        }
        return Taken(
            parts, homes, self.messages, self.powers.disturbances, self.leaders, self.dropped,
            self.begin if begin is None else begin, (self.end or self.kernel.now) if end is None else end,
            self.pictures.whole(), parameter_names(self.session.system),
        )  # fmt: skip

    # -- events -----------------------------------------------------------------------------------------

    def _observed(
        self, kind: str, time: int, sender: str, target: str, method: Any, value: Any, arrivals: Sequence[int]
    ) -> None:
        """A message leaves."""
        if self._led and time != self._looked:
            self._look()
        self._leaving.clear()
        self._lost = None
        if EXPERIMENTER in (sender, target):
            return
        self._senders[sender] = None
        cause, exchange, operation = self._context
        for arrival in arrivals or (None,):
            self._seen += 1
            message = Sent(
                self._seen, time, arrival, sender, target, _KINDS[kind], method.name, value, cause,
                exchange or self._seen, operation,
            )  # fmt: skip
            self.messages.append(message)
            if kind == "failure" and arrival is not None:
                self.pictures.note_failure(message)
            if arrival is not None:
                self._leaving.append(message)
            elif kind != "send":
                self._lost = message
        if len(self.messages) > 2 * self.limit:
            self._leave_out()

    def _scheduled(self, event: tuple[Any, ...]) -> tuple[Any, ...]:
        """An event is being scheduled: store its cause."""
        handler = event[0]
        if held := self._held.pop(id(event), None):
            return _happens, event, self, held[1]
        cause, exchange, operation = self._context
        if handler in _REQUESTS or handler in _ANSWERS or handler is on_deadline:
            caller: Task = event[1]
            if caller.operation:
                operation = caller.operation
            elif not self.kernel.detailed:  # if no costs are counted, only the recorder uses this number
                caller.operation = operation
            asked = self._asked.pop(caller, 0) if handler not in _REQUESTS else 0
            if handler is on_deadline:  # the call or its answer is lost, or the answer would be too late
                gone = self._lost or (self._leaving[0] if self._leaving else None)
                self._leaving.clear()
                if gone is not None and gone.kind == CALL:
                    asked = gone.number
                elif gone is not None:
                    gone.call = asked
                cause = asked or cause
            elif self._leaving:
                message = self._leaving.pop(0)
                message.operation = operation
                message.call = asked
                cause, exchange = message.number, message.exchange
                if handler in _REQUESTS:
                    self._asked[caller] = cause
        elif handler in _ONEWAYS or (handler is on_wake and self._leaving):  # or the start of a process
            operation = (handler in _ONEWAYS and event[4]) or operation
            if self._leaving:
                message = self._leaving.pop(0)
                message.operation = operation
                cause, exchange = message.number, message.exchange
        elif handler is on_sent:
            cause, exchange, operation = self._under_way.setdefault(event[2], self._context)
        elif handler is on_timer and not isinstance(getattr(event[2].function, "__self__", None), Future):
            cause = exchange = operation = 0
        return _happens, event, self, (cause, exchange, operation)

    def happens(self, event: tuple[Any, ...], context: _Context) -> None:
        """An event is being executed."""
        self._context = context
        self._leaving.clear()  # messages sent earlier do not belong to this event
        self._lost = None
        handler = event[0]
        if handler in _REQUESTS or handler in _ONEWAYS:
            env = event[3] if handler in _REQUESTS else event[1]
            if env.process.paused or env.inbox is not None:
                self._held[id(event)] = event, context
        handler(event)
        if handler is on_sent and event[2] not in self.kernel.transfers.under_way:
            self._under_way.pop(event[2], None)
        self._context = _NOTHING
        if self.pictures.addresses and self.end is None:
            self._look_at_pictures(event, context[0])

    def _look_at_pictures(self, event: tuple[Any, ...], cause: int) -> None:
        """Record what an event has changed.  A crash, or a timer from before the recording, changes nodes
        without an event of theirs, so all nodes are looked at from time to time."""
        action, *arguments = event
        env = arguments[2] if action in _REQUESTS else next(iter(arguments), None)
        if isinstance(env, Task):
            env = env.env
        self._look_at(getattr(env, "address", ""), cause)
        for sender in self._senders:
            if sender != getattr(env, "address", ""):
                self._look_at(sender, 0)
        self._senders.clear()
        if self.kernel.now >= self._next_sweep or self.kernel.lives != self._lives:
            self._sweep()

    def _sweep(self) -> None:
        self._lives = self.kernel.lives
        self._next_sweep = self.kernel.now + _SWEEP_NS * max(50, len(self.pictures.addresses))
        for address in self.pictures.addresses:
            self._look_at(address, 0)

    def _look_at(self, address: str, cause: int) -> None:
        if address not in self.pictures.numbers:
            return
        env = self.kernel.directory[address]
        if env.node is None or env.inbox is not None:  # it is dead, or has not finished starting
            self.pictures.note_restart(address)
            return
        picture = snapshot_of(env.node)
        if self.pictures.differs(address, picture):
            self.pictures.add(self.kernel.now, address, picture, self._message(cause))

    def _message(self, number: int) -> Sent | None:
        """The message with a number, unless it was omitted."""
        at = bisect.bisect_left(self.messages, number, key=lambda message: message.number)
        return self.messages[at] if at < len(self.messages) and self.messages[at].number == number else None

    def _look(self) -> None:
        """Record the current leader."""
        self._looked = self.kernel.now
        asking = self.session.control.leader()
        try:
            asking.send(None)
        except StopIteration as told:
            if not self.leaders or self.leaders[-1][1] != told.value:
                self.leaders.append((self.kernel.now, told.value))

    # -- omitting messages -------------------------------------------------------------------------------

    def _leave_out(self) -> None:
        """Keep approximately the wanted number of messages: either all that belong together or none of them,
        with priority for failures and for messages near faults."""
        kept = thinned(self.messages, self.powers.disturbances, self.limit, self._one_in)
        self.dropped += len(self.messages) - len(kept)
        self.messages = kept


def thinned(
    messages: list[Sent], disturbances: Sequence[Mapping[str, Any]], limit: int, one_in: list[int]
) -> list[Sent]:
    """Reduce the messages to approximately the wanted number.  ``one_in``: the sampling rates near faults and
    elsewhere, which are increased as necessary."""
    times = [t for d in disturbances for t in (d["start"], d["end"]) if t is not None]
    special = {
        m.whole
        for m in messages
        if m.kind == FAILURE or m.arrival is None or any(abs(m.time - t) < _NEAR_NS for t in times)
    }
    while True:
        kept = [m for m in messages if _chosen(m.whole, one_in[m.whole not in special])]
        if len(kept) <= limit:
            return kept
        usual = sum(m.whole not in special for m in kept)
        one_in[usual > limit // 4] *= 2


def _happens(event: tuple[Any, ...]) -> None:
    event[2].happens(event[1], event[3])


def _chosen(whole: int, one_in: int) -> bool:
    """Select one in ``one_in``, evenly spread; a higher rate selects a subset of the same ones."""
    return one_in == 1 or (abs(whole) * 2_654_435_761 >> 7) % one_in == 0


def _parts(session: SimSession) -> tuple[Part, ...]:
    """The processes, clients first."""
    own = {process.name: process.role for process in session.system.processes()}
    found = []
    for name, process in session.kernel.processes.items():
        if name == EXPERIMENTER:
            continue
        if name not in own:
            found.append(Part(name, "client"))
            continue
        component = own[name].component
        found.append(Part(name, process.role, type(component).__name__ if component else ""))
    return tuple(sorted(found, key=lambda part: part.role != "client"))
