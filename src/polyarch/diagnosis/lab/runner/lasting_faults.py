"""What happens while a fault at a call lasts: a hold, a refusal, or the kill of the caller."""

from __future__ import annotations

import contextlib

from msgspec.structs import replace

from polyarch.core import Task
from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.runner.learning import Request
from polyarch.diagnosis.lab.runner.recovery import KNOWN
from polyarch.diagnosis.lab.runner.visits import LOOK, QUIET, Visitor
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.aims import Call
from polyarch.own_systems.requests.job import is_expected
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.links.call_faults import Hit
from polyarch.runtimes.links.protocols.names import may_write

RETRY = 1.2
"""Seconds of silence in which a worker may try a call again."""
HOLD, HOLD_WRITE = 10.5, 31.0
"""Seconds for which a message is held at most; the second value: for a write between the user's programs."""
REFUSING = 8.0
"""Seconds.  That outlasts three retries with a backoff from one second, but not the users' patience."""
_BACKOFF = 2.2
"""Seconds of silence after a first refusal in which a worker is expected to try again."""
_PERSISTENT = 12
"""Attempts after which a worker is taken never to give up.  Limits of up to ten are common."""


class LastingFaults:
    """Each method begins when its fault has struck, and ends it."""

    def __init__(self, visitor: Visitor) -> None:
        self.visitor = visitor
        self.longest_delay = HOLD_WRITE
        """Seconds for which a late call is held at most."""
        self._patient: set[str] = set()
        """The calls and links whose caller has not given up on a held message."""

    async def kill(self, x: Experimenter, hit: Hit) -> None:
        """Kill the caller, and start it again."""
        await x.control.crash(hit.process)
        await self.visitor.look(x, "release")
        await awaited(self.visitor.changes.hasten())  # workers look for abandoned jobs when they start
        with contextlib.suppress(ComponentError):  # the next visit shows it
            await x.control.restart(hit.process)
        self.visitor.active = self.visitor.now(x)

    async def hold(self, x: Experimenter, request: Request, call: Call, hit: int, answer: Task) -> str:
        """Keep a reply back until its caller gives up.  Returns a note if it does not."""
        services = self.visitor.subject.services
        is_own = not any(name in services and services[name].what for name in (call.caller, call.callee))
        # Clients of stores have one timeout for all commands, but programs set one for each call.
        if is_own and may_write(call.name):
            limit, key = HOLD_WRITE, str(call)
        else:
            limit, key = HOLD, call.caller + call.callee
        note = await self._until_given_up(x, request, call, hit, answer, limit, key)
        await self.visitor.look(x, "release")
        return note

    async def delay(self, x: Experimenter, request: Request, call: Call, hit: int, answer: Task) -> str:
        """Keep a request back until its caller has given up and cleaned up.  Returns a note otherwise."""
        visitor, key = self.visitor, f"{call.caller} {call.callee} {call.name}"
        note = await self._until_given_up(x, request, call, hit, answer, self.longest_delay, key)
        visitor.active = visitor.now(x)
        until, silence = visitor.active + HOLD, RETRY if request.usual.later else 2 * LOOK
        while not note and visitor.now(x) < until:
            if answer.done and visitor.now(x) > visitor.active + silence:
                break
            if not (answer.done and await visitor.skip_to_news(x, visitor.active + silence)):
                await x.sleep(2 * LOOK)
            await visitor.look(x)
        await visitor.look(x, "release")
        return note

    async def _until_given_up(
        self, x: Experimenter, request: Request, call: Call, hit: int, answer: Task, limit: float, key: str
    ) -> str:
        """A caller gives up by hanging up, by asking again, or by answering the user."""
        visitor, begin = self.visitor, self.visitor.now(x)
        again = replace(call, occurrence=call.occurrence + 1)
        end = begin + (RETRY if key in self._patient else limit)

        def has_given_up() -> bool:
            made = (timed.call for timed in visitor.calls(call.request))
            if not visitor.hits[hit].waiting or (again not in request.calls and again in made):
                return True
            return answer.done and request.usual.is_awaited(call) and visitor.now(x) < begin + HOLD - KNOWN

        while not has_given_up():
            if visitor.now(x) > end:
                self._patient.add(key)
                return f"{call.caller} did not give up on {call.callee} within {int(limit)} s"
            if not await visitor.skip(x, end, has_given_up, is_a_timeout=True):
                await x.sleep(2 * LOOK)
            await visitor.look(x)
        return ""

    async def refuse(self, x: Experimenter, request: Request, call: Call, answer: Task) -> None:
        """Refuse each attempt, until the caller has given up or seems never to do so."""
        visitor, usual = self.visitor, request.usual
        until = end = visitor.now(x) + REFUSING
        while visitor.now(x) < until:
            await x.sleep(2 * LOOK)
            await visitor.look(x)
            if answer.done:
                if usual.is_awaited(call) and not (usual.later and is_expected(await answer)):
                    break
                attempts = [timed.begin for timed in visitor.calls(call.request) if timed.struck]
                latest_pause = attempts[-1] - attempts[-2] if attempts[1:] else 0.0
                end = min(until, visitor.active + _BACKOFF + 2 * latest_pause)
                if len(attempts) >= _PERSISTENT or visitor.now(x) > end:
                    break
            if visitor.now(x) > visitor.active + QUIET:  # it is backing off
                await self._skip_a_backoff(x, end, answer)
        await visitor.look(x, "release")

    async def _skip_a_backoff(self, x: Experimenter, until: float, answer: Task) -> None:
        active, was_answered = self.visitor.active, answer.done
        await self.visitor.skip(x, until, lambda: self.visitor.active > active or answer.done != was_answered)
