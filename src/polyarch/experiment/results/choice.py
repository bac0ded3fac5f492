"""The record of ``polyarch choose``.  Its names are a contract, as those of ``run.py`` are."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, ClassVar

from polyarch.core import Record
from polyarch.experiment.results.backlog import Backlog
from polyarch.experiment.results.base import ResultRecord
from polyarch.experiment.results.environment import Environment
from polyarch.experiment.results.latency import Latency
from polyarch.experiment.results.run import Prediction
from polyarch.experiment.results.targets import Judged
from polyarch.experiment.results.utilisation import Utilisation

ONE_ZONE, ONE_REGION = 0.99901, 0.999901
"""Above these targets, a single long outage of the site matters more than all lost machines."""


def role_in_words(role: str) -> str:
    """The name of a role for readers.  Options and records call a load balancer ``switch``."""
    if "-service" in role:
        return role
    kind, _, region = role.partition("-")
    noun = {"switch": "load balancer", "monitor": "failover monitor"}.get(kind, kind)
    return f"{noun} in {region.replace('-', ' ').title()}" if region else noun


class Autoscaler(Record, frozen=True, kw_only=True, omit_defaults=True):
    """How the machines of a role follow the load, up to their number at the peak."""

    least: int
    cpu_percent: int
    """The utilisation of their cores at which it aims."""
    mean: float | None = None
    """The machines that are paid for, on average."""


class ScaledDay(Record, frozen=True, kw_only=True):
    """A simulated day of a layout whose servers follow the load."""

    requests: int
    failed: int
    missed: tuple[str, ...]
    """The latency targets that it did not meet."""
    speedup: float
    """The factor by which the day was shortened."""


class Spike(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The load jumps from the average to the peak, and the autoscaler catches up."""

    seconds: float
    """Until enough servers run, and have worked off the queue."""
    harmed: int
    """The requests that fail or are too slow.  Unless all were simulated, this is an estimate."""
    simulated: int = 0
    late: int | None = None
    """The simulated requests that failed or were too slow."""
    failed: int | None = None


class RoleSize(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The machines of one role of a described application."""

    kind: str
    region: str = ""
    machines: int
    cores: int
    """Of each machine."""
    needs: dict[str, int] = {}
    """The ``workers`` and the ``pool`` that each machine needs, where the description sets no limit."""
    busy_after_loss: float | None = None
    """The utilisation of its scarcest resource after the worst loss that it must survive."""
    used: dict[str, float] = {}
    """The ``memory`` and the ``disk`` in bytes, and the ``network`` in bytes per second, of each machine;
    of a database also the ``iops`` and the ``connections``."""
    connections: int = 0
    """That users keep open to each machine."""
    restore_s: float | None = None
    """The time to copy a machine's data back, if that prolongs its repair."""
    evicts_after_s: float | None = None
    """The age at which a cache evicts entries that have not expired."""
    autoscaler: Autoscaler | None = None


class AbsorbedPeak(Record, frozen=True, kw_only=True):
    """How a queue spreads the later steps of one kind of request."""

    pace_per_s: float
    """The rate at which consumers take its messages."""
    backlog: int
    """The messages that wait at the end of the peak."""
    drained_s: float
    """The time from then until none waits."""


class EmptyEdge(Record, frozen=True, kw_only=True):
    """The busiest role just after the edge servers were emptied at the peak."""

    role: str
    busy: float
    resource: str = ""
    """What is so busy, as ``Sized.utilisation`` names it."""


class Broadcast(Record, frozen=True, kw_only=True):
    """All that one request pushes to open connections."""

    size: float
    """In bytes."""
    seconds: float
    """Until the last receiver has it."""


class DatabaseLoad(Record, frozen=True, kw_only=True):
    """The memory, the disk reads and the connections of one shard's primary at the peak."""

    working_set: int
    """The bytes that serve 99 % of its accesses."""
    buffers: int
    """The bytes of data that it keeps in memory."""
    iops: int
    iops_without_cache: int
    max_iops: int
    connections_opened: int
    """By all pools and functions together."""
    connections_in_use: int
    """Those that a pooler needs for them."""
    max_connections: int
    if_smaller: dict[str, float] = {}
    """The utilisation of the resources that would not suffice on the next smaller machine."""


class Kill(Record, frozen=True, kw_only=True):
    """The simulated loss of one machine, while answered requests still had later steps to do."""

    confirmed: int
    lost: int
    """The confirmed requests whose later steps never ended."""


class Sized(Record, frozen=True, kw_only=True, omit_defaults=True):
    """An architecture at one size, under the requested load."""

    architecture: str
    parameters: dict[str, Any]
    """Those that were searched or given; the others have their defaults."""
    cores: int
    """Of all machines together, without the clients."""
    machines: int
    nodes: dict[str, int]
    """Number of nodes of each role."""
    duration_s: float | None = None
    """Simulated seconds of the load; absent if it was ruled out before that."""
    latency_ms: Latency | None = None
    utilisation: Utilisation = {}
    backlog: Backlog | None = None
    targets: tuple[Judged, ...] = ()
    predicted: Prediction | None = None
    """With ``--profile``: the possible difference between these figures and those of a live run."""
    limit: str = ""
    """Why it is not enough; empty if it is."""
    undecided: bool = False
    """Whether the search ended before it was known if this size, or a larger one, is enough."""
    promises_less: bool = False
    """With ``--survive any``: whether it passed, but withdraws a promise when a process crashes."""
    silent_max_s: float | None = None
    """With ``--survive any``: the duration of the slowest operation while a lost machine is silent, after the
    takeover."""
    if_silent: str = ""
    """With ``--survive any``: its limit, if it fails only when a lost machine falls silent, and does not
    refuse connections."""
    unsearched_from: int | None = None
    """If the size was computed from service demands: the cores from which others were not all tried."""
    close: bool = False
    """Whether it met a latency target so narrowly that another seed may miss it."""

    # The remaining fields are for a described application.
    cost: float | None = None
    """Per month, in the currency of the machines' price."""
    availability: float | None = None
    """The fraction of requests that succeed."""
    downtime_s_per_year: float | None = None
    """The complete outage in which as many requests would fail."""
    latency_by_operation_ms: dict[str, Latency] | None = None
    stops: dict[str, tuple[str, ...]] = {}
    """By role, the kinds of request that fail until one lost machine is repaired."""
    overloading: tuple[str, ...] = ()
    """The roles in which one lost machine overloads others."""
    features: tuple[str, ...] = ()
    """Its optional parts, such as ``a cache``."""
    regions: tuple[str, ...] = ()
    """Where its machines are; the first region has the primary database."""
    simulated_part: float = 1.0
    """The fraction of the rate and of the machines on which the latency was simulated."""
    wires: dict[str, tuple[str, ...]] = {}
    """The roles that each role calls."""
    roles: dict[str, RoleSize] = {}
    cost_parts: dict[str, float] = {}
    """The cost of ``machines``, ``functions``, ``storage`` and ``traffic``; if it has any, also of
    ``objects``, ``edge_requests`` and ``gateway``."""
    data_copies: int | None = None
    """How many machines store each piece of the data; absent without data."""
    loses_writes: bool = False
    """Whether the loss of one disk can lose writes that were confirmed."""
    availability_by_operation: dict[str, float] = {}
    after_loss: dict[str, tuple[Judged, ...]] = {}
    """The latency targets in each state that it must survive."""
    refill_s: float = 0.0
    """For how long an empty cache can overload the database."""
    computed: tuple[str, ...] = ()
    """What rests on arithmetic alone: ``latency``, ``availability``, or single targets."""
    greedy: bool = False
    """Whether there were too many layouts to try all, so that a cheaper one may exist."""
    currency: str = ""
    objects: dict[str, float | None] = {}
    """The data in an object store, with its size in bytes if that is known."""
    absorbed: dict[str, AbsorbedPeak] = {}
    endless_peak: tuple[str, ...] = ()
    """The kinds of request whose later steps are sized as if the peak never ended."""
    empty_edge: EmptyEdge | None = None
    instances: int | None = None
    """The mean number of functions that run at the peak."""
    cheaper: Sized | None = None
    """A layout that was passed over, because it has more shards or saves less than ``Choice.margin``."""
    crossing: tuple[str, ...] = ()
    """The kinds of request that other regions answer, and whose later steps use the primary from there."""
    database: DatabaseLoad | None = None
    unsaved: dict[str, int] = {}
    """By role, the answered requests whose later steps are lost with one machine at the peak."""
    kills: dict[str, Kill] = {}
    """By role, for the winner and the survivor."""
    invokes_later: bool = False
    """Whether it relies on the provider of functions to keep later steps."""
    conclusive: bool = False
    """Whether its simulated load was long enough for the queues to settle, and to judge each latency."""
    broadcasts: dict[str, Broadcast] = {}
    """By kind of request."""
    cold_share: float | None = None
    """For functions and a peak of stated length: the fraction of its requests that meet a cold start."""
    day: ScaledDay | None = None
    """For a winner with an autoscaler, unless it is too large to simulate."""
    spike: Spike | None = None
    """For such a winner, unless its usual servers can carry the peak."""
    distant: dict[str, float] = {}
    """By region, the mean round trip in seconds of users who are far from their servers."""

    @property
    def follows_the_load(self) -> bool:
        """Whether any role has an autoscaler."""
        return any(role.autoscaler for role in self.roles.values())


class Alternative(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The winner at another rate, or with other times."""

    rate_per_s: float
    times: float
    """The factor of every step's time."""
    best: Sized | None
    undecided: bool = False
    """Whether a search ended early."""
    over_budget: float | None = None
    """The cost of the cheapest layout, if that is the only target that it misses."""
    limit: str = ""
    """If no layout was found for a description: why the winner's architecture is not enough."""


class PricePoint(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The cheapest layout for another rate or another availability; without a cost, none was found."""

    at: float
    cost: float | None = None
    architecture: str = ""
    features: tuple[str, ...] = ()
    limit: str = ""
    """What is overloaded, at the first rate without a layout; or why an availability has no price."""
    zones: int | None = None
    """If this availability was priced with more zones than the description has."""


class Shortage(Record, frozen=True, kw_only=True):
    """What runs out first."""

    role: str
    resource: str
    """As ``Sized.utilisation`` names it."""


class Future(Record, frozen=True, kw_only=True, omit_defaults=True):
    """What the stated growth does to the winner.  All times are in months."""

    horizon: int
    runs_out: int | None = None
    """The first month in which its machines miss a target."""
    shortage: Shortage | None = None
    changes: int | None = None
    """The first month from then on in which it takes another architecture or a further part."""
    successor: Sized | None = None
    """The cheapest layout in that month, or else at the horizon; absent if none meets the targets."""


class Outlook(Record, frozen=True, kw_only=True, omit_defaults=True):
    """How far the choice for a described application holds.  It is computed, not simulated."""

    highest_rate_per_s: float | None = None
    """The highest rate at which the winner meets the targets at its size; absent for functions and behind
    edge servers."""
    change: Alternative | None = None
    """Where another architecture or a further part takes over, up to a hundred times the rate."""
    times: tuple[Alternative, ...]
    """At half and at twice the stated times."""
    by_rate: tuple[PricePoint, ...] = ()
    """From a tenth of the rate to a hundred times the rate."""
    by_availability: tuple[PricePoint, ...] = ()
    budget: float | None = None
    """The target for the cost."""
    functions_until_per_s: float | None = None
    """The average rate up to which functions are cheaper than machines."""
    larger_machines: Sized | None = None
    """If the size of the machines is fixed: a cheaper layout with larger ones, at the same price per core."""
    without_shards: Sized | None = None
    with_edge: Sized | None = None
    """If edge servers would answer most requests, and only their price is against them; or if they
    would serve distant users."""
    with_regions: Sized | None = None
    """The cheapest layout with servers near its distant users."""
    shortage: Shortage | None = None
    """What ends ``highest_rate_per_s``."""
    with_room: Alternative | None = None
    """If the winner has little headroom: the cheapest layout for half as many requests again."""
    future: Future | None = None
    other_sizes: tuple[Sized, ...] = ()
    """The winner with the smallest servers, and with much larger ones."""


class Choice(ResultRecord, frozen=True, kw_only=True):
    """The architectures that meet the targets, each at its smallest size, and what limits the others."""

    shown_by: ClassVar[str] = "choice.terminal"

    job: str
    rate_per_s: float
    targets: tuple[str, ...]
    survive: str
    """``any``: the loss of any one process; or ``none``."""
    seed: int
    most_cores: int
    """0 if there was no limit."""
    best: Sized | None
    """The one with the fewest cores, then the fewest machines, then the lowest mean latency; for a
    described application, the cheapest."""
    runners_up: tuple[Sized, ...]
    """The others that meet the targets, in the same order."""
    others: tuple[Sized, ...]
    """Those that do not, each at the size that shows why."""
    commands: tuple[str, ...] = ()
    """The commands that run and export the best one."""
    costs: str = ""
    """A sentence that says where the simulated costs come from."""
    defaults: dict[str, str] = {}
    """What a description left out, with the values that were used."""
    outlook: Outlook | None = None
    answer: tuple[str, ...] = ()
    interrupted: bool = False
    """Whether Ctrl-C ended it before all architectures were searched."""
    environment: Environment
    survivor: Sized | None = None
    """For a description: the cheapest that survives any one machine, at any cost.  It loses no data unless
    its ``unsaved`` or its ``kills`` say so."""
    zones: int = 1
    average_per_s: float | None = None
    availability_target: float | None = None
    """The highest one."""
    unpriced: tuple[str, ...] = ()
    """``storage`` and ``traffic``, if a description lacks sizes for them."""
    edge_hits: dict[str, float] = {}
    """For each request that suits edge servers, the fraction that they can answer at the average rate."""
    description: str = ""
    """The text of its file."""
    currency: str = ""
    margin: float = 0.0
    """The fraction by which the machines and functions of a simpler layout may cost more, and still win."""
    proposed_objects: tuple[str, ...] = ()
    """The data that was moved to an object store, although the description does not ask for that."""
    largest_payload: float = 0.0
    """The bytes of the largest request or response."""
    sent_per_month: float = 0.0
    """In bytes, as is the next."""
    uploaded_per_month: float = 0.0
    has_transactions: bool = False
    estimated: bool = False
    """Whether it is the first answer of ``--view``, which no simulation has checked yet."""
    remarks: tuple[str, ...] = ()
    """Sentences about what may be a mistake in the description."""
    pushed_per_s: float = 0.0
    """The bytes that are pushed to open connections at the peak."""
    object_write_fees: float = 0.0
    """The part of the object store's monthly price that is charged for each write."""
    checked: dict[str, str] = {}
    """For the user's own system: the verdict of each name of ``--as`` that the winner needs."""
    conditions: dict[str, str] = {}
    """For each of those whose verdict is ``if``: what it depends on."""
    obstacles: tuple[str, ...] = ()
    """What must change in that system first."""
    undecided: tuple[str, ...] = ()
    """Why it may have further obstacles."""
    one_process_per_s: dict[str, float] = {}
    """For each of its programs that was seen to use only one core: the requests that this core handles."""
    slow_answers: dict[str, float] = {}
    """The requests that take a minute or more until their answer, with their seconds."""
    long_jobs: dict[str, float] = {}
    """The requests whose later steps take as long."""
    unmeasured: tuple[str, ...] = ()
    """What the time limit has left out."""
    peak_s: float | None = None
    """How long the peak lasts, if the description says so."""
    ramp_s: float | None = None
    """The time in which the load rises to its peak, if servers may follow it."""
    boot_s: float | None = None
    """The time from a higher load until a new server takes requests."""
    user_shares: dict[str, float] = {}
    """By region."""

    @property
    def exit_code(self) -> int:
        """0 if something meets the targets, 1 if nothing does or the winner is blocked, 3 if that is
        undecided; 130 if it was interrupted."""
        if self.interrupted:
            return 130
        if self.best and (self.obstacles or self.undecided):
            return 1 if self.obstacles else 3
        if self.unmeasured:
            return 3
        return 0 if self.best else 3 if any(one.undecided for one in self.others) else 1

    def _rows(self) -> Iterable[Sized]:
        return [*filter(None, [self.best]), *self.runners_up, *self.others]
