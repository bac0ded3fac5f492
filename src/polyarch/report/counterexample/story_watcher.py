"""Observes the replay of a schedule: its messages and their fates, lost writes, and exceptions."""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Iterable, Iterator
from typing import Any, cast

from polyarch.checking.simulated.moments import OF_ONE_MESSAGE, moment_of
from polyarch.checking.simulated.result import Result
from polyarch.core.errors import in_words
from polyarch.experiment.recording.sim import Recorder
from polyarch.report.counterexample.fault_sentences import outages
from polyarch.report.counterexample.story_lines import Event
from polyarch.report.counterexample.story_losses import lost_writes


@dataclasses.dataclass(eq=False)
class Message:
    """A message.  ``Watcher.delivered`` gives it the names of processes, and seconds of the load."""

    time: float
    source: str
    goal: str
    kind: str
    method: str
    value: Any
    arrivals: list[float]
    request: Message | None = None
    """The call that it answers."""
    deadline: float = math.inf
    """When its sender stops waiting for the answer."""
    note: str = ""
    """What its arrow does not show."""
    faults: tuple[str, ...] = ()
    """The kinds of the faults that struck this very message."""
    loss: str = ""
    """Why it never arrived, if a crash is the cause."""
    from_host: bool = False
    """Whether it is a failure that stands in for the answer of a crashed process."""
    held: dict[float, float] = dataclasses.field(default_factory=dict)
    """For each arrival at a paused process: when the process continues; infinite if it never does."""
    number: int = 0
    """Its number in the watcher's recording; 0 if it is not there."""

    @property
    def asks(self) -> bool:
        return self.kind in ("call", "send")


class Watcher:
    """The ``watch`` of one replay."""

    def __init__(self) -> None:
        self.messages: list[Message] = []
        self._homes: dict[str, str] = {}
        self._calls: dict[tuple[Any, ...], Message] = {}
        self._leaving: Message | None = None
        self._unsynced: list[tuple[float, str, str]] = []
        """The time, the process, and what it loses in words."""
        self._paused: dict[str, float] = {}
        """Since when each process is paused."""
        self._pauses: list[tuple[str, float, float, bool]] = []
        """The pauses that are over: the process, the start, the end, and whether a crash ended it."""

    def __call__(self, session: Any) -> None:
        kernel = self._kernel = session.kernel
        self.recorder = Recorder(session, led=False)
        """It knows which message has caused which."""
        self._record, self._wrap = kernel.observer, kernel.wrap
        kernel.observer, kernel.wrap = self._sent, self._scheduled
        self._bugs, self._unconnected = kernel.bugs, kernel.unconnected
        self._homes = {address: env.process.name for address, env in kernel.directory.items()}
        control = session.control
        crash, pause, resume = control.crash, control.pause, control.resume

        def end_pause(name: str, *, crashed: bool) -> None:
            if name in self._paused:
                self._pauses.append((name, self._paused.pop(name), kernel.now / 1e9, crashed))

        async def paused(name: str) -> None:
            await pause(name)
            if kernel.processes[name].paused:
                self._paused.setdefault(name, kernel.now / 1e9)

        async def resumed(name: str) -> None:
            end_pause(name, crashed=False)
            await resume(name)

        async def noted(name: str, **how: Any) -> None:
            process = kernel.processes[name]
            journals = [env._disk._journal for env in process.envs if env._disk]
            if any(journals) and process.up and (how.get("power") or not process.spec.page_cache):
                lost = lost_writes(journals, how.get("kept", 0.0))
                self._unsynced.append((kernel.now / 1e9, name, f"{name} loses {lost}"))
            end_pause(name, crashed=True)
            await crash(name, **how)

        control.crash, control.pause, control.resume = noted, paused, resumed

    def _sent(
        self, kind: str, time: int, sender: str, target: str, method: Any, value: Any, arrivals: Any
    ) -> None:
        message = Message(time / 1e9, sender, target, kind, method.name, value, [at / 1e9 for at in arrivals])
        self._record(kind, time, sender, target, method, value, arrivals)
        message.number = next((m.number for m in self.recorder.messages[-1:] if m.value is value), 0)
        if kind == "failure" and not self._kernel.directory[sender].up:
            message.note = f"{self._home(sender)} is down, so its host answers"
            message.from_host = True
        self.messages.append(message)
        self._leaving = None if kind == "send" else message

    def _scheduled(self, event: tuple[Any, ...]) -> tuple[Any, ...]:
        """The event after a call or an answer is its arrival or its timeout.  Both name the caller's task and
        token, which identify the call.  A call's arrival also has its deadline."""
        message, self._leaving = self._leaving, None
        if message is not None and message.asks:
            self._calls[event[1:3]] = message
            message.deadline = event[6] / 1e9 if len(event) > 6 else math.inf
        elif message is not None:
            message.request = self._calls.get(event[1:3])
        return cast("tuple[Any, ...]", self._wrap(event))

    def _home(self, address: str) -> str:
        return self._homes.get(address, address)

    def losses(self, begin: float) -> Iterator[Event]:
        """A line for each crash that destroys unsynced writes."""
        return (Event(at - begin, "fault", text, name) for at, name, text in self._unsynced)

    def exceptions(self, begin: float) -> Iterator[Event]:
        """A line for the first occurrence of each exception of a node."""
        seen = set()
        for at, where, error in self._bugs:
            text = f"{where} raises {in_words(error)}"
            if where != "experimenter" and text not in seen:
                seen.add(text)
                yield Event(round(at - begin, 9), "exception", text, self._home(where))

    def delivered(self, result: Result, end: float) -> list[Message]:
        """The messages of the load and the audit.  One that is on its way to a process dies with it, unless
        it is a request that has no connection yet.  An answer dies with the process that asked."""

        def since(time: float) -> float:
            return round(time - result.begin, 9)

        faults = result.schedule.faults
        down = outages(faults, result.schedule.duration)
        unended = [(name, start, math.inf, False) for name, start in self._paused.items()]
        pauses = [(name, since(a), since(b), crashed) for name, a, b, crashed in self._pauses + unended]
        unconnected = {since(at / 1e9) for at in self._unconnected or ()}
        aims = {(f.kind, aim.key, round(f.start, 9)) for f in faults if (aim := moment_of(f))}
        operated = min((f.start for f in faults if f.kind == "operate"), default=math.inf)
        found: dict[Message | None, Message] = {}
        for m in self.messages:
            time, source, goal = since(m.time), self._home(m.source), self._home(m.goal)
            if "experimenter" in (source, goal):
                source, goal = (known_as(name) if name == "experimenter" else name for name in (source, goal))
                if not operated <= since((m.request or m).time) < result.schedule.duration:
                    continue
            if not 0 <= time <= end:
                continue
            times, loss, connected = [], "", since((m.request or m).time)
            held: dict[float, float] = {}
            for at in sorted(map(since, m.arrivals)):
                first = at if m.asks and at in unconnected else connected
                fatal = [(a, b) for name, a, b in down if name == goal and a <= at and (at < b or first < a)]
                waits = [(b, crashed) for name, a, b, crashed in pauses if name == goal and a < at < b]
                if fatal:
                    loss = _loss(goal, time, *fatal[0])
                elif waits and waits[0][1]:
                    loss = f"{known_as(goal)} is paused, and crashes at {waits[0][0]:.4f} before handling it"
                else:
                    times.append(at)
                    held.update((at, until) for until, _ in waits)
            key = m.kind, m.method, m.source, m.goal
            aimed = tuple(kind for kind in OF_ONE_MESSAGE if (kind, key, time) in aims)
            found[m] = Message(
                time, source, goal, m.kind, m.method, m.value, times, found.get(m.request),
                since(m.deadline), m.note, aimed, "" if times else loss, m.from_host, held, m.number,
            )  # fmt: skip
        _note_ignored(found.values())
        return list(found.values())


def _note_ignored(messages: Iterable[Message]) -> None:
    """Only the first answer to a call counts, and only until the deadline."""
    answered: set[Message] = set()
    for m in sorted((m for m in messages if m.arrivals), key=lambda m: m.arrivals[0]):
        if m.request is None:
            continue
        if m.request in answered or m.arrivals[0] > m.request.deadline:
            why = "already has an answer" if m.request in answered else "has timed out"
            m.note = "; ".join(filter(None, (m.note, f"ignored: the call {why}")))
        else:
            answered.add(m.request)


def known_as(process: str) -> str:
    """The name of a process as the diagram's columns show it."""
    return {"client": "client-0", "experimenter": "operator"}.get(process, process)


def _loss(receiver: str, sent: float, crash: float, restart: float) -> str:
    """How a crash of its receiver destroys a message."""
    name = known_as(receiver)
    if sent < crash:
        return f"{name} crashes at {crash:.4f}, before it arrives"
    return f"{name} is down" if sent < restart else f"{name} has restarted since its call"
