"""Work that workers hand to each other, and that they may call off after the user has got an answer."""

from __future__ import annotations

from collections.abc import Iterable

from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.diagnosis.oracle.usual.sent import PUBLISHES, verb_of


def has_turned_back(usual: Usual, seen: Observation) -> bool:
    """Whether a worker has told others of its fault, and they have reached the usual last write by another
    route.  Only the application knows whether that is a right ending."""
    struck = next((timed for timed in seen.calls if timed.struck), None)
    stored = [call for call in usual.writes if call.callee not in usual.brokers]
    if struck is None or not stored or struck.call.caller not in usual.workers:
        return False
    if struck.call.callee in usual.brokers:  # the worker's job has not failed
        return False
    worker, last = struck.call.caller, stored[-1]
    since = [timed.call for timed in seen.calls if timed.arrived and timed.begin > struck.begin]
    has_told = any(caller == worker for caller, _ in _route(since))
    has_ended = last.caller != worker and any((c.caller, c.name) == (last.caller, last.name) for c in since)
    return has_told and has_ended and _route(timed.call for timed in seen.calls) != _route(usual.calls)


def passes_jobs_on(usual: Usual, worker: str) -> bool:
    """Whether it sends a message after each of its deliveries, on which another worker's visible work
    follows.  That is then its result, as with the orchestrator of a saga."""
    own = [call for call in usual.calls if call.caller == worker]
    sent = [usual.calls[call].begin for call in own if verb_of(call) in PUBLISHES]
    got = [usual.calls[call].begin for call in own if not usual.calls[call].asked]
    if not sent or len(sent) < len(got):
        return False
    jobs = (timed for timed in usual.calls.values() if not timed.asked and timed.begin >= max(sent))
    return any(usual.shows_work(timed.call.caller) for timed in jobs)


def _route(calls: Iterable[Call]) -> set[tuple[str, str]]:
    """Who sends which messages."""
    return {(call.caller, call.name) for call in calls if verb_of(call) in PUBLISHES}
