"""The services of a run as containers: starts the project, and kills, pauses and restarts its processes."""

from __future__ import annotations

import asyncio
import contextlib
import math
import secrets
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Coroutine, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import msgspec

from polyarch.core.listing import listed
from polyarch.own_systems.description.masking import redact_logs
from polyarch.own_systems.description.model import Description, unpublished
from polyarch.own_systems.description.outside import sentences
from polyarch.own_systems.instruments.messages import Ended, PowerCut, Started, Usage
from polyarch.own_systems.instruments.operations import Connection
from polyarch.own_systems.products.known import early_stores
from polyarch.own_systems.readers.consent import hazards_of, refusals
from polyarch.own_systems.readers.engine import NotStarted, connect, find_engine, reason_of
from polyarch.own_systems.sandbox.containers import sweeper
from polyarch.own_systems.sandbox.containers.boundary import Boundary
from polyarch.own_systems.sandbox.containers.compose import Compose
from polyarch.own_systems.sandbox.containers.container import Container
from polyarch.own_systems.sandbox.containers.copies import copied_paths, write_archive
from polyarch.own_systems.sandbox.containers.derive import SHARED, Run, derive
from polyarch.own_systems.sandbox.containers.firewall import LISTENERS
from polyarch.own_systems.sandbox.containers.hub_client import COPIES, HubClient
from polyarch.own_systems.sandbox.containers.libraries import Libraries
from polyarch.own_systems.sandbox.containers.own_image import (
    HOLDER,
    OF_THE_HUB,
    can_pack,
    image_name,
    make_image,
)
from polyarch.own_systems.sandbox.containers.ownership import why_shared
from polyarch.own_systems.sandbox.containers.readiness import Readiness, bring_up, first_start, obstacles_of
from polyarch.own_systems.sandbox.containers.spares import Spares
from polyarch.own_systems.sandbox.containers.timing import Timing
from polyarch.own_systems.sandbox.containers.tracers import Tracers
from polyarch.own_systems.sandbox.containers.trust import (
    add_bundles,
    add_hooks,
    add_variables,
    can_trust,
    name_hooks,
)
from polyarch.own_systems.sandbox.containers.volumes import Volumes
from polyarch.own_systems.sandbox.containers.written import Written
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.hints import say
from polyarch.runtimes.links.call_faults import Orders, Seen
from polyarch.runtimes.links.ledger import Exchange
from polyarch.runtimes.links.rules import Rule
from polyarch.runtimes.supervise.guardian import Janitor

_PATIENCE = 30.0
"""Seconds within which the engine must report the end of a killed container."""
_REFUSING = 0.5
"""Seconds for which the network of a killed container without peers refuses connections."""
_THREADS = 32
_UDP = "UDP between services can be cut and lost, but it is neither delayed nor counted."
_APPENDS = "On an engine, a power cut drops only appended data in volumes; --on local drops more."
_NO_STAND_INS = "On Podman, outside hosts are neither named nor replaced by stand-ins."
_TUNNELLED = "The engine is on another machine, so users' requests pass through its API, which adds latency."


class Containers(Boundary, Spares, Timing):
    """A sandbox (``interface.Sandbox``) on a container engine."""

    limits: tuple[str, ...] = ()
    has_operations = True

    def __init__(self, janitor: Janitor, description: Description) -> None:
        self.janitor, self.description = janitor, description
        self.logs = Path(description.logs)
        self.engine = find_engine()
        self.client = connect(self.engine)
        self.run = f"polyarch-{secrets.token_hex(5)}"
        self.hub = HubClient(self.client, self.run, janitor.folder / "doors")
        self.containers: dict[str, Container] = {}
        self.compose: Compose | None = None
        self._ended: list[Ended] = []
        self._without_power: set[str] = set()
        self._up = False
        """Whether all services have started."""
        self._events: Any = None
        self._tasks: set[asyncio.Task[None]] = set()
        self._turns: dict[str, asyncio.Lock] = {}
        """By network: its processes start and end one at a time."""
        self._open: set[str] = set()
        """The networks whose holders run."""
        self._refusing: set[str] = set()
        self._stopped: set[str] = set()
        """The processes whose networks stay, like those of containers that do not listen yet."""
        self._threads = ThreadPoolExecutor(_THREADS)
        self._sweeper = sweeper.start_sweeper(self.engine.host, self.engine.version, self.run, self.logs)

    @classmethod
    async def open(cls, janitor: Janitor, description: Description) -> Containers:
        """Start all services.  ``NotStarted`` lists the obstacles.  Everything ends with the janitor."""
        self = cls(janitor, description)
        janitor.before_stop.append(self.close)
        janitor.after_stop.append(lambda: redact_logs(description))
        asyncio.get_running_loop().set_default_executor(self._threads)
        try:
            obstacles = await self._prepare() or await self._start_all()
        except (ComponentError, OSError) as error:
            obstacles = [reason_of(error) if isinstance(error, OSError) else str(error)]
        if obstacles:
            raise NotStarted(listed(f"{description.file} does not start on the engine", obstacles), self.logs)
        self._ended.clear()  # crashes while their dependencies were starting
        self._up = True
        return self

    # -- starting -----------------------------------------------------------------------------------------

    async def _prepare(self) -> list[str]:
        """Obtain the images, copy the mounted files, and start the hub.  Returns the obstacles."""
        description, client, image = self.description, self.client, image_name()
        assert description.project is not None
        labels = {sweeper.LABEL: self.run}
        for run in await asyncio.to_thread(sweeper.abandoned, client):
            await asyncio.to_thread(sweeper.sweep, client, run)
        volumes = [f"{self.run}_{name}" for name in (COPIES, SHARED)]
        copies, _ = await asyncio.gather(
            *(asyncio.to_thread(client.create_volume, name, labels=labels) for name in volumes)
        )
        # Podman answers unknown names itself, and would replace its own server by ours.
        resolvers = [] if self.engine.is_podman else [LISTENERS[socket.AF_INET]]
        ours = Run(self.run, image, HOLDER, copies["Mountpoint"], resolvers, fields=self.engine.own_platform)
        derived = derive(description, ours)
        self.containers = {name: Container(one, client, self.hub) for name, one in derived.members.items()}
        self._ours = ours
        self._written: Written | None = None
        self._tracers = Tracers()
        self._volumes = {
            n: Volumes(one, self.containers.values(), ours) for n, one in self.containers.items()
        }
        self._turns = {one.network: asyncio.Lock() for one in derived.members.values()}
        self.compose = Compose(self.janitor, self.engine, description, derived, self.logs)
        project, root = description.project, description.root
        unbuilt = [
            s.name
            for s in description.definitions
            if any(h.field == "build" for h in hazards_of(s, project, root))
        ]
        await self.obtain_own(image, OF_THE_HUB)
        obstacles = [*refusals(description), *await self.compose.obtain_images(self._inspect, unbuilt)]
        self.limits = tuple(derived.notes)
        return obstacles or await self._create(ours)

    async def obtain_own(self, image: str, libraries: Libraries) -> None:
        """Make one of Polyarch's images, unless the engine has it."""
        assert self.compose is not None
        if await asyncio.to_thread(self._inspect, image):
            return
        if can_pack(self.engine.processor):
            await asyncio.to_thread(make_image, self.client, image, libraries)
        else:
            await self.compose.build_own(image, libraries)

    def _inspect(self, image: str) -> dict[str, Any]:
        from docker.errors import APIError

        try:
            return dict(self.client.inspect_image(image))
        except APIError:
            return {}

    async def _create(self, ours: Run) -> list[str]:
        """Start the hub, and have Compose create everything else."""
        assert self.compose is not None
        shared = await asyncio.to_thread(self.hub.create, ours.image)
        self.hub.started = self._keep(self._start_hub())
        if not shared:
            self.compose.derived = derive(self.description, ours._replace(shares_files=False))
        for one in self._trusting():
            definition = self.compose.derived.model["services"][one.member.key]
            add_variables(definition, await asyncio.to_thread(self._inspect, definition["image"]))
        model = self.compose.derived.model
        await asyncio.to_thread(name_hooks, self.containers.values(), self.description, model, self._inspect)
        await self._share_the_clock(model, self._inspect)
        self.compose.write()
        self._copies = ours.copies
        if copied := copied_paths(self.description, shared):  # before the containers that mount them
            await self.hub.started
            await asyncio.to_thread(self._copy, copied)
        if error := await self.compose.run("up", "--no-start", "--no-build", "--pull", "never"):
            await self.hub.started  # its failure may be the cause
        if "overlap" in error.lower() or "already used" in error:
            return [f"a fixed subnet of the project is in use ({error}): stop the copy that is running"]
        return [f"the engine cannot create its containers ({error}): see compose.txt"] if error else []

    def _trusting(self) -> list[Container]:
        """The containers that get the authority of the stand-ins."""
        enabled = self.description.stand_ins.enabled and not self.engine.is_podman
        return [one for one in self.containers.values() if enabled and can_trust(one.service)]

    async def _open_stand_ins(self) -> None:
        assert self.compose is not None
        inside = []
        for definition in self.compose.derived.model["services"].values():
            inside += [
                name
                for net in definition.get("networks", {}).values()
                for name in (net or {}).get("aliases", ())
            ]
            inside += [f"*.{domain}" for domain in definition.get("dns_search", ())]
        await self.hub.started
        certificate = await self.hub.ask("stand_ins", settings=self.description.stand_ins, inside=inside)
        await asyncio.gather(
            *(asyncio.to_thread(add_bundles, one, certificate, self._copies) for one in self._trusting())
        )
        if self.engine.is_podman:
            self.limits += (_NO_STAND_INS,)

    def _copy(self, paths: list[Path]) -> None:
        rootless = any("rootless" in option for option in self.client.info().get("SecurityOptions") or ())
        file = self.janitor.folder / "copies.tar"
        for path in write_archive(paths, file, rootless=rootless, services=self.description.services):
            self.limits += (f"you may not read {path}, so the run has an empty folder in its place",)
        with file.open("rb") as archive:
            self.client.put_archive(self.hub.container, f"/{COPIES}", archive)
        file.unlink()

    async def _start_all(self) -> list[str]:
        """Open the networks, have Compose start the services in their order, and wait until all are ready."""
        assert self.compose is not None
        mine = {"label": f"{sweeper.LABEL}={self.run}"}
        found = await asyncio.to_thread(self.client.containers, all=True, filters=mine)
        ids = {one["Labels"].get("com.docker.compose.service"): one["Id"] for one in found}
        for one in self.containers.values():
            one.id, one.holder = ids[one.member.key], ids.get(one.member.holder, "")
        await self._open_stand_ins()
        await asyncio.to_thread(add_hooks, self.containers.values(), self.description)
        wanted = self._without_spares()
        await asyncio.gather(*map(self._open_network, wanted))
        if not self.hub.direct:
            self.limits += (_TUNNELLED,)
        self._events = await asyncio.to_thread(self.client.events, decode=True, filters=mine)
        threading.Thread(target=self._watch, args=(asyncio.get_running_loop(),), daemon=True).start()
        early = early_stores(self.description.services)
        up = asyncio.create_task(bring_up(self.compose, wanted, early))
        starts = {one: asyncio.create_task(self._first_start(one, up)) for one in wanted}
        if obstacles := await obstacles_of(starts, up):
            return obstacles
        self.limits += await self._remarks()
        return []

    async def _first_start(self, container: Container, up: asyncio.Task[str]) -> str:
        """Wait until Compose has started a container, and until it is ready.  Returns its obstacle, unless
        that is only the failure of another one."""
        while True:
            over, state = up.done(), (await container.inspect())["State"]
            if state["Status"] not in ("created", "configured", "initialized") or state.get("Error"):
                break
            if over:
                return ""
            await asyncio.wait([up], timeout=0.1)
        others = [one for one in self.containers.values() if one is not container]
        try:
            container.started = await first_start(container, others)
        except ComponentError as error:
            awaited = {one.service.needs.get(container.service.name) for one in others} - {None, "started"}
            if awaited and self.compose is not None:
                await self.compose.stop()  # it might wait for this one for ever
            asked = [one for one in await self.outside_hosts() if one.process == container.member.network]
            return "; ".join([str(error), *sentences(asked)])
        await self.hub.ask("starting", process=container.process, is_starting=False)
        return ""

    async def _remarks(self) -> tuple[str, ...]:
        """Declared ports that are not open, and the limits that concern this system."""
        remarks = []
        for one in self.containers.values():
            service, seen = one.service, await one.activity()
            if one.started is not None and (closed := [p for p in service.ports if p not in seen.ports]):
                ports = ", ".join(map(str, closed[:5]))
                remarks.append(f"{service.place('ports')}: {service.name} does not listen on port {ports}")
            remarks += [*one.remarks, *([_UDP] if seen.datagrams else [])]
        return tuple(dict.fromkeys(remarks))

    async def _open_network(self, container: Container) -> None:
        network = container.member.network
        if network and network not in self._open:
            self._open.add(network)
            await self.containers[network].open_network()

    # -- ends ---------------------------------------------------------------------------------------------

    def _watch(self, loop: asyncio.AbstractEventLoop) -> None:
        by_id = {one.id: one for one in self.containers.values()}
        with contextlib.suppress(Exception):  # the stream is closed, or the loop
            for event in self._events:
                actor = event.get("Actor", {})
                if event.get("Action") in ("die", "died") and actor.get("ID") in by_id:
                    attributes = actor.get("Attributes", {})
                    status = int(attributes.get("exitCode") or attributes.get("containerExitCode") or 0)
                    loop.call_soon_threadsafe(self._on_death, by_id[actor["ID"]], status)

    def _on_death(self, container: Container, status: int) -> None:
        expected, container.killed, container.paused = container.killed, False, False
        self._keep(self._bury(container, status, expected))

    def _keep(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        self._tasks.add(task := asyncio.create_task(work))
        task.add_done_callback(self._tasks.discard)
        return task

    async def _bury(self, container: Container, status: int, expected: bool) -> None:
        """Note why a container has ended, and remove its network unless the engine restarts it."""
        network, service = container.member.network, container.service
        with contextlib.suppress(ComponentError, OSError):  # the run is ending
            async with self._turns[network]:
                if not expected and (status or not (service.completes or container.is_task)):
                    status, cause = status if status <= 128 else 128 - status, await container.cause()
                    self._ended.append(Ended(process=container.process, status=status, cause=cause))
                state = (await container.inspect())["State"]
                returns = not expected and (state["Running"] or state.get("Restarting"))
                if self.engine.is_podman and not expected:  # it reports the end before it applies the policy
                    returns = service.returns_after(status)
                sharers = [one for one in self.containers.values() if one.member.network == network]
                alone = all(one is container or one.down.is_set() for one in sharers)
                if network and alone and self._up and not returns and container.process not in self._stopped:
                    self._open.discard(network)
                    if network in self._refusing:
                        self._refusing.discard(network)
                        await self.hub.ask("hang_up", process=network)
                        await asyncio.sleep(_REFUSING)
                    await container.close_network()
                elif network and alone:
                    await self.hub.ask("hang_up", process=network)
                if returns:
                    return
        container.down.set()

    # -- the sandbox's interface --------------------------------------------------------------------------

    async def start(self, process: str) -> Started:
        """Restart a process, unless it runs, and return when it is ready."""
        container, began = self.containers[process], time.monotonic()
        first = self.containers[f"{container.service.name}-0"]
        if first.service == container.service:  # another version may listen on other ports
            container.started = container.started or first.started
        if container.started and (not container.was_asked or container.is_task):
            container.was_asked = True
            return container.started
        await self.hub.ask("starting", process=process, is_starting=True)
        try:
            # A cancellation in the middle would leave a network without wires.
            await asyncio.shield(self._keep(self._launch(container)))
            started = await Readiness(container, (), began).wait()
            container.started = container.started or started
            return started
        except OSError as error:
            raise ComponentError(f"the engine cannot restart {process}: {reason_of(error)}") from None
        finally:
            await self.hub.ask("starting", process=process, is_starting=False)

    async def launch(self, process: str) -> None:
        """Start a process again, without waiting until it is ready."""
        try:
            await asyncio.shield(self._keep(self._launch(self.containers[process])))
        except OSError as error:
            raise ComponentError(f"the engine cannot restart {process}: {reason_of(error)}") from None

    async def execute(self, process: str, command: Sequence[str], log: str) -> int:
        """Run a command inside a process, as ``docker exec`` does.  Returns its exit status, and appends its
        output to a file."""
        try:
            return await self.containers[process].execute(command, log)
        except OSError as error:
            raise ComponentError(f"the engine cannot run it in {process}: {reason_of(error)}") from None

    async def stop(self, process: str, seconds: float) -> bool:
        """As ``docker stop``.  Returns whether the process has ended by itself."""
        container = self.containers[process]
        self._stopped.add(process)
        if container.down.is_set() or (await container.inspect())["State"].get("Restarting"):
            await self.kill(process)
            return True
        container.killed = True
        with contextlib.suppress(OSError):  # it has just ended, or its end is not reported in time
            await asyncio.to_thread(self.client.stop, container.id, math.ceil(seconds))
            await asyncio.wait_for(container.down.wait(), _PATIENCE)
        return bool((await container.inspect())["State"]["ExitCode"] != 128 + signal.SIGKILL)

    async def withdraw(self, process: str, *, has_peers: bool = True) -> None:
        """Let its network answer no new connection.  That network outlives a killed container for a moment,
        and a single refusal would tell a balancer to avoid it.  A process without peers refuses for a while
        instead: the engine forgets its name only after its address, and a caller that connects in between
        waits through a short outage without ever seeing an error."""
        if not has_peers:
            self._refusing.add(process)
        elif [one.process for one in self.containers.values() if one.member.network == process] == [process]:
            await self.hub.ask("withdraw", process=process)

    async def connections(self) -> list[Connection]:
        """The open connections."""
        return msgspec.convert(await self.hub.ask("connections"), list[Connection])

    @property
    def queues(self) -> set[str]:
        """The names that clients of AMQP have used."""
        return self.hub.queues

    async def _launch(self, container: Container) -> None:
        async with self._turns[container.member.network]:
            self._stopped.discard(container.process)
            state = (await container.inspect())["State"]
            if not state["Running"] and not state.get("Restarting"):
                await self._open_network(container)
                container.down.clear()
                await asyncio.to_thread(self.client.start, container.id)

    async def kill(self, process: str, signum: int = signal.SIGKILL) -> None:
        """As ``docker kill``; SIGSTOP and SIGCONT are ``docker pause`` and ``docker unpause``."""
        container = self.containers[process]
        async with self._turns[container.member.network]:
            pass  # a restart that has begun comes first
        is_dark = signum == signal.SIGKILL and process in self._without_power  # it must not run again
        with contextlib.suppress(OSError):  # it is not running
            if container.paused and signum != signal.SIGSTOP and not is_dark:
                container.paused = False
                await asyncio.to_thread(self.client.unpause, container.id)
            if signum == signal.SIGSTOP and not container.paused:
                await asyncio.to_thread(self.client.pause, container.id)
                container.paused = True
        if signum in (signal.SIGSTOP, signal.SIGCONT) or container.down.is_set():
            return
        container.killed = True
        try:
            await asyncio.to_thread(self.client.kill, container.id, int(signum))
            if is_dark:
                self._without_power.discard(process)
                with contextlib.suppress(OSError):  # some engines deliver the signal only then
                    await asyncio.to_thread(self.client.unpause, container.id)
        except OSError:  # it has just ended, or is between two restarts: no further end will be reported
            with contextlib.suppress(OSError):
                await asyncio.to_thread(self.client.stop, container.id, 0)
            self._on_death(container, 0)
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(container.down.wait(), _PATIENCE if signum == signal.SIGKILL else 0.0)

    async def written(
        self, services: Sequence[str], stores: Sequence[str] = (), *, in_full: bool = False
    ) -> Any:
        """What has changed in the files of these services since the last call."""
        if self._written is None:
            theirs = [one for one in self.containers.values() if one.service.name in services]
            self._written = await asyncio.to_thread(Written, self.client, theirs, self._ours)
        return await asyncio.to_thread(self._written.changes, stores, in_full=in_full)

    async def rewind_files(
        self,
        state: int,
        products: Sequence[str],
        below: str = "",
        stopped: Sequence[str] = (),
        without: Sequence[str] = (),
    ) -> Any:
        """Put the files back into a state that ``written`` has named (``Files.rewind``)."""
        assert self._written is not None
        return await asyncio.to_thread(self._written.rewind, state, products, below, stopped, without)

    async def transactions(self, process: str, order: dict[str, Any]) -> Any:
        """Watch and strike a process's transactions in SQLite (``transactions/tracer.py``)."""
        return await asyncio.to_thread(self._tracers.ask, self.containers[process], self._ours, order)

    async def why_shared(self, process: str, port: int) -> str:
        """Why the data of the store at this port may not be the run's own; empty if it is."""
        return await asyncio.to_thread(why_shared, self.containers[process], self.description, self._ours)

    async def watch_disks(self, processes: Sequence[str]) -> None:
        """Prepare power cuts of these processes, which are paused meanwhile."""

        async def watch(process: str) -> None:
            await self.kill(process, signal.SIGSTOP)
            if self.containers[process].paused:
                await asyncio.to_thread(self._volumes[process].watch)
                await self.kill(process, signal.SIGCONT)
            else:
                self._volumes[process].obstacle = "the engine could not pause it"

        try:
            await asyncio.gather(*(asyncio.to_thread(self._volumes[name].prepare) for name in processes))
        except OSError as error:
            for name in processes:
                self._volumes[name].obstacle = f"its volumes cannot be mounted ({reason_of(error)})"
        else:
            await asyncio.gather(*map(watch, processes))

    async def drop_unsynced(self, process: str) -> PowerCut:
        """Drop what a paused process has appended to files in its volumes, and not synced."""
        if not self.containers[process].paused:
            return PowerCut(process=process, untested="the engine could not pause it")
        self._without_power.add(process)
        self.limits = tuple(dict.fromkeys((*self.limits, _APPENDS)))
        return await asyncio.to_thread(self._volumes[process].drop_unsynced)

    async def disturb(self, rules: Sequence[Rule]) -> None:
        """Replace all faults on the links between processes."""
        named = {name for rule in rules for name in (*(rule.sources or ()), *(rule.targets or ()))}
        for one in self.containers.values():
            if one.process in named and one.member.network != one.process:
                raise ValueError(f"{one.process} has no network of its own, so its links cannot be disturbed")
        await self.hub.disturb(rules)

    async def door(self, service: str, port: int | None = None, *, tcp: int | None = None) -> str | int:
        """A Unix socket, or with ``tcp`` a port on loopback, that leads to a port of a service."""
        those = [one for one in self.containers.values() if one.service.name == service]
        declared, networks = those[0].service, [one.member.network for one in those]
        if not networks[0]:
            place = declared.place("network_mode")
            raise NotStarted(f"{place}: users' requests cannot reach {service}: give it a network and ports")
        if port is None:
            deadline = time.monotonic() + (0.0 if those[0].is_task else declared.start_seconds)
            while not (ports := (await those[0].activity()).ports) and time.monotonic() < deadline:
                await asyncio.sleep(0.1)  # it is not a worker, but slow
            if not ports:
                raise NotStarted(str(await those[0].not_listening(await those[0].activity())), self.logs)
            if (port := declared.port_for_users(ports)) is None:
                raise NotStarted(unpublished(declared, ports), self.logs)
        return await self.hub.door(
            networks, port, f"{list(self.containers).index(those[0].process)}.{port}", tcp
        )

    async def ports(self, process: str) -> tuple[int, ...]:
        """The ports on which a process listens now."""
        return (await self.containers[process].activity()).ports

    async def calls(self, step: str, orders: Orders | None = None) -> Seen:
        """Watch single calls, and strike them (``Wires.calls``)."""
        return await self.hub.calls(step, orders)

    async def exchanges(self) -> list[Exchange]:
        """The round trips between processes since the last call."""
        return await self.hub.exchanges()

    async def ended(self) -> list[Ended]:
        """The processes that have ended since the last call without being killed by Polyarch."""
        ended, self._ended = self._ended, []
        return ended

    async def used(self) -> dict[str, Usage]:
        """The resources that each running process has used since its start."""
        running = {name: one.id for name, one in self.containers.items() if not one.down.is_set()}
        return msgspec.convert(await self.hub.ask("used", containers=running), dict[str, Usage])

    async def spent(self) -> float:
        """Core seconds used for forwarding so far."""
        return await self.hub.spent()

    async def figures(self) -> dict[str, Any]:
        """Nothing: containers do not run as functions."""
        return {}

    def first(self, process: str) -> None:
        """Nothing: the engine's processes are not watched from outside."""

    async def close(self) -> None:
        """Keep the logs, and remove everything from the engine."""
        if self.compose is not None:
            await self.compose.stop()
        for task in self._tasks:
            task.cancel()
        with contextlib.suppress(Exception):  # the stream may have ended
            self._events.close()
        self.hub.close()
        self._threads.shutdown(cancel_futures=True)  # a request under way might still create something
        with ThreadPoolExecutor(_THREADS) as pool:
            list(pool.map(lambda one: one.id and one.keep_log(self.logs), self.containers.values()))
        with contextlib.suppress(OSError):
            if not self._up:
                time.sleep(0.2)  # so might one of Compose's
            if sweeper.sweep(self.client, self.run, self.logs):
                self._sweeper.kill()
        if self._sweeper.stdin is not None:
            self._sweeper.stdin.close()
        try:
            self._sweeper.wait(1.0)
        except subprocess.TimeoutExpired:
            say(f"the engine has not yet removed everything with the label {sweeper.LABEL}={self.run}")
        self.client.close()
