"""The laboratory: a process that creates the services' namespaces, starts the services, and connects them.

``main.py`` runs it in namespaces of its own."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any, Literal

import msgspec

from polyarch.own_systems.description.logs import with_logs
from polyarch.own_systems.description.model import Description, ports_on_localhost, unpublished
from polyarch.own_systems.instruments.clock.services import FOLDER, IN_A_VIEW
from polyarch.own_systems.instruments.feeds.files import Files
from polyarch.own_systems.instruments.messages import CLIENT, Ended, Started, State
from polyarch.own_systems.instruments.stacks.hooks import has_hooks, hook_files, hook_variables
from polyarch.own_systems.instruments.stand_ins.hosts import StandIns
from polyarch.own_systems.instruments.stand_ins.trust import VARIABLES, local_bundles
from polyarch.own_systems.products.known import early_stores
from polyarch.own_systems.sandbox.commands import obey, receive, send
from polyarch.own_systems.sandbox.dns import SERVER
from polyarch.own_systems.sandbox.fenced.guard import Fence
from polyarch.own_systems.sandbox.local.data import Data
from polyarch.own_systems.sandbox.local.direct import DirectRoutes
from polyarch.own_systems.sandbox.local.filesystem import make_view, make_volumes, tmpfs_of
from polyarch.own_systems.sandbox.local.interception import hear
from polyarch.own_systems.sandbox.local.metering import Meter
from polyarch.own_systems.sandbox.local.names import Names
from polyarch.own_systems.sandbox.local.obstacles import Blocked, Obstacles
from polyarch.own_systems.sandbox.local.processes import BINDS, CRASHES, Instance
from polyarch.own_systems.sandbox.local.routing import Routing
from polyarch.own_systems.sandbox.local.timing import Timing
from polyarch.own_systems.sandbox.local.tracers import Tracers
from polyarch.own_systems.sandbox.networks import Network, ignore, listen, prepare
from polyarch.own_systems.sandbox.power.disks import Disks
from polyarch.own_systems.sandbox.steering import Steering
from polyarch.own_systems.sandbox.threads import Threads
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.links.rules import Rule
from polyarch.runtimes.links.sides import Wire
from polyarch.runtimes.links.wires import REMEMBERED, Wires
from polyarch.runtimes.supervise import kernel
from polyarch.runtimes.supervise.guardian import Janitor

DESCRIPTION, DOOR, PUBLIC = "description.json", "lab", "public"
"""In the laboratory's folder: the description, the socket for commands, and a link to a folder that is
accessible to all users, if a service needs one."""
NAMES, INSTANCES = "10.201", "10.202"
"""Networks: the services' addresses as seen by other services, and the addresses of their processes."""
LOOK_SECONDS = 0.25
USER = 1000
"""The uid for services that refuse to run as root."""


def _address(network: str, number: int) -> str:
    return f"{network}.{number // 250}.{number % 250 + 1}"


class Laboratory(Routing, Data, Timing, Steering):
    """All instances, and the wires between them."""

    mode = "namespaces"
    limits: tuple[str, ...] = ("Services reach each other over TCP only, not over UDP.",)
    fence: Fence | None = None
    wires: Wires
    outside: tuple[asyncio.StreamReader, asyncio.StreamWriter]

    def __init__(self, folder: Path, description: Description) -> None:
        self.folder, self.description = folder, description
        self.services = {service.name: service for service in description.services}
        self.instances = {
            instance.name: instance
            for service in description.services
            for instance in (
                Instance(service.of_instance(index), index, folder, Path(description.logs or folder))
                for index in range(service.replicas)
            )
        }
        self.tracers = Tracers()
        self.threads = Threads()
        self.files = Files(str(self.folder / "databases"))
        self.disks = Disks(self.instances)
        external = dict.fromkeys(address.rpartition(":")[0] for address in description.outside)
        self.addresses = {
            name: _address(NAMES, number) for number, name in enumerate([*self.services, *external])
        }
        """The addresses of services, including reachable external ones."""
        for instance in self.instances.values():
            instance.others = self.addresses
        self.routes = DirectRoutes(self.instances.values(), self.addresses)
        self.names = Names(self.addresses, self.services)
        self.stand_ins = StandIns(description.stand_ins, f"{NAMES}.255", list(self.names.known()))
        self.by_address: dict[str, str] = {}
        self.open: dict[tuple[str, int, str], socket.socket] = {}
        """By service, port and address of the service: the listener."""
        self.obstacles = Obstacles(description, Path(description.logs or folder), self.outside_hosts)
        self.on_localhost: dict[tuple[str, int], tuple[str, socket.socket]] = {}
        """By instance and port: the service that is reachable there on the instance's localhost."""
        self.turns: Counter[str] = Counter()
        self.ended: list[Ended] = []
        self.restarts: Counter[str] = Counter()
        self.waking: list[Instance] = []
        self.known_wires: dict[tuple[str, int], Wire] = {}
        """Wires by service and port."""
        functions = [i for i in self.instances.values() if i.service.idle]
        self.meter = Meter(len({i.service.name for i in functions}), [i.name for i in functions])
        self.told: list[Any] = []
        """Exchanges that were read for the meter and not fetched yet."""
        self.tasks: set[asyncio.Task[Any]] = set()
        self.name_servers: dict[str, socket.socket] = {}
        """DNS sockets by instance, which may bind that port itself."""
        self.published: dict[str, State] = {}
        """The states that the laboratories of other machines were last told."""

    def make_places(self) -> None:
        """Create the networks and file systems of all instances, before anything else runs in this
        process."""
        prepare()
        own = os.open("/proc/self/ns/net", os.O_RDONLY)
        fixed = dict.fromkeys(address for service in self.services.values() for address in service.addresses)
        others = [(f"{NAMES}.0.0", 16), *((address, 32) for address in fixed)]
        netlink = kernel.Netlink()
        for other in others:
            netlink.route(*other, "lo", local=True)
        netlink.close()
        volumes = make_volumes(self.description, self.folder / "volumes")
        dials = self.share_the_clock(self.folder / FOLDER, IN_A_VIEW)
        # The programs of a Procfile share a folder; the services of a Compose file have one each.
        together = Path(self.description.file).suffix not in (".yaml", ".yml")
        views: dict[object, tuple[int, list[Path]]] = {}
        for number, instance in enumerate(self.instances.values()):
            address = _address(INSTANCES, number)
            self.by_address[address] = instance.name
            network = instance.network = Network(
                f"v{number}", address, others, own, instance.service.addresses
            )
            server = self.name_servers[instance.name] = network.socket(kind=socket.SOCK_DGRAM)
            server.bind((SERVER, 53))
            service = instance.service
            trusts = self.description.stand_ins.enabled and not service.what
            if trusts:
                instance.told |= {
                    name: path for name, path in VARIABLES.items() if name not in service.environment
                }
            if has_hooks(self.description, service):
                instance.told |= hook_variables(
                    instance.name, service.environment, service.command, self.description.root
                )
            number_of_spare = instance.name.rpartition("-")[2] if service.is_spare(instance.name) else ""
            view = number_of_spare if together else instance
            if view not in views:
                hosts = self.hosts("" if together else service.name, address)
                bundles = (
                    local_bundles(self.stand_ins.authority.certificate, service) if trusts or together else {}
                )
                bundles |= hook_files(self.description)
                views[view] = make_view(
                    instance.folder, self.description, service, volumes, hosts, bundles, dials
                )
            files, writes = views[view]
            if not together:
                self.names.files.append((writes[-1] / "etc/hosts", service.name, address))
            instance.writes, instance.tmpfs = writes, list(tmpfs_of(service, instance.folder).values())
            us = os.readlink("/proc/self")
            instance.spaces = {
                "host": service.name[:63],
                "network": f"/proc/{us}/fd/{network.descriptor}",
                "files": f"/proc/{us}/fd/{files}",
                "user": 0 if service.root else USER,
                "own": [volume.target for volume in service.volumes if not volume.source],
                "skips_syncs": self.description.skips_syncs,  # only here are all of its files the run's own
            }

    def hosts(self, own: str, address: str) -> str:
        """``/etc/hosts`` of a service."""
        return self.names.hosts(own, address)

    def hear(self, reports: socket.socket) -> None:
        """Accept the report of a new process."""
        hear(reports, self.disks, self.give_up, self.fence)

    # -- processes ----------------------------------------------------------------------------------------

    async def start(self, process: str) -> Started:
        """Start a process after its dependencies, and return when it is ready.  Of a function, only the first
        process is started, to learn its ports; requests start the others."""
        instance = self.instances[process]
        if not instance.service.idle:
            return await self.run(instance)
        twins = [i for i in self.instances.values() if i.service.name == instance.service.name]
        while instance is not (first := twins[0]) and not (first.ready or first.failed or first.asleep):
            await asyncio.sleep(0.01)
        ports = next((i.asleep or i.ports for i in twins if i is not instance and (i.asleep or i.ready)), {})
        if not ports:
            return await self.run(instance)
        instance.asleep = ports
        return Started(process=process, seconds=0.0, ports=tuple(sorted(ports)))

    async def run(self, instance: Instance) -> Started:
        """Start a process."""
        instance.starting = True
        self.stand_ins.starting(instance.name, True)
        try:
            return await self.until_started(instance)
        except ComponentError:
            instance.given_up = not instance.ready_at
            raise
        finally:
            instance.starting = False
            self.stand_ins.starting(instance.name, False)

    async def until_started(self, instance: Instance) -> Started:
        """Start a process after its dependencies; again, if it fails while others become ready."""
        process, began = instance.name, time.monotonic()
        if not instance.running:
            if not instance.was_started and not instance.service.is_spare(process):
                for name, condition in instance.service.needs.items():
                    await self.wait_for(process, name, condition)
                if name := instance.service.upstream:
                    instance.told["UPSTREAM"] = self.reached(instance, name, await self.port_for_users(name))
            began = time.monotonic()
            await instance.start()
        while True:
            latest = time.monotonic()
            try:
                await instance.until_ready(self.completes(instance))
                break
            except ComponentError:
                is_final = instance.status is None or instance.killed or not instance.is_prepared
                if is_final or not await self.another_is_ready(latest):
                    raise
                self.ended = [ended for ended in self.ended if ended.process != process]
                await instance.start()
        return Started(
            process=process, seconds=time.monotonic() - began, ports=tuple(sorted(instance.ports)),
            datagrams=instance.network.datagrams(), completed=instance.status == 0,
        )  # fmt: skip

    async def another_is_ready(self, since: float) -> bool:
        """Whether another process became ready after the given time, or does so soon: it may provide what a
        process that failed to start was missing."""
        while any(i.running and not (i.ready or i.given_up) for i in self.instances.values()):
            if any(i.ready and i.ready_at > since for i in self.instances.values()):
                return True
            await asyncio.sleep(0.05)
        return any(i.ready and i.ready_at > since for i in self.instances.values())

    def completes(self, instance: Instance) -> bool:
        """Whether it is a task that ends."""
        name = instance.service.name
        return instance.service.completes or any(
            service.needs.get(name) == "completed" for service in self.services.values()
        )

    async def wait_for(self, process: str, name: str, condition: str) -> None:
        """Wait until all processes of a service have reached the state that a dependent process requires."""
        is_early = name in early_stores(self.services.values())
        for other in (i for i in self.instances.values() if i.service.name == name):
            if other.service.is_spare(other.name):
                continue
            while is_early and not (
                other.ports or other.ready or other.asleep or other.failed or other.is_done
            ):
                await asyncio.sleep(0.01)
            while not (
                other.was_started or other.asleep
                if condition == "started"
                else other.status == 0
                if self.completes(other)
                else other.ready or other.asleep
            ):
                if other.failed:
                    raise Blocked(f"{process} needs {other.name}, which did not start")
                if other.is_done and other.remote is None:
                    place = self.instances[process].service.place("depends_on")
                    raise ComponentError(
                        f"{place}: {name} has ended, so it never becomes healthy: "
                        "use the condition service_completed_successfully"
                    )
                await asyncio.sleep(0.01)

    def on_end(self, ended: Ended) -> None:
        """A process has ended without being killed by Polyarch: restart it, if its service is configured
        so."""
        instance = self.instances[ended.process]
        self.wires.exempt.discard(ended.process)  # its next start may migrate
        if (self.completes(instance) and not ended.status) or instance.is_done:
            return
        self.ended.append(ended)
        has_met_the_seal = any(
            host.stopped and host.process == ended.process for host in self.outside_hosts()
        )
        if instance.starting and has_met_the_seal and self.restarts[ended.process] >= CRASHES:
            instance.given_up = True  # unlike a part that is down, a sealed host never returns
        if instance.restarts:
            self.restarts[ended.process] += 1
            wait = min(0.05 * 2 ** self.restarts[ended.process], 60.0)
            asyncio.get_running_loop().call_later(wait, self.start_again, instance)

    def start_again(self, instance: Instance) -> None:
        if not (instance.killed or instance.given_up):
            self.keep(instance.start())

    def keep(self, coroutine: Any) -> None:
        """Run a coroutine in the background."""
        task = asyncio.get_running_loop().create_task(coroutine)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)

    async def watch(self) -> None:
        """Monitor the services."""
        while True:
            for instance in self.instances.values():
                if instance.running and instance.remote is None:
                    instance.look()
                    if instance.service.idle and instance.ready and instance.ports:  # nothing wakes a worker
                        await self.rest(instance)
            if self.meter.starts:
                self.read_wires()
            await asyncio.sleep(LOOK_SECONDS)

    async def rest(self, instance: Instance) -> None:
        """Stop an idle process."""
        self.read_wires()
        used = max(instance.ready_at, self.meter.answered[instance.name], self.wires.used(instance.name))
        if time.monotonic() - used > instance.service.idle:
            self.wires.hang_up(instance.name)
            await instance.rest()
            self.rewire()

    async def wake(self, instance: Instance) -> None:
        """Start a stopped process for waiting requests."""
        began = time.monotonic()
        try:
            if instance.process is not None:  # it may still be ending
                await instance.process.wait()
            await self.run(instance)
            self.meter.starts[instance.name].append((began, time.monotonic()))
        finally:
            instance.asleep = {}
            self.waking.remove(instance)
            self.wires.retry()

    def read_wires(self) -> None:
        """Feed the exchanges on the wires to the meter."""
        new = self.wires.exchanges()
        self.meter.learn(new)
        self.told = [*self.told, *new][-REMEMBERED:]

    # -- wires --------------------------------------------------------------------------------------------

    def rewire(self) -> None:
        """Open and close wires, so that each port is reachable at its service's address while a process
        listens on it."""
        self.routes.update()
        wanted = {
            (instance.service.name, port): None
            for instance in self.instances.values()
            for port in (*instance.ports, *instance.asleep)
        }
        for key in [key for key in self.open if key[:2] not in wanted and key[0] not in self.names.withdrawn]:
            self.wires.unlisten(self.open.pop(key))
        local = ports_on_localhost(wanted, self.services)
        for place, (service, _) in list(self.on_localhost.items()):
            if (service, place[1]) not in local:
                self.give_up(self.instances[place[0]], place[1], taken=False)
        for service, port in wanted:
            wire = self.wire(service, port)
            for address in (self.addresses[service], *self.services[service].addresses):
                if (service, port, address) not in self.open:
                    listener = listen(socket.socket(), address, port)
                    if listener is not None:
                        self.open[service, port, address] = listener
                        self.wires.listen(listener, wire, self.source)
        for (service, number), port in local.items():
            for instance in self.instances.values():
                self.put_on_localhost(instance, service, number, self.wire(service, port))
        self.ignore_the_cut_off()

    def ignore_the_cut_off(self) -> None:
        """Do not answer connections from clients that are cut off from all processes of a service."""
        for service in {service: None for service, _, _ in self.open}:
            those = [i for i in self.instances.values() if i.service.name == service]
            names = [i.name for i in those if i.ports or i.asleep]
            cut = {
                address: source
                for address, source in self.by_address.items()
                if names and all(self.wires.is_cut(source, name) for name in names)
            }
            for (name, _, _), listener in self.open.items():
                if name == service:
                    ignore(listener, None if service in self.names.withdrawn else list(cut))
            for (source, _), (name, listener) in self.on_localhost.items():
                if name == service:
                    ignore(listener, None if source in cut.values() else [])

    def put_on_localhost(self, instance: Instance, service: str, port: int, wire: Wire) -> None:
        """Make a service's port available on an instance's localhost, where old code expects it, unless the
        instance uses the port itself."""
        if instance.service.name == service or port in instance.taken or port in instance.ours:
            return
        listener = listen(instance.network.socket(), "127.0.0.1", port)
        if listener is not None:
            instance.ours.add(port)
            self.on_localhost[instance.name, port] = service, listener
            self.wires.listen(listener, wire, _always(instance.name))

    def give_up(self, instance: Instance, port: int, *, taken: bool = True) -> None:
        """Close a forwarded port on the localhost of an instance; ``taken``: the instance binds it itself."""
        if taken:
            instance.taken.add(port)
            if port == 53 and (server := self.name_servers.pop(instance.name, None)) is not None:
                asyncio.get_running_loop().remove_reader(server.fileno())
                server.close()
        found = self.on_localhost.pop((instance.name, port), None)
        if found is not None:
            instance.ours.discard(port)
            self.wires.unlisten(found[1])

    def choose(self, service: str, port: int) -> tuple[str, socket.socket, Any] | Literal["later"] | None:
        """The next process of a service that listens on a port."""
        those = [i for i in self.instances.values() if i.service.name == service]
        able = [i for i in those if port in i.ports and not i.asleep and i.name not in self.wires.avoided]
        if self.services[service].idle:
            # The most recently used free process, so that others can expire; otherwise one more for each
            # waiting request, like the gateway of ``catalogue/architectures/services/functions``.
            busy = self.wires.under_way()
            free = [i for i in able if i.name not in busy]
            able = sorted(free, key=lambda i: self.wires.used(i.name))[-1:] or able
            waking = sum(i in self.waking for i in those)
            asleep = [i for i in those if port in i.asleep and i not in self.waking]
            if not free and asleep and waking <= self.wires.waiting(self.wire(service, port)):
                self.waking.append(asleep[0])
                self.keep(self.wake(asleep[0]))
                waking += 1
            if not free and waking:
                return "later"
        if not able:
            return None
        self.turns[service] += 1
        instance = able[self.turns[service] % len(able)]
        return instance.name, *instance.reach(port)

    def ports_of(self, service: str) -> list[int]:
        """The ports on which its processes listen."""
        those = [i for i in self.instances.values() if i.service.name == service]
        return sorted({port for i in those for port in (*i.ports, *i.asleep)})

    async def port_for_users(self, service: str) -> int:
        """The port on which a service receives requests, as soon as it listens."""
        said = self.services[service]
        until = time.monotonic() + said.start_seconds
        those = [
            i for i in self.instances.values() if i.service.name == service and not said.is_spare(i.name)
        ]
        while not (ports := self.ports_of(service)):
            if said.has_spare and those[0].starting:  # the spare asks while the first awaits its needs
                until = time.monotonic() + said.start_seconds
            if all(i.failed and i.status for i in those):  # it was taken for a worker, and then ended
                raise ComponentError(with_logs(str(those[0].ending()), self.obstacles.logs))
            if time.monotonic() > until or all(i.is_done or i.failed for i in those):
                raise ComponentError(with_logs(
                    f"{said.place()}: {service} listens on no port, so it cannot receive the users' "
                    "requests: name the service that does with --front", self.obstacles.logs,
                ))  # fmt: skip
            await asyncio.sleep(0.05)  # it is not a worker, but slow
        if (port := said.port_for_users(ports)) is None:
            raise ComponentError(with_logs(unpublished(said, ports), self.obstacles.logs))
        return port

    def reached(self, source: Instance, service: str, port: int) -> str:
        """The address and port at which an instance reaches a port of a service."""
        return f"{self.addresses[service]}:{port}"

    async def door(self, service: str, port: int | None, tcp: int | None) -> str | int:
        """Forward a Unix socket, or a port of the machine, to a port of a service."""
        if port is None:
            port = await self.port_for_users(service)
        path = self.folder / f"{list(self.services).index(service)}.{port}"  # short: 107 bytes are allowed
        self.listen_at(path, self.wire(service, port), CLIENT)
        if tcp is None:
            return str(path)
        reader, writer = self.outside
        writer.write(msgspec.json.encode({"port": tcp, "path": str(path)}) + b"\n")
        answer = msgspec.json.decode(await reader.readline())
        if "error" in answer:
            raise ComponentError(f"port {tcp}: {answer['error']}")
        return int(answer["port"])

    # -- commands ----------------------------------------------------------------------------

    async def serve(self, outside: socket.socket) -> None:
        """Execute commands of the rest of Polyarch until it disconnects."""
        self.wires = self.stand_ins.wires = Wires()
        self.stand_ins.on_new_address = self.open_stand_in
        self.outside = await asyncio.open_connection(sock=outside)
        if self.description.sealed:
            await self.do_seal()
        for number, address in enumerate(self.description.outside):
            self.lead_out(address, number)
        self.open_alias()
        reports = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        reports.bind(str(self.folder / BINDS))
        asyncio.get_running_loop().add_reader(reports.fileno(), self.hear, reports)
        for process, server in self.name_servers.items():
            asyncio.get_running_loop().add_reader(server.fileno(), self.resolve, server, process)
        async with await Janitor.start() as janitor:
            for instance in self.instances.values():
                instance.janitor, instance.wires = janitor, self.wires
                instance.changed, instance.on_end = self.rewire, self.on_end
            self.keep(self.watch())
            reader, writer = await asyncio.open_unix_connection(self.folder / DOOR)
            send(writer, msgspec.json.encode({"mode": self.mode, "limits": self.limits}))
            with contextlib.suppress(asyncio.IncompleteReadError, ConnectionError):
                while True:
                    self.keep(obey(self, msgspec.msgpack.decode(await receive(reader)), writer))

    do_door = door

    async def do_start(self, process: str) -> Started:
        await self.do_withdraw(process, False)
        self.restarts[process] = 0
        async with self.obstacles.of(self.instances[process].service.name):
            return await self.start(process)

    async def do_limits(self) -> list[str]:
        notes = [
            f"{i.service.place('ports')}: {i.service.name} does not listen on port {', '.join(closed[:5])}"
            for i in self.instances.values()
            if i.must_listen
            and (i.opened or i.is_worker)
            and (closed := [str(p) for p in i.service.ports if p not in i.opened])
        ]
        return [*self.limits, *dict.fromkeys(notes)]

    async def do_kill(self, process: str, signum: int) -> None:
        del self.restarts[process]  # as on an engine, the delay of its restart policy begins anew
        await self.instances[process].kill(signum)

    async def do_stop(self, process: str, seconds: float) -> bool:
        return await self.instances[process].stop(seconds)

    async def do_launch(self, process: str) -> None:
        self.restarts[process] = 0
        await self.instances[process].start()

    async def do_run_task(self, process: str) -> Ended:
        return await self.instances[process].run_once()

    async def do_execute(self, process: str, command: list[str], log: str) -> int:
        return await self.instances[process].execute(command, log)

    async def do_withdraw(self, process: str, withdrawn: bool = True) -> None:
        if self.names.withdraw(self.instances[process].service, withdrawn):
            self.rewire()

    async def do_ports(self, process: str) -> list[int]:
        return sorted(self.instances[process].ports)

    async def do_disturb(self, rules: list[Any]) -> None:
        self.wires.disturb(msgspec.convert(rules, list[Rule]))
        self.ignore_the_cut_off()

    async def do_calls(self, step: Any, orders: Any) -> object:
        return self.wires.calls(step, orders)

    async def do_exchanges(self) -> list[Any]:
        self.read_wires()
        told, self.told = self.told, []
        return told

    async def do_figures(self) -> dict[str, Any]:
        self.read_wires()
        return self.meter.figures()

    async def do_ended(self) -> list[Ended]:
        ended, self.ended = self.ended, []
        return ended

    async def do_news(self) -> tuple[list[str], list[Ended]]:
        return await self.do_limits(), await self.do_ended()

    async def do_pids(self) -> dict[str, int]:
        return {
            name: i.process.pid for name, i in self.instances.items() if i.process is not None and i.running
        }


def _always(name: str) -> Callable[[Any], str]:
    return lambda _: name
