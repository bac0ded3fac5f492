"""A session on the simulator."""

from __future__ import annotations

import contextlib
import dataclasses
from collections.abc import Callable, Coroutine, Iterator, Mapping, Sequence
from contextvars import ContextVar
from functools import partial
from typing import Any, TypeVar

from polyarch.core import Architecture, Node, System, Task
from polyarch.core.control import Caused, Control, Experimenter, Traffic, Use
from polyarch.core.messages import schema_of
from polyarch.core.placement import Placement
from polyarch.runtimes.base import EXPERIMENTER, Rates, Rule, Session, describe_bug, given, resolve
from polyarch.runtimes.sim.agenda import no_collector, ns
from polyarch.runtimes.sim.calibrated import CalibratedProcess, Machine
from polyarch.runtimes.sim.costs import WorkCosts, charged
from polyarch.runtimes.sim.events import Until
from polyarch.runtimes.sim.host import Host
from polyarch.runtimes.sim.kernel import Kernel
from polyarch.runtimes.sim.network import LOOPBACK, Network, OneMachine, Regional
from polyarch.runtimes.sim.nodes import SimEnv
from polyarch.runtimes.sim.pools import Pools
from polyarch.runtimes.sim.restarts import restart_seconds

T = TypeVar("T")
_before_boot: ContextVar[Callable[[System], None] | None] = ContextVar("before_boot", default=None)


@contextlib.contextmanager
def before_boot(look: Callable[[System], None]) -> Iterator[None]:
    """Show the system of each new simulation to a function, when it is built and none of its nodes runs."""
    token = _before_boot.set(look)
    try:
        yield
    finally:
        _before_boot.reset(token)


def clients_of(network: Network | None, placement: Placement = Placement()) -> tuple[str, ...]:
    """The addresses of clients in a network with regions; empty without regions."""
    latency = None if network is None else network.latency
    if not isinstance(latency, Regional):
        return ()
    others = (place.region for place in placement.clients[1:])
    return ("client-0", *(f"client-{name.lower().replace(' ', '-')}" for name in others))


class SimControl(Control):
    """Control over simulated processes and links."""

    def __init__(
        self,
        kernel: Kernel,
        architecture: Architecture | None,
        names: Sequence[str],
        restarts: Mapping[str, float],
    ) -> None:
        """``names``: the system's own processes; ``restarts``: by role, seconds for a restart."""
        self._restarts = restarts
        self.kernel = kernel
        self._architecture = architecture
        self._names = names
        self._rules: dict[int, Rule] = {}
        self._numbers = 0
        self._cut: dict[str, list[str]] = {}
        """For each process on a machine without power, all processes of that machine."""
        self._lives = -1
        self._running: dict[str, Any] = {}

    def _known(self, process: str) -> str:
        if process not in self.kernel.processes or process == EXPERIMENTER:
            known = [name for name in self.kernel.processes if name != EXPERIMENTER]
            raise LookupError(f"unknown process {process!r}; choose from {', '.join(known)}")
        return process

    async def crash(
        self, process: str, *, power: bool = False, silent: bool = False, kept: float = 0.0
    ) -> None:
        victim, names = self.kernel.processes[self._known(process)], [process]
        if power and not victim.spec.alone:
            cores = victim.usage().sharing
            processes = (p for p in self.kernel.processes.values() if not p.spec.alone)
            names = self._cut[process] = [p.name for p in processes if p.usage().sharing is cores]
        pools = self.kernel.pools
        for name in names:
            if name in pools.processes:
                pools.held.add(name)
            self.kernel.crash(name, power=power, silent=silent, kept=kept)
            pools.orphaned(name)

    async def restart(self, process: str) -> None:
        dead, pools = self.kernel.processes[self._known(process)], self.kernel.pools
        if process in pools.processes:
            pools.held.discard(process)
            return
        seconds = self._restarts.get(dead.role, 0.0)
        if seconds and not dead.up:
            await Until(self.kernel.now + ns(seconds))
        for name in self._cut.pop(process, [process]):
            if name in pools.processes:
                pools.held.discard(name)
            else:
                self.kernel.restart(name)

    async def pause(self, process: str) -> None:
        self.kernel.pause(self._known(process))

    async def resume(self, process: str) -> None:
        self.kernel.resume(self._known(process))

    async def disturb(
        self, sources: Sequence[str] | None, targets: Sequence[str] | None, **disturbance: float
    ) -> int:
        if not self.kernel.disturbable:
            raise ValueError("disturbing messages needs a simulation with links, or a detailed one")
        for name in (*(sources or ()), *(targets or ())):
            self._known(name)
        rule = Rule(self._all_of(sources), self._all_of(targets), **disturbance)
        self._numbers += 1
        self._rules[self._numbers] = rule
        self.kernel.disturb(list(self._rules.values()))
        return self._numbers

    def _all_of(self, names: Sequence[str] | None) -> frozenset[str] | None:
        """The names of processes, including those of clients in all regions."""
        if names is None:
            return None
        wanted = frozenset(names)
        return frozenset(
            [n for n, p in self.kernel.processes.items() if n in wanted or p.spec.site in wanted]
        )

    async def heal(self, rule: int | None = None) -> None:
        if rule is None:
            self._rules.clear()
        else:
            self._rules.pop(rule, None)
        self.kernel.disturb(list(self._rules.values()))

    async def skew(self, process: str, *, offset: float = 0.0, drift: float = 1.0) -> None:
        self.kernel.processes[self._known(process)].change(offset=offset, drift=drift)

    def nodes(self) -> Mapping[str, Any]:
        """The running nodes by address."""
        if self._lives != self.kernel.lives:
            self._lives = self.kernel.lives
            envs = [env for name in self._names for env in self.kernel.processes[name].envs]
            self._running = {e.address: e.node for e in envs if e.node is not None and e.inbox is None}
        return self._running

    def leading_node(self) -> str | None:
        """The address of the current leader, or None if there is no leader."""
        return None if self._architecture is None else self._architecture.leader(self.nodes())

    async def leader(self) -> str | None:
        address = self.leading_node()
        return None if address is None else self.kernel.directory[address].process.name

    async def traffic(self) -> Traffic:
        kernel = self.kernel
        bugs = tuple(describe_bug(where, e) for _, where, e in kernel.bugs if where != EXPERIMENTER)
        by_method = dict(kernel.by_method)
        caused = Caused(*kernel.caused)
        return Traffic(kernel.messages, kernel.bytes, by_method, bugs, tuple(kernel.rejected), caused)

    async def resources(self) -> dict[str, dict[str, float]]:
        processes = self.kernel.processes.items()
        return {name: {"cpu_s": p.busy_ns * 1e-9} for name, p in processes if name != EXPERIMENTER}

    async def used(self) -> dict[str, dict[str, Use]]:
        return {name: p.used() for name, p in self.kernel.processes.items() if name != EXPERIMENTER}


class SimSession(Session):
    """A declared system in its own simulation."""

    runtime = "sim"

    @no_collector()  # it would scan a million nodes repeatedly while they are created
    def __init__(
        self,
        architecture: Architecture | System,
        *,
        seed: int = 0,
        per_process: int = 1,
        network: Network | None = None,
        detailed: bool = True,
        links: bool = False,
        clients: int = 1,
        handler_cost: float = 0.0,
        disk_sync: float = 0.001,
        beside_clients: Sequence[Node] = (),
        restarts: Mapping[str, float] = {},
        dispersed: bool = False,
        more_clients: Sequence[str] = (),
        placement: Placement = Placement(),
        machine: Machine | None = None,
        hold_starts: bool = False,
        costs: WorkCosts | None = None,
    ) -> None:
        """``per_process``: number of instances of a role that share a process, for roles with one node.
        ``beside_clients``: additional nodes of the clients' process (the load).  ``clients``: processes of
        clients, each with these nodes.  ``detailed``: sizes, cores and costs; ``links``: only links that can
        be disturbed.  ``handler_cost``: core seconds for handling each message; ``disk_sync``: seconds for a
        flush; ``restarts``: seconds for a restart, by role (see ``restarts.py``). ``dispersed``: with
        regions, there are clients in each region that ``placement`` specifies (``clients_of``). ``machine``:
        measurements that replace ``handler_cost`` and ``disk_sync``.  ``more_clients``: addresses of clients
        beside the first, each in a process of that name, so that faults can separate them.
        ``hold_starts``: the caller resumes the nodes' ``starts``.  ``costs``: replace ``handler_cost``,
        unless all roles have a cost of 0, which means that their nodes declare all their work."""
        if isinstance(architecture, System):
            system = architecture
            system.check()
        else:
            system = architecture.system(per_process=per_process)
        self.system = system
        if look := _before_boot.get():
            look(system)
        network = network or Network()
        together, latency = placement.together, network.latency
        within = LOOPBACK if machine is None else machine.latency
        one = dataclasses.replace(network, latency=OneMachine(latency, within)) if together else network
        self.kernel = kernel = Kernel(
            seed,
            network=one,
            detailed=detailed,
            links=links,
            handler_cost=handler_cost,
            disk_sync=disk_sync if machine is None else machine.flush,
            resolve=self._resolve,
        )
        regions = latency.names if isinstance(latency, Regional) else ()
        largest = max((role.cores for role in system.roles.values()), default=1)
        if machine is not None:
            largest = machine.cores
        rates = {name: Rates() if together else Rates(r.up, r.down) for name, r in system.roles.items()}
        if all(role.cost == 0 for role in system.roles.values()):
            costs = None
        paying = {name: charged(costs, r) for name, r in system.roles.items()} if costs else {}
        each = {name: kind.message_seconds for name, kind in paying.items()}
        host: Host | None = None
        for process in system.processes():
            role = process.role
            where: dict[str, Any] = {}
            if regions:
                place = placement.of(process)
                where = {"region": regions.index(place.region), "zone": place.zone}
            cores = largest if together else role.cores
            if machine is not None:
                component = role.component is not None
                where["make"] = partial(CalibratedProcess, machine=machine, component=component)
            elif paying:
                where["make"] = paying[role.name]
            added = kernel.add_process(
                process.name,
                process.nodes,
                role=role.name,
                cores=cores,
                cost=each.get(role.name, role.cost),
                rates=rates[role.name],
                **where,
            )
            if role.component is not None and role.component.page_cache:
                added.change(page_cache=True)
            if host is not None:
                added.join(host)
            host = added if together else None
        assert system.client is not None
        for i in range(clients):
            suffix = f"-{i}" if i else ""
            beside = [(type(n).__name__.lower() + suffix, n) for n in beside_clients]
            those = [(f"client-{i}", system.client), *beside]
            if machine is None or host is None:
                kernel.add_process(f"client{suffix}", those, cost=0.0)
                continue
            make = partial(CalibratedProcess, machine=machine, component=False)
            kernel.add_process(f"client{suffix}", those, role="client", make=make).join(host)
        if regions:
            first, *others = placement.clients
            home = kernel.processes["client"]
            home.change(region=regions.index(first.region), zone=first.zone, site=home.name)
            for place, address in zip(others, clients_of(network, placement)[1:] if dispersed else ()):
                kernel.add_process(
                    f"client in {place.region}", [(address, system.client)], role="client", cost=0.0,
                    region=regions.index(place.region), zone=place.zone,
                ).change(site=home.name)  # fmt: skip
        for address in more_clients:
            home = kernel.processes["client"]
            home.change(site=home.name)
            kernel.add_process(
                address, [(address, system.client)], role="client", cost=0.0, region=home.spec.region,
                zone=home.spec.zone,
            ).change(site=home.name)  # fmt: skip
        self.regions: dict[str, tuple[str, ...]] = {}
        """By role, the regions of its processes; empty without regions."""
        for there in kernel.processes.values() if regions else ():
            known = self.regions.get(there.role, ())
            if regions[there.spec.region] not in known:
                self.regions[there.role] = (*known, regions[there.spec.region])
        own = None if isinstance(architecture, System) else architecture
        names = [name for role in system.roles.values() for name in role.process_names()]
        self.control = SimControl(kernel, own, names, restarts)
        kernel.add_process(EXPERIMENTER, [(EXPERIMENTER, _experimenter(self))], cost=0.0)
        kernel.pools = pools = Pools(kernel, system, {**restart_seconds(system), **restarts})
        self.starts: list[Task] = []
        fixed = (name for name in kernel.processes if name not in pools.processes)
        kernel.boot(*fixed, held=self.starts if hold_starts else None)

    def _resolve(self, env: SimEnv, wire: Any) -> Any:
        return resolve(self.system, env, wire, lambda port: port.attach(env))

    @property
    def trace_hash(self) -> str:
        return self.kernel.trace_hash

    def perform(self, experiment: Callable[[Experimenter], Coroutine[Any, Any, T]]) -> T:
        env = self.kernel.directory[EXPERIMENTER]
        task = Task(env, experiment(env.node))
        # The task may end at once, before the clock runs.
        self.kernel.at(self.kernel.now, env, task.resume)
        try:
            self.kernel.run(until=task)
        except KeyboardInterrupt:  # the experiment ends, but the session can continue
            task.cancel()
            raise
        if task.error is not None:
            raise task.error.__cause__ or task.error
        if not task.done:
            raise RuntimeError("deadlock: the experiment is waiting, but no event is pending")
        return task.result  # type: ignore[no-any-return]

    def close(self) -> None:
        self.kernel.clear()
        for release in self.system.at_close:
            release()


def _experimenter(session: SimSession) -> Experimenter:
    assert session.system.client is not None
    port = type(session.system.client)
    return Experimenter(control=given(session.control), client=given(schema_of(port)))
