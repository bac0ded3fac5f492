"""How far a choice holds, by arithmetic alone: at other rates, times and targets, and on other machines."""

from __future__ import annotations

import dataclasses
import functools
import itertools
import math
from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from polyarch.choosing.applications.description import SIZES, Application, Machine
from polyarch.choosing.applications.layout import Layout, slug
from polyarch.choosing.applications.model.assessment import Assessment
from polyarch.choosing.applications.model.model import Model
from polyarch.choosing.applications.model.planner import EFFORT, Planner
from polyarch.choosing.applications.model.simplicity import price_for_shards, simplest
from polyarch.choosing.applications.quantities import RATE
from polyarch.choosing.applications.targets import COST, is_availability, is_latency, target_of
from polyarch.choosing.search import reasons
from polyarch.choosing.search.figures import sized_of
from polyarch.choosing.search.growth import future_of, is_alike, shortage_of
from polyarch.choosing.search.search import Found, Needs, Search
from polyarch.experiment.results.choice import ONE_REGION, ONE_ZONE, Alternative, PricePoint, Sized

ROOM, _TIGHT = 1.5, 1.2
"""If the winner cannot take the second factor of its rate, a layout for the first is priced."""
_AtRate = Callable[[float], Sized | None]
"""The cheapest layout at a rate."""


def _planned(needs: Needs) -> tuple[Planner, Layout] | None:
    """The cheapest layout.  It has shards only if they save much, or if the load or budget needs them."""
    unsharded = tuple((style, {"shards": 1, **fixed}) for style, fixed in needs.candidates)
    whole = _least_costly(dataclasses.replace(needs, candidates=unsharded))
    if whole is None:
        return _least_costly(needs)
    most = budget(needs) or math.inf
    if needs.model.cost(whole[1]) < most:
        most = price_for_shards(needs.model.bill(whole[1])._asdict())
    return _least_costly(needs, most) or whole


def _least_costly(needs: Needs, below: float = math.inf) -> tuple[Planner, Layout] | None:
    least, best = below, None
    for style, fixed in needs.candidates:
        if style in ("one_server", "tiers") and (needs.survive or needs.model.application.zones > 1):
            continue
        planner = Planner(needs.model, style, fixed, survive=needs.survive, effort=EFFORT // 8)
        if (layout := planner.propose(least)) and planner.model.total_cores(layout) <= needs.most_cores:
            least, best = planner.model.cost(layout), (planner, layout)
    return best


def favourite(needs: Needs) -> str:
    """The architecture that is expected to win; empty if none is, or if nothing is simulated."""
    planned = None if needs.is_large or len(needs.candidates) == 1 else _planned(needs)
    return planned[1].style if planned else ""


def _cheapest(needs: Needs) -> Sized | None:
    planned = _planned(needs)
    return sized_of(Assessment(planned[0].sizes, simplest(*planned, needs.most_cores))) if planned else None


def _alternative(needs: Needs, best: Sized | None, rate: float, times: float = 1.0) -> Alternative:
    if best and (best.cost or 0.0) >= (budget(needs) or math.inf):
        return Alternative(rate_per_s=rate, times=times, best=None, over_budget=best.cost)
    return Alternative(rate_per_s=rate, times=times, best=best)


def _explained(other: Alternative, needs: Needs, winner: Found) -> Alternative:
    """If nothing was found for this question, with the limit of the winner's architecture."""
    if other.best or other.over_budget:
        return other
    style = winner.layout.style
    search = Search(
        dataclasses.replace(needs, at_once=True), style, dict(needs.candidates)[style], EFFORT // 8
    )
    return replace(other, limit=search.result().sized.limit)


def _with(needs: Needs, **fields: Any) -> Needs:
    return needs.about(replace(needs.model.application, **fields))


def _point(at: float, best: Sized | None) -> PricePoint:
    if best is None:
        return PricePoint(at=at)
    return PricePoint(at=at, cost=best.cost, architecture=best.architecture, features=best.features)


def budget(needs: Needs) -> float | None:
    """The target for the cost."""
    targets = (target_of(text, needs.model.application) for text in needs.model.application.expect)
    return min((target.value for target in targets if target.path == COST), default=None)


def with_times(needs: Needs, winner: Found) -> tuple[Alternative, ...]:
    """The winners if every step takes half as long, and twice as long."""
    application = needs.model.application
    questions = {times: needs.about(application.slowed(times)) for times in (0.5, 2.0)}
    return tuple(
        _explained(_alternative(needs, _cheapest(then), application.rate, times), then, winner)
        for times, then in questions.items()
    )


def headroom(needs: Needs, winner: Found) -> dict[str, Any]:
    """The fields of ``Outlook`` about the highest rate at which the winner's machines meet the targets.
    There are none for functions, or behind edge servers, whose hit ratio would rise without bound."""
    rate = needs.model.application.rate
    if winner.layout.style == "functions" or winner.layout.edge:
        return {}
    shortage = functools.cache(lambda other: shortage_of(_with(needs, rate=other), winner))
    low, high = _boundary(rate, lambda other: shortage(other) is None, 1.01)
    if low == high:
        return {}
    found = {"highest_rate_per_s": max(rate, _rounded_down(low)), "shortage": shortage(high)}
    if low < _TIGHT * rate and (more := float(f"{ROOM * rate:.2g}")) <= RATE.most:
        return found | {"with_room": _alternative(needs, _cheapest(_with(needs, rate=more)), more)}
    return found


def most_on_one_server(application: Application, cores: int) -> float:
    """The highest rate at which one such server meets the targets for latency; 0 if there is none."""
    expect = tuple(text for text in application.expect if is_latency(target_of(text, application)))
    machine = application.machine.with_sizes(cores)
    model = Model(replace(application, expect=expect, machine=machine, zones=1))

    def is_enough(rate: float) -> bool:
        return Planner(model.changed(rate=rate), "one_server", {}, effort=EFFORT // 8).propose() is not None

    least = min(1.0, application.rate / 100)
    return _rounded_down(_boundary(least, is_enough, 1.01)[0]) if is_enough(least) else 0.0


def growth(needs: Needs, winner: Found) -> dict[str, Any]:
    """The fields of ``Outlook`` about other rates.  They are one study, because they share many plans."""
    cheapest = functools.cache(lambda rate: _cheapest(_with(needs, rate=rate)))
    return {"by_rate": by_rate(needs, winner, cheapest), "change": next_change(needs, winner, cheapest)}


def next_change(needs: Needs, winner: Found, cheapest: _AtRate) -> Alternative | None:
    """The rate from which another architecture wins, a further part is needed, or nothing is enough."""

    def stays(rate: float) -> bool:
        return is_alike(_alternative(needs, cheapest(rate), rate).best, winner.sized)

    if not stays(rate := needs.model.application.rate):  # the simulation has overruled the arithmetic
        return None
    charted = (float(f"{rate * 10 ** (n / 4):.2g}") for n in range(1, 9))  # so that ``by_rate`` agrees
    for low, high in itertools.pairwise([rate, *charted]):
        if high <= RATE.most and not stays(high):
            _, first = _bisect(low, high, stays, 1.05)
            change = _alternative(needs, cheapest(first), float(f"{first:.2g}"))
            return _explained(change, _with(needs, rate=first), winner)
    return None


def by_rate(needs: Needs, winner: Found, cheapest: _AtRate) -> tuple[PricePoint, ...]:
    """The cost at other rates, with further points where the architecture changes."""
    rate = needs.model.application.rate

    def at(other: float) -> PricePoint:
        other = float(f"{other:.2g}")
        return _point(other, cheapest(other))

    points = [at(rate * 10 ** (n / 4)) if n else _point(rate, winner.sized) for n in range(-4, 9)]
    for _ in range(2):
        changes = [(a, b) for a, b in itertools.pairwise(points) if a.architecture != b.architecture]
        points = sorted(points + [at(math.sqrt(a.at * b.at)) for a, b in changes], key=lambda point: point.at)
    for index, (last, point) in enumerate(itertools.pairwise(points), 1):
        if last.architecture and not point.architecture:
            model, fixed = needs.model.changed(rate=point.at), dict(needs.candidates)[last.architecture]
            planner = Planner(model, last.architecture, fixed, survive=needs.survive, effort=EFFORT // 8)
            closest = Assessment(planner.sizes, planner.propose() or planner.closest())
            points[index] = replace(point, limit=reasons.overload(closest))
    return tuple(points)


def by_availability(needs: Needs, winner: Found) -> tuple[PricePoint, ...]:
    """The cost of each number of nines, in place of the description's own targets for availability."""
    application = needs.model.application
    targets = [target_of(text, application) for text in application.expect]
    others = [target.text for target in targets if not is_availability(target)]
    own = max((round(target.value, 12) for target in targets if is_availability(target)), default=None)
    points = [] if own is None else [_point(own, winner.sized)]
    for share in 0.99, 0.999, 0.9999, 0.99999:
        if share == own:
            continue
        if share > ONE_REGION:
            points.append(PricePoint(at=share, limit="needs failover between regions"))
            continue
        is_beyond = share > max(ONE_ZONE, own or 0.0) and application.zones == 1
        zones = 3 if is_beyond else application.zones
        best = _cheapest(_with(needs, zones=zones, expect=(*others, f"availability>{share}")))
        points.append(replace(_point(share, best), zones=zones if is_beyond else None))
    return tuple(sorted(points, key=lambda point: point.at))


def functions_until(needs: Needs, winner: Found) -> float | None:
    """The average at which functions stop being cheaper.  The peak stays, unless the average passes it."""
    peak, plans = needs.model.application.rate, []
    for rented in False, True:
        some = tuple(one for one in needs.candidates if (one[0] != "functions") == rented)
        if (planned := _planned(dataclasses.replace(needs, candidates=some))) is None:
            return None
        plans.append([planned[1]])
        if needs.model.application.responses:  # whether edge servers pay off depends on the average too
            some = tuple((style, {"edge": int(not planned[1].edge), **fixed}) for style, fixed in some)
            if other := _planned(dataclasses.replace(needs, candidates=some)):
                plans[-1].append(other[1])

    def are_cheaper(average: float) -> bool:
        if average > peak:
            planned = _planned(_with(needs, rate=average, load_factor=1.0))
            return planned is not None and planned[1].style == "functions"
        model = needs.model.changed(load_factor=average / peak)
        functions, machines = (min(map(model.cost, layouts)) for layouts in plans)
        return functions < machines

    if not are_cheaper(least := min(peak, RATE.least)):
        return None
    low, high = _boundary(least, are_cheaper, 1.01)
    return float(f"{low:.2g}") if low < high else None


def larger_machines(needs: Needs, winner: Found) -> Sized | None:
    """If the description has only one size: a cheaper layout with larger machines."""
    machine = needs.model.application.machine
    if machine.other_cores:
        return None
    best = _cheapest(_with(needs, machine=_with_larger(needs)))
    is_larger = best and any(role.cores > machine.cores for role in best.roles.values())
    return best if best and is_larger and (best.cost or 0.0) < (winner.sized.cost or 0.0) else None


def without_shards(needs: Needs, winner: Found) -> Sized | None:
    """If the winner has shards: the cheapest layout that spares that work, also on larger machines."""
    if winner.layout.shards == 1:
        return None
    whole = tuple((style, {**fixed, "shards": 1}) for style, fixed in needs.candidates)
    return _cheapest(dataclasses.replace(_with(needs, machine=_with_larger(needs)), candidates=whole))


def with_edge(needs: Needs, winner: Found) -> Sized | None:
    """The cheapest layout behind edge servers, if the winner has none although they would answer most
    requests, or has distant users.  Their price decides that, and it varies widely between providers."""
    hits = needs.model.edge_hits
    answered = sum(kind.share * hits.get(kind.name, 0.0) for kind in needs.model.application.requests)
    if winner.layout.edge or answered <= (0.0 if winner.sized.distant else 0.5):
        return None
    some = tuple((style, {**fixed, "edge": 1}) for style, fixed in needs.candidates if "edge" not in fixed)
    best = _cheapest(dataclasses.replace(needs, candidates=some))
    return best if best and (best.cost or 0.0) > (winner.sized.cost or 0.0) else None


def with_regions(needs: Needs, winner: Found) -> Sized | None:
    """The cheapest layout with servers in the regions of the distant users, if that brings any closer."""
    if not winner.sized.distant:
        return None
    regions = "+".join(map(slug, dict.fromkeys([*winner.layout.regions, *winner.sized.distant])))
    given = dict(needs.candidates)
    style = winner.layout.style if winner.layout.style in ("services", "functions") else "replicated"
    some = ((style, {**given.get(style, {}), "regions": regions}),)
    best = _cheapest(dataclasses.replace(needs, candidates=some))
    return best if best and best.regions != winner.sized.regions else None


def other_sizes(needs: Needs, winner: Found) -> tuple[Sized, ...]:
    """The winner with many small servers, and with a few large ones."""
    layout, offered = winner.layout, needs.model.application.machine.sizes
    fixed = dict(needs.candidates)[layout.style]
    if layout.style != "replicated" or fixed.keys() & {"servers", "sizes", "role_cores"}:
        return ()
    servers = winner.sized.roles["server"]
    large = max((n for n in offered if n <= servers.machines * servers.cores / 2), default=servers.cores)
    found = []
    for cores in sorted({offered[0], max(large, servers.cores)} - {servers.cores}):
        some = ((layout.style, {**fixed, "edge": int(layout.edge), "role_cores": f"server={cores}"}),)
        found.append(_cheapest(dataclasses.replace(needs, candidates=some)))
    return tuple(filter(None, found))


def _with_larger(needs: Needs) -> Machine:
    machine = needs.model.application.machine
    return replace(machine, other_cores=machine.other_cores or tuple(n for n in SIZES if n > machine.cores))


STUDIES: dict[str, Callable[[Needs, Found], Any]] = {
    "growth": growth,
    "by_availability": by_availability,
    "times": with_times,
    "future": functools.partial(future_of, cheapest=_cheapest),
    "headroom": headroom,
    "other_sizes": other_sizes,
    "with_regions": with_regions,
    "functions_until_per_s": functions_until,
    "larger_machines": larger_machines,
    "without_shards": without_shards,
    "with_edge": with_edge,
}
"""By field of ``Outlook``, the longest first.  ``growth`` and ``headroom`` have several fields."""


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
