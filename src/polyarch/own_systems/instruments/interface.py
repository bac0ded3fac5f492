"""What experiments can do with the services of an own system, whichever sandbox runs them."""

from __future__ import annotations

import signal
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Protocol

from polyarch.own_systems.description.model import Description
from polyarch.own_systems.description.outside import OutsideHost
from polyarch.own_systems.instruments.messages import Ended, PowerCut, Started, Usage
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.links.call_faults import Orders, Seen
from polyarch.runtimes.links.ledger import Exchange
from polyarch.runtimes.links.rules import Rule

if TYPE_CHECKING:
    import psutil


def require_local_sandbox() -> None:
    """``SessionError`` unless services can run as programs of this machine."""
    if sys.platform != "linux":
        raise SessionError(
            "running your system without containers needs Linux; use a Compose file with --on docker"
        )


class Sandbox(Protocol):
    """The running services.  A *process* is one replica of a service, such as ``users-0``."""

    description: Description
    """Its ``logs`` name the folder in which each process's log is kept, such as ``users-0.log``."""
    limits: tuple[str, ...]
    """What this sandbox does differently from the user's deployment, as sentences for the user."""
    has_operations: bool
    """Whether it runs on a single machine, and so also offers ``Operations``."""

    @property
    def queues(self) -> set[str]:
        """The virtual hosts and queues that clients of AMQP have named in the exchanges so far."""

    async def start(self, process: str) -> Started:
        """Start or restart a process after its dependencies, and return when it is ready.
        ``ComponentError`` says why it is not."""

    async def kill(self, process: str, signum: int = signal.SIGKILL) -> None:
        """Kill a process; SIGSTOP and SIGCONT pause and resume it."""

    async def watch_disks(self, processes: Sequence[str]) -> None:
        """Prepare power cuts of these processes only.  What they have written so far counts as durable."""

    async def drop_unsynced(self, process: str) -> PowerCut:
        """Drop what a paused process has not synced.  It must then be killed, and never resumed."""

    async def disturb(self, rules: Sequence[Rule]) -> None:
        """Replace all faults on the links between processes."""

    async def door(self, service: str, port: int | None = None, *, tcp: int | None = None) -> str | int:
        """The path of a Unix socket that leads to a port of a service (None: the first published one); or,
        with ``tcp``, a port of this machine's loopback address (0: any free one)."""

    async def ports(self, process: str) -> tuple[int, ...]:
        """The ports on which a process listens now."""

    async def calls(self, step: str, orders: Orders | None = None) -> Seen:
        """Watch single calls, and strike them (``Wires.calls``)."""

    async def exchanges(self) -> list[Exchange]:
        """The round trips between processes since the last call, timed by this machine's monotonic clock."""

    async def ended(self) -> list[Ended]:
        """The processes that have ended since the last call without being killed by Polyarch."""

    async def used(self) -> dict[str, Usage]:
        """The resources that each running process has used since its start."""

    async def outside_hosts(self) -> list[OutsideHost]:
        """The hosts outside the run that its processes have asked for."""

    async def spent(self) -> float:
        """Core seconds used for forwarding so far."""

    async def figures(self) -> dict[str, Any]:
        """The metrics of services that run as functions."""

    def first(self, process: str) -> psutil.Process | None:
        """The root of a process's tree, if it runs on this machine and can be watched from here."""
