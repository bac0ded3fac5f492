"""Works through the experiments of a diagnosis, alone or beside other copies of the system."""

from __future__ import annotations

import asyncio
import itertools
import time
from collections.abc import Sequence

from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.engine.series import Experiment, Series
from polyarch.diagnosis.engine.shares import Share
from polyarch.diagnosis.engine.turns import turns
from polyarch.diagnosis.outages.runner.steady import SteadyLoad
from polyarch.own_systems.invariants import invariants_in


class Agenda:
    """The experiments that are done, and those that are left."""

    def __init__(
        self, load: SteadyLoad, scope: Scope, share: Share, remarks: list[str], undecided: list[str]
    ) -> None:
        """It adds to ``remarks`` and ``undecided`` what has failed or could not be tried."""
        self.load, self.trial, self.subject = load, load.trial, load.subject
        self.scope, self.share = scope, share
        self.remarks, self.undecided = remarks, undecided
        self.series: Sequence[Series] = ()
        self.untried: list[Experiment] = []
        self.done: list[Experiment] = []
        """The shared experiments that this copy has finished."""

    def perform_all(self, planned: Sequence[Experiment], *, cuts_power: bool) -> None:
        """Each copy takes its turns.  The first then does what the others have left."""
        self.untried = [*planned]
        if invariants_in(self.subject.description):  # a mere repetition may break them for good
            self.untried.sort(key=lambda one: one.way in ("retry", "race"))
        for one in turns(self.untried, self.share, self.is_whole, cuts_power=cuts_power):
            if self.can_go_on:
                self.perform_one(one)
        if not self.share.number:
            self._finish(retries=[one for one in planned if one.way == "retry"])
        elif any(one.way == "retry" for one in self.untried):
            self.done = [one for one in self.done if not one.call]

    def _finish(self, retries: Sequence[Experiment]) -> None:
        waiting = self.untried
        if self.share.forks:
            self.trial.phase("waiting for the other copies")
            self.share.wait(lambda: self.subject.wait(lambda: asyncio.sleep(0.2)))
        self.remarks += [f"a further copy has failed: {why}" for why in self.share.failures[:1]]
        elsewhere = {place for one in self.share.contributions for place in one.done}
        for series, experiment in itertools.product(self.series, waiting):
            if experiment.key in elsewhere:
                series.hand_over(experiment)
        waiting[:] = [one for one in waiting if one.key not in elsewhere]
        if any(one.call for one in waiting):  # a further copy has left them undone
            waiting += [one for one in retries if one not in waiting]
        while waiting and self.can_go_on:
            self.perform_one(waiting[0])
        if waiting:
            why = "the time limit was reached" if self.load.usual else "no request works any more"
            left = ", ".join(f"{one.way} of {one.part}" for one in waiting[:3])
            more = f" and {len(waiting) - 3} more" if len(waiting) > 3 else ""
            self.undecided.append(f"{why}, so these were not tried: {left}{more}")

    @property
    def can_go_on(self) -> bool:
        """Whether some request works, and there is time left."""
        return bool(self.load.usual) and time.monotonic() < self.trial.began + self.scope.seconds

    def is_whole(self) -> bool:
        """Whether this copy may take an experiment from the others."""
        return self.can_go_on and (not self.share.number or self.load.usual == self.load.system.durations)

    def perform_one(self, latest: Experiment) -> None:
        """Run an experiment, and let every series look at the system afterwards."""
        before = self.load.usual
        self.untried.remove(latest)
        latest.run()
        for series in self.series:
            series.after(latest)
        self.done += [latest] if latest.group else []
        given_up = ", ".join(kind for kind in before if kind not in self.load.usual)
        if given_up and self.untried and self.load.usual and not self.share.number:
            self.undecided.append(
                f"{given_up} never worked again after the {latest.way} of {latest.part}, so later "
                "experiments could not use it"
            )
