"""The undisturbed runs, which all kinds of experiment share."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from polyarch.diagnosis.lab.invariants import Invariants
from polyarch.diagnosis.lab.runner.learning import IDLE, Request
from polyarch.diagnosis.lab.runner.perform import VisitRunner
from polyarch.diagnosis.lab.runner.plans import Patience, Plan, Sequel, no_patience, no_sequel
from polyarch.diagnosis.lab.runner.recovery import RECOVERY
from polyarch.diagnosis.oracle.checkers.pages import PageDifference, page_differences
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.facts import Place
from polyarch.diagnosis.oracle.usual.requests import Usual, random_cells

_QUEUED = 1.0
"""Seconds for which a job is awaited in a queue that may rightly keep it."""


class References:
    """The samples of each plan."""

    def __init__(self, runner: VisitRunner, invariants: Invariants) -> None:
        self.runner, self.invariants = runner, invariants
        self._samples: dict[Plan, list[Observation]] = {}
        self._with_pages: dict[Plan, list[tuple[tuple[Request, ...], Observation]]] = {}
        self._undrained: set[Place] = set()
        """The queues for which an undisturbed run has waited in vain."""

    def samples(self, plan: Plan) -> list[Observation]:
        """Those so far.  A request on its own has its controls."""
        return plan.sent[0].request.samples if plan.is_a_control else self._samples.setdefault(plan, [])

    def usual(self, plan: Plan, wanted: int = 2, sequel: Sequel = no_sequel) -> Usual | None:
        """What these requests do one after the other.  None if that cannot be observed."""
        if plan.is_a_control:
            return plan.sent[0].request.usual
        samples = self.samples(plan)
        while len(samples) < wanted and all(seen.is_valid for seen in samples):
            samples.append(self.perform(plan, no_patience, sequel))
        if not all(seen.is_valid for seen in samples):
            return None
        random = random_cells([sent.request.usual for sent in plan.sent]) if len(samples) == 1 else ()
        return Usual(self.runner.visitor.context, [*samples], random)

    def perform(self, plan: Plan, patience: Patience, sequel: Sequel) -> Observation:
        """A new undisturbed run, which lasts until its late work is done."""
        seen = self.runner.perform(
            plan, lambda seen: max(patience(seen), self._late_work(plan, seen)), sequel
        )
        self._undrained |= _backlog(plan, seen)
        self.invariants.excuse(f"{' and '.join(sent.request.name for sent in plan.sent)} are sent in a row")
        return seen

    def _late_work(self, plan: Plan, seen: Observation) -> float:
        """Other runs are judged by this one, so a slow worker must not leave it unfinished."""
        if _backlog(plan, seen) - self._undrained:
            return RECOVERY
        if plan.awaits_a_worker(seen):
            return IDLE
        return _QUEUED if plan.sent[0].request.usual.has_queued(seen) else 0.0

    def page_differences(
        self, plans: Sequence[Plan], later: Sequence[Request], seen: Observation
    ) -> list[PageDifference] | None:
        """How the later pages differ from those after the nearest of these plans.  None if that is unknown.
        A new sample then tells what varies by chance or with the clock.  It ends at the last difference."""
        differing = dict.fromkeys(plans, tuple(later))
        differences: list[list[PageDifference]]
        for is_renewed in False, True:
            differences = []
            for plan, steps in differing.items():
                found = page_differences(
                    self._going_on(plan, steps, is_renewed=is_renewed), _as_far_as(seen, steps)
                )
                if not found:
                    return found
                differences.append(found)
                last = next(at for at, page in enumerate(seen.pages) if page is found[-1].page)
                differing[plan] = steps[: last + 1]
        return min(differences, key=len, default=None)

    def _going_on(self, plan: Plan, steps: tuple[Request, ...], *, is_renewed: bool) -> list[Observation]:
        """The samples.  One that has gone further serves too."""
        known = self._with_pages.setdefault(plan, [])
        samples = [seen for taken, seen in known if taken[: len(steps)] == steps]
        if is_renewed or not samples:
            samples.append(self.perform(plan, no_patience, lambda _: steps))
            known.append((steps, samples[-1]))
        return [_as_far_as(seen, steps) for seen in samples]


def _as_far_as(seen: Observation, steps: Sequence[Request]) -> Observation:
    return replace(seen, pages=seen.pages[: len(steps)])


def _backlog(plan: Plan, seen: Observation) -> set[Place]:
    """The queues that hold something which none of the requests leaves there by itself."""
    unusual, explained = set[Place](), set[Place]()
    for usual in (sent.request.usual for sent in plan.sent):
        queues = usual.backlog(seen)
        unusual |= queues
        explained |= usual.effect.places - queues
    return unusual - explained
