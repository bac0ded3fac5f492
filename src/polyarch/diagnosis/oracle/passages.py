"""What a system has done by itself while time passed."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.core import Response
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Answer, Context, Observation, Timed
from polyarch.diagnosis.oracle.usual.facts import TIME, Fact, Kind, facts_of
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.instruments.feeds.feed import Change, net
from polyarch.runtimes.links.protocols.names import MAIL, may_write

WINDOW = 6.0
"""Seconds in which each tick of a quick timer is seen.  Many run every five."""
NO_SLOW_TIMER = f"has no timer slower than {WINDOW:.0f} s"
"""The condition on a service whose clock has not moved."""
OF_TIME = "timer-", "expiry-", "after-expiry"
"""How the causes of findings begin that need a passage of time."""


class Moment(NamedTuple):
    """The stops of the clock that lie within seconds of each other, with all that has happened at them."""

    seconds: float
    """Since the beginning of the passage."""
    calls: tuple[Timed, ...] = ()
    changes: tuple[Change, ...] = ()


class Passage(NamedTuple):
    """A stretch of time without any request."""

    moments: Sequence[Moment] = ()
    unmoved: Sequence[tuple[str, str]] = ()
    """The services whose slow timers may have been missed, each with a clause that says why."""
    has_struck: bool = False
    """Whether its fault has met its call."""
    is_cut_short: bool = False
    """Whether a leap has ended a program or its session, and with that the passage."""
    response: Response | None = None
    """The answer to the request that was sent while a timer was held."""
    crashes: Sequence[tuple[str, str]] = ()
    """The services that have ended with a failure, each with its error."""

    @property
    def calls(self) -> list[Timed]:
        """Those of all moments."""
        return [timed for moment in self.moments for timed in moment.calls]

    @property
    def whole(self) -> Moment:
        """All moments as one, without the changes that were taken back."""
        changes = net(change for moment in self.moments for change in moment.changes)
        return Moment(self.moments[-1].seconds if self.moments else 0.0, tuple(self.calls), tuple(changes))

    def writers_of(self, kind: Kind) -> list[Call]:
        """The calls that may have done this work."""
        calls = (timed.call for timed in self.calls if may_write(timed.call.name))
        return [call for call in calls if kind.place.is_named_by(call)]


def lasting_facts(context: Context, moment: Moment) -> list[Fact]:
    """The rows, the amounts and the calls to outside hosts.  Caches, files and times are left out."""
    seen = Observation(answers=(Answer("", "accepted"),), calls=moment.calls, changes=moment.changes)
    usual, times = Usual(replace(context, background=()), [seen]), _times_in(moment.changes)
    found = []
    for fact in usual.facts(seen):
        kind = fact.kind
        if kind.unit in ("file", "line") or usual.is_optional(fact) or (kind.place, kind.column) in times:
            continue
        if kind.place.table == MAIL or not usual.is_doubtful(fact):
            found.append(_as_an_amount(fact))
    return found


def work_in(context: Context, moment: Moment) -> Counter[Kind]:
    """How much of each kind of lasting work was done."""
    found = Counter[Kind]()
    for fact in lasting_facts(context, moment):
        found[fact.kind] += max(1, round(fact.amount))
    return found


def _as_an_amount(fact: Fact) -> Fact:
    """A counter in Redis comes into being with its first step."""
    value = dict(fact.cells).get("")
    if (fact.kind.unit, fact.kind.verb) != ("key", "insert") or not isinstance(value, float) or not value:
        return fact
    return fact._replace(kind=fact.kind._replace(verb="rise" if value > 0 else "fall"), amount=abs(value))


def _times_in(changes: Iterable[Change]) -> set[tuple[object, str]]:
    """The places and columns in which one time was replaced by another, as in a heartbeat."""
    former = [replace(change, before=None, after=change.before) for change in changes if change.after]
    facts = facts_of((row for row in former if row.after), (), ())
    return {(fact.kind.place, column) for fact in facts for column, value in fact.cells if value == TIME}


def spoken(seconds: float) -> str:
    """``20 minutes``"""
    for unit, length in ("day", 86400), ("hour", 3600), ("minute", 60):
        if seconds >= 1.5 * length:
            return f"{round(seconds / length)} {unit}s"
    return f"{max(1, round(seconds))} s"
