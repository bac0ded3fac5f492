"""Lets time pass on one copy of a system, and observes what that does."""

from __future__ import annotations

import asyncio
import contextlib
import math
import os
from collections.abc import Iterable, Iterator

from polyarch.core import Response
from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.instances import steps
from polyarch.diagnosis.lab.instances.instances import Instances
from polyarch.diagnosis.lab.journeys.rewinding import Rewound
from polyarch.diagnosis.lab.journeys.safety import why_kept_back
from polyarch.diagnosis.lab.runner.visits import Visitor
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.aims import AT_A_CALL, KILLED, OF_THE_REQUEST
from polyarch.diagnosis.oracle.observation import Timed
from polyarch.diagnosis.oracle.passages import WINDOW, Moment, Passage
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.instruments.clock.build import library
from polyarch.own_systems.instruments.clock.itinerary import itinerary_for
from polyarch.own_systems.instruments.clock.keeper import Reading
from polyarch.own_systems.instruments.clock.services import TOLERATED_SKEW
from polyarch.own_systems.instruments.feeds.feed import net
from polyarch.runtimes.links.protocols.names import may_write

SWITCH = "POLYARCH_CLOCK"
"""The variable that keeps the library out of the programs if it is ``off``."""
_APART = 10.0
"""Seconds between two stops that belong to different moments.  Instances start closer together."""
_AFTER_A_CALL = 0.01
"""Seconds of silence before the next leap."""
_LOCKED_OUT = 2.0
"""Seconds after which a request is taken to wait for the timer that is held."""


def library_for(runtime: str) -> str:
    """See ``Description.clock``."""
    if runtime != "cluster" and os.environ.get(SWITCH) != "off":
        with contextlib.suppress(OSError):
            return str(library())
    return ""


class Clock:
    """That of one copy."""

    def __init__(self, origin: Rewound, instances: Instances) -> None:
        self.origin, visitor = origin, origin.visitor
        self.visitor, self.subject, self.instances = visitor, visitor.subject, instances
        self.operations = instances.operations
        self._skews: dict[str, float] = {}
        self._is_ahead = False
        self.at_work: set[str] = set()
        """The services whose timers have changed data."""
        self._ignoring: dict[tuple[str, str], list[str]] = {}
        """By service and command, the programs that keep the real time."""

    @property
    def obstacle(self) -> str:
        """Why it must not be moved; empty if it may.  An expiry would delete real data before its time."""
        description = self.subject.sandbox.description
        if not description.clock:
            return f"{SWITCH} is off" if os.environ.get(SWITCH) == "off" else "no clock was built for it"
        if description.resend or why_kept_back(self.subject.sandbox) or self.visitor.changes.shared:
            return "it may reach data outside the run"
        return ""

    async def set_back(self) -> None:
        """Return to the date that it would be if no day had passed, and all waits had been real."""
        if self._is_ahead:
            await self.operations.clock("set_date", self.visitor.skipped, self._skews)
            self._is_ahead = False

    async def skew(self, order: steps.Skew) -> bool:
        """See ``Skew``."""
        if self.obstacle or await self.unmoved():
            return False
        self._skews = {f"{name}-{order.instance}": order.seconds for name in self.instances.doubled}
        self._is_ahead = True
        await self.set_back()
        return True

    def _programs(self) -> list[str]:
        running = (name for name, program in self.subject.programs.items() if program.running)
        parts = (name for name in running if service_of(name) in self.subject.parts)
        return [name for name in parts if not self.subject.services[service_of(name)].what]

    def inspect_again(self) -> None:
        """Forget which programs keep the real time.  A start script may have run another since."""
        self._ignoring.clear()

    async def unmoved(self) -> list[tuple[str, str]]:
        """The running programs that keep the real time, each with the reason."""

        async def inspect(process: str) -> list[tuple[str, str]]:
            name = service_of(process)
            key = name, repr(self.subject.services[name].of_instance(int(process.rpartition("-")[2])))
            if key not in self._ignoring:
                self._ignoring[key] = await self.operations.unmoved(process)
            return [(name, why) for why in self._ignoring[key][:1]]

        found = await asyncio.gather(*map(inspect, self._programs()))
        return [*dict.fromkeys(pair for own in found for pair in own)]

    async def advance(self, x: Experimenter, order: steps.Advance) -> Passage:
        """See ``Advance``."""
        programs = self._programs()
        if why := self.obstacle:
            unmoved = [*{service_of(name): why for name in programs}.items()]
        else:
            unmoved = await awaited(self.unmoved())
        await awaited(self.instances.freeze(order.frozen))
        down = [name for name in programs if service_of(name) in order.down]
        for name in down:
            await awaited(self.subject.programs[name].kill())
        log, crashes = _Log(self.visitor, order), len(self.visitor.crashes)
        await log.begin(x)
        if unmoved and order.is_close:
            await x.sleep(min(order.seconds, WINDOW))
            await log.look(x)
            await log.close_moment(WINDOW, must_read=True)
        if not self.obstacle and {*map(service_of, programs)} - dict(unmoved).keys():
            missed = await self._travel(x, order, log, is_close=order.is_close and not unmoved)
            unmoved += [*self._refused_for_their_dates(log), *missed]
        if down:
            await awaited(self.instances.start_processes(down))
            await log.look(x)
            await log.close_moment(order.seconds, must_read=True)
        for moment in (moment for moment in log.moments if moment.changes):
            self.at_work.update(timed.call.caller for timed in moment.calls if may_write(timed.call.name))
        if await self.visitor.stopped_gap():
            unmoved += ((service_of(name), "a timer needs a host outside the run") for name in programs)
        unmoved = [*dict(reversed(unmoved)).items()]
        crashed = self.visitor.crashes[crashes:]
        return Passage(log.moments, unmoved, log.has_struck, log.is_cut_short, log.response, crashed)

    async def _travel(
        self, x: Experimenter, order: steps.Advance, log: _Log, *, is_close: bool
    ) -> list[tuple[str, str]]:
        """Go from stop to stop.  Returns the services whose timers may have been missed on the way."""
        ended, self._is_ahead = len(self.visitor.ended), True
        reading = await awaited(self.operations.clock("begin"))
        itinerary = itinerary_for(reading.date, order.seconds, close=WINDOW * is_close)
        connections = await awaited(self.operations.connections())
        needs_stores = bool(order.until) or any(one.waits is not None for one in connections)
        try:
            while not itinerary.is_over(reading.date, reading.sleepers):
                if self.visitor.ended[ended:] or self.visitor.joining:
                    break
                stop = itinerary.next_stop(reading.date, reading.sleepers)
                seconds = reading.date - itinerary.begin
                ends_the_window = is_close and seconds >= WINDOW
                if stop - reading.date > _APART or ends_the_window:
                    is_close = False
                    moment = await log.close_moment(seconds, must_read=order.until is not None)
                    if moment and order.until and order.until(moment):
                        break
                reading = await awaited(self.operations.clock("leap", stop, needs_stores))
                if await log.look(x):
                    if not needs_stores:
                        needs_stores = True
                        await awaited(self.operations.clock("leap", 0.0))
                    await self._strike(x, order, log)
                    if log.response:
                        break
                    reading = await awaited(self.operations.clock("read"))
            log.is_cut_short = bool(self.visitor.ended[ended:] or self.visitor.joining)
            await awaited(self.operations.clock("leap", 0.0))
            if order.aim:
                await self.visitor.look(x, "release")
                await self.visitor.silence(x, 10 * _AFTER_A_CALL)
            await log.close_moment(reading.date - itinerary.begin, must_read=True)
        finally:
            await awaited(self.operations.clock("end"))
        return self._missed(reading, self.visitor.ended[ended:], is_cut_short=log.is_cut_short)

    def _refused_for_their_dates(self, log: _Log) -> Iterator[tuple[str, str]]:
        """The services that have called a store whose clock stays behind, and that minds it."""
        products = self.visitor.context.products
        for moment in log.moments:
            for call in (timed.call for timed in moment.calls):
                if moment.seconds > TOLERATED_SKEW.get(products.get(call.callee, ""), math.inf):
                    yield call.caller, f"{call.callee} keeps the real time, and refuses a clock that is ahead"

    async def _strike(self, x: Experimenter, order: steps.Advance, log: _Log) -> None:
        if self.visitor.hits and not log.has_struck:
            log.has_struck = True
            if order.aim and order.aim.way == KILLED:
                process = self.visitor.hits[0].process
                await awaited(self.subject.programs[process].kill())
                await self.visitor.look(x, "release")
                await awaited(self.instances.start_processes([process]))
            elif order.meanwhile:
                exchange, until = x.spawn(self.origin.answer(order.meanwhile)), x.now + _LOCKED_OUT
                while not exchange.done and x.now < until:
                    await x.sleep(_AFTER_A_CALL)
                await self.visitor.look(x, "release")
                log.response = await exchange

    def _missed(self, reading: Reading, ended: Iterable[str], *, is_cut_short: bool) -> list[tuple[str, str]]:
        found = [(name, "it has exited while time passed") for name in ended]
        found += ((service_of(name), "it uses timers of the kernel") for name in reading.with_kernel_timers)
        if is_cut_short:  # joining a group takes real seconds, which each leap would cost again
            why = f"{found[0][0]} has exited after a leap" if found else "a consumer has lost its group"
            found += ((service_of(name), why) for name in self._programs())
        if reading.is_restless:
            found += ((service_of(name), "the system never comes to rest") for name in self._programs())
        return found


class _Log:
    """Collects the moments of one passage."""

    def __init__(self, visitor: Visitor, order: steps.Advance) -> None:
        self.visitor, self.aim = visitor, order.aim
        self.moments: list[Moment] = []
        self.has_struck = self.is_cut_short = False
        self.response: Response | None = None
        self._messages = 0
        self._known: set[object] = set()

    async def begin(self, x: Experimenter) -> None:
        visitor, aim = self.visitor, self.aim
        faults = (
            {aim.call.point(reply=aim.way not in OF_THE_REQUEST): AT_A_CALL[aim.way].action} if aim else {}
        )
        await awaited(visitor.changes.read())
        idle, visitor.idle = visitor.idle, frozenset()
        await visitor.watch(x, faults=faults)
        visitor.idle = idle

    async def look(self, x: Experimenter) -> bool:
        """Wait for the end of the calls that a leap has caused.  Returns whether there were any."""
        has_news = await self.visitor.look(x)
        if has_news and not self.visitor.joining:
            await self.visitor.silence(x, _AFTER_A_CALL)
        return has_news

    async def close_moment(self, seconds: float, *, must_read: bool) -> Moment | None:
        """Reading the stores takes longer than a leap, so that is left out if nobody can have written."""
        visitor, calls = self.visitor, tuple[Timed, ...]()
        if len(visitor.messages) > self._messages:
            self._messages = len(visitor.messages)
            calls = tuple(timed for timed in visitor.calls("") if timed.call not in self._known)
            self._known.update(timed.call for timed in calls)
        elif not (must_read or visitor.changes.volumes.databases):
            return None
        changes = tuple(net(await awaited(visitor.changes.read())))
        if not (calls or changes):
            return None
        self.moments.append(Moment(seconds, calls, changes))
        return self.moments[-1]
