"""Finds the row lock that a request keeps while it waits or computes, from its calls on the wires."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from polyarch.diagnosis.oracle.observation import Observation, Timed
from polyarch.diagnosis.oracle.usual.sent import verb_of

NOTABLE = 0.02
"""Shorter times say more about Polyarch's relays than about the application."""


class Lock(NamedTuple):
    """A row that stays locked until the end of its transaction."""

    caller: str
    store: str
    table: str
    seconds: float
    """From the update to the commit."""
    since_read: float
    """From the transaction's first read of that table, which may be a ``SELECT … FOR UPDATE``."""
    rows: int = 0
    """Those that all users share; 0 if each user adds their own."""

    @property
    def data(self) -> str:
        """Its name in a description."""
        return f"{self.store} {self.table}"


def longest_lock(runs: Sequence[Observation]) -> Lock | None:
    """That of the quickest run, since a busy machine only ever adds time."""
    longest = [max(_locks(seen.calls), key=_longest_time, default=None) for seen in runs]
    lock = min(filter(None, longest), key=_longest_time, default=None)
    return lock if lock and lock.since_read >= NOTABLE else None


def _longest_time(lock: Lock) -> float:
    return lock.since_read


def _locks(calls: Sequence[Timed]) -> Iterator[Lock]:
    transactions: dict[tuple[str, str], list[Timed]] = {}
    for timed in calls:
        link, verb = (timed.call.caller, timed.call.callee), verb_of(timed.call)
        earlier = transactions.setdefault(link, [])
        if verb == "COMMIT":
            for update in (one for one in earlier if verb_of(one.call) in ("UPDATE", "DELETE")):
                table = _table(update)
                first = next(one for one in earlier if _table(one) == table)
                yield Lock(*link, table, timed.end - update.begin, timed.end - first.begin)
        if verb in ("BEGIN", "START", "COMMIT", "ROLLBACK"):
            earlier.clear()
        else:
            earlier.append(timed)


def _table(timed: Timed) -> str:
    """``stock`` for ``UPDATE public.stock``"""
    return timed.call.name.rpartition(" ")[2].rpartition(".")[2]
