"""Finds the cheapest layout of one architecture that meets the targets in a simulation."""

from __future__ import annotations

import dataclasses
import functools
import math
import time
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from msgspec.structs import asdict, replace

from polyarch.choosing.applications.description import YEAR, Application
from polyarch.choosing.applications.layout import Layout
from polyarch.choosing.applications.model.assessment import Assessment
from polyarch.choosing.applications.model.availability import Availability
from polyarch.choosing.applications.model.model import Model
from polyarch.choosing.applications.model.planner import EFFORT, Planner
from polyarch.choosing.applications.model.simplicity import budget_of, margin_of, price_for_shards, simplest
from polyarch.choosing.applications.model.survival import EMPTY_CACHE, EMPTY_EDGE
from polyarch.choosing.applications.targets import COST, is_delivery, kind_of, target_of
from polyarch.choosing.search import reasons
from polyarch.choosing.search.figures import broadcasts, sized_of
from polyarch.choosing.search.loads import Loaded, can_load, is_conclusive, steps_per_request, under_load
from polyarch.choosing.search.losses import Losses
from polyarch.experiment.results.choice import Sized
from polyarch.experiment.results.targets import Judged, Target, judge
from polyarch.experiment.settings.options import Conditions

_MOST_LOADS, _MOST_STEPS = 16, 500_000
_COMPUTED = "computed, not simulated"
_LARGE = 1000
"""A description with more steps, counted once for each region of its users, is not simulated."""


@dataclasses.dataclass(frozen=True)
class Needs:
    """The question of a choice."""

    model: Model
    candidates: tuple[tuple[str, Mapping[str, Any]], ...]
    """The architectures, each with the parameters that were given."""
    conditions: Conditions
    losses: Losses
    survive: bool = False
    most_cores: float = math.inf
    favourite: str = ""
    """The architecture that arithmetic expects to win, if any; the others get shorter simulations."""
    at_once: bool = False
    """Whether to skip all simulations for a quick answer."""
    deadline: float = math.inf
    """The end of the user's time limit, after which no simulation begins."""

    @property
    def is_late(self) -> bool:
        """Whether the deadline has passed."""
        return time.monotonic() > self.deadline

    @property
    def is_large(self) -> bool:
        """Whether only arithmetic can answer it in time."""
        return self.at_once or self.is_late or self.model.steps * len(self.model.application.users) > _LARGE

    def about(self, application: Application) -> Needs:
        """The same question for another rate, or for other times."""
        return dataclasses.replace(self, model=Model(application, self.model.link, self.model.flush))


class Found(NamedTuple):
    """A layout, and what is known about it."""

    layout: Layout
    sized: Sized
    shortfall: tuple[float, ...]
    """Orders those that are not enough, the closest first."""
    failover: float | None
    """As it was simulated."""


class Search:
    """The search for one architecture."""

    def __init__(self, needs: Needs, style: str, fixed: Mapping[str, Any], effort: int = EFFORT) -> None:
        self.planner = Planner(needs.model, style, fixed, survive=needs.survive, effort=effort)
        self.needs, self.model = needs, self.planner.model
        self._effort = effort
        self.loads: dict[Layout, Loaded] = {}

    def cheapest(self, below: float = math.inf) -> Found | None:
        """The cheapest layout that is fast and available enough, if one costs less than ``below``."""
        while self._may_go_on() and (layout := self.planner.propose(below)):
            whole = self._unsharded if layout.shards > 1 else None
            if whole and price_for_shards(whole.sized.cost_parts) <= self.model.cost(layout):
                return self._instead_of(layout, whole)
            simple = simplest(self.planner, layout, self.needs.most_cores)
            if simple != layout and self._passes(simple):
                return self._instead_of(layout, self.found(simple))
            if self._passes(layout):
                return self.found(layout)
        return None

    @functools.cached_property
    def _unsharded(self) -> Found | None:
        """The best layout without shards, if an offered machine suffices within the budget."""
        sizes = self.planner.sizes
        if "shards" in sizes.fixed:
            return None
        search = Search(self.needs, sizes.style, sizes.fixed | {"shards": 1}, self._effort)
        found = search.cheapest(budget_of(self.planner))
        return found if found and (not found.sized.limit or found.sized.undecided) else None

    def _instead_of(self, cheapest: Layout, found: Found) -> Found:
        cheaper = sized_of(Assessment(self.planner.sizes, cheapest))
        if (cheaper.cost or 0.0) < (found.sized.cost or 0.0):
            return found._replace(sized=replace(found.sized, cheaper=cheaper))
        return found

    def _passes(self, layout: Layout) -> bool:
        simulated = self._lose_machines(layout)
        return not (simulated and any(self.planner.shortfall(layout))) and self._is_confirmed(layout)

    def result(self) -> Found:
        """That layout; if there is none, the one that shows why."""
        if found := self.cheapest():
            return found
        if not self.planner.rejected:
            self.planner.propose()
        found = self.found(self.planner.closest())
        if math.isinf(self.planner.least_cost) or not found.sized.limit:
            return found
        limit = f"{found.sized.limit}; sizes from {self.planner.least_cost:,.0f} a month on were not searched"
        return found._replace(sized=replace(found.sized, limit=limit, undecided=True))

    def _may_go_on(self) -> bool:
        requests = sum(loaded.run.operations.attempted for loaded in self.loads.values())
        has_time = self.needs.conditions.duration or requests * steps_per_request(self.model) < _MOST_STEPS
        return len(self.loads) < _MOST_LOADS and bool(has_time)

    def _lose_machines(self, layout: Layout) -> bool:
        """Simulate its losses; returns whether that was possible."""
        effects = {} if self.needs.is_large else self.needs.losses.of(layout)
        self.planner.learn_effects(layout, effects)
        return bool(effects)

    def _loaded(self, layout: Layout) -> Loaded | None:
        wanted = self.needs.conditions.duration or (not self.needs.is_large and can_load(self.model, layout))
        if wanted and layout not in self.loads and not self.needs.is_late:
            brief = self.needs.favourite not in ("", layout.style)
            self.loads[layout] = under_load(
                self.model, layout, self.planner.targets, self.needs.conditions, brief=brief
            )
        return self.loads.get(layout)

    def _is_confirmed(self, layout: Layout) -> bool:
        """Whether no simulation refutes the arithmetic; the planner learns from one that does."""
        for state, judged in self._latencies(Assessment(self.planner.sizes, layout)):
            for target, one in zip(self.planner.latencies, judged):
                if one.met is False:
                    self.planner.learn_miss(layout, state, target, one.measured or 0.0)
                    return False
        if self._failures(layout):
            self.planner.learn_timeouts(layout)
        return not self._failures(layout)

    def _failures(self, layout: Layout) -> str:
        loaded = self.loads.get(layout)
        if (
            not loaded
            or not loaded.run.lost
            or any(t.path == "operations.lost" for t in self.planner.targets)
        ):
            return ""
        return f"{loaded.run.lost:,} of {loaded.run.operations.attempted:,} requests failed without any fault"

    def _latencies(self, assessment: Assessment) -> Iterator[tuple[str, tuple[Judged, ...]]]:
        """The latency targets in each state.  The whole layout is simulated, and so is its worst loss."""
        targets = self.planner.latencies
        states = {state: layout for state, layout in assessment.states.items() if state != EMPTY_EDGE}
        expected = {state: [assessment.estimate(t, state).figure() for t in targets] for state in states}
        losses = [state for state in expected if state not in ("", EMPTY_CACHE) and targets]
        worst = max(
            losses, key=lambda s: max(ms / t.value for ms, t in zip(expected[s], targets)), default=""
        )
        for state, layout in states.items():
            loaded = self._loaded(layout) if state in ("", worst) else None
            yield state, tuple(self._judged(t, ms, loaded) for t, ms in zip(targets, expected[state]))

    def _judged(self, target: Target, expected: float, loaded: Loaded | None) -> Judged:
        """By the simulation, unless it had too few requests, or passed what arithmetic clearly fails.  Its
        functions are warm, so it cannot acquit them of a peak's cold starts."""
        has_cold_starts = self.planner.sizes.style == "functions" and self.model.application.peak
        if loaded:
            (judged,) = judge([target], loaded.run)
            lacking = judged.met is None and self.needs.conditions.duration is None
            if not lacking and not (
                judged.met and expected > (1.0 if has_cold_starts else 1.1) * target.value
            ):
                return judged
        return Judged(target.text, expected < target.value, float(f"{expected:.4g}"), "ms", _COMPUTED)

    def found(self, layout: Layout) -> Found:
        """Simulate a layout, unless it is overloaded or too large, and judge it by all targets."""
        assessment, targets = Assessment(self.planner.sizes, layout), self.planner.targets
        sized = replace(sized_of(assessment), greedy=self.planner.is_greedy)
        if (
            limit := self.planner.obstacle
            or reasons.overload(assessment)
            or reasons.lacking_spare(assessment)
        ):
            shortfall = self.planner.shortfall(layout)
            return Found(layout, replace(sized, limit=limit), (shortfall.overload, math.inf), None)
        computed = [] if self._lose_machines(layout) or not layout.counts else ["availability"]
        available, states = self.planner.availability(layout), dict(self._latencies(assessment))
        loaded, latencies = self.loads.get(layout), dict(zip(self.planner.latencies, states.pop("")))
        computed += (
            [one.target for one in latencies.values() if one.reason == _COMPUTED] if loaded else ["latency"]
        )
        by_kind = {kind.name: available.of(kind.name) for kind in self.model.application.requests}
        metrics = {kind: {"availability": share} for kind, share in by_kind.items()}
        overall = {"cost": self.model.cost(layout), "availability": available.of()}
        run = asdict(loaded.run) if loaded else {}
        judged = tuple(
            latencies.get(t)
            or self._deadline(assessment, t)
            or judge([t], run | {"metrics": metrics if t.path.count(".") > 1 else overall})[0]
            for t in targets
        )
        limits = [reasons.miss(assessment, t, j, available) for t, j in zip(targets, judged) if not j.met]
        others = list(self._objections(layout, available))
        others += [
            f"{reasons.state_in_words(state)} {reasons.miss(assessment, target, one, available)}"
            for state, some in states.items()
            for target, one in zip(latencies, some)
            if one.met is False and latencies[target].met
        ][:1]
        sized = replace(
            sized,
            duration_s=run.get("duration_s"),
            latency_ms=run.get("latency_ms"),
            latency_by_operation_ms=run.get("latency_by_operation_ms"),
            simulated_part=round(loaded.part, 6) if loaded else 0.0,
            availability=round(overall["availability"], 12),
            availability_by_operation={kind: round(share, 12) for kind, share in by_kind.items()},
            downtime_s_per_year=round((1 - overall["availability"]) * YEAR, 3),
            stops={tier.name: tuple(stopped) for tier, stopped in available.stops.items()},
            overloading=tuple(t.name for t, (failed, _) in available.overloads.items() if failed == 1),
            refill_s=round(available.refill, 3),
            targets=judged,
            after_loss=states,
            computed=tuple(computed),
            limit=reasons.joined([*limits, *others]),
            undecided=bool(limits) and not others and all(one.met is not False for one in judged),
            close=bool(loaded and loaded.close),
            conclusive=bool(loaded and not computed and is_conclusive(self.model, layout, loaded)),
        )
        missed = len(others) + sum(
            not one.met and target.path != COST for target, one in zip(targets, judged)
        )
        distance = self.planner.shortfall(layout).distance if missed else 0.0
        return Found(layout, sized, (0.0, missed, distance), loaded.failover if loaded else None)

    def _deadline(self, assessment: Assessment, target: Target) -> Judged | None:
        """The verdict in the worst state, if the target is a deadline."""
        if is_delivery(target):
            seconds = broadcasts(assessment)[kind_of(target)].seconds
            return Judged(target.text, 1e3 * seconds < target.value, seconds, "s", _COMPUTED)
        if target not in self.planner.deadlines:
            return None
        estimates = [assessment.estimate(target, state) for state in assessment.states if state != EMPTY_EDGE]
        seconds = max(one.figure() for one in estimates) / 1e3
        is_met = not any(one.misses(target.value) for one in estimates)
        return Judged(target.text, is_met, float(f"{seconds:.4g}"), "s", _COMPUTED)

    def _objections(self, layout: Layout, available: Availability) -> Iterator[str]:
        """What rules a layout out, whatever the targets."""
        if loaded := self.loads.get(layout):
            yield from (f"its simulation failed: {one.detail}" for one in loaded.run.verdicts if one.broken)
        if failures := self._failures(layout):
            yield failures
        if self.planner.sizes.survival.is_required and available.stops:
            yield reasons.stopped_by(list(available.stops))
        if self.model.total_cores(layout) > self.needs.most_cores:
            yield f"it needs more than {self.needs.most_cores:,} cores"


def with_kills(needs: Needs, found: Found) -> Found:
    """The result, with the confirmed work that simulated kills have lost."""
    if needs.is_large or found.sized.limit:
        return found
    return found._replace(sized=replace(found.sized, kills=needs.losses.kills(found.layout)))


def survivor(needs: Needs) -> Sized | None:
    """The cheapest layout that meets the targets without any one machine, whatever it may cost."""
    application = needs.model.application
    expect = tuple(text for text in application.expect if target_of(text, application).path != COST)
    needs = dataclasses.replace(
        needs.about(replace(application, expect=expect, survive=True)), survive=True, most_cores=math.inf
    )
    given = [style for style, _ in needs.candidates if style in ("services", "functions")]
    least, best = math.inf, None
    for style in dict.fromkeys(["replicated", *given]):
        found = Search(needs, style, {}).cheapest(least)
        if found and not found.sized.limit and (found.sized.cost or 0.0) < least:
            least, best = (found.sized.cost or 0.0) - margin_of(found.sized.cost_parts), found
    return with_kills(needs, best).sized if best else None
