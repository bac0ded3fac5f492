"""The events of everyday operation: a deployment, a restart while idle, a dependency that starts late, and
the restart of a broker in which messages wait."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Collection, Sequence

from msgspec.structs import replace

from polyarch.core import Done
from polyarch.core.control import Experimenter
from polyarch.diagnosis.oracle.outages import Loss, counted
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.diagnosis.oracle.ways import BACKLOG, DEPLOY, IDLE_RESTART, LATE_START
from polyarch.diagnosis.outages.downtimes import Acted, Downtime, Event, Target
from polyarch.diagnosis.outages.load.users import Scripted
from polyarch.diagnosis.outages.runner.probes import Probe, prepared
from polyarch.diagnosis.outages.runner.steady import SteadyLoad
from polyarch.diagnosis.outages.subject import awaited
from polyarch.own_systems.instruments.messages import CLIENT
from polyarch.own_systems.requests.statuses import words_of
from polyarch.runtimes.component import ComponentError

_SLOWED, _SLOWED_FOR = 0.8, 1.5
"""Seconds by which the answers to a service are delayed so that its work is in progress when it is told to
stop, and for which they are."""
_ACCEPTED = 0.1
"""Seconds after which a process has certainly begun with a request."""
_APART = 2.0
"""Seconds from the return of one replica to the stop of the next, at least."""
_CONNECTIONS = 8
"""Those that users have while replicas are replaced."""
_IDLE = 2.0
"""Seconds after a restart in which clients can notice it."""
_LATE, _LATEST = 3.0, 30.0
"""Seconds by which a dependency is later than its callers, and for which it stays away at most."""
_BRIEFLY = 2.0
"""The grace period of an idle program whose way of stopping is not the subject of the experiment."""
_READABLE = 30.0
"""Seconds for a store that listens to accept queries."""


def applies(load: SteadyLoad, part: str, way: str, chosen: Collection[str], *, named: bool) -> bool:
    """Whether an event can happen to a part.  Unless it was ``named``, it is also left out if the Compose
    file or the lack of open connections rules its effect out."""
    service = load.subject.services[part]
    if not can_happen(load, way) or service.idle:
        return False
    if way == LATE_START:
        early = (named or not load.topology.waits_for(name, part) for name in load.topology.own_callers(part))
        return not load.topology.peers(part) and any(early)
    if part not in load.reach.services:
        return False
    if way == DEPLOY:
        return not service.what and _deployed_with(load, part, chosen)[:1] == [part]
    if load.topology.peers(part) or not load.topology.callers(part):
        return False
    if way == BACKLOG:
        return service.what == "RabbitMQ" and bool({*load.topology.callers(part)} & {*load.consumers})
    connections = load.subject.wait(load.subject.connections)
    return named or any(one.source != CLIENT and service_of(one.target) == part for one in connections)


def can_happen(load: SteadyLoad, way: str) -> bool:
    """Events need a sandbox on one machine, and two of them a load that can be interrupted."""
    scripted = isinstance(load.users, Scripted)
    return load.subject.operations is not None and (scripted or way in (DEPLOY, LATE_START))


async def event(x: Experimenter, load: SteadyLoad, target: Target, chosen: Collection[str]) -> Acted:
    """Interrupt the load for an event.  ``chosen``: the services that may be deployed; none: all."""
    restarts = {IDLE_RESTART: _restart_idle, LATE_START: _start_late, BACKLOG: _restart_with_backlog}
    await load.users.end(x)
    if target.way == DEPLOY:
        met = await _deploy(x, load, target, _deployed_with(load, target.part, chosen))
    else:
        met = await restarts[target.way](x, load, target)
    back = x.now
    began = met.began or x.now  # that a stopped service does not answer is no finding
    load.repaired |= dict.fromkeys((target.part, *met.together), x.now)
    await load.users.begin(x)
    await x.sleep(load.down)
    down = Downtime(target, began, began, back, back, met.seconds, met.not_back, loss=met.loss)
    return Acted(down, event=met)


def _processes(load: SteadyLoad, parts: Collection[str]) -> list[str]:
    return [name for name in load.subject.programs if service_of(name) in parts]


async def _stop(load: SteadyLoad, process: str, *, in_full: bool = False) -> bool:
    service, operations = load.subject.services[service_of(process)], load.subject.operations
    assert operations is not None
    grace = service.stop_seconds if in_full or service.what else min(_BRIEFLY, service.stop_seconds)
    return await awaited(operations.stop(process, grace))


async def _start(load: SteadyLoad, target: Target, process: str) -> str:
    """Returns why it did not start; empty if it did."""
    try:
        await awaited(load.subject.sandbox.start(process))
    except ComponentError as error:
        return str(error)
    patience = _READABLE if target.part in load.stores.latest else 0.0
    await awaited(load.stores.look(service_of(process), (), patience))
    return ""


async def _start_callers(load: SteadyLoad, names: Collection[str]) -> None:
    """Start them together.  The sandbox reports those that end."""

    async def start(process: str) -> None:
        with contextlib.suppress(ComponentError):
            await load.subject.sandbox.start(process)

    for task in [asyncio.ensure_future(start(process)) for process in _processes(load, names)]:
        await task


# -- a deployment -------------------------------------------------------------------------------------


def _deployed_with(load: SteadyLoad, part: str, chosen: Collection[str]) -> list[str]:
    reached = [name for name in load.topology.twins(part) if name in load.reach.services]
    return [name for name in reached if not chosen or name in chosen]


async def _deploy(x: Experimenter, load: SteadyLoad, target: Target, together: Sequence[str]) -> Event:
    """Stop a process in the middle of a request.  Then replace replicas and workers under load."""
    processes, kinds = _processes(load, together), load.reaching(*together)
    met = Event(together=together)
    if kinds:  # a balancer repeats reads elsewhere, which would hide that writes are cut off
        kind = max(kinds, key=lambda kind: (not kind.startswith("GET "), load.usual[kind]))
        met = await _stop_during(x, load, target, kind, processes, met)
    if kinds and not target.peers:
        return met
    if kinds:
        load.repaired |= dict.fromkeys(together, x.now)
    await load.begin_afresh(x, target)
    if kinds:
        await _connect_several(
            x, load, min(kinds, key=lambda kind: (not kind.startswith("GET "), load.usual[kind]))
        )
    met = replace(met, began=x.now, interrupted=True)
    for process in processes:
        pause = load.down if process == processes[0] else max(load.down, _APART)
        slowed = None if kinds else x.spawn(_slow_down(x, load, target.part, [process]))
        await x.sleep(pause if kinds else _SLOWED)
        met = await _replace(load, target, process, met, away=load.down / 2 if kinds else 0.0)
        if slowed is not None:
            await slowed
    if target.part in load.consumers and load.reach.careless(target.part) and not met.not_back:
        met = await _stop_with_backlog(x, load, target, met)
    await load.users.end(x)
    return met


async def _connect_several(x: Experimenter, load: SteadyLoad, kind: str) -> None:
    """Each worker of a balancer keeps its own list of failed replicas.  A light load needs one connection,
    and after its first error it may reconnect to a worker that has noticed nothing."""
    for task in [probe.send(x) for probe in await prepared(x, load.users, [kind] * _CONNECTIONS)]:
        await task


async def _stop_with_backlog(x: Experimenter, load: SteadyLoad, target: Target, met: Event) -> Event:
    """A worker that waits for a late answer has made its write already.  With a backlog, it is also stopped
    before that."""
    await load.until_whole(x)
    await x.control.pause(target.process)
    await x.sleep(_SLOWED)
    await x.control.resume(target.process)
    await x.sleep(_ACCEPTED / 10)
    return await _replace(load, target, target.process, met)


async def _replace(load: SteadyLoad, target: Target, process: str, met: Event, away: float = 0.0) -> Event:
    """``away``: the seconds before its start.  Without them, it is chance whether a request misses it."""
    in_time = await _stop(load, process, in_full=not met.killed)
    await awaited(asyncio.sleep(away))
    not_back = await _start(load, target, process)
    return replace(met, killed=met.killed or not in_time, not_back=not_back or met.not_back)


async def _stop_during(
    x: Experimenter, load: SteadyLoad, target: Target, kind: str, processes: Sequence[str], met: Event
) -> Event:
    """A failure counts only if the same request succeeds without the stop."""
    found: list[Done | None] = []
    for probe in await prepared(x, load.users, [kind]):
        slowed = x.spawn(_slow_down(x, load, target.part, processes))
        await x.sleep(_ACCEPTED)
        asked = probe.send(x, load.subject.services[target.part].stop_seconds + _READABLE)
        process = await _working_on(x, load, probe, processes)
        met = replace(met, interrupted=bool(process))
        met = await _replace(load, target, process or target.process, met)
        await asked
        await slowed
        found.append(probe.done if process else None)
    if not found:
        return await _replace(load, target, target.process, met)
    if (done := found[0]) is not None and done.outcome != "ok":
        for probe in await prepared(x, load.users, [kind]):
            slowed = x.spawn(_slow_down(x, load, target.part, processes))
            await x.sleep(_ACCEPTED)
            await probe.send(x)
            await slowed
            met = replace(met, dropped=done if probe.done and probe.done.code != done.code else None)
        met = replace(met, interrupted=met.dropped is not None)
    return met


def _called_by(load: SteadyLoad, part: str) -> list[str]:
    """The processes that a part calls, apart from its queue and its own callers.  A delay of those would
    hold up the request before it arrives."""
    called = {target for source, target, _ in load.reach.caused if source == part}
    return _processes(
        load,
        called
        - {load.reach.indirect.get(part, ""), *load.topology.twins(part), *load.topology.callers(part)},
    )


async def _slow_down(x: Experimenter, load: SteadyLoad, part: str, processes: Sequence[str]) -> None:
    if called := _called_by(load, part):
        rule = await x.control.disturb(called, list(processes), delay=_SLOWED)
        await x.sleep(_SLOWED_FOR)
        await x.control.heal(rule)


async def _working_on(x: Experimenter, load: SteadyLoad, probe: Probe, processes: Sequence[str]) -> str:
    """The process that has begun with a request; empty if the request ends too quickly."""
    begin, slowed = x.now, _called_by(load, service_of(processes[0]))
    least = _ACCEPTED if slowed else min(_ACCEPTED, max(_ACCEPTED / 5, load.usual[probe.kind] / 3))
    while probe.is_open:
        for one in await awaited(load.subject.connections()):
            if one.target in processes and least <= (one.waits or 0.0) <= x.now - begin:
                return one.target
        await x.sleep(0.005)
    return ""


# -- restarts -----------------------------------------------------------------------------------------


async def _restart_idle(x: Experimenter, load: SteadyLoad, target: Target) -> Event:
    await x.sleep(load.down / 2)  # workers finish their jobs
    await _stop(load, target.process)
    not_back = await _start(load, target, target.process)
    await x.sleep(_IDLE)
    return Event(seconds=_IDLE, not_back=not_back, steady=not load.system.failing(0.0))


async def _start_late(x: Experimenter, load: SteadyLoad, target: Target) -> Event:
    callers, operations = load.topology.own_callers(target.part), load.subject.operations
    assert operations is not None
    early = [name for name in callers if not load.topology.waits_for(name, target.part)]
    await x.sleep(load.down / 2)
    # Those who call others stop first, so that none of them loses a connection.
    callers.sort(key=lambda name: len({*load.topology.own_callers(name)} & {*callers}))
    for process in (process for name in (*callers, target.part) for process in _processes(load, [name])):
        await _stop(load, process)
    for process in _processes(load, early):
        await awaited(operations.launch(process))
    starts = [load.subject.programs[process].started.seconds for process in _processes(load, early)]
    begin = x.now
    while {*early} - {*await load.stay_down()} and x.now < begin + min(_LATEST, max(starts) + _LATE):
        await x.sleep(0.1)
    not_back = await _start(load, target, target.process)
    seconds = round(x.now - begin, 1)
    await _start_callers(load, {*callers} - {*await load.stay_down()})
    return Event(seconds=seconds, not_back=not_back)


async def _restart_with_backlog(x: Experimenter, load: SteadyLoad, target: Target) -> Event:
    """Queues are nearly empty while their consumers run, so a kill hardly shows what a broker forgets."""
    consumers = [name for name in load.topology.callers(target.part) if name in load.consumers]
    await x.sleep(load.down / 2)
    for process in _processes(load, consumers):
        await _stop(load, process)
    await load.undisturbed(x, load.down)
    before = await awaited(load.stores.look(target.part))
    await _stop(load, target.process)
    not_back = await _start(load, target, target.process)
    after = await awaited(load.stores.look(target.part))
    await _start_callers(load, consumers)
    if before is None or after is None or not before.sizes:
        return Event(not_back=not_back)
    fewer = [
        f"the queue {words_of(name.partition(' ')[2])} has {left} of {counted(size, 'message')}"
        for name, size in before.sizes.items()
        if (left := after.sizes.get(name, 0)) < size
    ]
    loss = Loss(", and ".join(fewer[:3]), "transient-messages") if fewer else None
    return Event(not_back=not_back, interrupted=True, loss=loss)
