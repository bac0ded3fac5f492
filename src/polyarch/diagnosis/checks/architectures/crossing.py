"""Makes the races of ``break`` between two instances."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence

from polyarch.core import Done, Operation
from polyarch.core.control import Experimenter
from polyarch.diagnosis.checks.writes.examination import WriteExamination
from polyarch.diagnosis.checks.writes.kinds import races
from polyarch.diagnosis.engine.driver import Loop
from polyarch.diagnosis.engine.ledger import Entry
from polyarch.diagnosis.findings.record import RACE_ERROR, Finding
from polyarch.diagnosis.lab.instances.instances import Instances
from polyarch.diagnosis.lab.instances.steps import FIRST, SECOND, Crossed, Run
from polyarch.diagnosis.lab.journeys.controls import Controls
from polyarch.diagnosis.lab.journeys.rewinding import Rewound
from polyarch.diagnosis.lab.journeys.shown import Shown
from polyarch.diagnosis.lab.journeys.watching import Watcher
from polyarch.diagnosis.lab.runner.learning import Request
from polyarch.diagnosis.lab.runner.plans import Patience, Plan, no_sequel
from polyarch.diagnosis.lab.steps import Confirm
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.aims import RACE
from polyarch.diagnosis.oracle.call_records import Calls
from polyarch.diagnosis.oracle.observation import Observation


class _Crossing(Rewound):
    """The second request of a plan goes to the second instance, in the serial orders too."""

    def __init__(self, watcher: Watcher, instances: Instances) -> None:
        super().__init__(watcher)
        self.instances, self.crosses, self._sent = instances, True, 0

    async def attempt(self, x: Experimenter, plan: Plan, patience: Patience) -> Observation:
        self._sent = 0
        await awaited(self.instances.steer(FIRST))
        return await super().attempt(x, plan, patience)

    async def _send(self, x: Experimenter, request: Request, operation: Operation) -> Done:
        self._sent += 1
        await awaited(self.instances.steer(SECOND if self.crosses and self._sent == 2 else FIRST))
        return await super()._send(x, request, operation)


class _CrossingLoop(Loop):
    """Repeats a wrong overlap within one instance first.  If it is wrong there too, it is not the move's."""

    def __init__(self, examination: WriteExamination, origin: _Crossing, writes: Sequence[Shown]) -> None:
        scope = dataclasses.replace(examination.scope, ways=(), races=True, quick=True, parts=())
        super().__init__(examination.runner_for(origin, writes), examination.invariants, scope, [races.KIND])
        self.deadline, self.origin = examination.results.began + scope.seconds, origin
        self.new: list[Finding] = []

    def _confirm(self, step: Confirm, entry: Entry) -> Finding | None:
        self.origin.crosses = False
        alone = self._observe(step.plan, step.patience, no_sequel, entry)
        self.origin.crosses = True
        if not alone.is_valid or alone.caveat:
            entry.gaps += step.otherwise
            return None
        old = self._follow(step.judge(alone), entry)
        if old and old.cause != RACE_ERROR:
            return old
        found = super()._confirm(step, entry)
        if found and not (old and found.cause == RACE_ERROR):
            self.new.append(found)
        return found


def race_across(
    examination: WriteExamination, instances: Instances, run: Run, wanted: Sequence[Shown]
) -> Crossed:
    """A race counts only if one instance is shown not to have it."""
    origin = _Crossing(examination.watcher, instances)
    for step, outcome in run.items():
        step.before = outcome.before
    writes = [write for write in examination.results.writes if write in wanted]
    controls = Controls(origin, works_later=examination.has_workers, can_go_on=lambda: examination.can_go_on)
    stubborn = examination.trial.perform(lambda x: controls.rewound(x, writes, examination.hints))
    raced = [write for write in writes if write.works and write not in stubborn]
    loop = _CrossingLoop(examination, origin, raced)
    for experiment in loop.planned():
        experiment.run()
    calls = loop.covered() or Calls()
    undecided = [*(write.name for write in writes if write not in raced), *_open(calls)]
    worst = {race.request: race for race in sorted(loop.new, key=lambda race: race.severity == "error")}
    return Crossed(calls.raced or 0, [*worst.values()], [*dict.fromkeys(undecided)])


def _open(calls: Calls) -> list[str]:
    return [gap.request for gap in calls.gaps if RACE in gap.kinds]
