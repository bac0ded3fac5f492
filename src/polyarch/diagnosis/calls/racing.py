"""Experiments with two requests: the user's retry after an error, and races."""

from __future__ import annotations

import functools
from collections.abc import Sequence

from msgspec.structs import replace

from polyarch.core.control import Experimenter
from polyarch.diagnosis.calls.aims import HELD, RACE, Call, parse_call
from polyarch.diagnosis.calls.findings import race_finding, race_premise, race_record
from polyarch.diagnosis.calls.pairs import FARTHEST, Pair, pairs_of, points_of, stock_of
from polyarch.diagnosis.calls.record import WRONG, Gap, Race
from polyarch.diagnosis.calls.series import CallFaults
from polyarch.diagnosis.checkers.races import Overlap, judge_race, repeated_work
from polyarch.diagnosis.observation import Observation
from polyarch.diagnosis.record import Diagnosis, Finding
from polyarch.diagnosis.runner.learning import Request
from polyarch.diagnosis.runner.plans import Plan, Sent, plan_of
from polyarch.diagnosis.series import Experiment, Series
from polyarch.diagnosis.stores import counted
from polyarch.diagnosis.usual.requests import Usual

_SAMPLES, _CONFIRMED = 2, 5
"""Undisturbed runs of each order: at first, and before a finding."""
_QUICK_PAIRS = _CONTROLS = 3
_PATIENT, _SOON = 1.0, 6
"""Seconds for which a worker's result is awaited, and the repetitions within which any limit is sought."""


class Races(Series):
    """The retries and races of one system.  They follow its faults at calls."""

    def __init__(self, calls: CallFaults) -> None:
        self.calls, self.choice, self.invariants = calls, calls.choice, calls.invariants
        self.serial: dict[Plan, list[Observation]] = {}
        self.observed: list[tuple[Pair, Observation]] = []
        self.found: list[tuple[Finding, Race]] = []
        self.gaps: list[Gap] = []
        self.repeating: list[str] = []
        """The requests that do their work again whenever they are sent again."""
        self.without_edge: list[str] = []

    def planned(self) -> list[Experiment]:
        front, requests = self.calls.visitor.subject.system.front_service, self.calls.requests
        writes = [one for one in requests if not one.usual.is_read]
        retries = [Experiment(front, "retry", functools.partial(self._retry, one)) for one in writes]
        races = [Experiment(front, RACE, functools.partial(self._race_all, one)) for one in requests]
        return [*retries, *(races if self.choice.races else ())]

    def _usual(self, plan: Plan, samples: int = _SAMPLES) -> Usual | None:
        """What these requests do one after the other.  None if they cannot be sent."""
        request, seen = plan.sent[0].request, self.serial.setdefault(plan, [])
        if plan == plan_of(request):
            return request.usual

        def patience(one: Observation) -> float:
            return _PATIENT * any(map(request.usual.is_queued, request.usual.compare(one).strays))

        if len(seen) < samples:
            while len(seen) < samples and all(one.hit for one in seen):
                seen.append(self.calls.runner.perform(plan, patience))
            self.invariants.excuse(f"{' and '.join(one.request.name for one in plan.sent)} are sent in a row")
        return Usual(self.calls.visitor.context, [*seen]) if all(one.hit for one in seen) else None

    # -- retries ------------------------------------------------------------------------------------------

    def _retry(self, request: Request) -> None:
        """Repeat each fault that left something behind an error, and then send the request again."""
        calls, twice = self.calls, Pair(request, Sent(request))
        failed = [
            one for one in calls.results if one.request is request and one.seen.hit and not one.confirmed
        ]
        left = {
            frozenset(fact.kind for fact in request.usual.facts(one.seen)): one
            for one in reversed(failed)
            if one.outcome not in ("twice", "stuck", "late")
            and (one.aims[0].way != HELD or not one.seen.note)
        }
        left.pop(frozenset(), None)
        if not left or not calls.is_ready(request) or (usual := self._usual(twice.plan(twice.sent))) is None:
            return
        anew = repeated_work(request.usual, usual)
        if anew and all(
            one.kind in anew or one.kind.verb in ("set", "delete") for one in request.usual.effect.patterns
        ):
            self.repeating.append(request.name)
            return
        for one in reversed(left.values()):
            if calls.examine(request, one.aims, retry=anew).outcome in WRONG and one.outcome not in WRONG:
                return

    # -- races --------------------------------------------------------------------------------------------

    def _points(self, pair: Pair) -> list[Call]:
        choice = self.choice
        points = points_of(pair, quick=choice.quick and not choice.call)
        if choice.call:
            return [call for call in points if call == parse_call(choice.call)]
        return [call for call in points if not choice.parts or {call.caller, call.callee} & {*choice.parts}]

    def _race_all(self, request: Request) -> None:
        pairs = [pair for pair in pairs_of(request, self.calls.requests) if self._points(pair)]
        pairs = pairs[:_QUICK_PAIRS] if self.choice.quick else pairs
        for pair in pairs:
            if not self.calls.is_ready(request):
                self._doubt(pair, "its visit no longer works")
                return
            if not self._race(pair) and pair.second == Sent(request) and (repeats := self._edge(pair)):
                self._race(pair._replace(repeats=repeats))

    def _edge(self, pair: Pair) -> int:
        """The repetitions after which exactly one more succeeds; 0 if there are none."""
        request, stock = pair.first, stock_of(pair.first)
        both = self.serial[pair.plan(pair.sent)][0]
        if request.usual.is_read or not both.hit or not all(one.accepted for one in both.answers):
            return 0
        if not repeated_work(request.usual, Usual(self.calls.visitor.context, [both])):
            return 0
        is_own = all(
            one.is_marked or not one.cells for one in request.usual.effect.patterns if one.kind.verb == "fall"
        )
        if (
            is_own and both.marks and (stock or 0) < FARTHEST
        ):  # a stock that all visits share cannot be refilled
            usual = self._usual(plan_of(request, times=(stock or _SOON) + 1), samples=1)
            accepted = [one.accepted for one in usual.samples[0].answers] if usual else []
            if False in accepted[2:] and all(accepted[:2]):
                return accepted.index(False) - 1
        if stock is None:
            self.without_edge.append(request.name)
        else:
            why = f"No edge was reached: {request.name} lowers a number, but was not raced for the last item."
            self.gaps.append(
                Gap(request.name, (RACE,), f"{why} Let its visit create a small stock of its own.")
            )
        return 0

    def orders(self, pair: Pair, samples: int) -> list[Usual]:
        """Both orders, or none if one of them cannot be run."""
        is_symmetric = len({one.request for one in pair.sent}) == 1
        every = [
            self._usual(pair.plan(sent), samples) for sent in (pair.sent, pair.sent[::-1])[: 2 - is_symmetric]
        ]
        return [] if None in every else [one for one in every if one]

    def alone(self, pair: Pair, seen: Observation, samples: int) -> list[Usual]:
        """The request that succeeded, if the other was refused."""
        accepted = [one for one, answer in zip(pair.sent, seen.answers) if answer.accepted]
        usual = self._usual(pair.plan(accepted), samples) if 0 < len(accepted) < len(pair.sent) else None
        return [usual] if usual else []

    def _race(self, pair: Pair) -> bool:
        """Try each point until one shows a race.  Returns whether the search has ended early."""
        self.calls.trial.phase(f"{pair.first.name} in a race with {pair.other}")
        for call in self._points(pair):
            if not (orders := self.orders(pair, _SAMPLES)):
                self._doubt(pair, "they cannot be sent one after the other")
                return False
            seen = self._held(pair, call, orders, 0.0)
            found = judge_race(orders, (), seen)
            if found.outcome != "serial" and seen.hit and not self._still_works(pair.first):
                self._ends_with(pair, orders, seen)
                return True
            if found.outcome != "serial" and seen.hit and (orders := self.orders(pair, _CONFIRMED)):
                found = judge_race(orders, self.alone(pair, seen, _CONFIRMED), seen)
            if found.outcome == "race" and self._confirms(pair, call, orders, found):
                return True
            if found.outcome != "serial":
                why = {"missed": "a call could not be found again", "race": "a wrong result did not repeat"}
                shown = f"{' and '.join(one.clause for one in found.wrong[:2])}, which may be intended"
                self._doubt(pair, why.get(found.outcome, shown), [one.ignore for one in found.wrong])
        return False

    def _still_works(self, request: Request) -> bool:
        controls = (self.calls.runner.perform(plan_of(request)) for _ in range(_CONTROLS))
        return any(answer.accepted for one in controls for answer in one.answers)

    def _ends_with(self, pair: Pair, orders: Sequence[Usual], seen: Observation) -> None:
        """Judge an overlap after which the request keeps failing, and which therefore cannot be repeated."""
        found = judge_race(orders, [one.request.usual for one in pair.sent], seen)
        if found.outcome == "race":
            finding = race_finding(pair, seen, found, self.choice.repeat)
            said = (
                f"{finding.evidence} Afterwards {pair.first.name} keeps failing, so this was seen only once."
            )
            self.found.append((replace(finding, evidence=said), race_record(pair, seen, found)))
        else:
            self._doubt(pair, "afterwards its visit no longer works")
        pair.first.route.works, self.calls.runner.is_disturbed = False, True
        self.calls.trial.perform(self._give_up)

    async def _give_up(self, x: Experimenter) -> None:
        """Keep later faults from being blamed for the requests that fail already."""
        load, users = self.calls.load, self.calls.visitor.users
        made = [done for script in users.scripts * 2 for done in await users.visit(x, script)]
        working = {done.name for done in made if done.outcome == "ok"}
        load.usual = {kind: took for kind, took in load.usual.items() if kind in working}

    def _confirms(self, pair: Pair, call: Call, orders: Sequence[Usual], first: Overlap) -> bool:
        if not orders:
            return False
        seen = self._held(pair, call, orders, _PATIENT)
        again = judge_race(orders, self.alone(pair, seen, _CONFIRMED), seen)
        is_same = {one.kind for one in again.wrong} & {one.kind for one in first.wrong} or not again.wrong
        if again.outcome != "race" or not is_same:
            return False
        self.found.append(
            (race_finding(pair, seen, again, self.choice.repeat), race_record(pair, seen, again))
        )
        return True

    def _held(self, pair: Pair, call: Call, orders: Sequence[Usual], seconds: float) -> Observation:
        def patience(one: Observation) -> float:
            is_odd = judge_race(orders, (), one).outcome in ("race", "unclear")
            return seconds + _PATIENT * bool(orders[0].later) if is_odd else 0.0

        seen = self.calls.runner.perform(pair.plan(pair.sent, call), patience)
        self.observed.append((pair, seen))
        self.invariants.look(race_premise(pair, call, self.choice.repeat))
        return seen

    def _doubt(self, pair: Pair, why: str, ignore: Sequence[str] = ()) -> None:
        text = f"It is unknown what happens if {pair.other} runs during {pair.first.name}"
        if not any(one.reason.startswith(text) for one in self.gaps):
            self.gaps.append(Gap(pair.first.name, (RACE,), f"{text}: {why}.", tuple(dict.fromkeys(ignore))))

    # -- results ------------------------------------------------------------------------------------------

    def findings(self) -> list[Finding]:
        """The first at each call."""
        return [*{one.call: one for one, _ in reversed(self.found)}.values()][::-1]

    def recorded(self, found: Diagnosis) -> Diagnosis:
        if found.calls is None:
            return found
        limits, tried = [*found.calls.limits], [one for _, one in self.observed if one.hit]
        if self.repeating:
            limits.append(
                f"These do their work again whenever a user tries again: {', '.join(self.repeating)}."
            )
        if self.without_edge:
            limits.append(f"No edge, such as the last item, was reached for {', '.join(self.without_edge)}.")
        if blocked := sum(not one.overlapped for one in tried):
            limits.append(
                f"In {blocked} of {counted(len(tried), 'race')}, the held request blocked the other."
            )
        gaps = [*self.gaps]
        for one in self.calls.learner.requests if self.choice.races else ():
            places = (p.kind.place for p in one.usual.stored.patterns if not one.usual.is_doubtful(p))
            if inside := next(
                (place for place in places if place.store not in one.usual.context.feeds), None
            ):
                gaps.append(Gap(one.name, (RACE,), f"{one.name} cannot be held while it writes {inside}."))
        shown = {one.call: race for one, race in reversed(self.found)}
        calls = replace(
            found.calls, limits=tuple(limits), races=tuple(shown.values())[::-1],
            raced=len(tried) if self.choice.races else None,
        )  # fmt: skip
        return replace(found, calls=calls.with_gaps(gaps))
