"""What limits the throughput of a user's own system."""

from __future__ import annotations

from typing import Literal

from polyarch.core.records import Record
from polyarch.experiment.results.run import LoadPoint


class Limit(Record, frozen=True, kw_only=True, omit_defaults=True):
    """Something that only so many requests can use at a time."""

    service: str
    """Its owner.  For ``cores`` it is the service that computes most; ``client`` is the load generator."""
    kind: Literal["workers", "pool", "lock", "thread", "dependency", "cores"]
    slots: int
    """In each process of the service; for ``cores``, in the machine."""
    evidence: Literal["count", "little", "processor"]
    """A count of the requests that reached a held call, Little's law, or the processor time."""
    caller: str = ""
    callee: str = ""
    """A pool or a lock is held during calls between these two."""
    first: str = ""
    last: str = ""
    """The calls between which a lock is held."""
    requests: tuple[str, ...] = ()
    """The kinds of request that were seen to wait for a lock."""
    each: int = 1
    """The connections of a pool that one request uses at once."""
    may_be_pool: bool = False
    """Whether workers could not be told from connections, because every request makes a call."""
    held_ms: float = 0.0
    """How long a request that is alone holds it, on average."""


class Capacity(Record, frozen=True, kw_only=True, omit_defaults=True):
    """A system under more and more clients."""

    per_s: float
    clients: int
    saturated: bool
    curve: tuple[LoadPoint, ...]
    limit: Limit | None = None
    unknown: str = ""
    """Why there is no ``limit``."""
    others: tuple[Limit, ...] = ()
    """The other limits that were counted, the tightest first."""
    calls: tuple[tuple[str, str], ...] = ()
    """Who calls whom."""
    doubled_per_s: float | None = None
    """The throughput with twice the processes of the limit's service, if that was tried separately."""
    other_programs_percent: float | None = None
    more_workers_per_s: float | None = None
    """The throughput with twice the workers in each of its replicas, if that was tried."""
    cores_full_per_s: float | None = None
    """The throughput at which the measured processor times would fill all cores of the machine."""
    overhead_percent: float = 0.0
    """The part of those times that Polyarch's load generator and proxies took."""

    @property
    def limits(self) -> tuple[Limit, ...]:
        """The limit and the others."""
        return (self.limit, *self.others) if self.limit else self.others

    @property
    def knee(self) -> float:
        """The number of requests in progress from which on they queue."""
        return self.per_s / self.curve[0].throughput_per_s if self.curve else 1.0
