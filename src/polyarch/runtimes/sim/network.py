"""Simulated links: latency and loss of messages.

All times inside the simulator are integer nanoseconds (see docs/decisions/0001).
"""

from __future__ import annotations

import dataclasses
from typing import Protocol

from polyarch.core import regions
from polyarch.core.placement import Place, one_way
from polyarch.core.randomness import Random
from polyarch.runtimes.base import Bandwidth
from polyarch.runtimes.sim.agenda import ns
from polyarch.runtimes.sim.host import Spec


class Latency(Protocol):
    """One-way delay between two processes, in nanoseconds."""

    def sample(self, source: Endpoint, target: Endpoint, random: Random) -> int: ...


class Endpoint(Protocol):
    """The properties of a process that a latency model may use."""

    name: str
    spec: Spec


@dataclasses.dataclass(frozen=True)
class Constant:
    """Always ``seconds``."""

    seconds: float = 0.0005

    def sample(self, source: Endpoint, target: Endpoint, random: Random) -> int:
        return ns(self.seconds)


@dataclasses.dataclass(frozen=True)
class Uniform:
    """Uniform between ``low`` and ``high`` seconds."""

    low: float
    high: float

    def sample(self, source: Endpoint, target: Endpoint, random: Random) -> int:
        return round((self.low + (self.high - self.low) * random.random()) * 1e9)


@dataclasses.dataclass(frozen=True)
class Exponential:
    """The sum of ``least`` seconds and an exponentially distributed part with mean ``mean`` seconds."""

    mean: float
    least: float = 0.0

    def sample(self, source: Endpoint, target: Endpoint, random: Random) -> int:
        return ns(self.least + random.exponential(self.mean))


@dataclasses.dataclass(frozen=True)
class LogNormal:
    """Log-normal with a median in seconds; ``sigma`` is the standard deviation of the logarithm."""

    median: float
    sigma: float = 0.3

    def sample(self, source: Endpoint, target: Endpoint, random: Random) -> int:
        return ns(random.lognormal(self.median, self.sigma))


class PerLink:
    """Each link keeps one latency, drawn for it alone.  So no message changes the latency of another."""

    steady = True

    def __init__(self, latency: Latency, random: Random) -> None:
        self.latency, self.random = latency, random

    def sample(self, source: Endpoint, target: Endpoint, random: Random) -> int:
        return self.latency.sample(source, target, self.random.fork(f"{source.name}>{target.name}"))


class Regional:
    """Half of the measured round-trip times between cloud regions (``core/regions.py``), between zones of a
    region, and between machines of a zone; ``jitter`` is the log-normal sigma."""

    def __init__(self, jitter: float = 0.0) -> None:
        self.names = regions.names()
        self.jitter = jitter
        self._delays: dict[tuple[int, int, int, int], int] = {}

    def sample(self, source: Endpoint, target: Endpoint, random: Random) -> int:
        way = source.spec.region, source.spec.zone, target.spec.region, target.spec.zone
        delay = self._delays.get(way)
        if delay is None:
            places = (Place(self.names[end.region], end.zone) for end in (source.spec, target.spec))
            delay = self._delays[way] = ns(one_way(*places))
        return round(random.lognormal(delay, self.jitter)) if self.jitter else delay


LOOPBACK = 20e-6
"""Latency in seconds within a machine: a call between two processes took 68 us on the local runtime
(``benchmarks/rpc.py``), most of which was computation."""


class OneMachine:
    """Processes that share a machine, and others that are reached with the latency ``beyond``."""

    def __init__(self, beyond: Latency, within: float = LOOPBACK) -> None:
        self.beyond = beyond
        self.within = within
        self.names = getattr(beyond, "names", ())

    def sample(self, source: Endpoint, target: Endpoint, random: Random) -> int:
        if source.spec.alone or target.spec.alone:
            return self.beyond.sample(source, target, random)
        return ns(self.within)


@dataclasses.dataclass
class Network:
    """All links of a simulation."""

    latency: Latency = dataclasses.field(default_factory=Constant)
    bandwidth: Bandwidth = None
    loss: float = 0.0
    duplicate: float = 0.0
    reorder: float = 0.0
