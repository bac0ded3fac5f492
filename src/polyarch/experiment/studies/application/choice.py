"""Searches all architectures of a described application, and ranks them by cost."""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import partial
from typing import Any

from msgspec.structs import replace

from polyarch.experiment.results.choice import Choice, Outlook
from polyarch.experiment.results.run import environment
from polyarch.experiment.studies.application import outlook
from polyarch.experiment.studies.application.search import Found, Needs, Search
from polyarch.experiment.workers.pool import spread_out


def search_all(needs: Needs, tell: Callable[[str, float, float], None]) -> tuple[Choice, list[Found]]:
    """The choice, and what was found for each of its rows.  After Ctrl-C it has what is known so far."""
    found: dict[int, Found] = {}
    interrupted, count = False, len(needs.candidates)
    tell("searching architectures", 0, count)
    try:
        for at, one in spread_out(lambda candidate: Search(needs, *candidate).result(), needs.candidates):
            found[at] = one
            tell("searching architectures", len(found), count)
    except KeyboardInterrupt:
        if not found:
            raise
        interrupted = True
    rows = sorted((found[at] for at in sorted(found)), key=_rank)
    enough, application = [one.sized for one in rows if not one.sized.limit], needs.model.application
    choice = Choice(
        job=application.name,
        rate_per_s=application.rate,
        targets=application.expect,
        survive="any" if needs.survive else "none",
        seed=needs.conditions.seed,
        most_cores=0 if math.isinf(needs.most_cores) else int(needs.most_cores),
        best=enough[0] if enough else None,
        runners_up=tuple(enough[1:]),
        others=tuple(one.sized for one in rows if one.sized.limit),
        interrupted=interrupted,
        environment=environment(),
    )
    try:
        if enough and not interrupted:
            choice = replace(choice, outlook=_outlook(needs, rows[0], tell))
    except KeyboardInterrupt:
        choice = replace(choice, interrupted=True)
    return choice, rows


def _rank(found: Found) -> tuple[Any, ...]:
    """Among equals the simpler architecture stays first."""
    return found.shortfall if found.sized.limit else (), found.sized.cost


def _outlook(needs: Needs, winner: Found, tell: Callable[[str, float, float], None]) -> Outlook:
    studies: list[Callable[[], Any]] = [
        partial(outlook.highest_rate, needs, winner),
        partial(outlook.with_times, needs, 2.0),
        partial(outlook.with_times, needs, 0.5),
        partial(outlook.next_change, needs, winner),
    ]
    results = {}
    for at, result in spread_out(lambda study: study(), studies):
        results[at] = result
        tell("trying other rates and times", len(results), len(studies))
    return Outlook(highest_rate_per_s=results[0], times=(results[2], results[1]), change=results[3])
