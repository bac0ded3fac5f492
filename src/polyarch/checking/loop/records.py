"""The records of a check and of a replay, and the file of a failing schedule."""

from __future__ import annotations

import hashlib
from typing import Any, ClassVar, Literal

import msgspec

from polyarch.checking.diagnostics.coverage import Unreached
from polyarch.checking.diagnostics.shared_state.escapes import Escape
from polyarch.checking.diagnostics.unused import Misnamed
from polyarch.checking.loop.exit_codes import exit_code
from polyarch.checking.loop.tally import PerhapsStuck, Timer, Waived
from polyarch.checking.simulated.result import Result, Violation
from polyarch.checking.simulated.schedule import Schedule
from polyarch.core import Record
from polyarch.experiment.results.base import ResultRecord
from polyarch.experiment.results.evidence import comparable
from polyarch.experiment.results.run import Operations, never
from polyarch.experiment.results.stored import SCHEDULE
from polyarch.runtimes.loading import ImportPath


class FoundViolation(Record):
    """The violation in the record of a check."""

    seed: int
    kind: str
    detail: str
    events: int
    """Operations and faults of the schedule in which it was found."""
    shrunk_events: int
    """Operations and faults of the smallest failing schedule."""
    file: str | None
    unsaved: str = ""
    """Why no file was saved, although one was requested."""
    example: Example | None = None
    """The content of the file."""


class CheckRecord(ResultRecord):
    """The result of ``polyarch check``."""

    shown_by: ClassVar[str] = "checking.checks"

    architecture: str
    job: str
    parameters: dict[str, Any]
    seeds_tried: int
    seeds_per_s: float | None
    violation: FoundViolation | None
    first_seed: int = 0
    duration_s: float = 0.0
    clients: int = 0
    operations: int = 0
    """Total of all schedules."""
    undecided: int = 0
    """Schedules for which some checker exceeded its budget."""
    operations_by_kind: dict[str, Operations] = {}
    """Total of all schedules."""
    untested: tuple[str, ...] = ()
    """Promises for which no schedule produced evidence."""
    cores: int = 1
    wall_s: float = 0.0
    interrupted: bool = False
    """Whether Ctrl-C ended it, before all schedules were tried or the failing one was shrunk."""
    kind: Literal["check"] = "check"
    waived: dict[str, Waived] = {}
    """The properties whose violation would not have been reported in some schedules."""
    faults_left_out: tuple[str, ...] = ()
    """Kinds of faults that were not injected, because the architecture does not tolerate them."""
    faults_injected: dict[str, int] = {}
    """For each kind of fault that was wanted, the number of schedules that had it."""
    schedules_without_faults: int = 0
    schedules_with_lulls: int = 0
    """Those that went on beyond ``duration_s``, after a time without operations."""
    longest_s: float = 0.0
    """The duration of the longest of these."""
    longest_fault_s: float = 0.0
    """That of the longest outage or late message, if any counted as ``lasting``."""
    timer_not_awaited: Timer | None = None
    """The longest timer, if no schedule lasted that long."""
    schedules_with_surges: int = 0
    """Those with hundreds or thousands of changes in a row.  They too go on beyond ``duration_s``."""
    most_in_surges: int = 0
    """The most operations in the surges of one schedule."""
    most_subjects: int | None = None
    """The most new subjects, such as keys, that one schedule changed and then read; None unless the nodes are
    the user's, and the job has ``elsewhere``."""
    faults_begin_s: float = 0.0
    """If the nodes are the user's: the fewest seconds of ``ready`` and ``prepare``, which meet no faults."""
    seeds_given_up: tuple[int, ...] = ()
    """Those whose surges took too much processor time.  They do not count as tried."""
    sizes_not_passed: tuple[int, ...] = ()
    """The values of parameters that may be sizes, and are larger."""
    never_ran: tuple[Unreached, ...] = ()
    """The parts of the user's nodes that no schedule reached, if none failed."""
    no_promise_tested: bool = False
    """Whether each rule was waived or had no evidence, in all schedules, or in all that had faults."""
    faults_not_wanted: tuple[str, ...] = ()
    """The kinds that ``--random`` has left out, apart from those in ``faults_left_out``."""
    last_failures: dict[str, str] = {}
    """For each kind of operation that never succeeded, how its last attempt failed."""
    periods_s: tuple[float, ...] | None = None
    """The long timers that were seen and the declared ``time_scales``, at which waits were aimed.  Empty
    if its nodes read clocks, but it shows none."""
    decides_once: bool = False
    """Whether the system seems to, so that many schedules were short contests for its decision."""
    schedules_with_close_looks: int | None = None
    """Those in which the invariants were also checked after each event; None if there are no invariants."""
    schedules_with_sieges: int = 0
    """Those in which one fault came again and again.  They too go on beyond ``duration_s``."""
    most_repetitions: int = 0
    """Of the fault in one of these."""
    sieges_undecided: int = 0
    """Those that exceeded a checker's budget.  They neither support an all-clear nor prevent it."""
    clients_have_disks: bool = False
    clients_read_clocks: bool = False
    own_clients: bool = False
    """Whether they are nodes that the user has written."""
    perhaps_stuck: PerhapsStuck | None = None
    ending_without_faults: dict[str, str] = {}
    """The kinds of operations that work only at first even without faults, and how they then fail."""
    escapes: tuple[Escape, ...] = ()
    """What the user's nodes use outside the simulation."""
    sharing_shows: bool = False
    """Whether they share memory, and a schedule's results change when each process has its own copy.  An
    all-clear is then inconclusive."""
    tested: tuple[str, ...] = ()
    """The job's promises for which some schedule produced evidence."""
    misnamed: tuple[Misnamed, ...] = ()
    repeats: bool | None = None
    """Whether the failing schedule failed again when it was repeated."""
    strategy: str | None = None
    """The strategy that found the violation."""
    required: tuple[str, ...] = ()
    """The promises that need evidence for an all-clear."""

    @property
    def schedules_as_wanted(self) -> int:
        """Those that support an all-clear: if faults were wanted, only those that had some."""
        faultless = self.schedules_without_faults if self.faults_injected else 0
        return self.seeds_tried - faultless - self.sieges_undecided

    @property
    def doubts(self) -> list[str]:
        """Why finding no violation is not an all-clear."""
        if not self.operations_by_kind:
            return ["nothing was tested"]
        idle = ", ".join(kind for kind, done in self.operations_by_kind.items() if not done.ok)
        untested = ", ".join(repr(promise) for promise in self.required if promise not in self.tested)
        under, wanted = " under faults" * bool(self.faults_injected), self.schedules_as_wanted
        reasons = {
            f"no promise was tested{under}": self.no_promise_tested and wanted and not self.waived,
            f"nothing tested {untested}": untested,
            "results depend on shared memory": self.sharing_shows,
            "no schedule with faults was decided": not wanted and self.sieges_undecided,
            "no fault was injected": not wanted and not self.sieges_undecided,
            "a checker gave up": self.undecided,
            f"{idle} never succeeded": idle,
            "only faults or races lead to this failure": self.perhaps_stuck and self.perhaps_stuck.caused,
        }
        return [reason for reason, applies in reasons.items() if applies]

    @property
    def exit_code(self) -> int:
        """1 if a promise was broken or a kind of operation always failed; otherwise 3 if there are doubts."""
        broken = self.violation is not None or bool(never(self.operations_by_kind))
        return exit_code(interrupted=self.interrupted, broken=broken, doubts=self.doubts)


class Example(Record):
    """A failing schedule in a file."""

    schedule: Schedule
    violation: Violation
    trace_hash: str
    architecture: str
    job: str
    found_with_seed: int
    polyarch: str = SCHEDULE.mark
    """The format of this file."""
    simulator: int = 1
    """The revision of the simulator that found it."""
    audit_hash: str = ""
    """Of the final state, which the trace does not contain.  Older files have none."""

    def is_run(self, result: Result) -> bool:
        """Whether a repetition had the same result: the same trace, final state and violation."""
        same = result.trace_hash == self.trace_hash and self.audit_hash in ("", hash_of(result.audit))
        before, *again = ((v.kind, comparable(v.detail), v.at) for v in (self.violation, *result.violations))
        return same and again[:1] == [before]


def hash_of(audit: Any) -> str:
    """Of an audit; empty if it cannot be encoded."""
    try:
        return hashlib.sha256(msgspec.msgpack.encode(audit, order="deterministic")).hexdigest()[:8]
    except TypeError, OverflowError, RecursionError, UnicodeError:
        return ""


class Replay(ResultRecord):
    """The result of replaying a saved schedule."""

    shown_by: ClassVar[str] = "checking.checks"

    file: str
    architecture: str
    job: str
    exact: bool
    """Whether it was identical to the saved run, event for event."""
    trace_hash: str
    saved_trace_hash: str
    violations: tuple[str, ...]
    kind: Literal["replay"] = "replay"
    parameters: dict[str, Any] = {}
    """Those that were given in place of the saved ones."""
    classes: tuple[ImportPath, ...] = ()
    """The architecture and the job, if the user has named files, which may be corrected copies."""

    @property
    def exit_code(self) -> int:
        """1: a promise was broken again; 0: none was, because the code has changed since."""
        return 1 if self.violations else 0
