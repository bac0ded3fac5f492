"""Moves the clocks of a sandbox.

A leap makes many timeouts end at once, although they would have ended one after the other.  So whoever is
waited for wakes first: the stores, which answer blocking reads; then forked workers, which send their
heartbeats; and then all others.  No timeout ends out of turn, and each turn lasts until the system is quiet.

The *date* is the wall clock.  It can be set back with the stores, while the monotonic clock only rises."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from pathlib import Path

from polyarch.core.records import Record
from polyarch.own_systems.instruments.clock.dials import CALM, SECOND, Dial, Gate, Sleeper, Slot

LIBRARY = "clock.so"
"""Its name in the folder of the dials."""
_BRISK, _FOR_EACH = SECOND // 1000, SECOND // 10_000
"""The slice of a wait while time passes: at least, and for each sleeper."""
_DROWSY, _DROWSY_SECONDS = 10, 1.0
"""The factor by which that slice grows afterwards, and the seconds until it is ``CALM`` again.  One skipped
wait often follows another, and cannot begin before each sleeper's slice has ended."""
_ALIVE = SECOND // 20
"""A sleeper that is so late with its next slice has ended, is frozen, or waits for a core."""
_FAR = 10 * SECOND
"""A shorter leap skips a wait, and not a stretch of the day."""
_LOOK = 0.001
_RETURN = 0.1
"""Seconds for which a thread that has woken is expected to sleep again."""
_PATIENCE, _HASTE = 5.0, 0.02
"""Seconds for which quiet is awaited; the second value: once the system has proved restless."""
_RESTLESS = 3
"""So many waits in vain, one after the other, prove that."""


class Reading(Record, frozen=True):
    """The state of the clock."""

    date: float
    """Seconds since 1970, for the programs."""
    ahead: float
    """Seconds by which that is ahead of the real date."""
    sleepers: tuple[Sleeper, ...] = ()
    """Those in the user's programs."""
    with_kernel_timers: tuple[str, ...] = ()
    """Those of the user's processes that have timers which no leap reaches."""
    is_restless: bool = False
    """Whether leaps no longer wait for the system to be quiet."""
    is_busy: bool = False
    """Whether the latest wait for that was in vain."""
    has_socket_timeouts: bool = False
    """Whether one of the user's processes gives up on calls in real time."""
    is_napping: bool = False
    """Whether one of them makes waits that are too brief to appear among the sleepers."""


class Keeper:
    """The dials of all processes.  Its public methods are the commands of a sandbox."""

    def __init__(
        self,
        folder: Path,
        library: bytes,
        programs: Collection[str],
        stores: Collection[str],
        is_quiet: Callable[[], Awaitable[bool]],
    ) -> None:
        """``programs`` and ``stores`` are processes.  ``is_quiet`` looks at the system for a moment."""
        folder.mkdir(exist_ok=True)
        folder.chmod(0o755)
        (folder / LIBRARY).write_bytes(library)
        (folder / LIBRARY).chmod(0o755)
        self._programs = {process: Dial(folder / process) for process in programs}
        self._stores = {process: Dial(folder / process) for process in stores}
        self._dials = self._programs | self._stores
        self._is_quiet = is_quiet
        self._passed = self._set_back = self._waits_in_vain = 0
        self._slice = CALM
        self._patience = _PATIENCE
        self._falling_asleep: asyncio.TimerHandle | None = None

    async def read(self) -> Reading:
        """The present state."""
        now, ahead = time.monotonic_ns() + self._passed, (self._passed - self._set_back) / SECOND
        sleepers = (
            Sleeper(process, (slot.deadline - now) / SECOND, slot.length / SECOND, bool(slot.is_fork))
            for process, dial in self._programs.items()
            for slot in dial.slots(self._slice + _ALIVE)
        )
        with_timers = (process for process, dial in self._programs.items() if dial.has_kernel_timers)
        return Reading(
            date=time.time() + ahead,
            ahead=ahead,
            sleepers=tuple(sleepers),
            with_kernel_timers=tuple(with_timers),
            is_restless=self._is_restless,
            is_busy=self._waits_in_vain > 0,
            has_socket_timeouts=any(dial.has_socket_timeouts for dial in self._programs.values()),
            is_napping=any(dial.is_napping for dial in self._programs.values()),
        )

    async def set_date(self, ahead: float, skews: Mapping[str, float]) -> Reading:
        """Put the date so many seconds ahead of the real one.  ``skews``: further seconds, by process."""
        self._set_back = self._passed - round(ahead * SECOND)
        for process, dial in self._dials.items():
            dial.set_skew(round(skews.get(process, 0.0) * SECOND) - self._set_back)
        return await self.read()

    async def begin(self, seconds: float = _PATIENCE) -> Reading:
        """Make the sleepers attentive, which costs processor time until ``end``.  Quiet is not awaited for
        longer than the ``seconds`` that are to pass."""
        self._patience = min(seconds, _PATIENCE)
        slots, began = self._slots(self._dials.values()), time.monotonic_ns()
        brisk, self._waits_in_vain = max(_BRISK, _FOR_EACH * len(slots)), 0
        self._set_slices(brisk)
        while any(slot.renewed < began for slot in self._slots(self._dials.values())):
            await asyncio.sleep(2 * _LOOK)
        self._slice = brisk
        await self._until_quiet()
        return await self.read()

    async def end(self) -> Reading:
        """Let the sleepers rest again."""
        self._set_slices(min(_DROWSY * self._slice, CALM))
        self._slice = CALM
        self._falling_asleep = asyncio.get_running_loop().call_later(_DROWSY_SECONDS, self._set_slices, CALM)
        for dial in self._dials.values():
            dial.set_gate(Gate.OPEN)
            dial.let_loops_catch_up(False)
        return await self.read()

    async def leap(self, date: float, wakes_stores: bool = True) -> Reading:
        """Go on to a date, and return when the timers that are then due have done their work.  The stores'
        housekeeping takes most of the time, so they may be left asleep as long as nobody calls them."""
        programs, stores = self._programs.values(), self._stores.values()
        try:
            for dial in self._dials.values():
                dial.set_gate(Gate.CLOSED)
            await self._until_quiet()
            present = time.time_ns() + self._passed - self._set_back
            length = max(0, round(date * SECOND) - present)
            self._passed += length
            for dial in programs:
                dial.let_loops_catch_up(length >= _FAR)
            for dial in self._dials.values():
                dial.set_passed(self._passed)
            if wakes_stores:
                await self._let_wake(stores, Gate.OPEN)
            await self._let_wake(programs, Gate.FORKS_ONLY)
            await self._let_wake(programs, Gate.OPEN)
        finally:
            for dial in programs:
                dial.set_gate(Gate.OPEN)
        return await self.read()

    def _set_slices(self, length: int) -> None:
        if self._falling_asleep:
            self._falling_asleep.cancel()
        for dial in self._dials.values():
            dial.set_slice(length)

    def _slots(self, dials: Iterable[Dial]) -> list[Slot]:
        return [slot for dial in dials for slot in dial.slots(self._slice + _ALIVE)]

    async def _let_wake(self, dials: Collection[Dial], gate: Gate) -> None:
        now = time.monotonic_ns() + self._passed

        def has_due_sleepers() -> bool:
            due = (slot for slot in self._slots(dials) if slot.deadline <= now)
            return any(slot.is_fork or gate == Gate.OPEN for slot in due)

        sleepers = len(self._slots(dials))
        was_due, until = has_due_sleepers(), time.monotonic() + _PATIENCE
        for dial in dials:
            dial.set_gate(gate)
        while has_due_sleepers() and time.monotonic() < until:
            await asyncio.sleep(_LOOK)
        if not was_due:
            return
        until = time.monotonic() + _RETURN  # a look for quiet can miss a thread that waits for a core
        while len(self._slots(dials)) < sleepers and time.monotonic() < until:
            await asyncio.sleep(_LOOK)
        await self._until_quiet()

    @property
    def _is_restless(self) -> bool:
        return self._waits_in_vain >= _RESTLESS

    async def _until_quiet(self) -> None:
        until = time.monotonic() + (_HASTE if self._is_restless else self._patience)
        while not await self._is_quiet():
            if time.monotonic() > until:
                self._waits_in_vain += 1
                return
            await asyncio.sleep(_LOOK)
        if not self._is_restless:
            self._waits_in_vain = 0
