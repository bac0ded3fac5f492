"""Finds where a request can wait before a transaction of SQLite, and says what was not tested.

The write lock is the exact place.  SQLite does not wait there without a busy timeout, or in a deferred
transaction that has read something; the read lock with which the transaction begins is then as good for the
data, and a further plan shows what becomes of a request that meets the lock.  If a program can do nothing
else while it waits, both requests set off together.  That may show a race, but cannot rule one out.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from polyarch.diagnosis.lab.runner.perform import VisitRunner
from polyarch.diagnosis.lab.runner.plans import Patience, Plan, Sequel, no_patience, no_sequel
from polyarch.diagnosis.lab.runner.sqlite_calls import Holding
from polyarch.diagnosis.oracle.aims import RACE, SQLITE, Call
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.requests import Usual

_ATTEMPTS = 2
"""A new connection takes more read locks than a used one, and a busy machine may delay the other request."""
_IMPATIENT = "{caller} does not wait for SQLite's lock, so it could not be held before {name}"
_BLOCKED = (
    "{caller} does not answer the other request while the first waits for SQLite, so try a second worker "
    "process"
)
_COLLIDED = "one of them gets a server error, but a background write to SQLite may have caused it"


class SqliteHolds:
    """Performs plans, and takes care of those that hold a transaction."""

    def __init__(
        self, runner: VisitRunner, usual: Callable[[Plan], Usual | None], excuse: Callable[[str], None]
    ) -> None:
        """``excuse`` keeps a later experiment from being blamed for a broken invariant."""
        self.runner, self.usual, self.excuse = runner, usual, excuse
        self._controlled: dict[Plan, Holding | None] = {}
        self._together: dict[Plan, Call] = {}
        """The pairs that have set off together.  At another call, that would be the same experiment."""

    def perform(self, plan: Plan, patience: Patience, sequel: Sequel) -> Observation:
        """Hold the first request before a transaction, while the other runs."""
        call, way = plan.aims[0]
        if (call.callee, way) != (SQLITE, RACE):
            return self.runner.perform(plan, patience, sequel)
        if plan.meets_the_lock:
            self._excuse(call)
            return self._perform(plan, Holding("write-lock"), patience, sequel)
        pair, alone = plan._replace(aims=()), plan._replace(sent=plan.sent[:1], head_start=0.0)
        missed = Observation(aims=plan.aims, hit=False)
        if alone not in self._controlled:
            self._controlled[alone] = self._control(alone, call)
        if (controlled := self._controlled[alone]) is None:
            return missed
        why = _IMPATIENT
        if controlled.at != "first-lock" and not plan.head_start:
            for _ in range(1 if pair in self._together else _ATTEMPTS):
                holding = Holding(controlled.at, controlled.reads)
                seen = self._perform(plan, holding, patience, sequel)
                if self._may_have_collided(seen):
                    self._excuse(call)
                    return replace(missed, caveat=_COLLIDED)
                has_waited = holding.resumed or holding.at == "read-lock"  # it may see no need to write
                if not seen.hit or (has_waited and holding.was_overtaken):
                    return replace(seen, was_held_early=holding.at == "read-lock")
                why = _BLOCKED if has_waited else _IMPATIENT
                if not has_waited:
                    self._excuse(call)
        caveat = why.format(caller=call.caller, name=call.name)
        if self._together.setdefault(pair, call) != call:
            return replace(missed, caveat=caveat, has_collided=why == _IMPATIENT)
        seen = self._perform(plan, Holding("first-lock"), patience, sequel)
        if all(answer.accepted for answer in seen.answers):
            return replace(seen, caveat=caveat)
        self._excuse(call)  # a traced program keeps its locks longer, which may have caused the error
        return replace(missed, caveat=caveat, has_collided=why == _IMPATIENT)

    def _may_have_collided(self, seen: Observation) -> bool:
        """Whether a request has failed while a timer used the database, which tracing makes likelier."""
        return self.runner.visitor.sqlite.has_met_a_timer and any(
            one.status.startswith("5") for one in seen.answers
        )

    def _control(self, alone: Plan, call: Call) -> Holding | None:
        """A hold that makes no difference to the request on its own.  None if it makes no such call."""
        for _ in range(_ATTEMPTS):
            exact = Holding("write-lock", is_control=True)
            seen = self._perform(alone, exact)
            if not seen.hit:
                return None
            if self._is_harmless(exact, alone, seen):
                return exact
            earlier = Holding("read-lock", exact.reads, is_control=True)
            if earlier.reads and self._is_harmless(earlier, alone, self._perform(alone, earlier)):
                return earlier
        return Holding("first-lock")

    def _is_harmless(self, holding: Holding, alone: Plan, seen: Observation) -> bool:
        usual = self.usual(alone._replace(aims=())) if seen.hit and holding.resumed else None
        if usual and _gist(seen) in map(_gist, usual.samples):
            return True
        self._excuse(alone.aims[0].call)
        return False

    def _excuse(self, call: Call) -> None:
        self.excuse(f"{call.request} finds its database locked")

    def _perform(
        self, plan: Plan, holding: Holding, patience: Patience = no_patience, sequel: Sequel = no_sequel
    ) -> Observation:
        sqlite = self.runner.visitor.sqlite
        sqlite.holding = holding
        try:
            return self.runner.perform(plan, patience, sequel)
        finally:
            sqlite.holding = Holding()


def _gist(seen: Observation) -> tuple[str, int]:
    """A program that swallows the error of a refused lock has one transaction fewer."""
    return seen.answers[0].status, sum(one.call.callee == SQLITE for one in seen.calls)
