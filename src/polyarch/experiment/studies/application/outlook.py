"""How far a choice holds: at higher rates, and if the steps take other times."""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Callable

from msgspec.structs import replace

from polyarch.applications.quantities import RATE
from polyarch.applications.targets import COST
from polyarch.experiment.results.choice import Alternative, Sized
from polyarch.experiment.results.targets import judge
from polyarch.experiment.studies.application.search import Found, Needs, Search


def with_times(needs: Needs, factor: float) -> Alternative:
    """The winner if every step takes ``factor`` times as long."""
    other = needs.about(needs.model.application.slowed(factor))
    searches = [Search(other, *candidate) for candidate in needs.candidates]
    budgets = [target.value + 1e-6 for target in searches[0].planner.targets if target.path == COST]
    least, best, undecided = min(budgets, default=math.inf), None, False
    for search in searches:
        search.planner.propose(least)
    for search in sorted(searches, key=lambda search: search.planner.least_cost):
        found = search.cheapest(least)
        if found and not found.sized.limit:
            least, best = other.model.cost(found.layout), found.sized
        undecided |= found.sized.undecided if found else search.planner.least_cost < least
    return Alternative(rate_per_s=other.model.application.rate, times=factor, best=best, undecided=undecided)


def highest_rate(needs: Needs, winner: Found) -> float | None:
    """The highest rate at which the winner's machines were seen to meet the targets; None for functions."""
    if winner.layout.style == "functions":
        return None
    layout, rate = winner.layout, needs.model.application.rate

    def search(rate: float) -> Search:
        made = Search(_at(needs, rate), layout.style, winner.sized.parameters)
        made.planner.learn_effects(layout, needs.losses.of(layout))
        return made

    high = _boundary(rate, lambda rate: not any(search(rate).planner.assess(layout)[0]), 1.01)[0]
    if high > rate and not search(high).is_fast_enough(layout):
        high = _bisect(rate, high, lambda rate: search(rate).is_fast_enough(layout), 1.1)[0]
    return max(rate, _rounded_down(high))


def next_change(needs: Needs, winner: Found) -> Alternative | None:
    """By arithmetic alone: the rate from which another architecture wins, a further part is needed, or
    nothing meets the targets."""

    def is_alike(rate: float) -> bool:
        best = _computed(_at(needs, rate))
        same = best is not None and best.architecture == winner.sized.architecture
        return best is not None and same and set(best.features) <= set(winner.sized.features)

    if not is_alike(rate := needs.model.application.rate):  # the simulation has overruled the arithmetic
        return None
    low, high = _boundary(rate, is_alike, 1.05)
    if low == high:
        return None
    return Alternative(rate_per_s=float(f"{high:.2g}"), times=1.0, best=_computed(_at(needs, high)))


def _computed(needs: Needs) -> Sized | None:
    least, best = math.inf, None
    for style, fixed in needs.candidates:
        search = Search(needs, style, fixed)
        if layout := search.planner.propose(least):
            sized = search.sized(layout)
            budgets = [target for target in search.planner.targets if target.path == COST]
            affordable = all(one.met for one in judge(budgets, {"metrics": {"cost": sized.cost}}))
            if affordable and sized.cores <= needs.most_cores:
                least, best = needs.model.cost(layout), sized
    return best


def _at(needs: Needs, rate: float) -> Needs:
    return dataclasses.replace(needs.about(replace(needs.model.application, rate=rate)), rough=True)


def _boundary(rate: float, holds: Callable[[float], bool], precision: float) -> tuple[float, float]:
    """The rates between which something first stops holding; they are equal if it always holds."""
    while rate < RATE.most:
        if not holds(higher := min(2 * rate, RATE.most)):
            return _bisect(rate, higher, holds, precision)
        rate = higher
    return rate, rate


def _bisect(low: float, high: float, holds: Callable[[float], bool], precision: float) -> tuple[float, float]:
    while high > precision * low:
        middle = max(math.sqrt(low * high), high / 2)
        low, high = (middle, high) if holds(middle) else (low, middle)
    return low, high


def _rounded_down(rate: float) -> float:
    unit = 10.0 ** (math.floor(math.log10(rate)) - 1)
    return float(f"{rate // unit * unit:.2g}")
