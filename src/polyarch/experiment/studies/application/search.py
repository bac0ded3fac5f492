"""Finds the cheapest layout of one architecture that meets the targets in a simulation."""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Mapping
from typing import Any, NamedTuple

from msgspec.structs import asdict, replace

from polyarch.applications.description import YEAR, Application
from polyarch.applications.layout import DATABASE, Layout
from polyarch.applications.model.demands import Model
from polyarch.applications.model.planner import Planner
from polyarch.applications.targets import COST, is_latency
from polyarch.experiment.results.choice import Sized
from polyarch.experiment.results.targets import judge
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.studies.application import reasons
from polyarch.experiment.studies.application.loads import Loaded, under_load
from polyarch.experiment.studies.application.losses import Losses

_MOST_LOADS = 16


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
    rough: bool = False
    """Whether a close miss is accepted without a longer load."""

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

    def __init__(self, needs: Needs, style: str, fixed: Mapping[str, Any]) -> None:
        self.needs, self.model = needs, needs.model
        self.planner = Planner(needs.model, style, fixed, survive=needs.survive)
        self.loads: dict[Layout, Loaded] = {}

    def cheapest(self, below: float = math.inf) -> Found | None:
        """The cheapest layout that is fast and available enough, if one costs less than ``below``."""
        while len(self.loads) < _MOST_LOADS and (layout := self.planner.propose(below)):
            self.planner.learn_effects(layout, self.needs.losses.of(layout))
            if not any(self.planner.assess(layout)[0]) and self.is_fast_enough(layout):
                return self.found(layout)
        return None

    def result(self) -> Found:
        """That layout; if there is none, the one that shows why."""
        if found := self.cheapest():
            return found
        found = self.found(self.planner.closest())
        if math.isinf(self.planner.least_cost) or not found.sized.limit:
            return found
        limit = f"{found.sized.limit}; sizes from {self.planner.least_cost:,.0f} a month on were not searched"
        return found._replace(sized=replace(found.sized, limit=limit, undecided=True))

    def is_fast_enough(self, layout: Layout) -> bool:
        """Whether a simulation misses no latency target."""
        latencies = [target for target in self.planner.targets if is_latency(target)]
        judged = judge(latencies, self._loaded(layout).run) if latencies else ()
        for target, one in zip(latencies, judged):
            if one.met is False:
                self.planner.learn_miss(layout, target, one.measured or 0.0)
        return all(one.met is not False for one in judged)

    def _loaded(self, layout: Layout) -> Loaded:
        if layout not in self.loads:
            self.loads[layout] = under_load(
                self.model, layout, self.planner.targets, self.needs.conditions, rough=self.needs.rough
            )
        return self.loads[layout]

    def found(self, layout: Layout) -> Found:
        """Simulate a layout, unless it is overloaded, and judge it by all targets."""
        sized = self.sized(layout)
        if limit := reasons.overload(self.model, layout):
            return Found(layout, replace(sized, limit=limit), self.planner.assess(layout)[0], None)
        self.planner.learn_effects(layout, self.needs.losses.of(layout))
        available, loaded, targets = (
            self.planner.availability(layout),
            self._loaded(layout),
            self.planner.targets,
        )
        run, kinds = loaded.run, [kind.name for kind in self.model.application.requests]
        metrics = {kind: {"availability": available.of(kind)} for kind in kinds}
        overall = {"cost": self.model.cost(layout), "availability": available.of()}
        judged = tuple(
            judge([t], asdict(run) | {"metrics": metrics if t.path.count(".") > 1 else overall})[0]
            for t in targets
        )
        limits = [
            reasons.miss(self.model, layout, t, j, available) for t, j in zip(targets, judged) if not j.met
        ]
        others = [f"its simulation failed: {verdict.detail}" for verdict in run.verdicts if verdict.broken]
        if run.lost and not any(target.path == "operations.lost" for target in targets):
            others.append(f"{run.lost:,} of {run.operations.attempted:,} requests failed without any fault")
        if self.needs.survive and available.stops:
            others.append(f"requests stop with a lost {' or '.join(tier.name for tier in available.stops)}")
        if sized.cores > self.needs.most_cores:
            others.append(f"it needs more than {self.needs.most_cores:,} cores")
        sized = replace(
            sized,
            duration_s=run.duration_s,
            latency_ms=run.latency_ms,
            latency_by_operation_ms=run.latency_by_operation_ms,
            simulated_part=round(loaded.part, 6),
            availability=round(available.of(), 12),
            downtime_s_per_year=round((1 - available.of()) * YEAR, 3),
            stops={tier.name: tuple(stopped) for tier, stopped in available.stops.items()},
            overloading=tuple(t.name for t, (failed, _) in available.overloads.items() if failed == 1),
            targets=judged,
            limit="; ".join([*limits, *others]),
            undecided=bool(limits) and not others and all(one.met is not False for one in judged),
            close=loaded.close,
        )
        missed = sum(not one.met and target.path != COST for target, one in zip(targets, judged))
        return Found(layout, sized, (0.0, missed, self.planner.assess(layout)[0].distance), loaded.failover)

    def sized(self, layout: Layout) -> Sized:
        """What arithmetic says about a layout."""
        busy = self.model.utilisation(layout)
        return Sized(
            architecture=layout.style,
            parameters=self.planner.sizes.parameters(layout),
            cores=layout.machines * self.model.application.machine.cores,
            machines=layout.machines,
            nodes={tier.name: layout.total(tier) for tier in layout.counts},
            utilisation={tier.name: {"cores": round(share, 3)} for tier, share in busy.items()},
            cost=round(self.model.cost(layout), 4),
            features=_features(layout),
            regions=tuple(filter(None, layout.regions)),
        )


def _features(layout: Layout) -> tuple[str, ...]:
    kinds = [tier.kind for tier in layout.counts]
    present = {
        "a standby database": layout[DATABASE] > 1,
        "shards": layout.shards > 1,
        "read replicas": "replica" in kinds,
        "a cache": "cache" in kinds,
        "a queue": "queue" in kinds,
    }
    return tuple(feature for feature, has in present.items() if has)
