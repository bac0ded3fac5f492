"""Records that the laboratory and the rest of Polyarch exchange."""

from __future__ import annotations

from polyarch.components.wires import Rule
from polyarch.core.records import Record

__all__ = ["CLIENT", "Ended", "Exchange", "Rule", "Started", "State", "Usage"]

CLIENT = "client"
"""The process name of the users' clients."""


class Exchange(Record, frozen=True, array_like=True):
    """A round trip: a client's request, and the server's answer."""

    source: str
    """The process that sends the request, or ``client``."""
    target: str
    """The process that answers."""
    port: int
    what: str
    """``GET /users/7``, the first words of an SQL statement, or empty."""
    start: float
    """In seconds of the monotonic clock, like ``end``."""
    end: float
    """The time of the latest byte of the answer; 0: there is none yet."""
    sent: int
    """Bytes."""
    received: int
    status: int
    """The HTTP status; 0: another protocol, or no answer."""
    trace: str
    """Part of the ``traceparent`` header, like ``parent``."""
    parent: str
    connection: int
    """Its number."""
    protocol: str = ""
    """A protocol that multiplexes requests on a connection (``HTTP/2``) or is encrypted (``TLS``), so that
    round trips do not correspond to requests.  Otherwise empty."""


class Started(Record, frozen=True, kw_only=True):
    """A process has become ready."""

    process: str
    seconds: float
    """From its start until it was ready."""
    ports: tuple[int, ...]
    """The ports on which it listens; none: a worker, or a completed task."""
    datagrams: tuple[int, ...] = ()
    """Ports on which it receives UDP, which is not forwarded."""


class State(Record, frozen=True, kw_only=True):
    """What the laboratories of other machines know about a process that was started."""

    running: bool = False
    ready: bool = False
    failed: bool = False
    status: int | None = None
    sockets: dict[int, str] = {}
    """For each port on which it listens: the Unix socket that leads to it, in each laboratory's folder."""


class Ended(Record, frozen=True, kw_only=True):
    """A process has ended without being killed by Polyarch."""

    process: str
    status: int
    """Its exit code, or the negated number of the signal that ended it."""
    cause: str
    """The line of its log that explains why."""


class Usage(Record, frozen=True, kw_only=True):
    """The resources that a process and its children have used since its start."""

    cpu_s: float
    memory_mb: float
    pids: tuple[int, ...]
    """The process ids on the machine, outside its namespaces."""
