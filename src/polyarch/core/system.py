"""Declaring an architecture: its parameters, its roles and their wires.

    class Replicated(Architecture):
        "The three tiers, with N stateless logic servers behind an application-layer switch."

        source = "Tanenbaum and van Steen, Distributed Systems, 4th ed., section 2.3.2"
        jobs = (Shop,)
        servers: int = parameter(3, "logic servers behind the switch", least=1)

        def build(self, system: System) -> None:
            data = system.component("data", PostgreSQL())
            logic = Logic(tables=data)
            system.role("logic", logic, count=self.servers)
            switch = Switch(backends=system.addresses(logic))
            system.role("switch", switch)
            system.clients(ShopClient(front=switch))

Wires are object references: a field that holds a declared node sends its messages to that node.  A role is a
kind of process.  Each of its ``count`` processes contains one instance of each of the role's nodes, and a
crash kills a whole process.  Within a role, wires stay inside the process.  A role of several processes
cannot be the target of a wire: put a switch in front of it, or pass the addresses.
"""

from __future__ import annotations

import abc
import dataclasses
import functools
import inspect
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import Any, ClassVar, Literal, TypeVar

import msgspec

from polyarch.core.env import Env
from polyarch.core.errors import MalformedRule
from polyarch.core.hooks import open_hooks
from polyarch.core.node import Attachable, Node, config_of, fields_of
from polyarch.core.overrides import check_hooks, check_node, check_operations, check_plain, not_taken
from polyarch.core.parameters import Parameterised
from polyarch.core.pool import Pool
from polyarch.core.records import Record
from polyarch.core.relay import caller
from polyarch.core.tradeoff import Tradeoff

C = TypeVar("C", bound="Component")


RECOVERY = 30.0
"""Seconds within which a healed system must answer again, unless its architecture states otherwise."""
NO_EXCEPTION = "no node raised an exception"
"""The one verdict that every run has."""

Outcome = Literal["holds", "violated", "not tested", "undecided"]


def _not_an_answer(value: object) -> str:
    """What it is, if it counts as true whatever it would tell."""
    if inspect.isawaitable(value):
        return "a call without await"
    if isinstance(value, Iterator):
        return "a generator: write all(…)"
    if isinstance(value, list | tuple) and value and all(type(one) is bool for one in value):
        return f"a {type(value).__name__} of answers instead of one"
    return "a function that was not called" if callable(value) else ""


class Verdict(Record):
    """Whether a promise was kept, according to the evidence."""

    name: str
    """The promise, as a sentence: ``no order was charged twice``."""
    holds: bool | None
    """None: undecided, because there was no evidence, or because the checker exceeded its budget."""
    detail: str = ""
    """The evidence: how much was checked, or the first error found."""
    undecided: bool = False
    """Whether the checker exceeded its budget."""
    promised: bool = True
    """False if the architecture does not guarantee it (``not_guaranteed``): it is reported, but is no
    failure."""
    outcome: Outcome = "not tested"
    """``holds`` and ``undecided`` in words; computed."""

    def __post_init__(self) -> None:
        if not isinstance(self.name, str) or (isinstance(self.holds, str) and type(self.detail) is bool):
            raise MalformedRule("a Verdict takes its name, whether it holds, and the evidence, in this order")
        if type(self.holds) is not bool and (advice := _not_an_answer(self.holds)):
            raise MalformedRule(f"the verdict {self.name!r} would always hold, because it was given {advice}")
        if self.holds is not None:  # 0 and NumPy's False are violations too
            msgspec.structs.force_setattr(self, "holds", bool(self.holds))
        words: dict[bool | None, Outcome] = {True: "holds", False: "violated"}
        unknown: Outcome = "undecided" if self.undecided else "not tested"
        msgspec.structs.force_setattr(self, "outcome", words.get(self.holds, unknown))

    @property
    def broken(self) -> bool:
        """Whether a promise was not kept."""
        return self.promised and self.holds is False


class Component(Attachable):
    """A role that is a real product instead of nodes: PostgreSQL, NATS, Caddy.

    On ``sim`` a node takes its place (``simulated``); on ``local`` the real product is started.  On both, the
    nodes that are wired to it get the port from ``attach``.
    """

    role: str = ""
    """The name of its role; set by ``System.component``."""

    @property
    def address(self) -> str:
        """The address of its (first) process, and of the node that represents it in a simulation."""
        return f"{self.role}-0"

    @abc.abstractmethod
    def simulated(self) -> Node:
        """The node that replaces it in a simulation, with the same port and documented costs."""

    @abc.abstractmethod
    def attach(self, env: Env) -> Any:
        """The port object for a simulated node."""

    @abc.abstractmethod
    def attach_live(self, env: Env, addresses: Mapping[str, str]) -> Any:
        """The port object for a live node; ``addresses``: where real components listen, by process name."""

    @abc.abstractmethod
    def server(self, http_ports: Mapping[str, int]) -> Any:
        """The live component (``components.base.Component``): start, healthy, address, kill, stop.
        ``http_ports``: the ports of the nodes that speak HTTP; empty unless ``after_nodes``."""

    after_nodes: ClassVar[bool] = False
    """Whether it must start after the nodes, because it needs their ports."""
    wired: ClassVar[bool] = False
    """Whether live connections to it pass through Polyarch's proxies, which can inject network faults."""
    servers: int = 1
    """The default number of processes."""
    page_cache: bool = False
    """Whether it acknowledges writes before they are synced: they survive if the process is killed, because
    the kernel has them, but not a power failure."""


MOST_NODES = 1_000_000
"""The limit of a simulation; live systems have far fewer."""


@functools.lru_cache(maxsize=32)
def _numbered(stem: str, count: int) -> tuple[str, ...]:
    """``stem-0``, ``stem-1``, …: cached, so that all callers share the strings, of which there may be
    1,000,000."""
    if count > MOST_NODES:
        raise ValueError(f"{count:,} nodes: a simulation holds at most {MOST_NODES:,}")
    return tuple(f"{stem}-{i}" for i in range(count))


@dataclasses.dataclass
class Role:
    """A kind of process: its nodes, and the number of processes."""

    name: str
    nodes: tuple[Node, ...]
    count: int
    cores: int = 1
    cost: float | None = None
    regions: tuple[str, ...] = ()
    component: Component | None = None
    per_process: int = 1
    """The number of instances that share a process (and are killed together)."""
    restart: float | None = None
    """Seconds that a simulated restart takes; None: as measured for this kind of process."""
    up: float | None = None
    """Upload bandwidth of each process in simulations, in bytes per second; None: unlimited."""
    down: float | None = None
    """Download bandwidth, likewise."""
    pooled: bool = False
    """Whether its processes run only when nodes start them (``System.pool``)."""
    memory: int | None = None
    """Memory limit of each process on a live runtime in MB; None: unlimited."""
    forked: bool = False
    """Whether they are forked from a process that has already loaded the code."""

    def process_names(self) -> list[str]:
        """``logic-0``, ``logic-1``, …: the names that faults refer to."""
        return list(_numbered(self.name, -(-self.count // self.per_process)))


@dataclasses.dataclass(slots=True)
class Process:
    """One process of a role: ``logic-1`` with the nodes in it, as (address, declaration)."""

    name: str
    role: Role
    index: int
    nodes: list[tuple[str, Node]]


class System:
    """The result of ``Architecture.build``: roles, their nodes and their wires."""

    def __init__(self, *, per_process: int = 1) -> None:
        """``per_process``: instances that share a process in large roles of one node."""
        self.per_process = per_process
        self.roles: dict[str, Role] = {}
        self.client: Node | None = None
        self.offering: type | None = None
        """The class that implements the clients' operations."""
        self.fronts: tuple[str, ...] = ()
        self.at_close: list[Any] = []
        """Functions that a simulation calls when it ends, to release what its nodes hold."""
        self._of: dict[int, tuple[Role, str]] = {}  # id of a declared node: its role, its address stem
        self._places: dict[str, tuple[Role | None, int]] | None = None

    def role(
        self,
        name: str,
        *nodes: Node,
        count: int = 1,
        cores: int = 1,
        cost: float | None = None,
        regions: Sequence[str] = (),
        together: int = 1,
        restart: float | None = None,
        up: float | None = None,
        down: float | None = None,
    ) -> Role:
        """Declare ``count`` processes, each with one instance of each of ``nodes``.  ``cores``: cores of each
        process's host; ``cost``: core seconds for each message (both for simulations only).  ``regions``:
        process *i* stands in region *i* modulo their number.  ``together``: in a role of one node, this many
        instances always share a process (the virtual nodes of one peer).  ``restart``: seconds that a restart
        takes in simulations, if it is not the usual time.  ``up``, ``down``: bandwidth of each process in
        simulations, in bytes per second, unless ``--bandwidth`` is given."""
        if not nodes:
            raise ValueError(f"role {name!r} has no nodes")
        for node in nodes:
            check_node(node, "system.role")
        if count < 1:
            raise ValueError(f"role {name!r}: count must be at least 1, not {count}")
        per_process = self.per_process * together if len(nodes) == 1 else 1
        return self._add(
            Role(name, nodes, count, cores, cost, tuple(regions), None, per_process, restart, up, down)
        )

    def pool(
        self,
        name: str,
        *nodes: Node,
        most: int,
        cores: int = 1,
        cost: float | None = None,
        memory: int | None = None,
        forked: bool = False,
    ) -> Pool:
        """Declare a role whose processes are started and stopped at run time by the nodes that are wired to
        the result.  ``most``: the maximum running at a time.  ``memory``: limit for each live process in MB.
        ``forked``: fork them from a process that has loaded the code, so that they start fast."""
        role = self.role(name, *nodes, count=most, cores=cores, cost=cost)
        role.pooled, role.forked, role.memory, role.per_process = True, forked, memory, 1
        return Pool(name)

    def component(self, name: str, component: C, *, cores: int = 1, count: int | None = None) -> C:
        """Declare a real product as a role of ``count`` processes."""
        component.role = name
        node = component.simulated()
        # A simulated component declares its own costs as parameters.
        self._add(
            Role(name, (node,), component.servers if count is None else count, cores, 0.0, (), component)
        )
        return component

    def _add(self, role: Role) -> Role:
        if role.name in self.roles:
            raise ValueError(f"duplicate role name {role.name!r}")
        self.roles[role.name] = role
        for node in role.nodes:
            if id(node) in self._of:
                raise ValueError(f"{type(node).__name__} is in role {self._of[id(node)][0].name!r} already")
            stem = role.name if len(role.nodes) == 1 else type(node).__name__.lower()
            self._of[id(node)] = (role, stem)
        return role

    def clients(self, client: Node, *, fronts: Sequence[str] = ()) -> None:
        """Declare how the job's clients reach the system: a node with the operations of the job's port.  If
        it is a server that is already in a role, the clients call that server: a random one for each
        operation, if the role has several.  ``fronts``: the addresses of the nodes that answer over HTTP, if
        the clients discover them themselves."""
        check_node(client, "system.clients")
        self.offering = type(client)
        self.client = caller(client, self.addresses(client)) if id(client) in self._of else client
        self.fronts = tuple(fronts)

    def addresses(self, node: Node | str, count: int | None = None) -> tuple[str, ...]:
        """The addresses of all instances of a declared node or, before it is declared, of the ``count``
        processes of the one-node role with that name."""
        if isinstance(node, str):
            return _numbered(node, count or self.roles[node].count)
        role, stem = self._of[id(node)]
        return _numbered(stem, role.count)

    def processes(self, *, pooled: bool = False) -> list[Process]:
        """All processes, in order of declaration; ``pooled``: only those of pools."""
        result = []
        for role in self.roles.values():
            if pooled and not role.pooled:
                continue
            instances = zip(*([(address, node) for address in self.addresses(node)] for node in role.nodes))
            nodes, n = [*chain.from_iterable(instances)], role.per_process * len(role.nodes)
            for i, name in enumerate(role.process_names()):
                result.append(Process(name, role, i, nodes[i * n : i * n + n]))
        return result

    def role_of(self, address: str) -> tuple[Role | None, int]:
        """The role of the node at an address, and its number in the role; (None, 0) for a client."""
        if self._places is None:
            self._places = {
                address: (role, i)
                for role, stem in self._of.values()
                for i, address in enumerate(_numbered(stem, role.count))
            }
        return self._places.get(address, (None, 0))

    def wired(self, wire: Any, role: Role | None, index: int) -> str | Attachable | tuple[Any, ...]:
        """The target of a wire, seen from instance ``index`` of ``role`` (None: from a client): the address
        of a node, or a component or other attachable."""
        if isinstance(wire, tuple):
            return tuple(self.wired(w, role, index) for w in wire)
        if isinstance(wire, Attachable) and not isinstance(wire, Node):
            return wire
        if not isinstance(wire, Node):
            hint = "; a field with data must be a pa.Record" * dataclasses.is_dataclass(wire)
            raise TypeError(f"{wire!r} is neither a node nor a component: it cannot be wired{hint}")
        if id(wire) not in self._of:
            raise ValueError(f"{type(wire).__name__} is the target of a wire, but belongs to no role")
        target, stem = self._of[id(wire)]
        if target is role:
            return f"{stem}-{index}"
        if target.count == 1:
            return f"{stem}-0"
        raise ValueError(
            f"{type(wire).__name__} is in {target.count} processes of role {target.name!r}: "
            "wire a switch to it, or give system.addresses(…)"
        )

    def check(self) -> None:
        """Check that all wires lead to nodes that accept the messages of the declared type, and that there
        are clients."""
        for role in self.roles.values():
            for node in role.nodes:
                self._check_wires(node, role)
        if self.client is None:
            raise ValueError("build() must call system.clients(…)")
        self._check_wires(self.client, None)

    def _check_wires(self, node: Node, role: Role | None) -> None:
        fields = fields_of(type(node))
        for name, wire in config_of(node)[1].items():
            self.wired(wire, role, 0)
            if isinstance(wire, Node) and (lacking := not_taken(type(wire), fields[name])):
                place, leads_to = f"{type(node).__name__}.{name}", type(wire).__name__
                raise ValueError(f"{place} is wired to {leads_to}, which lacks these messages: {lacking}")


class Architecture(Parameterised, abc.ABC):
    """An arrangement of roles that offers jobs; one file of the catalogue.  The first line of the docstring
    is the summary."""

    name: ClassVar[str] = ""
    """The name on the command line; by default the file's name."""
    source: ClassVar[str] = ""
    """Its source: paper or book, with section."""
    jobs: ClassVar[tuple[type, ...]] = ()
    """The jobs that it offers."""
    claims: ClassVar[tuple[str, ...]] = ()
    """Its promises, which the verdicts and the blast radius confirm or refute."""
    gaps: ClassVar[dict[str, str]] = {}
    """The jobs that it does not offer, with the reasons."""
    variants: ClassVar[tuple[type[Architecture], ...]] = ()
    """Variants of the same architecture with other roles, for other jobs; all share this one's name."""
    scales: ClassVar[str] = ""
    """The parameter that determines its size, which ``polyarch scale`` varies; by default the first that
    exists of ``nodes``, ``servers``, ``shards`` and ``cores``."""
    tuned: ClassVar[dict[str, Any]] = {}
    """Values of parameters that need fewer cores than the defaults; ``polyarch choose`` uses them."""
    metrics: ClassVar[dict[str, str]] = {}
    """Its own metrics: name to meaning and unit."""
    tradeoff: ClassVar[Tradeoff | None] = None
    """What it is about: where it wins, what it pays, and a scene that shows both."""

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        cls.tradeoff = vars(cls).get("tradeoff")  # a subclass may win and pay elsewhere
        if not isinstance(cls.jobs, tuple | list) or not all(isinstance(job, type) for job in cls.jobs):
            raise TypeError(f"{cls.__name__}.jobs takes classes, such as (Kv,), not {cls.jobs!r}")

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        """Names of verdicts that it does not guarantee with these parameters, in a run with these faults and
        this churn (written as on the command line).  They are reported, but fail neither a run nor a
        check."""
        return ()

    @property
    def faults_not_tolerated(self) -> tuple[str, ...]:
        """Kinds of faults under which it makes no promises with these parameters, such as ``skew`` if it
        relies on clocks.  Under them it need only recover afterwards, and ``polyarch check`` does not inject
        them unless they are requested by name."""
        return ()

    def promises(self, verdict: str, faults: Sequence[str]) -> bool:
        """Whether it promises a verdict in a run with these faults and this churn (written as on the command
        line).  Two verdicts are expected under all faults: no node raises an exception, and the system works
        again when all faults are healed."""
        if verdict in self.not_guaranteed(faults):
            return False
        always = verdict == NO_EXCEPTION or verdict.endswith("when all is healed")
        struck = {text.partition(":")[0] for text in faults}
        struck |= {"crash"} if "power" in struck else set()  # a lost machine is a crash too
        return always or struck.isdisjoint(self.faults_not_tolerated)

    @property
    def takeover(self) -> float:
        """Seconds until other processes take over from a dead one with these parameters, if a timeout
        determines it (a TTL, a lease).  Comparisons keep a process down for longer than that, to distinguish
        what fails briefly from what fails until the process is back."""
        return 0.0

    @property
    def recovers_within(self) -> float:
        """Seconds for which the final audit is retried when all faults are healed.  If it still fails then,
        the system counts as stuck."""
        return RECOVERY

    @property
    def time_scales(self) -> Sequence[float]:
        """The seconds of its leases, sessions and expiries, at which ``polyarch check`` aims its long waits.
        It sees timers by itself, but not a time that is only compared with a clock."""
        return ()

    @property
    def only_live(self) -> str:
        """Why it cannot be simulated with these parameters; empty if it can."""
        return ""

    def unsupported(self, job: type) -> str | None:
        """Why it cannot do a job with these parameters, although it offers the job; None if it can."""
        return None

    def modelled(self, job: Any, profile: Any) -> tuple[Architecture, Any]:
        """The architecture and the job that stand for these in a simulation.  Nodes simulate themselves; real
        programs are replaced by a model, made from a ``Profile`` of their measured costs."""
        return self, job

    @abc.abstractmethod
    def build(self, system: System) -> None:
        """Declare the roles, their nodes and wires, and the clients."""

    def system(self, *, per_process: int = 1) -> System:
        """Build the system and check it: all wires lead to nodes that accept their messages, and the clients
        offer all operations of the jobs."""
        if hooks := open_hooks(type(self)):
            raise TypeError(f"{type(self).__name__} lacks {', '.join(hooks)}")
        if not (isinstance(limit := self.recovers_within, int | float) and 0 < limit < float("inf")):
            raise ValueError(f"{type(self).__name__}.recovers_within takes seconds above 0, not {limit!r}")
        system = System(per_process=per_process)
        check_plain(self.build)
        kind: type = type(self)
        check_hooks(kind, Architecture)
        self.build(system)
        system.check()
        client = type(system.client)
        for job in self.jobs:
            if lacking := not_taken(client, job.port):  # type: ignore[attr-defined]
                raise ValueError(f"the client class {client.__name__} lacks the job's operations: {lacking}")
            check_operations(system.offering or client, job.port)  # type: ignore[attr-defined]
        return system

    async def ready(self, x: Any) -> None:
        """Return when the system is ready for load (an overlay has formed, a leader is elected); ``x`` is the
        runtime's ``Experimenter``."""

    async def serve(self, x: Any, job: Any) -> dict[str, bytes]:
        """Prepare for external users (``polyarch run --serve``); return the files that they need, by name."""
        return {}

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        """After the load: its own ``metrics``, and verdicts on its own state."""
        return {}, []

    async def metrics_under_faults(self, x: Any) -> dict[str, Any]:
        """At the end of a load, before the remaining faults are healed: those of its metrics that show their
        effect.  Must be quick, because healing waits for it."""
        return {}

    def invariants(self, nodes: Mapping[str, Any], seen: dict[Any, Any]) -> Iterable[str]:
        """Violated invariants of the running nodes' states; ``polyarch check`` calls this repeatedly.
        ``nodes``: by address.  ``seen``: state that is kept for the whole run.  Each text reads ``what should
        hold: what was found``."""
        return ()

    def leader(self, nodes: Mapping[str, Any]) -> str | None:
        """The address of the most important node at the moment (a leader, a coordinator, the holder of a
        token), if there is one: faults can target it (``crash:leader@2-4``).  ``nodes``: the running nodes by
        address; on ``local`` those of one process, because processes are asked separately."""
        return None

    def locate(self, key: Any) -> tuple[float, str] | None:
        """If an operation's first argument has a place on the viewer's ring: that place, from 0 to 1, and its
        identifier, written like those of the nodes."""
        return None

    def term(self, node: Any) -> int:
        """The term in which a node leads: if two nodes both believe that they lead, the one with the greater
        term does."""
        return 0

    @property
    def led(self) -> bool:
        """Whether it can have a leader."""
        return type(self).leader is not Architecture.leader

    async def operate(self, x: Any, random: Any) -> None:
        """Perform one random administrative operation while the system runs, such as adding or removing a
        server; handle its failures here.  ``polyarch check`` calls this at any time, also during faults."""


class OneServer(Architecture):
    """An architecture with one server, which all clients call:

    class MyStore(OneServer):
        jobs = (Kv,)
        server = Store
    """

    server: ClassVar[type[Node]]
    """The class of the server's node."""

    def build(self, system: System) -> None:
        server = self.server()
        system.role("server", server)
        system.clients(server)
