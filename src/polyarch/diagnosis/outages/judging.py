"""Turns what a load has seen into findings, and compares findings with the baseline."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

import msgspec

from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.baseline import compared_timeout, is_new, is_new_need, was_examined
from polyarch.diagnosis.findings.needs import needs_of
from polyarch.diagnosis.findings.of_outages import Findings
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.outages import Observed
from polyarch.diagnosis.outages.runner.loads import Loads


class Judge:
    """It never touches the system."""

    def __init__(self, findings: Findings, loads: Loads, scope: Scope) -> None:
        self.findings, self.loads, self.scope = findings, loads, scope

    def judged(self, seen: Observed, work: Counter[str], checked: int) -> list[Finding]:
        """The findings of a load, from the users' answers, the read-backs and the stores."""
        return self.findings.of(seen, work, checked, self.loads.totals.of(seen))

    def may_be_chance(self, seen: Observed) -> bool:
        """Whether an experiment has a finding that the baseline lacks, and that a busy machine can cause."""
        new = [one for one in self.compared(self.findings.of(seen, Counter(), 0), seen) if one.new]
        return any(one.kind != "lost" for one in new) and all(one.cause != "no-timeout" for one in new)

    def compared(self, findings: Sequence[Finding], seen: Observed | None, lost: int = 0) -> list[Finding]:
        """The findings, which say whether they are new if there is a baseline, and the new dependencies."""
        baseline, stopped = self.scope.baseline, bool(seen and seen.outage.dead)
        if baseline is None:
            return list(findings)
        found = []
        for one in findings:
            if not was_examined(
                one, baseline, prolonged=bool(seen and seen.prolonged), quick=self.scope.quick
            ):
                found.append(one)
            elif seen and one.cause == "no-timeout":
                found.append(compared_timeout(one, seen.waits, baseline))
            else:
                found.append(msgspec.structs.replace(one, new=is_new(one, stopped, baseline, lost)))
        if seen and not any(one.new and one.cause in ("no-timeout", "shared-threads") for one in found):
            found[:0] = (
                self.findings.of_need(seen, need) for need in needs_of(seen) if is_new_need(need, baseline)
            )
        return found
