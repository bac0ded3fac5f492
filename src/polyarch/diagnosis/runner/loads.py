"""Observes the stores while a whole part is broken under load, and judges their totals."""

from __future__ import annotations

import functools
from collections.abc import Awaitable, Callable, Collection, Sequence

from msgspec.structs import replace

from polyarch.core import Done
from polyarch.core.control import Experimenter
from polyarch.diagnosis.checkers.totals import Breach, Rates, Step, Total, summed
from polyarch.diagnosis.observation import Observation
from polyarch.diagnosis.runner.changes import Unreadable
from polyarch.diagnosis.runner.learning import Learner, Request
from polyarch.diagnosis.runner.visits import answer_of
from polyarch.diagnosis.subject import awaited
from polyarch.diagnosis.usual.requests import Usual
from polyarch.own_systems.feeds.feed import net

_IN_VAIN, _DRAINING = 4.0, 30.0
"""Seconds for which missing work is awaited: without any progress, and at most."""


class Loads:
    """The observations of successive loads."""

    def __init__(
        self, learner: Learner, control: Callable[[Experimenter], Awaitable[Sequence[Done]]]
    ) -> None:
        """``control`` sends a load without any fault."""
        self.learner, self.visitor, self.control = learner, learner.visitor, control
        self.observed: list[Observation] = []
        self.unreliable: set[Total] | None = None
        """The totals that are off without any fault too.  None until one is suspected."""

    @functools.cached_property
    def rates(self) -> Rates | None:
        """None if no total can be compared."""
        alike: dict[str, list[Request]] = {}
        for request in (one for route in self.learner.routes for one in route.requests):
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

    def covers(self, request: Request) -> bool:
        """Whether each piece of its work has a total that is compared."""
        totals = (
            [one for one in self.rates.compared if one not in (self.unreliable or ())] if self.rates else []
        )
        firm = {
            summed(one.kind) for one in request.usual.effect.patterns if not request.usual.is_optional(one)
        }
        return firm <= {one.kind for one in totals}

    async def begin(self, x: Experimenter) -> None:
        """Look at the stores before a load."""
        if self.rates:
            await awaited(self.visitor.find_stores())
        await awaited(self.visitor.changes.close())

    async def end(self, x: Experimenter, history: Sequence[Done], *, judges: bool = True) -> None:
        """Add the observation of a load.  The first suspicion leads to a control."""
        if not self.rates or not judges:
            self.observed.append(Observation(hit=False))
            return
        self.observed.append(seen := await self._observe(x, self.rates, history))
        if self.unreliable is None and self.rates.breaches(seen):
            calm = await self._observe(x, self.rates, await self.control(x))
            wrong = (total for one in self.rates.breaches(calm) for total in one.totals)
            self.unreliable = (
                {*wrong} if any(one.accepted for one in calm.answers) else {*self.rates.compared}
            )
        await awaited(self.visitor.changes.close())

    async def _observe(self, x: Experimenter, rates: Rates, history: Sequence[Done]) -> Observation:
        seen = Observation(answers=tuple(answer_of(done.name, done) for done in history))
        has_workers = any(step.usual.later for step in rates.steps.values())
        begin = progress = x.now
        totals: list[float | None] = []
        while True:
            try:
                seen = replace(
                    seen, changes=tuple(net([*seen.changes, *await awaited(self.visitor.changes.read())]))
                )
            except Unreadable as error:
                return Observation(gap=str(error))
            before, totals = totals, [*map(rates.totals(seen).get, rates.compared)]
            progress = progress if totals == before else x.now
            is_pending = rates.is_pending(seen)
            is_short = any(one.kind != "twice" for one in rates.breaches(seen, self.unreliable or ()))
            if not (is_pending or is_short):
                return seen
            if x.now > min(progress + (_IN_VAIN if has_workers else 0.5), begin + _DRAINING):
                return Observation(gap="work still waited in a queue") if is_pending else seen
            await x.sleep(0.2)

    def breaches(self, at: int) -> list[Breach]:
        """Those of one load.  Work may be late, so they must hold with the loads before or after it too."""
        if not self.rates:
            return []

        def of(loads: Collection[Observation]) -> list[Breach]:
            assert self.rates is not None
            answers, changes = (
                (a for one in loads for a in one.answers),
                (c for one in loads for c in one.changes),
            )
            return self.rates.breaches(
                Observation(answers=(*answers,), changes=(*changes,)), self.unreliable or ()
            )

        found = of(self.observed[at : at + 1])
        if not found or not any(step.usual.later for step in self.rates.steps.values()):
            return found
        earlier, later = (
            {t for one in of(loads) for t in one.totals}
            for loads in (self.observed[: at + 1], self.observed[at:])
        )
        is_hidden = any(
            step.usual.brokers - {*self.rates.context.feeds} for step in self.rates.steps.values()
        )
        return [
            one
            if one.totals[0] in (earlier if one.kind == "twice" else later)
            and (one.kind == "twice" or not is_hidden)
            else one._replace(kind="unclear")
            for one in found
        ]
