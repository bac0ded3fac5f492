"""The steady load around a fault of whole parts: it runs until the system works, while the fault lasts, and
until everything works as before."""

from __future__ import annotations

import contextlib
import dataclasses
import re
from collections.abc import Awaitable, Callable, Collection, Sequence
from typing import cast

from msgspec.structs import replace

from polyarch.core import Done
from polyarch.core.control import Experimenter
from polyarch.core.records import Record
from polyarch.diagnosis.copy.observing.stores import Stores, loss_of
from polyarch.diagnosis.oracle.checkers.consequences import Answers
from polyarch.diagnosis.oracle.outages import BACKING_OFF, LiveOutage, Observed, Wait
from polyarch.diagnosis.oracle.usual.costs import repeated_writes, service_of
from polyarch.diagnosis.oracle.usual.reach import Call, call_of, delivered
from polyarch.diagnosis.oracle.usual.system import UsualSystem
from polyarch.diagnosis.oracle.usual.topology import Topology
from polyarch.diagnosis.oracle.ways import POWER, WAYS, kills
from polyarch.diagnosis.outages.downtimes import Acted, Aftermath, Downtime, Situation, Target, view_of
from polyarch.diagnosis.outages.load.users import Users
from polyarch.diagnosis.outages.plans import LoadPlan
from polyarch.diagnosis.outages.subject import Subject, awaited
from polyarch.experiment.probes.outage import Repair, break_process, healing
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.description.model import members_with
from polyarch.own_systems.instruments.messages import Ended, PowerCut
from polyarch.own_systems.products.product import Contents
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.faults import spec
from polyarch.runtimes.links.ledger import Exchange
from polyarch.runtimes.local.session import LocalControl

Action = Callable[[Experimenter, "SteadyLoad", Target], Awaitable[Acted]]
"""Causes faults and repairs them while the load runs."""

_LOOK = 0.25
"""Seconds between two looks at the system."""
_ENOUGH = 3
"""Number of requests of each kind that should start while a part is broken."""
_SHORTEST, _LONGEST = 1.0, 5.0
"""Seconds for which a part is broken, depending on how slow the system is."""
_AVOIDED, _REMEMBERED = 12.0, 15.0
"""Seconds after which programs have forgotten a failure (nginx avoids a server for 10), and for which that
is awaited."""
_FAILOVER, _OF_STORES = 15.0, 45.0
"""Seconds for which a replica stays dead if nothing takes over.  Sentinel and Patroni wait for 30."""
_MEETING = 10.0
"""Seconds in which the replicas of a store catch up, and Sentinel learns of them."""
_PATIENCE, _HOPE = 40.0, 3.0
"""Seconds for a recovery; the second value: if a service has ended that nothing restarts."""
_JOINING = 330.0
"""Seconds for which it may wait for its group before that."""
_ERASES = re.compile(r"(?i)(DROP (TABLE|SCHEMA|DATABASE)|TRUNCATE|FLUSHALL|FLUSHDB)\b")


class Strike(Record, frozen=True):
    """A fault that is in place."""

    target: Target
    kill: float
    struck: float
    undo: Repair
    before: Contents | None = None
    cut: PowerCut | None = None


class SteadyLoad:
    """The users of a system whose normal behaviour is known, and the steps of which actions consist."""

    def __init__(self, trial: Trial, users: Users, system: UsualSystem, stores: Stores) -> None:
        self.trial, self.users, self.system, self.stores = trial, users, system, stores
        self.subject, self.reach = cast("Subject", stores.subject), system.reach
        self.usual = dict(system.durations)
        """The kinds of request that still work, with their durations."""
        self.busy = set(system.busy)
        few = _ENOUGH * len(system.regular) / self.users.rate
        self.down = round(min(_LONGEST, max(_SHORTEST, few, 4 * max(self.usual.values(), default=0.0))), 1)
        clusters = {name: members_with(self.subject.description, name) for name in self.subject.parts}
        self.topology = Topology(self.subject, self.reach, system.links, clusters)
        self.consumers = self.topology.consumers
        self.answers = Answers()
        self.answers.learn(system.history)
        self.waits: dict[str, list[Wait]] = {}
        """By the part that hung."""
        self._ended: list[Ended] = []
        self._first = 0
        self._erasures: list[Call] = []
        self.repaired: dict[str, float] = {}
        """When each service was last repaired."""

    def reaching(self, *parts: str) -> list[str]:
        """The kinds of request on which one of these parts works before they are answered."""
        return [kind for kind in self.usual if {*parts} & {*self.reach.direct.get(kind, ())}]

    def around(self, plan: LoadPlan, action: Action) -> Observed:
        """The action strikes a process of the plan's part: one that gets requests, if there is one."""
        part, way, first = plan.part, plan.way, len(self.users.history)
        process = min((name for name in self.busy if service_of(name) == part), default=f"{part}-0")
        target = Target(part, process, way, self.topology.peers(part), self._balanced(part))
        self.trial.phase(f"{WAYS[way].words.doing} {process}")
        victims = [one.process for one in plan.schedule if one.way == POWER]
        if way == POWER and not victims:
            victims = [process]
        if victims:
            self.subject.wait(lambda: self.subject.sandbox.watch_disks(victims))
        seen = self.trial.perform(lambda x: self._experiment(x, target, action, victims))
        if victims:
            self.subject.wait(lambda: self.subject.sandbox.watch_disks([]))
        changed = self.answers.changed(self.users.history[first:])
        lasting: Sequence[str] = ()
        if changed and not self.trial.session.losses:
            self.trial.phase("comparing answers with those before")
            lasting = self.answers.lasting(self.trial.perform(lambda x: self.undisturbed(x, self.down)))
        return dataclasses.replace(seen, changed=changed, lasting=lasting)

    async def undisturbed(self, x: Experimenter, seconds: float) -> Sequence[Done]:
        """Send the load without any fault."""
        first = len(self.users.history)
        await self.users.begin(x)
        await x.sleep(seconds)
        await self.users.end(x)
        return self.users.history[first:]

    def _balanced(self, part: str) -> list[str]:
        """The kinds of request that were seen to reach several replicas of one of the user's programs."""
        services = self.subject.services
        twins = (
            set()
            if services[part].what or part in self.system.members
            else {part, *self.topology.peers(part)}
        )
        reached = {kind: twins & {*self.reach.direct.get(kind, ())} for kind in self.usual}
        return [kind for kind, names in reached.items() if sum(services[name].replicas for name in names) > 1]

    async def _experiment(
        self, x: Experimenter, target: Target, action: Action, losing_power: Sequence[str]
    ) -> Observed:
        situation = await self._situation(x, target)
        if losing_power:  # only the writes of this experiment can be lost
            await x.sleep(self.down)
        self._erasures = []
        acted = await action(x, self, target)
        down = acted.downtime
        muted = await self._exchanges() if WAYS[target.way].answers_only else []
        recovered = await self._until_recovered(x, down.back, _HOPE if down.not_back else _PATIENCE)
        end = x.now
        if not recovered and not down.not_back:
            recovered = await self._works_without_load(x)
        idle = await self._idle_consumers(x, [one.target.part for one in acted.faults]) if recovered else []
        acted = await self._with_replicas_compared(acted)
        await self.users.end(x)
        hit = [done for done in self._recent() if done.end >= down.kill and done.intended <= end]
        hit.sort(key=lambda done: done.intended)
        retried = self._retried(down, hit, muted)
        ended, stay_down = await self._crashes(acted)
        queues = await awaited(self.stores.waiting()) if idle or {*ended} & {*self.consumers} else {}
        await self._revive(x, idle, recovered=recovered)
        await self._exchanges()
        aftermath = Aftermath(
            recovered=recovered, end=end, hit=hit, retried=retried, ended=ended, stay_down=stay_down,
            idle=idle, queues=queues, erasure=next(iter(self._erasures), None),
        )  # fmt: skip
        return view_of(situation, acted, aftermath)

    async def _situation(self, x: Experimenter, target: Target) -> Situation:
        """Begin the load of an experiment."""
        part, reach = target.part, self.reach
        await x.client.turn_to(tuple(self.system.members))
        if target.peers and part in self.stores.names:
            await x.sleep(_MEETING)
        self._first = len(self.users.history)
        working = await self.begin_afresh(x, target)
        return Situation(
            usual=self.usual,
            reached=target.process in working or part in reach.subscribers,
            consumers=self.consumers,
            exercised=reach.services,
            careless=reach.careless(part) if part in self.consumers and kills(target.way) else "",
            reaches={kind: reach.direct.get(kind, []) for kind in self.usual},
        )

    async def _works_without_load(self, x: Experimenter) -> bool:
        if {*await self.stay_down()} - {*self.consumers}:
            return False
        await self.users.end(x)
        works = await self.users.control(x, self.system.regular & {*self.usual})
        await self.users.begin(x)
        return works

    async def _with_replicas_compared(self, acted: Acted) -> Acted:
        faults = [await self._compared(one) if one.target.peers else one for one in acted.faults]
        if acted.scheduled:
            return replace(acted, scheduled=tuple(faults))
        return replace(acted, downtime=faults[0])

    def _retried(self, down: Downtime, hit: Sequence[Done], muted: Sequence[Exchange]) -> str:
        asked = [done.name for done in hit if done.intended < down.restart]
        during = [e for e in muted if down.kill <= e.start - self.subject.epoch < down.restart]
        return repeated_writes(self.system.costs, asked, during, self.topology.replicas)

    async def _crashes(self, acted: Acted) -> tuple[dict[str, str], tuple[str, ...]]:
        """The causes by service, and the services that stay down.  A failed start is not a crash."""
        failed = {one.target.part for one in acted.faults if one.not_back}
        stay_down = tuple(name for name in dict.fromkeys(await self.stay_down()) if name not in failed)
        ended = {service_of(one.process): one.cause for one in self._ended}
        return {name: cause for name, cause in ended.items() if name not in failed}, stay_down

    async def begin_afresh(self, x: Experimenter, target: Target) -> set[str]:
        """Begin the load, and wait until earlier faults are forgotten.  Returns the processes that work."""
        await self._reset_balancers(x)
        await self._exchanges()
        await self.users.begin(x)
        if repaired := [self.repaired[peer] for peer in target.peers if peer in self.repaired]:
            # Requests may reach a replica again while one worker of a balancer still avoids it.
            await x.sleep(max(0.0, max(repaired) + _AVOIDED - x.now))
        return await self.until_whole(x)

    async def _reset_balancers(self, x: Experimenter) -> None:
        """Restart each nginx that may still avoid a repaired replica, which is quicker than waiting."""
        services, balancers = self.subject.services, set[str]()
        for part, repaired in list(self.repaired.items()):
            callers = {caller for caller, called, _ in self.reach.caused if called == part}
            balanced = callers and all(
                name in services and services[name].what == "nginx" for name in callers
            )
            if balanced and x.now < repaired + _AVOIDED and self.topology.peers(part):
                balancers |= callers
                del self.repaired[part]
        await self.subject.restart(x, balancers)

    async def strike(self, x: Experimenter, target: Target, drain: float = 0.0) -> Strike:
        """Begin a fault.  ``drain``: the seconds for which a kill lets the requests in progress end."""
        if target.part not in self.subject.parts and (operations := self.subject.operations):  # a stand-in
            host, kill = replace(target, process=target.part), x.now
            await awaited(operations.disturb_host(host.part, host.way))
            return Strike(host, kill, x.now, lambda: awaited(operations.disturb_host(host.part, "")))
        before = await awaited(self.stores.watched(target.part)) if kills(target.way) else None
        kill = x.now
        if target.way == "crash" and self.subject.operations:
            await awaited(self.subject.operations.withdraw(target.process, has_peers=bool(target.peers)))
            under_way, since = self.users.under_way, x.now
            while x.now < since + drain and under_way(0.0) > under_way(since):
                await x.sleep(drain / 20)
        if target.given is None:
            repair = await break_process(x.control, target.process, target.way)
        else:
            repair = healing(x.control, await spec.disturb(x.control, target.given))
        cut = cast("LocalControl", x.control).power_cuts[-1] if target.way == POWER else None
        return Strike(target, kill, x.now, repair, before, cut)

    async def repair(self, x: Experimenter, strike: Strike, seconds: float) -> Downtime:
        """End a fault that was held for some seconds."""
        target, restart, not_back = strike.target, x.now, ""
        try:
            await strike.undo()
        except ComponentError as error:
            not_back = str(error)
        back = self.repaired[target.part] = x.now
        down = Downtime(
            target, strike.kill, strike.struck, restart, back, seconds, not_back, strike.before, strike.cut
        )
        if target.peers:
            return down
        down = await self._compared(down)  # at once, before new writes hide the loss
        # A database listens while it recovers, which is not its clients' fault.
        return replace(down, back=x.now) if down.compared else down

    def _recent(self) -> list[Done]:
        return [done for done in self.users.history[self._first :] if done.name in self.usual]

    async def _exchanges(self) -> list[Exchange]:
        found = await awaited(self.subject.sandbox.exchanges())
        for call in (call_of(one) for one in found if _ERASES.match(one.what)):
            routine = call in self.reach.caused or self.reach.is_background(call)
            if not routine and not self.subject.is_cache(call[1]) and call[1] not in self.stores.ignored:
                self._erasures.append(call)
        return found

    def _failing(self, since: float) -> set[str]:
        """The regular kinds of request without a success after that time and after the latest trouble."""
        recent, outage = self._recent(), LiveOutage(frozenset(), self.usual)
        bad = (
            d.intended
            for d in recent
            if d.outcome != "ok" or (outage.stalled(d) and d.intended < since + _HOPE)
        )
        since = max((since, *bad))
        return (self.system.regular & {*self.usual}) - {done.name for done in recent if done.intended > since}

    async def until_whole(self, x: Experimenter) -> set[str]:
        """Wait until all requests succeed, and all processes work that did so at first.  Returns those that
        work."""
        begin, working = x.now, set[str]()
        while x.now < begin + _REMEMBERED:
            await x.sleep(_LOOK)
            working |= self.reach.busy(await self._exchanges())
            if self.busy <= working and not self._failing(begin):
                break
        self.busy = working  # a standby has taken over, or a cache answers
        return working

    async def hold(self, x: Experimenter, strike: Strike) -> float:
        """Keep the part broken until requests have met the fault; a replica until others have taken
        over.  Returns the seconds that this took."""
        target = strike.target
        await x.sleep(self.down)
        seconds = self.down
        limit = _OF_STORES if target.part in self.stores.names else _FAILOVER
        while x.now < strike.struck + limit:
            tried = [done for done in self._recent() if done.intended >= strike.struck]
            failing = (self.system.regular & {*self.usual}) - {d.name for d in tried if d.outcome == "ok"}
            if {*target.balanced} - failing:
                failing -= {*target.balanced}
            if target.peers and WAYS[target.way].isolates:
                if not failing:
                    await x.sleep(max(self.usual.values(), default=0.0))  # so that these successes count
                    break
            elif len(tried) >= _ENOUGH or self.users.under_way(strike.kill):
                break
            await x.sleep(_LOOK)
            seconds = round(x.now - strike.struck, 1)
        return seconds

    async def _until_recovered(self, x: Experimenter, since: float, patience: float) -> bool:
        """Wait until all requests succeed for some time."""
        calm = 0
        while calm < 2:
            await x.sleep(_LOOK)
            calm = 0 if self._failing(since) else calm + 1
            hopeless = {*await self.stay_down()} - {*self.consumers}
            if not calm and x.now > since + (_HOPE if hopeless else patience):
                return False
        return True

    async def stay_down(self) -> list[str]:
        """The services that have ended, and that nothing restarts."""
        self._ended += await awaited(self.subject.sandbox.ended())
        ends = ((service_of(one.process), one.status) for one in self._ended)
        return [name for name, status in ends if not self.subject.services[name].returns_after(status)]

    async def _idle_consumers(self, x: Experimenter, broken: Collection[str]) -> list[str]:
        """The consumers that run, but do not take up their work again."""
        await self._exchanges()
        begin, exchanges, idle = x.now, list[Exchange](), list(self.consumers)
        connections = await awaited(self.subject.connections())
        latest = begin + _JOINING
        while idle and x.now < begin + BACKING_OFF:
            await x.sleep(_LOOK)
            if any(one.joining for one in connections):
                begin = min(x.now, latest)
            exchanges += await self._exchanges()
            before, connections = connections, await awaited(self.subject.connections())
            served = {name for name, _ in delivered(before, connections)} & self.reach.subscribers
            done = {*await self.stay_down(), *served}
            idle = [
                name for name in idle if name not in done and not self.reach.consumes(name, exchanges, broken)
            ]
        return idle

    async def _compared(self, down: Downtime) -> Downtime:
        """Compare the contents of a store, or of the one that has taken over, with those before."""
        target, before = down.target, down.before
        if before is None or not before.primary or before.unit == "message":
            return down  # messages leave a broker in any case; see the event ``backlog``
        if down.cut and down.cut.dropped and not before.guarantees.durable:
            before.forgets.setdefault("", "unsynced")
        after = await awaited(self.stores.look(target.part, before.sizes, _REMEMBERED))
        for peer in target.peers:
            other = await awaited(self.stores.look(peer, before.sizes))
            after = other if other is not None and other.primary else after
        if after is None:
            return down
        return replace(down, compared=True, loss=loss_of(before, after, self.stores.volatile[target.part]))

    async def _revive(self, x: Experimenter, idle: Sequence[str], *, recovered: bool) -> None:
        """Restart what has ended or is stuck, so that the next experiment begins with a working system.  The
        kinds of request that fail even then are given up."""
        ended, self._ended = dict.fromkeys(one.process for one in self._ended), []
        for process in ended:
            with contextlib.suppress(ComponentError):
                await awaited(self.subject.programs[process].revive())
        await self.subject.restart(x, idle)
        if recovered or await self._works(x, _REMEMBERED if ended else 0.0):
            return
        await self.subject.restart(x, [name for name in self.subject.parts if name not in self.stores.names])
        await self.subject.set_up_again(x)
        if not await self._works(x, _REMEMBERED):
            working = {done.name for done in self._recent() if done.outcome == "ok"}
            self.usual = {kind: took for kind, took in self.usual.items() if kind in working}
        await awaited(self.subject.sandbox.ended())
        self._ended = []

    async def _works(self, x: Experimenter, patience: float) -> bool:
        self._first = len(self.users.history)
        await self.users.begin(x)
        works = await self._until_recovered(x, x.now, max(patience, self.down))
        await self.users.end(x)
        return works or bool(patience and await self.users.control(x, self.system.regular & {*self.usual}))
