"""Chooses the requests of a journey with which an experiment goes on."""

from __future__ import annotations

from polyarch.diagnosis.copy.journey import Request, Shown
from polyarch.diagnosis.copy.scenario import Scenario

_PAGES = 4
"""Enough for the form, the page to which it leads, and the lists beside them."""
_STEPS = 100
"""Requests that lie further ahead belong to other tests of a suite."""


def nearby_pages(request: Request) -> list[Shown]:
    """Those that the journey has read just before or after a request, the latest first."""
    if not isinstance(request, Shown):
        return []
    journey = request.journey.shown
    next_write = next((step.at for step in journey[request.at + 1 :] if not step.is_read), len(journey))
    pages = {step.name: step for step in journey[:next_write] if step.is_a_page and not _is_an_asset(step)}
    return sorted(pages.values(), key=lambda page: -page.at)[:_PAGES]


def rest_of_the_journey(scenario: Scenario) -> list[Shown]:
    """The nearby pages, and then all that follows the scenario's state and that the scenario has not sent."""
    start = scenario.start
    if not isinstance(start, Shown):
        return []
    sent = {*scenario.before, *scenario.requests}
    later = (step for step in start.journey.shown[start.at :] if step not in sent)
    rest = [step for step in later if step.response.status and not (step.is_unsafe or _is_an_asset(step))][
        :_STEPS
    ]
    return [*(page for page in nearby_pages(start) if page.at < start.at), *rest]


def _is_an_asset(step: Shown) -> bool:
    is_code = any(word in step.response.content_type for word in ("javascript", "css", "font"))
    return step.is_read and is_code and not step.seen.calls
