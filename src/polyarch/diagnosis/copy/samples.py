"""The undisturbed runs of scenarios, which all checks share."""

from collections.abc import Awaitable, Callable, Sequence

from msgspec.structs import replace

from polyarch.diagnosis.copy.health import Health
from polyarch.diagnosis.copy.journey import Request
from polyarch.diagnosis.copy.scenario import Scenario
from polyarch.diagnosis.oracle.checkers.pages import PageDifference, page_differences
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.requests import Usual, random_cells

type Excuse = Callable[[str], Awaitable[None]]
"""Keeps a later experiment from being blamed for an invariant that is broken now, if this has happened."""


class Samples:
    """The samples of each scenario."""

    def __init__(self, health: Health, excuse: Excuse) -> None:
        self.health = health
        self.excuse = excuse
        self._samples: dict[Scenario, list[Observation]] = {}
        self._with_pages: dict[Scenario, list[tuple[tuple[Request, ...], Observation]]] = {}

    def of(self, scenario: Scenario) -> list[Observation]:
        """The samples so far.  A request on its own has its controls."""
        if scenario.is_a_control:
            return scenario.first.samples
        return self._samples.setdefault(scenario.going_on(()), [])

    async def usual(self, scenario: Scenario, wanted: int = 2) -> Usual | None:
        """What its requests do one after the other.  None if that cannot be observed."""
        if scenario.is_a_control:
            return scenario.first.usual
        samples = self.of(scenario)
        while len(samples) < wanted and all(seen.is_valid for seen in samples):
            samples.append(await self.take(scenario))
        if not all(seen.is_valid for seen in samples):
            return None
        random = random_cells([request.usual for request in scenario.requests]) if len(samples) == 1 else ()
        return Usual(self.health.observer.context, [*samples], random)

    async def take(self, scenario: Scenario, *, is_confirmation: bool = False) -> Observation:
        """A new undisturbed run."""
        trace = await self.health.run(scenario, is_confirmation=is_confirmation)
        await self.excuse(f"{' and '.join(request.name for request in scenario.requests)} are sent in a row")
        return trace.seen

    async def page_differences(
        self, references: Sequence[Scenario], later: Sequence[Request], seen: Observation
    ) -> list[PageDifference] | None:
        """How the later pages differ from those after the nearest of the references; None if that is unknown.
        A new sample then tells what varies by chance or with the clock.  It ends at the last difference."""
        differing = dict.fromkeys(references, tuple(later))
        differences: list[list[PageDifference]] = []
        for is_renewed in False, True:
            differences = []
            for reference, steps in differing.items():
                samples = await self._going_on(reference, steps, is_renewed=is_renewed)
                if not (found := page_differences(samples, _as_far_as(seen, steps))):
                    return found
                differences.append(found)
                last = next(at for at, page in enumerate(seen.pages) if page is found[-1].page)
                differing[reference] = steps[: last + 1]
        return min(differences, key=len, default=None)

    async def _going_on(
        self, scenario: Scenario, steps: tuple[Request, ...], *, is_renewed: bool
    ) -> list[Observation]:
        """The samples with these later steps.  One that has gone further serves too."""
        known = self._with_pages.setdefault(scenario.going_on(()), [])
        samples = [seen for taken, seen in known if taken[: len(steps)] == steps]
        if is_renewed or not samples:
            samples.append(await self.take(scenario.going_on(steps)))
            known.append((steps, samples[-1]))
        return [_as_far_as(seen, steps) for seen in samples]


def _as_far_as(seen: Observation, steps: Sequence[Request]) -> Observation:
    return replace(seen, pages=seen.pages[: len(steps)])
