"""Tests transparency: what clients notice when parts of a system are elsewhere, move, are replicated, or
fail.

The kinds are those of ISO/IEC 10746-1 (RM-ODP); van Steen and Tanenbaum, Distributed Systems, section 1.2.2.
Each kind is tested by an experiment:

* access: all parts are first on the clients' machine, then behind a network,
* location: all parts are in the clients' region; then in another region,
* migration: each part in turn is stopped under load, and immediately restarted elsewhere with its disk,
* replication: two more replicas are added,
* failure: each part in turn is killed under load, and restarted after a while.
"""

from __future__ import annotations

import contextlib
import dataclasses
from collections.abc import Callable, Iterable, Iterator
from typing import Literal, get_args

from polyarch.choosing.studies.plans import ComparisonRequest
from polyarch.choosing.studies.scale import size_parameter
from polyarch.core import Architecture
from polyarch.core.records import Record
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.probes.outage import broken, damage
from polyarch.experiment.probes.timing import Pace
from polyarch.experiment.results.base import ResultRecord
from polyarch.experiment.results.environment import Environment, environment
from polyarch.experiment.results.run import RunRecord
from polyarch.experiment.settings.resolve import Chosen
from polyarch.experiment.trial.aggregate import latency_of
from polyarch.experiment.trial.spec import Question, load_of
from polyarch.experiment.trial.trial import Trial, record_of
from polyarch.experiment.workers.pool import spread_out
from polyarch.runtimes import require_linux
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.sim.agenda import no_collector
from polyarch.runtimes.sim.network import LOOPBACK

Kind = Literal["access", "location", "migration", "replication", "failure"]
KINDS: tuple[Kind, ...] = get_args(Kind)
HOME, AWAY = "frankfurt", "sydney"
_MORE = 2
"""Number of added replicas."""
_MOST = {"sim": 5}
"""Number of processes of a role that are moved or killed, one after another; the one with the greatest effect
counts.  On live runtimes it is only one, and the leader."""
_SLOWER = 1.1
"""Factor by which operations must slow down to be noticed."""


class Noticed(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The effects of one change to an architecture that clients noticed."""

    architecture: str
    kind: Kind
    change: str
    """The change."""
    operations: int
    """Operations attempted after the change."""
    failed: int
    """Failed operations among them, including those with an unknown outcome."""
    slower: float | None = None
    """Mean latency after the change, relative to before; absent for momentary changes."""
    seconds: float | None = None
    """Seconds for which operations failed or were slow after a move or a crash; absent if that did not
    end."""
    violated: tuple[str, ...] = ()
    """Promises that were kept before the change and not after it."""
    lacking: str = ""
    """Why the system did not start for this test."""

    @property
    def hidden(self) -> bool:
        """Whether clients noticed nothing."""
        lasted = self.slower is None and self.seconds != 0
        return (
            not (self.failed or self.violated or self.lacking or lasted) and (self.slower or 0.0) <= _SLOWER
        )


class Transparency(ResultRecord, frozen=True, kw_only=True, omit_defaults=True):
    """The changes that several architectures hide from their clients."""

    job: str
    runtime: str
    seed: int
    architectures: tuple[str, ...]
    noticed: tuple[Noticed, ...]
    """By architecture and kind; absent if the architecture has no such parts, or the runtime does not support
    it."""
    environment: Environment
    interrupted: bool = False
    """Whether Ctrl-C ended it early."""

    @property
    def exit_code(self) -> int:
        """1 if a change violated a promise; 130 if it was interrupted."""
        return 130 if self.interrupted else int(any(one.violated for one in self.noticed))

    def of(self, architecture: str, kind: Kind) -> Noticed | None:
        """The effects of one kind of change."""
        found = (one for one in self.noticed if (one.architecture, one.kind) == (architecture, kind))
        return next(found, None)


def transparency(asked: ComparisonRequest, tell: Callable[[str, float, float | None], None]) -> Transparency:
    """Apply all kinds of changes to each architecture, and measure what clients notice."""
    jobs = [(contestant, kind) for contestant in asked.contestants for kind in KINDS]
    (first, *_), _ = asked.questions()
    require_linux(first.runtime)

    def measure(job: tuple[Chosen[Architecture], Kind]) -> Noticed | None:
        try:
            return _noticed(asked, *job)
        except SessionError as error:
            name, kind = job[0].name, job[1]
            return Noticed(
                architecture=name, kind=kind, change="", operations=0, failed=0, lacking=str(error)
            )

    def results() -> Iterator[tuple[int, Noticed | None]]:
        if first.runtime == "sim":
            yield from spread_out(measure, jobs)
        else:
            yield from ((at, measure(job)) for at, job in enumerate(jobs))

    found: dict[int, Noticed | None] = {}
    interrupted = False
    try:
        for at, one in results():
            found[at] = one
            tell("changing each architecture", len(found), len(jobs))
    except KeyboardInterrupt:
        if not any(found.values()):
            raise
        interrupted = True
    result = Transparency(
        job=asked.job.kind.name,
        runtime=first.runtime,
        seed=first.seed,
        architectures=tuple(contestant.name for contestant in asked.contestants),
        noticed=tuple(one for _, one in sorted(found.items()) if one is not None),
        environment=environment(),
        interrupted=interrupted,
    )
    if interrupted:
        raise Interrupted(result)
    return result


def _noticed(asked: ComparisonRequest, who: Chosen[Architecture], kind: Kind) -> Noticed | None:
    """Apply one kind of change; None if it is not applicable."""

    def question(place: str | None = None, latency: str | None = None) -> Question:
        conditions = dataclasses.replace(asked.conditions, place=place, latency=latency)
        one = dataclasses.replace(asked, contestants=[who], conditions=conditions)
        (made,), _ = one.questions()
        return made

    usual = question()
    if kind in ("migration", "failure"):
        return _moment(usual, kind)
    if kind == "access":
        if usual.runtime != "sim":
            return None  # there is only one machine
        change, before, after = "over a network", question("one", f"{LOOPBACK * 1e6:g}us"), usual
    elif kind == "location":
        roles = usual.architecture.system().roles
        near, far = (
            ",".join([f"client={HOME}", *(f"{role}={region}" for role in roles)]) for region in (HOME, AWAY)
        )
        change, before, after = f"{HOME} to {AWAY}", question(near), question(far)
    else:
        size = size_parameter(who.kind)
        if size is None or size in ("cores", "shards"):
            return None
        architecture = usual.architecture
        now = getattr(architecture, size)
        most = who.kind.parameters[size].most
        if most is not None and now + _MORE > most:
            return None
        larger = type(architecture)(**{**architecture.values, size: now + _MORE})
        change, before = f"{size} {now} to {now + _MORE}", usual
        after = dataclasses.replace(usual, architecture=larger)
    return _lasting(usual.called, kind, change, _run(before), _run(after))


def _run(question: Question) -> RunRecord:
    load = load_of(question)
    with _quiet(question), contextlib.closing(Trial(question)) as trial:
        return record_of(trial, load, [trial.load(load)], (None, None))


def _quiet(question: Question) -> contextlib.AbstractContextManager[None]:
    return no_collector() if question.runtime == "sim" else contextlib.nullcontext()


def _lasting(name: str, kind: Kind, change: str, before: RunRecord, after: RunRecord) -> Noticed:
    """The effects of a permanent change."""
    kept = {verdict.name for verdict in before.verdicts if not verdict.broken}
    usual, now = before.latency_ms, after.latency_ms
    return Noticed(
        architecture=name, kind=kind, change=change,
        operations=after.operations.attempted, failed=after.operations.lost,
        slower=round(now.mean / usual.mean, 3) if now and usual and usual.mean else None,
        violated=tuple(v.name for v in after.verdicts if v.broken and v.name in kept),
    )  # fmt: skip


def _moment(question: Question, kind: Kind) -> Noticed:
    """Move or kill one process after another under load; returns the greatest effect."""
    load = load_of(question)
    with _quiet(question), contextlib.closing(Trial(question)) as trial:
        leader = trial.perform(lambda x: x.control.leader())
        usual = {name: one.max * 1e-3 for name, one in latency_of([trial.load(load)])[1].items()}
        pace = Pace().for_slow(max(usual.values(), default=0.0))
        if kind == "migration":
            pace = dataclasses.replace(pace, down=0.0, long=0.0)
        else:
            pace = pace.for_takeover(question.architecture.takeover)
        cards = [
            broken(trial, role.name, name, pace, usual)
            for role in trial.system.roles.values()
            for names in [role.process_names()]
            for name in names
            if name == leader or name in names[: _MOST.get(question.runtime, 1)]
        ]
    worst = max(cards, key=damage)
    return Noticed(
        architecture=question.called, kind=kind, change=worst.process,
        operations=worst.attempted, failed=worst.lost + worst.unknown, seconds=worst.recovery_s,
    )  # fmt: skip


def hiding(found: Transparency, kind: Kind) -> Iterable[str]:
    """The architectures whose clients notice nothing of a kind of change."""
    return [a for a in found.architectures if (one := found.of(a, kind)) is not None and one.hidden]
