"""The program in Polyarch's own container: the wires between all services.

It takes commands on its standard input, and ends when that is closed.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import resource
import socket
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, Literal

import msgspec

from polyarch.own_systems.description.outside import OutsideHost, StandInSettings
from polyarch.own_systems.instruments.clock.keeper import Keeper
from polyarch.own_systems.instruments.egress import joined
from polyarch.own_systems.instruments.messages import CLIENT, Usage
from polyarch.own_systems.instruments.operations import Connection, connections_of, latest_traffic
from polyarch.own_systems.instruments.stand_ins.hosts import StandIns
from polyarch.own_systems.sandbox.commands import obey, receive, send
from polyarch.own_systems.sandbox.containers.cgroups import usage_of
from polyarch.own_systems.sandbox.containers.firewall import Cut
from polyarch.own_systems.sandbox.containers.held import Activity, Attachment, HeldNetwork
from polyarch.own_systems.sandbox.containers.holder import HUB
from polyarch.own_systems.sandbox.containers.resolver import Relay
from polyarch.own_systems.sandbox.containers.tunnel import Tunnel
from polyarch.own_systems.sandbox.dns import answer
from polyarch.own_systems.sandbox.sealing import stopped_hosts
from polyarch.own_systems.sandbox.steering import Steering
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.links.rules import Rule
from polyarch.runtimes.links.sides import Wire
from polyarch.runtimes.links.wires import Wires

DOORS = "/doors"
"""The folder that the hub shares with Polyarch, if they share a kernel."""
PROBE = "probe"
"""Polyarch's socket in that folder, which shows whether they do."""
_PATIENCE = 30.0
"""Seconds within which a holder must report after its start."""
_FOLLOW = 0.02
"""Seconds between two looks at a service's listeners."""
_GLANCE, _IDLE = 0.005, 0.25
"""Seconds for which a system is watched for quiet, and the share of a core that its sleepers may use."""
_STAND_INS = "127.78.0"
"""The beginning of the stand-ins' addresses, on the loopback interface of each service."""

Chosen = tuple[str, socket.socket, Any] | None


class _Intercepting(Wire):
    """The connections that the rules of one network hand over, each with its original destination."""

    def __init__(
        self, wire_to: Callable[[str, int], Wire], to_stand_in: Callable[[socket.socket], None]
    ) -> None:
        self.wire_to, self.to_stand_in = wire_to, to_stand_in

    def of(self, accepted: socket.socket) -> Wire | None:
        address, port = accepted.getsockname()[:2]
        if not address.startswith(f"{_STAND_INS}."):
            return self.wire_to(address, port)
        self.to_stand_in(accepted)
        return None


class Hub(Steering):
    """The networks of all processes, and the wires between them."""

    keeper: Keeper
    watched: Sequence[str] = ()
    """The containers whose processor time can be read."""

    def __init__(self, writer: asyncio.StreamWriter) -> None:
        self.wires = Wires()
        self.stand_ins = StandIns(StandInSettings(), _STAND_INS, ())
        self.stand_ins.wires = self.wires
        self.doors = Path(DOORS)
        self.tunnel = Tunnel(
            Path("/tunnel"), lambda frame: send(writer, msgspec.msgpack.encode(frame)), side=1
        )
        self.servers: list[asyncio.Server] = []
        self.reported: dict[str, socket.socket] = {}
        """Holders that have started, and whose addresses are not known yet."""
        self.networks: dict[str, HeldNetwork] = {}
        self.patience: dict[str, float] = {}
        self.by_address: dict[str, str] = {}
        self.withdrawn: set[str] = set()
        """The networks that are about to end, and answer no new connection."""
        self.outside: dict[tuple[str, int], tuple[str, str]] = {}
        """By the address and port that stand for an external service: its host, and Polyarch's socket."""
        self.aliases: dict[tuple[str, int], Wire] = {}
        """By the address and port on each loopback interface that stand for a process."""
        self.listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.listener.bind(HUB)
        self.listener.listen(1024)
        asyncio.get_running_loop().add_reader(self.listener, self.accept_holder)

    def accept_holder(self) -> None:
        holder, _ = self.listener.accept()
        self.reported[holder.recv(1024).decode()] = holder

    def resolve(self, server: socket.socket, process: str = "") -> None:
        """Answer a query for a name that the engine does not know, such as that of a dead service.  Without
        an answer the caller would wait for seconds, which it does not on a machine with working DNS."""
        with contextlib.suppress(OSError, ValueError):
            query, client = server.recvfrom(512, socket.MSG_DONTWAIT)
            server.sendto(self._answer(process, query), client)

    def _answer(self, process: str, query: bytes) -> bytes:
        known = {host.lower(): address for (address, _), (host, _) in self.outside.items()}
        return answer(query, known, lambda name: self.stand_ins.resolve(process, name))

    # -- wires --------------------------------------------------------------------------------------------

    def wire_to(self, process: str, address: str, port: int) -> Wire:
        """The wire for a connection that was intercepted in the network of a process."""

        def leave(_: str) -> Chosen:
            host, name = self.outside[address, port]
            return (
                host,
                socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK),
                str(self.doors / name),
            )

        def enter(source: str) -> Chosen:
            caller = self.networks.get(source if source != CLIENT else process)
            if caller is None or self.by_address.get(address) != process:
                return None
            with contextlib.suppress(OSError):  # the holder has just ended
                if process in self.wires.avoided and source != process and (twin := self.twin_of(process)):
                    there = self.networks[twin].address_of(port)
                    return twin, self.networks[twin].socket(there), (there, port)
                return process, caller.socket(address), (address, port)
            return None

        if (address, port) in self.aliases:
            return self.aliases[address, port]
        if (address, port) in self.outside:
            return Wire(port, leave)
        return Wire(port, enter, patience=self.patience[process], is_own=True)

    def twin_of(self, process: str) -> str:
        """The instance of its service that gets the requests in its place, if one runs."""
        able = (name for name in self.networks if name not in self.wires.avoided)
        return next((name for name in able if name.rpartition("-")[0] == process.rpartition("-")[0]), "")

    def source_in(self, process: str) -> Callable[[Any], str]:
        """Names the caller by its address.  A connection to an external service begins in this network."""
        own = {address for address, _ in self.outside}
        return lambda peer: (
            self.by_address.get(peer[0])
            or (process if peer[0].startswith("127.") or peer[0] in own else CLIENT)
        )

    def in_turn(self, processes: list[str], port: int) -> Wire:
        """The wire that spreads users' requests over the processes that listen on a port."""
        turns = itertools.count()

        def able() -> Iterator[tuple[str, HeldNetwork]]:
            first = next(turns) % len(processes)
            for process in processes[first:] + processes[:first]:
                network = None if process in self.wires.avoided else self.networks.get(process)
                if network is not None and (len(processes) == 1 or port in network.activity().ports):
                    yield process, network

        addresses: dict[HeldNetwork, str] = {}

        def connect(source: str) -> Chosen | Literal["later"]:
            for process, network in able():
                # A store's waiting clients are tried again after every answer, so that must cost no socket.
                if source != CLIENT and self.wires.is_cut(source, process):
                    return "later"
                with contextlib.suppress(OSError):
                    if len(network.addresses) > 1 or network not in addresses:
                        addresses[network] = network.address_of(port)
                    return process, network.socket(addresses[network]), (addresses[network], port)
            return None

        replicas = (lambda _: len(processes)) if len(processes) > 1 else None
        patience = self.patience.get(processes[0], 0.0)
        return Wire(port, connect, patience=patience, replicas=replicas, is_own=True)

    def follow(self, process: str, network: HeldNetwork) -> None:
        """Keep the rules of a network up to date with its listeners, where that is necessary."""
        if network.firewall.ports is not None and self.networks.get(process) is network:
            asyncio.get_running_loop().call_later(_FOLLOW, self.follow, process, network)
            network.follow_listeners()

    def drop_packets(self) -> None:
        """Bring the firewalls into line with the faults."""
        for target, network in self.networks.items():
            silent = target in self.withdrawn
            cuts = [
                Cut(
                    address, silent or self.wires.is_cut(source, target), self.wires.link(source, target).loss
                )
                for address, source in self.by_address.items()
                if source != target
            ]
            network.firewall.cut([cut for cut in cuts if cut.connections or cut.datagrams])

    # -- commands -----------------------------------------------------------------------------------------

    async def do_begin(self, outside: list[tuple[str, str, int, str]]) -> bool:
        """``outside``: host, address, port and socket of each external service.  Returns whether Polyarch's
        sockets can be reached directly."""
        self.outside = {(address, port): (host, name) for host, address, port, name in outside}
        with socket.socket(socket.AF_UNIX) as probe:
            if probe.connect_ex(f"{DOORS}/{PROBE}") == 0:
                return True
        self.doors = self.tunnel.folder
        self.doors.mkdir()
        for _, name in self.outside.values():
            await self.tunnel.listen(name)
        return False

    async def do_stand_ins(self, settings: Any, inside: list[str]) -> bytes:
        """Returns the certificate of their authority."""
        with contextlib.suppress(OSError):  # containers also try each name in the domains of their machine
            lines = map(str.split, Path("/etc/resolv.conf").read_text().splitlines())
            inside += [
                f"*.{name}" for line in lines if line[:1] in (["search"], ["domain"]) for name in line[1:]
            ]
        self.stand_ins.settings = msgspec.convert(settings, StandInSettings)
        self.stand_ins.inside = [name.lower().rstrip(".") for name in inside if name != "*.."]
        return self.stand_ins.authority.certificate

    async def do_starting(self, process: str, is_starting: bool) -> None:
        self.stand_ins.starting(process, is_starting)

    async def do_outside_hosts(self) -> list[OutsideHost]:
        return [*self.stand_ins.asked.values(), *stopped_hosts(self.wires)]

    async def do_seal(self) -> None:
        self.wires.seal(host for host, _ in self.outside.values())

    async def do_unseal(self, processes: list[str]) -> None:
        self.wires.exempt = set(processes)

    async def do_disturb_host(self, host: str, fault: str) -> None:
        self.stand_ins.disturb(host, fault)

    async def do_mail_to(self, address: str) -> str:
        return self.stand_ins.mail_to(address)

    async def do_mark_stand_ins(self) -> int:
        return self.stand_ins.mark()

    async def do_rewind_stand_ins(self, mark: int) -> None:
        self.stand_ins.rewind(mark)

    async def do_adopt(self, process: str, attachment: dict[str, Any], patience: float) -> None:
        """Take over the network of a holder that has been started."""
        deadline = time.monotonic() + _PATIENCE
        while process not in self.reported:
            if time.monotonic() > deadline:
                raise ComponentError(f"the network of {process} did not start")
            await asyncio.sleep(0.002)
        try:
            place = msgspec.convert(attachment, Attachment)
            stand_ins = [(f"{_STAND_INS}.0/24", port) for port in self.stand_ins.settings.ports]
            network = HeldNetwork(
                self.reported.pop(process), place, [*self.outside, *self.aliases, *stand_ins]
            )
        except OSError as error:
            raise ComponentError(
                f"the engine's kernel refuses to redirect connections ({error.strerror or error}): "
                "it needs the modules nf_tables, nft_tproxy and nft_reject"
            ) from None
        self.networks[process], self.patience[process] = network, patience
        self.by_address |= dict.fromkeys(network.addresses, process)
        wire = _Intercepting(
            lambda address, port: self.wire_to(process, address, port),
            lambda sock: self.stand_ins.accept(sock, process),
        )
        for listener in network.listeners:
            self.wires.listen(listener, wire, self.source_in(process))
        asyncio.get_running_loop().add_reader(network.resolver, self.resolve, network.resolver, process)
        relay = Relay(network.queries, network.replies, lambda query: self._answer(process, query))
        asyncio.get_running_loop().add_reader(network.queries, relay.take_query)
        asyncio.get_running_loop().add_reader(network.replies, relay.take_reply)
        self.drop_packets()
        self.follow(process, network)

    async def do_release(self, process: str) -> None:
        """End the connections of a process that has died, and let go of its network.  Its holder ends."""
        self.withdrawn.discard(process)
        if (network := self.networks.pop(process, None)) is not None:
            await self.do_hang_up(process)
            for listener in network.listeners:
                self.wires.unlisten(listener)
            for dns in network.resolver, network.queries, network.replies:
                asyncio.get_running_loop().remove_reader(dns)
            network.close()
            self.by_address = {address: name for address, name in self.by_address.items() if name != process}

    async def do_withdraw(self, process: str) -> None:
        self.withdrawn |= {process} & self.networks.keys()
        self.drop_packets()

    async def do_connections(self) -> list[Connection]:
        return connections_of(self.wires)

    async def do_hang_up(self, process: str) -> None:
        self.wires.exempt.discard(process)  # its next start may migrate
        await asyncio.sleep(0.01)  # first, what it has sent is forwarded
        self.wires.hang_up(process)

    async def do_door(self, processes: list[str], port: int, name: str, source: str = CLIENT) -> None:
        if not (path := self.doors / name).exists():
            listener = socket.socket(socket.AF_UNIX)
            listener.bind(str(path))
            path.chmod(0o777)  # for the user; the folder keeps others out
            listener.listen(1024)
            self.wires.listen(listener, self.in_turn(processes, port), lambda _: source)

    async def do_lead_out(self, path: str, name: str) -> None:
        """Let other containers of Polyarch's reach one of its sockets, at a path in the shared volume."""
        if self.doors == self.tunnel.folder:
            await self.tunnel.listen(name)
        leave = joined(lambda: asyncio.open_unix_connection(self.doors / name))
        self.servers.append(await asyncio.start_unix_server(leave, path))

    async def do_alias(self, address: str, port: int, process: str) -> None:
        wire = self.aliases[address, port] = self.in_turn([process], port)
        wire.alias = address

    async def do_detour(self, name: str, target: str, port: int, sources: list[str]) -> None:
        if name and self.doors == self.tunnel.folder:
            await self.tunnel.listen(name)
        self.wires.detour(name and str(self.doors / name), target, port, sources)

    async def do_write(self, path: str, text: str) -> None:
        """Replace a file in the shared volume."""
        Path(f"{path}~").write_text(text)
        os.replace(f"{path}~", path)

    async def do_disturb(self, rules: list[Any]) -> None:
        self.wires.disturb(msgspec.convert(rules, list[Rule]))
        self.drop_packets()

    async def do_activity(self, process: str) -> Activity:
        return self.networks[process].activity() if process in self.networks else Activity()

    async def do_used(self, containers: dict[str, str]) -> dict[str, Usage]:
        return {process: usage for process, one in containers.items() if (usage := usage_of(one))}

    async def do_make_dials(
        self, folder: str, library: bytes, programs: list[str], stores: list[str]
    ) -> None:
        self.keeper = Keeper(Path(folder), library, programs, stores, self.do_is_quiet)

    async def do_watch_usage(self, containers: list[str]) -> None:
        self.watched = [container for container in containers if usage_of(container)]

    async def do_clock(self, order: str, arguments: list[Any]) -> object:
        return await getattr(self.keeper, order)(*arguments)

    async def do_is_quiet(self) -> bool:
        """The hub sees no threads, only the processor time of containers.  Without that, it looks longer."""
        seconds = _GLANCE if self.watched else 6 * _GLANCE
        traffic, before = latest_traffic(self.wires), self._computed()
        await asyncio.sleep(seconds)
        return traffic == latest_traffic(self.wires) and self._computed() - before < _IDLE * seconds

    def _computed(self) -> float:
        return sum(usage.cpu_s for usage in map(usage_of, self.watched) if usage)

    async def do_calls(self, step: Any, orders: Any) -> object:
        return self.wires.calls(step, orders)

    async def do_exchanges(self) -> list[Any]:
        return self.wires.exchanges()

    async def do_spent(self) -> float:
        return time.process_time()

    async def do_monotonic(self) -> float:
        return time.monotonic()


async def _serve() -> None:
    loop, reader, tasks = asyncio.get_running_loop(), asyncio.StreamReader(), set()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    transport, protocol = await loop.connect_write_pipe(asyncio.streams.FlowControlMixin, sys.stdout)
    writer = asyncio.StreamWriter(transport, protocol, None, loop)
    hub = Hub(writer)
    with contextlib.suppress(asyncio.IncompleteReadError):
        while True:
            message = msgspec.msgpack.decode(await receive(reader))
            if isinstance(message, list):
                hub.tunnel.received(*message)
            else:
                tasks.add(task := loop.create_task(obey(hub, message, writer)))
                task.add_done_callback(tasks.discard)
    os._exit(0)


def main() -> None:
    """Serve Polyarch until it disconnects."""
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    asyncio.run(_serve())
