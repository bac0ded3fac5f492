"""Holds a worker in the middle of a job while the journey goes on.

The real broker and the real consumers decide whether the next job gets past it, so every order is one that
this system can produce."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial

from msgspec.structs import replace

from polyarch.diagnosis.checks.writes.calls.findings import Cause, lost_edit, order_finding
from polyarch.diagnosis.checks.writes.calls.overlaps import undecided
from polyarch.diagnosis.checks.writes.calls.pairs import Pair, points_of, standing_for
from polyarch.diagnosis.checks.writes.calls.rows import changed_rows
from polyarch.diagnosis.checks.writes.calls.sequence import sequence_of
from polyarch.diagnosis.checks.writes.kind import ExperimentKind, Inquiry
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.copy.journey import Request, Shown
from polyarch.diagnosis.copy.scenario import Run, Sample, Scenario, Send, Steps
from polyarch.diagnosis.engine.experiment import Conclusion, Finished, NotApplicable
from polyarch.diagnosis.engine.steps import Confirm, Doubt
from polyarch.diagnosis.findings.of_outages import NOT_TRIED
from polyarch.diagnosis.findings.record import Finding, Moment
from polyarch.diagnosis.findings.request_names import route_of
from polyarch.diagnosis.oracle.aims import LATE, LATE_JOBS, RACE, Call
from polyarch.diagnosis.oracle.checkers import overtaking
from polyarch.diagnosis.oracle.checkers.differences import Item
from polyarch.diagnosis.oracle.checkers.sequences import Edit, row_of
from polyarch.diagnosis.oracle.checkers.wording import name_of
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.facts import Kind, Place, place_of
from polyarch.diagnosis.oracle.usual.requests import Usual

_RIVALS, _AHEAD = 3, 100
"""Kinds of later write for each job, and the steps in which they are sought."""
_OVERTAKEN = Cause(
    "late-job",
    "A slow job undoes a newer change",
    "Send a version with the job and write only over an older one, or let one consumer take all jobs about "
    "the same object in their order.",
)
_POISONED = Cause(
    "poisoned-queue",
    "A failing job blocks all later ones",
    "Limit the attempts at a job, and then move it to a queue of dead letters.",
)


def inquiries(notes: Notes, write: Request) -> Iterator[Inquiry]:
    """For a write with a job, one for each later write to the same tables."""
    if isinstance(write, Shown) and not write.is_read and write.usual.workers:
        for rival in _rivals(notes, write):
            pair = Pair(write, Send(rival), holds_worker=True)
            yield Inquiry(write, partial(_overtake, notes, pair), partner=rival)


def _later_writes(write: Shown) -> list[Shown]:
    later = write.journey.shown[write.at + 1 : write.at + _AHEAD]
    return [step for step in later if step.works and not step.is_read and step.seen.answers[0].accepted]


def _rivals(notes: Notes, write: Shown) -> list[Shown]:
    usual, found = write.usual, dict[str, Shown]()
    calls = [call for call in usual.calls if call.caller in usual.workers or call in usual.job_writes]
    for step in _later_writes(write):
        places = {place_of(change) for change in step.seen.changes}
        if alike := standing_for(step, notes.writes):  # its own job may have ended after the next step
            places |= alike.usual.effect.places
        if any(place.is_named_by(call) for place in places for call in calls):
            found.setdefault(route_of(step.name), step)
    return [*found.values()][:_RIVALS]


def _overtake(notes: Notes, pair: Pair) -> Steps[Conclusion]:
    points = [call for call in points_of(pair, quick=True) if _is_chosen(notes, call)]
    if not points:
        return NotApplicable()
    in_order = yield from Sample(pair.scenario(pair.sent), 2)
    if in_order is None or not all(answer.accepted for answer in in_order.samples[0].answers):
        return NotApplicable()
    contested = overtaking.contests(pair.first.usual, in_order)

    for call in points:
        scenario = _held(pair, pair.sent, call)
        seen = yield from Run(scenario)
        if not any(timed.struck for timed in seen.calls):
            yield Doubt(undecided(notes, pair, "its job could not be held"))
        if seen.is_valid and _has_a_job_waiting(notes, pair, in_order, seen):
            found = yield from _if_it_blocks(notes, pair, call, in_order, seen)
        elif overtaking.undone(contested, seen):
            found = yield from _if_it_undoes(notes, pair, scenario, in_order, contested)
        else:
            found = None
        if found:
            break
    return Finished()


def _has_a_job_waiting(notes: Notes, pair: Pair, in_order: Usual, seen: Observation) -> bool:
    each = [(standing_for(sent.request, notes.writes) or sent.request).usual for sent in pair.sent]
    return overtaking.has_a_job_waiting(each, in_order, seen)


def _is_chosen(notes: Notes, call: Call) -> bool:
    return not notes.scope.parts or bool({call.caller, call.callee} & {*notes.scope.parts})


def _held(pair: Pair, sent: Sequence[Send], call: Call) -> Scenario:
    return pair.scenario(sent).with_race(call, after_the_answer=True)


def _premise(pair: Pair) -> str:
    rival = pair.sent[1].request.name
    later = "the next one" if route_of(rival) == route_of(pair.first.name) else rival
    return f"If the job of {pair.first.name} is slow, and {later} comes meanwhile"


def _finding(
    notes: Notes, pair: Pair, cause: Cause, evidence: str, seen: Observation, wrong: Item
) -> Finding:
    held = seen.aims[0].call
    rival = standing_for(pair.sent[1].request, notes.writes)
    finding = order_finding(cause, evidence, [rival, pair.first], wrong, notes.scope.repeat)
    meanwhile = [replace(moment, actor=moment.call.caller, result="done") for moment in finding.story[:-1]]
    story = *meanwhile, Moment(actor=held.caller, call=held, result="comes late")
    return replace(
        finding,
        story=story,
        call=str(held),
        part=held.caller,
        service=held.caller,
        sequence=sequence_of(pair.first, seen),
    )


# -- a job that undoes a newer change -----------------------------------------------------------------------


def _if_it_undoes(
    notes: Notes, pair: Pair, scenario: Scenario, in_order: Usual, contested: Sequence[overtaking.Contest]
) -> Steps[Finding | None]:
    rival = pair.sent[1]
    if not (standing_for(rival.request, notes.writes) or rival.request).usual.workers:
        # "Mark all as read" rightly misses what is not there yet.  Only its own changes can be undone.
        alone = yield from Sample(pair.scenario([rival]), 1)
        own = {row_of(change) for change in alone.samples[0].changes} if alone else set()
        contested = [
            contest
            for contest in contested
            if contest.edit.row in own
            or overtaking.is_addressed(contest, pair.first.usual, rival.request.text)
        ]
    if not contested:
        return None

    def judge(seen: Observation) -> Steps[Finding | None]:
        edits = overtaking.undone(contested, seen)
        if edits and _has_a_job_waiting(notes, pair, in_order, seen):
            yield Doubt(undecided(notes, pair, "a job still waited in its queue"))
        elif edits:
            lost = _lost(edits[0])
            evidence = f"{_premise(pair)}, both succeed, but {lost.clause}."
            finding = _finding(notes, pair, _OVERTAKEN, evidence, seen, lost)
            return replace(finding, rows=changed_rows(seen.changes, [lost]))
        return None  # a worker has caught up

    return (yield from Confirm(scenario, judge, (), [pair.scenario(pair.sent)]))


def _lost(edit: Edit) -> Item:
    if edit.kind.column != overtaking.EXISTS:
        return lost_edit(edit)
    kind = edit.kind._replace(verb="insert" if edit.new else "delete", column="")
    ending = f"lacks the new {kind.unit}" if edit.new else f"has the deleted {kind.unit}"
    return Item("missing", kind, f"{name_of(kind)} {ending} in the end")


# -- a job that blocks its queue ----------------------------------------------------------------------------


def _if_it_blocks(
    notes: Notes, pair: Pair, call: Call, in_order: Usual, waiting: Observation
) -> Steps[Finding | None]:
    """``waiting`` has left a job in its queue.  That may be a slow retry, so a further job must tell."""
    next_job = _next_job(notes, pair)
    sent = *pair.sent, Send(next_job)
    longer = yield from Sample(pair.scenario(sent), 1)
    places = overtaking.places_of_the_next_job(in_order.samples[0], longer) if longer else set()
    still_waits = undecided(notes, pair, "a job still waited in its queue")

    def is_blocked(seen: Observation) -> bool:
        return overtaking.lacks_the_next_job(places, waiting, seen) and in_order.has_queued(seen)

    def judge(seen: Observation) -> Steps[Finding | None]:
        if not is_blocked(seen):
            return None
        yield from ()
        place = min(places)
        attempts = sum(timed.call.name == call.name for timed in seen.calls)
        fate = f"sends {call.name} {attempts} times in vain" if attempts > 2 else "never ends that job"
        evidence = (
            f"{_premise(pair)}, {call.caller} {fate}. A later {next_job.name} succeeds, but its job "
            f"never changes {_name(place)}."
        )
        wrong = Item("missing", Kind(place, "insert", "", "row"), "")
        finding = _finding(notes, pair, _POISONED, evidence, seen, wrong)
        return replace(finding, kind="stuck", damage=(_POISONED.name,), advice=_POISONED.advice + NOT_TRIED)

    if not places:
        yield Doubt(still_waits)
        return None
    return (yield from Confirm(_held(pair, sent, call), judge, still_waits))


def _next_job(notes: Notes, pair: Pair) -> Shown:
    """A later write for the same worker, or else the first once more."""
    first, rival = (sent.request for sent in pair.sent)
    assert isinstance(first, Shown)
    for step in _later_writes(first):
        alike = standing_for(step, notes.writes)
        if step is not rival and alike and alike.usual.workers & first.usual.workers:
            return step
    return first


def _name(place: Place) -> str:
    return name_of(Kind(place, "insert", "", "row"))


KIND = ExperimentKind(
    name=LATE_JOBS,
    decides=(RACE,),
    is_wanted=lambda scope: (scope.races or LATE in scope.ways) and not scope.call,
    inquiries=inquiries,
    way=RACE,
    rank=5,
)
