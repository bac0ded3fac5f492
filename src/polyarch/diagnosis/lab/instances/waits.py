"""Skips the seconds in which a system only waits for its own timers.

The clock goes from one deadline to the next, so the programs do all that they would have done in that time.
The date stays ahead afterwards, as it would after a real wait."""

from __future__ import annotations

from collections.abc import Callable

from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.instances.clock import Clock
from polyarch.diagnosis.lab.runner.visits import LOOK, QUIET
from polyarch.diagnosis.lab.subject import awaited
from polyarch.own_systems.instruments.clock.itinerary import Itinerary, next_deadline, next_tick
from polyarch.own_systems.instruments.clock.services import WITHOUT_SESSIONS

_SLOW_JOB, _MOST_HASTENED = 20.0, 200.0
"""Seconds that a silent worker gets for its job, and that all get together, since tokens expire."""


class Waits:
    """The waits on one copy of a system."""

    def __init__(self, clock: Clock) -> None:
        self.clock, self.visitor, self.subject = clock, clock.visitor, clock.subject
        self.operations = clock.operations
        self.is_suspended = False
        """Whether a standby or a pooler takes part, which keeps the real time."""
        self._hastened = 0.0

    async def skip(
        self, x: Experimenter, seconds: float, until: Callable[[], bool], *, is_a_timeout: bool = False
    ) -> bool:
        """Let up to so many seconds pass.  False if nothing could be skipped.  ``is_a_timeout``: whether a
        program is expected to give up on a call."""
        visitor, end = self.visitor, self.visitor.now(x) + seconds
        if not await self._can_skip():
            return False
        reading = await awaited(self.operations.clock("read"))
        if reading.with_kernel_timers or (is_a_timeout and reading.has_socket_timeouts):
            return False
        await awaited(self.operations.clock("begin", seconds))
        began = visitor.now(x)
        try:
            while not await self._must_stop(x, until):
                reading, now = await awaited(self.operations.clock("read")), visitor.now(x)
                if reading.is_busy:  # as when a new instance loads its code; that is no silence
                    visitor.active = now
                if reading.with_kernel_timers or reading.is_busy or now >= end:
                    break
                step = next_tick(reading.sleepers, now - max(began, visitor.active))
                await self._leap(reading.date + min(step, end - now), reading.ahead)
        finally:
            await awaited(self.operations.clock("end"))
        return True

    async def step_through(self, x: Experimenter, seconds: float) -> bool:
        """Let a brief silence pass, up to the next message.  False if nothing could be skipped.  So little
        time leaves no room for a late timer, so each ends at its own deadline."""
        visitor, active, end = self.visitor, self.visitor.active, self.visitor.now(x) + seconds
        if not await self._can_skip() or (await awaited(self.operations.clock("read"))).with_kernel_timers:
            return False
        await awaited(self.operations.clock("begin", seconds))
        try:
            while not await self._must_stop(x, lambda: visitor.active > active):
                reading, left = await awaited(self.operations.clock("read")), end - visitor.now(x)
                if left <= 0 or reading.with_kernel_timers or reading.is_busy:
                    break
                if reading.is_napping:
                    await x.sleep(LOOK)
                else:
                    await self._leap(reading.date + min(next_deadline(reading.sleepers), left), reading.ahead)
        finally:
            await awaited(self.operations.clock("end"))
        return True

    async def _can_skip(self) -> bool:
        services = self.subject.services
        if self.is_suspended or self.clock.obstacle or self._awaits_a_stand_in():
            return False
        if any(services[name].what not in WITHOUT_SESSIONS for name in self.subject.parts):
            return False
        return not await awaited(self.clock.unmoved())

    async def _must_stop(self, x: Experimenter, until: Callable[[], bool]) -> bool:
        if await self.visitor.fetch():
            self.visitor.active = self.visitor.now(x)
        return until() or self._awaits_a_stand_in()

    def _awaits_a_stand_in(self) -> bool:
        """A stand-in answers in real time, so a leap would turn its call into a timeout."""
        open_calls = (timed for timed in self.visitor.calls("") if not (timed.answered or timed.struck))
        return any(timed.call.callee not in self.subject.parts for timed in open_calls)

    async def _leap(self, date: float, ahead: float) -> None:
        reading = await awaited(self.operations.clock("leap", date))
        self.visitor.skipped += reading.ahead - ahead

    async def hasten(self, x: Experimenter) -> bool:
        """Skip a worker's wait in the middle of its job, also beside a broker.  Returns whether anything has
        happened."""
        if self.clock.obstacle or self.visitor.joining or self._hastened >= _MOST_HASTENED:
            return False
        reading = await awaited(self.operations.clock("begin"))
        itinerary = Itinerary(reading.date, _SLOW_JOB)
        try:
            while reading.date < itinerary.end:
                stop = itinerary.next_stop(reading.date, reading.sleepers)
                self._hastened += stop - reading.date
                await self._leap(stop, reading.ahead)
                if await self.visitor.look(x):
                    return True
                reading = await awaited(self.operations.clock("read"))
        finally:
            await awaited(self.operations.clock("end"))
        await x.sleep(QUIET)  # the end of a program takes a moment to be reported
        return await self.visitor.look(x)
