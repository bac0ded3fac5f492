"""The clock of a copy.  It skips the seconds in which the system only waits for its own timers.

It goes from one deadline to the next, so the programs do all that they would have done in that time."""

import asyncio
import contextlib
import os
from collections.abc import Callable, Mapping

from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.copy.observing.observer import Observer
from polyarch.diagnosis.copy.polling import pause
from polyarch.diagnosis.copy.recording.safety import why_kept_back
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.instruments.clock.build import library
from polyarch.own_systems.instruments.clock.itinerary import Itinerary, next_deadline, next_tick
from polyarch.own_systems.instruments.clock.keeper import Reading
from polyarch.own_systems.instruments.clock.services import WITHOUT_SESSIONS

SWITCH = "POLYARCH_CLOCK"
"""The variable that keeps the library out of the programs if it is ``off``."""


def library_for(runtime: str) -> str:
    """See ``Description.clock``."""
    if runtime != "cluster" and os.environ.get(SWITCH) != "off":
        with contextlib.suppress(OSError):
            return str(library())
    return ""


class Clock:
    """The clock that the programs share with most stores."""

    def __init__(self, observer: Observer) -> None:
        self.observer = observer
        self.subject = observer.subject
        self.operations = observer.subject.local
        self.is_suspended = False
        """Whether a standby or a pooler takes part, which keeps the real time."""
        self.has_travelled = False
        """Whether hours have passed since the date was last set."""
        self._skews: Mapping[str, float] = {}
        self._hastened = 0.0
        self._has_kernel_timers = False
        self._ignoring: dict[tuple[str, str], list[str]] = {}
        """By service and command, the programs that keep the real time."""

    @property
    def obstacle(self) -> str:
        """Why it must not be moved; empty if it may.  An expiry would delete real data before its time."""
        description = self.subject.sandbox.description
        if not description.clock:
            return f"{SWITCH} is off" if os.environ.get(SWITCH) == "off" else "no clock was built for it"
        if description.resend or why_kept_back(self.subject.sandbox) or self.observer.changes.shared:
            return "it may reach data outside the run"
        return ""

    @property
    def programs(self) -> list[str]:
        """The running processes of the user's own programs."""
        subject = self.subject
        running = (name for name, program in subject.programs.items() if program.running)
        parts = (name for name in running if service_of(name) in subject.parts)
        return [name for name in parts if not subject.services[service_of(name)].what]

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

        found = await asyncio.gather(*map(inspect, self.programs))
        return [*dict.fromkeys(pair for own in found for pair in own)]

    # -- the date -------------------------------------------------------------------------------------------

    async def set_date(self, ahead: float) -> None:
        """Put the date so many seconds ahead of the real one."""
        if self.has_travelled or ahead != self.observer.ahead:
            await self.operations.clock("set_date", ahead, self._skews)
        self.observer.ahead = ahead
        self.has_travelled = False

    async def skew(self, skews: Mapping[str, float]) -> bool:
        """Put the dates of these processes further ahead.  Returns whether all programs follow."""
        if self.obstacle or await self.unmoved():
            return False
        self._skews = skews
        await self.operations.clock("set_date", self.observer.ahead, skews)
        return True

    # -- skipping -------------------------------------------------------------------------------------------

    async def can_skip(self) -> bool:
        """Whether all programs follow it, and all stores bear that."""
        subject = self.subject
        if self.is_suspended or self.obstacle or self._has_kernel_timers:
            return False
        if any(subject.services[name].what not in WITHOUT_SESSIONS for name in subject.parts):
            return False
        return not await self.unmoved()

    async def skip(self, left: Callable[[], float], *, is_a_timeout: bool) -> bool:
        """Leap while any seconds are ``left``.  Returns whether it has leapt at all."""
        observer = self.observer
        reading = await self._read()
        if self._must_wait(reading) or (is_a_timeout and reading.has_socket_timeouts):
            return False
        is_brief = left() < durations.WORTH_A_LEAP
        reading = await self.operations.clock("begin", left())
        began, skipped = observer.now, observer.skipped
        try:
            while True:
                await observer.look()
                seconds = left()
                if reading.is_busy:  # as when a new instance loads its code; that is no silence
                    observer.active = observer.now
                if seconds <= 0 or reading.is_busy or self._must_wait(reading):
                    break
                if is_brief and reading.is_napping:  # so little time leaves no room for a late timer
                    break
                if is_brief:
                    step = next_deadline(reading.sleepers)
                else:
                    step = next_tick(reading.sleepers, observer.now - max(began, observer.active))
                reading = await self._leap(reading, min(step, seconds))
        finally:
            await self.operations.clock("end")
        return observer.skipped > skipped

    async def hasten(self) -> bool:
        """Skip a worker's wait in the middle of its job, also beside a broker.  Returns whether anything has
        happened."""
        if self.obstacle or self.observer.is_joining or self._hastened >= durations.ALL_SLOW_JOBS:
            return False
        reading = await self.operations.clock("begin")
        itinerary = Itinerary(reading.date, durations.SLOW_JOB)
        try:
            while reading.date < itinerary.end:
                seconds = itinerary.next_stop(reading.date, reading.sleepers) - reading.date
                self._hastened += seconds
                reading = await self._leap(reading, seconds)
                if await self.observer.look():
                    return True
        finally:
            await self.operations.clock("end")
        await pause(durations.QUIET)  # the end of a program takes a moment to be reported
        return await self.observer.look()

    async def _read(self) -> Reading:
        reading = await self.operations.clock("read")
        self._has_kernel_timers = bool(reading.with_kernel_timers)
        return reading

    def _must_wait(self, reading: Reading) -> bool:
        """A stand-in answers in real time, so a leap would turn its call into a timeout."""
        open_calls = (timed for timed in self.observer.calls() if not (timed.answered or timed.struck))
        is_calling_out = any(timed.call.callee not in self.subject.parts for timed in open_calls)
        return is_calling_out or bool(reading.with_kernel_timers)

    async def _leap(self, before: Reading, seconds: float) -> Reading:
        after = await self.operations.clock("leap", before.date + seconds)
        self.observer.skipped += after.ahead - before.ahead
        self.observer.ahead += after.ahead - before.ahead
        return after
