"""The results of a diagnosis."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, ClassVar, Literal, get_args

from polyarch.core.records import Record
from polyarch.diagnosis.oracle.aims import Aim, Call
from polyarch.diagnosis.oracle.call_records import Calls
from polyarch.diagnosis.oracle.outages import Wait
from polyarch.diagnosis.oracle.usual.costs import RequestCost
from polyarch.diagnosis.oracle.usual.reach import Proof
from polyarch.experiment.results.base import ResultRecord
from polyarch.experiment.results.run import BlastRadius, RunRecord, worst
from polyarch.experiment.results.stored import DIAGNOSIS, Format
from polyarch.experiment.results.targets import Judged, decided

Kind = Literal["lost", "twice", "race", "partial", "stuck", "down", "slow", "risk"]
KINDS: tuple[Kind, ...] = get_args(Kind)
"""The worst first."""


OF_WRITES: tuple[Kind, ...] = ("race", "twice", "partial", "lost")
"""The columns of the table of writes."""
OF_A_SCENARIO = "findings=0"
"""The target of a scenario that a person has written."""
RACE_ERROR = "race-error"
"""The cause of a race that leaves the data right, but a user with an error."""
REPEATED_AMOUNT = "repeated-amount"
"""The cause of the warning that a plain repeat moves an amount, or calls a partner, again."""
INVARIANT = "invariant"
"""The cause of a breach of one of the user's invariants."""
OF_A_SERVICE = ("crash-at-call", "no-restart-policy", "no-reconnect")
"""The causes by which one failed call stops a whole service."""
Severity = Literal["error", "warning"]
Effect = Literal["works", "degrades", "fails", "hangs"]
_EXPECTED = ("single", "slow-front", "round-trips", "waiting", "timeout-fires")


class Need(Record, frozen=True, kw_only=True):
    """What a kind of request does while a part is down (``crash``) or hangs (``pause``)."""

    request: str
    part: str
    fault: str
    effect: Effect


class Location(Record, frozen=True):
    """A line of the user's code."""

    file: str
    """Relative to the project."""
    line: int
    function: str = ""
    source: str = ""

    def __str__(self) -> str:
        return f"{self.file}:{self.line} {self.function}".rstrip()


class Moment(Record, frozen=True, kw_only=True, omit_defaults=True):
    """A line in the story of a finding."""

    actor: str
    """``first`` or ``second`` in a race; otherwise the service that calls."""
    call: Call
    """Among the calls that its request makes alone."""
    result: str = ""
    """The fault that it meets, or the status of the answer that follows."""
    locations: tuple[Location, ...] = ()
    """The project's own frames that made the call, the most telling first."""


class Hop(Record, frozen=True, omit_defaults=True):
    """An arrow in the sequence diagram of a finding.  The user has no name, and neither has a gap."""

    source: str
    target: str
    name: str
    fate: str = ""
    """The fault that it meets."""
    times: int = 1


class ChangedRow(Record, frozen=True):
    """A row, a key or a file around an experiment, without its private values."""

    table: str
    before: str
    after: str


class Piece(Record, frozen=True, omit_defaults=True):
    """A row that a request usually writes, in a table that a finding has damaged."""

    damage: str
    """The name of that damage."""
    cells: str
    """A short checksum for each of the values that the row always has."""
    is_spared: bool = False


class Finding(Record, frozen=True, kw_only=True, omit_defaults=True):
    """A weakness that an experiment has shown."""

    kind: Kind
    part: str
    """The service that was broken."""
    fault: str
    """How: a name of ``--fault-kinds``; ``replace`` if a volume lacks."""
    evidence: str
    repeat: str
    """The command that repeats the experiment."""
    advice: str
    cause: str = ""
    """The observation from which the advice follows, such as ``no-restart-policy``."""
    service: str = ""
    """The service to change."""
    request: str = ""
    """The kind of request, if the finding is about a single one."""
    call: str = ""
    """The name of the call at which the fault was aimed; empty if the whole part was broken."""
    outlasts: bool = False
    """Whether users are affected long after the repair."""
    new: bool | None = None
    """Whether the baseline lacks it; None without a baseline, or if that never looked for it."""
    title: str = ""
    """What was observed, in a few words.  Only a finding about a single request has one."""
    story: tuple[Moment, ...] = ()
    other: str = ""
    """In a race: the second request."""
    afterwards: str = ""
    """The sentence about a page that then fails."""
    locations: tuple[Location, ...] = ()
    """The lines of its story, beginning with that of the struck call."""
    rows: tuple[ChangedRow, ...] = ()
    move: str = ""
    """The architecture of ``--as``, or the stage of ``--since``, in which it shows."""
    pages: tuple[str, ...] = ()
    """There: all kinds of request that have this cause."""
    command: str = ""
    """The experiment with all its options, if ``repeat`` needs this machine's cache."""
    severity: Severity = "error"
    """``warning`` only if the journey went on after the experiment, and its users saw no lasting harm."""
    damage: tuple[str, ...] = ()
    """What a baseline accepts with it; see ``damage``.  Empty for an outage, and before 0.5.0."""
    pieces: tuple[Piece, ...] = ()
    """The rows that this damage has hit or spared.  Without any, it stands for its whole table."""
    missing_words: tuple[str, ...] = ()
    surplus_words: tuple[str, ...] = ()
    """How the page of ``afterwards`` differs from an undisturbed one."""
    sequence: tuple[Hop, ...] = ()
    """The calls of its experiment, if several programs took part."""
    is_of_users_data: bool = False
    """Whether its damage is to what users have entered, and not only to bookkeeping."""
    further_faults: tuple[Aim, ...] = ()
    """Those after the one at ``call``, if ``check`` has combined several."""

    @property
    def is_about_a_write(self) -> bool:
        """Whether work has gone wrong, or one failed call has stopped a service."""
        has_stopped = self.kind == "stuck" or self.cause == "crash-at-call"
        return self.kind in OF_WRITES or (bool(self.call) and has_stopped)

    @property
    def is_harm(self) -> bool:
        """Whether it is damage that stays.  Other findings describe what an outage does while it lasts."""
        return self.is_about_a_write or self.kind == "stuck" or bool(self.move)

    @property
    def surprises(self) -> bool:
        """Whether it says more than that requests need the part."""
        return bool(self.new) or self.cause not in _EXPECTED

    @property
    def rank(self) -> tuple[int, bool]:
        """Sort key: the worst comes first."""
        return KINDS.index(self.kind), not self.outlasts

    @property
    def place(self) -> tuple[str, str, str]:
        """What it has in common with the same finding of another run."""
        return self.kind, self.part, self.fault

    def persists_in(self, others: Iterable[Finding]) -> bool:
        """Whether it is among other findings, and no better there."""
        return any(one.place == self.place and one.rank <= self.rank for one in others)


class Moved(Record, frozen=True, kw_only=True, omit_defaults=True):
    """Whether a journey works in an architecture."""

    name: str
    works: Literal["yes", "if", "no", "unknown", "untried"]
    because: str
    """After ``if``: the conditions."""
    gaps: tuple[str, ...] = ()
    """What could not be tested."""
    remarks: tuple[str, ...] = ()
    shared: tuple[str, ...] = ()
    """The volumes that its instances had to share."""
    seconds: float = 0.0


class Fix(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The result of repeating experiments with changed configuration."""

    override: str
    """The Compose file with the changes; empty if no finding has such a remedy."""
    before: tuple[Finding, ...] = ()
    """The findings of the experiments that were repeated."""
    after: tuple[Finding, ...] = ()
    obstacle: str = ""
    """Why the repetition shows nothing."""
    file: str = ""
    """Where the override was saved."""


class Costs(ResultRecord, frozen=True, kw_only=True):
    """The costs of a system's requests: the first results of a diagnosis."""

    system: str
    requests: tuple[RequestCost, ...]
    proof: Proof | None = None


class Part(Record, frozen=True, kw_only=True, omit_defaults=True):
    """One service."""

    name: str
    what: str = ""
    """The product, if recognised."""
    processes: int
    ports: tuple[int, ...]
    """The ports on which it listens."""
    datagrams: tuple[int, ...] = ()
    """UDP ports, which are not connected: their functions are unavailable."""
    start_s: float
    """Seconds until it was ready."""
    memory_mb: float | None = None
    exercised: bool | None = None
    """Whether requests reached it, directly or through a queue; None in records of earlier releases."""
    calls: tuple[str, ...] = ()
    """The services that it was seen to call."""


class Reached(Record, frozen=True, kw_only=True, omit_defaults=True):
    """How much of an application a journey covers."""

    writes: tuple[str, ...] = ()
    """One of each kind, whether or not it was tested."""
    tables: dict[str, tuple[str, ...]] = {}
    """Every table and collection, with those of the writes that change it."""
    routes: tuple[str, ...] = ()
    """The routes that write, if an exploration has found an OpenAPI document."""
    missed: dict[str, str] = {}
    """The writes that an exploration has seen and not made, each with the reason."""
    requests: int = 0
    seconds: float = 0.0
    """What that exploration has taken."""


class Diagnosis(ResultRecord, frozen=True, kw_only=True, omit_defaults=True):
    """A user's own system: its requests, its parts, and the effect of each failure on its users."""

    stored_as: ClassVar[Format] = DIAGNOSIS

    system: str
    """Its file."""
    project: str = ""
    """Its name; empty in records of earlier releases."""
    front: str
    """The service that users call."""
    sentences: tuple[str, ...] = ()
    """The answer in words, beginning with the conclusion."""
    requests: tuple[RequestCost, ...]
    parts: tuple[Part, ...]
    run: RunRecord
    """The steady load before any fault."""
    down_s: float = 1.0
    """Seconds for which each part was broken; replicas stay dead until the others have taken over."""
    failures: tuple[BlastRadius, ...] = ()
    remarks: tuple[str, ...] = ()
    """Requests that always fail, and what could not be examined."""
    notes: tuple[str, ...] = ()
    """Differences from the user's file, and what could not be observed."""
    runtime: str = ""
    """``local``, ``docker`` or ``cluster``."""
    fallback: str = ""
    """Only in stored records: the warning that local programs ran because an engine had failed."""
    logs: str = ""
    """The folder with the services' logs."""
    interrupted: bool = False
    proof: Proof | None = None
    findings: tuple[Finding, ...] | None = None
    """The worst first; None in records of earlier releases."""
    writes_checked: int | None = None
    """The number of confirmed writes that were looked for after the faults; None if there was no way to."""
    writes_lost: int = 0
    """Those of them that are missing, also after faults at single calls.  Earlier releases lack it."""
    stores_checked: dict[str, str] = {}
    """By service: what it held when it was killed."""
    power_cuts: dict[str, str] = {}
    """By service: how much its power cut dropped, or why that could not be tested."""
    undecided: tuple[str, ...] = ()
    """Why the result is no all-clear, whatever was found."""
    expected: tuple[Judged, ...] = ()
    """The targets for findings."""
    baseline: str = ""
    """The file with which the findings were compared."""
    fix: Fix | None = None
    calls: Calls | None = None
    """The faults at single calls; None if none was wanted."""
    events: tuple[BlastRadius, ...] = ()
    """Like ``failures``, for deployments and other everyday events."""
    needs: tuple[Need, ...] = ()
    timeouts: tuple[Wait, ...] = ()
    examined: dict[str, tuple[str, ...]] = {}
    """By kind of fault: the parts that got it, or did not need it.  Empty in records of earlier releases."""
    quick: bool = False
    workers_unchecked: bool = False
    """Whether the checked writes are found even if no worker does its part."""
    copies: int = 1
    """The number of copies of the system that shared the experiments."""
    is_gate: bool = False
    """Whether every error fails it.  Before 0.6.0, only ``break`` without targets or a baseline did that."""
    dropped: dict[str, str] = {}
    """By step that was shown, and that no table has: why it was not tested."""
    unreached: tuple[str, ...] = ()
    """The user's programs that took no part in any request or message."""
    unjudged: dict[str, str] = {}
    """The requests, programs, architectures and stages that keep it from passing, each with a reason."""
    accepted: tuple[str, ...] = ()
    """Those that were not judged either, but that ``ignore`` names or the baseline has too."""
    only_writes: bool = False
    """Whether there was no load, and no part was broken as a whole."""
    repaired: tuple[Finding, ...] = ()
    """The findings of the baseline that were looked for again, and are gone."""
    reached: Reached | None = None
    """None without a journey, and in records of earlier releases."""
    offer: str = ""
    """How to keep a journey that was explored, or shown in a browser."""
    moves: tuple[Moved, ...] = ()
    """The table of ``--as`` or ``--since``."""
    compared: tuple[str, ...] = ()
    """The kinds of request on which that rests."""
    since: str = ""
    """The old version, if ``moves`` has the stages of an upgrade."""
    is_replay: bool = False
    """Whether it repeats a saved finding, whose absence is its target."""
    fail_on: Severity = "error"
    """The mildest severity that fails the run.  Targets count both."""

    def fails_for(self, finding: Finding) -> bool:
        """Whether a finding fails the run, apart from any target."""
        if finding.severity == "warning" and self.fail_on == "error":
            return False
        if finding.new is not None:
            return finding.new
        return self.is_gate and finding.is_harm

    def verdict(self, request: str, kind: str) -> Literal["found", "open", "again", "ok", "untried"]:
        """What is known about one kind of finding in a write.  ``again``: a repeat does its work again."""
        calls = self.calls or Calls()
        findings = (finding for finding in self.findings or () if finding.cause != REPEATED_AMOUNT)
        if any(one.kind == kind and request in (one.request, one.other) for one in findings):
            return "found"
        if any(gap.request == request and kind in gap.kinds for gap in calls.gaps):
            return "open"
        if kind == "twice" and request in calls.done_again:
            return "again"
        own = (one for one in calls.kinds_of_write if one.request == request)
        return "ok" if any(one.races if kind == "race" else one.faults for one in own) else "untried"

    @property
    def experiments(self) -> tuple[BlastRadius, ...]:
        """The failures and the events."""
        return *self.failures, *self.events

    @property
    def exit_code(self) -> int:
        """1 for an error that the baseline lacks, a missed target or a failure of the steady load.
        Otherwise 3 if anything was not judged."""
        if self.interrupted:
            return 130
        if any(map(self.fails_for, self.findings or ())):
            return 1
        of_the_load = (
            int(any(one.broken for one in self.run.verdicts)) if self.only_writes else self.run.exit_code
        )
        of_the_coverage = 3 if self.undecided or self.unjudged else 0
        return worst((of_the_load, decided(self.expected), of_the_coverage))

    @property
    def lost(self) -> int:
        """Requests of the steady load that failed, or whose outcome is unknown."""
        return self.run.operations.lost

    def _rows(self) -> Iterable[Any]:
        return self.failures
