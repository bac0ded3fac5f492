"""Finds what a timer has written while a journey was shown.  It belongs to no request.

A delayed job looks much the same.  But its worker must have learned of the request, by reading what that has
written.  In doubt, a write stays with its request, whose control then decides."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence

from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Observation, Timed
from polyarch.diagnosis.oracle.usual.facts import Place, place_of
from polyarch.diagnosis.oracle.usual.sent import is_write, verb_of
from polyarch.runtimes.links.protocols.names import FINISH

_MESSAGES = ("REDIS ", "AMQP ", "KAFKA ")
"""How the names of the steps begin that go straight to a broker."""


def timers_in(
    journey: Sequence[tuple[str, Observation]], idle: Collection[tuple[str, str, str]]
) -> set[Place]:
    """The places that only timers have written.  ``journey``: each request with the service that got it."""
    servers = {service for service, _ in journey}
    servers |= {timed.call.callee for _, seen in journey for timed in seen.calls}
    places = {place_of(change) for _, seen in journey for change in seen.changes}
    polled = {place for place in places if any(place.is_named_by(Call("", *call)) for call in idle)}
    of_timers, of_requests = set[Place](), set[Place]()
    # A library's worker hears of its job in a single call, which may have fallen between two steps.
    informed = {
        timed.call.caller for _, seen in journey for timed in seen.calls if verb_of(timed.call) == FINISH
    }
    ticking: set[str] = set()
    silent = _silent_reads([seen for _, seen in journey])
    for service, seen in journey:
        if seen.answers[0].request.startswith(_MESSAGES):  # it is a write itself, without any call
            of_requests.add(Place(service, ""))
        is_silent = seen.answers[0].request in silent
        if not is_silent:
            ticking.clear()
        for timed in seen.calls:
            call = timed.call
            named = {place for place in places if place.is_named_by(call)}
            is_awaited = not is_silent and call.caller in servers and timed.begin <= seen.answers[0].seconds
            if not is_awaited and _may_inform(timed, named, of_requests):
                informed.add(call.caller)
            if not is_awaited and (call.caller, call.callee, call.name) in idle:
                ticking.add(call.caller)
            if is_write(timed):
                # A server may also keep a request's work in its memory.
                is_tick = call.caller not in servers or (call.caller in ticking and named <= polled)
                if is_tick and call.caller not in informed:
                    of_timers |= named
                else:
                    of_requests |= named or {Place(call.callee, "")}
        of_requests |= {place_of(change) for change in seen.changes} - of_timers
    return of_timers - of_requests


def _silent_reads(journey: Sequence[Observation]) -> set[str]:
    """The pages that mostly make no call, like a health check.  A tick only coincides with them."""
    shown, silent = Counter[str](), Counter[str]()
    for seen in journey:
        answer = seen.answers[0]
        shown[answer.request] += 1
        if not any(timed.begin <= answer.seconds for timed in seen.calls):
            silent[answer.request] += 1
    return {name for name in silent if name.startswith("GET ") and 2 * silent[name] > shown[name] > 1}


def _may_inform(timed: Timed, named: set[Place], of_requests: set[Place]) -> bool:
    """Whether a call may bring news of a request."""
    if named:
        return bool(named & of_requests)
    is_frame = timed.call.name.startswith(("BEGIN", "START", "COMMIT", "ROLLBACK"))
    return bool(of_requests) and not is_frame
