"""Keeps a single fault in place until every step of a visit has met it, and the callers' timeouts have
fired."""

from __future__ import annotations

import math

import msgspec

from polyarch.core import Task
from polyarch.core.control import Experimenter
from polyarch.diagnosis.load.proof import Prover
from polyarch.diagnosis.record import Wait
from polyarch.diagnosis.runner.breaking import Breaker, Observed
from polyarch.diagnosis.runner.probes import prepared, shielded
from polyarch.diagnosis.runner.timeouts import Stopwatch
from polyarch.diagnosis.stores import Stores
from polyarch.diagnosis.subject import awaited
from polyarch.diagnosis.ways import WAYS, kills
from polyarch.own_systems.workload.statuses import CONNECTIONS

_UNMEASURED = 5.0
"""Seconds for which a fault stays while requests wait, if their timeouts are not known."""
_PILING_UP = 8.0
"""Seconds for which requests may pile up in front of a hanging part.  Users give up after 10."""
_SEVERAL, _ANSWERED = 3, 1.5
"""Probes for each later step of a visit, and the seconds that are left to the last of them."""
_LOOK = 0.1


class Holder(Breaker):
    """Breaks one part at a time."""

    def __init__(self, prover: Prover, stores: Stores, longest: float) -> None:
        """``longest``: the seconds for which a timeout is awaited."""
        super().__init__(prover, stores)
        self.longest = longest
        self._waits: dict[str, list[Wait]] = {}
        """By the part that hung."""

    def reaching(self, *parts: str) -> list[str]:
        """The kinds of request on which one of these parts works before they are answered."""
        return [kind for kind in self.usual if {*parts} & {*self.reach.direct.get(kind, ())}]

    def callers(self, part: str) -> list[str]:
        """The other services that call a part for the users' requests, or that get their jobs from it."""
        names = {source for source, target, _ in self.reach.caused if target == part}
        names |= {name for name in self.consumers if self.reach.indirect[name] == part}
        return [name for name in self.subject.parts if name in names - {part, *self.peers(part)}]

    def twins(self, part: str) -> list[str]:
        """A part and its peers, in the order of the file."""
        return [name for name in self.subject.parts if name in (part, *self.peers(part))]

    async def _fault(self, x: Experimenter, seen: Observed) -> None:
        if not WAYS[seen.way].isolates or not self.callers(seen.part):
            await super()._fault(x, seen)
            return
        replicated_store = seen.peers and self.subject.services[seen.part].what
        measured = any(peer in self._waits for peer in seen.peers if peer != seen.part)
        timed = seen.way == "pause" and self.subject.operations and not (replicated_store or measured)
        for task in await (self._hang(x, seen) if timed else self._isolate(x, seen)):
            await task

    async def _isolate(self, x: Experimenter, seen: Observed) -> list[Task]:
        kinds = self.reaching(seen.part)
        probes = await prepared(x, self.users, shielded(self.users, kinds, kinds))
        repair = await self._strike(x, seen)
        tasks, begin = [probe.send(x) for probe in probes], x.now
        await self._hold(x, seen)
        waits = [wait for name in self.twins(seen.part) for wait in self._waits.get(name, ())]
        held = x.now
        if waits and not kills(seen.way):
            await x.sleep(max(0.0, begin + _until_fired(waits) + self.down - x.now))
        else:
            under_way, early = self.users.under_way, begin + self.down / 2
            while x.now < begin + _UNMEASURED and under_way(begin) > under_way(early):
                await x.sleep(_LOOK)
        if x.now > held + 2 * _LOOK:
            seen.prolonged, seen.seconds = True, round(x.now - begin, 1)
        await self._repair(x, seen, repair)
        return tasks

    async def _hang(self, x: Experimenter, seen: Observed) -> list[Task]:
        """Time single requests first.  The load then shows whether other requests suffer too."""
        part, twins = seen.part, self.twins(seen.part)
        await self.users.end(x)
        kinds = self.reaching(*twins)
        bystanders = [] if seen.peers or not kinds else [kind for kind in self.usual if kind not in kinds]
        # The load will not get beyond the first step of each visit that needs the part.
        later = shielded(self.users, kinds, kinds) if bystanders else []
        needing = await prepared(x, self.users, later * _SEVERAL)
        later = shielded(self.users, kinds, bystanders)
        others = await prepared(x, self.users, sorted(later * _SEVERAL))
        if any(name in self.reach.indirect for name in self.callers(part)):
            queues = (self.reach.indirect[name] for name in self.consumers)
            kinds = list(dict.fromkeys(kinds + self.reaching(*queues)))
        replicas = sum(self.subject.services[name].replicas for name in twins)
        probes = await prepared(x, self.users, [kind for kind in kinds for _ in range(replicas)])
        repair = await self._strike(x, seen)
        watch = Stopwatch(self.subject, self.reach, seen.process, self.longest)
        watching, loaded = x.spawn(watch.run(x, probes)), _PILING_UP if bystanders else self.down
        until = x.now + max(self.longest - loaded / 2, 0.8 * self.longest)
        while watch.waits is None and (x.now < until or watch.sending):
            await x.sleep(_LOOK)
        watch.quiet, begin = False, x.now
        await self.users.begin(x)
        tasks = [probe.send(x) for probe in needing]
        if bystanders:  # as many must wait as in a long outage, or a large pool would never fill up
            slow = [wait for wait in watch.waits or () if wait.waited_s > _PILING_UP]
            if endless := {probe.kind for probe in probes if probe.is_open}:
                self.users.catch_up(x, endless, math.inf)
            elif slow:
                self.users.catch_up(x, {wait.request for wait in slow}, _until_fired(slow) - _PILING_UP)
        await self._hold(x, seen)
        await watching
        waits = [msgspec.structs.replace(w, caller=self.twins(w.caller)[0]) for w in watch.waits or ()]
        seen.waits = self._waits[part] = list(dict.fromkeys(waits))
        if all(wait.gave_up for wait in waits):
            loaded = min(_PILING_UP, _until_fired(waits) + self.down + 3.0 * bool(bystanders))
        await x.sleep(max(0.0, begin + loaded - _ANSWERED * bool(others) - x.now))
        for probe in others:
            tasks.append(probe.send(x))
            await x.sleep(min(_LOOK, 1 / self.users.rate))
        await x.sleep(_ANSWERED * bool(others))
        calls = [c for c in await awaited(self.subject.connections()) if c.target == seen.process and c.waits]
        # If each waiting request has a call of its own, all need the part, as when a cache has expired.
        # If our own connections are used up, the others wait for those.
        seen.piled_up = self.users.under_way(seen.outage.struck)
        if not 0 < seen.piled_up <= len(calls) + 1 and seen.piled_up < CONNECTIONS:
            seen.bystanders = bystanders
        seen.prolonged, seen.seconds = True, round(x.now - seen.outage.struck, 1)
        await self._repair(x, seen, repair)
        return [*watch.tasks, *tasks]


def _until_fired(waits: list[Wait]) -> float:
    """The seconds after which the callers that have a timeout have given up."""
    return max((wait.waited_s if wait.gave_up else wait.timeout_s or 0.0 for wait in waits), default=0.0)
