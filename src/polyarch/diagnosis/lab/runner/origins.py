"""How the state before an experiment is reached, and how the system gets back to work after it."""

from __future__ import annotations

import abc
from collections.abc import Sequence

from msgspec.structs import replace

from polyarch.core import Done, Operation
from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.diagnosis.lab.runner.learning import Request
from polyarch.diagnosis.lab.runner.plans import Patience, Plan, Sent, Sequel, no_patience, no_sequel
from polyarch.diagnosis.lab.runner.recovery import Recoverer
from polyarch.diagnosis.lab.runner.stage import Stage
from polyarch.diagnosis.lab.runner.visits import Visitor, mark_of
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.aims import RACE
from polyarch.diagnosis.oracle.observation import Observation


class Origin(abc.ABC):
    """Visits and journeys differ only in this."""

    def __init__(self, visitor: Visitor) -> None:
        self.visitor, self.subject = visitor, visitor.subject
        self.stage, self.recoverer = Stage(visitor, self._send), Recoverer(visitor)

    async def observe(
        self, x: Experimenter, plan: Plan, patience: Patience = no_patience, sequel: Sequel = no_sequel
    ) -> Observation:
        """Perform a plan.  Whatever keeps that from happening becomes the observation's ``gap``."""
        unsteady, crashes = len(self.stage.unsteady), len(self.visitor.ended)
        try:
            seen = await self._performed(x, plan, patience, sequel)
            if len(self.stage.unsteady) > unsteady:  # its call is now sought by its number
                seen = await self._performed(x, plan, patience, sequel)
        except Unreadable as error:
            seen = Observation(aims=plan.aims, hit=False, gap=str(error))
        await awaited(self.visitor.rest())
        if plan.was_turned_away(seen) and not seen.gap:
            return replace(seen, gap=f"it was refused ({seen.answers[0].status}), even after a new login")
        ended = self.visitor.ended[crashes:]
        if ended and all(aim.way == RACE for aim in plan.aims):
            return replace(seen, caveat=self._crash_without_a_fault(ended[0], seen))
        return seen

    def _crash_without_a_fault(self, service: str, seen: Observation) -> str:
        """The answers and the rows may be right all the same, as when a worker dies of a surplus job."""
        when = "after the repeat" if seen.is_double_click else "without any fault"
        cause = self.visitor.last_words[service].rstrip(".") or "it printed nothing"
        return f"{service} ended {when} ({cause})"

    async def suspects(self, x: Experimenter, request: Request) -> list[Plan]:
        """The faults of a request that had no control of their own, if one may have wedged the system."""
        return []

    async def is_found_late(self, x: Experimenter, seen: Observation) -> bool:
        """Whether the user's read-back now finds the work that it missed in this observation."""
        return False

    @abc.abstractmethod
    async def _performed(
        self, x: Experimenter, plan: Plan, patience: Patience, sequel: Sequel
    ) -> Observation: ...

    @abc.abstractmethod
    async def _send(self, x: Experimenter, request: Request, operation: Operation) -> Done: ...


class Fresh(Origin):
    """Each experiment is a new visit, with its own value of ``{unique}``.  It shows no pages."""

    def __init__(self, visitor: Visitor) -> None:
        super().__init__(visitor)
        self._read_back_for: dict[tuple[str, ...], Done] = {}
        """By the marks of an observation."""

    async def _send(self, x: Experimenter, request: Request, operation: Operation) -> Done:
        return await self.visitor.send(x, operation)

    async def _performed(
        self, x: Experimenter, plan: Plan, patience: Patience, sequel: Sequel
    ) -> Observation:
        seen = await self._visited(x, plan, patience)
        if plan.was_turned_away(seen):
            await self.recoverer.log_in(x, plan.sent[0].request)
            seen = await self._visited(x, plan, patience)
        return seen

    async def is_found_late(self, x: Experimenter, seen: Observation) -> bool:
        done = self._read_back_for.get(seen.marks)
        return done is not None and bool(await self.visitor.read_back(x, done))

    async def _visited(self, x: Experimenter, plan: Plan, patience: Patience) -> Observation:
        visitor, request, crashes = self.visitor, plan.sent[0].request, len(self.visitor.ended)
        routes = {one.visit: one.request.route for one in (*plan.before, *plan.sent)}
        variants = [one.request.variant for one in plan.sent if one.is_variant and one.request.variant]
        visits = {
            number: visitor.visit(replace(route.script, steps=(*route.script.steps, *variants)), str(number))
            for number, route in sorted(routes.items())
        }

        def steps(sent: Sequence[Sent]) -> list[tuple[Request, Operation]]:
            return [
                (one.request, visits[one.visit][-1 if one.is_variant else one.request.at]) for one in sent
            ]

        if not await self.recoverer.undisturbed(x, steps(plan.before)):
            return Observation(aims=plan.aims, hit=False)
        await awaited(visitor.changes.read())
        visitor.left_down.clear()
        marks = tuple(filter(None, (mark_of(one[0]) for one in visits.values())))
        seen = Observation(aims=plan.aims, marks=marks)
        seen = await self.stage.observe(x, plan, seen, steps(plan.sent), steps(plan.probes), patience)
        if any(answer.accepted for answer in seen.answers):
            for number, route in routes.items():
                last = max(one.request.at for one in (*plan.before, *plan.sent) if one.visit == number)
                await self.recoverer.undisturbed(x, [*zip(route.requests, visits[number])][last + 1 :])
        if plan.aims and plan.aims[0].way != RACE:
            await awaited(visitor.changes.read())
            visitor.changes.later |= {mark: [] for mark in marks}
            seen = await self.recoverer.recovered(x, request, seen, crashes)
            if request.usual.is_read_back and len(plan.sent) == 1:
                seen = await self._read_back(x, seen, patience)
        return seen

    async def _read_back(self, x: Experimenter, seen: Observation, patience: Patience) -> Observation:
        begin, waited = x.now, patience(seen)
        while (done := self.stage.latest) is not None:
            self._read_back_for[seen.marks] = done
            answer = replace(seen.answers[0], found=await self.visitor.read_back(x, done))
            seen = replace(seen, answers=(answer,))
            if answer.found or not answer.accepted or x.now >= begin + patience(seen) - waited:
                break
            await x.sleep(0.25)
        return seen
