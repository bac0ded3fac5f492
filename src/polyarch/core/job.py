"""A job: what a distributed system is used for, defined once for all architectures.

A job is a port (its operations), a workload (a seeded stream of visits) and a correctness model (checks of
the history of operations and of the final state).

    class Counting(Job):
        "Count things."
        port = Counter                              # a class with @rpc operations

        def visits(self, random):                   # endless: each visit is a sequence of operations
            while True:
                yield (Operation("increment", (random.choice("abc"),)),)

        @rule("no number is given out twice")
        def distinct(self, history, expect):
            expect.unique((one.args.key, one.value) for one in history.of(Counter.increment).ok)
"""

from __future__ import annotations

import abc
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, ClassVar, Literal

import msgspec

from polyarch.core.convergence import converged
from polyarch.core.errors import MalformedRule
from polyarch.core.expectations import Expect, raised_in, verdict_of
from polyarch.core.history import history_of
from polyarch.core.outcomes import Done, Spellings
from polyarch.core.parameters import Parameterised
from polyarch.core.picture import Snapshot
from polyarch.core.randomness import Random
from polyarch.core.records import Record
from polyarch.core.rules import ProgressRule, RuleMethod, rules_of
from polyarch.core.system import Verdict


class Operation(Record):
    """One operation of a client: a method of the job's port, and its arguments."""

    name: str
    arguments: tuple[Any, ...] = ()
    kind: str = ""
    """Its name in histories and figures, if it differs from the method's: several operations may use one
    method."""


ALL_BACK = "every member is back when all is healed"
"""A verdict that does not apply once an operator has acted (``Architecture.operate``), who may remove one."""

Visit = tuple[Operation, ...]
"""Operations of one client, one after another; if one fails, the rest are skipped."""


class Measure(Record, omit_defaults=True):
    """A metric of a job: a row of every comparison.  The architectures measure it
    (``Architecture.observe``), or the job computes it from the history (``Job.figures``)."""

    name: str
    """Its name among the metrics."""
    words: str
    """Its meaning, with ``{}`` for the figure: ``a node knows {} others``."""
    unit: str = ""
    better: Literal["high", "low"] | None = None
    factor: float = 1.0
    """Factor from the metric to this unit: 100 for a fraction shown in ``%``."""


def verdicts_in(returned: Any, method: str) -> list[Verdict]:
    """What a user's method has returned; ``ValueError`` unless that is verdicts."""
    found = [*returned] if isinstance(returned, Iterable) else None
    if found is None or not all(isinstance(one, Verdict) for one in found):
        what = "a single one" if isinstance(returned, Verdict) else f"{returned!r:.60}"
        raise MalformedRule(f"{method} must return a list of Verdict(name, holds, evidence), not {what}")
    return found


class Job(Parameterised, abc.ABC):
    """The base class of jobs, one file each.  The first line of the docstring is the summary."""

    name: ClassVar[str] = ""
    """The name on the command line; by default the file's name."""
    port: ClassVar[type]
    """The class whose ``@rpc`` methods are the operations."""
    expected_refusals: ClassVar[frozenset[str]] = frozenset()
    """Codes of refusals that are correct results, such as ``out-of-stock``, not failures of the system: they
    do not count as failed operations."""
    must_succeed: ClassVar[frozenset[str]] = frozenset()
    """Names of operations that no state justifies refusing for ever.  If another one is, ``polyarch check``
    only points that out."""
    may_block: ClassVar[frozenset[str]] = frozenset()
    """Names of operations that may rightly hang or be refused for ever while other clients work."""
    eventual: ClassVar[frozenset[str]] = frozenset()
    """Names of verdicts of ``check`` that need only hold in the end: that of ``finally_ask`` replaces it."""
    lagging: ClassVar[frozenset[str]] = frozenset()
    """Names of verdicts that a stale answer to the audit violates falsely.  A run repeats its audit later
    before it reports one of them."""
    runtime: ClassVar[str] = "sim"
    """The default runtime, unless ``--on`` is given."""
    figures_include_kills: ClassVar[bool] = True
    """Whether a comparison takes ``figures`` after it has killed each part, or before (without an audit)."""
    trace_rate: ClassVar[float | None] = None
    """The highest mean rate of visits at which a trace is replayed, unless its speed or duration is given."""
    kind_of: ClassVar[str] = ""
    """A more general job, whose name means this one for architectures that do not offer that job itself."""
    latency: ClassVar[str | None] = None
    """The default latency of links on ``sim``, written as for ``--latency``."""
    rate: float = 100.0
    """Default load in operations per second, if neither a rate nor a number of clients is given."""
    arrivals: ClassVar[Literal["poisson", "steady"]] = "poisson"
    """When visits begin in an open loop: at random times, or at equal intervals."""
    mean_visit: float = 1.0
    """Mean number of operations in a visit: a rate of R operations/s is R / mean_visit visits/s."""

    patience: ClassVar[float] = 15.0
    """Seconds after which an operation is given up (outcome unknown), whatever its method's timeout."""
    kills: ClassVar[bool] = True
    """Whether comparisons kill processes under load.  False if an operation takes longer than a restart."""
    saturates: ClassVar[bool] = True
    """Whether closed-loop clients can find the maximum throughput.  False if an operation is answered before
    the work is done: then comparisons do not measure it."""
    independent_visits: ClassVar[bool] = False
    """Whether no visit needs an earlier one.  Then a live comparison skips visits for the slower systems, so
    that all begin each round of saturation with the same ones."""
    counts: ClassVar[bool] = True
    """Whether the messages caused by its operations can be counted, which only nodes report."""
    one_client: ClassVar[bool] = False
    """Whether its operations depend on state that the client holds, such as cookies: then no other client can
    continue a visit."""
    of_a_group: ClassVar[bool] = False
    """Whether the nodes are those for whom the job is done, such as the members of a group: then their number
    (``nodes``) is part of the problem, and ``choose`` does not search it."""
    measures: ClassVar[tuple[Measure, ...]] = ()
    """Further metrics to compare architectures by, besides throughput, latency and cost."""

    small: ClassVar[dict[str, Any]] = {}
    """Parameters that make few operations conflict often; ``polyarch check`` uses them."""

    declared_rules: ClassVar[tuple[RuleMethod | ProgressRule, ...]] = ()
    """The rules that ``@rule`` and ``progress`` have registered."""

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        cls.declared_rules = tuple(rules_of(cls))

    def rule_names(self) -> tuple[str, ...]:
        """The names of the rules for which a check must find evidence."""
        return tuple(one.name for one in self.declared_rules if isinstance(one, RuleMethod) or one.within)

    async def prepare(self, client: Any) -> None:
        """Fill the system before the load, through the port and the client's other methods."""

    @abc.abstractmethod
    def visits(self, random: Random) -> Iterator[Visit]:
        """The endless, seeded stream of the clients' visits."""

    def chained(self, visit: Visit, history: Sequence[Done], running: Sequence[Operation]) -> Visit:
        """For a job in which a change can hide the loss of an earlier one: the visit in a form that cannot,
        given the operations that have ended and those that are running.  ``polyarch check`` uses it in most
        schedules.  It must depend on nothing else."""
        return visit

    def elsewhere(self, visit: Visit, number: int) -> Visit:
        """For a job about any number of things, such as keys: the same visit about another one, which
        ``visits`` does not use.  Each ``number`` from 0 gives a different one.  ``polyarch check`` fills a
        system with them, and then reads each.  Empty if there is none."""
        return ()

    def replay_seconds(self, trace: str | Path | None) -> float:
        """The time that a trace takes at ``trace_rate``; 0 without either."""
        return sum(1 for _ in self.trace(Path(trace))) / self.trace_rate if trace and self.trace_rate else 0.0

    def trace(self, path: Path) -> Iterator[tuple[float, Visit]]:
        """The visits of a recorded trace in order, each with its time in seconds since the start.
        ``ValueError`` with the line number if the file cannot be read."""
        raise ValueError(f"the job {self.name} cannot replay traces")

    async def audit(self, client: Any) -> Any:
        """Read the final state, when all faults are healed and the load is over; the result is given to
        ``check``."""
        return None

    def may_be_torn(self, audit: Any) -> bool:
        """Whether an audit of several reads contradicts itself.  A late operation may have taken effect
        between them, so ``polyarch check`` then audits again, up to three times or until nothing changes."""
        return False

    async def finally_ask(self, client: Any, history: Sequence[Done]) -> list[Verdict]:
        """In ``polyarch check``, after the audit: ask the healed system what the history calls for, such as
        each thing that was written, and judge its answers.  While this fails or breaks a promise, it is
        repeated for the architecture's ``recovers_within``.  So it suits what must hold only in the end."""
        return []

    async def queued(self, client: Any, history: Sequence[Done]) -> Sequence[tuple[float, float]]:
        """For a job whose operations are answered before all their work is done: when each item of that work
        was accepted, and when it was finished (``Node.now``; ``math.inf`` if it still waits).  It is called
        after a load, with the port as ``client``, and shows whether the system falls ever further behind."""
        return ()

    async def converged(
        self, read: Callable[..., Any], *arguments: Any, stable_for: float = 1.0, within: float = 30.0
    ) -> Any:
        """In a rule or in ``audit``: wait until all replicas return the same value, and return it.

        ``read`` is an ``@rpc`` method, such as ``Replica.read``; it is called with ``arguments`` on every
        node of that class.  The value must stay the same for ``stable_for`` seconds.  This adds the verdict
        ``replicas converge``.  If they still differ after ``within`` seconds, the verdict is violated, and
        the first replica's value is returned."""
        return await converged(read, arguments, stable_for, within)

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        """What must hold in every run, whatever failed, as a list of verdicts.  Prefer ``@rule``."""
        return []

    def judge(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        """The verdicts of ``check``, and of the rules about the history alone.  If no operation succeeded, no
        promise counts as kept."""
        spellings = Spellings(self.check, history)
        for spelled in spellings:
            spellings.results.append(_checked(self, spelled, audit))
        verdicts = [*spellings.verdicts(), *judge_history(self, history)]
        if any(done.outcome == "ok" for done in history):
            return verdicts
        return [msgspec.structs.replace(v, holds=None) if v.holds else v for v in verdicts]

    def figures(self, history: Sequence[Done], audit: Any) -> dict[str, Any]:
        """Further metrics from the history and the final state, by name."""
        return {}

    @staticmethod
    def headline(pictures: Mapping[str, Snapshot]) -> str:
        """How far the job has come, from the pictures of the living nodes by address: the headline of a
        watched run.  Empty if the operations that have succeeded tell that."""
        return ""

    @staticmethod
    def unfinished_work(pictures: Mapping[str, Snapshot]) -> str:
        """What the dead nodes have left undone, from their last pictures: a sentence that follows the
        headline."""
        return ""

    def conflict(self, history: Sequence[Done], audit: Any) -> Sequence[Done]:
        """If ``check`` found an error in the history: a minimal set of operations that contradict each other,
        for the explanation."""
        return ()


def _checked(job: Job, history: Sequence[Done], audit: Any) -> list[Verdict]:
    """The verdicts of ``check``, including those that it yields before an exception."""
    verdicts: list[Verdict] = []
    try:
        returned: Any = job.check(history, audit)
        for part in ([one] for one in returned) if isinstance(returned, Iterator) else [returned]:
            verdicts += verdicts_in(part, f"{type(job).__name__}.check")
    except Exception as error:
        verdicts.append(raised_in(job, "check", error))
    return verdicts


def judge_history(job: Job, history: Sequence[Done]) -> Iterator[Verdict]:
    """The verdicts of the rules about the history alone."""
    for rule in job.declared_rules:
        if isinstance(rule, RuleMethod) and not rule.asks:
            expect = Expect()
            try:
                yield verdict_of(rule.name, expect, rule.call(job, history_of(job.port, history), expect))
            except Exception as error:
                yield verdict_of(rule.name, expect, error=error)
