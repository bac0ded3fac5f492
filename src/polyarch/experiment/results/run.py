"""The records of runs and comparisons, which every report reads.

The names are a contract (``polyarch run --json``, ``polyarch compare --json``): they may be added to, not
changed.  Three rules hold for every field:

- A figure that was not measured is absent: ``None`` here, no key in the JSON, never zero.
- A unit is part of the name (``_s``, ``_ms``, ``_mb``, ``_per_s``) or stated below.
- Fields come in the order of their declaration and dictionaries sorted by key, so that two files can
  be compared line by line.
"""

from __future__ import annotations

import statistics
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, ClassVar, Literal, TypeVar

import msgspec

from polyarch.core import Done, Measure, Record, Verdict
from polyarch.core.system import NO_EXCEPTION
from polyarch.experiment.measure.rounds import differ, differ_in_pairs
from polyarch.experiment.results.backlog import Backlog
from polyarch.experiment.results.base import ResultRecord
from polyarch.experiment.results.environment import Environment
from polyarch.experiment.results.latency import Latency
from polyarch.experiment.results.stored import RECORD
from polyarch.experiment.results.targets import Judged, decided
from polyarch.experiment.results.utilisation import Utilisation
from polyarch.runtimes.base import Host


class BadRecord(ValueError):
    """A file that is not the expected record; the message is one line with the place and the reason."""


class Operations(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The outcomes of a load's operations.  ``attempted`` is the sum of the others."""

    attempted: int
    """Operations that the workload started."""
    ok: int
    """Answered with a result."""
    failed: int
    """Refused, so that they did not happen; or, in a user's own system, answered wrongly."""
    unknown: int
    """Timed out or interrupted: they may have happened."""
    expected_refusals: int = 0
    """Refused by a working system: for example, the product was out of stock (``Job.expected_refusals``)."""

    def __post_init__(self) -> None:
        parts = (self.ok, self.failed, self.unknown, self.expected_refusals)
        if self.attempted != sum(parts):
            raise ValueError(
                f"attempted ({self.attempted}) is not ok + failed + unknown + expected_refusals "
                f"({' + '.join(map(str, parts))})"
            )

    def __add__(self, other: Operations) -> Operations:
        """The sums of both."""
        return Operations(
            **{name: getattr(self, name) + getattr(other, name) for name in self.__struct_fields__}
        )

    @property
    def lost(self) -> int:
        """Operations that failed, or may have failed, because of the system."""
        return self.failed + self.unknown


_WRONG_ANSWERS = ("http-", "error-answer", "no-capture", "not-http", "unexpected-value")
"""How the codes begin with which the users of an own system reject an answer.  The history leaves open
whether the work was done, but the request has failed either way."""


def _counted_as(done: Done, expected: Collection[str]) -> str:
    if done.outcome == "info" and done.code.startswith(_WRONG_ANSWERS):
        return "fail"
    return "expected" if done.outcome == "fail" and done.code in expected else done.outcome


def operations_of(history: Iterable[Done], expected: Collection[str] = ()) -> Operations:
    """The outcomes of a history's operations.  ``expected``: codes of refusals that are correct results."""
    count = Counter(_counted_as(done, expected) for done in history)
    return Operations(
        attempted=count.total(),
        ok=count["ok"],
        failed=count["fail"],
        unknown=count["info"],
        expected_refusals=count["expected"],
    )


def by_kind(history: Sequence[Done], expected: Collection[str] = ()) -> dict[str, Operations]:
    """The outcomes of each kind of operation."""
    kinds: dict[str, list[Done]] = {}
    for done in history:
        kinds.setdefault(done.name, []).append(done)
    return {kind: operations_of(kinds[kind], expected) for kind in sorted(kinds)}


def never(operations: Mapping[str, Operations]) -> list[str]:
    """The kinds of operation that were attempted and never succeeded."""
    return [kind for kind, done in operations.items() if done.lost and done.lost == done.attempted]


def exit_code(verdicts: Iterable[Verdict], operations: Mapping[str, Operations]) -> Literal[0, 1, 3]:
    """0: every tested promise holds, and each kind of operation succeeded at least once.  1: a promise is
    violated, or a kind of operation never succeeded.  3: there were no operations, none of the job's promises
    could be tested, or a checker exceeded its budget."""
    promised = [verdict for verdict in verdicts if verdict.promised]
    if any(verdict.broken for verdict in promised) or never(operations):
        return 1
    return 3 if why_inconclusive(promised, operations) else 0


def why_inconclusive(verdicts: Iterable[Verdict], operations: Mapping[str, Operations]) -> str:
    """Why a result without a failure proves too little; empty if it does not."""
    promised = [verdict for verdict in verdicts if verdict.promised]
    own = [verdict for verdict in promised if verdict.name != NO_EXCEPTION]
    if not operations:
        return "it got no operations"
    if refused := [kind for kind, done in operations.items() if not done.ok]:
        return f"every {' and every '.join(refused)} was refused"
    if undecided := dict.fromkeys(verdict.name for verdict in promised if verdict.undecided):
        return f"a check is undecided ({'; '.join(undecided)})"
    if own and all(verdict.holds is None for verdict in own):
        return "its operations tested none of the promises"
    return ""


def evidence_of(runs: Sequence[RunRecord]) -> tuple[list[Verdict], dict[str, Operations]]:
    """The verdicts and the operations of several rounds together."""
    operations: dict[str, Operations] = {}
    for run in runs:
        # A record of the first release has only the total.
        total = {"operation": run.operations} if run.operations.attempted else {}
        for kind, done in (run.operations_by_kind or total).items():
            operations[kind] = operations[kind] + done if kind in operations else done
    return [verdict for run in runs for verdict in run.verdicts], operations


def worst(codes: Iterable[int]) -> int:
    """The exit code of several results together: a failure has priority over an undecided result."""
    return min(filter(None, codes), default=0)


class Cost(Record, frozen=True, kw_only=True, omit_defaults=True):
    """Mean cost of an operation, over all roles.  Costs that were not counted are absent."""

    messages: float | None = None
    """Messages caused by it, with requests and replies counted separately, including those sent after its
    answer; without messages of timers."""
    bytes: float | None = None
    """Bytes sent, including framing."""
    hops: float | None = None
    """Messages on the critical path, for which the client waited one after another, of successful
    operations."""


class Spread(Record, frozen=True, kw_only=True):
    """A figure measured in several rounds; its unit is that of the field that contains it."""

    median: float
    low: float
    """Lower end of the figure's range."""
    high: float
    """Upper end of that range."""
    runs: tuple[float, ...]
    """The value of each round, in order."""

    @classmethod
    def of(cls, runs: Iterable[float]) -> Spread:
        """The median of ``runs`` and their full range, because a few rounds do not justify a confidence
        interval."""
        values = tuple(runs)
        if not values:
            raise ValueError("a spread needs at least one round")
        return cls(median=statistics.median(values), low=min(values), high=max(values), runs=values)

    @property
    def plus_minus(self) -> float:
        """The distance from the median to the farther end of the range."""
        return max(self.high - self.median, self.median - self.low)

    def differs(self, other: Spread) -> bool | None:
        """Whether the rounds show a difference; None if undecided.  See ``experiment/measure/rounds.py``."""
        return differ(self.runs, other.runs)

    def differs_in_pairs(self, other: Spread) -> bool | None:
        """The same for figures of one comparison, whose rounds alternated."""
        return differ_in_pairs(self.runs, other.runs)


class LoadPoint(Record, frozen=True, kw_only=True):
    """The latency under one closed loop."""

    clients: int
    throughput_per_s: float
    mean_ms: float


def placement(runtime: str, together: bool = False) -> str:
    """The assumption of a simulated comparison about machines; ``together``: there is a single one."""
    own = "each process has its own machine; on a single machine the order may differ"
    one = "all processes share one machine; on separate machines the order may differ"
    return (one if together else own) if runtime == "sim" else ""


class Churned(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The churn during a run's load."""

    churn: str
    """In the format of ``--churn``."""
    role: str
    away_before: int
    """Peers that left before the load began, so that others could join."""
    joined: int
    """Number of times that a peer returned under load."""
    left: int
    """Number of orderly departures."""
    crashed: int
    """Number of departures without notice: as requested, because the protocol has no way to leave, or because
    leaving failed."""
    void: int
    """Number of skipped changes, because no peer was away to return, or only one was left."""
    present_mean: float | None = None
    """Mean number of present peers over the time of the load."""
    present_least: int
    present_most: int


class Prediction(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The known errors of a simulation with measured costs (``--profile``)."""

    measured: str
    """The architecture whose live run determined the costs."""
    date: str
    errors: dict[str, float]
    """By figure (``p50``, ``capacity``), the relative error that simulations of other loads had.  Empty if
    some role was never measured."""
    beyond: tuple[str, ...] = ()
    """The roles that were never measured."""
    live: str = ""
    """For a user's own system: the command that measures the same."""
    doubt: str = ""
    """Why there are no ``errors`` for it."""
    refused: bool = False
    """Whether the doubt is so strong that no figure is given."""


class RunRecord(ResultRecord, frozen=True, kw_only=True, omit_defaults=True):
    """One architecture, doing one job, on one runtime, under one workload and one set of faults."""

    shown_by: ClassVar[str] = "runs"

    architecture: str
    """Its name; in comparisons including its own settings (``two_tier:split=a``)."""
    job: str
    runtime: str
    """``sim``, ``local``, …"""
    seed: int
    """Determines everything on ``sim``, and the workload on every runtime."""
    parameters: dict[str, Any]
    """The parameters of the architecture and the workload, including defaults: JSON values by name."""
    nodes: dict[str, int]
    """Number of nodes of each role."""
    wires: dict[str, tuple[str, ...]] = {}
    """In comparisons: for ``clients`` and for each role, the roles that it calls."""
    modules: dict[str, tuple[str, ...]] = {}
    """In comparisons: the classes of the nodes that share each role's processes."""
    machine_count: int | None = None
    """In comparisons: the number of machines that its processes had."""
    cores: int | None = None
    """The cores of all those machines.  On ``local`` they are shared with the load generator."""

    rate_per_s: float | None = None
    """Operations per second that an open-loop workload offered while latency was measured."""
    clients: int | None = None
    """Clients of a closed-loop workload."""
    trace: str | None = None
    """The file of recorded visits that was replayed."""
    speedup: float | None = None
    """Speed-up factor relative to the recording."""
    duration_s: float | None = None
    """Seconds of load behind the figures, of virtual time on ``sim``."""

    operations: Operations
    """Those of the load behind ``latency_ms``.  Effects of kills and saturation are not included: see
    ``BlastRadius`` and ``saturation_operations``."""
    operations_by_kind: dict[str, Operations] = {}
    """The same for each kind of operation: ``{"checkout": …}``."""
    never_done: dict[str, str] = {}
    """The kinds that never succeeded, with their latest failure: ``{"checkout": "unreachable …"}``."""
    throughput_per_s: float | None = None
    """Successful operations per second of load.  If the system kept up with an open loop, all of them count;
    otherwise those that ended before the load did."""
    latency_ms: Latency | None = None
    """Milliseconds, over all kinds of operation."""
    latency_by_operation_ms: dict[str, Latency] | None = None
    """Milliseconds, for each kind of operation: ``{"checkout": …}``."""
    cost_per_operation: Cost | None = None

    utilisation: Utilisation = {}
    """How busy each role was under this load: by role, for its busiest process, the used share of its
    ``cores``, of its own ``thread`` (which computes or blocks), of the ``threads`` of its pool and of its
    database's only ``writer``.  ``client`` is the load generator; on ``local``, ``machine`` is all of them
    together."""
    backlog: Backlog | None = None
    """The work that this load left to do after its answers; absent if the job has none, and under faults."""

    saturation_throughput_per_s: Spread | None = None
    """Maximum throughput in successful operations per second, by round; absent if the available clients
    evidently did not saturate the architecture."""
    saturation_per_core_per_s: Spread | None = None
    """That throughput for each core: on ``sim`` for each that it had, live for each that it kept busy."""
    under_load: tuple[LoadPoint, ...] = ()
    """The latency under increasing loads, up to saturation."""
    saturation_operations: Operations | None = None
    """The outcomes of that load's operations."""
    saturation_clients: int | None = None
    """Number of clients that saturated it; if the maximum throughput is absent, the approximate number that
    would be needed."""
    saturation_utilisation: Utilisation = {}
    """How busy each role was under that load: a saturated part is the limit."""
    saturation_backlog: Backlog | None = None
    """The work that that load left to do: if it grows, the system cannot sustain its maximum throughput."""
    latency_rounds_ms: dict[str, Spread] | None = None
    """Differences between the percentiles of single rounds in milliseconds: ``{"p99": …}``.  The figure to
    quote is ``latency_ms``; this is its variation."""
    latency_rounds_by_operation_ms: dict[str, Spread] = {}
    """The mean latency of each kind of operation in each round, for the kinds that every round had."""
    processes: int | None = None
    """Number of processes of its roles, without clients: each can be killed individually.  A component such
    as PostgreSQL counts as one, however many operating system processes it has."""
    memory_mb: float | None = None
    """Memory of those processes under load, in 10^6 bytes; shared pages count once if the system can
    determine that."""
    memory_by_role_mb: dict[str, float] = {}
    """Memory of the largest process of each role, and of the clients' process."""
    other_programs_percent: float | None = None
    """Share of the processors' time used by programs other than Polyarch under load.  Above about 10 %, the
    figures say more about the machine than about the architecture."""

    regions: dict[str, tuple[str, ...]] = {}
    """With ``--latency regions``: the regions of each role's processes, and of the ``client``."""
    fallback: str = ""
    """Only in stored records: the warning that local programs ran because an engine had failed."""
    machines: tuple[Host, ...] = ()
    """On ``cluster``: the machines of its processes."""
    restart_s: dict[str, float] = {}
    """On ``sim``: by role, the seconds that a killed process takes to restart, as measured live for its kind
    (``benchmarks/restarts.py``)."""
    predicted: Prediction | None = None
    """With ``--profile``: the possible difference between these figures and those of a live run."""
    costs: str = ""
    """On ``sim``: where its processor costs come from, unless ``predicted`` says so."""
    faults: tuple[str, ...]
    """The faults in order, in the format of ``--fault``."""
    outage_s: float | None = None
    """The longest time after the first fault in which operations waited and none succeeded, if it was longer
    than such pauses before the fault."""
    outage_unended: bool = False
    """Whether that time lasted until the load was over, so that the outage may be longer."""
    churn: tuple[Churned, ...] = ()
    """The churn during the load."""
    verdicts: tuple[Verdict, ...]
    targets: tuple[Judged, ...] = ()
    """The targets for its figures, in the format of ``--expect``."""
    metrics: dict[str, Any]
    """The architecture's own figures, JSON values by name; ``polyarch show`` documents them."""
    tradeoff: tuple[str, ...] = ()
    """The names of the figures on which the architecture claims to win, and to pay."""
    measures: tuple[Measure, ...] = ()
    """Those of them that the job is about."""
    trace_hash: str | None = None
    """A hash of all events in order, on ``sim`` only: equal hashes mean identical runs."""
    wall_s: float
    """Seconds of real time that the run took."""
    interrupted: bool = False
    """Whether Ctrl-C ended it early: then the record covers only the time until then."""
    environment: Environment

    @property
    def exit_code(self) -> int:
        """As ``exit_code``; 130 if it was interrupted.  If there are targets, they determine the code, but
        wrong results meet no target.  For a user's own system, targets only add to the code."""
        if self.interrupted:
            return 130
        if self.job == "requests" and self.runtime != "sim":
            return worst((decided(self.targets), exit_code(self.verdicts, self.operations_by_kind)))
        if self.targets and not any(verdict.broken for verdict in self.verdicts):
            return decided(self.targets)
        if self.predicted and self.predicted.refused:
            return 3
        return exit_code(self.verdicts, self.operations_by_kind)

    @property
    def lost(self) -> int:
        """Operations that failed, or whose outcome is unknown."""
        return self.operations.lost

    @property
    def holds(self) -> bool:
        """Whether no promise was broken, and each kind of operation succeeded at least once."""
        return exit_code(self.verdicts, self.operations_by_kind) != 1

    @property
    def correct(self) -> bool:
        """Whether no error was found at all, guaranteed or not: a store that may lose writes, and does, must
        not win a ranking either."""
        return self.holds and not any(verdict.holds is False for verdict in self.verdicts)


class Consequences(Record, frozen=True, kw_only=True, omit_defaults=True):
    """Effects of a failure other than failed requests."""

    ended: dict[str, str] = {}
    """The services that ended although another one was broken, with the reasons."""
    stay_down: tuple[str, ...] = ()
    """Those of them that only this experiment restarts."""
    changed: dict[str, int] = {}
    """Number of times that each kind of GET returned a different answer; values that always change are
    ignored."""
    lasting: tuple[str, ...] = ()
    """The kinds that still did so after the recovery: data is lost or changed."""
    lost: int = 0
    """Confirmed requests whose work is missing afterwards."""
    twice: int = 0
    """Requests whose work was done more than once."""
    unreported: int = 0
    """Requests whose work was done although users got an error or no answer."""


class BlastRadius(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The effects of killing one process of a role, or breaking it in another way, under a steady load."""

    architecture: str
    role: str
    process: str
    """The broken process: ``logic-2``."""
    way: str = "crash"
    """The fault, in the format of ``--fault``: ``pause``, ``delay``, ``partition``, ``mute``, ``power``."""
    runtime: str
    attempted: int
    """Operations in progress at the kill, or started from then until the end of the observation."""
    lost: int
    """Of these, refused: they did not happen."""
    unknown: int
    """Of these, without an answer: they may have happened."""
    recovery_s: float | None
    """Seconds from the kill until operations succeeded again, and as fast as before; 0: none failed or
    stalled; ``null``: not during the observation."""
    single_point_of_failure: bool
    """Whether some kind of operation did not succeed at all until the process was back; if the architecture
    states a time for a takeover (``Architecture.takeover``): after that time."""
    stopped: tuple[str, ...] = ()
    """The kinds of operation that did not succeed until then."""
    working: tuple[str, ...] = ()
    """The kinds of operation that succeeded in the meantime."""
    partly: tuple[str, ...] = ()
    """Those of them of which some failed or waited for the process, such as the requests for one shard."""
    withheld: tuple[str, ...] = ()
    """The kinds that seemed to stop, if a longer outage or a control without a fault did not confirm it."""
    stall_s: float | None = None
    """Duration of the slowest operation that succeeded; absent if none was unusually slow."""
    window_s: float | None = None
    """Duration of the observation after the kill in seconds: until everything worked as before, or for some
    time after the process was back."""
    restart_s: float | None = None
    """The time that the process took to restart, included above; on ``sim`` as measured live for its kind."""
    rate_per_s: float | None = None
    """Offered operations per second."""
    consequences: Consequences | None = None
    """For a user's own system; absent if there were none."""
    detail: str = ""
    """Further information: the operations that failed, with their failures."""

    @property
    def stops_everything(self) -> bool:
        """Whether every kind of operation that was tried is known to stop."""
        return self.single_point_of_failure and not self.working and not self.withheld


class Silence(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The effects of losing an architecture's machines, which fall silent, one after another."""

    architecture: str
    effects: tuple[BlastRadius, ...]
    """For each role without whose killed process anything worked.  The machine stays away until all
    operations have ended; ``stopped``, ``working`` and ``partly`` describe the time after the takeover."""
    violated: tuple[str, ...] = ()
    """The checks that held before these losses, but not afterwards."""


class Rematch(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The maximum throughput of a simulated comparison's leader and of a rival, under other conditions."""

    change: str
    """``12 cores each``, ``disks that flush in 0.1 ms``."""
    leader: str
    leader_per_s: float
    rival: str
    rival_per_s: float
    unsustained: tuple[str, ...] = ()
    """Those of the two whose accepted work piled up at that throughput."""


class Comparison(ResultRecord, frozen=True, kw_only=True, omit_defaults=True):
    """Several architectures with the same job, seed and load, measured alternately."""

    shown_by: ClassVar[str] = "runs"

    job: str
    runtime: str
    runs: tuple[RunRecord, ...]
    """One for each architecture, in the order asked for; ratios are against the first."""
    blast_radius: tuple[BlastRadius, ...]
    sentences: tuple[str, ...] = ()
    """One line for each run, in the same order: the load it can handle, its latency, what it depends on."""
    answer: tuple[str, ...] = ()
    """Which architecture performs the job best, and which failures none of them survives."""
    gaps: dict[str, str] = {}
    """Requested architectures that were not measured, with the reasons."""
    placement: str = ""
    """The machines of the processes, if they may affect the ranking."""
    measures: tuple[Measure, ...] = ()
    """The job's own figures, which are among the runs' ``metrics``: measured before any kill, except for
    those found in the history (``lost_keys``), which covers all rounds and kills."""
    rematches: tuple[Rematch, ...] = ()
    """Whether the lead depends on the number of cores, or on a constant that the simulator assumes."""
    silences: tuple[Silence, ...] = ()
    """On ``sim``: the effects of lost machines; ``blast_radius`` has those of dead processes."""

    @property
    def exit_code(self) -> int:
        """The exit code of the worst run; 130 if it was interrupted."""
        return 130 if any(run.interrupted for run in self.runs) else worst(r.exit_code for r in self.runs)

    def _rows(self) -> Iterable[Any]:
        return self.runs


R = TypeVar("R", bound=Record)


def loads(text: str | bytes, of: type[R], *, name: str = "record") -> R:
    """Parse a record.  ``BadRecord`` contains ``name``, the field and the error."""
    try:
        stored = getattr(of, "stored_as", RECORD)
        stored.limit.check_json(text, name)
        return stored.decode(text, of, name)
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise BadRecord(f"{name} is not a {of.__name__}: {error}") from None
    except ValueError as error:
        raise BadRecord(str(error)) from None


def load(file: str | Path, of: type[R]) -> R:
    """Read a file written by ``save``.  ``BadRecord`` if it is not such a file, ``OSError`` if unreadable."""
    return loads(RECORD.limit.json(file), of, name=str(file))
