"""Runs a scenario on a working system, and leaves a working system behind.

An earlier experiment or the clock may spoil a scenario, as by ending a session.  A fault may wedge the
system.  A *control*, which is the request on its own, tells both, and the ladder repairs them."""

from collections.abc import Sequence
from typing import cast

from msgspec.structs import replace

from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.copy.journey import Rung, Shown, recorded
from polyarch.diagnosis.copy.later_pages import with_later_pages
from polyarch.diagnosis.copy.read_backs import Reader
from polyarch.diagnosis.copy.restore import Restorer, is_a_refusal
from polyarch.diagnosis.copy.scenario import Scenario, Trace, Unreadable
from polyarch.diagnosis.copy.send import THROTTLED
from polyarch.diagnosis.oracle.aims import KILLED, RACE
from polyarch.diagnosis.oracle.observation import Answer, Observation, Recovery
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.diagnosis.oracle.usual.facts import place_of
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.instruments.messages import Ended
from polyarch.own_systems.products.catalogue.redis.feed import Redis

_ATTEMPTS = 3
"""A spoiled scenario runs again after a repair, and then with the rung of that repair."""
_MOST_SAMPLES = 6
"""Each is compared with every result, and the latest matters most."""
_BACKOFFS = 3
"""A restart policy waits twice as long after each crash, so a service is started by hand after so many."""
_DENIED = ("401", "403", THROTTLED)
"""The statuses that no fault explains, and that waiting a moment does not end."""
_ABOUT_DATA = ("404", "410", "422")


class Health:
    """What is known about the recovery of one copy."""

    def __init__(self, restorer: Restorer) -> None:
        self.restorer = restorer
        self.sender = restorer.sender
        self.settler = restorer.sender.settler
        self.observer = restorer.observer
        self.reader = Reader(restorer.sender)
        self.keeps_results = False
        """Whether each scenario ends in the state that its faults have left, for the invariants."""
        self._has_left_a_job = False
        self._own_refusals: set[tuple[Shown, str]] = set()
        """The statuses with which a request was refused although its session was valid."""

    async def run(self, scenario: Scenario, *, is_confirmation: bool = False) -> Trace:
        """Whatever keeps a scenario from being observed becomes its ``gap``."""
        by_number = len(self.sender.by_number)
        try:
            trace = await self._unspoiled(scenario, is_confirmation)
            if len(self.sender.by_number) > by_number:  # its call is now sought in another way
                trace = await self._unspoiled(scenario, is_confirmation)
        except Unreadable as error:
            trace = Trace(Observation(aims=scenario.aims, hit=False, gap=str(error)))
        await self.observer.rest()
        return trace

    async def attempt(self, scenario: Scenario, *, is_confirmation: bool = False) -> Trace:
        """Observe a scenario once, and leave the system as it then is."""
        await self.restorer.prepare(scenario)
        if self._has_left_a_job:  # a worker that kept failing at it may succeed in this state
            await self.observer.watch()
            await self.settler.wait(durations.RETRY)
            await self.restorer.prepare(scenario)
        trace = await self.sender.perform(scenario, is_confirmation=is_confirmation)
        trace = await self.reader.with_read_back(scenario, trace, is_confirmation=is_confirmation)
        with_workers = (request.usual for request in scenario.requests if request.usual.workers)
        self._has_left_a_job = bool(scenario.faults) and any(
            one.has_queued(trace.seen) for one in with_workers
        )
        return trace

    async def _unspoiled(self, scenario: Scenario, is_confirmation: bool) -> Trace:
        first = recorded(scenario.first)
        for attempt in range(_ATTEMPTS):
            endings = len(self.observer.endings)
            trace = await self.attempt(scenario, is_confirmation=is_confirmation)
            result = await self.restorer.snapshot() if self.keeps_results else None
            seen = await self._with_blocking_keys(first, trace.seen)
            if seen.is_valid and scenario.later:
                seen = await with_later_pages(self.sender, trace._replace(seen=seen), scenario.later)
            if not (spoiled := await self._spoiled(scenario, seen)):
                seen = await self._recovered(first, seen, self.observer.endings[endings:])
                if result is not None:
                    await self.restorer.restore(result)
                return trace._replace(seen=seen)
            answer, rung = spoiled
            if not all(request.works for request in scenario.requests):
                break
            if (
                0 < attempt < _ATTEMPTS - 1
            ):  # the repair's own control may use up what it gives, as a logout does
                first.rung = max(first.rung, rung)
        raise Unreadable(f"{answer.request} was refused ({answer.status}) without any fault")

    # -- before ---------------------------------------------------------------------------------------------

    async def _spoiled(self, scenario: Scenario, seen: Observation) -> tuple[Answer, Rung] | None:
        """The failure that would have come without the experiment too, with the rung that has repaired it."""
        is_struck = any(timed.struck for timed in seen.calls) or (bool(seen.aims) and seen.hit)
        is_after_a_fault = is_struck and seen.aims[0].way != RACE
        is_turned_away = (
            not is_struck and scenario.begins_as_recorded and _has_stopped_working(scenario, seen)
        )
        for step, answer in zip(map(recorded, scenario.requests), () if seen.gap else seen.answers):
            if answer.accepted or (is_after_a_fault and answer.status not in _DENIED):
                continue
            if not is_turned_away and not self._may_have_lapsed(scenario, step, answer, seen):
                continue
            control = await self._control(step)
            if not _is_as_recorded(step, control):
                return answer, await self._repair(step, control)
            if is_turned_away:
                return answer, Rung.REWIND
            self._own_refusals.add((step, answer.status))
        return None

    def _may_have_lapsed(self, scenario: Scenario, step: Shown, answer: Answer, seen: Observation) -> bool:
        """Whether a session may have ended, or a rate limiter may have counted the earlier experiments."""
        if not step.works:
            return False
        if answer.status == THROTTLED:  # a longer scenario looks for such a limit
            return len(scenario.requests) <= 2 and step not in scenario.before
        if not is_a_refusal(answer):
            return False
        if answer.status in _ABOUT_DATA and _has_reached_its_data(step, seen):
            return False
        is_alone = not any(other.accepted for other in seen.answers)
        return is_alone or answer.status in _DENIED or (step, answer.status) not in self._own_refusals

    # -- afterwards -----------------------------------------------------------------------------------------

    async def _recovered(self, step: Shown, seen: Observation, endings: Sequence[Ended]) -> Observation:
        """Make a control after a fault.  It also shows what the clock and the timers have changed since."""
        has_fault = any(aim.way != RACE for aim in seen.aims)
        if endings and not has_fault:
            seen = replace(seen, caveat=_crash_without_a_fault(endings[0], seen))
        has_succeeded = any(answer.accepted for answer in seen.answers)
        if not seen.aims or not (has_fault or endings or not has_succeeded):
            return seen
        has_strays = bool(step.usual.compare(seen).strays)
        is_answered = seen.hit and all(answer.status.isdigit() for answer in seen.answers)
        if step.rung != Rung.REWIND and is_answered and not (endings or has_strays):
            return seen  # a control would begin with a restart
        earlier = len(self.observer.endings) - len(endings)
        control = await self._control(step, is_thorough=has_strays and await self.settler.can_skip())
        if _is_as_recorded(step, control):
            _learn(step, control)
        elif await self._repair(step, control) >= Rung.RESTART and self._is_wedged(seen, control, endings):
            seen = replace(seen, recovery=Recovery("restart"))
        await self._end_backoff(self.observer.endings[earlier:])
        subject = self.observer.subject
        crashed = (
            (self.observer.services[end.process], end.cause)
            for end in self.observer.endings[earlier:]
            if not subject.services[service_of(end.process)].returns_after(end.status)
        )
        ended = tuple(dict.fromkeys(service_of(end.process) for end in endings))
        return replace(seen, recovery=replace(seen.recovery, crashed=next(crashed, None), ended=ended))

    def _is_wedged(self, seen: Observation, control: Observation, endings: Sequence[Ended]) -> bool:
        """Whether the application is to blame if only a restart has helped.  nginx avoids a failed server."""
        is_balanced = "nginx" in self.observer.context.products.values()
        is_explained = control.answers[0].status == THROTTLED or seen.aims[0].way == KILLED
        return not (endings or is_balanced or is_explained)

    async def _end_backoff(self, endings: Sequence[Ended]) -> None:
        subject, instances = self.observer.subject, self.sender.instances
        for process in dict.fromkeys(end.process for end in endings):
            times = sum(end.process == process for end in self.observer.endings)
            if subject.services[service_of(process)].restarts and times % _BACKOFFS == 0:
                await instances.kill([process])
                await instances.start([process])

    async def _with_blocking_keys(self, step: Shown, seen: Observation) -> Observation:
        """The observation with the keys that its fault has left, if those keep the request from working."""
        if not seen.is_valid or not seen.aims or seen.aims[0].way == RACE:
            return seen
        new = (change for change in seen.changes if change.unit == "key" and change.before is None)
        locks = [key for key in new if place_of(key) not in step.usual.effect.places and self._lingers(key)]
        if not locks:
            return seen
        left = await self.restorer.snapshot()
        blocked = await self.sender.repeat(step)
        if not step.accepts(blocked):  # it may only have met the connection that the fault broke
            blocked = await self.sender.repeat(step)
        if not step.accepts(blocked):
            for key in locks:
                await cast("Redis", self.observer.changes.feeds[key.store]).delete(key)
            freed = await self.sender.repeat(step)
            if step.accepts(freed) or 0 < freed.status != blocked.status:
                seen = replace(seen, recovery=Recovery("unlock", tuple(locks)))
        await self.restorer.restore(left)
        return seen

    def _lingers(self, key: Change) -> bool:
        """Whether it is a key of the run's own Redis that would block users for long."""
        feed = self.observer.changes.feeds[key.store]
        if not isinstance(feed, Redis) or not feed.may_instrument:
            return False
        return not key.expires or feed.seconds_left(key) > durations.LASTING_LOCK

    # -- repairs --------------------------------------------------------------------------------------------

    async def _control(self, step: Shown, *, is_thorough: bool = False) -> Observation:
        return (await self.attempt(Scenario.of(step), is_confirmation=is_thorough)).seen

    async def _works(self, step: Shown) -> bool:
        control = await self._control(step)
        if works := _is_as_recorded(step, control):
            _learn(step, control)
        return works

    async def _repair(self, step: Shown, failed: Observation) -> Rung:
        """Climb the ladder until a control works.  Returns the rung that has helped."""
        observer, answer = self.observer, failed.answers[0]
        if observer.stopped.stranded or await self._works(step):
            return Rung.REWIND
        for rung in self.restorer.rungs_for(step, answer):
            if rung == Rung.RESTART and answer.status not in _DENIED and await self._recovers(step):
                return Rung.REWIND
            if await self.restorer.take(rung, step) and await self._works(step):
                return rung
        step.untested = "it stopped working after an experiment, even with the journey replayed"
        return Rung.REWIND

    async def _recovers(self, step: Shown) -> bool:
        """Whether time and further requests are enough."""
        began = self.observer.now
        while (spent := self.observer.now - began) < durations.RECOVERY:
            await self.settler.let_pass(max(durations.QUIET, spent / 4))
            if await self._works(step):
                return True
        return False


def _has_stopped_working(scenario: Scenario, seen: Observation) -> bool:
    return not seen.answers[0].accepted and scenario.first.samples[0].answers[0].accepted


def _has_reached_its_data(step: Shown, seen: Observation) -> bool:
    """Whether it has got past the login, as far as the wires show."""
    return any(place.is_named_by(timed.call) for place in step.usual.stored.places for timed in seen.calls)


def _is_as_recorded(step: Shown, control: Observation) -> bool:
    answer, shown = control.answers[0], step.seen.answers[0]
    if not shown.accepted:
        return answer.accepted or answer.status == shown.status
    has_controls = len(step.samples) > 1  # otherwise its work may include that of others
    return answer.accepted and not (has_controls and step.usual.is_undone(control))


def _learn(step: Shown, control: Observation) -> None:
    if control.is_valid and control.answers[0].accepted:
        step.learn([*step.samples[: _MOST_SAMPLES - 1], control])


def _crash_without_a_fault(ending: Ended, seen: Observation) -> str:
    """The answers and the rows may be right all the same, as when a worker dies of a surplus job."""
    when = "after the repeat" if seen.is_double_click else "without any fault"
    cause = ending.cause.rstrip(".") or "it printed nothing"
    return f"{service_of(ending.process)} ended {when} ({cause})"
