"""A single load on an own system (``--duration``, ``--fault``), judged with a look into its stores."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from polyarch.core import Done, Failure, Verdict
from polyarch.core.control import Experimenter
from polyarch.diagnosis.copy.invariants import Invariants
from polyarch.diagnosis.copy.journey import names_a_write
from polyarch.diagnosis.copy.observing.stores import Stores
from polyarch.diagnosis.copy.scenario import Unreadable
from polyarch.diagnosis.findings.baseline import judged
from polyarch.diagnosis.findings.gate import accepting, is_ignored
from polyarch.diagnosis.findings.outside import gaps_outside
from polyarch.diagnosis.findings.record import Finding, Kind
from polyarch.diagnosis.oracle.call_records import PROMISED, Gap
from polyarch.diagnosis.oracle.checkers.verdicts import verdict_on
from polyarch.diagnosis.oracle.outages import counted
from polyarch.diagnosis.outages.load.users import Scripted
from polyarch.diagnosis.outages.runner.late_work import LONGEST, LateWork
from polyarch.diagnosis.outages.runner.learning import IDLE, Learner
from polyarch.diagnosis.outages.runner.loads import Loads
from polyarch.diagnosis.outages.runner.visits import Visitor
from polyarch.diagnosis.outages.subject import Subject, awaited
from polyarch.diagnosis.outages.totals import writes_of_visits
from polyarch.experiment.load.generator import Load, LoadResult
from polyarch.experiment.results.run import RunRecord
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.description.outside import OutsideHost, sentences
from polyarch.own_systems.instruments.feeds.feed import WAITING
from polyarch.own_systems.requests.job import CONFIRMED, ONCE, is_confirmed, names_of
from polyarch.own_systems.requests.visits import USERS
from polyarch.runtimes.hints import say

_IDLE = 0.8
_CONTROLS = 60
"""The most visits of each kind that show whether the totals add up without faults."""
_VERDICTS: dict[Kind, str] = {"lost": CONFIRMED, "twice": ONCE, "partial": "no request is half done"}


class OwnTrial(Trial):
    """Work that waits in a queue is late, not lost; and the invariants must hold at the end."""

    loads: Loads | None = None
    hosts: Sequence[OutsideHost] = ()

    def load(self, load: Load, **options: Any) -> LoadResult:
        """First learn what each write does, and look at the stores."""
        users, question = Scripted(self), self.question
        if question.runtime != "cluster" and not question.trace and any(map(names_a_write, users.scripts)):
            self.phase("learning what each request changes")
            visitor = Visitor(Stores(Subject(self)), users, question.seed, {})
            has_workers = any(
                not visitor.subject.programs[f"{n}-0"].started.ports for n in visitor.subject.parts
            )
            loads = Loads(
                Learner(visitor, has_workers=has_workers),
                lambda x: _one_by_one(x, visitor, _CONTROLS),
            )
            self.perform(lambda x: _learn(x, loads))
            self.loads = loads
        return super().load(load, **options)

    def _with_totals(
        self, loads: Loads, history: Sequence[Done], verdicts: Sequence[Verdict]
    ) -> list[Verdict]:
        self.phase("comparing the stores")
        self.perform(lambda x: loads.end(x, history))
        totals, found = loads.totals, {one.name: one for one in verdicts}
        breaches, (writes, gaps) = totals.breaches(0), writes_of_visits(loads.learner)
        gaps += gaps_outside(self.hosts, loads.visitor.stores.ignored)
        for request in loads.learner.requests:
            if doubt := totals.doubt(request.usual, [0]):
                gaps.append(Gap(request.name, PROMISED, doubt))
        doubts = ["one wrong total may hide another"] if breaches else []
        for kind, name in _VERDICTS.items():
            known = found.get(name)
            if known and (known.broken or known.undecided):
                continue
            own = [gap for gap in gaps if kind in gap.kinds]
            reasons = [*(gap.reason for gap in own), *doubts]
            verdict = verdict_on(
                name,
                breaches=(one.evidence for one in breaches if one.kind == kind),
                gaps=(one.rstrip(".") for one in reasons if one),
                evidence=[writes.words],
            )
            names = [gap.request for gap in own if not is_ignored(gap.request, loads.visitor.stores.ignored)]
            if names and verdict.holds is None and self.question.faults:
                detail = f"{verdict.detail}; to accept that, set {accepting(names)}"
                verdict = Verdict(name, None, detail, undecided=True)
            is_read_back = known and known.holds and kind == "lost"
            if verdict.broken or not is_read_back:
                found[name] = verdict
        return [*found.values()]

    def verdicts(self, history: Sequence[Done]) -> tuple[list[Verdict], dict[str, Any]]:
        verdicts, metrics = super().verdicts(history)
        if self.stopped or self.session.losses:
            return verdicts, metrics
        stores = self.loads.visitor.stores if self.loads else Stores(Subject(self))
        self.hosts = stores.subject.wait(stores.subject.sandbox.outside_hosts)
        for sentence in sentences(self.hosts):
            say(sentence)
        if stores.names and any(one.name == CONFIRMED and one.broken for one in verdicts):
            self.phase("waiting for the queues")
            left = self.perform(lambda x: _still_queued(x, stores, history))
            verdicts, metrics = super().verdicts(history)
            said = f"the work of {counted(left, 'write')} still waits in a queue after {LONGEST:g} s"
            late = Verdict(CONFIRMED, None, said, undecided=True)
            verdicts = [late if left and one.name == CONFIRMED and one.broken else one for one in verdicts]
        if self.loads is not None:
            verdicts = self._with_totals(self.loads, history, verdicts)
        invariants = Invariants(stores)
        invariants.look(invariants.blame("", "", "After the load"))
        return [*verdicts, *invariants.verdicts()], metrics


def held_to(targets: Sequence[str], run: RunRecord) -> RunRecord:
    """The record with its targets for findings, such as ``twice=0``.  A broken verdict counts as one."""
    verdicts = {kind: one for kind, name in _VERDICTS.items() for one in run.verdicts if one.name == name}
    if "lost" not in verdicts:  # nothing is written, so lost=0 is only about requests
        targets = [one for one in targets if not one.strip().startswith("lost")]
    elif run.operations.lost and any(one.strip().startswith("lost") for one in targets):
        say("the target lost also counts requests that fail; for confirmed writes alone, use findings.lost=0")
    findings = [
        Finding(kind=kind, part="", fault="", evidence=one.detail, repeat="", advice="")
        for kind, one in verdicts.items()
        if one.holds is False
    ]
    unknown = [kind for kind in _VERDICTS if kind not in verdicts or verdicts[kind].holds is None]
    found = (
        replace(one, reason="not all work could be compared") if one.met is None else one
        for one in judged(targets, findings, unknown)
    )
    return replace(run, targets=(*run.targets, *found))


async def _learn(x: Experimenter, loads: Loads) -> None:
    try:
        await _one_by_one(x, loads.visitor, USERS)  # each user's first visit may create rows of their own
        await loads.learner.run(x, loads.visitor.users.scripts, IDLE if loads.learner.has_workers else _IDLE)
    except Unreadable as error:
        loads.learner.failed["the load"] = str(error)
    await awaited(loads.visitor.rest())
    await loads.begin(x)


async def _one_by_one(x: Experimenter, visitor: Visitor, turns: int) -> list[Done]:
    made, until = list[Done](), x.now + 5.0
    for turn in range(turns):
        for script in visitor.users.scripts if x.now < until or turn < USERS else ():
            made += await visitor.users.follow(x, visitor.visit(script, str(turn % USERS)), waits=False)
    return made


async def _queued(stores: Stores, names: Sequence[str]) -> int:
    """How many of these writes may be in queues."""
    count = 0
    for store in stores.names:
        if (contents := await stores.look(store)) is None or not contents.queues:
            continue
        if (reader := await stores.reader(store)) is None:
            count += sum(contents.sizes[queue] for queue in contents.queues)
            continue
        with contextlib.suppress(Exception):  # each library has its own
            await reader.look()
            queues = (place for place in reader.copies if " ".join(place) in contents.queues)
            rows = [
                reader.describe(place, row) for place in queues for row in reader.copies[place].elements()
            ]
            entries = " ".join(row.key for row in rows)
            count += sum(name in entries for name in names) + sum(row.unit == WAITING for row in rows)
            count += entries.count('"body_encoding": "base64"')  # Celery hides the arguments
        await reader.close()
    return count


async def _still_queued(x: Experimenter, stores: Stores, history: Sequence[Done]) -> int:
    """Wait while queues may hold all missing writes.  Returns their number if that does not end."""
    wait, missing = LateWork(x), list[str]()
    while await wait.goes_on(pause=0.5):
        try:
            audit = await stores.subject.job.look(x.client, everything=False)
        except Failure:
            return 0
        missing = [name for d in history if is_confirmed(d) and audit.times(d) == 0 for name in names_of(d)]
        if not missing:
            return 0
        if wait.has_stalled(missing, seconds=0.0) and await awaited(_queued(stores, missing)) < len(missing):
            return 0
    return len(missing)
