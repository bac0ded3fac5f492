"""Tries rounds on a store until one breaks a promise, and repeats saved ones.

The first round cuts the leader off, and measures how long it takes until writes succeed again.  If the leader
is unknown, every machine gets such a round, because a follower's failure can stall writes too.  The next
rounds crash all machines and cut their power; a store that does not promise to survive a power cut gets it
last.  Random faults last from half to twice as long as the measured failover.

A failing round runs again without faults, and then with fewer of them.  If none can be dropped, it is
repeated at most twice.  A violation counts even if it does not happen again.
"""

from __future__ import annotations

import contextlib
import os
import secrets
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple, cast

import msgspec

from polyarch.checking.loop.driver import Budget, Loop
from polyarch.checking.loop.target import Batch, Searched, Target
from polyarch.checking.shrinking.reducer import FewerFaults
from polyarch.checking.stores.cluster import Cluster, running
from polyarch.checking.stores.doubts import Readers, confirmed_by_nobody
from polyarch.checking.stores.histories import Histories
from polyarch.checking.stores.judging import Finding, judge, without_early_reads
from polyarch.checking.stores.nemesis import draw
from polyarch.checking.stores.power import PowerCuts
from polyarch.checking.stores.records import Fault, Kind, Round, Saved, StoreCheck, StoreReplay, Violation
from polyarch.checking.stores.rounds import SURELY_A_FAILOVER, Performance
from polyarch.checking.stores.subject import Subject
from polyarch.checking.stores.workload import FEWEST_TRANSACTIONS
from polyarch.core import Verdict
from polyarch.experiment.results import outputs
from polyarch.experiment.results.files import write_file
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.faults.kinds import FAULTS
from polyarch.runtimes.local.runner import Runner

_OUTAGE = 0.5
"""Seconds without a write that count as a failover, if the leader is unknown."""
_SCALE = 1.0
"""The least scale of faults, in seconds."""
_QUIET = 3.0
"""Seconds of a round without faults."""
_SECONDS = 60.0
"""The default time limit."""
_REPEATS = 3
_EVIDENCE = {"no-lost-writes": "confirmed writes", "linearizable": "reads"}
_NO_POWER = "Durability in a power cut was not tested: a crash is SIGKILL, which keeps the page cache."
_CLOCKS = "Clocks were not disturbed."


class _Plan(NamedTuple):
    seed: int
    faults: Sequence[Fault]
    measure: bool = False
    seconds: float = 0.0


class Search(Target[_Plan, dict[str, Violation], Violation, StoreCheck | StoreReplay]):
    """The target of the loop: the rounds on one cluster, and what they have shown."""

    repeatable = False
    cluster: Cluster

    def __init__(
        self,
        subject: Subject,
        folder: Path,
        progress: Callable[[str, float, float | None], None] | None,
        say: Callable[[str], None] | None = None,
    ) -> None:
        """``say`` gets a line about a violation before it is shrunk."""
        self.subject, self.progress = subject, progress or (lambda phase, done, total: None)
        self.say = say
        self.stem = folder / f"{Path(subject.description.file).stem}-{secrets.token_hex(3)}"
        self.histories = Histories(self.stem)
        self.began = time.monotonic()
        self.findings: dict[str, list[Finding]] = {}
        self.faults: Counter[str] = Counter()
        self.rounds = self.operations = self.noticed = self.broke = 0
        self.failover: float | None = None
        self.measured = False
        """Whether a fault has struck the leader."""
        self.leader_known = False
        self.irreplaceable: list[str] = []
        """The services whose failure stopped the writes at the others for as long as a round waited."""
        self.probes: list[Fault] = []
        """The faults that are still needed to measure a failover."""
        self.failed_over = False
        """Whether the leader has changed."""
        self.violation: Violation | None = None
        self.unwell = ""
        self.suspicion = ""
        """Why the adapter's confirmations cannot be believed."""
        self.power = PowerCuts()
        self.replayed: tuple[Path, Saved, int] | None = None

    def check(
        self,
        seeds: range,
        seconds: float | None,
        kinds: Sequence[Kind],
        command: Callable[[str], str],
        given: Sequence[Fault] = (),
        named: Sequence[str] = (),
    ) -> StoreCheck:
        """Try a round for each seed, but begin none after ``seconds``; shrink and save a failing one.  The
        default limit applies only to random rounds.  ``command`` gives the command that replays a file.
        ``named``: the kinds that the user has asked for by name."""
        self.power.asked = "power" in (*named, *(fault.kind for fault in given))
        self._possible(kinds)
        self.seeds, self.limit, self.kinds, self.command, self.given = seeds, seconds, kinds, command, given
        return cast("StoreCheck", self._run(Budget(seconds=seconds or _SECONDS), self.stem.parent))

    def replay(self, file: Path, saved: Saved, runs: int) -> StoreReplay:
        """Perform a saved round several times."""
        self.replayed, self.power.asked = (file, saved, runs), True
        return cast("StoreReplay", self._run(Budget(), None))

    def _run(self, budget: Budget, folder: Path | None) -> StoreCheck | StoreReplay:
        self.progress("starting the store", 0, None)
        store, record = running(self.subject), None
        try:
            with Runner() as self.runner, contextlib.ExitStack() as stack:
                self.cluster = self.runner.run(store.__aenter__())
                stack.push(lambda *raised: self.runner.run(store.__aexit__(*raised)))
                self.subject = self.cluster.subject  # some of its services may have turned out to be tasks
                self.power.settings, self.opened = self.cluster.settings, time.monotonic()
                holding = [name for name in self.subject.members if name in self.subject.holders]
                self.readers = Readers(holding, self.cluster.unread)
                record = Loop(self, budget, self.progress).run(folder)
        except ComponentError as error:
            raise ValueError(str(error)) from None
        except KeyboardInterrupt:
            if record is None:  # otherwise it came while the store was stopping
                raise
        return record

    # -- rounds -------------------------------------------------------------------------------------------

    def batches(self) -> Iterator[Batch[_Plan]]:
        if self.replayed is not None:
            _, saved, runs = self.replayed
            yield Batch("running it again", [_Plan(saved.seed, saved.faults, False, saved.seconds)] * runs)
            return
        machines, kinds = list(self.subject.machines), self._possible(self.kinds)
        # Few random rounds might lack the faults from which a store has the most to lose.
        blackouts = [
            Fault(k, tuple(machines), len(machines), seconds=0.5) for k in ("crash", "power") if k in kinds
        ]
        if not self.power.binding:  # its round comes last, because the store may never start again
            kinds = [kind for kind in kinds if kind != "power"]
        self.probes = self._probes(kinds)
        for seed in self.seeds:
            due = [fault for fault in blackouts if fault.kind in kinds]
            required = not self.rounds or (self.limit is None and bool(self.probes or due))
            is_over = not required and time.monotonic() > self.opened + (self.limit or _SECONDS)
            is_last = seed == self.seeds[-1] and (self.rounds or not self.given)
            if is_over or (is_last and blackouts and not self.probes and not due):
                if blackouts and blackouts[-1].kind == "power":
                    yield Batch("cutting the power", [_Plan(seed, blackouts[-1:])], required=True)
                return
            if self.given and not self.rounds:
                yield Batch("round 1", [_Plan(seed, self.given)], required=True)
            elif self.probes:
                plan = _Plan(seed, self.probes[:1], measure=True)
                yield Batch("measuring a failover", [plan], required=True)
                self.probes = [] if self.measured else self.probes[1:]
            else:
                scale = max(_SCALE, self.failover or 0.0)
                faults = [blackouts.pop(0)] if due else draw(seed, machines, kinds, scale)
                yield Batch(f"round {self.rounds + 1}", [_Plan(seed, [*self.given, *faults])], required=True)
            if self.violation is not None:
                yield from self._look_for_lost_writes(self.violation.round)
                if self.broke and self.subject.adapter and blackouts and blackouts[0].kind == "crash":
                    yield Batch("testing the adapter", [_Plan(seed, blackouts[:1])], required=True)
                return

    def count(self, outcome: dict[str, Violation]) -> bool:
        sought, known = self.replayed[1].promise if self.replayed else "no-lost-writes", self.violation
        if self.suspicion:
            self.violation, self.broke = None, 0
            return True
        self.broke += sought in outcome
        self.violation = outcome.get(sought) or known or next(iter(outcome.values()), None)
        if self.say is not None and self.violation is not None and self.violation is not known:
            self.say(f"{self.violation.promise} is broken: {self.violation.headline}")
        return bool(self.unwell)

    def extent(self, searched: Searched[Violation]) -> tuple[float, float | None]:
        if self.replayed is not None:
            return self.rounds, self.replayed[2]
        return (self.rounds, None) if self.violation else (searched.seconds, self.limit or _SECONDS)

    def _possible(self, kinds: Sequence[Kind]) -> list[Kind]:
        possible = [kind for kind in kinds if kind != "partition" or len(self.subject.machines) > 1]
        if kinds and not possible:
            raise ValueError("--random partition requires a store of several machines")
        return possible

    def _probes(self, kinds: Sequence[Kind]) -> list[Fault]:
        """The first faults, which measure a failover: the leader fails, or else each machine in turn.  An
        outage does not reveal the leader: a follower's failure can stall the writes that wait for it."""
        names, kinds = tuple(self.subject.machines), [kind for kind in kinds if FAULTS[kind].isolates]
        if len(names) == 1 or not kinds:
            return []
        seconds = self.cluster.failover_within or _QUIET
        orders = [(*names[at:], *names[:at]) for at in range(len(names))]
        return [Fault(kinds[0], order, aimed=True, seconds=seconds) for order in orders]

    def perform(self, plan: _Plan) -> dict[str, Violation]:
        """Perform and judge a round; returns the violations by promise, the gravest first."""
        seed, faults, measure, seconds = plan
        performance = Performance(self.cluster, seed)
        done = self.runner.run(performance.perform(faults, seconds or _QUIET * (not faults), measure=measure))
        if self.cluster.settings.reads_early:
            done = without_early_reads(done)
        store = self.subject.name or "the store"
        findings = list(judge(done, self.cluster.promises, store))
        self.rounds += 1
        self.operations += len(done.operations)
        self.faults.update(one.fault.kind for one in done.faults)
        self.noticed += sum(one.noticed for one in done.faults)
        self.readers.add(done)
        if self.subject.adapter is not None:
            self.suspicion = self.suspicion or confirmed_by_nobody(done, self.subject.holders)
        if not self.suspicion and self.power.excuses(done, findings):
            return {}
        if "no-lost-writes" not in self.cluster.promises and (done.lost or done.lost_commits):
            self.cluster.warnings[
                "confirmed writes were lost, but no-lost-writes is not among the promises"
            ] = None
        outage, changed = performance.outage, len(done.leaders) > 1
        if outage is not None and (
            changed or (outage > _OUTAGE and not done.leaders) or outage > SURELY_A_FAILOVER
        ):
            self.failover = max(self.failover or 0.0, round(outage, 2))
        self.failed_over |= changed
        self.leader_known |= bool(done.leaders)
        self.measured |= measure and bool(done.leaders)
        if measure and outage is None:
            self.irreplaceable += done.faults[0].victims
        try:
            self.histories.add(done)
        except OSError as error:
            self.cluster.warnings[f"the history could not be saved: {error.strerror}"] = None
        for finding in findings:
            self.findings.setdefault(finding.promise, []).append(finding)
        self.unwell = done.unwell
        return {finding.promise: finding.violation for finding in findings if finding.violation}

    def _look_for_lost_writes(self, done: Round) -> Iterator[Batch[_Plan]]:
        """If a replaced leader went on confirming writes, and none of those with a key of its own was among
        them, repeat the round: the search would otherwise end with that promise unbroken by luck."""
        is_divided = len(done.leaders) > 1 and any(
            one.name == "put" and one.outcome == "ok" and one.member in cut.victims
            for cut in done.faults
            for one in done.registers
            if cut.fault.kind == "partition" and cut.start < one.start and one.end < cut.end
        )
        for _ in range(_REPEATS if is_divided and "no-lost-writes" in self.cluster.promises else 0):
            if not self.broke:
                yield Batch("looking for lost writes", [_Plan(done.seed, _planned(done))], required=True)

    def failure(self) -> Violation | None:
        return self.violation

    def can_repeat(self) -> bool:
        return self.replayed is None and not self.unwell

    def repeat(self, failure: Violation, faults: Sequence[Fault] | None = None) -> Violation | None:
        plan = _Plan(failure.round.seed, _planned(failure.round) if faults is None else faults)
        return self.perform(plan).get(failure.promise) if self.can_repeat() else None

    def reducer(self, failure: Violation) -> FewerFaults[Violation]:
        return FewerFaults(failure, lambda one: _planned(one.round), partial(self.repeat, failure), guess=())

    # -- results ------------------------------------------------------------------------------------------

    def record(self, searched: Searched[Violation]) -> StoreCheck | StoreReplay:
        self.violation, first, file = searched.smallest, searched.first, searched.file
        if searched.unsaved:
            self.cluster.warnings[f"the round could not be saved: {searched.unsaved}"] = None
        common: dict[str, Any] = self._common() | {"interrupted": searched.interrupted}
        if self.replayed is not None:
            path, saved, _ = self.replayed
            return StoreReplay(**common, file=str(path), promise=saved.promise, broke=self.broke)
        return StoreCheck(
            **common, failover_s=self.failover, untested="" if first else self._untested(),
            found_with=len(first.round.faults) if first else 0, file=file,
            command=self.command(file) if file else "", leader_known=self.leader_known,
            spared=() if first else tuple(probe.order[0] for probe in self.probes),
            irreplaceable=tuple(self.irreplaceable), repetitions=searched.repetitions,
            repeats=searched.repeats, strategy="timed_faults" if first else None,
        )  # fmt: skip

    def _untested(self) -> str:
        """Why the rounds do not tell what a failover does."""
        if self.suspicion or not self.cluster.settings.fails_over:
            return ""
        if self.probes and not self.irreplaceable and (self.failover or 0.0) <= SURELY_A_FAILOVER:
            return (
                "the rounds ended before a fault struck the leader; allow more --time or --seeds, or give "
                "the adapter a method leader()"
            )
        if self.cluster.elects and self._probes(self.kinds) and not self.failover:
            what = "its clients could not write again" if self.failed_over else "it chose no new leader"
            return f"the store is set up to fail over, but {what} within {self.cluster.failover_within:g} s"
        return ""

    def _verdict(self, promise: str) -> Verdict:
        findings = self.findings[promise]
        if self.suspicion and self.violation is None:
            return Verdict(promise, None, self.suspicion, undecided=True)
        if broken := [(one.violation.round, one.detail) for one in findings if one.violation]:
            shown = [detail for done, detail in broken if self.violation and done is self.violation.round]
            return Verdict(promise, False, shown[0] if shown else broken[0][1])
        if doubt := self.readers.doubt or next((finding.doubt for finding in findings if finding.doubt), ""):
            return Verdict(promise, None, doubt, undecided=True)
        evidence = sum(finding.evidence for finding in findings)
        if promise not in _EVIDENCE and 0 < evidence < FEWEST_TRANSACTIONS:
            return Verdict(promise, None, f"too few transactions committed ({evidence})", undecided=True)
        return Verdict(
            promise, evidence > 0 or None, f"{evidence:,} {_EVIDENCE.get(promise, 'transactions')}"
        )

    def _common(self) -> dict[str, Any]:
        subject, settings, power = self.subject, self.cluster.settings, self.power
        reasons = [] if self.violation else settings.reasons(self.cluster.hosts[0].methods["client"])
        later = self.cluster.sandbox.limits if subject.on == "docker" else ()
        of_the_site = dict.fromkeys((*self.cluster.site.limits, *later))
        return {
            "settings": tuple(settings.lines()),
            "caveats": (*power.sentences(self.violation), *reasons),
            "dropped_bytes": power.dropped,
            "power_untested": power.untested if power.asked else "",
            "system": subject.description.file,
            "on": subject.on,
            "store": subject.name,
            "members": subject.members,
            "services": tuple(service.name for service in subject.servers),
            "rounds": self.rounds,
            "operations": self.operations,
            "faults": dict(sorted(self.faults.items())),
            "noticed": self.noticed,
            "verdicts": (*map(self._verdict, self.findings), *power.verdicts),
            "violation": self.violation,
            "histories": tuple(self.histories.files),
            "unwell": self.unwell,
            "warnings": tuple(self.cluster.warnings),
            "limits": (*[_NO_POWER] * (power.dropped is None), _CLOCKS, *of_the_site),
            "wall_s": round(time.monotonic() - self.began, 3),
        }

    def save(self, violation: Violation, folder: Path) -> Path:
        subject, done = self.subject, violation.round
        saved = Saved(
            "store check 1", violation.promise, violation.headline, done.seed, 0.0 if done.faults else _QUIET,
            _planned(done),
            os.path.relpath(subject.adapter, subject.description.root) if subject.adapter else "",
            subject.members, self.cluster.promises, subject.on,
        )  # fmt: skip
        file = folder / f"{self.stem.name}.json"
        write_file(file, msgspec.json.format(msgspec.json.encode(saved), indent=1) + b"\n", outputs.NEW)
        return file


def _planned(done: Round) -> tuple[Fault, ...]:
    return tuple(one.fault for one in done.faults)
