"""What a sandbox on a single machine can do in addition: the steps of an operator, and a list of its open
connections."""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import Any, Protocol

from polyarch.core.records import Record
from polyarch.own_systems.instruments.clock.keeper import Reading
from polyarch.own_systems.instruments.messages import Ended
from polyarch.runtimes.links.ledger import told
from polyarch.runtimes.links.wires import Wires

SERVERS = (
    "postgres|postmaster|mysqld|mariadbd|mongod|(redis|valkey|keydb)-server|meilisearch|minio(?!.* gateway)"
    r"|java .*\borg\.(elastic|open)search\.bootstrap\.\w+"
)
"""A pattern for the programs that hold a store's data themselves, unlike a proxy."""
FORWARDED = "its port may lead to a server outside the run"


class Connection(Record, frozen=True, array_like=True):
    """A connection between two processes that its client has not closed."""

    number: int
    source: str
    target: str
    port: int
    what: str
    """The latest request, as in an ``Exchange``."""
    waits: float | None
    """Seconds for which the client has waited for an answer or a greeting; None if it has got one."""
    received: int
    """The bytes that the server has sent since that request."""
    joining: bool = False
    """Whether the client is a consumer that waits for its group."""
    unacknowledged: dict[str, int] = {}
    """By queue, the messages that the client has received and not yet acknowledged."""
    members: tuple[tuple[str, str], ...] = ()
    """The consumer groups for which the client has spoken, each with its id as a member."""


class Operations(Protocol):
    """``Sandbox.start`` undoes each step that is taken on a process."""

    async def stop(self, process: str, seconds: float) -> bool:
        """Send a process its stop signal, and kill it after this time.  Returns whether it ended by itself.
        Connections to it are then refused."""

    async def launch(self, process: str) -> None:
        """Start a process again, without waiting until it is ready."""

    async def execute(self, process: str, command: Sequence[str], log: str) -> int:
        """Run a command inside a process, as ``docker exec`` does.  Returns its exit status, and appends its
        output to a file."""

    async def withdraw(self, process: str, *, has_peers: bool = True) -> None:
        """Prepare a kill that looks like ``docker kill``: the name of the process will be unknown, and
        connections to its address will get no answer.  ``has_peers``: whether others can do its work."""

    async def steer(self, avoided: Sequence[str], *, keeps_streams: bool = False) -> bool:
        """Give these instances no further requests.  Returns whether a connection was closed for that.
        ``keeps_streams``: whether the connections stay that have been used since the previous call."""

    async def close_idle(self, sources: Sequence[str], target: str) -> int:
        """Close the idle connections of these processes to another.  Returns their number."""

    async def detour(self, name: str, target: str, port: int, sources: Sequence[str]) -> str:
        """Lead these processes' new connections to a port elsewhere.  Returns the path of the Unix socket
        with this name, at which the caller must listen.  An empty name ends the detour."""

    async def own_files(self, process: str) -> list[str]:
        """The files that a process has written outside its volumes."""

    async def run_task(self, process: str) -> Ended:
        """Run a one-off service to its end, whether or not it has run before."""

    async def written(
        self, services: Sequence[str], stores: Sequence[str] = (), *, in_full: bool = False
    ) -> Any:
        """What has changed in the files of these services since the last call (``Files.changes``).
        ``stores``: those of them whose files are only to be put back."""

    async def rewind_files(
        self,
        state: int,
        products: Sequence[str],
        below: str = "",
        stopped: Sequence[str] = (),
        without: Sequence[str] = (),
    ) -> Any:
        """Put the files back into a state that ``written`` has named (``Files.rewind``)."""

    async def transactions(self, process: str, order: dict[str, Any]) -> Any:
        """Watch and strike a process's transactions in SQLite (``transactions/tracer.py``)."""

    async def why_shared(self, process: str, port: int) -> str:
        """Why the data of the store at this port may not be the run's own; empty if it is."""

    async def seal(self) -> None:
        """Let nothing more reach the hosts under ``outside``, on open connections too."""

    async def unseal(self, processes: Sequence[str]) -> None:
        """Let these processes reach the hosts under ``outside``, until they end or the next ``seal``."""

    async def mail_to(self, address: str) -> str:
        """The text of the latest mail that a stand-in has got for an address; empty if there is none."""

    async def mark_stand_ins(self) -> int:
        """Save the idempotency keys and the objects of the stand-ins."""

    async def rewind_stand_ins(self, mark: int) -> None:
        """Put the stand-ins back to any mark.  The wires keep the calls that they have seen."""

    async def disturb_host(self, host: str, fault: str) -> None:
        """Set the ``StandIn.fault`` of an outside host; an empty one repairs it."""

    async def connections(self) -> list[Connection]:
        """The open connections."""

    async def is_quiet(self) -> bool:
        """Whether, for a moment, no service computes and nothing moves on the wires."""

    async def clock(self, order: str, *arguments: object) -> Reading:
        """Call a method of the clock's ``Keeper``.  The description must have a ``clock``."""

    async def unmoved(self, process: str) -> list[str]:
        """A clause about each program of a running process that ignores that clock."""


def latest_traffic(wires: Wires) -> float:
    """The time at which something has last moved on an open connection."""
    return max((end.moved for end in wires.ends.values()), default=0.0)


def connections_of(wires: Wires) -> list[Connection]:
    """The open connections on these wires."""
    found, now = [], time.monotonic()
    for end in wires.ends.values():
        if end.client and end.link is not None and not end.closed_read:
            latest = told(end.exchange) if end.exchange else None
            waits = now - end.moved if latest is None else None if latest.received else now - latest.start
            what, received = (latest.what, latest.received) if latest else ("", 0)
            held = end.streams.decoder.unacknowledged() if end.streams else {}
            found.append(
                Connection(
                    end.number,
                    end.link.source,
                    end.link.target,
                    end.port,
                    what,
                    waits,
                    received,
                    end.is_joining(),
                    held,
                    tuple(end.streams.decoder.members) if end.streams else (),
                )
            )
    return found
