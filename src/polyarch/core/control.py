"""What an experiment can do to a running system: the ``Experimenter`` and its ``Control``."""

from __future__ import annotations

import abc
import functools
from collections.abc import Sequence
from typing import Any, NamedTuple

from polyarch.core.node import Node
from polyarch.core.records import Record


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


class Use(Record, frozen=True):
    """How long a part of a process has been busy since the session began."""

    seconds: float
    of: float = 1.0
    """The number of its units, which is also the maximum number of busy seconds per second."""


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


class Control(abc.ABC):
    """Control over processes (named ``role-index``) and links, on every runtime."""

    @abc.abstractmethod
    async def crash(self, process: str, *, power: bool = False) -> None:
        """SIGKILL: a node's unsynced writes are lost, and its connections are reset.  ``power``: its machine
        loses power (simulations and own systems only), so the kernel's page cache is lost too, and
        connections are not reset."""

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
        bandwidth: float = 0.0,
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


class Strike(NamedTuple):
    """A fault that makes nodes unreachable."""

    at: float
    nodes: frozenset[str]
    apart_from: frozenset[str] | None
    """The nodes that they are cut off from; None: all."""

    def separates(self, one: str, other: str) -> bool:
        """Whether it keeps ``one`` from getting answers from ``other``."""
        if self.apart_from is None:
            return other in self.nodes
        return any(a in self.nodes and b in self.apart_from for a, b in ((one, other), (other, one)))


class Experimenter(Node):
    """The node that runs an experiment."""

    control: Control
    client: Any
    """The first client, accessed through its job's port."""
    lacking: str = ""
    """What the architecture still waits for before the system is ready."""
    delayed_until: float = 0.0
    """When the last message arrives that a fault has delayed."""
    patience: float = 1.0
    """A factor for the time that the system has to recover when all is healed."""

    @functools.cached_property
    def struck(self) -> list[Strike]:
        """When nodes were stopped or cut off, so that their absence can be counted from that moment."""
        return []

    def strike(self, nodes: Sequence[str], apart_from: Sequence[str] | None = None) -> None:
        """Record that nodes stop now, or are cut off from some others."""
        self.struck.append(
            Strike(self.now, frozenset(nodes), None if apart_from is None else frozenset(apart_from))
        )
