"""One experiment: a visit with faults at some calls, then an undisturbed one that shows a working system."""

from __future__ import annotations

import contextlib
import dataclasses
from collections import Counter
from collections.abc import Sequence

from polyarch.components.base import ComponentError
from polyarch.components.call_faults import Hit
from polyarch.components.call_names import may_write, without_values
from polyarch.core import Done, Operation, Task
from polyarch.core.control import Experimenter
from polyarch.diagnosis.calls.aims import AT_A_CALL, HELD, KILLED, LOST_REQUEST, Aim, Call
from polyarch.diagnosis.calls.figures import (
    Change,
    Figure,
    Snapshot,
    change_between,
    family_of,
    new_expiring,
    total,
)
from polyarch.diagnosis.calls.learning import QUIET, Request, Route, Timed, calls_in
from polyarch.diagnosis.calls.outcomes import Effect, is_queue
from polyarch.diagnosis.calls.publishing import published, unsent
from polyarch.diagnosis.calls.record import WRONG, Outcome
from polyarch.diagnosis.calls.visits import LOOK, Visitor, mark_of
from polyarch.diagnosis.rows import EXPIRING, Redis, Row
from polyarch.diagnosis.subject import awaited
from polyarch.own_systems.workload.job import is_confirmed

_RETRY = 1.2
"""Seconds of silence in which a worker may try a call again."""
_RECOVERY, _KNOWN = 16.0, 2.0
"""Seconds for a queue to drain or a visit to work again; the second value: if that was in vain before."""
_HOLD, _HOLD_WRITE = 10.5, 31.0
"""Seconds for which a reply is held at most; the second value: for a write between the user's programs."""
_EXPIRY = 60
"""Seconds for which a leftover key may block later visits."""


@dataclasses.dataclass
class Result:
    """What a visit with faults has done."""

    request: Request
    aims: Sequence[Aim]
    outcome: Outcome = "missed"
    done: Done | None = None
    change: Change = dataclasses.field(default_factory=dict)
    found: int | None = None
    """How often the read-back finds its work."""
    calls: dict[Call, Timed] = dataclasses.field(default_factory=dict)
    """Including retries, and calls that only handle errors."""
    rows: set[tuple[str, Row]] = dataclasses.field(default_factory=set)
    """The data that has its ``{unique}`` value."""
    cure: str = ""
    """What made later visits work again: ``unlock`` or ``restart``; ``none`` if nothing did."""
    locks: Sequence[tuple[str, Row]] = ()
    note: str = ""
    unsent: Sequence[Call] = ()
    """The messages that are missing although the stores have changed as usual."""
    lacks_expiring: bool = False
    """Whether a key is missing that the request usually adds, and that expires."""
    crashed: tuple[str, str] | None = None
    """A service that has exited without a restart policy, and its error."""

    @property
    def confirmed(self) -> bool:
        """Whether the user was told of a success.  A redirection counts if it is the usual one."""
        return self.done is not None and self.done.outcome == "ok" and self.done.value["status"] < 400

    def judged(self, change: Change) -> Outcome:
        """The outcome, if this is the change in the stores."""
        request, effect = self.request, self.request.effect
        if self.erased(change):
            return "lost"
        names = " ".join(call.name for call in request.calls)
        outcome = effect.outcome(change, confirmed=self.confirmed, calls=names)
        if outcome == "once" and self.unsent:
            outcome = "partial"
        if request.template.method == "GET" and not request.is_read_back and outcome in ("lost", "partial"):
            return "nothing"  # a read promises no write
        if self.found is None or outcome == "late":
            return outcome
        if self.found > 1:
            return "twice"
        if not self.found and self.done is not None and is_confirmed(self.done):
            return "lost"
        if self.found and outcome == "lost":  # the rest of its work is in a store that cannot be read
            return "partial"
        only_lasting = outcome == "once" and self.lacks_expiring and not self.found
        only_expiring = request.expiring and self.found and not change
        if effect.usual and (only_lasting or only_expiring):
            return "partial"
        return outcome if effect.usual or self.found else "nothing"

    def erased(self, change: Change) -> list[Figure]:
        """Where the work of earlier visits has vanished with the restart of a killed caller."""
        return self.request.effect.erased(change) if self.aims[0].way == KILLED else []

    def has_gone_on(self, data: Snapshot) -> bool:
        """Whether its rows have changed since in what was wrong.  Reading them may change something else."""
        rows, usual = self.marked(data), self.request.effect.usual
        since = change_between(Counter(self.rows), Counter(rows)) if rows - self.rows else {}
        return any(self.change.get(figure) != usual.get(figure) for figure in since)

    def marked(self, data: Snapshot) -> set[tuple[str, Row]]:
        """The lasting data that has this visit's ``{unique}`` value."""
        mark = mark_of(self.done) if self.done else ""
        return {one for one in data if mark and one[1].unit != EXPIRING and mark in str(one[1])}


class Striker:
    """Performs experiments."""

    def __init__(self, visitor: Visitor) -> None:
        self.visitor, self.subject = visitor, visitor.subject
        self.in_vain: set[object] = set()
        """What was waited for without success, and gets less patience from then on."""

    async def strike(self, x: Experimenter, result: Result, patience: float) -> None:
        """Fill in the result.  ``patience``: the seconds of silence after which work counts as missing."""
        visitor, request = self.visitor, result.request
        operations, quiet = visitor.visit(request.route.script), QUIET
        if not await self._undisturbed(x, request.route.requests, operations[: request.at]):
            return
        before, crashes = await visitor.snapshot(), len(visitor.ended)
        visitor.left_down.clear()
        result.done = await self._disturbed(x, result, operations[request.at])
        hit = len(visitor.hits) == len(result.aims)
        if result.note or not all(request.is_awaited(aim.call) for aim in result.aims):
            quiet = _RETRY
        link = result.aims[0].call.caller, result.aims[0].call.callee, result.aims[0].way == KILLED

        def deserved(change: Change) -> float:
            if request.effect.usual and request.effect.is_done(change) and not request.effect.extra(change):
                result.unsent = unsent(published(request, visitor.ignored), visitor.messages, result.aims)
            else:
                result.unsent = ()
            outcome = result.judged(change)
            if outcome == "late":
                return _KNOWN if link in self.in_vain else _RECOVERY
            return request.gap + patience if outcome in ("lost", "partial") else 0.0

        after = await visitor.settled(x, before, quiet + request.gap, deserved)
        result.change, result.calls = visitor.change(before, after), calls_in(request.name, visitor.messages)
        result.lacks_expiring = bool(request.expiring - new_expiring(before, after))
        if result.judged(result.change) == "late":
            self.in_vain.add(link)
        if result.done.outcome == "ok":
            await self._undisturbed(x, request.route.requests[request.at + 1 :], operations[request.at + 1 :])
        await self._recover(x, result, before, after, link)
        await self._read_back(x, result, patience)
        result.rows = result.marked(await visitor.snapshot())
        earlier = any(n < 0 and is_queue(f) for f, n in request.effect.extra(result.change).items())
        hit = hit and result.done.code not in ("http-429", "login-expired")
        if hit and not earlier:  # the late work of an earlier visit would be taken for this one's
            outcome = result.judged(result.change)
            result.outcome = "stuck" if result.cure and outcome not in ("lost", "twice") else outcome
            involved = {name for call in request.calls for name in (call.caller, call.callee)}
            crashed = [one for one in visitor.left_down.items() if one[0] in involved]
            if crashed and result.outcome not in WRONG:
                result.outcome, result.crashed = "stuck", crashed[0]
        # A restart policy waits twice as long after each crash, until the service is started by hand.
        ended = [name for name in visitor.ended[crashes:] if self.subject.services[name].restarts]
        await self.subject.restart(x, [name for name in ended if visitor.ended.count(name) % 3 == 0])

    async def _undisturbed(
        self, x: Experimenter, requests: Sequence[Request], steps: Sequence[Operation]
    ) -> bool:
        """Send requests, each when the calls of the one before are over."""
        visitor = self.visitor
        for request, operation in zip(requests, steps):
            await visitor.watch(x, mark_of(operation))
            if (await visitor.send(x, operation)).outcome != "ok":
                return False
            until = x.now + request.gap + _KNOWN
            while not all(map(request.is_awaited, request.calls)) and x.now < until:
                await x.sleep(LOOK)
                if not await visitor.look(x) and len(calls_in("", visitor.messages)) >= len(request.calls):
                    break
        return True

    async def _disturbed(self, x: Experimenter, result: Result, operation: Operation) -> Done:
        visitor, request, aims = self.visitor, result.request, {}
        for aim in result.aims:
            one_way = aim.call in request.calls and not request.calls[aim.call].answered
            aims[aim.call.point(reply=aim.way != LOST_REQUEST and not one_way)] = aim
        await visitor.watch(
            x, mark_of(operation), [(p, AT_A_CALL[aim.way].action) for p, aim in aims.items()]
        )
        answer, handled, until = x.spawn(visitor.send(x, operation)), 0, x.now + _RECOVERY
        while handled < len(aims):
            await x.sleep(LOOK)
            await visitor.look(x)
            if visitor.hits[handled:]:
                hit, handled = visitor.hits[handled], handled + 1
                if aims[hit.point].way == KILLED:
                    await self._kill(x, hit)
                elif aims[hit.point].way == HELD:
                    await self._hold(x, result, aims[hit.point].call, handled - 1, answer)
                until = x.now + _RECOVERY
            elif answer.done and x.now > min(until, visitor.active + 2 * request.gap + _RETRY):
                break
        done: Done = await answer
        await visitor.look(x, "release")
        return done

    async def _kill(self, x: Experimenter, hit: Hit) -> None:
        await x.control.crash(hit.process)
        await self.visitor.look(x, "release")
        with contextlib.suppress(ComponentError):  # the next visit shows it
            await x.control.restart(hit.process)
        self.visitor.active = x.now

    async def _hold(self, x: Experimenter, result: Result, call: Call, hit: int, answer: Task) -> None:
        """Keep a reply back until its caller hangs up, asks again, or answers the user."""
        visitor, services, begin = self.visitor, self.subject.services, x.now
        own = not any(name in services and services[name].what for name in (call.caller, call.callee))
        # Clients of stores have one timeout for all commands, but programs set one for each call.
        limit, key = (
            (_HOLD_WRITE, str(call)) if own and may_write(call.name) else (_HOLD, call.caller + call.callee)
        )
        again = Call(call.request, call.caller, call.callee, call.name, call.occurrence + 1)
        while visitor.hits[hit].waiting:
            if again not in result.request.calls and again in calls_in(call.request, visitor.messages):
                break
            if answer.done and result.request.is_awaited(call) and x.now < begin + _HOLD - _KNOWN:
                break
            if x.now > begin + (_RETRY if key in self.in_vain else limit):
                self.in_vain.add(key)
                result.note = f"{call.caller} did not give up on {call.callee} within {int(limit)} s"
                break
            await x.sleep(2 * LOOK)
            await visitor.look(x)
        await visitor.look(x, "release")

    async def _read_back(self, x: Experimenter, result: Result, patience: float) -> None:
        until = x.now + (0.0 if result.judged(result.change) in ("lost", "partial") else patience)
        while result.request.is_read_back and result.done is not None:
            result.found = await self.visitor.read_back(x, result.done)
            if result.found or not result.confirmed or x.now >= until:
                return
            await x.sleep(0.25)

    # -- recovery -----------------------------------------------------------------------------------------

    async def _control(self, x: Experimenter, route: Route) -> Change | None:
        """What changes during an undisturbed visit beyond its own work.  None if the visit does not work."""
        visitor, effect, before = self.visitor, Effect(route.changes), await self.visitor.snapshot()
        if not await self._undisturbed(x, route.requests, visitor.visit(route.script)):
            return None
        after = await visitor.settled(
            x, before, LOOK, lambda change: 0.0 if effect.is_done(change) else _KNOWN
        )
        if effect.is_done(change := visitor.change(before, after)):
            return effect.surplus(change)
        touches_all = {f[:2] for f in effect.steady} <= {f[:2] for f in change}
        return {} if touches_all and not effect.waiting(change) else None

    async def works(self, x: Experimenter, route: Route, patience: float = _RECOVERY) -> bool:
        """Whether a visit works within some seconds."""
        until = x.now + patience
        while await self._control(x, route) is None:
            await self.visitor.look(x)
            if x.now > until:
                return False
            await x.sleep(0.3)
        return True

    async def _recover(
        self, x: Experimenter, result: Result, before: Snapshot, after: Snapshot, link: object
    ) -> None:
        """Make visits work again, by the mildest means."""
        subject, route = self.subject, result.request.route
        if (late := await self._control(x, route)) is not None:
            result.change = total([result.change, late])
            return
        if ("stuck", link) not in self.in_vain and await self.works(x, route, 0.0):  # a pool may be stale
            return
        old = {(store, row.name) for store, row in before}
        new = [(store, row) for store, row in after if (store, row.name) not in old]
        # Time would do the same: keys expire, nginx tries a server again, and users log in again.
        expiring = [one for one in new if one[1].unit == EXPIRING]
        unusual = (one for one in expiring if family_of(*one) not in result.request.expiring)
        lingering = [one for one in unusual if await self._lingers(*one)]
        await self._delete([one for one in expiring if one not in lingering])
        await subject.restart(x, [name for name in subject.parts if subject.services[name].what == "nginx"])
        if any(aim.way == KILLED for aim in result.aims):
            await self._log_in(x, route)
        left = {f.group for f in result.request.effect.extra(result.change) if f.word == "key"}
        result.locks = [one for one in new if one[1].unit == "key" and without_values(one[1].name) in left]
        result.locks = [*result.locks, *lingering]
        key = frozenset(left) or ("stuck", link)
        if await self.works(x, route, _KNOWN if {key, link} & self.in_vain else _RECOVERY):
            return
        self.in_vain.add(key)
        await self._delete(result.locks)
        if result.locks and await self.works(x, route, _KNOWN):
            result.cure = "unlock"
            return
        await subject.restart(x, [name for name in subject.parts if not subject.services[name].what])
        await self._log_in(x, route)
        route.works = await self.works(x, route)
        result.cure = "restart" if route.works else "none"

    async def _log_in(self, x: Experimenter, route: Route) -> None:
        """Repeat the setup and the requests that keep cookies, if a restart has ended the sessions."""
        if not await self.works(x, route, 0.0):
            await self.subject.set_up_again(x)
            for script in (one for one in self.visitor.users.scripts if not one.new_user):
                await self.visitor.send(x, self.visitor.visit(script)[0])

    async def _lingers(self, store: str, key: Row) -> bool:
        reader = self.visitor.readers[store]
        return isinstance(reader, Redis) and await awaited(reader.seconds_left(key)) > _EXPIRY

    async def _delete(self, keys: Sequence[tuple[str, Row]]) -> None:
        for store, key in keys:
            if isinstance(reader := self.visitor.readers[store], Redis):
                await awaited(reader.delete(key))
