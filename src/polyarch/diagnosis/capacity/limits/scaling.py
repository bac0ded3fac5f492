"""``scale`` for a user's own system.

Throughputs are measured without the wires between the services.  One more copy has them, and only names the
limit.  It runs right after the first round, so that an interrupted study has an answer."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Sequence
from typing import cast

from msgspec.structs import replace

from polyarch.choosing.studies.scale import Scale, scale
from polyarch.diagnosis.capacity.limits import loading
from polyarch.diagnosis.capacity.limits.direct import bypassing
from polyarch.diagnosis.capacity.limits.survey import survey, with_remedies
from polyarch.diagnosis.capacity.limits.workers import processes_in
from polyarch.diagnosis.capacity.setups import Checked, check_setups, doubts_in
from polyarch.diagnosis.capacity.unchanged import is_changed, judge_by_unchanged, usual_answers
from polyarch.diagnosis.outages.subject import Subject
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.load.generator import LoadResult
from polyarch.experiment.probes.saturation import Effort, Saturated, throughput
from polyarch.experiment.results.limits import Capacity
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.requests.job import Requests, refusal
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.hints import say


class Scaling:
    """One study."""

    def __init__(
        self,
        ask: Callable[[int], Question],
        sizes: Sequence[int],
        effort: Effort,
        tell: Callable[[float, Capacity | None], None],
        *,
        needs_wires: bool,
    ) -> None:
        """``tell`` gets the first throughput, and later its limit too."""
        self._wired, self._sizes, self._effort, self._tell = ask, sizes, effort, tell
        self._own = cast("OwnSystem", ask(sizes[0]).architecture)
        self._is_direct = not needs_wires and len(self._own.description.services) > 1
        self._most_clients = effort.clients or loading.MOST_CLIENTS
        self._first_per_s: float | None = None
        self._overhead: list[loading.Overhead] = []
        self._capacity: Capacity | None = None
        self._processes = 0
        self._refused = ""
        self._service = self._own.replicated or self._own.front_service
        self._checked: dict[str, dict[str, Checked]] = {}
        """By service and setup."""

    def run(self) -> Scale:
        """``Interrupted`` has what was known by then."""
        if self._sizes[-1] > 1:
            self._check(self._service)
        if is_changed(self._wired(self._sizes[0])):  # otherwise the first round shows the usual answers
            judge_by_unchanged([self._wired(size) for size in self._sizes])
        try:
            found = self._rounds()
        except SessionError, ComponentError:
            # On local, a program may admit only localhost, from where the wires connect.
            if not self._is_direct or self._own.engine or self._first_per_s is not None:
                raise
            say("the first round failed with direct connections; trying again through Polyarch's proxies")
            self._is_direct = False
            found = self._rounds()
        remedied = with_remedies(found, self._ask(self._sizes[0]), self._processes, self._most_clients)
        try:
            return self._with_checks(remedied)
        except KeyboardInterrupt:
            raise Interrupted(replace(found, interrupted=True)) from None

    def _check(self, service: str) -> dict[str, Checked]:
        if service not in self._checked:
            self._checked[service] = check_setups(
                self._wired(self._sizes[0]), ["replicas", "workers"], [service]
            )
        return self._checked[service]

    def _with_checks(self, found: Scale) -> Scale:
        """Those of all changes that were measured."""
        changes = [("replicas", self._service)] if self._sizes[-1] > 1 else []
        if (capacity := found.capacity) and capacity.limit:
            measured = {"replicas": capacity.doubled_per_s, "workers": capacity.more_workers_per_s}
            changes += [(setup, capacity.limit.service) for setup, per_s in measured.items() if per_s]
        checked = {f"{setup} of {service}": self._check(service)[setup] for setup, service in changes}
        return replace(
            found,
            breakages={change: result.breakage for change, result in checked.items() if result.breakage},
            unchecked=tuple(doubts_in({f"more {change}": result for change, result in checked.items()})),
            unjudged=tuple(change for change, result in checked.items() if result.is_open),
        )

    def _ask(self, size: int) -> Question:
        return bypassing(self._wired(size)) if self._is_direct else self._wired(size)

    def _rounds(self) -> Scale:
        try:
            found = scale(
                self._ask, self._sizes, self._effort,
                parameter="replicas", measure=self._measure, after_first=self._name_limit,
            )  # fmt: skip
        except Interrupted as interrupt:
            raise Interrupted(self._complete(interrupt.record)) from None
        return self._complete(found)

    def _measure(self, trial: Trial, known: Saturated | None, effort: Effort) -> tuple[Saturated, LoadResult]:
        if self._first_per_s is not None:
            return loading.measured_warm(trial, known, effort)
        known, result = loading.measured_warm(trial, known, effort, self._overhead)
        if self._is_direct and not self._own.engine and known.clients == 1 and loading.fails(result):
            raise SessionError("requests fail with one client")
        self._first_per_s, self._refused = throughput(result), _refused_in(trial)
        for size in self._sizes:
            cast("Requests", self._wired(size).job).usual_answers = usual_answers(trial)
        if (job := Subject(trial).job).is_guessed:
            say(f"the load is only a guess ({', '.join(job.kinds)}); give your own with --ask or as visits")
        return known, result

    def _name_limit(self) -> None:
        if self._refused:
            say(f"these figures include refused requests: {self._refused}")
        self._tell(self._first_per_s or 0.0, None)
        try:
            with contextlib.closing(Trial(self._wired(self._sizes[0]))) as trial:
                capacity = self._capacity = survey(trial, self._most_clients).capacity
                self._processes = processes_in(trial, capacity.limit.service) if capacity.limit else 0
            self._tell(self._first_per_s or 0.0, capacity)
        except (SessionError, ComponentError) as error:
            say(f"the search for the limit ended early: {error}")

    def _complete(self, found: Scale) -> Scale:
        points, capacity = [replace(point, refused=self._refused) for point in found.points], self._capacity
        if self._is_direct:
            points = [replace(point, cost_per_operation=None) for point in points]  # only wires count calls
            if capacity:
                overhead = self._overhead[-1]
                capacity = replace(
                    capacity, per_s=round(points[0].throughput_per_s.median, 1),
                    saturated=points[0].saturated, overhead_percent=overhead.percent,
                    cores_full_per_s=overhead.cores_full_per_s,
                )  # fmt: skip
        return replace(
            self._with_checks(found), points=tuple(points), capacity=capacity,
            limit=capacity.limit if capacity else None, service=self._service,
            parameters={name: value for name, value in found.parameters.items() if name != "direct"},
        )  # fmt: skip


def _refused_in(trial: Trial) -> str:
    """A request that the system always refuses.  A few wrong guesses do not count."""
    job, history, refused = Subject(trial).job, trial.history(0), []
    for kind in job.kinds:
        if answer := refusal([done for done in history if done.name == kind], redirects=False):
            refused.append(f"{kind} always gets {answer}")
    if not refused or (job.is_guessed and len(refused) < len(job.kinds)):
        return ""
    return refused[0]
