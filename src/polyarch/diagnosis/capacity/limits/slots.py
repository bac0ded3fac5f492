"""Concludes from held calls which workers, pools and locks there are."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.experiment.results.limits import Limit
from polyarch.experiment.results.profile import Span

_MOST = 6
"""The calls of a request that are held."""


class Call(NamedTuple):
    """A kind of call between services."""

    caller: str
    callee: str
    name: str


class Site(NamedTuple):
    """The first place at which a request makes a call."""

    call: Call
    each: int
    """How many such calls it makes at once."""
    before: tuple[Call, ...]
    """The earlier calls of the same caller."""

    @property
    def opens(self) -> bool:
        """Whether it is the caller's first call to this callee."""
        return all(one.callee != self.call.callee for one in self.before)


class Count(NamedTuple):
    """Where the requests of a burst stood while a call was held."""

    request: str
    site: Site
    unanswered: Mapping[Call, int]
    is_full: bool
    """Whether further requests did not get that far."""
    has_free_worker: bool | None = None
    """Whether the caller still answered a request that needs no call; None if there is no such request."""

    @property
    def reached(self) -> int:
        """The number of requests that got that far."""
        return -(-self.unanswered.get(self.site.call, 0) // self.site.each)

    @property
    def blocked(self) -> tuple[Call, int] | None:
        """An earlier call that its callee does not answer meanwhile, and for how many requests."""
        earlier = ((call, self.unanswered.get(call, 0)) for call in self.site.before)
        return max((one for one in earlier if one[1]), key=lambda one: one[1], default=None)

    @property
    def waits_in_caller(self) -> bool:
        """Whether the caller itself keeps requests from getting that far."""
        arrived = sum(n for call, n in self.unanswered.items() if call.callee == self.site.call.caller)
        return self.is_full and not self.blocked and arrived > self.reached > 0


def sites_of(front: Span) -> list[Site]:
    """The calls that are worth holding, in their order: above all the first to each service, and commits."""
    sites: dict[Call, Site] = {}
    for span in front.walk():
        before: dict[Call, None] = {}
        for group in span.calls:
            calls = [Call(span.service, one.service, one.call) for one in group if one.call]
            for call in calls:
                sites.setdefault(call, Site(call, calls.count(call), tuple(before)))
            before.update(dict.fromkeys(calls))
    ranked = sorted(sites.values(), key=lambda s: (not s.opens, "COMMIT" not in s.call.name, -len(s.before)))
    return [site for site in sites.values() if site in ranked[:_MOST]]


def limits_in(counts: Sequence[Count], processes: Mapping[str, int]) -> list[Limit]:
    """The limits that the counts show.  A small outer limit hides a larger inner one."""
    found: dict[tuple[str, ...], Limit] = {}
    for request in dict.fromkeys(count.request for count in counts):
        for limit in _of_request([count for count in counts if count.request == request]):
            slots = max(1, round(limit.slots / processes.get(limit.service, 1)))
            key = limit.service, limit.kind, limit.callee, limit.first
            known = found.get(key, replace(limit, slots=slots))
            requests = tuple(dict.fromkeys([*known.requests, *limit.requests]))
            found[key] = replace(limit, slots=max(slots, known.slots), requests=requests)
    return list(found.values())


def _of_request(counts: Sequence[Count]) -> Iterator[Limit]:
    latest: dict[str, Limit] = {}
    for count in counts:
        site, (caller, callee, name) = count.site, count.site.call
        limit = Limit(service=caller, kind="workers", slots=count.reached, evidence="count")
        lock = replace(limit, kind="lock", caller=caller, callee=callee, last=name, requests=(count.request,))
        if count.is_full and count.blocked and count.blocked[1] >= count.reached > 0:
            call = count.blocked[0]
            if call.callee == callee:  # a later call to that service frees it
                yield replace(lock, service=callee, first=call.name)
        if not count.waits_in_caller:
            continue
        if (outer := latest.get(caller)) and count.reached == -(-outer.slots // outer.each):
            limit = replace(outer, last=name) if outer.kind == "lock" else outer
        elif outer and count.reached > outer.slots:
            continue
        elif not site.opens:
            limit = replace(lock, first=name)
        elif site.before or count.has_free_worker:
            connections = count.unanswered[site.call]
            limit = replace(
                limit, kind="pool", slots=connections, caller=caller, callee=callee, each=site.each
            )
        else:
            limit = replace(limit, may_be_pool=count.has_free_worker is None)
        latest[caller] = limit
        yield limit
