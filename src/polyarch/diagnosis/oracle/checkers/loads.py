"""Judges successive loads, whichever command has sent them."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from polyarch.diagnosis.oracle.checkers.totals import Breach, Rates, Total, summed
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.outages import Observed
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.diagnosis.oracle.ways import POWER


def why_incomparable(outage: Observed) -> str:
    """Totals say nothing if a store has lost its data, or if the setup was repeated."""
    if outage.erasure or any(one.loss for one in (outage, *outage.faults)):
        return "a store has lost data, so its totals could not be compared"
    return "" if outage.recovered else "the system did not recover, so its totals could not be compared"


class LoadChecker:
    """What the totals of some loads show."""

    def __init__(
        self, rates: Rates | None, loads: Sequence[Observation], undisturbed: Observation | None = None
    ) -> None:
        self.rates, self.loads = rates, loads
        self.unreliable = set[Total]()
        """The totals that are off without any fault too."""
        if rates and undisturbed:
            wrong = (total for one in rates.breaches(undisturbed) for total in one.totals)
            self.unreliable = (
                {*wrong} if any(one.accepted for one in undisturbed.answers) else {*rates.compared}
            )

    def of(self, outage: Observed) -> list[Breach]:
        """The breaches of the load around an outage."""
        own = (at for at, one in enumerate(self.loads) if one.outage and one.outage.outage is outage.outage)
        return [breach for at in own for breach in self.breaches(at)]

    def breaches(self, at: int) -> list[Breach]:
        """Those of one load.  Work may be late, so they must hold with the loads before or after it too."""
        found = self._together(self.loads[at : at + 1])
        if not found or not (rates := self.rates) or not rates.works_later:
            return found
        earlier, later = (
            {t for one in self._together(loads) for t in one.totals}
            for loads in (self.loads[: at + 1], self.loads[at:])
        )
        is_hidden = any(step.usual.brokers - {*rates.context.feeds} for step in rates.steps.values())

        def stands(one: Breach) -> bool:
            return (
                one.totals[0] in earlier if one.kind == "twice" else one.totals[0] in later and not is_hidden
            )

        return [one if stands(one) else one._replace(kind="unclear") for one in found]

    def _together(self, loads: Collection[Observation]) -> list[Breach]:
        joined = Observation(
            answers=tuple(answer for one in loads for answer in one.answers),
            changes=tuple(change for one in loads for change in one.changes),
            calls=tuple(call for one in loads for call in one.calls),
        )
        return self.rates.breaches(joined, self.unreliable) if self.rates else []

    def met(self, label: str, usual: Usual) -> list[int]:
        """The loads in which a part was broken that works on a request."""
        called = {service for call in usual.calls for service in (call.caller, call.callee)}
        return [
            at
            for at, one in enumerate(self.loads)
            if (outage := one.outage)
            and {*called, *outage.reaches.get(label, ())} & {f.part for f in outage.faults or [outage]}
        ]

    def _has_lost_power_and_data(self, at: int) -> bool:
        """That is a finding of its own, and takes nothing away from what the other faults have shown."""
        outage = self.loads[at].outage
        return outage is not None and outage.way == POWER and outage.loss is not None

    def doubt(self, usual: Usual, loads: Collection[int]) -> str:
        """Why wrong work of a request may have gone unnoticed in these loads; empty if it would show."""
        loads = [at for at in loads if not self._has_lost_power_and_data(at)] or loads
        doubts = [self.loads[at].gap for at in loads]
        doubts += [one.evidence for at in loads for one in self.breaches(at) if one.kind == "unclear"]
        compared = (
            {one.kind for one in self.rates.compared if one not in self.unreliable} if self.rates else ()
        )
        if any(summed(p.kind) not in compared for p in usual.effect.patterns if not usual.is_optional(p)):
            varies = self.rates is None or any(one.varies for one in self.rates.steps.values())
            hint = ", as can happen with random values in requests" if varies else ""
            doubts.append(f"some work of {usual.name} does not add up to a total{hint}")
        return next(filter(None, doubts), "")
