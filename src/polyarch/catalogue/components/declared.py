"""Declarations of real components: each with its simulated replacement and its live program.

The live side is imported only when it is needed, so a simulation loads no database driver.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import Any, Literal, cast

from polyarch.catalogue.blocks.ports.queue import Queue
from polyarch.catalogue.blocks.ports.table_queue import DeclaredQueue
from polyarch.catalogue.blocks.ports.tables import DeclaredTables, Tables, Transaction
from polyarch.catalogue.blocks.stores.distributed_tables import Decision, DistributedTables
from polyarch.catalogue.blocks.stores.row_copies import copy_of
from polyarch.catalogue.blocks.traffic.connections import Connections
from polyarch.catalogue.blocks.traffic.switch import Policy, Switch
from polyarch.catalogue.components.simulated_driver import Driver, cost_in
from polyarch.catalogue.components.simulated_queue import Broker, SimQueue
from polyarch.catalogue.components.simulated_tables import Database, SimTables
from polyarch.core import Component, Env, Http, Node, Overloaded
from polyarch.core.messages import schema_of
from polyarch.core.node import Attachable, bind
from polyarch.core.rows import Row

_shared: dict[tuple[Any, ...], Any] = {}
"""This process's live ports, by address: its nodes share one pool of connections."""


class PostgreSQL(Component, DeclaredTables):
    """A PostgreSQL server with these tables, or several that form one database; nodes that are wired to it
    get ``Tables``."""

    wired = True
    drivers = ("polyarch.catalogue.components.postgres_tables",)

    def __init__(
        self,
        tables: Iterable[type[Row]],
        *,
        servers: int = 1,
        copies: int = 3,
        pool_size: int = 8,
        time_limit: float = 2.0,
        fsync: bool = True,
    ) -> None:
        """``copies`` of each row, on different ``servers``: an odd number, reduced if there are not enough
        servers.  ``pool_size``: connections of each process to each server."""
        self.tables = tuple(tables)
        self.servers = servers
        self.copies = min(copies, servers - (servers + 1) % 2)
        if servers > 1:
            self.tables = (*map(copy_of, self.tables), Decision)
        self.pool_size = pool_size
        self.time_limit = time_limit
        self.fsync = fsync

    @property
    def addresses(self) -> list[str]:
        """The names of its processes."""
        return [f"{self.role}-{i}" for i in range(self.servers)]

    def simulated(self) -> Node:
        return Database(time_limit=self.time_limit)

    def attach(self, env: Env) -> Tables:
        database = schema_of(Database)
        references: list[Any] = [database.reference(env, address) for address in self.addresses]
        if seconds := cost_in(env, "query"):
            references = [Driver(reference, env, seconds) for reference in references]
        servers = [SimTables(reference, env) for reference in references]
        return servers[0] if self.servers == 1 else DistributedTables(servers, env, copies=self.copies)

    def attach_live(self, env: Env, addresses: Mapping[str, str]) -> Tables:
        servers = [self._attach_server(env, addresses[name]) for name in self.addresses]
        if self.servers == 1:
            return servers[0]
        from polyarch.catalogue.components.permits import Permits

        # Reserve one connection for finishing transactions, for which others wait.
        turns = _shared.setdefault(("turns", addresses[self.address]), Permits(max(1, self.pool_size - 1)))
        return _InTurn(DistributedTables(servers, env, copies=self.copies), turns, self.time_limit)

    def _attach_server(self, env: Env, address: str) -> Tables:
        from polyarch.catalogue.components.postgres_tables import PostgresTables

        key = ("postgresql", address, self.tables)
        if key not in _shared:
            _shared[key] = PostgresTables(
                address, self.tables, pool_size=self.pool_size, time_limit=self.time_limit
            )
        return _Metered(_shared[key], env)

    def server(self, http_ports: Mapping[str, int]) -> Any:
        from polyarch.catalogue.components.postgresql import PostgresServer

        return PostgresServer(fsync=self.fsync)


class _Metered(Tables):
    """A node's access to the tables that its process shares; its traffic is attributed to the node."""

    def __init__(self, tables: Any, env: Env) -> None:
        self._tables = tables
        self._env = env

    def transaction(self) -> Any:
        transaction = self._tables.transaction()
        transaction.on_traffic = cast("Any", self._env).traffic
        return transaction


class _InTurn(Tables):
    """Limits the number of concurrent transactions to the number of connections per server.  With more, each
    could hold one connection and wait for another one for ever."""

    def __init__(self, tables: Tables, turns: Any, time_limit: float) -> None:
        self._tables = tables
        self._turns = turns
        self._time_limit = time_limit

    @contextlib.asynccontextmanager
    async def transaction(self) -> AsyncIterator[Transaction]:
        if not await self._turns.take(asyncio.get_running_loop().time() + self._time_limit):
            raise Overloaded("too many transactions are waiting for the database")
        try:
            async with self._tables.transaction() as transaction:
                yield transaction
        finally:
            self._turns.give_back()


class SQLite(Attachable, DeclaredTables):
    """An SQLite file for each process: it is embedded, so it has no role and crashes with its process."""

    def __init__(
        self,
        tables: Iterable[type[Row]],
        *,
        synchronous: Literal["full", "normal"] = "full",
        time_limit: float = 2.0,
    ) -> None:
        self.tables = tuple(tables)
        self.synchronous = synchronous
        self.time_limit = time_limit
        self._databases: dict[Any, Database] = {}

    def attach(self, env: Env) -> Tables:
        # Each process has one database, on the disk of the first of its nodes that uses it, which is the same
        # one after a restart.
        process = cast("Any", env).process
        database = self._databases.get(process)
        if database is None or not database._env.up:
            declared = Database(
                statement_seconds=STATEMENT + cost_in(env, "embedded"),
                row_seconds=ROW,
                time_limit=self.time_limit,
                one_writer=True,
            )
            database = self._databases[process] = bind(declared, env, lambda wire: wire)
            database.open()
        return SimTables(database, env)

    def attach_live(self, env: Env, addresses: Mapping[str, str]) -> Tables:
        from polyarch.catalogue.components.sqlite import SqliteTables

        process = cast("Any", env).process
        folder: Path = process.folder / "sqlite"
        folder.mkdir(parents=True, exist_ok=True)
        key = ("sqlite", folder / f"{process.name}.db", self.tables)
        if key not in _shared:
            _shared[key] = tables = SqliteTables(
                key[1], self.tables, synchronous=self.synchronous, time_limit=self.time_limit
            )
            tables.on_turn = partial(process.spend, "writer")
        return cast("Tables", _shared[key])


class Libtorrent(Attachable):
    """libtorrent, a third-party BitTorrent client, in a process beside its node; not available in a
    simulation."""

    def attach(self, env: Env) -> None:
        return None

    def attach_live(self, env: Env, addresses: Mapping[str, str]) -> Any:
        from polyarch.catalogue.components.libtorrent import LibtorrentClient

        live = cast("Any", env)
        host = env.endpoint_of(env.address).partition(":")[0]
        return LibtorrentClient(host, live.folder, live.process.uplink)


STATEMENT = 10e-6
"""Core seconds for a statement of SQLite in the process of its user: a read of one row took 8 µs, a write 17,
through ``SqliteTables`` on a virtual machine with 2 cores."""
ROW = 1.2e-6
"""For each further row: a read of 22 rows took 33 µs."""


class Nats(Component, DeclaredQueue):
    """A NATS server with JetStream; nodes that are wired to it get a ``Queue``."""

    wired = True
    drivers = ("polyarch.catalogue.components.nats",)

    def __init__(
        self, *, ack_wait: float = 5.0, max_ack_pending: int = 10_000, sync_interval: float | None = None
    ) -> None:
        """``sync_interval``: seconds between two syncs of its disk; 0: each message is synced before it is
        acknowledged; None: the same in simulations, and NATS's default of two minutes on live runtimes."""
        self.ack_wait = ack_wait
        self.max_ack_pending = max_ack_pending
        self.sync_interval = sync_interval
        self.page_cache = bool(sync_interval)

    def simulated(self) -> Node:
        return Broker(
            ack_wait=self.ack_wait,
            max_ack_pending=self.max_ack_pending,
            sync_interval=self.sync_interval or 0.0,
        )

    def attach(self, env: Env) -> Queue:
        return SimQueue(schema_of(Broker).reference(env, self.address), env)

    def attach_live(self, env: Env, addresses: Mapping[str, str]) -> Queue:
        address = addresses[self.address]
        key = (type(self), address, self.ack_wait, self.max_ack_pending)
        if key not in _shared:
            _shared[key] = queue = self.queue(address)

            def count(messages: int, size: int | None) -> None:
                # This is called in asyncio tasks, where the operation is unknown.
                current, env.current = env.current, None
                cast("Any", env).traffic(messages, size)
                env.current = current

            queue.on_traffic = count
        return cast("Queue", _shared[key])

    def queue(self, address: str) -> Any:
        """A process's access to it."""
        from polyarch.catalogue.components.nats import NatsQueue

        return NatsQueue(address, ack_wait=self.ack_wait, max_ack_pending=self.max_ack_pending)

    def server(self, http_ports: Mapping[str, int]) -> Any:
        from polyarch.catalogue.components.nats_server import NatsServer

        return NatsServer(sync_interval=120.0 if self.sync_interval is None else self.sync_interval)


class Redis(Nats):
    """A Redis server with streams in place of NATS.  It syncs its disk at least every second."""

    drivers = ("polyarch.catalogue.components.redis",)

    def __init__(
        self, *, ack_wait: float = 5.0, max_ack_pending: int = 10_000, sync_interval: float = 1.0
    ) -> None:
        """``sync_interval``: 0, or any other value for every second."""
        sync = min(sync_interval, 1.0)
        super().__init__(ack_wait=ack_wait, max_ack_pending=max_ack_pending, sync_interval=sync)

    def queue(self, address: str) -> Any:
        from polyarch.catalogue.components.redis import RedisQueue

        return RedisQueue(address, ack_wait=self.ack_wait, max_ack_pending=self.max_ack_pending)

    def server(self, http_ports: Mapping[str, int]) -> Any:
        from polyarch.catalogue.components.redis import RedisServer

        return RedisServer(always=not self.sync_interval)


class _HttpSwitch(Component):
    """A switch in front of nodes that speak HTTP; nodes that are wired to it get an ``Http``."""

    after_nodes = wired = True

    @property
    def http(self) -> Http:
        """This component, typed as the node that it replaces."""
        return cast("Http", self)

    def attach(self, env: Env) -> Http:
        return cast("Http", schema_of(Switch).reference(env, self.address))

    def attach_live(self, env: Env, addresses: Mapping[str, str]) -> Http:
        # The runtime routes HTTP for this address to the switch.
        return self.attach(env)


class Caddy(_HttpSwitch):
    """Caddy as an application-layer switch."""

    def __init__(
        self,
        backends: tuple[str, ...],
        policy: Policy = "round_robin",
        *,
        weights: Mapping[str, float] | None = None,
        choices: int = 2,
        shun_seconds: float = 0.5,
        check_seconds: float = 0.0,
    ) -> None:
        """``backends``: addresses of the nodes.  The others are those of ``Switch``."""
        if policy not in ("random", "round_robin", "weighted", "least_connections", "two_choices"):
            raise ValueError(f"Caddy does not support the policy {policy}: use --switch ours")
        self.backends = backends
        self.policy = policy
        self.weights = whole(weights or {}, "Caddy")
        self.choices = choices
        self.shun_seconds = shun_seconds
        self.check_seconds = check_seconds

    def simulated(self) -> Node:
        return Switch(
            backends=self.backends, policy=self.policy, weights=dict(self.weights), choices=self.choices,
            shun_seconds=self.shun_seconds, check_seconds=self.check_seconds,
        )  # fmt: skip

    def server(self, http_ports: Mapping[str, int]) -> Any:
        from polyarch.catalogue.components.caddy import CaddyServer

        at = _upstreams(self.backends, http_ports)
        policy = "least_conn" if self.policy == "least_connections" else self.policy
        checks: dict[str, Any] = {}
        if self.check_seconds:
            checks = {"health_path": "/", "check_every": self.check_seconds}
        return CaddyServer(
            tuple(at.values()), policy=policy, weights={at[b]: w for b, w in self.weights.items()},
            choices=self.choices, shun_seconds=self.shun_seconds, **checks,
        )  # fmt: skip


def whole(weights: Mapping[str, float], program: str) -> dict[str, int]:
    """Weights for a program that accepts only integers; ValueError if one is not."""
    for weight in weights.values():
        if weight < 1 or weight != int(weight):
            raise ValueError(f"{program} takes integer weights of at least 1, not {weight:g}")
    return {backend: int(weight) for backend, weight in weights.items()}


def _upstreams(backends: Iterable[str], http_ports: Mapping[str, int]) -> dict[str, str]:
    """The ``host:port`` of each node's HTTP server."""
    return {address: f"127.0.0.1:{http_ports[address]}" for address in backends}


class NodeJs(Component):
    """A script of this package that serves HTTP, run by Node.js; in a simulation a node replaces it."""

    after_nodes = wired = True

    def __init__(
        self,
        script: str,
        stand_in: Node,
        config: Mapping[str, Any],
        peers: Mapping[str, str],
        *,
        required: bool = True,
    ) -> None:
        """``config`` is passed to the script, with the ports of its ``peers``: name to address of a node.
        ``required`` False: if Node.js is missing, live runs continue without the service."""
        self.script = script
        self.stand_in = stand_in
        self.config = dict(config)
        self.peers = dict(peers)
        self.required = required

    def simulated(self) -> Node:
        return self.stand_in

    def attach(self, env: Env) -> Any:
        return schema_of(type(self.stand_in)).reference(env, self.address)

    def attach_live(self, env: Env, addresses: Mapping[str, str]) -> Any:
        return self.attach(env)

    def server(self, http_ports: Mapping[str, int]) -> Any:
        from polyarch.catalogue.components.nodejs import NodeJsServer

        ports = {name: http_ports[address] for name, address in self.peers.items()}
        config = {**self.config, **ports, "name": self.address}
        return NodeJsServer(self.script, config, required=self.required)


class LambdaHandler(Attachable):
    """An AWS Lambda handler, such as ``app.handler`` in the current folder, in its own process.  The node
    that is wired to it gets a ``HandlerProcess``, and provides the Runtime API for it."""

    reads_current_folder = True

    def __init__(self, handler: str, *, memory: int = 128) -> None:
        """``memory``: the MB that it is configured with."""
        self.handler = handler
        self.memory = memory

    def trouble(self) -> str | None:
        """Why the handler does not exist, as far as its file shows without executing it; None if it
        exists."""
        from polyarch.catalogue.components.lambda_handler import trouble

        return trouble(self.handler)

    async def start(self, ended: Callable[[str], None]) -> None:
        """The node's interface: start the process; ``ended`` is called with the way it ended."""
        raise NotImplementedError

    def host_of(self, address: str) -> str:
        """The node's interface: the host and port at which another node serves HTTP."""
        raise NotImplementedError

    def attach(self, env: Env) -> Any:
        raise TypeError("a Lambda handler is a real program, which a simulation cannot run")

    def attach_live(self, env: Env, addresses: Mapping[str, str]) -> Any:
        from polyarch.catalogue.components.lambda_handler import HandlerProcess

        return HandlerProcess(env, self.handler, self.memory)


class Nginx(_HttpSwitch):
    """nginx as a cache in front of an origin, if installed; in a simulation a node replaces it."""

    def __init__(
        self,
        stand_in: Http,
        origin: str,
        *,
        alive: str,
        megabytes: float,
        coalesce: bool = True,
        uses: int = 1,
    ) -> None:
        """``origin``: the address of the node whose responses it caches.  The others are those of
        ``NginxServer``."""
        self.stand_in = stand_in
        self.origin = origin
        self.settings: dict[str, Any] = {
            "alive": alive, "megabytes": megabytes, "coalesce": coalesce, "uses": uses,
        }  # fmt: skip

    def simulated(self) -> Node:
        return self.stand_in

    def server(self, http_ports: Mapping[str, int]) -> Any:
        from polyarch.catalogue.components.nginx import NginxServer

        return NginxServer(_upstreams([self.origin], http_ports)[self.origin], **self.settings)


class TransportSwitch(_HttpSwitch):
    """Polyarch's own transport-layer switch."""

    def __init__(
        self,
        backends: tuple[str, ...],
        policy: Policy = "round_robin",
        *,
        weights: Mapping[str, float] | None = None,
        choices: int = 2,
        bound: float = 1.25,
        affinity: Literal["connection", "client"] = "connection",
        requests_each: int = 0,
        shun_seconds: float = 0.5,
        check_seconds: float = 0.5,
        processes: int = 1,
    ) -> None:
        """``backends``: addresses of the nodes.  ``requests_each``: requests per client connection, in
        simulations; 0: unlimited.  ``processes``: of the live switch, which share its port; each counts only
        its own connections.  ``check_seconds`` also applies only to the live one.  The others are those of
        ``forwarder.Settings``."""
        self.backends = backends
        self.policy = policy
        self.weights = dict(weights or {})
        self.choices = choices
        self.bound = bound
        self.affinity = affinity
        self.requests_each = requests_each
        self.shun_seconds = shun_seconds
        self.check_seconds = check_seconds
        self.processes = processes

    def simulated(self) -> Node:
        return Connections(
            backends=self.backends, policy=self.policy, weights=self.weights, choices=self.choices,
            bound=self.bound, affinity=self.affinity, requests_each=self.requests_each,
            shun_seconds=self.shun_seconds,
        )  # fmt: skip

    def server(self, http_ports: Mapping[str, int]) -> Any:
        from polyarch.catalogue.components.transport_switch import TransportSwitchServer

        at = _upstreams(self.backends, http_ports)
        return TransportSwitchServer(
            tuple(at.values()), policy=self.policy, weights={at[b]: w for b, w in self.weights.items()},
            choices=self.choices, bound=self.bound, affinity=self.affinity, shun_seconds=self.shun_seconds,
            check_seconds=self.check_seconds, processes=self.processes,
        )  # fmt: skip


class Traefik(TransportSwitch):
    """Traefik as the transport-layer switch, if installed.  In a simulation Polyarch's switch replaces it,
    with one difference: there, a server that does not accept costs no client its connection."""

    def __init__(
        self, backends: tuple[str, ...], policy: Policy, *, weights: Mapping[str, float] | None = None,
        requests_each: int = 0, check_seconds: float = 0.5,
    ) -> None:  # fmt: skip
        if policy not in ("round_robin", "weighted"):
            raise ValueError(f"Traefik does not support --policy {policy}: use --policy round_robin")
        super().__init__(
            backends, policy, weights=whole(weights or {}, "Traefik"), requests_each=requests_each,
            check_seconds=check_seconds,
        )  # fmt: skip

    def server(self, http_ports: Mapping[str, int]) -> Any:
        from polyarch.catalogue.components.traefik import TraefikServer

        at = _upstreams(self.backends, http_ports)
        weights = {at[b]: int(w) for b, w in self.weights.items()}
        return TraefikServer(tuple(at.values()), weights=weights, check_seconds=self.check_seconds)
