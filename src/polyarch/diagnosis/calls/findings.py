"""Puts the result of a fault at a call into words."""

from __future__ import annotations

import shlex
from typing import cast

from msgspec.structs import replace

from polyarch.components.call_faults import DELIVERY
from polyarch.components.call_names import without_values
from polyarch.diagnosis.calls.aims import AT_A_CALL, Aim
from polyarch.diagnosis.calls.learning import Request
from polyarch.diagnosis.calls.record import Difference
from polyarch.diagnosis.calls.striking import Result
from polyarch.diagnosis.findings import NOT_TRIED, Repeat
from polyarch.diagnosis.record import Finding, Kind
from polyarch.diagnosis.rows import EXPIRING

_ADVICE = {
    "retry": "The work is repeated: give each write a key, and ignore a key that was seen before.",
    "job-taken": "Nothing hands the job to {caller} again: keep it in a queue until its work is stored.",
    "swallowed-error": "The failed call is reported as a success: pass the error on, or use an outbox.",
    "not-atomic": (
        "Make these writes one transaction, or record the intent first and let a later step complete or undo "
        "them. If some of this data may be wrong, list it under ignore."
    ),
    "lock-without-expiry": "Give the lock a short expiry, in case {caller} never releases it.",
    "no-reconnect": "Let {caller} reconnect after a failed call, or exit under a restart policy.",
    "no-restart-policy": "Let {caller} handle the error of a failed call, or set restart: unless-stopped.",
    "erased-at-start": "Let {caller} keep the existing data when it starts.",
    "unsent-message": (
        "Store the message in the same transaction as the data, and publish it from there (an outbox). If it "
        "may be lost, list its channel or its broker under ignore."
    ),
    "left-behind": "Look for data that the interrupted request has left behind, such as a lock.",
}


def clause(request: Request, aim: Aim) -> str:
    """``the reply to call 7 of POST /checkout (orders → payments: POST /pay) is lost``"""
    call, calls = aim.call, list(request.calls)
    which = f"call {calls.index(call) + 1}" if call in calls else "a further call"
    words = f"{which} of {call.request} ({call.caller} → {call.callee}: {call.name})"
    text = AT_A_CALL[aim.way].clause.format(call=words, caller=call.caller)
    return text.removeprefix("the reply to ") if call.name == DELIVERY else text


def premise(result: Result, repeat: Repeat) -> Finding:
    """A finding whose evidence has only the faults so far."""
    aim = result.aims[0]
    head, option, rest = repeat(aim.part, aim.way).partition(" --parts ")
    return Finding(
        kind="partial", part=aim.part, fault=aim.way, service=aim.call.caller, request=aim.call.request,
        call=str(aim.call), advice="",
        evidence="If " + " and ".join(clause(result.request, one) for one in result.aims),
        repeat=f"{head} --call {shlex.quote(str(aim.call))}{option}{rest}" if head else "",
    )  # fmt: skip


def finding_of(result: Result, repeat: Repeat) -> Finding:
    """The finding of a wrong outcome."""
    begun, cause = premise(result, repeat), _cause(result)
    service = result.crashed[0] if result.crashed else begun.service
    return replace(
        begun, kind=cast("Kind", result.outcome), evidence=f"{begun.evidence}, {_consequence(result)}.",
        cause=cause, service=service, advice=_ADVICE[cause].format(caller=service) + NOT_TRIED,
    )  # fmt: skip


def differences(result: Result) -> tuple[Difference, ...]:
    """What the request has changed, beside what it usually changes."""
    read = [] if result.found is None else [Difference("results of the read-back", 1, result.found)]
    changes = result.request.effect.differences(result.change).items()
    unsent = (Difference(f"messages to {call.callee} ({call.name})", 1, 0) for call in result.unsent)
    return *(Difference(str(figure), *pair) for figure, pair in changes), *unsent, *read


def _cause(result: Result) -> str:
    if result.crashed:
        return "no-restart-policy"
    if result.outcome == "stuck":
        return {"unlock": "lock-without-expiry", "restart": "no-reconnect"}.get(result.cure, "left-behind")
    if result.erased(result.change):
        return "erased-at-start"
    if result.outcome == "twice":
        return "retry"
    if result.unsent:
        return "unsent-message"
    if not result.request.is_awaited(result.aims[0].call):
        return "job-taken"
    return "swallowed-error" if result.confirmed else "not-atomic"


def _consequence(result: Result) -> str:
    if result.crashed:
        return f"{result.crashed[0]} crashes, and nothing starts it again: {result.crashed[1].rstrip('.')}"
    if result.outcome == "stuck":
        locks = " and ".join(f"{without_values(row.name)} in {store}" for store, row in result.locks[:2])
        expires = all(row.unit == EXPIRING for _, row in result.locks)
        stays = "for more than a minute" if expires else "without an expiry"
        return {
            "unlock": f"the key {locks} stays {stays}, and later visits fail until it is deleted",
            "restart": "later visits fail or stay undone until the programs are restarted",
        }.get(result.cure, "later visits fail or stay undone, even after the programs are restarted")
    if gone := result.erased(result.change):
        return f"earlier data is gone when it has started again: {gone[0].told(0, result.change[gone[0]])}"
    told = "the user sees a success" if result.confirmed else "the user sees an error"
    work = {"twice": "is done twice", "lost": "is lost"}.get(result.outcome, "is only partly done")
    every = sorted(result.request.effect.differences(result.change).items(), key=lambda one: -one[1][0])
    changes = [  # one clause says enough about a column's labels
        one for at, one in enumerate(every) if all(one[0][:4] != other[:4] for other, _ in every[:at])
    ]
    right = [f.told(*pair) for f, pair in changes if pair[0] == pair[1] and result.outcome == "partial"]
    wrong = [f.told(*pair) for f, pair in changes if pair[0] != pair[1]]
    wrong += [f"{call.callee} never gets the message ({call.name})" for call in result.unsent[:1]]
    wrong = wrong or [f"the read-back {'finds it twice' if result.found else 'does not find it'}"]
    said = ", while ".join(" and ".join(clauses[:2]) for clauses in (right, wrong) if clauses)
    return f"{told}, but the work {work}: {said}"
