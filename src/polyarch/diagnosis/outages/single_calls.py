"""The experiments with single requests on a system that also gets a load."""

from __future__ import annotations

from msgspec.structs import replace

from polyarch.diagnosis.checks.writes import visits
from polyarch.diagnosis.checks.writes.calls.coverage import gaps_under_load, with_call_verdicts
from polyarch.diagnosis.checks.writes.check import WriteCheck
from polyarch.diagnosis.engine.queue import Engine
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.record import Diagnosis
from polyarch.diagnosis.oracle.call_records import Calls
from polyarch.diagnosis.outages.load_lab import LoadLab


class SingleCalls(WriteCheck):
    """The totals of the loads speak for the requests whose calls are not broken."""

    def __init__(self, lab: LoadLab, scope: Scope) -> None:
        super().__init__(lab.runner, scope)
        self.lab, self.is_learned = lab, False

    def learn(self) -> None:
        """Observe the requests without any fault."""
        self.is_learned = visits.learn(self, self.lab.invariants)

    def under_load(self) -> Calls | None:
        """None if no experiment was wanted, and no request writes."""
        if not self.is_learned:
            return None
        totals, steps = self.lab.runner.loads.totals, self.runner.learner.requests
        working = (step for step in steps if step.usual.effect.patterns and not step.usual.is_read)
        met = {at for step in working for at in totals.met(step.label, step.usual)}
        struck = self.struck | {result.request.name for result in self.results}
        others = [request for request in self.notes.requests if request.name not in struck]
        calls = replace(self.covered(), loads=sum(bool(totals.loads[at].answers) for at in met))
        return calls.with_gaps(gaps_under_load(totals, others))

    def recorded(self, found: Diagnosis, engine: Engine) -> Diagnosis:
        """The record with these experiments.  The first copy adds what the ledger knows of all."""
        calls = self.under_load()
        if calls and not engine.share.number:
            why = engine.why_unfinished(is_interrupted=self.lab.trial.stopped)
            writes = {write.name for write in self.notes.writes}
            calls = engine.ledger.with_open_cells(engine.ledger.with_doubts(calls), writes, why)
        found = replace(found, calls=calls, undecided=(*found.undecided, *self.undecided))
        return with_call_verdicts(found, self.runner.learner, self.notes)
