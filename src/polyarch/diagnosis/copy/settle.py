"""The one way to wait.  A system is idle when all of its gates are closed:

1. No call is open that usually gets an answer.
2. No thread computes.
3. No queue holds anything that usually drains.
4. No message has passed, apart from known polls, during a *horizon* of the system's own time.

The horizon is short if a request is known, and has done what it always does.  It is long if the request is
new to this copy, has met a fault, or still owes work.  The clock skips a long horizon.  Where the clock
cannot move, the horizon is real, and so it is only as long as this system's undisturbed runs suggest, unless
a finding rests on it.

A gate that stays open becomes the observation's caveat.  The oracle sees a full queue by itself."""

import asyncio
import enum
import math
import time
from collections.abc import Callable, Collection, Sequence
from typing import Any, NamedTuple

from msgspec.structs import replace

from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.copy.clock import Clock
from polyarch.diagnosis.copy.observing.observer import Observer
from polyarch.diagnosis.copy.polling import attempts
from polyarch.diagnosis.copy.scenario import TOO_LATE, Unreadable
from polyarch.diagnosis.oracle.aims import KILLED, LATE, RACE, REFUSED, Call
from polyarch.diagnosis.oracle.checkers.work import judge
from polyarch.diagnosis.oracle.observation import Context, Observation, Timed
from polyarch.diagnosis.oracle.usual.facts import Place
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.instruments.feeds.feed import WAITING
from polyarch.runtimes.links.protocols.names import DELIVERY, OPAQUE

_IN_VAIN = 3
"""So many waits in a row that find threads at work show a system that is never idle."""


class Gate(enum.StrEnum):
    """A condition of idleness, with the clause for one that stays open."""

    CALLS = "a call that usually gets an answer was still open"
    THREADS = "the system was still computing"
    QUEUES = "a queue did not drain"
    SILENCE = "the system did not fall silent"


class Expected(NamedTuple):
    """What the gates are held against."""

    usual: Sequence[Usual] = ()
    """What the requests do without any fault."""
    is_new: bool = False
    """Whether this copy has yet to see if one of them works after its answer."""
    is_confirmation: bool = False
    is_frozen: bool = False
    """Whether programs are stopped, so that their calls stay open."""


def _never() -> bool:
    return False


class Settler:
    """The waits on one system."""

    def __init__(self, observer: Observer, clock: Clock | None = None) -> None:
        self.observer = observer
        self.clock = clock
        self.works_later = bool(observer.subject.workers)
        """Whether anything is known to go on after an answer."""
        self.poll_interval = 0.0
        """The seconds within which each quick timer makes its calls, if the clock can skip them."""
        self.deadline = math.inf
        """The monotonic time after which nothing more is awaited."""
        self._in_vain: set[object] = set()
        self._busy_waits = 0

    @property
    def is_prompt(self) -> bool:
        """Whether nothing has been seen that could finish work after an answer."""
        return not (self.works_later or self.observer.idle)

    @property
    def turn_of_the_timers(self) -> float:
        """The seconds within which each quick timer fires."""
        pauses = (seconds for *_, seconds in self.observer.context.pauses if seconds <= durations.HORIZON)
        return max([durations.REAL_HORIZON, *(seconds + durations.QUIET for seconds in pauses)])

    def pause_of(self, usual: Usual) -> float:
        """The longest silence in the work that follows an answer.  A job may just have missed a poll."""
        if not usual.later:
            return 0.0
        return min(max(usual.late_gap, self.poll_interval), durations.HORIZON) + durations.QUIET

    def check_the_time(self) -> None:
        """``Unreadable`` after the deadline."""
        if time.monotonic() > self.deadline:
            raise Unreadable(TOO_LATE)

    async def can_skip(self) -> bool:
        """Whether waits cost no real time.  The clock leaps only while no thread computes."""
        return self.clock is not None and self._busy_waits < _IN_VAIN and await self.clock.can_skip()

    # -- settling -------------------------------------------------------------------------------------------

    async def settle(self, seen: Observation, expected: Expected) -> Observation:
        """Wait until the system is idle.  Returns the observation with its calls and changes."""
        observer = self.observer
        can_skip = await self.can_skip()
        answered = _usually_answered(expected)
        learned = max([durations.PROMPT, *map(self.pause_of, expected.usual)])
        least = self._least_horizon(seen, expected, learned, can_skip=can_skip)
        began = observer.now
        while True:
            open_gate = await self._close_gates(learned, answered)
            silence = observer.now - observer.active
            seen = await observer.completed(seen)
            owed, horizon = self._horizon_for_what_is_owed(seen, expected, can_skip=can_skip)
            horizon = max(horizon, least)
            began = max(began, observer.joined)
            if observer.now > began + 2 * horizon + durations.RESTLESS + durations.SLOW_JOB:
                open_gate = open_gate or Gate.SILENCE
            if open_gate:
                return replace(seen, caveat=seen.caveat or open_gate.value)
            if silence < horizon:
                self.check_the_time()
                await self.wait_for_news(horizon)
            elif not await self._has_more_to_come(seen, expected):
                self._in_vain.add(owed)
                return seen

    async def _close_gates(self, horizon: float, answered: Collection[Call]) -> Gate | None:
        """Returns the gate that stays open."""
        if open_gate := await self.wait(horizon, answered=answered):
            return open_gate
        return await self.wait_for_threads()

    async def _has_more_to_come(self, seen: Observation, expected: Expected) -> bool:
        """An unusual job may take long, or end its worker.  That must not fall to the next experiment."""
        if await self.observer.look():
            return True
        is_in_a_job = any(usual.has_a_job_in_hand(seen) for usual in expected.usual)
        return is_in_a_job and self.clock is not None and await self.clock.hasten()

    def _least_horizon(
        self, seen: Observation, expected: Expected, learned: float, *, can_skip: bool
    ) -> float:
        """The horizon even if all work seems done.  ``learned``: that of the undisturbed runs."""
        faults = [aim for aim in seen.aims if aim.way != RACE]
        if can_skip:
            is_unknown = expected.is_new or expected.is_confirmation or bool(faults)
            return max(learned, durations.HORIZON) if is_unknown else learned
        if expected.is_confirmation and not self.is_prompt:
            return max(learned, durations.HORIZON)
        if expected.is_new:
            return max(learned, self.turn_of_the_timers)
        may_be_retried = any(
            not expected.usual[0].is_awaited(aim.call) for aim in seen.aims if expected.usual
        )
        if may_be_retried or seen.note or any(aim.way == LATE for aim in faults):
            return learned + durations.RETRY
        return max(learned, durations.BRIEF) if faults else learned

    def _horizon_for_what_is_owed(
        self, seen: Observation, expected: Expected, *, can_skip: bool
    ) -> tuple[object, float]:
        """A name for what is still missing, and the silence in which it may come."""
        faults = [aim for aim in seen.aims if aim.way != RACE]
        link = [(aim.call.caller, aim.call.callee, aim.way == KILLED) for aim in faults[:1]]
        if queues := _backlog(seen, expected):
            owed = Gate.QUEUES, frozenset(queues), *link
            return owed, durations.RETRY if owed in self._in_vain else durations.LONG_HORIZON
        if expected.is_new and _has_filled_a_queue(seen, self.observer.context):
            return None, durations.HORIZON
        if not _lacks_work(seen, expected):
            return None, 0.0
        is_severe = any(aim.way in (REFUSED, KILLED) for aim in faults)
        whole = durations.LONG_HORIZON if is_severe else durations.HORIZON
        if expected.is_confirmation and faults and _may_be_redelivered(expected.usual[0]):
            whole = durations.REDELIVERY
        if can_skip:
            return None, whole
        if not expected.is_confirmation:
            return None, durations.QUIET if self.is_prompt else durations.REAL_HORIZON
        request = "" if self.is_prompt else seen.answers[0].request
        owed = Gate.SILENCE, request, *link
        return owed, durations.RETRY if owed in self._in_vain else whole

    # -- waiting --------------------------------------------------------------------------------------------

    async def wait(
        self,
        silence: float = math.inf,
        *,
        at_most: float | None = None,
        until: Callable[[], bool] = _never,
        answered: Collection[Call] = (),
        wake: Collection[asyncio.Future[Any]] = (),
        skips: bool = True,
        is_a_timeout: bool = False,
    ) -> Gate | None:
        """Wait for ``until``, or for a silence in which none of the ``answered`` calls is open.  Returns the
        gate that is still open after ``at_most``.

        ``wake``: the answers that ``until`` asks about.  ``is_a_timeout``: whether a program is expected to
        give up on a call."""
        observer = self.observer
        if at_most is None:
            at_most = 2 * silence + durations.RESTLESS
        began = observer.now
        end = began + at_most

        def left() -> float:
            if until() or self._has_an_open_call(answered):
                return 0.0
            return min(observer.active + silence, end) - observer.now

        while True:
            await observer.look()
            end = max(end, min(observer.joined, began + durations.JOINING) + at_most)
            is_open = self._has_an_open_call(answered)
            if until() or (not is_open and observer.now >= observer.active + silence):
                return None
            if observer.now >= end:
                return Gate.CALLS if is_open else Gate.SILENCE
            seconds = left()
            if skips and seconds >= durations.WORTH_A_STEP and await self._skip(left, is_a_timeout):
                continue
            nap = min(max(durations.LOOK, seconds / 50), seconds if seconds > 0 else math.inf)
            if pending := [answer for answer in wake if not answer.done()]:
                await asyncio.wait(pending, timeout=nap, return_when=asyncio.FIRST_COMPLETED)
            else:
                await asyncio.sleep(nap)

    async def wait_for_news(self, silence: float) -> None:
        """Wait for the next message, or for the end of a silence."""
        active = self.observer.active
        await self.wait(silence, until=lambda: self.observer.active > active)

    async def let_pass(self, seconds: float) -> None:
        """Let so many of the system's seconds pass, whatever happens in them."""
        await self.wait(at_most=seconds)

    async def wait_for_threads(self) -> Gate | None:
        """A new instance may load code for seconds before it makes a late call."""
        operations = self.observer.subject.operations
        if operations is None or self._busy_waits >= _IN_VAIN:
            return None
        async for _ in attempts(durations.RESTLESS, durations.GLANCE):
            if await operations.is_quiet():
                self._busy_waits = 0
                return None
        self._busy_waits += 1
        return Gate.THREADS

    async def learn_whether_threads_rest(self) -> None:
        """If they compute even while the system is idle, their gate says nothing."""
        if await self.wait_for_threads():
            self._busy_waits = _IN_VAIN

    async def _skip(self, left: Callable[[], float], is_a_timeout: bool) -> bool:
        if self.clock is None or not await self.can_skip():
            return False
        return await self.clock.skip(left, is_a_timeout=is_a_timeout)

    def _has_an_open_call(self, answered: Collection[Call]) -> bool:
        """A fault may have ended the connections of earlier calls."""
        if not answered:
            return False
        calls = self.observer.calls(next(iter(answered)).request)
        fault = max((timed.end for timed in calls if timed.struck), default=-1.0)
        waiting = (timed for timed in calls if not timed.answered and timed.call in answered)
        return any(timed.begin > fault and not _has_brought_a_job(timed, calls) for timed in waiting)


def _has_brought_a_job(asking: Timed, calls: Sequence[Timed]) -> bool:
    """A broker may answer the end of one job with the next, and that answer counts as a delivery."""
    link = asking.call.caller, asking.call.callee
    deliveries = (timed for timed in calls if timed.call.name == DELIVERY and timed.begin >= asking.begin)
    return any((timed.call.caller, timed.call.callee) == link for timed in deliveries)


def _usually_answered(expected: Expected) -> set[Call]:
    if expected.is_frozen or not expected.usual:
        return set()
    return {call for call, timed in expected.usual[0].calls.items() if timed.answered}


def _backlog(seen: Observation, expected: Expected) -> set[Place]:
    """The queues that hold something which none of the requests leaves there by itself."""
    unusual, explained = set[Place](), set[Place]()
    for usual in expected.usual:
        queues = usual.backlog(seen)
        unusual |= queues
        explained |= usual.effect.places - queues
    return unusual - explained


def _has_filled_a_queue(seen: Observation, context: Context) -> bool:
    """Whether a request that is not known yet may have left a job."""
    polled = {callee for _, callee, _ in context.idle}
    return any(one.unit == WAITING or (one.unit == "entry" and one.store in polled) for one in seen.changes)


def _lacks_work(seen: Observation, expected: Expected) -> bool:
    """Whether something is missing that later work could still bring."""
    if not expected.usual:
        return False
    if any(usual.lacks_late_writes(seen) or usual.has_a_job_in_hand(seen) for usual in expected.usual):
        return True
    usual = expected.usual[0]
    if any(aim.way != RACE for aim in seen.aims):
        outcome = judge(usual, seen).outcome
        return outcome in ("lost", "partial") or (outcome == "unclear" and bool(usual.later))
    if len(seen.answers) > 1 or not seen.answers[0].accepted:
        return False
    if seen.answers[0].found == 0:
        return True
    return bool(usual.later) and (len(seen.calls) < len(usual.calls) or usual.is_undone(seen))


def _may_be_redelivered(usual: Usual) -> bool:
    """Whether it uses a broker whose queues cannot be read."""
    unreadable = (call for call in usual.calls if call.callee not in usual.context.feeds)
    return bool(usual.later) and any(call.name in (DELIVERY, *OPAQUE) for call in unreadable)
