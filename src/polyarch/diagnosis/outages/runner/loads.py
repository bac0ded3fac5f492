"""Observes the stores around a load, and the writes to services whose data cannot be read."""

from __future__ import annotations

import functools
from collections.abc import Awaitable, Callable, Sequence

from msgspec.structs import replace

from polyarch.core import Done
from polyarch.core.control import Experimenter
from polyarch.diagnosis.copy.journey import Request
from polyarch.diagnosis.copy.scenario import Unreadable
from polyarch.diagnosis.oracle.checkers.loads import LoadChecker, why_incomparable
from polyarch.diagnosis.oracle.checkers.totals import Rates, Step
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.outages import Observed
from polyarch.diagnosis.oracle.usual.effects import Pattern
from polyarch.diagnosis.oracle.usual.facts import place_of
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.diagnosis.outages.runner.late_work import IN_VAIN, LateWork
from polyarch.diagnosis.outages.runner.learning import Learner
from polyarch.diagnosis.outages.runner.visits import answer_of, mark_of
from polyarch.diagnosis.outages.subject import awaited
from polyarch.own_systems.instruments.feeds.feed import net


class Loads:
    """The observations of successive loads."""

    def __init__(
        self, learner: Learner, control: Callable[[Experimenter], Awaitable[Sequence[Done]]]
    ) -> None:
        """``control`` sends a load without any fault."""
        self.learner, self.visitor, self.control = learner, learner.visitor, control
        self.observed: list[Observation] = []
        self.undisturbed: Observation | None = None
        """The control, once a total has been suspected."""

    @functools.cached_property
    def rates(self) -> Rates | None:
        """None if no total can be compared."""
        alike: dict[str, list[Request]] = {}
        for request in self.learner.requests:
            alike.setdefault(request.label, []).append(request)
        steps = {
            name: Step(
                Usual(self.visitor.context, [seen for one in those for seen in one.samples]),
                any(one.route.varies for one in those),
                [r.label for one in those for r in one.route.requests[: one.at] if r.writes and one.writes],
            )
            for name, those in alike.items()
        }
        rates = Rates(steps) if steps else None
        return rates if rates and rates.compared else None

    @property
    def totals(self) -> LoadChecker:
        """The judge of the loads so far."""
        return LoadChecker(self.rates, self.observed, self.undisturbed)

    async def begin(self, x: Experimenter) -> None:
        """Look at the stores before a load."""
        if self.rates:
            await awaited(self.visitor.find_stores())
            await self._watch(self.rates)
        await awaited(self.visitor.changes.close())

    async def end(
        self, x: Experimenter, history: Sequence[Done], outage: Observed | None = None
    ) -> Observation:
        """Add the observation of a load.  The first suspicion leads to a control."""
        seen = Observation(gap=why_incomparable(outage) if outage else "")
        if outage and outage.erasure:
            outage.erased = await self._erased_in(outage.erasure[1])
        if self.rates and not seen.gap:
            seen = await self._observe(x, self.rates, history)
            if self.undisturbed is None and self.rates.breaches(seen):
                await self._watch(self.rates)
                self.undisturbed = await self._observe(x, self.rates, await self.control(x))
        if self.rates and self.rates.sent:
            await awaited(self.visitor.rest())
        await awaited(self.visitor.changes.close())
        self.observed.append(replace(seen, outage=outage))
        return self.observed[-1]

    async def _erased_in(self, store: str) -> int:
        """The rows and keys that have vanished where requests only add some."""
        kinds = [work.kind for request in self.learner.requests for work in _firm_work(request.usual)]
        growing = {kind.place for kind in kinds if kind.verb == "insert" and kind.place.store == store}
        growing -= {kind.place for kind in kinds if kind.verb == "delete"}
        if not growing or not self.rates:
            return 0
        try:
            changes = net(await awaited(self.visitor.changes.read()))
        except Unreadable:
            return 0
        return sum(change.after is None and place_of(change) in growing for change in changes)

    async def _watch(self, rates: Rates) -> None:
        if rates.sent:
            await awaited(self.visitor.watch(only=rates.sent))

    async def _observe(self, x: Experimenter, rates: Rates, history: Sequence[Done]) -> Observation:
        seen = Observation(answers=tuple(replace(answer_of(d.name, d), mark=mark_of(d)) for d in history))
        unreliable, wait = self.totals.unreliable, LateWork(x)
        while await wait.goes_on():
            try:
                changes = tuple(net([*seen.changes, *await awaited(self.visitor.changes.read())]))
            except Unreadable as error:
                return Observation(gap=str(error))
            if rates.sent:
                await awaited(self.visitor.fetch())
            seen = replace(seen, changes=changes, calls=self.visitor.calls("") if rates.sent else ())
            is_short = any(one.kind != "twice" for one in rates.breaches(seen, unreliable))
            if not (rates.is_pending(seen) or is_short):
                return seen
            totals = [*map(rates.totals(seen).get, rates.compared)]
            if wait.has_stalled(totals, IN_VAIN if rates.works_later else 0.5):
                break
        return Observation(gap="work still waited in a queue") if rates.is_pending(seen) else seen


def _firm_work(usual: Usual) -> list[Pattern]:
    return [
        work for work in usual.effect.patterns if not (usual.is_doubtful(work) or usual.is_optional(work))
    ]
