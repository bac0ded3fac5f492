"""Judges a load by its totals.  Each must lie between the confirmed and the attempted requests, times the
usual effect of one.  Where rows name their visit, that must also hold for each visit alone."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from polyarch.diagnosis.oracle.checkers.wording import ignore_entry, told
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.facts import KEY, TIME, UNIQUE, Fact, Kind, facts_of
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.diagnosis.oracle.usual.sent import as_changes, recognises_repeats
from polyarch.own_systems.instruments.feeds.feed import Change, net


class Total(NamedTuple):
    """A number that adds up over requests: of rows, of a column, or of the rows with a value."""

    kind: Kind
    value: str = ""

    def told(self, usual: float, observed: float) -> str:
        """A clause about it."""
        kind = self.kind
        if (observed or usual) < 0:
            kind = kind._replace(verb="delete" if kind.verb == "insert" else "fall")
            usual, observed = -usual, -observed
        return told(kind, frozenset([(kind.column, self.value)]), usual, observed)


class Step(NamedTuple):
    """A request of the load."""

    usual: Usual
    varies: bool
    """Whether its visit has random values, on which its effect may depend."""
    after: Sequence[str] = ()
    """The earlier writes of its visit.  What a failed visit leaves may become part of the next one's work."""


class Breach(NamedTuple):
    """Totals that no undisturbed load has."""

    kind: str
    totals: tuple[Total, ...]
    evidence: str

    @property
    def ignore(self) -> str:
        """The entry of ``ignore`` that silences it."""
        return ignore_entry(self.totals[0].kind)


def summed(kind: Kind) -> Kind:
    """The kind of the total to which such facts add."""
    return kind._replace(
        verb="rise" if kind.verb == "fall" else "insert" if kind.verb == "delete" else kind.verb
    )


def totals_of(facts: Sequence[Fact]) -> dict[Total, float]:
    """Without zeros."""
    found: defaultdict[Total, float] = defaultdict(float)
    for fact in (one for one in facts if not one.expires):
        kind, sign = fact.kind, -1 if fact.kind.verb in ("delete", "fall") else 1
        if kind.verb != "set":
            found[Total(summed(kind))] += sign * fact.amount
        for column, value in (cell for cell in fact.cells if cell[0] != KEY and kind.unit != "line"):
            if isinstance(value, float):
                found[Total(kind._replace(verb="rise", column=column))] += sign * value
            elif value and value != TIME and not UNIQUE.search(value):
                found[Total(kind._replace(verb="set", column=column), value)] += sign
    return {total: round(n, 4) for total, n in sorted(found.items()) if round(n, 4)}


class Rates:
    """What each request adds to the totals, as far as that is always the same."""

    def __init__(self, steps: Mapping[str, Step]) -> None:
        self.steps, self.context = steps, next(iter(steps.values())).usual.context
        self.rates: defaultdict[Total, dict[str, float]] = defaultdict(dict)
        self.works_later = any(step.usual.later for step in steps.values())
        self.sent = {
            (call.callee, call.name)
            for usual in (step.usual for step in steps.values())
            for call in usual.writes
            if usual.blind[call.callee, call.name] and usual.calls[call].http and not usual.is_ignored(call)
        }
        """The writes over HTTP that only the wires show."""
        self.irregular = {total.kind for total in self.totals(Observation(changes=self.context.background))}
        for name, step in steps.items():
            usual, samples = step.usual, [self.totals(one) for one in step.usual.samples]
            firm = [p for p in usual.effect.patterns if not usual.is_doubtful(p) and not usual.is_optional(p)]
            for total in dict.fromkeys(total for one in samples for total in one):
                own = [p for p in firm if p.kind.place == total.kind.place and not p.is_id]
                is_steady = bool(own) and len({one.get(total) for one in samples}) == 1
                is_new_row = total.kind.verb == "insert" and any(
                    p.is_marked or p.kind.unit == "call" for p in own
                )
                is_replaced = total.kind.verb == "set" and any(p.kind == total.kind for p in own)
                if is_steady and not is_replaced and (is_new_row or not step.varies):
                    self.rates[total][name] = samples[0][total]
                else:
                    self.irregular.add(total.kind)
        self.compared = [total for total in self.rates if total.kind not in self.irregular]
        self.by_visit = [total for total in self.compared if self._names_its_visit(total)]

    def _names_its_visit(self, total: Total) -> bool:
        """Whether it counts new rows, each of which has the value of its own visit and of no other."""
        is_new = total.kind.verb == "insert" and min(self.rates[total].values()) > 0
        return is_new and all(
            {mark: totals[total] for mark, totals in self._of_visits(one).items() if total in totals}
            == {"".join(one.marks): rate}
            for name, rate in self.rates[total].items()
            for one in self.steps[name].usual.samples
        )

    def _of_visits(self, seen: Observation) -> dict[str, dict[Total, float]]:
        rows = defaultdict[str, list[Change]](list)
        for one in net(seen.changes):
            for mark in sorted({*UNIQUE.findall(f"{one.table} {one.key} {one.after or one.before}")}):
                rows[mark].append(one)
        return {mark: self.totals(Observation(changes=(*those,))) for mark, those in rows.items()}

    def totals(self, seen: Observation) -> dict[Total, float]:
        """Those of an observation."""
        sent = (one for one in seen.calls if (one.call.callee, one.call.name) in self.sent)
        accepted = as_changes(one for one in sent if one.http and one.http.status)
        return totals_of(facts_of([*seen.changes, *accepted], (), self.context.ignored))

    def is_pending(self, seen: Observation) -> bool:
        """Whether work waits in a queue that undisturbed requests leave empty, or was taken from one."""
        facts = facts_of(seen.changes, (), self.context.ignored)
        return any(
            step.usual.is_queued(fact)
            and not any(total.kind.place == fact.kind.place for total in self.rates)
            for fact in {one.kind: one for one in facts}.values()
            for step in self.steps.values()
            if fact.kind not in step.usual.effect.noisy
        )

    def breaches(self, seen: Observation, unreliable: Collection[Total] = ()) -> list[Breach]:
        """At most one for each total, and one for each request whose totals disagree."""
        confirmed = Counter(one.request for one in seen.answers if one.accepted)
        sent, totals = Counter(one.request for one in seen.answers), self.totals(seen)
        found, shares = list[Breach](), defaultdict[str, list[tuple[float, Total]]](list)
        shaky, doubts = set[Total](), list[Breach]()
        # A value that no undisturbed request writes may record a failure or a refund.
        unusual = {t.kind.place for t in totals if t not in self.rates and t.kind not in self.irregular}
        for total in (one for one in self.compared if one not in unreliable):
            rates, got = self.rates[total], totals.get(total, 0.0)
            if sent != confirmed and any(self._may_carry_over(name, total) for name in rates):
                shaky.add(total)
            bounds = [sorted((rate * confirmed[name], rate * sent[name])) for name, rate in rates.items()]
            low, high = (round(sum(ends), 4) for ends in zip(*bounds))
            if total.kind.unit == "call":
                shaky |= {total} if got <= low or not self._does_each_call(seen, total) else set()
                if low < got <= high or (got == low and self._is_open(seen, total)):
                    doubts.append(
                        Breach("unclear", (total,), f"a failed request may have caused {total.kind.place}")
                    )
            if low <= got <= high:
                for name in rates if len(rates) == 1 else ():
                    shares[name].append((round(got / rates[name], 4), total))
                continue
            is_more = (got > high) == (max(rates.values()) > 0)
            counts, how = (sent, "sent") if is_more else (confirmed, "confirmed")
            requests = " and ".join(f"{name} was {how} {counts[name]} times" for name in rates)
            kind = "twice" if is_more else "lost"
            if not is_more and any(self.steps[name].usual.is_read for name in rates):
                continue  # a read promises no write
            if len({rate > 0 for rate in rates.values()}) > 1:
                kind = "partial"
            if is_more and unusual:
                kind = "unclear"
            evidence = f"{requests}, but {total.told(high if got > high else low, got)}"
            if is_more and (other := self._undoer(total, sent - confirmed)):
                kind, evidence = "unclear", f"{evidence}, which a failed {other} may have left behind"
            found.append(Breach(kind, (total,), evidence))
        breached = {*unreliable, *(total for one in found for total in one.totals)}
        for one in self._single_visits(seen, [total for total in self.by_visit if total not in breached]):
            found.append(one._replace(kind="unclear") if unusual and one.kind == "twice" else one)
        for name, those in shares.items():
            (fewest, behind), (most, ahead) = min(those), max(those)
            if fewest != most:
                shaky |= {behind} if behind.kind.unit == "call" else set()  # it may be made up later
                evidence = (
                    f"{ahead.told(0, totals[ahead])}, which is the work of {most:g} times {name}, but "
                    f"{behind.told(most * self.rates[behind][name], totals.get(behind, 0.0))}"
                )
                found.append(Breach("unclear" if unusual else "partial", (behind, ahead), evidence))
        return [one._replace(kind="unclear") if shaky & {*one.totals} else one for one in found] + doubts

    def _undoer(self, total: Total, failed: Collection[str]) -> str:
        """A failed request that usually writes to this table, and then takes that back."""
        place = total.kind.place
        for name, step in self.steps.items():
            is_undone = not any(one.kind.place == place for one in step.usual.effect.patterns)
            if name in failed and is_undone and sum(map(place.is_named_by, step.usual.writes)) > 1:
                return name
        return ""

    def _single_visits(self, seen: Observation, totals: Sequence[Total]) -> Iterator[Breach]:
        """In a sum, a request that failed can hide another that was lost or repeated."""
        rows = self._of_visits(seen) if totals else {}
        for total in totals:
            rates, low, high = (
                self.rates[total],
                defaultdict[str, float](float),
                defaultdict[str, float](float),
            )
            for one in (one for one in seen.answers if one.mark and one.request in rates):
                high[one.mark] += rates[one.request]
                low[one.mark] += rates[one.request] * (
                    one.accepted and not self.steps[one.request].usual.is_read
                )
            got = {mark: rows.get(mark, {}).get(total, 0.0) for mark in high}
            for kind, bound, marks in (
                ("twice", high, [mark for mark in high if got[mark] > high[mark]]),
                ("lost", low, [mark for mark in high if got[mark] < low[mark]]),
            ):
                if marks:
                    visits = f"{len(marks)} of {len(high)} visits with {' and '.join(rates)}"
                    yield Breach(kind, (total,), f"in {visits}, {total.told(bound[marks[0]], got[marks[0]])}")

    def _is_open(self, seen: Observation, total: Total) -> bool:
        """Whether some such call has no reply, so that it may or may not have had its effect."""
        sent = (one.http for one in seen.calls if total.kind.place.is_named_by(one.call))
        return not all(http and http.status for http in sent)

    def _does_each_call(self, seen: Observation, total: Total) -> bool:
        """Whether the receiver cannot have recognised a repetition."""
        place = total.kind.place
        sent = [
            one.http for one in seen.calls if one.http and one.http.status and place.is_named_by(one.call)
        ]
        if any(http.may_have_key for http in sent):
            return False
        return place.store not in self.context.products or not recognises_repeats(sent)

    def _may_carry_over(self, name: str, total: Total) -> bool:
        """Whether the rest of a failed visit, such as a full basket, may change this total."""
        step = self.steps[name]
        is_chained = step.after or any(name in other.after for other in self.steps.values())
        is_own = any(p.kind.place == total.kind.place and p.is_marked for p in step.usual.stored.patterns)
        return bool(is_chained) and not (is_own and total.kind.verb != "rise")
