"""The findings and gaps that the totals of the stores add to the experiments on whole parts."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import cast

from msgspec.structs import replace

from polyarch.core import Done
from polyarch.core.control import Experimenter
from polyarch.diagnosis.calls.record import PROMISED, Gap, ignoring
from polyarch.diagnosis.calls.series import CallFaults
from polyarch.diagnosis.checkers.findings import NOT_TRIED, PHRASES
from polyarch.diagnosis.record import Diagnosis, Finding, Kind
from polyarch.diagnosis.runner.breaking import Observed
from polyarch.diagnosis.runner.loads import Loads
from polyarch.diagnosis.series import Series

_CONTROL = 3.0
"""Seconds of load without any fault."""
_ADVICE = {
    "twice": "A retry repeats the work: give each write a key, and ignore a key that was seen before.",
    "lost": "Confirm a request only when its work, or a job that does it, is stored for good.",
    "partial": "Make these writes one transaction, or let a later step complete or undo them.",
}


class UnderLoad(Series):
    """The totals around each such experiment."""

    def __init__(self, calls: CallFaults) -> None:
        self.calls, self.trial, self.users = calls, calls.trial, calls.breaker.users
        self.loads = Loads(calls.learner, self._control)
        self.experiments: list[Observed] = []

    async def _control(self, x: Experimenter) -> Sequence[Done]:
        first = len(self.users.history)
        await self.users.begin(x)
        await x.sleep(_CONTROL)
        await self.users.end(x)
        return self.users.history[first:]

    def around(self, experiment: Callable[[], Observed]) -> Observed:
        """Run it.  Totals say nothing new if a store has lost its data, or if the setup was repeated."""
        users, self.calls.is_disturbed = self.users, True
        self.trial.perform(self.loads.begin)
        first, aside = len(users.history), len(users.set_aside)
        seen = experiment()
        history = [*users.history[first:], *users.set_aside[aside:]]
        judges = seen.recovered and not seen.erasure and not any(one.loss for one in (seen, *seen.faults))
        self.trial.perform(lambda x: self.loads.end(x, history, judges=judges))
        self.experiments.append(seen)
        return seen

    def of(self, seen: Observed) -> Iterator[Finding]:
        """The findings of one experiment."""
        for at in (at for at, one in enumerate(self.experiments) if one.outage is seen.outage):
            for kind, breach in {one.kind: one for one in reversed(self.loads.breaches(at))}.items():
                if kind in _ADVICE:
                    yield Finding(
                        kind=cast("Kind", kind), part=seen.part, fault=seen.way, cause="totals",
                        service=seen.part, evidence=f"When {self._when(seen)}, {breach.evidence}.",
                        advice=_ADVICE[kind] + ignoring([breach.ignore]) + NOT_TRIED,
                        repeat=self.calls.choice.repeat(",".join(seen.together) or seen.part, seen.way),
                    )  # fmt: skip

    def _when(self, seen: Observed) -> str:
        name = self.calls.visitor.subject.name
        return " and ".join(f"{name(one.part)} {PHRASES[one.way][1]}" for one in seen.faults or [seen])

    def gaps(self) -> Iterator[Gap]:
        """For the requests that met a broken part, and whose calls were not broken one by one."""
        struck, reach = {one.request.name for one in self.calls.results}, self.calls.breaker.reach
        for request in (one for route in self.calls.learner.routes for one in route.requests):
            name, usual = request.name, request.usual
            parts = {
                *reach.direct.get(request.label, ()),
                *(n for c in usual.calls for n in (c.caller, c.callee)),
            }
            met = [at for at, one in enumerate(self.experiments) if one.part in parts]
            if (
                name in (*struck, *usual.context.ignored)
                or usual.is_read
                or not met
                or not usual.effect.patterns
            ):
                continue
            kinds = tuple(kind for kind in PROMISED if kind != "lost" or not usual.is_read_back)
            doubts = [self.loads.observed[at].gap for at in met]
            doubts += [one.evidence for at in met for one in self.loads.breaches(at) if one.kind == "unclear"]
            if not self.loads.covers(request):
                doubts.append("some of its work does not add up to a total")
            if why := next(filter(None, doubts), ""):
                yield Gap(name, kinds, f"No single call of {name} was broken, and under load {why}.")
            elif len(usual.effect.patterns) > 1:
                yield Gap(name, ("partial",), f"No fault was aimed between the writes of {name}.")

    def recorded(self, found: Diagnosis) -> Diagnosis:
        return replace(found, calls=found.calls and found.calls.with_gaps(self.gaps()))
