"""Chooses the faults at calls, repeats those that show something, and says what they have covered."""

from __future__ import annotations

import functools
from collections.abc import Awaitable, Callable, Sequence
from typing import NamedTuple, cast

from msgspec.structs import replace

from polyarch.components.call_faults import DELIVERY
from polyarch.components.call_names import OPAQUE, may_write
from polyarch.core import Verdict
from polyarch.core.control import Experimenter
from polyarch.diagnosis.breaking import Breaker
from polyarch.diagnosis.calls.aims import AT_A_CALL, LOST_REPLY, LOST_REQUEST, Aim, parse_call
from polyarch.diagnosis.calls.coverage import coverage, unseen_updates
from polyarch.diagnosis.calls.findings import differences, finding_of, premise
from polyarch.diagnosis.calls.learning import VISITS, Learner, Request
from polyarch.diagnosis.calls.record import WRONG, Calls
from polyarch.diagnosis.calls.striking import Result, Striker
from polyarch.diagnosis.calls.visits import Unreadable, Visitor
from polyarch.diagnosis.costs import service_of
from polyarch.diagnosis.findings import Repeat
from polyarch.diagnosis.invariants import Invariants
from polyarch.diagnosis.record import CONFIRMED, Diagnosis, Finding
from polyarch.diagnosis.series import Experiment, Series
from polyarch.diagnosis.subject import awaited
from polyarch.diagnosis.users import Scripted
from polyarch.own_systems.sandbox.messages import CLIENT
from polyarch.own_systems.workload.job import ONCE
from polyarch.own_systems.workload.visits import label

_ATTEMPTS = 4
"""Visits in which a fault must strike.  A new connection of a pool may speak differently at first."""
_BRIEF, _PATIENT, _REDELIVERY = 1.0, 6.0, 35.0
"""Seconds for which missing work is awaited: at first; when a new finding is repeated; and if a broker whose
queues cannot be read may still hold it."""
_ALIKE = 3
"""Of the calls in a loop, so many are struck, and the last."""


class Choice(NamedTuple):
    """Which faults are wanted.  The fields are those of a diagnosis' ``Scope``."""

    ways: Sequence[str]
    parts: Sequence[str] = ()
    quick: bool = False
    only: Sequence[tuple[str, str]] = ()
    call: str = ""
    repeat: Repeat = lambda part, way: ""
    has_baseline: bool = False


class CallFaults(Series):
    """The faults at the calls of one system."""

    def __init__(self, breaker: Breaker, invariants: Invariants, choice: Choice, *, audited: bool) -> None:
        self.breaker, self.trial, self.invariants, self.choice = breaker, breaker.trial, invariants, choice
        self.visitor = Visitor(breaker, cast("Scripted", breaker.users))
        self.learner = Learner(self.visitor, audited=audited, has_workers=bool(breaker.reach.indirect))
        self.striker, self.limits = Striker(self.visitor), self.visitor.limits
        self.requests: list[Request] = []
        self.left_out: list[Request] = []
        """The requests without any effect that can be seen."""
        self.results: list[Result] = []
        self.undecided: list[str] = []
        self.is_learned = False
        invariants.written &= breaker.reach.services

    def _perform(self, work: Callable[[Experimenter], Awaitable[object]]) -> None:
        async def guarded(x: Experimenter) -> None:
            try:
                await work(x)
            except Unreadable as error:
                self.limits.append(f"{error}.")
            await awaited(self.visitor.rest())

        self.trial.perform(guarded)

    # -- choosing -----------------------------------------------------------------------------------------

    def aims(self) -> list[tuple[Request, Aim]]:
        """Learn the calls.  Returns the wanted faults, in the order in which they are tried."""
        choice = self.choice
        ways = (
            [LOST_REPLY, LOST_REQUEST] if choice.quick else [way for way in AT_A_CALL if way in choice.ways]
        )
        if not ways or all(caller == CLIENT for caller, _ in self.breaker.prover.links):
            return []
        if not isinstance(self.breaker.users, Scripted) or self.trial.question.runtime == "cluster":
            self.limits.append("Faults at single calls work neither with --traffic nor on a cluster.")
            return []
        self.trial.phase("learning the calls of each request")
        self._perform(self._learn)
        every = [(r, Aim(call, way)) for way in ways for r in self.requests for call in r.calls]
        return [(request, aim) for request, aim in every if self._is_wanted(request, aim)]

    def _is_wanted(self, request: Request, aim: Aim) -> bool:
        choice, call, timed = self.choice, aim.call, request.calls[aim.call]
        twins = {
            aim.part,
            *(service_of(one) for one, name in self.visitor.services.items() if name == aim.part),
        }
        if aim.way not in timed.ways or (choice.parts and not twins & {*choice.parts}):
            return False
        if choice.quick and (not may_write(call.name) or (aim.way == LOST_REQUEST and timed.answered)):
            return False
        if choice.call:
            return call == parse_call(choice.call)
        looping = call.occurrence > _ALIKE and replace(call, occurrence=call.occurrence + 1) in request.calls
        in_scope = not choice.only or (aim.part, aim.way) in choice.only
        return in_scope and (not looping or call.name in (*OPAQUE, "EXECUTE"))

    async def _learn(self, x: Experimenter) -> None:
        visitor, learner, self.is_learned = self.visitor, self.learner, True
        usual = self.breaker.usual
        scripts = [one for one in visitor.users.scripts if any(label(s.request) in usual for s in one.steps)]
        if not (scripts := [one for one in scripts if not await learner.only_reads(x, one)]):
            self.invariants.written.clear()
            return
        await awaited(visitor.find_stores())
        if not visitor.readers and not learner.audited and not self.invariants.states:
            self.limits.append(
                "No single call was broken, because no store can be read and no write is read back."
            )
            return
        if not await learner.idle(x):
            self.limits.append("No single call was broken, because the stores never came to rest.")
            return
        for script in scripts:
            if await learner.only_reads(x, script):
                continue
            if (route := await learner.route(x, script)) is None:
                self.limits.append(
                    f"The visit with {label(script.steps[-1].request)} fails when it is repeated."
                )
            for request in (one for one in (route.requests if route else ()) if one.writes and one.calls):
                if not self._is_visible(request):
                    self.left_out.append(request)
                    self.limits.append(
                        f"{request.name} changes no lasting data that can be seen, so it was left out."
                    )
                elif not any(one.calls.keys() == request.calls.keys() for one in self.requests):
                    self.requests.append(request)

    def _is_visible(self, request: Request) -> bool:
        return bool(request.effect.usual or request.is_read_back or self.invariants.states)

    def planned(self) -> list[Experiment]:
        aims = self.aims()
        if self.choice.call and not aims:
            known = ", ".join(repr(str(call)) for request in self.requests for call in request.calls)
            self.undecided.append(
                f"no chosen fault applies to {self.choice.call!r}; the calls are {known or 'unknown'}"
            )
        return [Experiment(aim.part, aim.way, functools.partial(self._run, r, aim)) for r, aim in aims]

    def _run(self, request: Request, aim: Aim) -> None:
        wedged = {one.aims[0].call.caller for one in self.results if one.cure == "restart"}
        if self.choice.quick and aim.call.caller in wedged:  # each further call would cost another long wait
            self.limits.append(
                f"{aim.call.caller} stops working after a failed call, so --quick left out its others."
            )
            return
        earlier = [one for one in self.results if one.request is request and one.aims[0].way == LOST_REPLY]
        result, call = self.examine(request, [aim]), aim.call
        # The request went on after the fault at its previous write, so it has not yet ended between the two.
        went_on = bool(earlier) and earlier[-1].confirmed and request.is_awaited(call)
        # The caller has neither retried nor complained, so it may not notice a lost request either.
        unnoticed = result.confirmed and replace(call, occurrence=call.occurrence + 1) not in result.calls
        if (
            self.choice.quick
            and aim.way == LOST_REPLY
            and (unnoticed or went_on)
            and request.calls[call].asked
        ):
            self.examine(request, [Aim(call, LOST_REQUEST)])

    # -- experiments --------------------------------------------------------------------------------------

    def examine(self, request: Request, aims: Sequence[Aim], number: int = 0) -> Result:
        """Strike, and again if the outcome is wrong.  ``number``: that of the experiment, for invariants."""
        self.trial.phase(f"{AT_A_CALL[aims[0].way].label} at {aims[0].call}")
        result = self._struck(request, aims, _BRIEF)
        known = {one.crashed[0] for one in self.results if one.crashed and one.outcome in WRONG}
        crashes_again = result.crashed and result.crashed[0] in known  # which is a repetition already
        if result.outcome in WRONG and request.route.works and not crashes_again:
            result = self._repeated(result)
        elif result.cure == "none" and not result.change:  # perhaps the visits have used up a stock
            result.outcome, result.note = "unclear", "no later visit worked"
            self.undecided.append(f"{request.name} stopped working, so some of its calls were not broken")
        self.results.append(result)
        self.invariants.look(premise(result, self.choice.repeat), number)
        return result

    def _struck(self, request: Request, aims: Sequence[Aim], patience: float) -> Result:
        for _ in range(1 if aims[1:] else _ATTEMPTS):
            result = Result(request, aims)
            if request.route.works:
                self._perform(functools.partial(self.striker.strike, result=result, patience=patience))
            if result.outcome != "missed":
                break
        return result

    def _repeated(self, first: Result) -> Result:
        request, patience = first.request, _PATIENT
        if len(request.route.changes) == VISITS:  # a figure may have been steady by chance
            self._perform(lambda x: self.learner.visits(x, request.route))
        changes = differences(first)
        if any(
            r.request is request and r.outcome in WRONG and differences(r) == changes for r in self.results
        ):
            patience = _BRIEF
        elif any(
            c.name in (DELIVERY, *OPAQUE) and c.callee not in self.visitor.readers for c in request.calls
        ):
            patience = _REDELIVERY
        for _ in range(2):
            again = self._struck(request, first.aims, patience)
            if again.outcome == first.outcome:
                return again
        if first.outcome in ("twice", "stuck") or again.outcome in WRONG:  # otherwise the work was slow
            again.outcome, again.note = (
                "unclear",
                f"the outcome was {first.outcome} once, but not when repeated",
            )
        return again

    def resume(self) -> None:
        """Wait until visits work, after experiments of another kind."""

        async def wait(x: Experimenter) -> None:
            await awaited(self.visitor.find_stores())
            for route in dict.fromkeys(request.route for request in self.requests):
                route.works = route.works and await self.striker.works(x, route)

        self._perform(wait)

    def review(self) -> None:
        """Withdraw the findings whose missing work has arrived since."""
        doubted = [one for one in self.results if one.outcome in ("lost", "partial")]
        doubted = [one for one in doubted if not one.erased(one.change)]

        async def look(x: Experimenter) -> None:
            data = await self.visitor.snapshot()
            for one in doubted:
                found = one.found == 0 and one.done is not None and await self.visitor.read_back(x, one.done)
                if found or one.has_gone_on(data):
                    one.outcome, one.note = "late", "its work went on much later"

        if doubted and not self.trial.stopped:
            self._perform(look)

    # -- results ------------------------------------------------------------------------------------------

    def findings(self) -> list[Finding]:
        """The first for each place, request and cause.  The record's ``calls`` have all outcomes.  A baseline
        is compared with each call."""
        self.review()
        found: dict[object, Finding] = {}
        for one in (finding_of(r, self.choice.repeat) for r in self.results if r.outcome in WRONG):
            found.setdefault((*one.place, one.request, one.cause, one.call * self.choice.has_baseline), one)
        return list(found.values())

    def covered(self) -> Calls | None:
        """None if no fault at a call was wanted."""
        if not (self.is_learned or self.limits):
            return None
        unknown = ("late",) if self.invariants.states else ("late", "unclear")
        unjudged = [one.request for one in self.results if one.outcome in unknown]
        invisible = (one for one in (*self.left_out, *self.requests) if not self._is_visible(one))
        unjudged += [one for one in invisible if unseen_updates(one, self.visitor.ignored)]
        return coverage(self.visitor, self.requests, self.results, unjudged)

    def recorded(self, found: Diagnosis) -> Diagnosis:
        """A confirmed write that its read-back misses fails the run, as it does after any other fault."""
        missed = {str(one.aims[0].call) for one in self.results if one.outcome == "lost" and one.found == 0}
        verdicts = list(found.run.verdicts)
        if lost := [one for one in found.findings or () if one.kind == "lost" and one.call in missed]:
            verdict = Verdict(
                CONFIRMED,
                False,
                lost[0].evidence,
                promised=not self.choice.has_baseline or any(one.new for one in lost),
            )
            if not any(one.name == CONFIRMED and one.broken for one in verdicts):
                verdicts = [*(one for one in verdicts if one.name != CONFIRMED), verdict]
        if twice := next((one for one in found.findings or () if one.kind == "twice" and one.call), None):
            repeated = Verdict(ONCE, False, twice.evidence, promised=False)
            verdicts = [repeated if one.name == ONCE and one.holds else one for one in verdicts]
        run = replace(found.run, verdicts=tuple(verdicts))
        return replace(found, run=run, calls=self.covered(), undecided=(*found.undecided, *self.undecided))
