"""Performs a plan on a journey: puts the stores back, sends the same bytes again, and observes."""

from __future__ import annotations

import functools
from collections import Counter, defaultdict
from collections.abc import Callable
from typing import cast

from msgspec.structs import replace

from polyarch.core import Done, Failure, Operation, Response
from polyarch.core.control import Experimenter
from polyarch.diagnosis.aims import KILLED, RACE, Aim
from polyarch.diagnosis.checkers.repeats import is_done_again
from polyarch.diagnosis.journeys.selection import changes_the_schema
from polyarch.diagnosis.journeys.shown import Reset, Shown, State
from polyarch.diagnosis.journeys.watching import Watcher
from polyarch.diagnosis.observation import Answer, Observation, Recovery
from polyarch.diagnosis.runner.at_calls import SingleVisits
from polyarch.diagnosis.runner.changes import Unreadable
from polyarch.diagnosis.runner.learning import Request
from polyarch.diagnosis.runner.plans import Plan, Sent, plan_of
from polyarch.diagnosis.runner.recovery import KNOWN
from polyarch.diagnosis.runner.visits import answer_of
from polyarch.diagnosis.subject import awaited
from polyarch.diagnosis.usual.facts import Kind
from polyarch.own_systems.workload.recording.substitutes import substitutes, with_substitutes
from polyarch.own_systems.workload.statuses import PATIENCE
from polyarch.own_systems.workload.templates import TIMEOUT

Patience = Callable[[Observation], float]

_RECOVERY = 8.0
"""Seconds in which a request must work again after a fault.  A pool may first hand out dead connections."""
_MOST_SAMPLES = 6
"""Each is compared with every result, and the latest matters most."""
_TRUSTED = 3
"""After so many prompt recoveries of a request, a fault that leaves nothing new gets no control."""
_SLOWER = 4
"""A slow request gets so many times its own duration in addition.  In a race, it is held for a while and
shares the processor with the other, which must not look like a hang."""
_PAGES = 4
"""Reads that are repeated after a wrong result."""


class RewoundVisits(SingleVisits):
    """The people of a journey, on an otherwise idle system."""

    def __init__(self, watcher: Watcher) -> None:
        super().__init__(watcher.visitor)
        self.watcher, self.shown = watcher, watcher.journey.shown
        self.substitutes: dict[str, str] = {}
        self.may_restart = False
        """Whether a restart may end a transaction that blocks a rewind."""
        self.keeps_results = False
        """Whether each experiment ends in the state that its faults have left, for the invariants."""
        self._survived = defaultdict[Shown, set[tuple[Aim, ...]]](set)
        """The faults in a row after which a request has worked at once."""
        self._explained = defaultdict[Shown, set[tuple[Kind, str]]](set)
        """Its unusual cells for which a control has ruled out the clock."""
        self._always_throttled: set[tuple[Sent, ...]] = set()
        """The requests that get 429 even after a restart."""
        self._without_harm: set[object] = set()
        """The plans after which all pages have worked, and the data that they have left."""
        self._prepared: dict[tuple[int, tuple[Sent, ...]], State] = {}
        """The states after the requests that plans send first."""

    async def _performed(self, x: Experimenter, plan: Plan, patience: Patience) -> Observation:
        visitor, request, crashes = self.visitor, cast("Shown", plan.sent[0].request), len(self.visitor.ended)
        visitor.left_down.clear()
        seen = await self.attempt(x, plan, patience)
        if plan.aims:
            is_odd = seen.hit and patience(seen) > 0
        else:
            is_repeat = plan.sent[1:] == plan.sent[:1] and not request.is_login
            is_odd = is_repeat and is_done_again(request.usual, seen)
        if is_odd:
            seen = replace(seen, failing=await self._harmed_pages(x, plan, seen))
        result = await self.state() if self.keeps_results else None
        seen = await self._recovered(x, request, seen, crashes)
        if result is not None:
            await self.rewind(x, result)
        return seen

    async def attempt(self, x: Experimenter, plan: Plan, patience: Patience) -> Observation:
        """Observe a plan, and leave the system as it then is."""
        seen = await self._attempted(x, plan, patience)
        if self.may_restart and _is_throttled(plan, seen) and plan.sent not in self._always_throttled:
            await self.rewind(x, cast("Shown", plan.sent[0].request).before)
            await self.restart(x)  # a rate limiter in memory has counted the earlier experiments
            seen = await self._attempted(x, plan, patience)
            if seen.answers[0].status != "429" and not plan.aims and not seen.answers[0].accepted:
                await self.replay(x, self.shown[-1])  # the sessions were in memory too
                seen = await self._attempted(x, plan, patience)
            if _is_throttled(plan, seen):
                self._always_throttled.add(plan.sent)
        return seen

    async def _attempted(self, x: Experimenter, plan: Plan, patience: Patience) -> Observation:
        await self._prepare(x, plan)
        requests = [cast("Shown", one.request) for one in plan.sent]
        marks = tuple(dict.fromkeys(one.mark for one in sorted(requests, key=lambda one: one.at) if one.mark))
        steps, probes = ([_step(one.request) for one in sent] for sent in (plan.sent, plan.probes))
        return await self._observed(
            x, Observation(aims=plan.aims, marks=marks, rewound=True), steps, probes, patience
        )

    async def control(self, x: Experimenter, request: Shown) -> Observation | None:
        """The request without any fault.  None if it fails, or leaves its work undone."""
        usual = request.usual

        def patience(seen: Observation) -> float:
            is_awaited = seen.answers[0].accepted and usual.later and usual.is_undone(seen)
            return usual.gap + KNOWN if is_awaited else 0.0

        seen = await self.attempt(x, plan_of(request), patience)
        return seen if seen.answers[0].accepted and not usual.is_undone(seen) else None

    async def page_around(self, x: Experimenter, page: Shown, write: Shown) -> tuple[bytes, bytes] | None:
        """What a page shows before a write, and after it.  None if any of the three fails."""
        try:
            await self._prepare(x, plan_of(write))
            before, written, after = [await self._exchange(one) for one in (page, write, page)]
        except (Failure, Unreadable):
            return None
        if write.usual.later:
            await x.sleep(write.usual.gap + self.quiet)
        if not write.accepts(written) or max(before.status, after.status) >= 429:
            return None
        is_shown = before.status == after.status == 200  # a form may redirect once it is filled in
        return (before.body, after.body) if is_shown else (b"", b"")

    async def pages_after(self, x: Experimenter, write: Shown, times: int) -> tuple[Answer, ...]:
        """Those that fail when a write has been sent so many times."""
        try:
            await self.attempt(x, plan_of(write, times=times), lambda _: 0.0)
        except Unreadable:
            return ()
        return await self._failing_pages(x, write)

    # -- the state before ---------------------------------------------------------------------------------

    async def _prepare(self, x: Experimenter, plan: Plan) -> None:
        start = cast("Shown", plan.start or plan.sent[0].request)
        reset = max(cast("Shown", one.request).reset for one in plan.sent)
        if reset == Reset.REWIND and (start.at, plan.before) in self._prepared:
            await self.rewind(x, self._prepared[start.at, plan.before])
            return
        if reset == Reset.REPLAY:
            await self.replay(x, start)
        else:
            await self.rewind(x, start.before)
        if reset == Reset.RESTART:
            await self.restart(x)
        for one in plan.before:
            await self._repeat(x, cast("Shown", one.request))
        if plan.before:
            self._prepared[start.at, plan.before] = await self.state()

    async def state(self) -> State:
        """The present one."""
        await awaited(self.visitor.changes.read())
        return (await awaited(self.watcher.state()))._replace(substitutes=dict(self.substitutes))

    async def rewind(self, x: Experimenter, state: State) -> None:
        """``Unreadable`` if a store is not put back.  Whether a broker or data outside the run can stay as
        they are is for the control to show."""
        obstacle = await self._obstacle(state)
        if obstacle and self.may_restart:
            await self.restart(x)
            obstacle = await self._obstacle(state)
        if obstacle:
            raise Unreadable(obstacle)
        assert self.subject.operations is not None
        await awaited(self.subject.operations.rewind_stand_ins(state.stand_ins))
        self.substitutes = dict(state.substitutes)

    async def _obstacle(self, state: State) -> str:
        changes = self.visitor.changes
        for store, why in (await awaited(changes.rewind(state.stores))).items():
            if store not in changes.shared and store not in changes.brokers:
                return f"{store or 'the files'} could not be rewound: {why}"
        return ""

    async def restart(self, x: Experimenter) -> None:
        """Let the user's programs forget everything, and nginx which of them it avoids."""
        subject = self.subject
        for what in "", "nginx":
            await subject.restart(x, [name for name in subject.parts if subject.services[name].what == what])
        await awaited(self.watcher.until_ready())
        await awaited(self.visitor.changes.read())

    async def replay(self, x: Experimenter, until: Shown) -> None:
        """Begin anew, and repeat the journey up to a request.  Each step gets the state that it now has."""
        installers = [one.at for one in self.shown[: until.at] if changes_the_schema(one)]
        first = max(installers, default=-1) + 1
        await self.rewind(x, self.shown[first].before)
        await self.restart(x)
        self._prepared.clear()
        for one in self.shown[first : until.at]:
            one.before = await self.state()
            await self._repeat(x, one)
        until.before = await self.state()

    async def _repeat(self, x: Experimenter, shown: Shown) -> None:
        """Send a request that only leads up to others."""
        if shown.is_unsafe or not shown.response.status:
            return
        await self.visitor.watch(x)
        try:
            response = await self._exchange(shown)
        except Failure:
            return
        self.substitutes |= substitutes(shown.response, response)
        if shown.usual.later and not shown.is_read:
            await self.visitor.silence(x, self.quiet + min(shown.usual.gap, KNOWN))

    # -- sending ------------------------------------------------------------------------------------------

    async def _exchange(self, shown: Shown) -> Response:
        request = with_substitutes(shown.sent, self.substitutes)
        seconds = PATIENCE + _SLOWER * shown.seen.answers[0].seconds
        request = replace(request, headers={**request.headers, TIMEOUT: str(seconds)})
        return await awaited(self.watcher.exchange(shown.service, request))

    async def _send(self, x: Experimenter, request: Request, operation: Operation) -> Done:
        shown, start = cast("Shown", request), x.now
        assert not shown.is_unsafe, f"{shown.name} must not be sent again"
        done = functools.partial(Done, 0, shown.name, operation.arguments, start, start)
        try:
            response = await self._exchange(shown)
        except Failure as failure:
            return done(x.now, "info", None, failure.code, failure.detail)
        if not shown.accepts(response):
            return done(x.now, "info", None, f"http-{response.status}", "")
        body = f"{response.headers.get('location', '')} {response.body.decode(errors='replace')}"
        return done(x.now, "ok", {"status": response.status, "body": body}, "", "")

    # -- afterwards ---------------------------------------------------------------------------------------

    async def _harmed_pages(self, x: Experimenter, plan: Plan, seen: Observation) -> tuple[Answer, ...]:
        """Faults at neighbouring calls often leave the same data, on which the pages are read only once."""
        request = cast("Shown", plan.sent[0].request)
        data = plan._replace(aims=()), frozenset(Counter(request.usual.facts(seen)).items())
        if plan in self._without_harm or data in self._without_harm:
            return ()
        failing = await self._failing_pages(x, request)
        if not failing:
            self._without_harm |= {plan, data}
        return failing

    async def _failing_pages(self, x: Experimenter, request: Shown) -> tuple[Answer, ...]:
        """Those that the journey read just before or after a request, and that now keep failing."""
        writes = (one.at for one in self.shown[request.at + 1 :] if not one.is_read)
        earlier = self.shown[: next(writes, len(self.shown))]
        pages = {one.name: one for one in earlier if one.is_read and one.response.status == 200 and one.works}
        failing = []
        for page in sorted(pages.values(), key=lambda one: -one.at)[:_PAGES]:
            for _ in range(2):  # the first try may get the connection that the fault has broken
                answer = answer_of(page.name, await self._send(x, *_step(page)))
                if not answer.status.startswith("5"):
                    break
            else:
                failing.append(answer)
        return tuple(failing)

    async def _recovered(
        self, x: Experimenter, request: Shown, seen: Observation, crashes: int
    ) -> Observation:
        """Make a control after a fault.  It also shows which values have changed with the clock since."""
        visitor, recovery, until = self.visitor, Recovery(), x.now + _RECOVERY
        ended = tuple(dict.fromkeys(visitor.ended[crashes:]))
        has_succeeded = any(one.accepted for one in seen.answers)
        if not seen.aims or (seen.aims[0].way == RACE and has_succeeded and not ended):
            return seen
        if not ended and not self._needs_a_control(request, seen):
            return seen
        control = await self.control(x, request)
        self._survived[request] = {*self._survived[request], seen.aims} if control else set()
        while control is None and x.now < until:
            await x.sleep(0.2)
            control = await self.control(x, request)
        if control is None:
            is_balanced = any(one.what == "nginx" for one in self.subject.services.values())
            is_wedged = not ended and not is_balanced and seen.aims[0].way != KILLED
            control = await self.repaired(x, request)
            recovery = Recovery("restart" if control and is_wedged else "")
        if control is None:
            request.untested = "it stopped working after an experiment, even with the journey replayed"
        else:
            request.learn([*request.samples[: _MOST_SAMPLES - 1], control])
            self._explained[request] |= _oddities(request, seen)
        await self.recoverer.end_backoff(x, crashes)
        crashed = next(iter(visitor.left_down.items()), None)
        return replace(seen, recovery=replace(recovery, crashed=crashed, ended=ended))

    def _needs_a_control(self, request: Shown, seen: Observation) -> bool:
        """Whether the system may not have recovered, or the clock may explain an unusual value."""
        usual, survived = request.usual, self._survived[request]
        if not seen.hit or not all(one.status.isdigit() for one in seen.answers):
            return True
        if not _oddities(request, seen) <= self._explained[request]:
            return True
        if request.reset != Reset.REWIND:  # a control would begin with a restart
            return False
        has_succeeded = any(one.accepted for one in seen.answers)
        if usual.later and (has_succeeded or usual.facts(seen)):
            return True
        has_reconnected = has_succeeded and len(seen.calls) > len(request.calls)
        return not (has_reconnected or seen.aims in survived or len(survived) >= _TRUSTED)

    async def repaired(self, x: Experimenter, request: Shown) -> Observation | None:
        """A control after a restart, or else after a replay of the journey."""
        await self.rewind(x, request.before)
        await self.restart(x)
        if control := await self.control(x, request):
            return control
        await self.replay(x, request)
        return await self.control(x, request)


def _is_throttled(plan: Plan, seen: Observation) -> bool:
    """Whether a request gets an unusual 429.  Longer plans look for such a limit."""
    if len(plan.sent) > 2 or plan.sent[0] in plan.before:
        return False
    shown = (cast("Shown", one.request).response.status for one in plan.sent)
    return any(answer.status == "429" and status != 429 for answer, status in zip(seen.answers, shown))


def _oddities(request: Shown, seen: Observation) -> set[tuple[Kind, str]]:
    """The columns with values that no control has shown."""
    compared, found = request.usual.compare(seen), set()
    for fact in compared.strays:
        work = request.usual.effect.nearest(fact, compared.times)
        columns = [column for column, _ in work.cells - fact.cells] if work else [""]
        found |= {(fact.kind, column) for column in columns}
    return found


def _step(request: Request) -> tuple[Request, Operation]:
    shown = cast("Shown", request)
    how = {"unique": shown.mark, "status": shown.step.status}
    return shown, Operation("ask", (shown.sent.method, shown.sent.target, {}, "", how), shown.name)
