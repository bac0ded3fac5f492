"""Keeps a journey's requests working between the experiments, with as few controls as will show that.

A control costs as much as an experiment.  Once a link has recovered promptly a few times, its faults wait
for the next success of their request instead.  If that does not come, they are suspects, and from then on
every fault gets its own control."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import Protocol, cast

from msgspec.structs import replace

from polyarch.core import Response
from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.journeys.shown import Reset, Shown, State
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.diagnosis.lab.runner.plans import Patience, Plan, plan_of
from polyarch.diagnosis.lab.runner.recovery import KNOWN, link_of
from polyarch.diagnosis.lab.runner.visits import Visitor
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.aims import KILLED, RACE
from polyarch.diagnosis.oracle.observation import Observation, Recovery
from polyarch.diagnosis.oracle.usual.facts import Kind, place_of
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.products.catalogue.redis.feed import Redis

_RECOVERY = 8.0
"""Seconds in which a request must work again after a fault.  A pool may first hand out dead connections."""
_EXPIRY = 60
"""Seconds for which a leftover key may block later requests."""
_MOST_SAMPLES = 6
"""Each is compared with every result, and the latest matters most."""
_TRUSTED = 3
"""Prompt recoveries of a link, after which its faults share their controls."""
_BUSY = ("408", "409", "423", "429")
"""The refusals that tell of a lock or a limit, and not of a session."""
_DENIED, _ABOUT_DATA = ("401", "403"), ("404", "410", "422")


class Replayer(Protocol):
    """What ``Rewound`` offers."""

    async def attempt(self, x: Experimenter, plan: Plan, patience: Patience) -> Observation: ...

    async def repeat(self, x: Experimenter, shown: Shown) -> Response: ...

    async def state(self) -> State: ...

    async def rewind(self, x: Experimenter, state: State) -> None: ...

    async def restart(self, x: Experimenter) -> None: ...

    async def replay(self, x: Experimenter, until: Shown) -> None: ...

    async def log_in(self, x: Experimenter, until: Shown) -> bool: ...


class Health:
    """What is known about the recovery of one copy."""

    def __init__(self, journey: Replayer, visitor: Visitor) -> None:
        self.journey, self.visitor = journey, visitor
        self._recoveries = Counter[object]()
        """By link, the prompt ones in a row."""
        self._unchecked = defaultdict[Shown, list[Plan]](list)
        """The faults since a request's latest success."""
        self._suspects = defaultdict[Shown, list[Plan]](list)
        self._was_wedged = False
        self._own_refusals: set[tuple[Shown, str]] = set()
        """The statuses with which a request was refused although its session was valid."""
        self._explained = defaultdict[Shown, set[tuple[Kind, str]]](set)
        """Its unusual cells for which a control has ruled out the clock."""

    async def spoiled(self, x: Experimenter, plan: Plan, requests: Sequence[Shown], seen: Observation) -> str:
        """Why an observation tests nothing: a request would have failed without the experiment too, as with
        an expired token.  That is then repaired.  Empty if the refusals are the experiment's own."""
        was_struck = any(timed.struck for timed in seen.calls) or (bool(plan.aims) and seen.hit)
        is_after_a_fault = was_struck and plan.aims[0].way != RACE
        is_denied = any(answer.status in _DENIED for answer in seen.answers)
        for request, answer in zip(requests, seen.answers):
            if answer.accepted:
                self._unchecked.pop(request, None)
        if seen.gap or (is_after_a_fault and not is_denied):
            return ""
        is_turned_away = plan.was_turned_away(seen)
        for request, answer in zip(requests, seen.answers):
            if answer.accepted:
                continue
            if is_turned_away or self._may_have_lapsed(request, answer.status, seen):
                control = await self._control(x, request)
                if not _is_as_shown(request, control):
                    await self._repair(x, request, control)
                elif not is_turned_away:
                    self._own_refusals.add((request, answer.status))
                    continue
                return f"{request.name} was refused ({answer.status}) without any fault"
        return ""

    def _may_have_lapsed(self, request: Shown, status: str, seen: Observation) -> bool:
        if not request.works or status in _BUSY:
            return False
        if not _is_a_refusal(status):
            return any(self._unchecked.values())
        if status in _ABOUT_DATA and _has_reached_its_data(request, seen):
            return False
        is_alone = not any(answer.accepted for answer in seen.answers)
        return is_alone or status in _DENIED or (request, status) not in self._own_refusals

    async def recovered(
        self, x: Experimenter, plan: Plan, request: Shown, seen: Observation, crashes: int
    ) -> Observation:
        """Make a control after a fault.  It also shows which values have changed with the clock since."""
        visitor = self.visitor
        ended = tuple(dict.fromkeys(visitor.ended[crashes:]))
        has_succeeded = any(answer.accepted for answer in seen.answers)
        if not seen.aims or (seen.aims[0].way == RACE and has_succeeded and not ended):
            return seen
        if not ended and not self._needs_a_control(request, seen):
            has_worked_since = any(answer.accepted for answer in seen.answers[1:])
            if request.reset == Reset.REWIND and not has_worked_since:
                self._unchecked[request].append(plan)
            return seen
        control, was_wedged = await self._control(x, request), False
        if _is_as_shown(request, control):
            self._recoveries[link_of(seen)] += 1
            self._learn(request, control)
        else:
            self._recoveries[link_of(seen)] = 0
            was_wedged = await self._repair(x, request, control)
        self._explained[request] |= _oddities(request, seen)
        await self._end_backoff(x, crashes)
        is_balanced = any(service.what == "nginx" for service in visitor.subject.services.values())
        is_stuck = was_wedged and not ended and not is_balanced and seen.aims[0].way != KILLED
        crashed = next(iter(visitor.left_down.items()), None)
        recovery = Recovery("restart") if is_stuck else seen.recovery
        return replace(seen, recovery=replace(recovery, crashed=crashed, ended=ended))

    async def _end_backoff(self, x: Experimenter, crashes: int) -> None:
        """A restart policy waits twice as long after each crash, until the service is started by hand."""
        every, subject = self.visitor.ended, self.visitor.subject
        ended = [name for name in every[crashes:] if subject.services[name].restarts]
        await subject.restart(x, [name for name in ended if every.count(name) % 3 == 0])

    async def with_blocking_keys(self, x: Experimenter, request: Shown, seen: Observation) -> Observation:
        """The observation with the keys that its fault has left, if those keep the request from working."""
        if not seen.is_valid or not seen.aims or seen.aims[0].way == RACE:
            return seen
        new = (change for change in seen.changes if change.unit == "key" and change.before is None)
        locks = [
            key for key in new if place_of(key) not in request.usual.effect.places and self._lingers(key)
        ]
        if not locks:
            return seen
        left = await self.journey.state()
        blocked = await self.journey.repeat(x, request)
        if not request.accepts(blocked):  # it may only have met the connection that the fault broke
            blocked = await self.journey.repeat(x, request)
        is_blocked = False
        if not request.accepts(blocked):
            for key in locks:
                await awaited(cast("Redis", self.visitor.changes.feeds[key.store]).delete(key))
            freed = await self.journey.repeat(x, request)
            is_blocked = request.accepts(freed) or 0 < freed.status != blocked.status
        await self.journey.rewind(x, left)
        return replace(seen, recovery=Recovery("unlock", tuple(locks))) if is_blocked else seen

    def _lingers(self, key: Change) -> bool:
        """Whether it is a key of the run's own Redis that would block users for long."""
        feed = self.visitor.changes.feeds[key.store]
        if not isinstance(feed, Redis) or not feed.may_instrument:
            return False
        return not key.expires or feed.seconds_left(key) > _EXPIRY

    def _needs_a_control(self, request: Shown, seen: Observation) -> bool:
        """Whether the system may not have recovered, or the clock may explain an unusual value."""
        usual = request.usual
        if not seen.hit or not all(answer.status.isdigit() for answer in seen.answers):
            return True
        if not _oddities(request, seen) <= self._explained[request]:
            return True
        if request.reset != Reset.REWIND:  # a control would begin with a restart
            return False
        has_succeeded = any(answer.accepted for answer in seen.answers)
        if self._was_wedged or seen.aims[0].way in (RACE, KILLED):
            return True
        if usual.later and (has_succeeded or usual.facts(seen)):
            return True
        has_reconnected = has_succeeded and len(seen.calls) > len(request.calls)
        return not has_reconnected and self._recoveries[link_of(seen)] < _TRUSTED

    async def suspects(self, x: Experimenter, request: Shown) -> list[Plan]:
        """Make the control that its faults have shared.  Returns those that must be repeated."""
        try:
            if self._unchecked[request] and request.works:
                control = await self._control(x, request)
                if not _is_as_shown(request, control):
                    await self._repair(x, request, control)
        except Unreadable as error:
            request.untested = str(error)
        return [*dict.fromkeys(self._suspects.pop(request, ()))]

    async def _control(self, x: Experimenter, request: Shown) -> Observation:
        usual = request.usual

        def patience(seen: Observation) -> float:
            is_awaited = seen.answers[0].accepted and usual.later and usual.is_undone(seen)
            return usual.gap + KNOWN if is_awaited else 0.0

        control = await self.journey.attempt(x, plan_of(request), patience)
        if _is_as_shown(request, control):
            self._unchecked.pop(request, None)
        return control

    def _learn(self, request: Shown, control: Observation) -> None:
        if control.is_valid and control.answers[0].accepted:
            request.learn([*request.samples[: _MOST_SAMPLES - 1], control])

    async def _works(self, x: Experimenter, request: Shown) -> bool:
        control = await self._control(x, request)
        if works := _is_as_shown(request, control):
            self._learn(request, control)
        return works

    async def _repair(self, x: Experimenter, request: Shown, failed: Observation) -> bool:
        """Try the mildest means first.  Returns whether only a restart has helped."""
        journey, answer, until = self.journey, failed.answers[0], x.now + _RECOVERY
        if self.visitor.stopped.stranded or await self._works(x, request):
            return False
        if not answer.accepted and _is_a_refusal(answer.status):
            if await journey.log_in(x, request) and await self._works(x, request):
                return False
            if answer.status in _DENIED:  # waiting brings no session back
                until = x.now
        while x.now < until:
            await x.sleep(0.2)
            if await self._works(x, request):
                return False
        self._was_wedged = True
        while self._unchecked:
            struck, plans = self._unchecked.popitem()
            self._suspects[struck] += plans
        await journey.rewind(x, request.before)
        await journey.restart(x)
        if await self._works(x, request):
            return True
        await journey.replay(x, request)
        if await self._works(x, request):
            return True
        request.untested = "it stopped working after an experiment, even with the journey replayed"
        return False


def _is_a_refusal(status: str) -> bool:
    """A form or GraphQL may refuse with a status that looks like a success."""
    return status.isdigit() and int(status) < 500 and status not in _BUSY


def _has_reached_its_data(request: Shown, seen: Observation) -> bool:
    """Whether it has got past the login, as far as the wires show."""
    return any(place.is_named_by(timed.call) for place in request.usual.stored.places for timed in seen.calls)


def _is_as_shown(request: Shown, control: Observation) -> bool:
    answer, shown = control.answers[0], request.seen.answers[0]
    if not shown.accepted:
        return answer.accepted or answer.status == shown.status
    has_controls = len(request.samples) > 1  # otherwise its work may include that of others
    return answer.accepted and not (has_controls and request.usual.is_undone(control))


def _oddities(request: Shown, seen: Observation) -> set[tuple[Kind, str]]:
    """The columns with values that no control has shown."""
    compared, found = request.usual.compare(seen), set()
    for fact in compared.strays:
        work = request.usual.effect.nearest(fact, compared.times)
        columns = [column for column, _ in work.cells - fact.cells] if work else [""]
        found |= {(fact.kind, column) for column in columns}
    return found
