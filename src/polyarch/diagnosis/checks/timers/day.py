"""The undisturbed day after the journey, and the timers that it has shown."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from typing import NamedTuple

from polyarch.diagnosis.copy.journey import Snapshot
from polyarch.diagnosis.copy.scenario import Restart, Restore, Steps
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.checkers.wording import name_of
from polyarch.diagnosis.oracle.observation import Context
from polyarch.diagnosis.oracle.passages import Moment, Passage, spoken, work_in
from polyarch.diagnosis.oracle.usual.facts import Kind
from polyarch.own_systems.instruments.clock.itinerary import DAY_AND_NIGHT
from polyarch.runtimes.links.protocols.names import may_write

_NAMED = 3
"""More names would not read as a sentence."""


class Timer(NamedTuple):
    """The kinds of work that one service has begun to do at the same moment."""

    service: str
    first: Moment
    work: Counter[Kind]
    """The work of the first moment."""

    @property
    def name(self) -> str:
        """``the timer of worker that changes orders.state``"""
        return f"the timer of {self.service} that changes {self.data}"

    @property
    def data(self) -> str:
        """``orders.state and stock.count``"""
        return " and ".join([*dict.fromkeys(map(name_of, self.work))][:_NAMED])

    @property
    def sentence(self) -> str:
        """The sentence that names the timer in the answer."""
        return f"A timer of {self.service} changes {self.data}, first after {spoken(self.first.seconds)}."


class Day(NamedTuple):
    """All that the further experiments know beforehand."""

    context: Context
    end: Snapshot
    """The state at the end of the journey."""
    passage: Passage
    seconds: float = DAY_AND_NIGHT
    """The time that is to pass in each experiment."""
    quicker: Collection[Kind] = ()
    """The work of timers that have their experiments in a shorter time."""

    def timers(self, passage: Passage) -> list[Timer]:
        """Those that these experiments are about."""
        return timers_in(self.context, passage, self.quicker)

    def go_back(self, state: Snapshot) -> Steps[None]:
        """A scheduler would wait for a date that is now a day away, so programs with timers begin anew.
        So do those of MySQL, which has closed their idle connections."""
        must_restart = self.passage.calls or "MySQL" in self.context.products.values()
        yield Restart(state, keeps_files=True) if must_restart else Restore(state)


def timers_in(context: Context, passage: Passage, left_out: Collection[Kind] = ()) -> list[Timer]:
    """Work that no call explains, such as an expiry within a store, is nobody's timer."""
    timers, known = list[Timer](), {*left_out}
    for moment in passage.moments:
        by_service: dict[str, Counter[Kind]] = {}
        for kind, amount in work_in(context, moment).items():
            if kind not in known and (service := _author(kind, moment, context)):
                by_service.setdefault(service, Counter())[kind] = amount
                known.add(kind)
        timers += (Timer(service, moment, work) for service, work in by_service.items())
    return timers


def is_rare(context: Context, passage: Passage, timer: Timer) -> bool:
    """Whether it does its job once, or at most once a day.  A month has three stops for a weekly timer."""
    most = 3 if timer.first.seconds > DAY_AND_NIGHT else 2
    places = {kind.place for kind in timer.work}
    changed = ({kind.place for kind in work_in(context, moment)} for moment in passage.moments)
    return sum(bool(places & others) for others in changed) <= most


def writes_of(timer: Timer) -> list[Call]:
    """The first call of each name that has done its work."""
    found: dict[str, Call] = {}
    for call in (timed.call for timed in timer.first.calls):
        is_work = may_write(call.name) and any(kind.place.is_named_by(call) for kind in timer.work)
        if is_work and call.caller == timer.service:
            found.setdefault(call.name, call)
    return [*found.values()]


def _author(kind: Kind, moment: Moment, context: Context) -> str:
    calls = [*Passage([moment]).writers_of(kind)]
    calls += (timed.call for timed in moment.calls if kind.place.is_reached_by(timed.call))
    owners = (name for name in kind.place.store.split("+") if context.products.get(name) == "")  # of SQLite
    return calls[0].caller if calls else next(owners, "")
