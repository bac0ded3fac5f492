"""Records that the laboratory and the rest of Polyarch exchange."""

from __future__ import annotations

from polyarch.core.records import Record

CLIENT = "client"
"""The process name of the users' clients."""


class Started(Record, frozen=True, kw_only=True):
    """A process has become ready."""

    process: str
    seconds: float
    """From its start until it was ready."""
    ports: tuple[int, ...]
    """The ports on which it listens; none: a worker, or a completed task."""
    datagrams: tuple[int, ...] = ()
    """Ports on which it receives UDP, which is not forwarded."""
    completed: bool = False
    """Whether it is a task that has ended successfully."""
    wired: bool = True
    """Whether it has links of its own, which can be observed and disturbed."""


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


class PowerCut(Record, frozen=True, kw_only=True):
    """What a power cut did to the files of a process."""

    process: str
    dropped: int = 0
    """Bytes that had not been synced."""
    untested: str = ""
    """Why unsynced data may have survived."""


class Usage(Record, frozen=True, kw_only=True):
    """The resources that a process and its children have used since its start."""

    cpu_s: float
    memory_mb: float
    pids: tuple[int, ...]
    """The process ids on the machine, outside its namespaces."""
