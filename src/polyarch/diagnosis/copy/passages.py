"""Lets hours or weeks pass without any request, and observes what the timers do."""

import asyncio
import math
from collections.abc import Iterable, Iterator

from polyarch.core import Response
from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.copy.clock import Clock
from polyarch.diagnosis.copy.scenario import Advance
from polyarch.diagnosis.copy.send import Sender
from polyarch.diagnosis.oracle.aims import AT_A_CALL, KILLED, OF_THE_REQUEST
from polyarch.diagnosis.oracle.observation import Timed
from polyarch.diagnosis.oracle.passages import WINDOW, Moment, Passage
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.instruments.clock.itinerary import itinerary_for
from polyarch.own_systems.instruments.clock.keeper import Reading
from polyarch.own_systems.instruments.clock.services import TOLERATED_SKEW
from polyarch.own_systems.instruments.feeds.feed import net


class Travel:
    """One performance of ``Advance``."""

    def __init__(self, order: Advance, clock: Clock, sender: Sender) -> None:
        self.order = order
        self.clock = clock
        self.sender = sender
        self.observer = clock.observer
        self.settler = sender.settler
        self.instances = sender.instances
        self._moments: list[Moment] = []
        self._has_struck = False
        self._is_cut_short = False
        self._response: Response | None = None
        self._messages = 0
        self._known: set[object] = set()
        self._endings = len(self.observer.endings)

    async def perform(self) -> Passage:
        order, clock, observer = self.order, self.clock, self.observer
        programs = clock.programs
        services = {service_of(name): clock.obstacle for name in programs}
        unmoved = [*services.items()] if clock.obstacle else await clock.unmoved()
        down = [name for name in programs if service_of(name) in order.down]
        await self.instances.freeze(order.frozen)
        await self.instances.kill(down)
        await self._watch()
        if unmoved and order.is_close:
            await self.settler.wait(at_most=min(order.seconds, WINDOW), skips=False)
            await self._close_moment(WINDOW, must_read=True)
        if services.keys() - dict(unmoved).keys():
            reading = await self._leap_from_stop_to_stop(is_close=order.is_close and not unmoved)
            unmoved += [*self._refused_for_their_dates(), *self._missed(reading)]
        if down:
            await self.instances.start(down)
            await self._has_calls()
            await self._close_moment(order.seconds, must_read=True)
        if await observer.stopped_gap():
            unmoved += ((name, "a timer needs a host outside the run") for name in services)
        endings = observer.endings[self._endings :]
        return Passage(
            moments=self._moments,
            unmoved=[*dict(reversed(unmoved)).items()],
            has_struck=self._has_struck,
            is_cut_short=self._is_cut_short,
            response=self._response,
            crashes=[(service_of(ending.process), ending.cause) for ending in endings if ending.status],
        )

    async def _watch(self) -> None:
        faults = {}
        if aim := self.order.aim:
            faults[aim.call.point(reply=aim.way not in OF_THE_REQUEST)] = AT_A_CALL[aim.way].action
        await self.observer.changes.read()
        await self.observer.watch(faults=faults, counts_timers=True)

    @property
    def _is_disrupted(self) -> bool:
        """Whether a leap has ended a program, or its session with a broker."""
        return len(self.observer.endings) > self._endings or self.observer.is_joining

    async def _leap_from_stop_to_stop(self, *, is_close: bool) -> Reading:
        order, operations = self.order, self.clock.operations
        self.clock.has_travelled = True
        reading = await operations.clock("begin")
        itinerary = itinerary_for(reading.date, order.seconds, close=WINDOW if is_close else 0.0)
        is_blocking = any(connection.waits is not None for connection in await operations.connections())
        needs_stores = is_blocking or order.until is not None
        try:
            while not (itinerary.is_over(reading.date, reading.sleepers) or self._is_disrupted):
                stop = itinerary.next_stop(reading.date, reading.sleepers)
                seconds = reading.date - itinerary.begin
                if stop - reading.date > durations.ONE_MOMENT or (is_close and seconds >= WINDOW):
                    is_close = False
                    moment = await self._close_moment(seconds, must_read=order.until is not None)
                    if moment and order.until and order.until(moment):
                        break
                reading = await operations.clock("leap", stop, needs_stores)
                if not await self._has_calls():
                    continue
                if not needs_stores:
                    needs_stores = True
                    await operations.clock("leap", 0.0)
                await self._strike()
                if self._response:
                    break
                reading = await operations.clock("read")
            self._is_cut_short = self._is_disrupted
            await operations.clock("leap", 0.0)
            if order.aim:
                await self.observer.release()
                await self.settler.wait(durations.QUIET)
            await self._close_moment(reading.date - itinerary.begin, must_read=True)
        finally:
            await operations.clock("end")
        return reading

    async def _has_calls(self) -> bool:
        """Wait for the end of the calls that a leap has caused.  Returns whether there were any."""
        has_news = await self.observer.look()
        if has_news and not self.observer.is_joining:
            await self.settler.wait(durations.PROMPT)
        return has_news

    async def _strike(self) -> None:
        order, observer = self.order, self.observer
        if self._has_struck or not observer.hits:
            return
        self._has_struck = True
        if order.aim and order.aim.way == KILLED:
            process = observer.hits[0].process
            await self.instances.kill([process])
            await observer.release()
            await self.instances.start([process])
        elif order.meanwhile:
            answer = asyncio.create_task(self.sender.answer(order.meanwhile))
            await asyncio.wait([answer], timeout=durations.SURELY_BLOCKED)
            await observer.release()
            self._response = await answer

    async def _close_moment(self, seconds: float, *, must_read: bool) -> Moment | None:
        """Reading the stores takes longer than a leap, so that is left out if nobody can have written."""
        observer = self.observer
        calls: tuple[Timed, ...] = ()
        if len(observer.messages) > self._messages:
            self._messages = len(observer.messages)
            calls = tuple(timed for timed in observer.calls() if timed.call not in self._known)
            self._known.update(timed.call for timed in calls)
        elif not (must_read or observer.changes.volumes.databases):
            return None
        changes = tuple(net(await observer.changes.read()))
        if not (calls or changes):
            return None
        self._moments.append(Moment(seconds, calls, changes))
        return self._moments[-1]

    def _refused_for_their_dates(self) -> Iterator[tuple[str, str]]:
        """The services that have called a store whose clock stays behind, and that minds it."""
        products = self.observer.context.products
        for moment in self._moments:
            for call in (timed.call for timed in moment.calls):
                if moment.seconds > TOLERATED_SKEW.get(products.get(call.callee, ""), math.inf):
                    yield call.caller, f"{call.callee} keeps the real time, and refuses a clock that is ahead"

    def _missed(self, reading: Reading) -> list[tuple[str, str]]:
        """The services whose timers may have been missed on the way."""

        def each(processes: Iterable[str], why: str) -> list[tuple[str, str]]:
            return [(service_of(process), why) for process in processes]

        ended = (ending.process for ending in self.observer.endings[self._endings :])
        found = each(ended, "it has exited while time passed")
        found += each(reading.with_kernel_timers, "it uses timers of the kernel")
        if self._is_cut_short:  # joining a group takes real seconds, which each leap would cost again
            why = f"{found[0][0]} has exited after a leap" if found else "a consumer has lost its group"
            found += each(self.clock.programs, why)
        if reading.is_restless:
            found += each(self.clock.programs, "the system never comes to rest")
        return found
