"""What happens while a fault lasts: a hold with another request meanwhile, a refusal, or a kill."""

import asyncio
import contextlib
import dataclasses
from collections.abc import Callable, Sequence
from typing import Protocol

from msgspec.structs import replace

from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.copy.polling import pause
from polyarch.diagnosis.copy.scenario import Fault, Reply, Send
from polyarch.diagnosis.copy.settle import Settler
from polyarch.diagnosis.oracle.aims import HELD, KILLED, LATE, RACE, REFUSED, Call
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.links.call_faults import Hit, Point
from polyarch.runtimes.links.protocols.names import may_write

_PERSISTENT = 12
"""Attempts after which a worker is taken never to give up.  Limits of up to ten are common."""

type Pending = asyncio.Task[Reply]


class Onlooker(Protocol):
    """Looks at the programs while their calls are held, in place of the faults."""

    async def before(self, caller: str) -> None: ...

    async def during(self, hit: Hit) -> None: ...


@dataclasses.dataclass
class Flight:
    """The requests of a scenario that have been sent, and what their faults have shown."""

    send: Send
    """The first, which has the faults."""
    launch: Callable[[Send], Pending]
    is_confirmation: bool
    answers: list[Pending] = dataclasses.field(default_factory=list)
    has_struck: bool = True
    note: str = ""
    overlapped: int = 0
    was_locked_out: bool = False
    was_held_up: bool = False

    @property
    def answer(self) -> Pending:
        """The answer to the first request."""
        return self.answers[0]


class Faults:
    """Each method begins when its fault has struck, and ends it."""

    def __init__(self, settler: Settler) -> None:
        self.settler = settler
        self.observer = settler.observer
        self.onlooker: Onlooker | None = None
        self.longest_delay = durations.HOLD_A_WRITE
        """The seconds for which a late call is held at most."""
        self._never_give_up: set[str] = set()
        """The calls and links whose caller has outlasted a hold."""

    async def strike(self, flight: Flight, armed: dict[Point, Fault]) -> None:
        """Send the first request, and follow it until all its faults have ended."""
        flight.answers.append(flight.launch(flight.send))
        for number in range(len(armed)):
            if not await self._wait_for_the_hit(flight, number):
                flight.has_struck = False
                return
            hit = self.observer.hits[number]
            fault = armed[hit.point]
            if self.onlooker:
                await self.onlooker.during(hit)
            elif fault.way == RACE:
                await self._hold(flight, fault)
            elif fault.way == KILLED:
                await self._kill(hit.process)
            elif fault.way in (HELD, LATE):
                await self._keep_back(flight, fault, number)
            elif fault.way == REFUSED:
                await self._refuse(flight, fault.call)

    async def _wait_for_the_hit(self, flight: Flight, number: int) -> bool:
        """The call may be a worker's, which comes after the answer."""
        settler, answer, usual = self.settler, flight.answer, flight.send.request.usual

        def has_hit() -> bool:
            return len(self.observer.hits) > number

        await settler.wait(
            at_most=durations.NEXT_FAULT, until=lambda: has_hit() or answer.done(), wake=[answer], skips=False
        )
        if not has_hit() and not flight.send.frozen:
            silence = max(2 * usual.gap, settler.pause_of(usual)) + durations.RETRY
            await settler.wait(silence, at_most=durations.NEXT_FAULT, until=has_hit)
        return has_hit()

    # -- races ----------------------------------------------------------------------------------------------

    async def _hold(self, flight: Flight, fault: Fault) -> None:
        """Keep the call back until the other request has ended, or waits for it."""
        observer = self.observer
        if flight.send.frozen:  # a handler that does not wait for this call answers meanwhile
            if await self._is_answered(flight.answer, flight.send):
                return
        elif fault.meanwhile and fault.head_start:
            await observer.release()
            await pause(fault.head_start)
            flight.answers.append(flight.launch(fault.meanwhile))
            return
        elif fault.meanwhile:
            if fault.after_the_answer and not await self._is_answered(flight.answer, flight.send):
                flight.has_struck = False
            await self._let_run(flight, fault.meanwhile)
        elif not observer.sqlite.holding.is_control:
            await self._let_the_system_run(flight, fault.call)
        await observer.look()
        observer.sqlite.holding.was_overtaken = not flight.was_held_up
        since = [timed.struck for timed in reversed(observer.calls())]
        flight.overlapped = since.index(True) if True in since else 0
        await observer.release()

    async def _is_answered(self, answer: Pending, send: Send) -> bool:
        """A request that waits for the held call gives no answer."""
        await asyncio.wait([answer], timeout=durations.BLOCKED + 2 * send.request.usual.seconds)
        return answer.done()

    async def _let_run(self, flight: Flight, other: Send) -> None:
        settler, observer, usual = self.settler, self.observer, other.request.usual
        answer = flight.launch(other)
        flight.answers.append(answer)
        blocked = durations.SURELY_BLOCKED if flight.is_confirmation else durations.BLOCKED
        end = observer.now + durations.OVERLAP
        observer.active = observer.now
        while not answer.done() and observer.now < min(observer.active + blocked + 2 * usual.seconds, end):
            active = observer.active
            await settler.wait(at_most=durations.BRIEF, until=answer.done, wake=[answer], skips=False)
            is_stalled = not answer.done() and observer.active == active
            if is_stalled and settler.is_prompt and await observer.changes.is_locked():
                flight.was_locked_out = True  # nothing else could be waiting for a lock
                break
        flight.was_held_up = not answer.done()
        if usual.later and not flight.was_locked_out:
            silence = durations.BLOCKED + settler.pause_of(usual)
            await settler.wait(silence, at_most=max(0.0, end - observer.now), skips=answer.done())

    async def _let_the_system_run(self, flight: Flight, call: Call) -> None:
        """A held request meets its own workers.  A held worker meets its replicas and the timers."""
        settler, usual = self.settler, flight.send.request.usual
        others = settler.pause_of(usual) if usual.is_awaited(call) else settler.turn_of_the_timers
        silence = durations.BLOCKED + 2 * usual.seconds + others
        await settler.wait(silence, at_most=max(others, durations.OVERLAP))

    # -- faults ---------------------------------------------------------------------------------------------

    async def _kill(self, process: str) -> None:
        observer = self.observer
        program = observer.subject.programs[process]
        await program.kill()
        await observer.release()
        await observer.changes.hasten()  # workers look for abandoned jobs when they start
        with contextlib.suppress(ComponentError):  # the next request shows it
            await program.restart()
        observer.active = observer.now

    async def _keep_back(self, flight: Flight, fault: Fault, number: int) -> None:
        """Hold a message until its caller has given up.  A late request also lets it clean up first."""
        settler, observer, call = self.settler, self.observer, fault.call
        limit, key = self._limit_for(fault)
        seconds = durations.RETRY if key in self._never_give_up else limit
        if not await self._until_given_up(flight, call, number, seconds):
            self._never_give_up.add(key)
            flight.note = f"{call.caller} did not give up on {call.callee} within {int(limit)} s"
        elif fault.way == LATE:
            observer.active = observer.now
            await asyncio.wait([flight.answer], timeout=durations.HOLD)
            silence = durations.RETRY if flight.send.request.usual.later else durations.BRIEF
            await settler.wait(silence, at_most=durations.HOLD)
        await observer.release()

    def _limit_for(self, fault: Fault) -> tuple[float, str]:
        """Clients of stores have one timeout for all commands, but programs set one for each call."""
        call, services = fault.call, self.observer.subject.services
        if fault.way == LATE:
            return self.longest_delay, f"{call.caller} {call.callee} {call.name}"
        is_own = not (services[call.caller].what or services[call.callee].what)
        if is_own and may_write(call.name):
            return durations.HOLD_A_WRITE, str(call)
        return durations.HOLD, f"{call.caller} {call.callee}"

    async def _until_given_up(self, flight: Flight, call: Call, number: int, seconds: float) -> bool:
        """A caller gives up by hanging up, by asking again, or by answering the user."""
        observer, request, answer = self.observer, flight.send.request, flight.answer
        again = replace(call, occurrence=call.occurrence + 1)

        def has_given_up() -> bool:
            made = (timed.call for timed in observer.calls(call.request))
            if not observer.hits[number].waiting or (again not in request.calls and again in made):
                return True
            has_answered = answer.done() and answer.result().answer.outcome != "none"
            return has_answered and request.usual.is_awaited(call)

        await self.settler.wait(at_most=seconds, until=has_given_up, wake=[answer], is_a_timeout=True)
        return has_given_up()

    async def _refuse(self, flight: Flight, call: Call) -> None:
        """Refuse each attempt, until the caller has given up or seems never to do so."""
        settler, observer, answer = self.settler, self.observer, flight.answer
        usual = flight.send.request.usual
        end = observer.now + durations.REFUSING
        await asyncio.wait([answer], timeout=durations.QUIET)
        await settler.wait(at_most=end - observer.now, until=answer.done, wake=[answer])
        if answer.done():
            goes_on_later = bool(usual.later) and answer.result().answer.accepted
            if goes_on_later or not usual.is_awaited(call):
                await self._outlast_the_retries(end)
        await observer.release()

    async def _outlast_the_retries(self, end: float) -> None:
        """Each backoff may be twice as long as the one before."""
        observer = self.observer

        def tries() -> Sequence[float]:
            return [timed.begin for timed in observer.calls() if timed.struck]

        known: Sequence[float] = ()
        while len(known) < len(tries()) < _PERSISTENT and observer.now < end:
            known = tries()
            backoff = known[-1] - known[-2] if known[1:] else 0.0
            await self.settler.wait(
                durations.BACKOFF + 2 * backoff,
                at_most=end - observer.now,
                until=lambda count=len(known): len(tries()) > count,  # type: ignore[misc]
            )
