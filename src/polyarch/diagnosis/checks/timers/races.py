"""Holds a timer between its look at a row and the write that ends that row, while a request uses it.

In either serial order, the request comes in time and the row stays, or it comes too late.  A request that
succeeds although the row ends all the same has been overwritten."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from polyarch.diagnosis.checks.timers.day import Day
from polyarch.diagnosis.copy.scenario import Advance, Outcome, Send, Steps
from polyarch.diagnosis.oracle.aims import LATE, Aim, Call
from polyarch.diagnosis.oracle.passages import Moment
from polyarch.diagnosis.oracle.usual.facts import place_of
from polyarch.own_systems.instruments.feeds.feed import Change, net
from polyarch.runtimes.links.protocols.names import may_write

Ending = Callable[[Change], object]
"""What an expiry has made of a row; None for any other change."""


def overwriting_call(day: Day, expiry: Moment, late: Outcome, ending_of: Ending) -> Steps[Call | None]:
    """``late``: the request just after the undisturbed ``expiry``."""

    def endings(changes: Iterable[Change]) -> set[object]:
        return {ending_of(change) for change in net(changes)} - {None}

    write, usual = late.step, endings(expiry.changes)
    writes = (timed.call for timed in expiry.calls if may_write(timed.call.name))
    call = next((one for one in writes if place_of(expiry.changes[0]).is_named_by(one)), None)
    leaves_it_ended = late.page.is_accepted and usual <= endings([*expiry.changes, *late.seen.changes])
    if call is None or leaves_it_ended:
        return None
    for _ in range(2):
        yield from day.go_back(write.before)
        raced = yield from Advance(aim=Aim(call, LATE), meanwhile=write)
        if not (raced.response and write.accepts(raced.response) and usual & endings(raced.whole.changes)):
            return None
    yield from day.go_back(write.before)
    early = yield from Send(write)
    afterwards = yield from Advance(until=lambda moment: bool(usual & endings(moment.changes)))
    ends_anyway = usual & endings([*early.seen.changes, *afterwards.whole.changes])
    return None if ends_anyway or afterwards.is_cut_short else call
