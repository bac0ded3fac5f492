"""Makes the references: what each version shows and does without the other."""

from __future__ import annotations

import itertools
import re
from collections.abc import Sequence

from msgspec.structs import replace

from polyarch.diagnosis.checks.architectures.findings import finding, some
from polyarch.diagnosis.checks.architectures.plays import go_on, play
from polyarch.diagnosis.checks.architectures.unchanged import Difference, is_as_shown
from polyarch.diagnosis.checks.upgrades import remedies
from polyarch.diagnosis.checks.upgrades.forms import form_change
from polyarch.diagnosis.checks.upgrades.plays import journey, review, send
from polyarch.diagnosis.checks.upgrades.references import Phase, Turn, Versions, typed_words, value_of
from polyarch.diagnosis.checks.upgrades.stages import BOTH_VERSIONS
from polyarch.diagnosis.checks.upgrades.tasks import Installation, choose_the_migration
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import (
    FIRST,
    SECOND,
    Deploy,
    Mark,
    Outcome,
    Outcomes,
    Restart,
    Restore,
    Send,
    Steps,
    Unreadable,
)
from polyarch.diagnosis.engine.steps import Remark, Report, Withhold
from polyarch.diagnosis.findings.request_names import route_of
from polyarch.diagnosis.oracle.checkers.pages import PageDifference
from polyarch.own_systems.sandbox.versions.merging import NEW, OLD

_NOWHERE = "polyarch-no-such-route"
_NO_SUCH_METHOD = 405, 501


def learn_the_new(known: Versions, installation: Installation) -> Steps[None]:
    """In the copy to which the journey was shown."""
    run = yield from play(known.new)
    known.new.runs.append(run)
    known.cut = _steps_to_the_most_rows([*run.values()])
    yield from _keep(known, NEW, run)
    yield Restore(known.full)
    in_place = yield from _outcomes(review(known, FIRST))
    yield from choose_the_migration(known, installation)
    yield Restart(known.full, (SECOND,))
    turns = review(known, SECOND)
    elsewhere = yield from _outcomes(turns)
    for turn, outcome in zip(turns, elsewhere):
        known.keep(NEW, turn.phase, outcome)
    typed = typed_words(known.steps)
    if lost := [here.step.name for here, there in zip(in_place, elsewhere) if _has_lost(here, there, typed)]:
        yield Withhold(
            f"any new instance loses what {some(lost)} needs, even without a change. --as replicas says why"
        )


def _steps_to_the_most_rows(outcomes: Sequence[Outcome]) -> int:
    """A journey often ends by deleting what it has made, and a migration should meet those rows."""
    growth = (
        sum(int(change.before is None) - int(change.after is None) for change in outcome.seen.changes)
        for outcome in outcomes
    )
    rows = [*itertools.accumulate(growth, initial=0)]
    return max(range(len(rows)), key=lambda steps: (rows[steps], steps))


def _keep(known: Versions, version: int, run: Outcomes) -> Steps[None]:
    """Take in a run that has just ended."""
    for outcome in run.values():
        known.keep(version, Phase.JOURNEY, outcome)
    later = known.steps[known.cut :]
    known.full = run[later[0]].before if later else (yield from Mark())


def _outcomes(turns: Sequence[Turn]) -> Steps[list[Outcome]]:
    outcomes = []
    for turn in turns:
        outcomes.append((yield from send(turn)))
    return outcomes


def _has_lost(here: Outcome, there: Outcome, typed: frozenset[str]) -> bool:
    if not here.page.is_accepted or here.step.name in here.step.usual.context.ignored:
        return False
    words, others = ({*map(value_of, outcome.page.words)} for outcome in (here, there))
    return not there.page.is_accepted or bool(words & typed - others)


def learn_the_old(known: Versions) -> Steps[None]:
    """In a copy that the old version has just installed.  It ends in the state with the most rows."""
    run = yield from go_on(known.steps)
    yield from _keep(known, OLD, run)
    yield from _leave_out(known, run)
    old = known.processes(OLD)
    yield Deploy(known.full, old, anew=old)
    turns = review(known, OLD)
    for turn, outcome in zip(turns, (yield from _outcomes(turns))):
        known.keep(OLD, turn.phase, outcome)
    yield Deploy(known.full, old, anew=old)


def _leave_out(known: Versions, run: Outcomes) -> Steps[None]:
    """A step that the old version refuses may be new.  It may also be that the journey does not repeat in
    this copy, which must not pass for a change on purpose."""
    working = [step for step in known.new.compared if step.seen.answers[0].accepted]
    known.left_out = [step for step in working if not run[step].page.is_accepted]
    yield from _report_a_refused_form(known, run)
    shared = [step for step in working if step not in known.left_out]
    if not any(step.calls or step.seen.changes for step in shared):
        raise Unreadable(f"the old version alone fails at {some(step.name for step in working)}")
    absent, refused = list[Shown](), list[Shown]()
    for step in known.left_out:
        may_follow = run[step].response.status == 404 and any(not earlier.is_read for earlier in absent)
        is_tried = _has_a_like_step(step, [run[other] for other in shared])
        if may_follow or is_tried or (yield from _is_absent(run[step])):
            absent.append(step)
        else:
            refused.append(step)
    if absent:
        yield Remark(f"Left out, because only the new version has them: {_all(absent)}.")
    if refused:
        first = run[refused[0]].response.status or "no answer"
        yield Withhold(
            f"the old version alone refuses {_all(refused)} ({first}), so its code there was not tried"
        )


def _report_a_refused_form(known: Versions, run: Outcomes) -> Steps[None]:
    """Only the first write counts, since later ones may lack what that would have made."""
    step = next((step for step in known.left_out if not step.is_read), None)
    if step and run[step].response.status != 404 and (removed := form_change(known, step).removed):
        page = PageDifference(run[step].page, known.alone(NEW, Phase.JOURNEY, step)[0].page)
        difference = Difference(run[step], page)
        found = finding(
            [difference],
            cause="new-form",
            title="The old version refuses the new one's form",
            evidence=f"The new form lacks {some(sorted(removed))}, so the old version's {difference.clause}.",
            advice=remedies.FOR_A_NEW_FORM,
        )
        yield Report(replace(found, move=BOTH_VERSIONS, story=()))


def _has_a_like_step(step: Shown, accepted: Sequence[Outcome]) -> bool:
    """Whether the old code of its route is tried anyway.  A query of GraphQL cannot stand for a mutation."""
    alike = (outcome for outcome in accepted if route_of(outcome.step.name) == route_of(step.name))
    return any(outcome.seen.changes or not step.seen.changes for outcome in alike)


def _is_absent(outcome: Outcome) -> Steps[bool]:
    """Whether the old version treats a step like one for a route that nobody has."""
    if outcome.response.status in _NO_SUCH_METHOD or (
        outcome.response.status == 404 and not outcome.seen.calls
    ):
        return True
    path = outcome.sent.target.partition("?")[0]
    yield Restore(outcome.before)
    target = re.sub(r"(/?)$", rf"/{_NOWHERE}\1", path, count=1)
    nowhere = yield from Send(
        outcome.step, OLD, is_aside=True, message=replace(outcome.step.sent, target=target)
    )
    made, usual = ({timed.call.name for timed in sent.seen.calls} for sent in (outcome, nowhere))
    return outcome.response.status == nowhere.response.status == 404 and made <= usual


def _all(steps: Sequence[Shown]) -> str:
    return ", ".join(dict.fromkeys(step.name for step in steps))


def warm_up(known: Versions) -> Steps[None]:
    """Let the old version serve the journey, so that it has its connections and prepared statements when the
    schema changes.  It ends in the state before the journey."""
    turns, old = journey(known, OLD), known.processes(OLD)
    cold = yield from _outcomes(turns)
    for outcome in cold:
        first = known.alone(OLD, Phase.JOURNEY, outcome.step)[0]
        if known.new.is_steady(outcome.step) and is_as_shown(first) and not is_as_shown(outcome):
            raise Unreadable(f"the old version alone does not repeat {outcome.step.name}")
        known.keep(OLD, Phase.JOURNEY, outcome)
    yield Restore(known.start)
    warm = yield from _outcomes(turns)
    if remembers := any(map(known.difference, turns, warm)):
        known.remembers = True
        yield Remark(
            "The old version keeps data in memory, so it had served no request before the migration."
        )
    yield Deploy(known.start, old, anew=old if remembers else ())
