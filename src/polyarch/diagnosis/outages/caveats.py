"""What the requests themselves do to a verdict: rate limits and expired logins."""

from __future__ import annotations

import msgspec

from polyarch.diagnosis.findings.record import Diagnosis, Finding
from polyarch.diagnosis.outages.runner.control import ControlRun
from polyarch.own_systems.requests.statuses import NO_VERDICT

_FEW = 3
"""Fewer requests that were set aside do not spoil an experiment, if most of its requests count."""


class Caveats:
    """Withdraws the verdict of an experiment whose requests were refused for reasons of their own."""

    def __init__(self, control: ControlRun) -> None:
        self.control, self.users = control, control.users
        self.spoilt: dict[tuple[str, str], str] = {}
        """The reasons, by part and way."""
        self.renewals = 0
        self._aside, self._counted = len(self.users.set_aside), len(self.users.history)

    def _hindrance(self) -> str:
        aside, counted = self.users.set_aside[self._aside :], len(self.users.history) - self._counted
        return NO_VERDICT[aside[-1].code] if len(aside) >= _FEW or 10 * len(aside) > counted else ""

    def after(self, part: str, way: str) -> None:
        """Look at the requests that an experiment has met."""
        trial = self.control.trial
        if why := self._hindrance():
            self.spoilt[part, way] = why
        if self.users.set_aside[self._aside :]:
            trial.perform(self.users.slow_down)
        self.renewals = trial.perform(lambda x: x.client.renewals())
        self._aside, self._counted = len(self.users.set_aside), len(self.users.history)

    def _stands(self, finding: Finding) -> bool:
        """What was seen in stores and processes does not depend on the users' answers."""
        from_answers = finding.kind in ("down", "slow") or finding.cause == "slow-recovery"
        return not from_answers or (finding.part, finding.fault) not in self.spoilt

    def applied(self, found: Diagnosis) -> Diagnosis:
        """The finished record, without what the requests cannot show."""
        replace, remarks = msgspec.structs.replace, list(found.remarks)
        undecided = [
            f"the {way} of {part} gives no verdict: {why}" for (part, way), why in self.spoilt.items()
        ]
        undecided += [*filter(None, [self._hindrance()]), *found.undecided]
        if self.renewals:
            times = "once" if self.renewals == 1 else f"{self.renewals} times"
            remarks.append(f"the login of the setup had expired or was forgotten, and was renewed {times}")
        return replace(
            found,
            findings=tuple(filter(self._stands, found.findings or ())),
            failures=tuple(card for card in found.failures if (card.role, card.way) not in self.spoilt),
            remarks=tuple(remarks),
            undecided=tuple(undecided),
        )
