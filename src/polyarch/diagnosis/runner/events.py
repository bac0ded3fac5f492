"""The events of everyday operation: a deployment, a restart while idle, a dependency that starts late, and
the restart of a broker in which messages wait."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Collection, Sequence

from polyarch.components.base import ComponentError
from polyarch.core import Done
from polyarch.core.control import Experimenter
from polyarch.diagnosis.load.costs import service_of
from polyarch.diagnosis.load.users import Scripted
from polyarch.diagnosis.runner.breaking import Observed
from polyarch.diagnosis.runner.holding import Holder
from polyarch.diagnosis.runner.probes import Probe, prepared
from polyarch.diagnosis.stores import Loss, counted
from polyarch.diagnosis.subject import awaited
from polyarch.diagnosis.ways import BACKLOG, DEPLOY, IDLE_RESTART, LATE_START
from polyarch.own_systems.sandbox.messages import CLIENT
from polyarch.own_systems.workload.statuses import words_of

_SLOWED, _SLOWED_FOR = 0.8, 1.5
"""Seconds by which the answers to a service are delayed so that its work is in progress when it is told to
stop, and for which they are."""
_ACCEPTED = 0.1
"""Seconds after which a process has certainly begun with a request."""
_IDLE = 2.0
"""Seconds after a restart in which clients can notice it."""
_LATE, _LATEST = 3.0, 30.0
"""Seconds by which a dependency is later than its callers, and for which it stays away at most."""
_BRIEFLY = 2.0
"""The grace period of an idle program whose way of stopping is not the subject of the experiment."""
_READABLE = 30.0
"""Seconds for a store that listens to accept queries."""


class Operator(Holder):
    """Does to a system what its operators do, besides breaking its parts."""

    chosen: Collection[str] = ()
    """The services that may be deployed; none: all."""

    def applies(self, part: str, way: str, *, named: bool) -> bool:
        """Whether an event can happen to a part.  Unless it was ``named``, it is also left out if the Compose
        file or the lack of open connections rules its effect out."""
        service = self.subject.services[part]
        if not self.can(way) or service.idle:
            return False
        if way == LATE_START:
            early = (named or not self._waits_for(name, part) for name in self._own_callers(part))
            return not self.peers(part) and any(early)
        if part not in self.reach.services:
            return False
        if way == DEPLOY:
            return not service.what and self._deployed_with(part)[:1] == [part]
        if self.peers(part) or not self.callers(part):
            return False
        if way == BACKLOG:
            return service.what == "RabbitMQ" and bool({*self.callers(part)} & {*self.consumers})
        connections = self.subject.wait(self.subject.connections)
        return named or any(one.source != CLIENT and service_of(one.target) == part for one in connections)

    def can(self, way: str) -> bool:
        """Events need a sandbox on one machine, and two of them a load that can be interrupted."""
        scripted = isinstance(self.users, Scripted)
        return self.subject.operations is not None and (scripted or way in (DEPLOY, LATE_START))

    async def _fault(self, x: Experimenter, seen: Observed) -> None:
        events = {
            DEPLOY: self._deploy, IDLE_RESTART: self._restart_idle, LATE_START: self._start_late,
            BACKLOG: self._restart_with_backlog,
        }  # fmt: skip
        if seen.way not in events:
            await super()._fault(x, seen)
            return
        await self.users.end(x)
        await events[seen.way](x, seen)
        outage = seen.outage  # that a stopped service does not answer is no finding
        outage.restart = outage.back = x.now
        outage.kill = outage.struck = outage.kill or x.now
        self._repaired |= dict.fromkeys((seen.part, *seen.together), x.now)
        await self.users.begin(x)
        await x.sleep(self.down)

    def _processes(self, parts: Collection[str]) -> list[str]:
        return [name for name in self.subject.programs if service_of(name) in parts]

    async def _stop(self, process: str, *, in_full: bool = False) -> bool:
        service, operations = self.subject.services[service_of(process)], self.subject.operations
        assert operations is not None
        grace = service.stop_seconds if in_full or service.what else min(_BRIEFLY, service.stop_seconds)
        return await awaited(operations.stop(process, grace))

    async def _start(self, seen: Observed, process: str) -> None:
        try:
            await awaited(self.subject.sandbox.start(process))
        except ComponentError as error:
            seen.not_back = str(error)
        else:
            await awaited(
                self.stores.look(service_of(process), (), _READABLE * (seen.part in self.stores.latest))
            )

    async def _start_callers(self, names: Collection[str]) -> None:
        """Start them together.  The sandbox reports those that end."""

        async def start(process: str) -> None:
            with contextlib.suppress(ComponentError):
                await self.subject.sandbox.start(process)

        for task in [asyncio.ensure_future(start(process)) for process in self._processes(names)]:
            await task

    # -- a deployment -------------------------------------------------------------------------------------

    def _deployed_with(self, part: str) -> list[str]:
        reached = [name for name in self.twins(part) if name in self.reach.services]
        return [name for name in reached if not self.chosen or name in self.chosen]

    async def _deploy(self, x: Experimenter, seen: Observed) -> None:
        """Stop a process in the middle of a request.  Then replace replicas and workers under load."""
        seen.together = self._deployed_with(seen.part)
        processes, kinds = self._processes(seen.together), self.reaching(*seen.together)
        if kinds:  # a balancer repeats reads elsewhere, which would hide that writes are cut off
            kind = max(kinds, key=lambda kind: (not kind.startswith("GET "), self.usual[kind]))
            await self._stop_during(x, seen, kind, processes)
        if kinds and not seen.peers:
            return
        await self.users.begin(x)
        await self._until_whole(x)
        seen.outage.kill, seen.interrupted = x.now, True
        for process in processes:
            slowed = None if kinds else x.spawn(self._slow_down(x, seen.part, [process]))
            await x.sleep(self.down if kinds else _SLOWED)
            await self._replace(seen, process)
            if slowed is not None:
                await slowed
        await self.users.end(x)

    async def _replace(self, seen: Observed, process: str) -> None:
        seen.killed |= not await self._stop(process, in_full=not seen.killed)
        await self._start(seen, process)

    async def _stop_during(
        self, x: Experimenter, seen: Observed, kind: str, processes: Sequence[str]
    ) -> None:
        """A failure counts only if the same request succeeds without the stop."""
        found: list[Done | None] = []
        for probe in await prepared(x, self.users, [kind]):
            slowed = x.spawn(self._slow_down(x, seen.part, processes))
            await x.sleep(_ACCEPTED)
            asked = probe.send(x, self.subject.services[seen.part].stop_seconds + _READABLE)
            process = await self._working_on(x, probe, processes)
            seen.interrupted = bool(process)
            await self._replace(seen, process or seen.process)
            await asked
            await slowed
            found.append(probe.done if process else None)
        if not found:
            await self._replace(seen, seen.process)
        elif (done := found[0]) is not None and done.outcome != "ok":
            for probe in await prepared(x, self.users, [kind]):
                slowed = x.spawn(self._slow_down(x, seen.part, processes))
                await x.sleep(_ACCEPTED)
                await probe.send(x)
                await slowed
                seen.dropped = done if probe.done and probe.done.code != done.code else None
            seen.interrupted = seen.dropped is not None

    def _called_by(self, part: str) -> list[str]:
        """The processes that a part calls, apart from its queue and its own callers.  A delay of those would
        hold up the request before it arrives."""
        called = {target for source, target, _ in self.reach.caused if source == part}
        return self._processes(
            called - {self.reach.indirect.get(part, ""), *self.twins(part), *self.callers(part)}
        )

    async def _slow_down(self, x: Experimenter, part: str, processes: Sequence[str]) -> None:
        if called := self._called_by(part):
            rule = await x.control.disturb(called, list(processes), delay=_SLOWED)
            await x.sleep(_SLOWED_FOR)
            await x.control.heal(rule)

    async def _working_on(self, x: Experimenter, probe: Probe, processes: Sequence[str]) -> str:
        """The process that has begun with a request; empty if the request ends too quickly."""
        begin, slowed = x.now, self._called_by(service_of(processes[0]))
        least = _ACCEPTED if slowed else min(_ACCEPTED, max(_ACCEPTED / 5, self.usual[probe.kind] / 3))
        while probe.is_open:
            for one in await awaited(self.subject.connections()):
                if one.target in processes and least <= (one.waits or 0.0) <= x.now - begin:
                    return one.target
            await x.sleep(0.005)
        return ""

    # -- restarts -----------------------------------------------------------------------------------------

    async def _restart_idle(self, x: Experimenter, seen: Observed) -> None:
        await x.sleep(self.down / 2)  # workers finish their jobs
        await self._stop(seen.process)
        await self._start(seen, seen.process)
        await x.sleep(_IDLE)
        seen.seconds, seen.steady = _IDLE, not self.prover.failing(0.0)

    def _own_callers(self, part: str) -> list[str]:
        """Including those that connect to the part at their start, and not for any request."""
        services = self.subject.services
        names = {*self.callers(part), *(a for a, b in self.prover.links if b == part)} - {part}
        return [n for n in self.subject.parts if n in names and not services[n].what and not services[n].idle]

    def _waits_for(self, name: str, part: str) -> bool:
        """Whether Compose starts a service only when a part is healthy."""
        needs = self.subject.services[name].needs if name in self.subject.services else {}
        return needs.get(part) == "healthy" or any(self._waits_for(other, part) for other in needs)

    async def _start_late(self, x: Experimenter, seen: Observed) -> None:
        callers, operations = self._own_callers(seen.part), self.subject.operations
        assert operations is not None
        early = [name for name in callers if not self._waits_for(name, seen.part)]
        await x.sleep(self.down / 2)
        # Those who call others stop first, so that none of them loses a connection.
        callers.sort(key=lambda name: len({*self._own_callers(name)} & {*callers}))
        for process in (process for name in (*callers, seen.part) for process in self._processes([name])):
            await self._stop(process)
        for process in self._processes(early):
            await awaited(operations.launch(process))
        starts = [self.subject.programs[process].started.seconds for process in self._processes(early)]
        begin = x.now
        while {*early} - {*await self._stay_down()} and x.now < begin + min(_LATEST, max(starts) + _LATE):
            await x.sleep(0.1)
        await self._start(seen, seen.process)
        seen.seconds = round(x.now - begin, 1)
        await self._start_callers({*callers} - {*await self._stay_down()})

    async def _restart_with_backlog(self, x: Experimenter, seen: Observed) -> None:
        """Queues are nearly empty while their consumers run, so a kill hardly shows what a broker forgets."""
        consumers = [name for name in self.callers(seen.part) if name in self.consumers]
        await x.sleep(self.down / 2)
        for process in self._processes(consumers):
            await self._stop(process)
        await self.users.begin(x)
        await x.sleep(self.down)
        await self.users.end(x)
        before = await awaited(self.stores.look(seen.part))
        await self._stop(seen.process)
        await self._start(seen, seen.process)
        after = await awaited(self.stores.look(seen.part))
        if before is not None and after is not None and before.sizes:
            seen.interrupted = True
            fewer = [
                f"the queue {words_of(name.partition(' ')[2])} has {left} of {counted(size, 'message')}"
                for name, size in before.sizes.items()
                if (left := after.sizes.get(name, 0)) < size
            ]
            seen.loss = Loss(", and ".join(fewer[:3]), "transient-messages") if fewer else None
        await self._start_callers(consumers)
