"""When a winner runs out: as its load rises, or as the years of the description's ``growth`` pass."""

import functools
import math
from collections.abc import Callable

from msgspec.structs import replace

from polyarch.choosing.applications.description import YEAR, Application, Data
from polyarch.choosing.applications.model.assessment import Assessment
from polyarch.choosing.applications.model.planner import Planner
from polyarch.choosing.applications.model.sizes import least_that
from polyarch.choosing.applications.quantities import RATE
from polyarch.choosing.search.search import Found, Needs
from polyarch.experiment.results.choice import Future, Shortage, Sized

MONTHS = 60
"""How far ahead the growth is followed."""
_MOST = 1e6
"""No growth is followed beyond this factor."""


def grown(application: Application, months: float) -> Application:
    """The application after some months.  The number of keys grows with the size of the data."""
    growth, seconds = application.growth, months * YEAR / 12
    known = sum(data.size or 0.0 for data in (application.data | application.objects).values())
    more_data = _factor(growth.data, seconds) + (growth.added * seconds / known if known else 0.0)

    def larger(data: Data) -> Data:
        return replace(data, keys=round(data.keys * more_data), size=data.size and data.size * more_data)

    more_load, connections = _factor(growth.load, seconds), application.connections
    return replace(
        application,
        rate=min(RATE.most, application.rate * more_load),
        connections=replace(connections, open=round(connections.open * more_load)),
        data={name: larger(data) for name, data in application.data.items()},
        objects={name: larger(data) for name, data in application.objects.items()},
    )


def _factor(per_second: float, seconds: float) -> float:
    return math.exp(min(math.log(_MOST), per_second * seconds))


def shortage_of(needs: Needs, winner: Found) -> Shortage | None:
    """What the winner's machines lack for this question; None if they meet its targets."""
    layout = winner.layout
    planner = Planner(needs.model, layout.style, winner.sized.parameters, survive=needs.survive)
    if not any(planner.shortfall(layout)):
        return None
    assessment = Assessment(planner.sizes, layout)
    queues = [(q.busy, r) for state in assessment.queues.values() for r, q in state.items() if layout[r.tier]]
    if not queues:
        return Shortage(role="function", resource="")
    resource = assessment.overloads[0].resource if assessment.overloads else max(queues)[1]
    return Shortage(role=resource.tier.name, resource=f"{resource.name} {resource.kind}".strip())


def future_of(needs: Needs, winner: Found, cheapest: Callable[[Needs], Sized | None]) -> Future | None:
    """None if the description states no growth."""
    application = needs.model.application
    if not application.growth.is_stated:
        return None

    @functools.cache
    def then(months: int) -> Needs:
        return needs.about(grown(application, months))

    shortage = functools.cache(lambda months: shortage_of(then(months), winner))
    best = functools.cache(lambda months: cheapest(then(months)))
    runs_out = least_that(lambda months: shortage(months) is not None, 1, MONTHS)
    if runs_out is None:
        return Future(horizon=MONTHS)
    changes = least_that(lambda months: not is_alike(best(months), winner.sized), runs_out, MONTHS)
    return Future(
        horizon=MONTHS,
        runs_out=runs_out,
        shortage=shortage(runs_out),
        changes=changes,
        successor=best(changes or MONTHS),
    )


def is_alike(other: Sized | None, winner: Sized) -> bool:
    """Whether a layout is the winner's architecture, without any further part."""
    if other is None:
        return False
    return other.architecture == winner.architecture and set(other.features) <= set(winner.features)
