"""A session on this machine: node processes, components, and the experimenter.

All processes are started through the janitor, so that none survives the session, however it ends.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import sys
import time
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from pathlib import Path
from typing import Any, TypeVar

from polyarch.core import Architecture, Failure, Node, Task, gather, settle
from polyarch.core.control import Caused, Control, Experimenter, Traffic, Use
from polyarch.core.messages import schema_of
from polyarch.core.node import config_of
from polyarch.core.placement import Placement
from polyarch.runtimes.base import EXPERIMENTER, Pooled, Rates, Rule, Session, SessionError, given, resolve
from polyarch.runtimes.component import Component as LiveComponent
from polyarch.runtimes.component import ComponentError, Entrance
from polyarch.runtimes.hints import say
from polyarch.runtimes.loading import ImportPath
from polyarch.runtimes.local.agent import Agent, Directory, Hub
from polyarch.runtimes.local.child import ChildSpec, protocols_of
from polyarch.runtimes.local.children import Children
from polyarch.runtimes.local.definitions import NoSource, Program
from polyarch.runtimes.local.distances import Distances
from polyarch.runtimes.local.env import LocalEnv
from polyarch.runtimes.local.machine import Machine
from polyarch.runtimes.local.pools import Pools
from polyarch.runtimes.local.process import LocalProcess, loop_factory
from polyarch.runtimes.local.runner import Runner, hear_interrupts
from polyarch.runtimes.local.template import Preparation
from polyarch.runtimes.local.transport import allow_more_files
from polyarch.runtimes.supervise.isolation import NotIsolated
from polyarch.runtimes.supervise.ports import port_trouble

T = TypeVar("T")


class LocalSession(Session):
    """A declared system in real processes."""

    runtime = "local"
    _machine: type[Machine] = Machine

    def __init__(
        self,
        architecture: Architecture,
        *,
        seed: int = 0,
        per_process: int = 1,
        beside_clients: Sequence[Node] = (),
        http_ports: dict[str, int] | None = None,
        disturbed: bool = False,
        recorded: bool = False,
        placement: Placement = Placement(),
        bandwidth: dict[str, Rates] | None = None,
        keep_starter: bool = False,
    ) -> None:
        """``per_process``: number of instances of a role that share a process, for roles with one node.
        ``beside_clients``: additional nodes in the clients' process, whose fields are plain values.
        ``http_ports``: ports of nodes that answer HTTP, for all users of this machine (other nodes use free
        ports, and answer only the current user).  ``disturbed``: links of real components will be disturbed,
        so their connections run through wires.  ``recorded``: processes record their messages (``observed``).
        ``placement``: if it names regions, messages between them have the corresponding latency.
        ``bandwidth``: outgoing bandwidth of processes; incoming bandwidth is not limited here.
        ``keep_starter``: ``restart_by_fork`` will be called.
        ``SessionError``: it cannot start."""
        self.architecture = architecture
        self.system = architecture.system(per_process=per_process)
        self.seed = seed
        self.placement = placement
        self._distances = Distances(self.system, placement)
        self.regions = self._distances.by_role
        """By role, the regions of its processes; empty without regions."""
        self._per_process = per_process
        self._beside = beside_clients
        self._http_ports = http_ports or {}
        self._disturbed = disturbed
        self._recorded = recorded
        self._bandwidth = bandwidth
        self._keep_starter = keep_starter
        self.home = self._machine(self.system, self._ended)
        """This machine, on which the clients run."""
        self._parts = {p.name: p.role.component for p in self.system.processes() if p.role.component}
        """The components by process."""
        self._entrances: dict[str, Entrance] = {}
        self._addresses: dict[str, dict[str, str]] = {}
        """The components' addresses for each process."""
        self.deaths: list[str] = []
        """Processes that ended without being killed by this session."""
        for address, port in self._http_ports.items():
            if port and (trouble := port_trouble(port)):
                raise SessionError(f"{trouble}: choose another for {address}, or 0 for any")
        hear_interrupts()
        allow_more_files()
        # Only on Linux can the janitor adopt the starter's forks.
        if sys.platform == "linux" and placement.isolation == "none":
            self.home.launch()  # their imports overlap with that of the event loop
        self._runner = Runner(loop_factory())
        self._closed = False
        self._performing: asyncio.Task[Any] | None = None
        self._runner.get_loop().set_exception_handler(self._heard)
        self.control = LocalControl(self)
        try:
            self._runner.run(self._start())
        except BaseException:
            self.close()
            raise

    # -- starting -----------------------------------------------------------------------------------------

    async def _start(self) -> None:
        try:
            await self.home.open(disturbed=self._disturbed, isolation=self.placement.isolation)
        except NotIsolated as error:
            raise SessionError(str(error)) from None
        architecture = ImportPath.of(self.architecture, self.architecture.values)
        kinds = *type(self.architecture).__mro__, *map(type, self._beside)
        listed = architecture.module.startswith("polyarch.catalogue.architectures.")
        modules = [*(k.__module__ for k in kinds if _is_ours(k)), *protocols_of(self.system)]
        ours = Preparation(modules, architecture if listed else None)
        try:
            async with self.home.starting(ours, self._keep_starter):  # first, because it takes longest
                first = await self._declare(architecture)
                await self._start_processes(first)
            directories = {name: await self._directory(name) for name in first}
            if self._distances.rules:
                await self._perform(lambda _: self.control._spread())

            async def boot(x: Experimenter) -> None:
                await gather(*(x.at(f"agent-{name}", Agent).boot(d) for name, d in directories.items()))

            await self._perform(boot)
        except ComponentError as error:
            raise SessionError(str(error)) from None
        except Failure as error:
            raise SessionError(f"the nodes did not start: {error.detail}") from None

    async def _declare(self, architecture: ImportPath) -> list[str]:
        """Start the session's own nodes, and specify the node processes; returns those that run from the
        start."""
        folder = self.home.folder
        epoch = time.monotonic_ns()
        self.process = LocalProcess(EXPERIMENTER, seed=self.seed, epoch=epoch, folder=folder)
        pooled = Pooled(self.system)
        self._children = Children(self.process, pooled, self.deaths, self._found)
        pools = Pools(self._children, self.control)
        self.process.add("hub", Hub(children=given(self._children), pools=given(pools)))
        schema_of(Agent)  # now, while there is nothing to do but wait for the starter
        operations = schema_of(type(self.system.client))
        experimenter = Experimenter(control=given(self.control), client=given(operations))
        self.process.add(EXPERIMENTER, experimenter)
        await self.process.listen()
        self.home.ports, self.home.http_ports = self.process.ports, self.process.http_ports
        self.process.boot(self._resolve)
        self.process.later(1.0, self._pass_on_hints)
        declared = self.system.processes()
        names = [p.name for p in declared if p.role.component is None] + ["client"]
        places = {a: p.name for p in declared for a, _ in p.nodes} | {
            "client-0": "client",
            "hub": EXPERIMENTER,
            EXPERIMENTER: EXPERIMENTER,
        }
        places |= {f"agent-{name}": name for name in names}
        places |= {type(node).__name__.lower(): "client" for node in self._beside}
        self.process.places.update(places)
        beside = [ImportPath.of(node, config_of(node)[0]) for node in self._beside]
        program = _program([architecture, *beside], folder)
        # Modules next to an interactive program can be imported, but do not replace installed ones.
        path = [*filter(None, sys.path), *([os.getcwd()] if "" in sys.path else [])]
        for name in names:
            self._children.specs[name] = ChildSpec(
                name,
                self.seed,
                epoch,
                self.process.token,
                architecture,
                beside,
                self._per_process,
                http_ports={**self._http_ports},
                public=tuple(self._http_ports),
                recorded=self._recorded,
                bandwidth=self._bandwidth,
                path=path,
                program=program,
            )
        return [name for name in names if name not in pooled.processes]

    async def _start_processes(self, first: list[str]) -> None:
        """Start the components and these node processes, and wait until all listen."""
        children = self._children
        children.on.update({"client": self.home, **await self._machines()})
        templates = asyncio.ensure_future(children.load_templates())
        # A fork has the drivers of all earlier ones, which would count as its memory.
        first = sorted(first, key=lambda name: len(self.home.drivers[name]))
        late = [name for name, part in self._parts.items() if part.after_nodes]
        await asyncio.gather(
            *map(children.spawn_in_turn, first),
            *(self._start_component(name, {}) for name in self._parts if name not in late),
        )
        for name in late:
            seen = children.on[name].http_ports
            await self._start_component(name, {a: port for a, port in seen.items() if isinstance(port, int)})
        await templates

    async def _machines(self) -> dict[str, Machine]:
        """The machine on which each process of the system starts."""
        return {process.name: self.home for process in self.system.processes()}

    def _ended(self, process: str, status: int, words: str) -> None:
        self._children.ended(process, status, words)

    def _heard(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        """Report a failed background task.  After the end of the session, such failures are expected."""
        if not self._closed:
            loop.default_exception_handler(context)

    def _pass_on_hints(self) -> None:
        """Show the user the first hint of a process."""

        async def look() -> None:
            hints = [hint for machine in self.machines if (hint := await machine.hint())]
            if hints:
                say(hints[0])
            else:
                self.process.later(1.0, self._pass_on_hints)

        self.process.keep(look())

    @property
    def machines(self) -> list[Machine]:
        """All machines of the session, this one first."""
        return [self.home]

    async def _start_component(self, name: str, http_ports: dict[str, int]) -> None:
        machine, address = self._children.on[name], self._parts[name].address
        public = address in self._http_ports
        port = await machine.start_component(name, http_ports, self._http_ports.get(address, 0), public)
        # A component that speaks HTTP (a switch) is called at the address of its replacement node.
        await self._found(machine, {}, {address: port})
        if (entrance := await machine.entrance(name)) is not None:
            self._entrances[name] = entrance

    async def _found(
        self, there: Machine, ports: Mapping[str, int], http_ports: Mapping[str, int | str]
    ) -> None:
        """A new listener on a machine: make it reachable from all others."""
        for machine in self.machines:
            for name, port in ports.items():
                machine.ports[name] = int(await machine.lead(there.name, port, machine.ports.get(name, 0)))
            for name, place in http_ports.items():
                here = machine.http_ports.get(name, 0)
                machine.http_ports[name] = await machine.lead(there.name, place, here)

    async def _directory(self, process: str) -> Directory:
        """The addresses of all parts of the system, as reachable from a process."""
        on = self._children.on
        machine = on[process]
        if process not in self._addresses:
            self._addresses[process] = {
                name: await machine.address(process, name, on[name].name, entrance)
                for name, entrance in self._entrances.items()
            }
        components, regions = self._addresses[process], self._distances.regions
        places = dict(self.process.places)
        return Directory(places, dict(machine.ports), dict(machine.http_ports), components, regions)

    def _resolve(self, env: LocalEnv, wire: Any) -> Any:
        return resolve(self.system, env, wire, lambda port: port.attach_live(env, {}))

    # -- running ------------------------------------------------------------------------------------------

    def perform(self, experiment: Callable[[Experimenter], Coroutine[Any, Any, T]]) -> T:
        return self._runner.run(self._perform(experiment))

    def interrupt(self) -> None:
        loop, task = self._runner.get_loop(), self._performing
        if task is not None:
            loop.call_soon_threadsafe(task.cancel)

    def restart_by_fork(self) -> None:
        # The cold starts of a pool are part of what is measured.
        self.home.restarted_by_fork = self._children.specs.keys() - self._children.pooled.processes

    def outside(self, coroutine: Coroutine[Any, Any, T]) -> T:
        """Run an asyncio coroutine between two experiments."""
        return self._runner.run(coroutine)

    @property
    def components(self) -> Mapping[str, LiveComponent]:
        """The real components by the names of their processes."""
        return self.home.components

    @property
    def wires(self) -> Any:
        """The wires that carry the connections of the user's own system."""
        return next((part.wires for part in self.components.values() if part.wires is not None), None)

    async def _perform(self, experiment: Callable[[Experimenter], Coroutine[Any, Any, T]]) -> T:
        self._performing = asyncio.current_task()
        env = self.process.envs[EXPERIMENTER]
        task = Task(env, experiment(env.node))
        done = asyncio.get_running_loop().create_future()

        def ended(_: Task) -> None:
            if not done.done():
                done.set_result(None)

        task.watch(ended)
        self.process.event(task.resume)
        try:
            await done
        except asyncio.CancelledError:  # Ctrl-C: the experiment ends, but the session can continue
            with contextlib.suppress(RuntimeError):  # a ``finally`` that awaits is left at that point
                task.cancel()
            raise
        if task.error is not None:
            raise task.error.__cause__ or task.error
        return task.result  # type: ignore[no-any-return]

    async def observed(self, read: dict[str, int] | None = None) -> list[tuple[str, list[Any]]]:
        """The recorded messages of the processes: the process, and the line (``observing.py``).  ``read``:
        how much was already read; it is updated."""
        found = []
        for machine in self.machines:
            lines, known = await machine.observed(read or {})
            found += lines
            if read is not None:
                read.update(known)
        return found

    def alive(self) -> list[str]:
        """The running node processes."""
        return self._children.alive()

    def http_address(self, address: str) -> str:
        """``http://127.0.0.1:PORT`` of a node or component that answers HTTP."""
        return f"http://127.0.0.1:{self.process.http_ports[address]}"

    def wait(self, seconds: float | None, front: str, tell: Callable[[str], None]) -> None:
        """Wait for some time, or until an interrupt, or until the process of ``front`` has ended.  The end of
        any other process is only reported, because the system may tolerate it."""
        name = self.process.places.get(front, front)

        async def sleep() -> None:
            end = None if seconds is None else time.monotonic() + seconds
            told = 0
            while end is None or time.monotonic() < end:
                for death in self.deaths[told:]:
                    tell(death)
                    told += 1
                component = self.components.get(name)
                if component is not None and not component.running:
                    self.deaths.append(f"{name} ended: {component._last_words()}")
                    return tell(self.deaths[-1])
                if component is None and name not in self._children.running:
                    return
                await asyncio.sleep(0.05)

        self._runner.run(sleep())

    def close(self) -> None:
        if self._closed:
            return
        self._closed = True
        if "_children" in self.__dict__:
            self._children.close()

        async def end() -> None:
            process = getattr(self, "process", None)
            if process is not None:
                await process.close()
            await asyncio.gather(*(machine.close() for machine in self.machines))

        with contextlib.suppress(RuntimeError):
            self._runner.run(end())
        self._runner.close()


def _is_ours(kind: type) -> bool:
    return kind.__module__.startswith("polyarch.")


def _program(needed: Sequence[ImportPath], folder: Path) -> Program | None:
    """The definitions of the running program that node processes need; None: nothing."""
    nested = [value for one in needed for value in one.values.values() if isinstance(value, ImportPath)]
    names = [one.name.partition(".")[0] for one in (*needed, *nested) if one.module == "__main__"]
    try:
        return Program.write(names, folder) if names else None
    except NoSource as error:
        raise SessionError(str(error)) from None


class LocalControl(Control):
    """Signals for processes; rules for their transports."""

    def __init__(self, session: LocalSession) -> None:
        self._session = session
        self._rules: dict[int, Rule] = {}
        self._skews: dict[str, tuple[float, float]] = {}
        self._numbers = 0
        self._without_power: dict[str, list[Rule]] = {}
        self.power_cuts: list[Any] = []
        """The sandbox's ``PowerCut`` for each so far."""
        self._starting: dict[str, asyncio.Future[None]] = {}
        """Restarted processes whose nodes do not run yet: after Ctrl-C, the next restart completes them."""

    def _known(self, process: str) -> Machine:
        """The machine of a process."""
        on = self._session._children.on
        if process not in on:
            raise LookupError(f"unknown process {process!r}; choose from {', '.join(on)}")
        return on[process]

    async def _signal(self, process: str, signum: int) -> None:
        machine, children = self._known(process), self._session._children
        if process in children.running or process in self._session._parts:
            await _await(machine.signal(process, signum))

    async def crash(self, process: str, *, power: bool = False) -> None:
        if power:
            await self._cut_power(process)
            return
        self._session._children.expected.add(process)
        if process in self._session._children.pooled.processes:
            self._session._children.pooled.held.add(process)
        await self._signal(process, signal.SIGKILL)

    async def _cut_power(self, process: str) -> None:
        """The process is killed only when the power returns, because its end would reset its connections."""
        self._known(process)
        program: Any = self._session.components.get(process)
        if not hasattr(getattr(program, "wires", None), "drop_unsynced"):
            raise ValueError("the power can be cut only in a simulation or in an own system")
        if process not in self._without_power:
            silence = Rule(None, frozenset([process]), loss=1.0)
            self._without_power[process] = [silence] if program.started.wired else []
            await self._signal(process, signal.SIGSTOP)
            await self._spread()
            self.power_cuts.append(await _await(program.wires.drop_unsynced(process)))

    async def restart(self, process: str) -> None:
        machine, session = self._known(process), self._session
        if process in self._without_power:
            await self._signal(process, signal.SIGKILL)
            self._without_power.pop(process, None)
            await self._spread()
        if process in session._children.pooled.processes:
            session._children.pooled.held.discard(process)
        elif process in session._parts:
            await _await(machine.restart_component(process))
        else:
            if process not in session._children.running:
                self._starting[process] = asyncio.ensure_future(session._children.spawn(process))
            try:
                if (starting := self._starting.get(process)) is not None:
                    await _await(asyncio.shield(starting))
                    if self._starting.pop(process, None) is not None:
                        await self.admit(process)
            except SessionError, Failure:
                if process not in session._children.expected:  # otherwise the next crash has ended it
                    raise

    async def admit(self, process: str) -> None:
        """Start the nodes of a new process, with the active disturbances."""
        agent = self._agent(process)
        if rules := self._in_force():
            await agent.rules(rules)
        if process in self._skews:
            await agent.skew(*self._skews[process])
        await agent.boot(await _await(self._session._directory(process)))

    async def tell(self, process: str, first: str) -> None:
        """Send the address of a new process to all others; wait only for one of them."""
        for name in self._session.alive():
            if name not in (process, first):
                told = self._agent(name).learn(await _await(self._session._directory(name)))
                self._session.process.envs[EXPERIMENTER].node.spawn(told)
        await self._agent(first).learn(await _await(self._session._directory(first)))

    def _agent(self, process: str) -> Agent:
        node: Node = self._session.process.envs[EXPERIMENTER].node
        return node.at(f"agent-{process}", Agent)

    async def pause(self, process: str) -> None:
        await self._signal(process, signal.SIGSTOP)

    async def resume(self, process: str) -> None:
        if process not in self._without_power:
            await self._signal(process, signal.SIGCONT)

    async def disturb(
        self, sources: Sequence[str] | None, targets: Sequence[str] | None, **disturbance: float
    ) -> int:
        parts = self._session._parts
        for name in (*(sources or ()), *(targets or ())):
            machine = self._known(name)
            if name in parts and not await _await(machine.can_disturb(name)):
                raise LookupError(
                    f"{name} is a {type(parts[name]).__name__}, whose protocol is not ours: "
                    "its links cannot be disturbed on local; use --on sim, or pause or crash it"
                )
        senders = None if sources is None else frozenset(sources)
        receivers = None if targets is None else frozenset(targets)
        self._numbers += 1
        self._rules[self._numbers] = Rule(senders, receivers, **disturbance)
        await self._spread()
        return self._numbers

    async def heal(self, rule: int | None = None) -> None:
        if rule is None:
            self._rules.clear()
        else:
            self._rules.pop(rule, None)
        await self._spread()

    def _in_force(self) -> list[Rule]:
        silence = (rule for rules in self._without_power.values() for rule in rules)
        return [*self._session._distances.rules, *self._rules.values(), *silence]

    async def _spread(self) -> None:
        x = self._session.process.envs[EXPERIMENTER].node
        rules = self._in_force()
        names = self._session.alive()
        told = await settle(*(x.at(f"agent-{name}", Agent).rules(rules) for name in names))
        may_have_ended = {*self._session._children.expected, *self._session._children.pooled.processes}
        for name, answer in zip(names, told):
            if isinstance(answer, Failure) and name not in may_have_ended:
                raise answer
        for machine in self._session.machines:
            await _await(machine.disturb(rules))

    async def skew(self, process: str, *, offset: float = 0.0, drift: float = 1.0) -> None:
        self._known(process)
        x = self._session.process.envs[EXPERIMENTER].node
        self._skews[process] = offset, drift
        await x.at(f"agent-{process}", Agent).skew(offset, drift)

    async def leader(self) -> str | None:
        x, names = self._session.process.envs[EXPERIMENTER].node, self._session.alive()
        asked = await settle(*(x.at(f"agent-{name}", Agent, timeout=0.5).leader() for name in names))
        leading = [answer for answer in asked if answer is not None and not isinstance(answer, Failure)]
        return self._session.process.places[max(leading)[1]] if leading else None

    async def traffic(self) -> Traffic:
        x = self._session.process.envs[EXPERIMENTER].node
        messages = size = 0
        by_method: dict[str, int] = {}
        bugs: list[str] = []
        complaints: list[str] = []
        for name in self._session.alive():
            try:
                s = await x.at(f"agent-{name}", Agent, timeout=2.0).statistics()
            except Failure:
                continue  # it is dead or paused, so its counters are missing
            messages += s.messages
            size += s.bytes
            bugs += s.bugs
            complaints += s.complaints
            for method, count in s.by_method.items():
                by_method[method] = by_method.get(method, 0) + count
        counted = [await _await(machine.counted()) for machine in self._session.machines]
        caused = Caused(*(sum(of[i] for here in counted for of in here.values()) for i in range(3)))
        return Traffic(messages, size, by_method, tuple(bugs), tuple(complaints), caused)

    async def resources(self) -> dict[str, dict[str, float]]:
        found = [await _await(machine.resources()) for machine in self._session.machines]
        return {name: of for several in found for name, of in several.items()}

    async def used(self) -> dict[str, dict[str, Use]]:
        found = [await _await(machine.used()) for machine in self._session.machines]
        return {name: of for several in found for name, of in several.items()}

    async def figures(self) -> dict[str, Any]:
        parts = self._session.components.values()
        found = [await _await(part.figures()) for part in parts if part.running]
        return {name: value for several in found for name, value in several.items()}


async def _await(awaitable: Awaitable[T]) -> T:
    """Await asyncio's awaitables from a node's coroutine: as a task, which is a future."""
    return await asyncio.ensure_future(awaitable)
