"""Keeps a single fault in place until every step of a visit has met it, and the callers' timeouts have
fired."""

from __future__ import annotations

import math

import msgspec

from polyarch.core.control import Experimenter
from polyarch.diagnosis.oracle.outages import Wait
from polyarch.diagnosis.oracle.ways import WAYS, kills
from polyarch.diagnosis.outages.downtimes import Acted, Target, Waiting
from polyarch.diagnosis.outages.runner.probes import prepared, shielded
from polyarch.diagnosis.outages.runner.steady import SteadyLoad
from polyarch.diagnosis.outages.runner.timeouts import Stopwatch
from polyarch.diagnosis.outages.subject import awaited
from polyarch.own_systems.requests.statuses import CONNECTIONS

_UNMEASURED = 5.0
"""Seconds for which a fault stays while requests wait, if their timeouts are not known."""
_PILING_UP = 8.0
"""Seconds for which requests may pile up in front of a hanging part.  Users give up after 10."""
_SEVERAL, _ANSWERED = 3, 1.5
"""Probes for each later step of a visit, and the seconds that are left to the last of them."""
_LOOK = 0.1


async def brief_fault(x: Experimenter, load: SteadyLoad, target: Target) -> Acted:
    """Break a part until requests have met the fault."""
    strike = await load.strike(x, target)
    seconds = await load.hold(x, strike)
    return Acted(await load.repair(x, strike, seconds))


async def lasting_fault(x: Experimenter, load: SteadyLoad, target: Target, longest: float) -> Acted:
    """``longest``: the seconds for which a timeout is awaited."""
    if not WAYS[target.way].isolates or not load.topology.callers(target.part):
        return await brief_fault(x, load, target)
    replicated_store = target.peers and load.subject.services[target.part].what
    measured = any(peer in load.waits for peer in target.peers if peer != target.part)
    timed = target.way == "pause" and load.subject.operations and not (replicated_store or measured)
    return await (_hang(x, load, target, longest) if timed else _isolate(x, load, target))


async def _isolate(x: Experimenter, load: SteadyLoad, target: Target) -> Acted:
    kinds = load.reaching(target.part)
    probes = await prepared(x, load.users, shielded(load.users, kinds, kinds))
    # A request that is cut off by chance would warn a balancer, and hide how long it waits otherwise.
    drain = max(
        (min(load.down / 2, 2 * _LOOK + 2 * load.usual[kind]) for kind in target.balanced), default=0.0
    )
    strike = await load.strike(x, target, drain)
    tasks, begin = [probe.send(x) for probe in probes], x.now
    seconds = await load.hold(x, strike)
    waits = [wait for name in load.topology.twins(target.part) for wait in load.waits.get(name, ())]
    held = x.now
    is_measured = waits and not kills(target.way)
    if is_measured:
        await x.sleep(max(0.0, begin + _until_fired(waits) + load.down - x.now))
    # A paused replica still accepts connections, so it has not shown the timeout for connecting.
    if not is_measured or (target.balanced and not WAYS[target.way].process):
        under_way, early = load.users.under_way, begin + load.down / 2
        while x.now < begin + _UNMEASURED and under_way(begin) > under_way(early):
            await x.sleep(_LOOK)
    prolonged = x.now > held + 2 * _LOOK
    down = await load.repair(x, strike, round(x.now - begin, 1) if prolonged else seconds)
    for task in tasks:
        await task
    return Acted(down, Waiting(prolonged=prolonged))


async def _hang(x: Experimenter, load: SteadyLoad, target: Target, longest: float) -> Acted:
    """Time single requests first.  The load then shows whether other requests suffer too."""
    part, twins = target.part, load.topology.twins(target.part)
    await load.users.end(x)
    kinds = load.reaching(*twins)
    bystanders = [] if target.peers or not kinds else [kind for kind in load.usual if kind not in kinds]
    # The load will not get beyond the first step of each visit that needs the part.
    later = shielded(load.users, kinds, kinds) if bystanders else []
    needing = await prepared(x, load.users, later * _SEVERAL)
    later = shielded(load.users, kinds, bystanders)
    others = await prepared(x, load.users, sorted(later * _SEVERAL))
    if any(name in load.reach.indirect for name in load.topology.callers(part)):
        queues = (load.reach.indirect[name] for name in load.consumers)
        kinds = list(dict.fromkeys(kinds + load.reaching(*queues)))
    replicas = sum(load.subject.services[name].replicas for name in twins)
    probes = await prepared(x, load.users, [kind for kind in kinds for _ in range(replicas)])
    strike = await load.strike(x, target)
    process = strike.target.process
    watch = Stopwatch(load.subject, load.reach, process, longest)
    watching, loaded = x.spawn(watch.run(x, probes)), _PILING_UP if bystanders else load.down
    until = x.now + max(longest - loaded / 2, 0.8 * longest)
    while watch.waits is None and (x.now < until or watch.sending):
        await x.sleep(_LOOK)
    watch.quiet, begin = False, x.now
    await load.users.begin(x)
    tasks = [probe.send(x) for probe in needing]
    if bystanders:  # as many must wait as in a long outage, or a large pool would never fill up
        slow = [wait for wait in watch.waits or () if wait.waited_s > _PILING_UP]
        if endless := {probe.kind for probe in probes if probe.is_open}:
            load.users.catch_up(x, endless, math.inf)
        elif slow:
            load.users.catch_up(x, {wait.request for wait in slow}, _until_fired(slow) - _PILING_UP)
    await load.hold(x, strike)
    await watching
    waits = [msgspec.structs.replace(w, caller=load.topology.twins(w.caller)[0]) for w in watch.waits or ()]
    load.waits[part] = list(dict.fromkeys(waits))
    if all(wait.gave_up for wait in waits):
        loaded = min(_PILING_UP, _until_fired(waits) + load.down + 3.0 * bool(bystanders))
    await x.sleep(max(0.0, begin + loaded - _ANSWERED * bool(others) - x.now))
    for probe in others:
        tasks.append(probe.send(x))
        await x.sleep(min(_LOOK, 1 / load.users.rate))
    await x.sleep(_ANSWERED * bool(others))
    calls = [c for c in await awaited(load.subject.connections()) if c.target == process and c.waits]
    # If each waiting request has a call of its own, all need the part, as when a cache has expired.
    # If our own connections are used up, the others wait for those.
    piled_up = load.users.under_way(strike.struck)
    if 0 < piled_up <= len(calls) + 1 or piled_up >= CONNECTIONS:
        bystanders = []
    down = await load.repair(x, strike, round(x.now - strike.struck, 1))
    for task in (*watch.tasks, *tasks):
        await task
    return Acted(
        down, Waiting(prolonged=True, waits=load.waits[part], bystanders=bystanders, piled_up=piled_up)
    )


def _until_fired(waits: list[Wait]) -> float:
    """The seconds after which the callers that have a timeout have given up."""
    return max((wait.waited_s if wait.gave_up else wait.timeout_s or 0.0 for wait in waits), default=0.0)
