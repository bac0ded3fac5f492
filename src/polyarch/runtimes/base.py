"""The interface of all runtimes: a session, in which a declared system runs, is put under load, disturbed and
observed.

    with open_session(system, seed=1) as session:
        result = session.perform(experiment)       # experiment: async def (x: Experimenter) -> …

The experimenter is itself a node, next to the system and never disturbed: it sends messages like any other,
and ``x.control`` gives access to the runtime's control over processes and links.
"""

from __future__ import annotations

import abc
import contextlib
import importlib
import importlib.util
import sys
import sysconfig
import traceback
from collections.abc import Callable, Coroutine, Iterator, Mapping, Sequence
from pathlib import Path
from types import ModuleType
from typing import Any, TypeVar

import msgspec

from polyarch.core import Env, Node, Overloaded, Record, System
from polyarch.core.errors import in_words
from polyarch.core.messages import Schema, schema_of
from polyarch.core.node import Attachable
from polyarch.core.system import Process
from polyarch.moved import current

T = TypeVar("T")

EXPERIMENTER = "experimenter"
"""The experimenter's process and address.  It is not part of the system: its messages are never disturbed,
and not counted as the system's traffic."""


class Caused(Record, frozen=True):
    """The messages that operations have caused in all processes, for operations whose costs are counted.

    The same rule holds on every runtime: a message is counted when it leaves, if it was sent because of an
    operation.  These are the operation's own requests, their answers, and all messages that handlers send as
    a consequence, even after the operation was answered (to a quorum's last replica, or acknowledgements in a
    chain).  Messages sent by timers (heartbeats, gossip) belong to no operation."""

    messages: int = 0
    bytes: int = 0
    unmeasured: int = 0
    """Exchanges with components whose size could not be measured."""


PACKET = 1500
"""Maximum size in bytes of a small message, which is sent between the packets of large ones."""


class Rates(Record, frozen=True):
    """The bandwidth of a process's link in bytes per second; None: unlimited."""

    up: float | None = None
    down: float | None = None


Bandwidth = float | Mapping[str, Rates] | None
"""Outgoing bandwidth of each process in bytes per second; or the rates of links by role, with ``""`` for all
other roles.  None: as declared by the architecture."""


def rates_of(bandwidth: Bandwidth, role: str, declared: Rates) -> Rates:
    """The rates of the link of each process of a role."""
    if isinstance(bandwidth, Mapping):
        return bandwidth.get(role) or bandwidth.get("", declared)
    return declared if bandwidth is None else Rates(bandwidth)


class Use(Record, frozen=True):
    """How long a part of a process has been busy since the session began."""

    seconds: float
    of: float = 1.0
    """The number of its units, which is also the maximum number of busy seconds per second."""


class Host(Record, frozen=True, omit_defaults=True):
    """A machine that took part in a run on several machines."""

    address: str
    processes: tuple[str, ...]
    """Its processes at the end of the run, or when it was lost."""
    clock_ahead_ms: float
    """How far its clock was ahead of the clients' machine.  The run's times are those of the clients' machine
    and need no such correction."""
    clock_error_ms: float
    """The error of that value: half a round trip, plus the change during the run."""
    lost_s: float | None = None
    """When it was lost, in seconds since the session began; None: it was not lost."""


class Traffic(Record):
    """The traffic between the system's processes since the session began."""

    messages: int
    bytes: int
    by_method: dict[str, int] = {}
    bugs: tuple[str, ...] = ()
    """Exceptions of nodes that were not Failures."""
    complaints: tuple[str, ...] = ()
    """Invalid input that was dropped: one-way messages, and data on sockets."""
    caused: Caused = Caused()


def describe_bug(where: str, error: BaseException) -> str:
    """One line: the node, its exception, and the line of the author's code in which it was raised, not that
    of a library that it calls."""
    frames = traceback.extract_tb(error.__traceback__)
    own = [f for f in frames if _is_authors(f.filename)] or frames
    line = f" ({Path(own[-1].filename).name}:{own[-1].lineno})" if own else ""
    return f"{where}: {in_words(error)}{line}"


def _is_authors(file: str) -> bool:
    ours = Path(__file__).parents[1]
    if Path(file).is_relative_to(ours):
        return Path(file).relative_to(ours).parts[0] not in ("core", "runtimes")
    compiled = "polyarch/_"  # the compiled kernel names its sources without their folder
    return not file.startswith(("<", compiled, sysconfig.get_path("stdlib"), sysconfig.get_path("purelib")))


class Rule(Record):
    """A disturbance of the messages from ``sources`` to ``targets`` (process names; None: all)."""

    sources: frozenset[str] | None = None
    targets: frozenset[str] | None = None
    loss: float = 0.0
    """Probability that a message is lost; 1 is a (one-way) partition."""
    delay: float = 0.0
    """Seconds added."""
    duplicate: float = 0.0
    """Probability that a message arrives twice."""
    reorder: float = 0.0
    """Probability that a message is delayed until later ones have overtaken it."""
    mute: float = 0.0
    """Probability that the answer to a request is lost after the work was done."""

    def applies(self, source: str, target: str) -> bool:
        """Whether the rule applies to messages from one process to another."""
        return (self.sources is None or source in self.sources) and (
            self.targets is None or target in self.targets
        )


class Pooled:
    """The processes in a system's pools, with the processes that started them."""

    def __init__(self, system: System) -> None:
        self.processes = {p.name: p for p in system.processes(pooled=True)}
        self._owners: dict[str, str] = {}
        self.held: set[str] = set()
        """Processes that a fault keeps down."""

    def take(self, role: str, owner: str) -> Process:
        """Allocate a process of a role to ``owner``; ``Overloaded`` if none is free."""
        those = [p for p in self.processes.values() if p.role.name == role]
        free = [p for p in those if p.name not in self._owners and p.name not in self.held]
        if not free:
            raise Overloaded(f"all {len(those)} processes of {role} run, or are held down by a fault")
        self._owners[free[0].name] = owner
        return free[0]

    def has(self, owner: str, process: str) -> bool:
        """Whether a process is allocated to this owner."""
        return self._owners.get(process) == owner

    def give_back(self, process: str) -> None:
        """Release a process."""
        self._owners.pop(process, None)

    def clear(self) -> None:
        """Release all processes."""
        self._owners.clear()

    def of(self, owner: str) -> list[str]:
        """The processes that end with their owner."""
        return [process for process, its in self._owners.items() if its == owner]


class Control(abc.ABC):
    """Control over processes (named ``role-index``) and links, on every runtime."""

    @abc.abstractmethod
    async def crash(self, process: str, *, power: bool = False) -> None:
        """SIGKILL: a node's unsynced writes are lost, and its connections are reset.  ``power``: its machine
        loses power (simulations only), so the kernel's page cache is lost too, and connections are not
        reset."""

    @abc.abstractmethod
    async def restart(self, process: str) -> None:
        """Restart a crashed process from its disks; returns when it runs.  A pool's process is not restarted,
        but becomes available again."""

    @abc.abstractmethod
    async def pause(self, process: str) -> None:
        """SIGSTOP."""

    @abc.abstractmethod
    async def resume(self, process: str) -> None:
        """SIGCONT."""

    @abc.abstractmethod
    async def disturb(
        self,
        sources: Sequence[str] | None,
        targets: Sequence[str] | None,
        *,
        loss: float = 0.0,
        delay: float = 0.0,
        duplicate: float = 0.0,
        reorder: float = 0.0,
        mute: float = 0.0,
    ) -> int:
        """Disturb messages from some processes to others (None: all); a loss of 1 is a one-way partition.
        Returns the number of the rule, for ``heal``."""

    @abc.abstractmethod
    async def heal(self, rule: int | None = None) -> None:
        """Remove one disturbance, or all."""

    @abc.abstractmethod
    async def skew(self, process: str, *, offset: float = 0.0, drift: float = 1.0) -> None:
        """Set the clocks of a process ``offset`` seconds ahead, running ``drift`` times as fast."""

    @abc.abstractmethod
    async def leader(self) -> str | None:
        """The process of the current leader according to ``Architecture.leader``; None if there is no
        leader."""

    @abc.abstractmethod
    async def traffic(self) -> Traffic:
        """The messages and bytes between processes so far."""

    @abc.abstractmethod
    async def resources(self) -> dict[str, dict[str, float]]:
        """For each process, the values that the runtime can measure (``memory_mb``, ``cpu_s``)."""

    @abc.abstractmethod
    async def used(self) -> dict[str, dict[str, Use]]:
        """For each process, including the clients', how long its parts have been busy: its ``cores`` (on
        ``local`` those of the machine, which all processes share), its main ``thread`` (computing, or waiting
        in a blocking call), the ``threads`` of a pool, the single ``writer`` of a database.  Parts without a
        fixed size are not included."""

    async def figures(self) -> dict[str, Any]:
        """Metrics that real components have measured themselves."""
        return {}


class Experimenter(Node):
    """The node that runs an experiment."""

    control: Control
    client: Any
    """The first client, accessed through its job's port."""
    lacking: str = ""
    """What the architecture still waits for before the system is ready."""


class ImportPath(Record):
    """The location of a class, and the keyword arguments for creating an instance.

    It may come from an untrusted file.  Therefore ``make`` imports nothing, and calls nothing but a class of
    the expected kind."""

    module: str
    name: str
    file: str
    """Its module's file, for a module that is not on the path, such as a script."""
    values: dict[str, Any]

    def __post_init__(self) -> None:
        """Translate the path that an earlier release wrote."""
        outer, dot, inner = self.name.partition(".")
        with contextlib.suppress(ImportError):  # it was removed, which ``make`` reports
            module, outer = current(self.module, outer)
            msgspec.structs.force_setattr(self, "module", module)
            msgspec.structs.force_setattr(self, "name", outer + dot + inner)

    @classmethod
    def of(cls, instance: Any, values: dict[str, Any]) -> ImportPath:
        kind = type(instance)
        return cls(kind.__module__, kind.__qualname__, file_of(sys.modules[kind.__module__]), values)

    def loaded(self, kind: type[T]) -> type[T] | None:
        """The class, if its module is loaded and it is of this kind."""
        found: Any = self._module()
        for part in self.name.split("."):
            found = vars(found).get(part) if isinstance(found, ModuleType | type) else None
        return found if isinstance(found, type) and issubclass(found, kind) else None

    def make(self, kind: type[T]) -> T:
        """The instance; ``ValueError`` unless the class is loaded, and of this kind."""
        found = self.loaded(kind)
        if found is None:
            raise ValueError(f"{self.module}.{self.name} is no {kind.__name__} that is loaded")
        return found(**self.values)

    def load(self) -> ImportPath:
        """Import its module, if necessary from its file.  Only for paths that this run has written."""
        if self._module() is None and self.module != "__main__":
            with contextlib.suppress(ModuleNotFoundError, Enough), only_loading():
                importlib.import_module(self.module)
        if self._module() is None:
            file = Path(self.file)
            if not file.exists() and (found := importlib.util.find_spec(self._loaded_as)) is not None:
                file = Path(found.origin or file)  # on another machine
            load_file(self._loaded_as, file)
        return self

    @property
    def _loaded_as(self) -> str:
        """A script is called ``__main__`` only in its own process."""
        if self.module == "__main__" and file_of(sys.modules["__main__"]) != self.file:
            return Path(self.file).stem
        return self.module

    def _module(self) -> ModuleType | None:
        return sys.modules.get(self._loaded_as)


def file_of(module: ModuleType) -> str:
    """The file that defines a module; empty if there is none, as in a notebook."""
    file = getattr(module, "__file__", None) or ""
    return str(Path(file).absolute()) if file and not file.startswith("<") else ""


class Enough(BaseException):
    """Raised when a module that is only being loaded starts a run: by then it has made all necessary
    definitions."""


_loading: list[None] = []
"""Not empty while a module is loaded only for its definitions."""


@contextlib.contextmanager
def only_loading() -> Iterator[None]:
    """In this context ``runs_are_asked_for`` raises ``Enough``."""
    _loading.append(None)
    try:
        yield
    finally:
        _loading.pop()


def runs_are_asked_for() -> None:
    """Called by each function that starts a run, because scripts call these functions without a guard, and
    other processes load the scripts for their definitions."""
    if _loading:
        raise Enough


def load_file(name: str, file: Path, **attributes: Any) -> ModuleType:
    """Execute a Python file as a module of this name, until it starts a run.  ``attributes``: initial
    attributes of the module."""
    spec = importlib.util.spec_from_file_location(name, file)
    if spec is None or spec.loader is None:
        raise ImportError(f"{file} is no Python file: its name must end in .py")
    module = importlib.util.module_from_spec(spec)
    vars(module).update(attributes)
    before, sys.modules[name] = sys.modules.get(name), module
    try:
        with contextlib.suppress(Enough), only_loading():
            spec.loader.exec_module(module)
    except BaseException:
        del sys.modules[name]
        raise
    if before is not None:
        _replaced.append(before)
    return module


_replaced: list[ModuleType] = []
"""Replaced modules, which are kept because their functions may still run."""


class Given:
    """A wire that needs no resolution: the node gets ``value``."""

    def __init__(self, value: Any) -> None:
        self.value = value


def given(value: Any) -> Any:
    """A value as a node's wire, with the type that the field requires."""
    return Given(value)


def resolve(system: System, env: Env, wire: Any, attach: Callable[[Attachable], Any]) -> Any:
    """The run-time value for a wire in a node's declaration; ``attach`` creates the node's end of a port."""
    if isinstance(wire, Given):
        value = wire.value
        return value.reference(env, "client-0", None) if isinstance(value, Schema) else value
    target = system.wired(wire, *system.role_of(env.address))
    if isinstance(target, Attachable):
        return attach(target)
    if isinstance(target, tuple):
        return tuple(resolve(system, env, one, attach) for one in wire)
    return schema_of(type(wire)).reference(env, target)


class SessionError(Exception):
    """A session cannot start or continue; the message is one line."""


class Session(abc.ABC):
    """A running system."""

    runtime: str

    @abc.abstractmethod
    def perform(self, experiment: Callable[[Experimenter], Coroutine[Any, Any, T]]) -> T:
        """Run an experiment to its end and return its result; exceptions are propagated."""

    def interrupt(self) -> None:
        """Cancel the experiment that runs in another thread, with a ``CancelledError``."""
        raise NotImplementedError

    @abc.abstractmethod
    def close(self) -> None:
        """End all processes and remove all files."""

    def __enter__(self) -> Session:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
