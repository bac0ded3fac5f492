"""Finds where a request can wait before a transaction of SQLite, and says what was not tested.

The write lock is the exact place.  SQLite does not wait there without a busy timeout, or in a deferred
transaction that has read something; the read lock with which the transaction begins is then as good for the
data, and a further scenario shows what becomes of a request that meets the lock.  If a program can do nothing
else while it waits, both requests set off together.  That may show a race, but cannot rule one out.
"""

import dataclasses

from msgspec.structs import replace

from polyarch.diagnosis.copy.observing.sqlite_calls import Holding
from polyarch.diagnosis.copy.samples import Samples
from polyarch.diagnosis.copy.scenario import Scenario
from polyarch.diagnosis.oracle.aims import RACE, SQLITE, Call
from polyarch.diagnosis.oracle.observation import Observation

_ATTEMPTS = 2
"""A new connection takes more read locks than a used one, and a busy machine may delay the other request."""
_IMPATIENT = "{caller} does not wait for SQLite's lock, so it could not be held before {name}"
_BLOCKED = (
    "{caller} does not answer the other request while the first waits for SQLite, so try a second worker "
    "process"
)
_COLLIDED = "one of them gets a server error, but a background write to SQLite may have caused it"


def holds_a_transaction(scenario: Scenario) -> bool:
    """Whether it is a race at a transaction of SQLite."""
    return any((fault.call.callee, fault.way) == (SQLITE, RACE) for fault in scenario.faults[:1])


class SqliteHolds:
    """Runs the scenarios that hold a transaction."""

    def __init__(self, samples: Samples) -> None:
        self.samples = samples
        self.health = samples.health
        self.sqlite = samples.health.observer.sqlite
        self._controlled: dict[Scenario, Holding | None] = {}
        self._together: dict[Scenario, Call] = {}
        """The pairs that have set off together.  At another call, that would be the same experiment."""

    async def run(self, scenario: Scenario, *, is_confirmation: bool) -> Observation:
        """Hold the first request before a transaction, while the other runs."""
        fault = scenario.faults[0]
        call = fault.call
        if fault.meets_the_lock:
            await self._excuse(call)
            return await self._run(scenario, Holding("write-lock"), is_confirmation)
        pair = scenario.undisturbed.going_on(())
        alone = dataclasses.replace(pair, sends=pair.sends[:1]).with_race(call)
        missed = Observation(aims=scenario.aims, hit=False)
        if alone not in self._controlled:
            self._controlled[alone] = await self._control(alone)
        if (controlled := self._controlled[alone]) is None:
            return missed
        why = _IMPATIENT
        can_be_held = controlled.at != "first-lock" and not fault.head_start
        attempts = 1 if pair in self._together else _ATTEMPTS
        for _ in range(attempts if can_be_held else 0):
            holding = Holding(controlled.at, controlled.reads)
            seen = await self._run(scenario, holding, is_confirmation)
            if self._may_have_collided(seen):
                await self._excuse(call)
                return replace(missed, caveat=_COLLIDED)
            has_waited = holding.resumed or holding.at == "read-lock"  # it may see no need to write
            if not seen.hit or (has_waited and holding.was_overtaken):
                return replace(seen, was_held_early=holding.at == "read-lock")
            why = _BLOCKED if has_waited else _IMPATIENT
            if not has_waited:
                await self._excuse(call)
        caveat = why.format(caller=call.caller, name=call.name)
        if self._together.setdefault(pair, call) == call:
            seen = await self._run(scenario, Holding("first-lock"), is_confirmation)
            if all(answer.accepted for answer in seen.answers):
                return replace(seen, caveat=caveat)
            await self._excuse(call)  # a traced program keeps its locks longer, which may cause the error
        return replace(missed, caveat=caveat, has_collided=why == _IMPATIENT)

    def _may_have_collided(self, seen: Observation) -> bool:
        """Whether a request has failed while a timer used the database, which tracing makes likelier."""
        return self.sqlite.has_met_a_timer and any(answer.status.startswith("5") for answer in seen.answers)

    async def _control(self, alone: Scenario) -> Holding | None:
        """A hold that makes no difference to the request on its own.  None if it makes no such call."""
        for _ in range(_ATTEMPTS):
            exact = Holding("write-lock", is_control=True)
            seen = await self._run(alone, exact)
            if not seen.hit:
                return None
            if await self._is_harmless(exact, alone, seen):
                return exact
            earlier = Holding("read-lock", exact.reads, is_control=True)
            if earlier.reads and await self._is_harmless(earlier, alone, await self._run(alone, earlier)):
                return earlier
        return Holding("first-lock")

    async def _is_harmless(self, holding: Holding, alone: Scenario, seen: Observation) -> bool:
        usual = await self.samples.usual(alone.undisturbed) if seen.hit and holding.resumed else None
        if usual and _gist(seen) in map(_gist, usual.samples):
            return True
        await self._excuse(alone.faults[0].call)
        return False

    async def _excuse(self, call: Call) -> None:
        await self.samples.excuse(f"{call.request} finds its database locked")

    async def _run(self, scenario: Scenario, holding: Holding, is_confirmation: bool = False) -> Observation:
        self.sqlite.holding = holding
        try:
            return (await self.health.run(scenario, is_confirmation=is_confirmation)).seen
        finally:
            self.sqlite.holding = Holding()


def _gist(seen: Observation) -> tuple[str, int]:
    """A program that swallows the error of a refused lock has one transaction fewer."""
    return seen.answers[0].status, sum(timed.call.callee == SQLITE for timed in seen.calls)
