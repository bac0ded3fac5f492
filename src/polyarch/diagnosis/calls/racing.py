"""Experiments with two requests: the user's retry after an error, and races."""

from __future__ import annotations

import functools
from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from polyarch.core.redaction import redacted
from polyarch.diagnosis.aims import HELD, LOST_REPLY, RACE, SQLITE, Call, parse_call
from polyarch.diagnosis.call_records import WRONG, Calls, Gap, Race
from polyarch.diagnosis.calls.findings import race_finding, race_premise, race_record, repeat_finding
from polyarch.diagnosis.calls.pairs import (
    FARTHEST,
    OF_ANOTHER_USER,
    Pair,
    pairs_of,
    pairs_of_readers,
    points_of,
    stock_of,
)
from polyarch.diagnosis.calls.series import CallFaults
from polyarch.diagnosis.calls.sqlite_holds import SqliteHolds
from polyarch.diagnosis.checkers.races import Overlap, judge_race, repeated_work, unsteady_work
from polyarch.diagnosis.checkers.repeats import HalfRepeat, is_done_again, judge_repeat
from polyarch.diagnosis.checkers.timers import doubled_calls, unheld_timers
from polyarch.diagnosis.observation import Observation
from polyarch.diagnosis.record import Diagnosis, Finding
from polyarch.diagnosis.runner.learning import IDLE, Request
from polyarch.diagnosis.runner.plans import Plan, Sent, plan_of
from polyarch.diagnosis.runner.visits import QUIET
from polyarch.diagnosis.series import Experiment, Series
from polyarch.diagnosis.stores import counted
from polyarch.diagnosis.usual.requests import Usual, random_cells

_SAMPLES, _CONFIRMED = 2, 5
"""Undisturbed runs of each order: at first, and before a finding."""
_REWOUND = 2
"""Fewer are enough after a rewind, since only clocks and random values vary.  One follows the race."""
_QUICK_PAIRS, _CANDIDATES = 4, 10
"""The pairs in which ``--quick`` holds a request, and those that it looks at to find them."""
_READERS = 6
"""Pairs of reads in a quick run.  What requests share is mostly in code that all of them pass."""
_CONTROLS = 3
"""Visits that must fail before a request counts as broken for good.  One may get a dead connection."""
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
        self.repeats: list[Finding] = []
        self._sqlite = SqliteHolds(calls, self.in_a_row, self._doubt)
        self._raced = Counter[Request]()
        self._guilty: set[frozenset[Sent]] = set()

    def planned(self) -> list[Experiment]:
        front, requests = self.calls.visitor.subject.system.front_service, self.calls.requests
        writes = [one for one in requests if not one.usual.is_read]
        pairs = [pair for one in requests for pair in self._pairs(one)] if self.choice.races else []
        if self.choice.races:
            others = [one for one in self.calls.learner.readers if one not in requests]
            readers = [pair for pair in pairs_of_readers(others) if self._points(pair)]
            pairs += readers[:_READERS] if self.choice.quick else readers
        return [
            *(
                Experiment(front, "retry", functools.partial(self._retry, one), request=one.name)
                for one in writes
            ),
            *(
                Experiment(front, RACE, functools.partial(self._try, one), request=one.first.name)
                for one in pairs
            ),
        ]

    def in_a_row(self, plan: Plan, samples: int = _SAMPLES) -> Usual | None:
        """What these requests do one after the other.  None if they cannot be sent."""
        request, seen = plan.sent[0].request, self.serial.setdefault(plan, [])
        if plan._replace(start=plan.start or request) == plan_of(request)._replace(start=request):
            return request.usual

        def patience(one: Observation) -> float:
            if _awaits_a_worker(plan.sent, one):
                return IDLE
            return _PATIENT if any(map(request.usual.is_queued, request.usual.compare(one).strays)) else 0.0

        if len(seen) < samples:
            while len(seen) < samples and all(one.hit for one in seen):
                seen.append(self.calls.runner.perform(plan, patience))
            self.invariants.excuse(f"{' and '.join(one.request.name for one in plan.sent)} are sent in a row")
        if not all(one.hit for one in seen):
            return None
        random = random_cells([one.request.usual for one in plan.sent]) if len(seen) == 1 else ()
        return Usual(self.calls.visitor.context, [*seen], random)

    # -- retries ------------------------------------------------------------------------------------------

    def _retry(self, request: Request) -> None:
        """Repeat each fault that left something behind an error, and then send the request again."""
        calls, twice = self.calls, Pair(request, Sent(request))
        loses_replies = LOST_REPLY in self.choice.ways or (self.choice.quick and self.choice.ways)
        if loses_replies and not self.choice.call and len(request.usual.effect.patterns) > 1:
            self._send_twice(twice)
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
        if not left or not calls.is_ready(request):
            return
        # The races have taken one sample already.  A second is only needed to judge a retry.
        for samples in (1, _SAMPLES) if request.route.is_rewound else (_SAMPLES,):
            if (usual := self.in_a_row(twice.plan(twice.sent), samples)) is None:
                return
            anew = repeated_work(request.usual, usual)
            kinds = (one.kind for one in request.usual.effect.patterns)
            if anew and all(kind in anew or kind.verb in ("set", "delete") for kind in kinds):
                self.repeating.append(request.name)
                return
        for one in reversed(left.values()):
            if calls.examine(request, one.aims, retry=anew).outcome in WRONG and one.outcome not in WRONG:
                return

    def _send_twice(self, pair: Pair) -> None:
        """Without any fault, a repeat must be recognised entirely, or not at all."""
        request = pair.first
        has_key = any("idempotenc" in name for name in request.headers)

        def judged(samples: int) -> HalfRepeat | None:
            twice = self.in_a_row(pair.plan(pair.sent), samples)
            return judge_repeat(request.usual, twice, request.text, has_key=has_key) if twice else None

        if self.calls.is_ready(request) and judged(1) and (found := judged(_SAMPLES)):
            self.repeats.append(repeat_finding(request, found, self.choice.repeat))
            self.calls.runner.announce(self.repeats[-1])

    # -- races --------------------------------------------------------------------------------------------

    def _points(self, pair: Pair) -> list[Call]:
        choice = self.choice
        points = points_of(pair, quick=choice.quick and not choice.call)
        if choice.pair:  # a repair may have removed the read that made a point likely
            is_wanted = {redacted(one.request.name) for one in pair.sent} == choice.pair
            return (points or points_of(Pair(pair.first, Sent(pair.first)), quick=True)) if is_wanted else []
        if choice.call:
            return [call for call in points if call == parse_call(choice.call)]
        return [call for call in points if not choice.parts or {call.caller, call.callee} & {*choice.parts}]

    def _pairs(self, request: Request) -> list[Pair]:
        pairs = [pair for pair in pairs_of(request, self.calls.requests) if self._points(pair)]
        return pairs[:_CANDIDATES] if self.choice.quick else pairs

    def _try(self, pair: Pair) -> None:
        request = pair.first
        if frozenset(pair.sent) in self._guilty or (
            self.choice.quick and self._raced[request] >= _QUICK_PAIRS
        ):
            return
        if not self.calls.is_ready(request):
            self._doubt(pair, "its visit no longer works")
            return
        earlier, later = pair.in_order
        sooner = None
        if request.route.is_rewound and earlier is not later and not (sooner := self._sooner(pair)):
            return
        self._raced[request] += 1
        if self._race(pair):
            return
        if pair.second == Sent(request) and (repeats := self._edge(pair)):
            self._race(pair._replace(repeats=repeats))
        elif sooner and not later.samples[0].answers[0].accepted and later.name != earlier.name:
            refused = later.samples
            later.learn([*sooner.samples])  # only now are the calls known at which it can be held
            self._race(Pair(later, Sent(earlier)))
            later.learn(refused)

    def _sooner(self, pair: Pair) -> Usual | None:
        """What the later request of a journey does before the earlier; None if it needs what came between."""
        later = pair.in_order[1]
        usual = self.in_a_row(pair.plan([Sent(later)]), samples=1) if later.works else None
        works = usual and usual.samples[0].answers[0].accepted and (usual.effect.patterns or usual.is_read)
        return usual if works else None

    def _edge(self, pair: Pair) -> int:
        """The repetitions after which exactly one more succeeds; 0 if there are none."""
        request, stock = pair.first, stock_of(pair.first)
        both = self.serial[pair.plan(pair.sent)][0]
        if (
            request.is_login
            or request.usual.is_read
            or not both.hit
            or not all(one.accepted for one in both.answers)
        ):
            return 0
        if not repeated_work(request.usual, Usual(self.calls.visitor.context, [both])):
            return 0
        is_own = all(
            one.is_marked or not one.cells for one in request.usual.effect.patterns if one.kind.verb == "fall"
        )
        can_refill = request.route.is_rewound or (is_own and both.marks)  # not if all visits share it
        if can_refill and (stock or 0) < FARTHEST:
            usual = self.in_a_row(plan_of(request, times=(stock or _SOON) + 1), samples=1)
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
        is_symmetric = len({(one.request, one.is_variant) for one in pair.sent}) == 1
        every = [
            self.in_a_row(pair.plan(sent), samples)
            for sent in (pair.sent, pair.sent[::-1])[: 2 - is_symmetric]
        ]
        return [] if None in every else [one for one in every if one]

    def alone(self, pair: Pair, seen: Observation, samples: int) -> list[Usual]:
        """The request that succeeded, if the other was refused."""
        accepted = [one for one, answer in zip(pair.sent, seen.answers) if answer.accepted]
        usual = self.in_a_row(pair.plan(accepted), samples) if 0 < len(accepted) < len(pair.sent) else None
        return [usual] if usual else []

    def _race(self, pair: Pair) -> bool:
        """Try each point until one shows a race.  Returns whether the search has ended early."""
        self.calls.trial.phase(f"{pair.first.name} in a race with {pair.other}")
        confirmed = _REWOUND if pair.first.route.is_rewound else _CONFIRMED
        is_early = (
            pair.first.route.is_rewound and pair.first is not pair.in_order[0] and not pair.holds_worker
        )
        is_of_readers = all(one.request.usual.is_read for one in pair.sent) and pair.second != Sent(
            pair.first
        )
        first = 1 if pair.first.route.is_rewound and not is_of_readers else _SAMPLES
        for call in self._points(pair):
            if not (orders := self.orders(pair, first)):
                self._doubt(pair, "they cannot be sent one after the other")
                return False
            seen, earlier = self._held(pair, call, orders, 0.0), max(len(one.samples) for one in orders)
            found = judge_race(orders, (), seen)
            if found.outcome == "missed" and is_early and not seen.gap and not seen.hit:
                continue  # in the earlier state, it makes other calls
            if found.outcome != "serial" and seen.hit and not self._still_works(pair.first):
                self._ends_with(pair, orders, seen)
                return True
            if found.outcome == "race" and pair.first.route.is_rewound:
                found = judge_race(orders, self.alone(pair, seen, 1), seen)
            if (
                found.outcome != "serial"
                and seen.hit
                and not found.errors
                and (orders := self.orders(pair, confirmed))
            ):
                found = judge_race(orders, self.alone(pair, seen, confirmed), seen)
            if found.outcome == "race" and found.errors and frozenset(pair.sent) in self._guilty:
                continue
            if found.outcome == "race" and self._confirms(pair, call, orders, found, earlier):
                if not found.errors:
                    return True
                continue  # another point may show wrong data, which is worse
            if found.outcome != "serial":
                why = {"missed": "a call could not be found again", "race": "a wrong result did not repeat"}
                if seen.hit:
                    why["missed"] = seen.gap or "they are too slow to tell a hang"
                shown = f"{' and '.join(one.clause for one in found.wrong[:2])}, which may be intended"
                self._doubt(pair, why.get(found.outcome, shown), [one.ignore for one in found.wrong])
            elif unsteady := unsteady_work([one.request.usual for one in pair.sent], found.nearest):
                self._doubt(pair, f"even one after the other, they do not always change {unsteady[0]} alike")
        return False

    def _still_works(self, request: Request) -> bool:
        if request.route.is_rewound:
            return True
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
        self.calls.trial.perform(self.calls.runner.give_up)

    def _confirms(
        self, pair: Pair, call: Call, orders: Sequence[Usual], first: Overlap, earlier: int
    ) -> bool:
        """``earlier``: the number of samples that were taken before the first overlap."""
        if not orders:
            return False
        seen = self._held(pair, call, orders, QUIET if self.calls.is_prompt(pair.first) else _PATIENT)
        samples = len(orders[0].samples)
        again = judge_race(orders, self.alone(pair, seen, samples), seen)
        is_explained = samples > earlier and again.wrong == first.wrong and again.reads == first.reads
        if pair.first.route.is_rewound and not is_explained:  # a value may have changed with the clock
            orders = self.orders(pair, samples + 1) or orders
            again = judge_race(orders, self.alone(pair, seen, samples + 1), seen)
        is_same = {one.kind for one in again.wrong} & {one.kind for one in first.wrong} or not again.wrong
        if again.outcome != "race" or not is_same:
            return False
        self.found.append(
            (race_finding(pair, seen, again, self.choice.repeat), race_record(pair, seen, again))
        )
        self._guilty.add(frozenset(pair.sent))
        self.calls.runner.announce(self.found[-1][0])
        return True

    def _held(self, pair: Pair, call: Call, orders: Sequence[Usual], seconds: float) -> Observation:
        def patience(one: Observation) -> float:
            if _awaits_a_worker(pair.sent, one):
                return IDLE + seconds
            is_odd = judge_race(orders, (), one).outcome in ("race", "unclear")
            if not is_odd:
                return 0.0
            return seconds + _PATIENT if any(sent.request.usual.later for sent in pair.sent) else seconds

        if call.callee == SQLITE:
            seen = self._sqlite.race(pair, call, patience)
        else:
            seen = self.calls.runner.perform(pair.plan(pair.sent, call), patience)
        self.observed.append((pair, seen))
        self.invariants.look(race_premise(pair, call, self.choice.repeat))
        return seen

    def _doubt(self, pair: Pair, why: str, ignore: Sequence[str] = ()) -> None:
        """Neither write of an undecided race is cleared."""
        text = f"It is unknown what happens if {pair.other} runs during {pair.first.name}: "
        if any(one.reason.startswith(text) for one in self.gaps):
            return
        writes = {one.name for one in self.calls.requests}
        for name in dict.fromkeys(one.request.name for one in pair.sent):
            if name == pair.first.name or name in writes:
                self.gaps.append(Gap(name, (RACE,), f"{text}{why}.", tuple(dict.fromkeys(ignore))))

    # -- results ------------------------------------------------------------------------------------------

    def findings(self) -> list[Finding]:
        return [*self.repeats, *(finding for finding, _ in self._distinct())]

    def _distinct(self) -> list[tuple[Finding, Race]]:
        """One for each call, partner and cause.  Two people tell more than a double click, whose cure may be
        too narrow."""
        first: dict[tuple[str, str, str], tuple[Finding, Race]] = {}
        for finding, race in sorted(self.found, key=lambda one: not one[1].second.endswith(OF_ANOTHER_USER)):
            first.setdefault((finding.call, finding.other, finding.cause), (finding, race))
        return [*first.values()]

    def _is_done_again(self, request: Request) -> bool:
        pair = Pair(request, Sent(request))
        runs = self.serial.get(pair.plan(pair.sent), [])
        return bool(runs) and not request.is_login and is_done_again(request.usual, runs[0])

    def _dormant(self) -> set[str]:
        """The services that made no call in the whole journey; none if these are visits."""
        shown = [one for route in self.calls.learner.routes if route.is_rewound for one in route.requests]
        callers = {timed.call.caller for one in shown for seen in one.samples[:1] for timed in seen.calls}
        return {*self.calls.visitor.services.values()} - callers if shown else set()

    def recorded(self, found: Diagnosis) -> Diagnosis:
        return replace(found, calls=self.covered(found.calls)) if found.calls else found

    def covered(self, calls: Calls) -> Calls:
        """The record of the faults, with the retries and races."""
        limits, tried = [*calls.limits], [one for _, one in self.observed if one.hit]
        if self.repeating:
            limits.append(
                f"These do their work again whenever a user tries again: {', '.join(self.repeating)}."
            )
        if self.without_edge:
            limits.append(f"No edge, such as the last item, was reached for {', '.join(self.without_edge)}.")
        if blocked := sum(not one.overlapped for one in tried if one.aims[0].call.callee != SQLITE):
            limits.append(
                f"In {blocked} of {counted(len(tried), 'race')}, the held request blocked the other."
            )
        gaps, dormant = [*self.gaps], self._dormant()
        for one in filter(self.choice.takes, self.calls.learner.requests) if self.choice.races else ():
            places = (p.kind.place for p in one.usual.stored.patterns if not one.usual.is_doubtful(p))
            if inside := next((place for place in places if not one.usual.has_calls_to(place)), None):
                gaps.append(Gap(one.name, (RACE,), f"{one.name} cannot be held while it writes {inside}."))
            gaps += unheld_timers(one.usual, dormant)
            gaps += doubled_calls(one.usual)
        with_workers = (
            pair for pair, seen in self.observed if seen.hit and (pair.holds_worker or not pair.second)
        )
        workers = {name for pair in with_workers for name in pair.first.usual.workers}
        calls = replace(
            calls, limits=tuple(limits), races=tuple(race for _, race in self._distinct()),
            raced=len(tried) if self.choice.races else None, raced_workers=tuple(sorted(workers)),
            done_again=tuple(one.name for one in self.calls.requests if self._is_done_again(one)),
        )  # fmt: skip
        return calls.with_gaps(gaps)


def _awaits_a_worker(sent: Sequence[Sent], seen: Observation) -> bool:
    return any(one.request.usual.lacks_late_writes(seen) for one in sent)
