"""What an experiment on a whole part has seen, as plain data."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Mapping, Sequence

from polyarch.core import Done
from polyarch.core.records import Record
from polyarch.experiment.probes.outage import Outage
from polyarch.own_systems.instruments.messages import PowerCut
from polyarch.own_systems.products.product import Contents
from polyarch.runtimes.faults import spec

BACKING_OFF = 20.0
"""Seconds within which a consumer must work again."""
_LATE = 0.3
"""Seconds by which a request must be late to count as slow."""
_NUMBERS = {1: "one attempt", 2: "two attempts", 3: "three attempts", 4: "four attempts", 5: "five attempts"}


class Wait(Record, frozen=True, kw_only=True):
    """How long a caller waits for a part that hangs."""

    caller: str
    """Of several services with the same code, the first."""
    part: str
    request: str
    """Empty if the call belongs to no known request, such as a worker's."""
    timeout_s: float | None
    """The length of its first attempt; None if that did not end."""
    attempts: int | None
    """None if a retry cannot be told from the next job."""
    waited_s: float
    """For all attempts together, as far as they were watched."""
    gave_up: bool

    @property
    def words(self) -> str:
        """``gives up after 2 s, three attempts``"""
        if self.timeout_s is None:
            return f"no timeout within {self.waited_s:.0f} s"
        attempts = f", {_NUMBERS.get(self.attempts, f'{self.attempts} attempts')}" if self.attempts else ""
        return f"gives up after {self.timeout_s:g} s{attempts}{'' if self.gave_up else ' and still trying'}"


@dataclasses.dataclass(frozen=True)
class Loss:
    """Data that is gone."""

    words: str
    cause: str
    names: Collection[str] = ()
    """The keys or tables that have lost something."""


class LiveOutage(Outage):
    """An outage on a machine that may be busy; ``usual`` has medians."""

    balanced: Sequence[str] = ()
    """The kinds that are spread over replicas.  Which of them go to the broken one is chance, so they are
    judged together."""

    @property
    def kinds(self) -> dict[str, bool]:
        kinds = super().kinds
        served = any(kinds.get(kind) for kind in self.balanced)
        return {kind: works or (served and kind in self.balanced) for kind, works in kinds.items()}

    def stalled(self, done: Done) -> bool:
        return done.end - done.intended > _LATE + 2 * self.usual.get(done.name, 0.0)


@dataclasses.dataclass
class Observed:
    """What happened when a part was broken: a flat view of the records in ``downtimes``."""

    part: str
    process: str
    way: str
    outage: Outage
    seconds: float = 0.0
    """For which it was broken."""
    reached: bool = False
    """Whether requests reached the process just before."""
    peers: Sequence[str] = ()
    """The services that might take over, including its own if it has replicas."""
    consumers: Sequence[str] = ()
    """The services that fetch their work from a queue."""
    exercised: Collection[str] = ()
    """The services that requests reach."""
    careless: str = ""
    """If the part is a consumer that can lose a job: how it takes them."""
    retried: str = ""
    """A write between services that was sent again while answers were lost."""
    recovered: bool = True
    not_back: str = ""
    """Why it did not start again."""
    ended: dict[str, str] = dataclasses.field(default_factory=dict)
    """The services that ended by themselves, with the causes."""
    stay_down: tuple[str, ...] = ()
    """Those of them that no restart policy starts again."""
    idle: list[str] = dataclasses.field(default_factory=list)
    """The consumers that still run, but no longer consume."""
    waiting: dict[str, int] = dataclasses.field(default_factory=dict)
    """The lengths of the queues, if a consumer has stopped."""
    before: Contents | None = None
    compared: bool = False
    """Whether its contents were read before and after."""
    loss: Loss | None = None
    changed: dict[str, int] = dataclasses.field(default_factory=dict)
    lasting: Sequence[str] = ()
    faults: Sequence[Observed] = ()
    """If it stands for a schedule of several faults: each of them."""
    given: spec.Fault | None = None
    """If the user chose its links and its amount: that fault."""
    prolonged: bool = False
    """Whether the fault stayed in place for the sake of timeouts."""
    waits: Sequence[Wait] = ()
    bystanders: Sequence[str] = ()
    """The kinds of request that do not call the hanging part."""
    piled_up: int = 0
    """The number of requests that were waiting at the end of the hang."""
    balanced: Sequence[str] = ()
    """See ``LiveOutage``."""
    together: Sequence[str] = ()
    """The services of a deployment."""
    interrupted: bool = False
    """Whether a stop met any work."""
    dropped: Done | None = None
    """The request that a stop has cut off."""
    killed: bool = False
    """Whether a process outlasted its grace period."""
    steady: bool = False
    """Whether no request fails without a fault, so that a single failure is evidence."""
    erased: int = dataclasses.field(default=0, kw_only=True)
    """The rows and keys of earlier requests that have gone with the ``erasure``."""
    erasure: tuple[str, str, str] | None = dataclasses.field(default=None, kw_only=True)
    """A call with which a restarted program has erased a table or a store."""
    reaches: Mapping[str, Sequence[str]] = dataclasses.field(default_factory=dict, kw_only=True)
    """The services that each kind of request reaches before it is answered."""
    cut: PowerCut | None = None


def held(contents: Contents) -> str:
    """``12 keys``, ``100 rows``."""
    return counted(
        len(contents.sizes) if contents.unit == "key" else sum(contents.sizes.values()), contents.unit
    )


def counted(n: int, noun: str) -> str:
    """``1 key``, ``2 keys``."""
    return f"{n:,} {noun}{'s' * (n != 1)}"


def is_cache(seen: Observed) -> bool:
    """Whether all that a killed store held was going to expire."""
    return seen.before is not None and seen.before.sizes.keys() <= seen.before.expires.keys()
