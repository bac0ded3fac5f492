"""Diagnoses a user's own system: its weak points, the cost of a request, and where time is spent.

First the system gets one request at a time, which shows the cost of each.  Then it gets a steady load, which
shows its normal behaviour; and then the same load while one part after another is killed, paused, slowed
down, disconnected and muted.  After each fault the diagnosis waits until everything works as before, so that
no failure is attributed to the next part.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from typing import Any, TypeVar

import msgspec

from polyarch.components.ledger import Exchange
from polyarch.core.control import Experimenter
from polyarch.core.errors import Failure
from polyarch.core.job import Done
from polyarch.core.records import Record
from polyarch.diagnosis.calibrate import warm_up
from polyarch.diagnosis.consequences import Answers, Work
from polyarch.diagnosis.costs import RequestCost, cost_of, service_of
from polyarch.diagnosis.subject import Subject
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.load.generator import Load, LoadResult
from polyarch.experiment.results.base import ResultRecord
from polyarch.experiment.results.run import BlastRadius, Consequences, RunRecord
from polyarch.experiment.studies.outage import WAYS, broken
from polyarch.experiment.studies.timing import Pace
from polyarch.experiment.trial.aggregate import latency_of, never_done
from polyarch.experiment.trial.judge import patiently
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial, record_of
from polyarch.own_systems.sandbox.messages import Ended
from polyarch.own_systems.workload.job import CONFIRMED, ONCE, refusal
from polyarch.runtimes.base import SessionError

_ONE_BY_ONE, _FIRST_FIGURES = 1.5, 3.0
"""Seconds in which requests are sent one at a time, for each kind of request and for all together."""
_CALM = 3.0
"""Seconds at a steady rate with all parts in order."""
_SHARE = 0.3
"""Maximum load while parts are broken, relative to the rate of sequential requests."""
_LONG = 3.0
"""Seconds after a repair from which on its effects are unexpected."""
_REMEMBERED = 12.0
"""Seconds after which programs have forgotten an earlier failure of another one."""
_AGAIN = 1.0
"""Seconds of requests that show whether answers remain different."""
_ENOUGH = 3
"""Number of requests of each kind that should start while a part is broken."""
_LONGEST = 5.0
"""Maximum seconds for which a part is broken, however slow the system is."""
T = TypeVar("T")
_PACE = Pace(down=1.0, after=0.5, patience=40.0, long=1.0)


class Costs(ResultRecord, frozen=True, kw_only=True):
    """The costs of a system's requests: the first results of a diagnosis."""

    system: str
    requests: tuple[RequestCost, ...]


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


class Diagnosis(ResultRecord, frozen=True, kw_only=True, omit_defaults=True):
    """A user's own system: its requests, its parts, and the effect of each failure on its users."""

    system: str
    """Its file."""
    front: str
    """The service that users call."""
    sentences: tuple[str, ...] = ()
    """The answer in words, beginning with the conclusion."""
    requests: tuple[RequestCost, ...]
    parts: tuple[Part, ...]
    run: RunRecord
    """The steady load before any fault."""
    down_s: float = _PACE.down
    """Seconds for which each part was broken."""
    failures: tuple[BlastRadius, ...] = ()
    remarks: tuple[str, ...] = ()
    """Requests that always fail, and failures that are severe only shortly after others."""
    notes: tuple[str, ...] = ()
    """Differences from the user's file, and what could not be observed."""
    runtime: str = ""
    """``local``, ``docker`` or ``cluster``."""
    logs: str = ""
    """The folder with the services' logs."""
    interrupted: bool = False

    @property
    def exit_code(self) -> int:
        """The exit code of the steady load: effects of faults are the purpose of the diagnosis."""
        return 130 if self.interrupted else self.run.exit_code

    @property
    def lost(self) -> int:
        """Requests of the steady load that failed, or whose outcome is unknown."""
        return self.run.operations.lost

    def _rows(self) -> Iterable[Any]:
        return self.failures


def diagnose(
    question: Question, *, quick: bool = False, early: Callable[[Costs], None] | None = None
) -> Diagnosis:
    """Determine what happens to a user's own system when each of its parts fails.  ``quick``: parts are only
    killed.  ``early`` is called with the first results.  ``Interrupted``: Ctrl-C ended it early."""
    trial = Trial(question)
    try:
        return _Examination(trial, quick).run(early)
    finally:
        trial.close()


class _Examination:
    """The steps of a diagnosis, and their results."""

    def __init__(self, trial: Trial, quick: bool) -> None:
        self.trial = trial
        self.subject = subject = Subject(trial)
        self.sandbox = subject.sandbox
        self.ways = ("crash",) if quick else tuple(WAYS)
        description = subject.system.description
        self.services = {service.name: service for service in description.services}
        self.roles = _twins_last(
            [role for role in trial.system.roles.values() if not self.is_task(role.name)],
            lambda role: self.services[role.name].command,
        )
        self.failures: list[BlastRadius] = []
        self.remarks: list[str] = []
        self.answers, self.work = Answers(), Work()
        self.names_all = True
        """Whether the audit is reliable, as far as known."""
        self.history: list[Done] = []
        self.pace = _PACE
        self.ended: list[Ended] = []
        self.broken_at: dict[tuple[str, ...], float] = {}
        """For each command, the monotonic time at which a service with it was last broken."""
        self.never: dict[str, str] = {}
        """The kinds of request that always fail, and how."""

    def is_task(self, service: str) -> bool:
        """Whether a service does its work and ends, so that there is nothing to break."""
        return self.services[service].completes or self.subject.programs[f"{service}-0"].started.completed

    def run(self, early: Callable[[Costs], None] | None) -> Diagnosis:
        trial = self.trial
        costs = self.costs()
        if early is not None and costs:
            early(Costs(system=trial.question.called, requests=tuple(costs)))
        single = max((cost.latency_ms for cost in costs), default=1.0) / 1e3
        rate = trial.question.rate or min(trial.question.job.rate, max(1.0, _SHARE / single))
        load = Load(duration=_CALM, rate=rate, name="calm")
        results = [trial.load(load, phase="all parts in order")]
        self.check_machines()
        footprint = trial.footprint()
        usual = {name: latency.max * 1e-3 for name, latency in latency_of(results)[1].items()}
        trial.question.rate = rate
        few = _ENOUGH * len(usual) / rate
        down = min(_LONGEST, max(self.pace.down, few, 2 * max(usual.values(), default=0.0)))
        self.pace = dataclasses.replace(self.pace, down=round(down, 1), long=round(down, 1))
        self.answers.learn(self.since_then())
        if missing := self.judge_work().get("lost"):
            self.names_all = False
            self.remarks.append(
                "even with all parts in order, the audit does not list all completed work "
                f"({missing} missing), so lost work cannot be determined"
            )
        self.never = never_done(self.history)
        self.remarks += [f"{kind} always fails: {how}" for kind, how in self.never.items()]
        if trial.question.runtime == "cluster":
            self.remarks.append(
                "each new connection between machines needs a TLS handshake, which counts as time in the "
                "service that is called"
            )
        interrupted = False
        try:
            for role in (
                self.roles if usual else ()
            ):  # if nothing works normally, faults have no visible effect
                wired = self.subject.programs[f"{role.name}-0"].started.wired
                for way in (way for way in self.ways if wired or way in ("crash", "pause")):
                    self.failures.append(self.broken(role.name, way, usual))
        except KeyboardInterrupt:
            trial.stop()
            interrupted = True
        record = msgspec.structs.replace(
            self.record(costs, load, results, footprint), interrupted=interrupted
        )
        if interrupted:
            raise Interrupted(record)
        return record

    # -- what a request costs ---------------------------------------------------------------------------

    def costs(self) -> list[RequestCost]:
        """Send one request at a time, and observe the traffic between services."""
        trial = self.trial
        kinds = len(self.subject.job.kinds)
        whole = min(_FIRST_FIGURES, _ONE_BY_ONE * kinds)
        warm_up(trial, 0.2 * whole)
        self.exchanges()
        before = self.subject.wait(self.sandbox.used)
        load = Load(duration=whole, clients=1, account=0)
        result = trial.load(load, phase="one request at a time")
        after = self.subject.wait(self.sandbox.used)
        exchanges = self.exchanges()
        done = [d for d in trial.history(result.first) if d.outcome == "ok"]
        spent: dict[str, float] = defaultdict(float)
        for name, usage in after.items():
            if name in before:
                spent[service_of(name)] += 1e3 * (usage.cpu_s - before[name].cpu_s) / max(1, result.attempted)
        epoch = self.subject.epoch
        samples: dict[str, list[tuple[float, list[Exchange]]]] = defaultdict(list)
        place = 0
        exchanges.sort(key=lambda e: e.start)
        for d in sorted(done, key=lambda d: d.start):
            while place < len(exchanges) and exchanges[place].start < d.start + epoch:
                place += 1
            since = place
            while place < len(exchanges) and exchanges[place].start <= d.end + epoch:
                place += 1
            if those := exchanges[since:place]:
                samples[d.name].append((d.end - d.start, those))
        alone = len(samples) == 1
        return [
            msgspec.structs.replace(
                cost_of(kind, those, spent if alone else {}),
                refused=refusal([d for d in done if d.name == kind]),
            )
            for kind, those in sorted(samples.items())
        ]

    def exchanges(self) -> list[Exchange]:
        """The traffic between services since the last call."""
        return self.subject.wait(self.sandbox.exchanges)

    # -- what failures do -------------------------------------------------------------------------------

    def broken(self, role: str, way: str, usual: dict[str, float]) -> BlastRadius:
        """Break one process of a service, and restart other services that ended because of that."""
        process = f"{role}-0"
        since = time.monotonic() - self.broken_at.get(self.services[role].command, -_REMEMBERED)
        if way == self.ways[0] and since < _REMEMBERED:  # one of two equivalent services must be working
            rest = Load(duration=_REMEMBERED - since, rate=self.trial.question.rate, account=0, name=process)
            self.trial.load(rest, phase="waiting until no failure is remembered")
        card = broken(self.trial, role, process, self.pace, usual, way, self.never, self.hopeless)
        if self.failures and card.role != self.failures[-1].role and self.lasts(card):
            # Other programs may remember the previous failure: nginx avoids a server for 10 s.
            calm = Load(
                duration=_REMEMBERED, rate=self.trial.question.rate, account=0, name=f"after {process}"
            )
            self.trial.load(calm, phase="waiting until no failure is remembered")
            again = broken(self.trial, role, process, self.pace, usual, way, self.never, self.hopeless)
            if not self.lasts(again):
                before = self.failures[-1].role
                self.remarks.append(
                    f"If {role} fails within seconds after {before}, users notice it for "
                    f"{card.recovery_s or card.window_s:.2g} s"
                )
                card = again
        self.broken_at[self.services[role].command] = time.monotonic()
        return msgspec.structs.replace(card, consequences=self.consequences())

    async def hopeless(self) -> bool:
        """Whether a service has ended that nothing restarts."""
        if self.trial.session.losses:
            return True
        self.ended += await asyncio.ensure_future(self.sandbox.ended())
        return any(not self.services[service_of(ended.process)].restarts for ended in self.ended)

    def check_machines(self) -> None:
        """``SessionError`` if a machine was lost: its effects would be attributed to the broken part."""
        if self.trial.session.losses:
            raise SessionError(
                "a machine of the cluster was lost, which invalidates the diagnosis: run it again"
            )

    def revive(self) -> dict[str, str]:
        """Restart services that ended although another one was broken; returns the causes by service."""
        self.check_machines()
        self.subject.wait(self.hopeless)
        ended, self.ended = {one.process: one.cause for one in self.ended}, []
        for process in ended:
            self.subject.wait(self.subject.programs[process].revive)
        return {service_of(process): cause for process, cause in sorted(ended.items())}

    def lasts(self, card: BlastRadius) -> bool:
        """Whether users are affected long after the process is back."""
        back = self.pace.down + (card.restart_s or 0.0)
        return card.recovery_s is None or card.recovery_s > back + _LONG

    def consequences(self) -> Consequences | None:
        """Other effects of the latest failure, besides failed requests."""
        ended = self.revive()
        changed, lasting = self.answers.changed(self.since_then()), []
        if changed:
            again = Load(duration=_AGAIN, clients=1, account=0)
            self.trial.load(again, phase="comparing answers with those before")
            lasting = self.answers.lasting(self.since_then())
        work = self.judge_work()
        if not ended and not changed and not work:
            return None
        down = tuple(name for name in ended if not self.services[name].restarts)
        return Consequences(ended=ended, stay_down=down, changed=changed, lasting=tuple(lasting), **work)

    def since_then(self) -> list[Done]:
        """The operations since the last call."""
        new = self.trial.history(len(self.history))
        self.history += new
        return new

    def judge_work(self) -> dict[str, int]:
        """The changes in the system's state, if it can be queried."""

        async def ask(x: Experimenter) -> Any:
            with contextlib.suppress(Failure):
                return await patiently(x, lambda: self.trial.question.job.audit(x.client))

        audit = self.trial.perform(ask)
        return {} if audit is None or not self.names_all else self.work.judge(self.history, audit)

    # -- the record -------------------------------------------------------------------------------------

    def record(
        self,
        costs: Sequence[RequestCost],
        load: Load,
        results: Sequence[LoadResult],
        footprint: tuple[int | None, float | None],
    ) -> Diagnosis:
        """The results so far."""
        q, architecture = self.trial.question, self.subject.system
        description = architecture.description
        memory = self.memory()
        parts = []
        for role in self.roles:
            running = [self.subject.programs[name] for name in role.process_names()]
            parts.append(
                Part(
                    name=role.name,
                    what=self.services[role.name].what,
                    processes=role.count,
                    ports=running[0].started.ports,
                    datagrams=running[0].started.datagrams,
                    start_s=round(max(one.started.seconds for one in running), 2),
                    memory_mb=memory.get(role.name),
                )
            )
        run = record_of(self.trial, load, results, footprint)
        if not self.names_all:
            verdicts = (v for v in run.verdicts if v.name not in (CONFIRMED, ONCE))
            run = msgspec.structs.replace(run, verdicts=tuple(verdicts))
        notes = [f"line {note.line}: {note.text}" if note.line else note.text for note in description.notes]
        return Diagnosis(
            system=q.called,
            front=architecture.front_service,
            requests=tuple(costs),
            parts=tuple(parts),
            run=run,
            down_s=self.pace.down,
            failures=tuple(self.failures),
            remarks=tuple(self.remarks),
            notes=(*notes, *self.sandbox.limits),
            runtime=q.runtime,
            logs=self.sandbox.description.logs,
        )

    def memory(self) -> dict[str, float]:
        """The memory of each service in MB."""
        used: dict[str, float] = defaultdict(float)
        for name, usage in self.subject.wait(self.sandbox.used).items():
            used[service_of(name)] += usage.memory_mb
        return {name: round(mb, 1) for name, mb in used.items()}


def _twins_last(roles: list[T], command: Callable[[T], Any]) -> list[T]:
    """Move roles with the same command as an earlier one to the end, so that the earlier failure is
    forgotten."""
    first = {command(role): role for role in reversed(roles)}
    return sorted(roles, key=lambda role: role is not first[command(role)])
