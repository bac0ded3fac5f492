"""Background work that may conflict with a request, and about which its races have shown nothing."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator

from polyarch.diagnosis.oracle.aims import RACE, Call
from polyarch.diagnosis.oracle.call_records import Gap
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.runtimes.links.protocols.names import may_write


def unheld_timers(usual: Usual, dormant: Collection[str]) -> Iterator[Gap]:
    """Calls of the idle system belong to no request, so they are never held.  ``dormant``: the services
    that have done nothing for any request."""
    idle = [Call("", *call) for call in usual.context.idle]
    for place in sorted(usual.stored.places):
        own = [call for call in idle if place.is_named_by(call) and call.caller not in usual.context.ignored]
        is_changing = any(kind.place == place for kind in usual.stored.noisy)
        writers = {call.caller for call in own if may_write(call.name) and is_changing}
        for timer in sorted({call.caller for call in own if not may_write(call.name)}):
            if timer in writers:
                why = f"A timer of {timer} keeps rewriting {place}, and was not raced with {usual.name}."
                yield Gap(usual.name, (RACE,), why, (place.table,))
            elif timer in dormant:
                why = f"{timer} polls {place}, but never found work, so it was not raced with {usual.name}."
                yield Gap(usual.name, (RACE,), f"{why} Show a journey that gives it some.", (timer,))


def doubled_calls(usual: Usual) -> Iterator[Gap]:
    """Replicas that start together keep in step, so they may race in every undisturbed run."""
    sent = Counter(
        (call.caller, call.name, timed.http.request)
        for call, timed in usual.calls.items()
        if call.caller in usual.workers and timed.http and not timed.http.key and not usual.is_ignored(call)
    )
    for (worker, name, _), times in sent.items():
        if times > 1:
            why = f"Even without a fault, {worker} sends the same {name} {times} times for {usual.name}."
            yield Gap(usual.name, (RACE, "twice"), why, (name,))
