"""The results of checking, replaying and testing a program.

They contain what happened, because a run in real time cannot be performed again to show it.
"""

from __future__ import annotations

from typing import Any, Literal

from polyarch.checking.loop.records import CheckRecord, Replay
from polyarch.core import Done, Record, Verdict
from polyarch.experiment.results.base import ResultRecord
from polyarch.experiment.results.run import Operations, exit_code
from polyarch.runtimes.faults.spec import Fault


class Line(Record, array_like=True):
    """A message or a line of standard error.  Times are seconds since the start of the load."""

    time: float
    src: str
    dest: str
    """Empty for standard error."""
    type: str
    text: str
    arrival: float | None
    """None: it was lost."""


class Account(Record):
    """What happened in one run."""

    duration: float
    latency: str
    faults: tuple[Fault, ...]
    lines: tuple[Line, ...]
    conflict: tuple[Done, ...]
    """Operations that contradict each other."""
    violated: str
    detail: str
    end: float
    culprit: str = ""
    """The node that stopped, wrote something invalid, or sent too many messages."""
    last_words: tuple[str, ...] = ()
    """The end of its standard error, if ``lines`` may lack it or hide it among a storm of messages."""
    names: tuple[str, ...] = ()
    """Those of the nodes."""


class ProgramCheck(CheckRecord):
    """The result of ``polyarch check`` for a program."""

    command: str = ""
    faults: tuple[str, ...] = ()
    """The kinds of random faults."""
    real_time: str = ""
    """Why it did not run in virtual time; empty if it did."""
    notes: tuple[str, ...] = ()
    """What the program did that the tracer does not control."""
    account: Account | None = None
    warnings: tuple[str, ...] = ()
    """What Maelstrom would reject, and messages that circle."""
    limit: str = ""
    """How a node reached a limit of the tracer, which ended the search."""
    timer_s: float | None = None
    """The longest timer that was seen, to which faults were scaled."""
    next_command: str = ""
    """After a limit: the same search in real time."""

    @property
    def doubts(self) -> list[str]:
        """Why finding no violation is not an all-clear."""
        return ["a node reached a limit of the tracer"] if self.limit else super().doubts


class ProgramReplay(Replay):
    """The result of replaying a program's schedule."""

    same_program: bool = True
    """Whether the program has the hash that was saved."""
    real_time: str = ""
    notes: tuple[str, ...] = ()
    account: Account | None = None
    untested: tuple[str, ...] = ()
    """The saved promise, if the run gave no evidence for it."""
    warnings: tuple[str, ...] = ()
    limit: str = ""

    @property
    def exit_code(self) -> int:
        """1: a promise was broken; 0: none was; 3: the saved promise could not be tested or decided."""
        return 1 if self.violations else 3 if self.untested else 0


class MaelstromTest(ResultRecord):
    """The result of ``polyarch maelstrom test``."""

    command: str
    workload: str
    nodes: int
    seed: int
    duration_s: float
    partitions: int
    verdicts: tuple[Verdict, ...]
    operations_by_kind: dict[str, Operations]
    messages: dict[str, int]
    """Of ``clients``, and among ``servers``."""
    metrics: dict[str, Any]
    trace_hash: str
    file: str | None
    """The saved schedule, if a promise was broken."""
    real_time: str
    notes: tuple[str, ...]
    wall_s: float
    kind: Literal["maelstrom"] = "maelstrom"
    warnings: tuple[str, ...] = ()
    limit: str = ""
    """How a node reached a limit of the tracer."""
    tests: int = 1
    """How many were performed, with consecutive seeds.  The other fields describe the last."""
    next_command: str = ""
    """The search with the same options; after a limit, the same test in real time."""

    @property
    def exit_code(self) -> int:
        """0: all promises hold; 1: one is broken; 3: one could not be tested or decided."""
        untested = any(verdict.holds is None for verdict in self.verdicts)
        return exit_code(self.verdicts, self.operations_by_kind) or (3 if untested else 0)
