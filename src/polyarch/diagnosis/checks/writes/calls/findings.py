"""Puts the result of a fault at a call into words."""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple, cast

from msgspec.structs import replace

from polyarch.diagnosis.checks.writes.calls.aftermath import Aftermath
from polyarch.diagnosis.checks.writes.calls.on_pages import is_on_a_page
from polyarch.diagnosis.checks.writes.calls.pairs import Pair
from polyarch.diagnosis.checks.writes.calls.prominence import is_users_data, users_data_first
from polyarch.diagnosis.checks.writes.calls.results import Result
from polyarch.diagnosis.checks.writes.calls.rows import changed_rows
from polyarch.diagnosis.checks.writes.calls.sequence import sequence_of
from polyarch.diagnosis.checks.writes.calls.stories import (
    afterwards,
    clauses,
    damaging_call,
    fault_story,
    fault_title,
    race_story,
    race_title,
)
from polyarch.diagnosis.copy.journey import Request, Shown
from polyarch.diagnosis.findings.damage import (
    BYPASSED,
    MIXED_UP,
    SERVER_ERROR,
    UNNOTICED,
    damage_of,
    pieces_of,
)
from polyarch.diagnosis.findings.of_outages import NOT_TRIED, Repeat
from polyarch.diagnosis.findings.record import RACE_ERROR, REPEATED_AMOUNT, Finding, Kind, Moment
from polyarch.diagnosis.oracle.aims import (
    AT_A_CALL,
    KILLED,
    LATE,
    LOST_REPLY,
    LOST_REQUEST,
    RACE,
    REFUSED,
    SQLITE,
    Aim,
    Call,
)
from polyarch.diagnosis.oracle.call_records import Race, ignoring
from polyarch.diagnosis.oracle.checkers.differences import Item
from polyarch.diagnosis.oracle.checkers.races import Overlap, accepted_in, errors_in
from polyarch.diagnosis.oracle.checkers.repeats import HalfRepeat
from polyarch.diagnosis.oracle.checkers.sequences import Edit
from polyarch.diagnosis.oracle.checkers.wording import described, name_of
from polyarch.diagnosis.oracle.checkers.work import differences
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.outages import counted
from polyarch.diagnosis.oracle.usual.facts import place_of
from polyarch.runtimes.links.protocols.names import DELIVERY, MAIL, may_write

_ADVICE = {
    "retry": "The work is repeated: give each write a key, and ignore a key that was seen before.",
    "job-taken": (
        "{caller} never finishes the job: keep it in a queue until its work is stored, and let a redelivery "
        "do what is missing."
    ),
    "swallowed-error": "The failed call is reported as a success: pass the error on, or use an outbox.",
    "not-atomic": (
        "Make these writes one transaction, or record the intent first and let a later step complete or undo "
        "them."
    ),
    "lock-without-expiry": "Give the lock a short expiry, in case {caller} never releases it.",
    "no-reconnect": "Let {caller} reconnect after a failed call, or exit under a restart policy.",
    "no-restart-policy": "Let {caller} handle the error of a failed call, or set restart: unless-stopped.",
    "erased-at-start": "Let {caller} keep the existing data when it starts.",
    "unsent-message": (
        "Store the message in the same transaction as the data, and publish it from there (an outbox)."
    ),
    "outside-retry": "Let {caller} send the same Idempotency-Key header with each attempt.",
    "outside-work": (
        "Let {caller} record its intent before it calls the other service, and retry with an idempotency key "
        "until both sides agree."
    ),
    "repeated-mail": "If a second mail does harm, let {caller} note that it was sent before it tries again.",
    "user-retry": "Store the key by which {caller} recognises a repeat in the same transaction as the work.",
    "late-arrival": (
        "A call that has timed out may still arrive. Let {callee} keep a record of each cancellation, and "
        "refuse what comes after it."
    ),
    "ignored-refusal": (
        "Let {caller} check the answer of {callee}, and keep the work until that has accepted it, or tell "
        "the user."
    ),
    "no-answer": "Let {caller} answer with an error when this call fails.",
}
_RACE = "Check and write in one step: with {}."
_IN_SQL = "a unique constraint, a conditional update, or a lock on what was read (SELECT … FOR UPDATE)"
_IN_REDIS = "an atomic command (SET NX, INCR), a script, or WATCH and MULTI"
_ONE_STEP = {
    **dict.fromkeys(("PostgreSQL", "MySQL", "MariaDB"), _IN_SQL),
    **dict.fromkeys(("Redis", "Valkey"), _IN_REDIS),
    "MongoDB": "a unique index, or an update whose filter holds the condition",
    SQLITE: "a unique constraint, a conditional update, or one transaction that starts with BEGIN IMMEDIATE",
}
_ELSEWHERE = "a unique key, a conditional write, or a lock on what was read"
_FILE = (
    "A transaction does not cover files: undo the change to the file if the request fails, or record the "
    "intent first and let a later step complete or undo it."
)
_RESENT = (
    "{caller} sends the statement again, although it may have been applied. Retry only reads after a lost "
    "connection, or give each write a unique key."
)
_EARLY_JOB = "Send the job after the commit, or store it in the same transaction (an outbox)."
_STALE = "A cache is filled with an old value: put a version into its key, or let it expire soon."
_ERROR = (
    "The data stays right. Handle the conflict (ON CONFLICT, a retry, or a 409), and take locks in one "
    "order; the service's log has the error."
)
_SHARED = "Keep what belongs to one request out of the variables that requests share."
_CLAIM = "Let each copy claim its work before it begins (SELECT … FOR UPDATE SKIP LOCKED)."
_MOST_ENTRIES = 4
"""A finding about more tables than this is hardly one to ignore."""


def clause(request: Request, aim: Aim) -> str:
    """``the reply to a call of POST /checkout (orders → payments: POST /pay) is lost``"""
    call = aim.call
    which = "a call" if call in request.calls else "a further call"
    words = f"{which} of {call.request} ({call.caller} → {call.callee}: {_name_of(call)})"
    if call.callee == SQLITE and aim.way == LOST_REQUEST:
        return f"{words} fails"
    text = AT_A_CALL[aim.way].clause.format(call=words, caller=call.caller)
    return text.removeprefix("the reply to ") if call.name == DELIVERY else text


def _name_of(call: Call) -> str:
    return call.name if call.occurrence == 1 else f"{call.name} #{call.occurrence}"


def _begun(aim: Aim, evidence: str, repeat: Repeat) -> Finding:
    head, option, rest = repeat(aim.part, aim.way).partition(" --parts ")
    return Finding(
        kind="race" if aim.way == RACE else "partial", part=aim.part, fault=aim.way, service=aim.call.caller,
        request=aim.call.request, call=str(aim.call), advice="", evidence=evidence,
        repeat=f"{head} --call {shlex.quote(str(aim.call))}{option}{rest}" if head else "",
    )  # fmt: skip


def _expecting(command: str, kind: str) -> str:
    """A command that exits with 1 until the finding is repaired."""
    return command.replace(" --parts ", f" --expect {kind}=0 --parts ", 1)


def premise(result: Result, repeat: Repeat) -> Finding:
    """A finding whose evidence has only the faults so far."""
    faults = " and ".join(clause(result.request, one) for one in result.aims)
    retry = " and the user tries again" if result.is_retry else ""
    return replace(_begun(result.aims[0], f"If {faults}{retry}", repeat), further_faults=result.aims[1:])


def finding_of(result: Result, repeat: Repeat) -> Finding:
    """The finding of a wrong outcome."""
    begun, cause, crashed = premise(result, repeat), _cause(result), result.seen.recovery.crashed
    service = crashed[0] if crashed and cause == "no-restart-policy" else begun.service
    advice = _ADVICE[cause].format(caller=service, callee=result.aims[0].call.callee)
    if cause == "retry" and _is_resent_statement(result):
        advice = _RESENT.format(caller=service)
    if cause == "not-atomic" and any(item.kind.unit == "file" for item in result.judgement.right):
        advice = _FILE
    repair = " The user's retry completes it." if result.is_repaired else ""
    if failed := result.request.usual.about_failed_jobs(result.seen):
        repair += f" {failed}"
    if result.outcome != "stuck" and cause not in ("erased-at-start", "ignored-refusal", "late-arrival"):
        advice += _silenced_by(
            result.request,
            result.judgement.wrong,
            result.judgement.right if not result.confirmed and result.outcome == "partial" else (),
        )
    if result.message:
        advice = "If that message tells the user of the failure, nothing needs to change."
    finding = replace(
        begun, kind="risk" if result.is_repaired else cast("Kind", result.outcome),
        repeat=_expecting(begun.repeat, result.outcome),
        evidence=f"{begun.evidence}, {_consequence(result, cause)}.{repair}",
        cause=cause, service=service, advice=advice + NOT_TRIED, title=fault_title(result),
        story=fault_story(result), afterwards=afterwards(result.seen), damage=_fault_damage(result, cause),
        pieces=pieces_of(result.judgement.wrong, result.request.usual.compare(result.seen)),
        rows=changed_rows(result.seen.changes, (*result.judgement.wrong, *result.judgement.right)),
        sequence=sequence_of(result.request, result.seen),
        is_of_users_data=any(is_users_data(item, [result.request]) for item in result.judgement.wrong),
    )  # fmt: skip
    return (result.aftermath or Aftermath()).applied(finding)


def _fault_damage(result: Result, cause: str) -> tuple[str, ...]:
    """Half-done work is also known by where it stops, so that a transaction that is split counts as new."""
    if result.outcome == "stuck":
        return (cause,)
    found = result.judgement
    damage = damage_of(found.wrong, result.request.usual.compare(result.seen))
    if result.outcome == "partial" and found.right:
        done = {name_of(item.kind._replace(column="")) or item.kind.unit for item in found.right}
        damage = *damage, f"written: {', '.join(sorted(done))}"
    return (*damage, UNNOTICED) if result.confirmed else damage


def _is_resent_statement(result: Result) -> bool:
    """Whether only the struck one of several writes is repeated, which a driver or a helper does."""
    struck = result.aims[0].call
    names = [one.name for one in result.calls if one.caller == struck.caller and may_write(one.name)]
    usual = [one.name for one in result.request.calls if one.caller == struck.caller and may_write(one.name)]
    is_sql = _ONE_STEP.get(result.request.usual.context.products.get(struck.callee, "")) == _IN_SQL
    is_direct = result.aims[0].way == LOST_REPLY and result.request.usual.is_awaited(struck)
    return is_sql and is_direct and len(usual) > 1 and Counter(names) - Counter(usual) == {struck.name: 1}


def mail_risk(result: Result, repeat: Repeat) -> Finding | None:
    """A mail that was sent twice is only a risk."""
    sent = [one.call for one in result.seen.calls if one.call.name == MAIL and one.arrived]
    if not result.mails_again:
        return None
    begun = premise(result, repeat)
    return replace(
        begun,
        kind="risk",
        evidence=f"{begun.evidence}, {sent[0].callee} gets the mail again.",
        cause="repeated-mail",
        title="A mail is sent twice",
        advice=_ADVICE["repeated-mail"].format(caller=sent[0].caller) + NOT_TRIED,
    )


def crash_risk(result: Result, repeat: Repeat) -> Finding | None:
    """A restart policy hides a crash, but the other requests of that process fail with it."""
    ended = result.seen.recovery.ended
    if not ended or result.seen.recovery.crashed or not result.seen.hit:
        return None
    begun = premise(result, repeat)
    return replace(
        begun, kind="risk", evidence=f"{begun.evidence}, {ended[0]} crashes, and is restarted.",
        cause="crash-at-call", damage=("a crash",), service=ended[0],
        title=f"One failed call ends {ended[0]}",
        story=fault_story(result), advice=f"Let {ended[0]} handle the error of this call.{NOT_TRIED}",
    )  # fmt: skip


def repeat_finding(request: Request, found: HalfRepeat, repeat: Repeat) -> Finding:
    """The finding of a repeat that is half recognised, or not at all although it must be."""
    usual, kind = request.usual, found.repeated[0].kind
    call = next((one for one in usual.writes if usual.may_touch(one, kind.place)), [*usual.calls][-1])
    aim = Aim(call, LOST_REQUEST if call.callee == SQLITE else LOST_REPLY)
    done = clauses(found.repeated, call)
    if found.recognised:
        kept = name_of(found.recognised[0].kind)
        evidence = f"If {request.name} is sent again, {kept} stays as it is, but {done}."
        title, advice = "A repeat is only half recognised", f"Do this work only if {kept} has changed."
    else:
        evidence = f"If {request.name} is sent again, {done}. {found.why}"
        title = "A repeat is not recognised"
        advice = "Note under a unique key that it was done, in the same transaction as the work."
    return replace(
        _begun(aim, evidence, repeat),
        kind="twice" if found.is_certain else "risk",
        cause="half-repeat",
        repeat=_expecting(repeat(aim.part, aim.way), "twice"),
        title=title,
        story=(Moment(actor=call.caller, call=call, result="again"),),
        advice=f"{advice}{_silenced_by(request, found.repeated)}{NOT_TRIED}",
        damage=damage_of(found.repeated),
        is_of_users_data=any(is_users_data(item, [request]) for item in found.repeated),
    )


def repeat_warning(request: Request, moved: list[Item], repeat: Repeat) -> Finding:
    """The finding of a repeat that moves an amount again, which may be meant."""
    found = HalfRepeat([], moved, True, "Only you know whether that is meant.")
    return replace(
        repeat_finding(request, found, repeat),
        cause=REPEATED_AMOUNT,
        severity="warning",
        title="A repeat charges or counts again",
        advice=f"If {request.name} must work only once, list it under once in polyarch.yaml, and let it "
        "recognise a repeat by a unique key.",
    )


class Cause(NamedTuple):
    """The words for a bug that needs no fault."""

    name: str
    title: str
    advice: str


def order_finding(
    cause: Cause, evidence: str, order: Sequence[Request | None], wrong: Item, repeat: Repeat
) -> Finding:
    """The finding of two requests that come one after the other.  None stands for one that is not tested."""
    story = []
    for actor, write in zip(("first", "second"), order):
        if write is not None:
            usual = write.usual
            touching = (call for call in usual.writes if usual.may_touch(call, wrong.kind.place))
            call = next(touching, [*usual.calls][-1])
            story.append(Moment(actor=actor, call=call, result=write.samples[0].answers[0].status))
    call, offer = story[-1].call, _silenced_by(next(filter(None, order)), [wrong])
    return Finding(
        kind="race", part=call.caller, fault=RACE, service=call.caller, request=call.request,
        call=str(call), cause=cause.name, title=cause.title, evidence=evidence, story=tuple(story),
        repeat=repeat(call.caller, RACE), advice=cause.advice + offer + NOT_TRIED, damage=damage_of([wrong]),
    )  # fmt: skip


def lost_edit(edit: Edit) -> Item:
    """The words for a change that a later write has undone."""
    old, new = (_described(edit, value) for value in (edit.old, edit.new))
    is_private = "another value" in (old, new)
    ending = "lacks its new value" if is_private else f"is {old} instead of {new}"
    return Item("missing", edit.kind, f"{name_of(edit.kind)} {ending} in the end")


def _described(edit: Edit, value: object) -> str:
    if isinstance(value, int | float) and not isinstance(value, bool):
        return described(edit.kind.column, float(value))
    return described(edit.kind.column, None if value is None else str(value))


def _silenced_by(request: Request, wrong: Sequence[Item], done: Sequence[Item] = ()) -> str:
    """Half-done work is silenced by either half.  What a page shows must be exact."""
    halves = [wrong, [*done, *(one for one in wrong if one.state != "missing")]] if done else [wrong]
    places = {item.kind.place for item in (*wrong, *done)}
    steps = request.journey.shown if isinstance(request, Shown) else ()
    visible = {place for place in places if is_on_a_page(steps, place)}
    halves = [half for half in halves if not any(item.kind.place in visible for item in half)]
    if not halves:
        return ""
    entries = min(
        ({one.ignore: None for one in half} for half in halves), key=lambda one: ("" in one, len(one))
    )
    return ignoring([*entries]) if len(entries) <= _MOST_ENTRIES and "" not in entries else ""


def _cause(result: Result) -> str:
    recovery, wrong = result.seen.recovery, result.judgement.wrong
    if result.outcome == "stuck":
        cures = {"unlock": "lock-without-expiry", "restart": "no-reconnect"}
        return cures.get(recovery.cure, "no-restart-policy" if recovery.crashed else "no-answer")
    if any(one.state == "erased" for one in wrong):
        return "erased-at-start"
    if result.is_retry:
        return "user-retry"
    if result.outcome == "twice":
        return "outside-retry" if all(one.kind.unit == "call" for one in wrong) else "retry"
    aim = result.aims[0]
    if aim.way == LATE and not result.confirmed:
        return "late-arrival"
    if aim.way == REFUSED and result.confirmed and not all(item.kind.unit == "message" for item in wrong):
        return "ignored-refusal"
    if aim.way == KILLED and result.confirmed and all(item.kind.place.table == MAIL for item in wrong):
        return _cause_of_a_dropped_job(result)
    if any(half and all(one.kind.unit == "call" for one in half) for half in (wrong, result.judgement.right)):
        return "outside-work"
    if all(one.kind.unit == "message" for one in wrong):
        return "unsent-message"
    if not result.request.usual.is_awaited(result.aims[0].call) and result.confirmed:
        return _cause_of_a_dropped_job(result)
    return "swallowed-error" if result.confirmed else "not-atomic"


def _cause_of_a_dropped_job(result: Result) -> str:
    """A service that a worker calls takes no jobs, so the worker has ignored its failure."""
    usual, program = result.request.usual, result.aims[0].call.caller
    is_called = any(call.caller in usual.workers and call.callee == program for call in usual.calls)
    return "swallowed-error" if is_called and program not in usual.workers else "job-taken"


def _consequence(result: Result, cause: str) -> str:
    recovery, found = result.seen.recovery, result.judgement
    if recovery.crashed and cause == "no-restart-policy":
        return (
            f"{recovery.crashed[0]} crashes, and nothing starts it again: {recovery.crashed[1].rstrip('.')}"
        )
    if result.outcome == "stuck":
        locks = " and ".join(str(place_of(one)) for one in recovery.locks[:2])
        stays = (
            "for more than a minute" if all(one.expires for one in recovery.locks) else "without an expiry"
        )
        return {
            "unlock": f"the key {locks} stays {stays}, and later visits fail until it is deleted",
            "restart": "later visits fail or stay undone until the programs are restarted",
            "": f"the user gets no answer within {result.seen.answers[0].seconds:.0f} s",
        }[recovery.cure]
    if cause == "erased-at-start":
        return f"earlier data is gone when it has started again: {found.wrong[0].clause}"
    if result.message:
        words = " ".join(result.message)
        return f'the redirect is as usual, but its page has the new words "{words}", and nothing is stored'
    told = "the user sees a success" if result.confirmed else "the user sees an error"
    if result.confirmed and (status := result.seen.answers[-1].status) >= "400":
        told = f"the user gets the usual {status}"
    work = {"twice": "is done twice", "lost": "is lost"}.get(result.outcome, "is only partly done")
    halves = found.right if result.outcome == "partial" else (), found.wrong
    if len(halves[0]) > 1:  # rows of one table on both sides would read as a contradiction
        places = {one.kind.place for one in found.wrong}
        halves = [one for one in halves[0] if one.kind.place not in places] or halves[0], found.wrong
    said = ", while ".join(
        clauses(users_data_first(items, [result.request]), result.aims[0].call) for items in halves if items
    )
    if len({name_of(one.kind) for half in halves for one in half[:2]}) == 1 and all(halves):
        said += " elsewhere" if found.wrong[0].kind.verb in ("rise", "fall", "set") else " besides"
    key = ", without a common idempotency key" if cause == "outside-retry" else ""
    return f"{told}, but the work {work}: {said}{key}"


def race_premise(pair: Pair, call: Call, repeat: Repeat) -> Finding:
    """``If a second POST /redeem runs just before the first sends UPDATE cards``"""
    whose = "the first" if pair.second and pair.second.request.name == pair.first.name else pair.first.name
    if pair.holds_worker:
        other = pair.other if pair.second else f"another copy of {call.caller} or a timer"
        return _begun(Aim(call, RACE), f"If {other} runs just before {call.caller} sends {call.name}", repeat)
    edge = (
        f", after {counted(pair.repeats, 'earlier one')}, when only one more is allowed"
        if pair.repeats
        else ""
    )
    return _begun(
        Aim(call, RACE),
        f"If {pair.other} runs just before {whose} sends {_name_of(call)}{edge}",
        repeat,
    )


def race_finding(pair: Pair, seen: Observation, found: Overlap, repeat: Repeat) -> Finding:
    """The finding of a race."""
    held, requests = seen.aims[0].call, [sent.request for sent in pair.sent]
    begun, accepted = race_premise(pair, held, repeat), accepted_in(seen).total()
    said = [("both fail", "one fails", "both succeed")[accepted]] if pair.second else []
    said += (
        [clauses(users_data_first(found.wrong, requests), held)]
        if found.wrong
        else [f"{read} then gives another answer" for read in found.reads[:1]]
    )
    serial = "That happens in neither order if they run one after the other."
    if accepted_in(found.nearest.samples[0]).total() < accepted:
        which = "the second" if found.nearest.samples[0].answers[0].accepted else "one"
        serial = f"One after the other, {which} is refused."
    store = damaging_call(pair, seen, found.wrong).callee
    product = pair.first.usual.context.products.get(store, store)
    advice = _STALE if found.reads and not found.wrong else _RACE.format(_ONE_STEP.get(product, _ELSEWHERE))
    if found.errors:
        failed = found.errors[0]
        said = [f"{failed.request} gets {failed.status if failed.status.isdigit() else 'no answer'}"]
        serial, advice = "One after the other, neither fails in that way.", _ERROR
        if errors_in(found.nearest.samples[0]):
            serial = "A plain double click ends in the same way."
    elif found.is_mixed_up:
        said, advice = ["one user gets a part of the other's answer"], _SHARED
    elif pair.holds_worker and pair.second is None:
        serial, advice = "A single copy does not do that.", _CLAIM
    elif pair.second is None:
        serial, advice = "It gets its job before the request has stored its work.", _EARLY_JOB
    return replace(
        begun,
        evidence=f"{begun.evidence}, {' and '.join(said)}. {serial}",
        cause=RACE_ERROR if found.errors else "race",
        title=race_title(pair, seen, found),
        story=race_story(pair, seen, found.wrong),
        damage=race_damage(seen, found),
        pieces=pieces_of(found.wrong, found.nearest.compare(seen)),
        is_of_users_data=any(is_users_data(item, requests) for item in found.wrong),
        afterwards=afterwards(seen),
        rows=changed_rows(seen.changes, found.wrong),
        sequence=sequence_of(pair.first, seen) if pair.holds_worker or not pair.second else (),
        repeat=_expecting(begun.repeat, RACE),
        other=pair.second.request.name if pair.second else "",
        advice=advice + _silenced_by(pair.first, found.wrong) + NOT_TRIED,
    )


def about_the_lock(finding: Finding) -> Finding:
    """With the remedy for a request that has met SQLite's write lock."""
    advice = (
        "SQLite does not wait for its write lock in a transaction that has already read something. "
        "Start the transaction with BEGIN IMMEDIATE; in Django, set transaction_mode to IMMEDIATE."
    )
    return replace(finding, advice=advice)


def race_damage(seen: Observation, found: Overlap) -> tuple[str, ...]:
    """All that is wrong after an overlap."""
    if found.errors:
        return (SERVER_ERROR,)
    if found.is_mixed_up:
        return (MIXED_UP,)
    damage = *damage_of(found.wrong, found.nearest.compare(seen)), *(f"stale {read}" for read in found.reads)
    return damage if accepted_in(seen) <= accepted_in(found.nearest.samples[0]) else (*damage, BYPASSED)


def race_record(pair: Pair, seen: Observation, found: Overlap) -> Race:
    """The order of both requests' calls, and the rows that differ."""
    held = next(at for at, one in enumerate(seen.calls) if one.struck)
    names = [f"{one.call.callee}: {one.call.name}" for one in seen.calls]
    changes = tuple(one for one in differences(found.nearest, seen) if one.usual != one.observed)
    released = held + 1 + seen.overlapped
    return Race(
        first=pair.first.name, second=pair.other, before=tuple(names[:held]),
        during=tuple(names[held + 1 : released]), after=(names[held], *names[released:]), changes=changes,
    )  # fmt: skip
