"""Searches all architectures of a described application, and ranks them by cost."""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Callable
from functools import partial
from typing import Any

from msgspec.structs import replace

from polyarch.choosing.applications.description import LONG, YEAR, usual_time
from polyarch.choosing.applications.model.model import MARGIN
from polyarch.choosing.applications.model.planner import EFFORT
from polyarch.choosing.applications.model.scaling import REACTION, day_of
from polyarch.choosing.applications.model.simplicity import margin_of, price_for_shards
from polyarch.choosing.applications.spelling import mistyped_data
from polyarch.choosing.applications.targets import is_availability, target_of
from polyarch.choosing.search import outlook
from polyarch.choosing.search.days import Scaled
from polyarch.choosing.search.search import Found, Needs, Search, survivor, with_kills
from polyarch.experiment.results.choice import Choice, Outlook, Sized
from polyarch.experiment.results.environment import environment
from polyarch.experiment.workers.pool import spread_out


def search_all(
    needs: Needs, tell: Callable[[str, float, float], None], *, alternatives: bool = True
) -> tuple[Choice, list[Found]]:
    """The choice, and what was found for each of its rows.  After Ctrl-C it has what is known so far."""
    found: dict[int, Found] = {}
    interrupted, count = False, len(needs.candidates)
    tell("searching architectures", 0, count)
    needs = dataclasses.replace(needs, favourite=outlook.favourite(needs))
    try:
        for at, one in spread_out(lambda candidate: Search(needs, *candidate).result(), needs.candidates):
            found[at] = one
            tell("searching architectures", len(found), count)
    except KeyboardInterrupt:
        if not found:
            raise
        interrupted = True
    rows = _ranked([found[at] for at in sorted(found)])
    choice = replace(_record(needs, rows), interrupted=interrupted)
    try:
        if not interrupted:
            rows[0] = _with_its_day(needs, with_kills(needs, rows[0]))
            if (day := rows[0].sized.day) and (day.failed or day.missed):
                return _without_autoscaling(needs, tell, alternatives=alternatives)
            choice = _record(needs, rows)
        if needs.is_late and (not choice.best or choice.best.computed):
            choice = replace(choice, unmeasured=("the simulation that confirms the formulas",))
        if choice.best and alternatives and not interrupted:
            choice = _with_alternatives(choice, needs, rows[0], tell)
    except KeyboardInterrupt:
        choice = replace(choice, interrupted=True)
    return choice, rows


def _with_its_day(needs: Needs, winner: Found) -> Found:
    if winner.sized.limit or not winner.sized.follows_the_load:
        return winner
    scaled = Scaled(needs.model.changed(survive=needs.survive), winner.layout, needs.conditions)
    simulates = scaled.can_be_simulated and not needs.is_large
    day, spike = scaled.day() if simulates else None, scaled.spike(simulates=simulates)
    return winner._replace(sized=replace(winner.sized, day=day, spike=spike))


def _without_autoscaling(
    needs: Needs, tell: Callable[[str, float, float], None], *, alternatives: bool
) -> tuple[Choice, list[Found]]:
    application = needs.model.application
    fixed = replace(application, machine=replace(application.machine, autoscale=0))
    choice, rows = search_all(needs.about(fixed), tell, alternatives=alternatives)
    remark = (
        "All servers are paid for all month, because an autoscaler missed the targets in a simulated day."
    )
    return replace(choice, remarks=(*choice.remarks, remark)), rows


def estimate(needs: Needs) -> Choice:
    """A quick choice from the formulas alone.  It leaves out the architectures that cannot win."""
    needs, least = dataclasses.replace(needs, at_once=True), math.inf
    rows, searches = [], []
    for style, fixed in needs.candidates:
        if style == "services" and "replicated" in dict(needs.candidates):
            continue  # it adds calls to the same work, and has by far the most layouts
        searches.append(search := Search(needs, style, fixed, EFFORT // 8))
        if found := search.cheapest(least):
            rows.append(found)
            if found.layout.shards == 1:
                least = min(least, _ceiling(found.sized))
    winner, *others = _ranked(rows or [search.result() for search in searches])
    return _record(needs, [_with_its_day(needs, winner), *others])


def _ceiling(sized: Sized) -> float:
    """The price up to which a simpler layout beats this one."""
    return (sized.cost or 0.0) + margin_of(sized.cost_parts)


def _ranked(rows: list[Found]) -> list[Found]:
    """The cheapest first, unless its shards or its services save too little."""
    rows = sorted(rows, key=_rank)
    if not (enough := [one for one in rows if not one.sized.limit]):
        return rows
    cheapest = min((one.sized.cheaper or one.sized for one in enough), key=lambda one: one.cost or 0.0)
    whole = [row for row in enough if row.layout.shards == 1]
    avoids_shards = whole and price_for_shards(whole[0].sized.cost_parts) <= (cheapest.cost or 0.0)
    preferred = whole if avoids_shards else enough
    ceiling = _ceiling(preferred[0].sized)
    near = [row for row in preferred if (row.sized.cost or 0.0) <= ceiling]
    winner = min(near, key=lambda row: row.layout.style == "services")
    rows.remove(winner)
    if (cheapest.cost or 0.0) < (winner.sized.cost or 0.0):
        winner = winner._replace(sized=replace(winner.sized, cheaper=cheapest))
    return [winner, *rows]


def _record(needs: Needs, rows: list[Found]) -> Choice:
    enough, application = [one.sized for one in rows if not one.sized.limit], needs.model.application
    targets = [target_of(text, application) for text in application.expect]
    sizes = {
        "storage": [data.size for data in (application.data | application.objects).values()],
        "traffic": [kind.size for kind in application.requests],
    }
    kinds, monthly = application.requests, application.rate * application.load_factor * YEAR / 12
    puts = sum(kind.share * times for kind in kinds for step, times in kind.runs if step.action == "put")
    may_scale = application.load_factor < 1 and application.machine.autoscale
    return Choice(
        job=application.name,
        rate_per_s=application.rate,
        targets=application.expect,
        survive="any" if needs.survive else "none",
        seed=needs.conditions.seed,
        most_cores=0 if math.isinf(needs.most_cores) else int(needs.most_cores),
        best=enough[0] if enough else None,
        runners_up=tuple(enough[1:]),
        others=tuple(one.sized for one in rows if one.sized.limit),
        environment=environment(),
        zones=application.zones,
        average_per_s=application.rate * application.load_factor,
        availability_target=max((one.value for one in targets if is_availability(one)), default=None),
        edge_hits={name: round(share, 4) for name, share in needs.model.edge_hits.items()},
        unpriced=tuple(name for name, known in sizes.items() if None in known),
        defaults=application.defaults,
        currency=application.currency,
        margin=MARGIN,
        estimated=needs.at_once,
        proposed_objects=tuple(name for name, data in application.objects.items() if not data.store),
        largest_payload=max(max(kind.size or 0.0, kind.upload) for kind in kinds),
        sent_per_month=monthly * sum(kind.share * kind.sent for kind in kinds),
        pushed_per_s=application.rate * sum(kind.share * (kind.sent - (kind.size or 0.0)) for kind in kinds),
        uploaded_per_month=monthly * sum(k.share * k.upload for k in kinds if k.does("write", "put")),
        object_write_fees=monthly * puts / 1e6 * application.prices.object_writes,
        remarks=tuple(mistyped_data(application)),
        slow_answers={kind.name: seconds for kind in kinds if (seconds := usual_time(kind.steps)) >= LONG},
        long_jobs={kind.name: seconds for kind in kinds if (seconds := usual_time(kind.later)) >= LONG},
        peak_s=application.peak,
        ramp_s=day_of(application, application.load_factor).ramp if may_scale else None,
        boot_s=application.machine.boot + REACTION if may_scale else None,
        user_shares={users: round(share, 4) for users, share in application.users.items() if users},
        has_transactions=any(kind.does("transaction") for kind in kinds),
    )


def _rank(found: Found) -> tuple[Any, ...]:
    """Among equals the simpler architecture stays first."""
    return found.shortfall if found.sized.limit else (), found.sized.cost


def _with_alternatives(
    choice: Choice, needs: Needs, winner: Found, tell: Callable[[str, float, float], None]
) -> Choice:
    """The choice with its survivor and its outlook."""
    if winner.layout.style != "services" and "replicated" in dict(needs.candidates):
        # Services add calls and spare machines to the same work, and have by far the most layouts.
        others = tuple(one for one in needs.candidates if one[0] != "services")
        needs = dataclasses.replace(needs, candidates=others)
    studies: dict[str, Callable[[], Any]] = {}
    if not needs.survive and choice.zones == 1:
        studies["survivor"] = partial(survivor, needs)
    if not needs.is_large:
        studies |= {field: partial(study, needs, winner) for field, study in outlook.STUDIES.items()}
    results = {}
    for at, result in spread_out(lambda study: study(), list(studies.values())) if studies else ():
        results[list(studies)[at]] = result
        tell("trying other rates and targets", len(results), len(studies))
    results |= results.pop("growth", {}) | results.pop("headroom", {})
    choice = replace(choice, survivor=results.pop("survivor", winner.sized))
    return replace(choice, outlook=Outlook(**results, budget=outlook.budget(needs))) if results else choice
