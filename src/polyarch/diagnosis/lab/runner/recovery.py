"""After a fault: makes an undisturbed visit, and repairs the system by the mildest means until one works."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Literal

from msgspec.structs import replace

from polyarch.core import Operation
from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.runner.learning import Request
from polyarch.diagnosis.lab.runner.visits import LOOK, Visitor, begun, mark_of
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.aims import KILLED
from polyarch.diagnosis.oracle.observation import Observation, Recovery
from polyarch.diagnosis.oracle.usual.facts import place_of
from polyarch.own_systems.feeds.feed import Change
from polyarch.own_systems.feeds.redis import Redis

RECOVERY, KNOWN = 16.0, 2.0
"""Seconds for a queue to drain or a visit to work again; the second value: if that was in vain before."""
_EXPIRY = 60
"""Seconds for which a leftover key may block later visits."""


class Recoverer:
    """Keeps visits working."""

    def __init__(self, visitor: Visitor) -> None:
        self.visitor, self.subject = visitor, visitor.subject
        self.in_vain: set[object] = set()
        """What was waited for without success, and gets less patience from then on."""

    async def undisturbed(self, x: Experimenter, steps: Sequence[tuple[Request, Operation]]) -> bool:
        """Send requests, each when the calls of the one before are over."""
        visitor = self.visitor
        for request, operation in steps:
            await visitor.watch(x, mark_of(operation))
            if (await visitor.send(x, operation)).outcome != "ok":
                return False
            until = x.now + request.usual.gap + KNOWN
            while request.usual.later and x.now < until:
                await x.sleep(LOOK)
                if not await visitor.look(x) and len(visitor.calls("")) >= len(request.calls):
                    break
        return True

    async def _control(self, x: Experimenter, request: Request) -> Observation | None:
        """This request within an undisturbed visit.  None if the visit does not work."""
        visitor, usual = self.visitor, request.usual
        steps = [*zip(request.route.requests, visitor.visit(request.route.script))]
        if not await self.undisturbed(x, steps[: request.at]):
            return None

        await awaited(visitor.changes.read())
        await visitor.watch(x, mark_of(steps[request.at][1]))
        if (done := await visitor.send(x, steps[request.at][1])).outcome != "ok":
            return None
        quiet = LOOK + usual.gap if usual.later else 0.0
        seen = await visitor.settled(
            x, begun(request.name, done), quiet, lambda one: KNOWN * usual.is_undone(one)
        )
        return (
            seen if await self.undisturbed(x, steps[request.at + 1 :]) and not usual.is_undone(seen) else None
        )

    async def works(self, x: Experimenter, request: Request, patience: float | None = None) -> bool:
        """Whether a visit works within some seconds."""
        until = x.now + (RECOVERY if patience is None else patience)
        while await self._control(x, request) is None:
            await self.visitor.look(x)
            if x.now > until:
                return False
            await x.sleep(0.3)
        return True

    async def recovered(
        self, x: Experimenter, request: Request, seen: Observation, crashes: int
    ) -> Observation:
        """The observation with its recovery.  ``crashes``: the length of ``Visitor.ended`` before it."""
        visitor, recovery = self.visitor, Recovery()
        if (control := await self._control(x, request)) is not None:
            recovery = Recovery(control=control.changes if request.usual.later else None)
        elif ("stuck", link_of(seen)) in self.in_vain or not await self.works(
            x, request, 0.0
        ):  # a stale pool
            recovery = Recovery(*await self._cure(x, request, seen))
        involved = {name for call in request.calls for name in (call.caller, call.callee)}
        crashed = next((one for one in visitor.left_down.items() if one[0] in involved), None)
        await self.end_backoff(x, crashes)
        ended = tuple(dict.fromkeys(name for name in visitor.ended[crashes:] if name in involved))
        return replace(seen, recovery=replace(recovery, crashed=crashed, ended=ended))

    async def end_backoff(self, x: Experimenter, crashes: int) -> None:
        """A restart policy waits twice as long after each crash, until the service is started by hand."""
        every = self.visitor.ended
        ended = [name for name in every[crashes:] if self.subject.services[name].restarts]
        await self.subject.restart(x, [name for name in ended if every.count(name) % 3 == 0])

    async def _cure(
        self, x: Experimenter, request: Request, seen: Observation
    ) -> tuple[Literal["", "unlock", "restart", "none"], tuple[Change, ...]]:
        subject, link = self.subject, link_of(seen)
        new = [one for one in seen.changes if one.unit == "key" and one.before is None]
        unusual = (one for one in new if place_of(one) not in request.usual.effect.places)
        locks = tuple(one for one in unusual if not one.expires or self._lingers(one))
        # Time would do the same: keys expire, nginx tries a server again, and users log in again.
        await self._delete([one for one in new if one.expires and one not in locks])
        await subject.restart(x, [name for name in subject.parts if subject.services[name].what == "nginx"])
        if any(aim.way == KILLED for aim in seen.aims):
            await self.log_in(x, request)
        key = frozenset(map(place_of, locks)) or ("stuck", link)
        if await self.works(x, request, recovery_seconds(self.in_vain, key, link)):
            return "", ()
        self.in_vain.add(key)
        await self._delete(locks)
        if locks and await self.works(x, request, KNOWN):
            return "unlock", locks
        await subject.restart(x, [name for name in subject.parts if not subject.services[name].what])
        await self.log_in(x, request)
        request.route.works = await self.works(x, request)
        return "restart" if request.route.works else "none", ()

    async def log_in(self, x: Experimenter, request: Request) -> None:
        """Repeat the setup and the requests that keep cookies, if a restart has ended the sessions."""
        if not await self.works(x, request, 0.0):
            await self.subject.set_up_again(x)
            for script in (one for one in self.visitor.users.scripts if not one.new_user):
                await self.visitor.send(x, self.visitor.visit(script)[0])

    def _lingers(self, key: Change) -> bool:
        feed = self.visitor.changes.feeds[key.store]
        return isinstance(feed, Redis) and feed.seconds_left(key) > _EXPIRY

    async def _delete(self, keys: Sequence[Change]) -> None:
        for key in keys:
            if isinstance(feed := self.visitor.changes.feeds[key.store], Redis) and feed.may_instrument:
                await awaited(feed.delete(key))


def recovery_seconds(in_vain: Collection[object], *awaited_for: object) -> float:
    """How long to wait for something."""
    return KNOWN if any(thing in in_vain for thing in awaited_for) else RECOVERY


def link_of(seen: Observation) -> tuple[str, str, bool]:
    """The caller and the callee of its first fault, and whether that was a kill."""
    return seen.aims[0].call.caller, seen.aims[0].call.callee, seen.aims[0].way == KILLED
