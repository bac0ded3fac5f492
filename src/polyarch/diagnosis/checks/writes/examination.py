"""Tests the writes of a journey, on one or several copies of the system."""

from __future__ import annotations

import functools
import time
from collections.abc import Sequence

from msgspec.structs import replace

from polyarch.diagnosis.checks.timers.examination import with_time
from polyarch.diagnosis.checks.writes.breadth_first import BreadthFirst
from polyarch.diagnosis.checks.writes.calls.written import Mistake, check_the_call, check_the_requests
from polyarch.diagnosis.checks.writes.check import WriteCheck
from polyarch.diagnosis.checks.writes.results import Results
from polyarch.diagnosis.checks.writes.unseen import with_unseen_writes
from polyarch.diagnosis.copy.copy import Copy, Source, fresh_copy
from polyarch.diagnosis.copy.journey import Shown, work_of
from polyarch.diagnosis.copy.scenario import Mark
from polyarch.diagnosis.engine.copies import Share, Topic
from polyarch.diagnosis.engine.experiment import Experiment
from polyarch.diagnosis.engine.journey_copies import copies_for, deadline_of, lead
from polyarch.diagnosis.engine.queue import Engine
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.located import Traced, with_lines
from polyarch.diagnosis.findings.record import Diagnosis, Finding, Moment
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.trial.spec import Question

_CONDUCT = Topic("conduct", dict[str, set[str]])
"""What each write has done in the first copy."""


def examine_writes(question: Question, source: Source, scope: Scope) -> Diagnosis:
    """``Interrupted``: Ctrl-C ended the experiments early."""
    with (
        copies_for(question, source, scope, functools.partial(_help, scope)) as share,
        fresh_copy(question, source, scope.repeat, finds_lines=True) as copy,
    ):
        lead(copy, share)
        copy.show()
        return _examine(copy, scope, share)


def examine_in_turn(
    question: Question, source: Source, scopes: Sequence[Scope]
) -> list[Diagnosis | ValueError]:
    """The result of each written scenario, or its mistake.  They share one copy."""
    results: list[Diagnosis | ValueError] = []
    with fresh_copy(question, source, finds_lines=True) as copy:
        copy.show()
        for scope in scopes:
            copy.ended = time.monotonic()
            try:
                results.append(_examine(copy, scope, Share()))
            except Mistake as mistake:
                results.append(mistake)
    return results


def _examine(copy: Copy, scope: Scope, share: Share) -> Diagnosis:
    exact = scope.written if scope.written and scope.written.is_exact else None
    if exact:
        check_the_requests(exact, copy.journey.shown)
    examination = WriteExamination(copy, scope, share)
    try:
        examination.test()
        if exact:
            check_the_call(exact, copy.journey.shown)
        found = examination.results.record()
        examination.trace(found.findings or ())
        of_others = (part.traced for part in examination.results.parts_of_others)
        found = with_lines(found, *examination.traces, *of_others)
        found = with_unseen_writes(found, copy, scope, examination.engine.deadline)
        found = with_time(found, copy, scope, examination.end, examination.engine.deadline)
    except KeyboardInterrupt:
        copy.is_interrupted = True
        examination.engine.interrupt()
        raise Interrupted(replace(examination.results.record(), interrupted=True)) from None
    assert found.calls is not None
    return replace(found, calls=replace(found.calls, seconds=round(time.monotonic() - copy.ended, 1)))


def _help(scope: Scope, question: Question, source: Source, share: Share) -> None:
    """The work of a further copy."""
    with fresh_copy(question, source, scope.repeat, finds_lines=True) as copy:
        copy.show()
        examination = WriteExamination(copy, scope, share)
        try:
            examination.test()
            part = examination.results.part()
            examination.trace(part.findings)
            part = part._replace(traced=examination.traces[0])
        except KeyboardInterrupt:
            copy.is_interrupted = True
            part = examination.results.part()
        examination.engine.contribute(part)


class WriteExamination:
    """One copy of a system, which has seen the journey."""

    def __init__(self, copy: Copy, scope: Scope, share: Share) -> None:
        self.copy, self.scope, self.share = copy, scope, share
        self.engine = Engine(share, is_thorough=scope.is_thorough)
        self.engine.deadline = deadline_of(copy, share, scope)
        self.engine.announce = copy.source.announce
        self.writes = [write for write in copy.writes if scope.takes(write)]
        check = WriteCheck(copy.journey, scope)
        check.notes.readers = [step for step in copy.journey.shown if step.is_read and scope.takes(step)]
        self.plan = BreadthFirst(check, self.writes, is_alone=share.is_alone)
        self.results = Results(copy, self.engine, self.plan, self.writes)
        self.traces: list[Traced] = []
        self._traced: set[tuple[Moment, ...]] = set()
        """The stories whose lines have been sought."""

    def test(self) -> None:
        """Make the experiments."""
        copy, engine, share = self.copy, self.engine, self.share
        copy.begin_experiments(self.writes, engine.deadline, is_quick=self.scope.quick)
        self.end = copy.perform(Mark())
        self._agree_on_the_writes()
        engine.plan(self.plan.experiments())
        if share.fixed:
            share.until_all_are_ready(lambda: copy.wait("waiting for the other copies"), engine.deadline)
        engine.run(copy, meanwhile=lambda: self.trace(self.results.part().findings))

    def _agree_on_the_writes(self) -> None:
        """A further copy takes only the writes that have done there all that they did in the first."""
        own = {write.name: _conduct(write) for write in self.writes if write.works}
        if not self.share.number:
            self.share.say(_CONDUCT, own)
            return
        theirs = self.share.awaited(_CONDUCT)
        others = {write.name for write in self.writes}
        others -= {name for name, conduct in theirs.items() if name in own and conduct <= own[name]}

        def may_take(experiment: Experiment) -> bool:
            return not any(cell.row in others for cell in experiment.decides)

        self.engine.may_take = may_take

    def trace(self, findings: Sequence[Finding]) -> None:
        """Seek the stacks for those of the findings for which no copy has done so."""
        self._traced |= {finding.story for part in self.results.parts_of_others for finding in part.findings}
        check = self.plan.check
        requests = [*check.notes.writes, *check.notes.readers]
        new = [finding for finding in findings if finding.story not in self._traced]
        self.traces.append(self.copy.find_lines(new, requests, self.engine.deadline))
        self._traced |= {finding.story for finding in new}


def _conduct(write: Shown) -> set[str]:
    """The calls that get faults, and the kinds of work.  A file such as a session is rewritten whenever its
    time has come, and what follows the answer may have fallen to the next step."""
    usual = write.usual
    calls = [call for call in usual.writes if usual.is_awaited(call)]
    kinds = (work.kind for work in work_of(write) if (work.kind.unit, work.kind.verb) != ("file", "set"))
    prompt = (kind for kind in kinds if not any(kind.place.is_named_by(call) for call in usual.later))
    return {*map(str, calls), *map(repr, prompt)}
