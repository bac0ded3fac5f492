"""A profile: a system's costs on a real machine, as measured by ``polyarch calibrate``."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, ClassVar, Literal

import msgspec

from polyarch.core.records import Record
from polyarch.core.system import System
from polyarch.experiment.results.base import ResultRecord
from polyarch.experiment.results.environment import Environment
from polyarch.experiment.results.limits import Capacity, Limit
from polyarch.experiment.results.run import Prediction
from polyarch.experiment.results.stored import PROFILE, Format
from polyarch.runtimes.processors import BUSY
from polyarch.runtimes.sim.calibrated import Machine
from polyarch.runtimes.sim.costs import WorkCosts, default_costs

LIVE = 0.12
"""Median difference between two identical live runs: no prediction claims a smaller error."""
PAUSE = 0.06
"""The seconds before each timed request.  Within 40 ms it would meet TCP's delayed acknowledgements."""
TOLERATED = 0.3
"""If the model of a user's own system is further off in a changed setup, that figure is not predicted."""
_MIXED = 0.52
"""The least error of the median of several kinds of request.  Released applications were off by so much,
although their checks had passed."""
_FURTHER_THREADS = 0.5
"""The least error of the capacity with an unchecked number of single-threaded processes.  A second process
may get no core of its own, and then adds nothing."""


class Span(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The work of a service for a request."""

    service: str
    work: float = 0.0
    """Core seconds."""
    wait: float = 0.0
    """Seconds of waiting for anything other than computation and calls to other services."""
    connects: bool = False
    """Whether its caller opens a connection first, which costs a round trip."""
    calls: tuple[tuple[Span, ...], ...] = ()
    """Calls to other services: groups in sequence, the calls of a group in parallel."""
    access: Literal["", "read", "write"] = ""
    """What it does, if the service is a known store."""
    alternatives: tuple[tuple[float, Span], ...] = ()
    """What some requests do instead, with their fractions: a balancer's other server, or a cache miss."""
    call: str = ""
    """Its name on the wires, such as ``UPDATE stock``."""
    gaps: tuple[float, ...] = ()
    """The fractions of its own time that pass before each group of calls, and after the last."""

    @property
    def pieces(self) -> tuple[float, ...]:
        """The ``gaps``.  If they are unknown, all its own time comes first."""
        return self.gaps if len(self.gaps) == len(self.calls) + 1 else (1.0, *[0.0] * len(self.calls))

    @property
    def elapsed(self) -> float:
        """Its seconds, including those of its calls."""
        return self.work + self.wait + sum(max(call.elapsed for call in group) for group in self.calls)

    def walk(self) -> Iterator[Span]:
        """Itself and all nested calls."""
        yield self
        for group in self.calls:
            for call in group:
                yield from call.walk()

    def holding(self, limit: Limit, request: str) -> range:
        """The groups of its calls during which it holds a pool's connection or a lock."""
        if limit.caller != self.service or (limit.requests and request not in limit.requests):
            return range(0)
        calls = [(at, call) for at, group in enumerate(self.calls) for call in group]
        own = [at for at, call in calls if call.service == limit.callee and limit.first in ("", call.call)]
        if not own or limit.kind == "pool":
            return range(own[0], own[-1] + 1) if own else range(0)
        ends = (at for at, c in calls if at >= own[0] and (c.service, c.call) == (limit.callee, limit.last))
        return range(own[0], next(ends, own[0]) + 1)

    def ways(self) -> list[tuple[float, Span]]:
        """Itself and its alternatives, with their fractions."""
        return [(1 - sum(share for share, _ in self.alternatives), self), *self.alternatives]

    def parts(self) -> list[tuple[str, float, float]]:
        """By service, including nested calls: mean core seconds, and seconds of waiting."""
        found: dict[str, tuple[float, float]] = {}
        for share, way in self.ways():
            nested = (part for group in way.calls for call in group for part in call.parts())
            for name, work, wait in ((way.service, way.work, way.wait), *nested):
                before = found.get(name, (0.0, 0.0))
                found[name] = before[0] + share * work, before[1] + share * wait
        return [(name, *both) for name, both in found.items()]


class Learned(Record, frozen=True, kw_only=True):
    """A kind of request, as measured."""

    request: str
    weight: float
    """Its frequency relative to the other kinds."""
    span: Span
    samples: tuple[Span, ...] = ()
    """Single requests, each as the span of its client."""
    later: dict[str, float] = {}
    """By service, the core seconds for which the answer does not wait."""


class Checked(Record, frozen=True, kw_only=True):
    """A figure, simulated and live, under a load that was not used for calibration."""

    figure: str
    """``p50`` (ms) or ``capacity`` (operations per second)."""
    load: str
    simulated: float
    live: float
    spread: float = 0.0
    """The median relative difference between two live rounds."""
    setup: str = ""
    """How the setup differed from the one that was measured."""
    replicated: str = ""
    """The service that had more processes in it."""
    processes: int = 0
    """How many it had."""

    @property
    def error(self) -> float:
        """The simulation's error, relative to the live figure."""
        return self.simulated / self.live - 1


class Profile(ResultRecord, frozen=True, kw_only=True):
    """The measurements of one system on one machine."""

    stored_as: ClassVar[Format] = PROFILE

    architecture: str
    job: str
    parameters: dict[str, object]
    nodes: dict[str, int]
    """The number of processes of each role."""
    machine: Machine
    requests: tuple[Learned, ...] = ()
    """For a user's own system: its users' requests, and the work that they cause."""
    work: WorkCosts | None = None
    """If no system was named: the cost of each kind of work, which applies to all architectures."""
    checked: tuple[Checked, ...]
    other_programs_percent: float | None = None
    date: str
    environment: Environment
    capacity: Capacity | None = None
    """For a user's own system: its limits."""
    pace: float = 1.0
    """The factor of its times under saturation, when threads wait for each other, but need no waking."""
    fingerprints: dict[str, str] = {}
    """By service, what it was when it was measured."""
    highest_rate: float | None = None
    """If requests change when they follow each other closely, latency is predicted only up to this rate."""
    warm_pace: float = 1.0
    """The factor of its times under a moderate load.  The samples were timed after a ``PAUSE``."""

    @property
    def exit_code(self) -> int:
        """Always 0: the system was measured."""
        return 0

    @property
    def errors(self) -> dict[str, float]:
        """By figure, the stated error of a prediction.  It has two independent parts: the largest error that
        the model was seen to make, and the difference between live runs."""
        worst: dict[str, float] = {}
        for figure in dict.fromkeys(one.figure for one in self.checked):
            seen = [one for one in self.checked if one.figure == figure]
            if self.requests and not all(one.setup and abs(one.error) <= TOLERATED for one in seen):
                continue
            if figure == "capacity" and self.capacity and not self.capacity.limit:
                continue
            noise = max(LIVE, *(one.spread for one in seen))
            least = _MIXED if figure == "p50" and len(self.requests) > 1 else 0.0
            worst[figure] = max(least, math.hypot(max(abs(one.error) for one in seen), noise))
        return {figure: round(error, 2) for figure, error in worst.items()}

    def prediction(self, system: System) -> Prediction:
        """The known errors of a simulation with these costs: none, if it has other roles, or more than twice
        as many processes, unless that number was checked."""
        beyond = [
            f"{role.count} x {name}: {self.nodes[name]} {'was' if self.nodes[name] == 1 else 'were'} measured"
            for name, role in system.roles.items()
            if name in self.nodes and not 0.5 <= role.count / self.nodes[name] <= 2
            if not any((one.replicated, one.processes) == (name, role.count) for one in self.checked)
        ]
        if unknown := [name for name in system.roles if name not in self.machine.roles]:
            beyond.append(f"{', '.join(unknown)}: never measured")
        errors = {} if beyond else self.errors
        if "capacity" in errors and self._has_unchecked_threads(system):
            errors["capacity"] = max(errors["capacity"], _FURTHER_THREADS)
        if (busy := self.other_programs_percent or 0.0) > BUSY:
            beyond.append(f"other programs used {busy:.0f} % of the processors meanwhile")
        return Prediction(measured=self.architecture, date=self.date, errors=errors, beyond=tuple(beyond))

    def _has_unchecked_threads(self, system: System) -> bool:
        """Whether one thread was the limit, and its service now has a number of processes that never ran."""
        limit = self.capacity.limit if self.capacity else None
        if limit is None or limit.kind != "thread" or limit.service not in system.roles:
            return False
        checked = (one.processes for one in self.checked if one.replicated == limit.service)
        return system.roles[limit.service].count not in (self.nodes.get(limit.service), *checked)


def source_of_costs(options: Mapping[str, Any], job: object) -> str:
    """A sentence that says where the costs of a simulation with these options come from.  It is empty for
    live runs, and for the profile of one system, which has its ``Prediction``."""
    costs, source = options.get("costs"), "Processor costs"
    if application := getattr(job, "application", None) if hasattr(job, "generated_from") else None:
        if costs is None or not {"overheads.request", "overheads.call"} & application.defaults.keys():
            return "The times come from the description." * ("network" in options)
        source = "The times come from the description. The default overheads"
    if costs == default_costs():
        return f"{source} were measured for Python on a reference machine; polyarch calibrate measures yours."
    if costs is not None:
        return f"{source} were measured by polyarch calibrate (--profile)."
    if (each := options.get("handler_cost")) is not None:
        return f"Each message is assumed to take {1e6 * each:g} us of a core (--handler-cost)."
    return ""


def read(file: str | Path) -> Profile:
    """Read a saved profile; ``ValueError`` if it is invalid."""
    try:
        return PROFILE.decode(PROFILE.limit.json(file), Profile, file)
    except (OSError, msgspec.DecodeError) as error:
        raise ValueError(f"--profile: {file} is not a profile of polyarch calibrate: {error}") from None
