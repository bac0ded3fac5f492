"""The measured costs of a journey's requests, and the steps of a description that stand for them."""

from __future__ import annotations

import re
import statistics
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from polyarch.choosing.applications.description import Step, repeated
from polyarch.choosing.applications.drafts import LONGEST_NAME
from polyarch.choosing.applications.fitting import Observed, Sample
from polyarch.diagnosis.capacity.locks import Lock
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.findings.request_names import is_listed
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.sent import is_write, verb_of

_OWN_DELAY, _RELAYED = 0.005, 0.0005
"""Seconds that Polyarch's client may add to a request, and its relays to each call.  Less is no wait."""
_MOST_WAKING, _LARGEST_SHARE = 0.002, 0.8
"""What a request can lose to the cold caches of a processor that has been idle: in core seconds, and as a
share of its cost."""


class Timing(NamedTuple):
    """The cost of one request."""

    spent: Mapping[str, float]
    """Core seconds by service."""
    elapsed: float
    """Seconds until its answer, without those in which it has waited for a core."""
    size: int
    """The bytes of its response on the wire."""

    def without_waking(self, shares: Mapping[str, float]) -> Timing:
        """The cost on a busy server.  ``shares``: by service, the part of a read's cost after a pause that it
        has not had beside others.  The limits keep noise from making a plan too small."""
        spent = dict(self.spent)
        for service in spent.keys() & shares.keys():
            share = max(0.0, min(shares[service], _LARGEST_SHARE))
            spent[service] -= min(share * spent[service], _MOST_WAKING)
        saved = sum(self.spent.values()) - sum(spent.values())
        return Timing(spent, self.elapsed - saved, self.size)


class Cost(NamedTuple):
    """The cost of one kind of request."""

    step: Shown
    """Its request with the most calls."""
    seen: Observation
    samples: Sequence[Timing]
    lock: Lock | None = None

    def mean(self, service: str) -> float:
        """Core seconds."""
        return statistics.fmean(sample.spent.get(service, 0.0) for sample in self.samples)


class Measurement(NamedTuple):
    """The costs of a journey, by kind of request."""

    costs: dict[str, Cost]
    counts: Counter[str]
    """In the journey, also of the kinds that could not be repeated."""
    memory_mb: Mapping[str, float]
    cold: Sequence[str] = ()
    """The kinds that have worked only in the first round after a start."""
    on_one_core: Mapping[str, Mapping[str, float]] = {}
    """The programs that have used only one core for concurrent reads, each with the cores that it has used
    for costlier kinds."""
    falling: float = 0.0
    """The fraction by which the cost still fell in the last half of the warm-up; 0 if it has settled."""
    unmeasured: Sequence[str] = ()
    """What the time limit has left out."""
    is_compiling: bool = False
    """Whether a JVM was still optimising its code."""
    speed_spread: float = 1.0
    """The factor by which the speed of this machine has varied meanwhile."""

    def mean(self, service: str, mix: Counter[str]) -> float:
        """The core seconds of an average request."""
        return sum(n * self.costs[kind].mean(service) for kind, n in mix.items()) / mix.total()

    def in_one_process(self, program: str, mix: Counter[str]) -> float:
        """The seconds for which an average request occupies a program that reads on one core."""
        cores = self.on_one_core[program]
        spent = (n * self.costs[kind].mean(program) / cores.get(kind, 1.0) for kind, n in mix.items())
        return sum(spent) / mix.total()


def mix_of(logged: Mapping[str, int], kinds: Iterable[str]) -> Counter[str]:
    """How often a log has each kind.  ``logged``: by method and target."""
    mix = Counter[str]()
    closest_first = sorted(kinds, key=lambda kind: ("?" not in kind, kind.count("*")))
    for line, count in logged.items():
        if kind := next((kind for kind in closest_first if is_listed(line.partition("&")[0], [kind])), None):
            mix[kind] += count
    return mix


def observed(name: str, weight: float, cost: Cost, stores: Sequence[str], workers: Sequence[str]) -> Observed:
    """The request in the terms of a description."""
    samples = [_sample(cost, timing, stores, workers) for timing in cost.samples]
    size = statistics.fmean(timing.size for timing in cost.samples)
    return Observed(_short(name), weight, samples, int(size), len(cost.step.sent.body))


def _short(name: str) -> str:
    """The method and the end of the path, since the routes of an API often differ only there."""
    method, *words = re.findall(r"[A-Za-z0-9]+", name) or [name]
    while len(" ".join([method, *words])) > LONGEST_NAME and len(words) > 1:
        del words[0]
    return " ".join([method, *words])


def _sample(cost: Cost, timing: Timing, stores: Sequence[str], workers: Sequence[str]) -> Sample:
    """The time until the answer in which no service has computed is a wait."""
    calls = cost.seen.calls
    involved = [cost.step.service, *(name for one in calls for name in (one.call.caller, one.call.callee))]
    spent = {name: timing.spent[name] for name in involved if name in timing.spent}
    later = [Step("compute", name, spent.pop(name)) for name in workers if name in spent]
    wait = timing.elapsed - sum(spent.values())
    if wait < _OWN_DELAY + _RELAYED * len(calls):
        wait = 0.0
    transaction = []
    if lock := cost.lock:
        waited = min(wait, lock.seconds)
        computed = min(spent.get(lock.caller, 0.0), lock.seconds - waited)
        wait -= waited
        spent[lock.caller] = spent.get(lock.caller, 0.0) - computed
        held = Step("compute", lock.caller, computed), _wait(waited)
        write = Step("write", lock.data, _per_call(cost, lock.store))
        transaction.append(Step("transaction", "", 0.0, branches=((write, *(s for s in held if s.mean)),)))
    now = []
    for service, seconds in spent.items():
        now += _queries(cost, service) if service in stores else [Step("compute", service, seconds)]
    return Sample((*now, *transaction, *([_wait(wait)] if wait else [])), tuple(later))


def _wait(seconds: float) -> Step:
    """Constant, unless there are enough samples to show another shape."""
    return Step("wait", "", seconds, "deterministic")


def _per_call(cost: Cost, store: str) -> float:
    """The mean, because the kernel counts the time of ended processes only in hundredths of a second."""
    return cost.mean(store) / max(1, sum(timed.call.callee == store for timed in cost.seen.calls))


def _queries(cost: Cost, store: str) -> list[Step]:
    """A store's time is spread over its calls, so that each of them costs a round trip."""
    own = [timed for timed in cost.seen.calls if timed.call.callee == store]
    each, writes = _per_call(cost, store), [timed.call for timed in own if is_write(timed)]
    found, reads = [], len(own) - bool(writes)
    if writes and not (cost.lock and cost.lock.store == store):  # its transaction has that write
        found.append(Step("write", store, each, is_insert=all(verb_of(call) == "INSERT" for call in writes)))
    if reads:
        found.append(repeated(reads, Step("read", store, each)) if reads > 1 else Step("read", store, each))
    return found
