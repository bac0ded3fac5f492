"""Measures how long callers wait for a process that hangs, and how often they try.

A caller has given up when it closes the connection.  Some clients keep a shared connection open instead, so
it has also given up when it answers the request that it was working on.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence

from polyarch.core import Task
from polyarch.core.control import Experimenter
from polyarch.diagnosis.oracle.outages import Wait
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.diagnosis.oracle.usual.reach import Call, Reach, call_of
from polyarch.diagnosis.outages.runner.probes import Probe
from polyarch.diagnosis.outages.subject import Subject, awaited
from polyarch.own_systems.instruments.messages import CLIENT
from polyarch.own_systems.instruments.operations import Connection
from polyarch.runtimes.links.ledger import Exchange

_LOOK, _APART, _HANDED_ON = 0.03, 0.3, 1.5
"""Seconds between two looks, between two probes, and in which a worker should begin with a job."""
_MARGIN = 1.05
"""A timeout that equals the limit still fires in time."""
_AT_ONCE = 0.08
"""Seconds within which a caller goes on if it never meant to wait for an answer."""


@dataclasses.dataclass
class _Attempt:
    connection: int
    begin: float
    end: float | None = None


@dataclasses.dataclass
class _Tries:
    """A call, and its repetitions."""

    process: str
    call: Call
    probe: Probe | None
    attempts: list[_Attempt]


class Stopwatch:
    """Follows the calls to a process that has just been paused."""

    def __init__(self, subject: Subject, reach: Reach, process: str, limit: float) -> None:
        self.subject, self.reach, self.process, self.limit = subject, reach, process, limit
        self.sending = True
        self.quiet = True
        """Whether only probes are under way, so that a further call is a retry."""
        self.waits: list[Wait] | None = None
        """The result."""
        self.tasks: list[Task] = []
        """Those of the probes, which may end only after the repair."""
        self._sent: list[Probe] = []
        self._tries: list[_Tries] = []
        self._known: set[int] = set()

    async def run(self, x: Experimenter, probes: Sequence[Probe]) -> None:
        """Send the probes, and watch until all callers have given up or the time is over.  A further probe of
        a kind is sent only if the earlier ones went to other replicas."""
        self._known = {one.number for one in await self._waiting()}  # such as blocking reads
        for probe in probes:
            if not any(one.probe and one.probe.kind == probe.kind for one in self._tries):
                self._sent.append(probe)
                self.tasks.append(probe.send(x, self.limit + 40))
                until = x.now + _APART
                while probe.is_open and x.now < until:
                    await self._look(x)
        begin, read, self.sending = x.now, not probes, False
        while x.now < begin + self.limit * _MARGIN:
            await self._look(x)
            if x.now > begin + _HANDED_ON and not any(probe.is_open for probe in self._sent):
                if not read:
                    self._note_answers(await awaited(self.subject.sandbox.exchanges()))
                    read = True
                if all(one.attempts[-1].end is not None for one in self._tries):
                    break
        self._note_answers(await awaited(self.subject.sandbox.exchanges()))
        self.waits = [wait for one in self._tries if (wait := self._result(one, x.now))]

    async def _waiting(self) -> list[Connection]:
        found = await awaited(self.subject.connections())
        return [c for c in found if c.target == self.process and c.source != CLIENT and c.waits is not None]

    async def _look(self, x: Experimenter) -> None:
        await x.sleep(_LOOK)
        waiting = {one.number: one for one in await self._waiting()}
        for one in self._tries:  # a connection may have been seen before its request, as during a handshake
            first = waiting.get(one.attempts[0].connection)
            if first and first.what:
                one.call = call_of(first)
        for latest in (one.attempts[-1] for one in self._tries):
            if latest.end is None and latest.connection not in waiting:
                latest.end = x.now - _LOOK / 2
        for number in sorted(waiting.keys() - self._known) if self.quiet else ():
            self._assign(waiting[number], _Attempt(number, x.now - (waiting[number].waits or 0.0)))
        self._known |= waiting.keys()

    def _assign(self, connection: Connection, attempt: _Attempt) -> None:
        """A new call is a retry, or the next call of a probe, or the first call of a worker."""
        reach, process, call = self.reach, connection.source, call_of(connection)
        if reach.is_background(call):
            return
        busy = [one.probe for one in self._tries if one.attempts[-1].end is None]
        free = [
            p for p in self._sent if p.is_open and p not in busy and {*call[:2]} <= {*reach.direct[p.kind]}
        ]
        fresh = [p for p in free if all(one.probe is not p for one in self._tries)]
        earlier = [one for one in self._tries if one.probe in free and one.process == process]
        earlier.sort(key=lambda one: (one.call != call, one.attempts[-1].end))
        # A retry on a new connection may begin with a greeting instead of the call itself.
        if earlier and (earlier[0].call == call or not (fresh or call in reach.caused)):
            earlier[0].attempts.append(attempt)
        elif free:
            self._tries.append(_Tries(process, call, (fresh or free)[0], [attempt]))
        elif (not self._sent or call[0] in reach.indirect) and call[:2] in reach.awaited:
            is_first = all(one.call[0] != call[0] for one in self._tries)
            if is_first:
                self._tries.append(_Tries(process, call, None, [attempt]))

    def _note_answers(self, exchanges: Sequence[Exchange]) -> None:
        """End the calls whose callers have answered without them."""
        epoch = self.subject.epoch
        for one in (one for one in self._tries if one.attempts[-1].end is None):
            begin = one.attempts[0].begin + epoch
            asked = (e for e in exchanges if e.target == one.process and e.start <= begin)
            around = [
                e for e in asked if call_of(e) in self.reach.caused and not 0 < e.end < begin - _AT_ONCE
            ]
            if around and (latest := max(around, key=lambda e: e.start)).received:
                one.attempts[-1].end = latest.end - epoch

    def _result(self, one: _Tries, now: float) -> Wait | None:
        first, last, probe = one.attempts[0], one.attempts[-1], one.probe
        seconds = (first.end or now) - first.begin
        if seconds < (_AT_ONCE if first.end else self.limit / 2):
            return None
        ended = last.end is not None and not (probe and probe.is_open and one.attempts[1:])
        return Wait(
            caller=service_of(one.process), part=one.call[1], request=probe.kind if probe else "",
            timeout_s=round(seconds, 1) if first.end else None, attempts=len(one.attempts) if probe else None,
            waited_s=round(min(self.limit, (last.end or now) - first.begin), 1), gave_up=ended,
        )  # fmt: skip
