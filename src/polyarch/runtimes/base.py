"""The interface of all runtimes: a session, in which a declared system runs, is put under load, disturbed and
observed.

    with open_session(system, seed=1) as session:
        result = session.perform(experiment)       # experiment: async def (x: Experimenter) -> …

The experimenter is itself a node, next to the system and never disturbed: it sends messages like any other,
and ``x.control`` gives access to the runtime's control over processes and links.
"""

from __future__ import annotations

import abc
import sysconfig
import traceback
from collections.abc import Callable, Coroutine, Mapping, Sequence
from pathlib import Path
from types import MappingProxyType
from typing import Any, TypeVar

from polyarch.core import Env, Overloaded, Record, System
from polyarch.core.control import Experimenter
from polyarch.core.errors import in_words
from polyarch.core.messages import Schema, schema_of
from polyarch.core.node import Attachable
from polyarch.core.system import Process

T = TypeVar("T")

EXPERIMENTER = "experimenter"
"""The experimenter's process and address.  It is not part of the system: its messages are never disturbed,
and not counted as the system's traffic."""


PACKET = 1500
"""Maximum size in bytes of a small message, which is sent between the packets of large ones."""

STALE = "the server closed a connection that had been used before"
"""The detail of a failure after which a browser would repeat a read."""


class Rates(Record, frozen=True):
    """The bandwidth of a process's link in bytes per second; None: unlimited."""

    up: float | None = None
    down: float | None = None


Bandwidth = float | Mapping[str, Rates] | None
"""Outgoing bandwidth of each process in bytes per second; or the rates of links by role, with ``""`` for all
other roles.  None: as declared by the architecture."""


def rates_of(bandwidth: Bandwidth, role: str, declared: Rates) -> Rates:
    """The rates of the link of each process of a role."""
    if bandwidth is None:
        return declared
    if isinstance(bandwidth, Mapping):
        return bandwidth.get(role) or bandwidth.get("", declared)
    return Rates(bandwidth)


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
    bandwidth: float = 0.0
    """Bytes per second, or 0 for no limit.  Only the connections of real programs can be limited."""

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
    regions: Mapping[str, tuple[str, ...]] = MappingProxyType({})
    """By role, the regions of its processes; empty without regions."""
    deaths: Sequence[str] = ()
    """A line for each process that ended without being killed by this session."""
    losses: Mapping[str, tuple[float, tuple[str, ...]]] = MappingProxyType({})
    """By machine that was lost: when, and the processes that it ran."""

    def hosts(self) -> tuple[Host, ...]:
        """The machines of a run on several machines; otherwise empty."""
        return ()

    @property
    def trace_hash(self) -> str | None:
        """A hash of all events so far, or None if the runtime is not deterministic."""
        return None

    @abc.abstractmethod
    def perform(self, experiment: Callable[[Experimenter], Coroutine[Any, Any, T]]) -> T:
        """Run an experiment to its end and return its result; exceptions are propagated."""

    def interrupt(self) -> None:
        """Cancel the experiment that runs in another thread, with a ``CancelledError``."""
        raise NotImplementedError

    def restart_by_fork(self) -> None:  # noqa: B027, most runtimes cannot
        """From now on, restart node processes as they were first started, without loading Polyarch again."""

    @abc.abstractmethod
    def close(self) -> None:
        """End all processes and remove all files."""

    def __enter__(self) -> Session:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
