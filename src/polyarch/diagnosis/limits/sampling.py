"""Times requests that are alone in the system, so that all calls during one of them belong to it."""

from __future__ import annotations

import bisect
import contextlib
import itertools
from collections import defaultdict
from collections.abc import Collection, Sequence
from typing import Literal

from msgspec.structs import replace

from polyarch.components.call_faults import Message, Orders
from polyarch.components.call_names import OPAQUE, may_write
from polyarch.components.ledger import Exchange
from polyarch.core import Failure, Random
from polyarch.core.control import Experimenter
from polyarch.diagnosis.subject import Subject, awaited
from polyarch.diagnosis.usual.costs import parents_of, service_of
from polyarch.experiment.results.profile import PAUSE, Learned, Span
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.model import name_of
from polyarch.own_systems.sandbox.messages import CLIENT
from polyarch.own_systems.workload.job import label
from polyarch.runtimes.base import SessionError

SECONDS = 5.0
_FEWEST, _MOST = 5, 40
"""Visits of each kind."""
_LONGEST = 30.0
_SAME_TIME = 1e-5
STORES = ("PostgreSQL", "MySQL", "MongoDB", "Redis", "memcached", "Elasticsearch")


def orders_for(subject: Subject) -> Orders:
    """Watch all calls."""
    return Orders(services={**{name: service_of(name) for name in subject.programs}, CLIENT: CLIENT})


def sampled(trial: Trial, opened: Collection[int] = ()) -> list[Learned]:
    """Each kind of request with its samples, in which all time still counts as waiting.  ``SessionError`` if
    one never succeeds.  ``opened``: the connections of earlier loads."""
    subject, random = Subject(trial), Random(trial.question.seed).fork("samples")
    sandbox, samples = subject.sandbox, defaultdict[str, list[Span]](list)
    stores = [name for name, service in subject.services.items() if service.what in STORES]
    connections = set(opened)

    async def timed(x: Experimenter, arguments: Sequence[object]) -> Span:
        connections.update(one.connection for one in await awaited(sandbox.exchanges()))
        await awaited(sandbox.calls("begin", orders_for(subject)))
        begin = x.now
        await x.client.ask(*arguments)
        seconds = x.now - begin
        await x.sleep(PAUSE)
        exchanges = await awaited(sandbox.exchanges())
        named = _named(exchanges, (await awaited(sandbox.calls("look"))).messages)
        return tree_of(seconds, named, connections, stores)

    async def visit(x: Experimenter) -> None:
        begin = x.now
        for number in itertools.count():
            if number >= _MOST or x.now > begin + (SECONDS if number >= _FEWEST else _LONGEST):
                break
            for script in subject.job.scripts:
                with contextlib.suppress(Failure):
                    for step, operation in zip(script.steps, script.visit(random, f"sample {x.now}")):
                        if (span := await timed(x, operation.arguments)).calls:
                            samples[label(step.request)].append(span)
        await awaited(sandbox.calls("end"))

    trial.phase("timing single requests")
    trial.perform(visit)
    found = []
    for template in subject.job.templates:
        if not (some := samples[label(template)]):
            raise SessionError(f"{label(template)} always fails: specify the users' requests with --ask")
        found.append(learned(name_of(template), template.weight, some[1:] or some))
    return found


def learned(request: str, weight: float, samples: Sequence[Span]) -> Learned:
    """A kind of request, whose ``span`` is the median one."""
    median = sorted(samples, key=lambda span: span.elapsed)[len(samples) // 2]
    return Learned(request=request, weight=weight, span=median.calls[0][0], samples=tuple(samples))


def _named(exchanges: Sequence[Exchange], messages: Sequence[Message]) -> list[Exchange]:
    """The exchanges with the names by which they can be held.  An engine's messages have another clock."""
    asked = [one for one in messages if not one.point.reply]
    ahead = next((one.time for one in asked if one.point.caller == CLIENT), 0.0)
    ahead -= min((one.start for one in exchanges if one.source == CLIENT), default=0.0)
    times, found = [one.time - ahead for one in asked], []
    for one in exchanges:
        near = asked[
            bisect.bisect(times, one.start - _SAME_TIME) : bisect.bisect(times, one.start + _SAME_TIME)
        ]
        ends = service_of(one.source), service_of(one.target)
        names = (m.point.name for m in near if (m.point.caller, m.point.callee) == ends)
        found.append(replace(one, what=next(names, "")))
    return found


def tree_of(
    seconds: float, exchanges: Sequence[Exchange], connections: set[int], stores: Collection[str]
) -> Span:
    """The client's span of one request.  ``connections``: those that were open before; it adds the others."""
    calls = sorted((one for one in exchanges if one.received), key=lambda one: (one.start, -one.end))
    below: dict[int | None, list[int]] = defaultdict(list)
    for at, parent in parents_of(calls).items():
        if parent is not None or calls[at].source == CLIENT:
            below[parent].append(at)
    if not below[None]:
        return Span(service=CLIENT)
    request = calls[below[None][0]]

    def access(call: Exchange) -> Literal["", "read", "write"]:
        if service_of(call.target) not in stores:
            return ""
        if not call.what or call.what in ("COMMIT", "SELECT"):
            return "read"
        return "write" if may_write(request.what if call.what in OPAQUE else call.what) else "read"

    def built(span: Span, start: float, end: float, inner: Sequence[int]) -> Span:
        groups: list[list[Span]] = []
        gaps, until = [], start
        for at in inner:
            call = calls[at]
            if not groups or call.start >= until:
                groups.append([])
                gaps.append(call.start - until)
            is_new, until = call.connection not in connections, max(until, call.end)
            connections.add(call.connection)
            own = Span(service=service_of(call.target), call=call.what, connects=is_new, access=access(call))
            groups[-1].append(built(own, call.start, call.end, below[at]))
        gaps.append(max(0.0, end - until))
        wait = max(0.0, end - start - sum(max(one.elapsed for one in group) for group in groups))
        shares = tuple(round(gap / sum(gaps), 4) for gap in gaps) if groups and sum(gaps) else ()
        return replace(span, wait=round(wait, 6), calls=tuple(map(tuple, groups)), gaps=shares)

    return built(Span(service=CLIENT), request.start, request.start + seconds, below[None])
