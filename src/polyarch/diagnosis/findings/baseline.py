"""Compares findings with those of an earlier record, and with targets.  Seconds mostly measure the machine,
so only kinds and damage are compared."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from pathlib import Path

import msgspec
from msgspec.structs import replace

from polyarch.core.redaction import redacted
from polyarch.diagnosis.findings.damage import has_same_rows
from polyarch.diagnosis.findings.record import KINDS, RACE_ERROR, REPEATED_AMOUNT, Diagnosis, Finding, Need
from polyarch.diagnosis.findings.request_names import is_called, without_number
from polyarch.diagnosis.oracle.aims import KILLED, LATE, LATE_JOBS, REFUSED, parse_call
from polyarch.diagnosis.oracle.call_records import UNJUDGED, Calls, Struck
from polyarch.diagnosis.oracle.outages import Wait
from polyarch.diagnosis.oracle.ways import EVENTS
from polyarch.experiment.results.run import load
from polyarch.experiment.results.targets import Judged

_READS = ("GET ", "HEAD ", "OPTIONS ", "tcp:")
_BY_CAUSE = ("dropped-on-stop", "dead-connections", "shared-threads")
"""These are new even if requests failed or waited in the same experiment of the baseline."""
_ACCOUNTED = ("user-retry", "no-answer", "outside-retry", "outside-work", "repeated-mail", "totals")
"""Only a release that accounts for every write looks for these."""
_OF_WIDER_RACES = ("race-error", "half-repeat", "crash-at-call")
"""Only a release that counts its experiments looks for these."""
_OF_LATE_JOBS = ("late-job", "poisoned-queue")
_STOPS = ("fails", "hangs")
_MANY = 10
"""Fewer writes may be in a queue by chance when a store that is known to lose its data is killed."""
_LISTED = 4
"""The rows of a finding are from at most so many tables."""
_TARGET = re.compile(rf"\s*(?:findings\.)?({'|'.join(KINDS)}|findings)\s*(<=|==|=|<)\s*(\d+)\s*")
LOST_VERDICTS = "the faults at the calls of {} were judged in the baseline, and some are not now"


def read_baseline(file: str | Path) -> Diagnosis:
    """An earlier record; ``ValueError`` if it cannot serve as a baseline."""
    baseline = load(file, Diagnosis)
    if baseline.findings is None or baseline.interrupted:
        why = "was interrupted" if baseline.interrupted else "is from a release without findings"
        raise ValueError(f"--baseline: the run in {file} {why}: record it again with --json")
    return baseline


def is_new(finding: Finding, stopped: bool, baseline: Diagnosis, lost: int = 0) -> bool:
    """Whether the baseline has nothing as bad for this part and fault.  ``stopped``: whether some kind of
    request did not work at all.  ``lost``: the number of confirmed writes that the experiment lost."""
    if finding.cause == REPEATED_AMOUNT and baseline.calls:
        return not any(_same(name, finding.request) for name in baseline.calls.done_again)
    if finding.damage and knows_damage(baseline):
        return not _is_accepted(finding, baseline)
    olds = [old for old in baseline.findings or () if old.severity in ("error", finding.severity)]
    if finding.cause == "race" and _damages_other_tables(finding, baseline):
        return True
    place = finding.part, finding.fault
    known = [one for one in olds if (one.part, one.fault) == place]
    cards = baseline.events if finding.fault in EVENTS else baseline.failures
    card = next((card for card in cards if (card.role, card.way) == place), None)
    if finding.cause == "totals":  # under load, chance decides which fault shows it
        return not any(one.kind == finding.kind for one in olds)
    if finding.kind == "risk" and finding.call:
        return not any(one.cause == finding.cause and _same(one.request, finding.request) for one in olds)
    if finding.cause == "race-error":  # the search of a pair ends at wrong data, so a record may lack it
        return not any(one.kind == "race" and _same(one.request, finding.request) for one in olds)
    if finding.cause in ("race", "user-retry", "repeated-mail", *_OF_WIDER_RACES):
        same = (one for one in olds if (one.kind, one.cause) == (finding.kind, finding.cause))
        return not any(_same(one.request, finding.request) for one in same)
    if finding.call and finding.cause != "invariant" and (outcomes := _at_its_call(finding, baseline)):
        return finding.kind not in outcomes
    if finding.call:
        return not any(one.kind == finding.kind and _same(one.request, finding.request) for one in known)
    if finding.cause in _BY_CAUSE:
        return not any(one.cause == finding.cause for one in known)
    if finding.kind == "risk":
        return not any(one.cause == finding.cause or one.kind == "lost" for one in known)
    if finding.kind in ("down", "slow") and card is not None:
        # A few requests more or fewer decide whether there is a finding, but they make it no worse.
        failed = card.lost + card.unknown > 0
        if finding.kind == "slow":
            return not (failed or card.recovery_s != 0 or any(one.kind == "slow" for one in known))
        failed = failed or any(one.kind == "down" for one in known)
        return not failed or (stopped and finding.fault == "crash" and not card.stopped)
    if (
        finding.kind == "lost"
        and lost >= _MANY
        and not (card and card.consequences and card.consequences.lost)
    ):
        return True  # the baseline lost only other data, such as sessions
    service = finding.service if finding.kind == "stuck" else None
    return not any(one.kind == finding.kind and service in (None, one.service) for one in known)


def knows_damage(baseline: Diagnosis) -> bool:
    """Records before 0.5.0 do not."""
    return any(old.damage for old in baseline.findings or ())


def predates(baseline: Diagnosis, finding: Finding) -> bool:
    """Whether the baseline is from a release that lacked the experiment of this finding."""
    calls = baseline.calls or Calls()
    if LATE_JOBS in (*calls.made, *calls.not_made) or not finding.call:
        return False
    is_a_quick_kill = finding.fault == KILLED and baseline.quick
    return is_a_quick_kill or finding.fault in (REFUSED, LATE) or finding.cause in _OF_LATE_JOBS


def _is_accepted(finding: Finding, baseline: Diagnosis) -> bool:
    """Whether the same requests did all of this damage in the baseline, and no more mildly."""
    own = [old for old in baseline.findings or () if _has_the_same_actors(old, finding)]
    if finding.severity == "error":
        own = [old for old in own if old.severity == "error"]
    elif finding.cause == RACE_ERROR:  # beside wrong data, it is not always reported
        return any(old.kind == "race" for old in own)
    # What a retry completes is a milder form of half-done work.
    kinds = (finding.kind, "partial") if finding.kind == "risk" else (finding.kind,)
    own = [old for old in own if old.kind in kinds]
    accepted = {redacted(name) for old in own for name in old.damage}
    return {*map(redacted, finding.damage)} <= accepted and has_same_rows(finding.pieces, own)


def _has_the_same_actors(old: Finding, new: Finding) -> bool:
    """Either request of a race may be the one that is held."""
    if old.other != old.request and _same(old.request, new.other) and _same(old.other, new.request):
        return True
    return old.service == new.service and _same(old.request, new.request) and _same(old.other, new.other)


def _damages_other_tables(finding: Finding, baseline: Diagnosis) -> bool:
    """An older record has the rows of only the first race of each pair."""
    same = [
        old
        for old in baseline.findings or ()
        if old.cause == "race" and _has_the_same_actors(old, finding) and _same(old.call, finding.call)
    ]
    premise = _premise_of(finding)
    known = {row.table for old in same if _premise_of(old) == premise for row in old.rows}
    return 0 < len(known) < _LISTED and any(row.table not in known for row in finding.rows)


def _premise_of(race: Finding) -> tuple[str, bool]:
    """Who runs meanwhile, and whether that is for the last item."""
    return race.evidence.partition(" runs ")[0], "only one more is allowed" in race.evidence


def recognised_a_repeat(baseline: Diagnosis | None, request: str) -> bool:
    """Whether the baseline has sent a request twice, and the second did nothing."""
    if baseline is None or baseline.calls is None:
        return False
    calls = baseline.calls
    if any(_same(name, request) for name in calls.done_again):
        return False
    if "repeats" not in calls.made:  # an older record tells it only through a race
        clicks = (old for old in baseline.findings or () if old.title == "A double click succeeds twice")
        return any(_same(old.request, request) for old in clicks)
    names = (write.request for write in calls.tested if _same(write.request, request))
    return any(baseline.verdict(name, "twice") == "ok" for name in names)


def _at_its_call(finding: Finding, baseline: Diagnosis) -> set[str]:
    """The baseline's outcomes of this fault at calls of this name, whose numbers change with the code.  A
    call that it lacks has done no harm.  Empty if it has no verdict."""
    call, requests = parse_call(finding.call), baseline.calls.requests if baseline.calls else ()
    calls = [one for r in requests if _same(r.request, call.request) for one in r.calls]
    same = [one for one in calls if _same(str(replace(one.call, occurrence=call.occurrence)), finding.call)]
    if calls and not same:
        return {"nothing"}
    return {str(s.outcome) for one in same for s in one.struck if s.fault == finding.fault} - {*UNJUDGED}


def _same(stored: str, name: str) -> bool:
    return is_called(name, stored)


def was_examined(finding: Finding, baseline: Diagnosis, *, prolonged: bool, quick: bool) -> bool:
    """Whether the baseline's run could have had this finding.  A service that it lacked counts as examined.
    ``prolonged``: whether the fault stayed until timeouts fired, which it did not in earlier releases."""
    if finding.cause == "invariant":
        return True
    if finding.cause in _OF_WIDER_RACES and not (baseline.calls and baseline.calls.experiments):
        return False
    if finding.kind == "race":
        parts = {finding.part, finding.service} & {*baseline.examined.get("race", ())}
        return bool(parts) and (quick or not baseline.quick)
    if finding.cause in _ACCOUNTED and not (baseline.calls and baseline.calls.writes):
        return False
    way = "crash" if finding.fault == "replace" else finding.fault
    if finding.call and baseline.quick:  # it has lost replies besides its kills, and no other fault at a call
        way = "crash" if quick or way == "mute" else ""
    if not baseline.examined:
        longer = prolonged and (way != "crash" or finding.kind in ("down", "slow"))
        if finding.call or finding.kind == "partial" or longer:
            return False
    parts = {*baseline.examined.get(way, ()), *(card.role for card in baseline.failures if card.way == way)}
    if "." in finding.part:  # an outside host is never among the services
        return finding.part in parts
    return finding.part in parts or (bool(parts) and all(one.name != finding.part for one in baseline.parts))


def is_new_need(need: Need, baseline: Diagnosis) -> bool:
    """Whether a request stops without a part, and did without it in the baseline."""
    if need.effect not in _STOPS:
        return False
    for one in baseline.needs:
        if (one.part, one.fault) == (need.part, need.fault) and _same(one.request, need.request):
            return one.effect not in _STOPS
    if need.fault != "crash":
        return False
    for card in (card for card in baseline.failures if (card.role, card.way) == (need.part, "crash")):
        for kind in (kind for kind in (*card.stopped, *card.working) if _same(kind, need.request)):
            return kind in card.working
    asked = baseline.proof.asked if baseline.proof else ()
    return any(
        _same(one.request, need.request) and not one.no_verdict and need.part not in one.reaches
        for one in asked
    )


def compared_timeout(finding: Finding, waits: Sequence[Wait], baseline: Diagnosis) -> Finding:
    """The finding of a missing timeout, compared with the baseline's measurement for the same request, or
    else for the same two services."""
    same = [one for one in baseline.timeouts if (one.caller, one.part) == (finding.service, finding.part)]
    old = min(
        same,
        key=lambda one: (not _same(one.request, finding.request), one.timeout_s is not None),
        default=None,
    )
    if old is None or old.timeout_s is None:
        return msgspec.structs.replace(finding, new=old is None)
    if old.timeout_s > max(wait.waited_s for wait in waits):  # this run has not waited as long
        return finding
    lost = f" This call has lost its timeout, which was {old.timeout_s:g} s." * (
        _same(old.request, finding.request)
    )
    return msgspec.structs.replace(finding, new=True, evidence=finding.evidence + lost)


def weaker_than(found: Diagnosis, baseline: Diagnosis) -> list[str]:
    """What the baseline's experiment could see, and this one cannot."""
    before = {part.name for part in baseline.parts if part.exercised}
    said = [
        f"{p.name} was exercised in the baseline, and is not now"
        for p in found.parts
        if p.name in before and not p.exercised
    ]
    if baseline.writes_checked and not found.writes_checked:
        said.append("writes were checked in the baseline, and none is now")
    if found.reached and baseline.reached:
        before = {table for table, writes in baseline.reached.tables.items() if writes}
        if lost := [
            table for table, writes in found.reached.tables.items() if table in before and not writes
        ]:
            said.append(f"the baseline's journey changed {', '.join(lost)}, and this one does not")
    if found.calls and baseline.calls:
        if found.calls.writes and baseline.calls.writes:
            known = {*map(redacted, baseline.calls.writes.where)}
            hidden = (name for name in found.calls.writes.where if redacted(name) not in known)
            said += [f"a write is not visible ({name}), unlike in the baseline" for name in hidden]
        said += [
            LOST_VERDICTS.format(name)
            for name in found.calls.unjudged
            if _has_lost_verdicts(name, found.calls, baseline.calls)
        ]
    return said


def _has_lost_verdicts(request: str, now: Calls, before: Calls) -> bool:
    """Whether a kind of fault was judged at all calls of a request, and no longer is."""

    def faults(calls: Calls) -> list[Struck]:
        return [s for r in calls.requests if _same(r.request, request) for c in r.calls for s in c.struck]

    old, new = faults(before), faults(now)
    open_ones = ("late", "unclear") if before.writes else ("late",)
    ways = {one.fault for one in old} - {one.fault for one in old if one.outcome in ("late", "unclear")}
    return any(one.outcome in open_ones and one.fault in ways for one in new) if new else bool(ways)


def expectations(
    expect: str | Sequence[str], kinds: Collection[str] = (*KINDS, "findings")
) -> tuple[list[str], list[str]]:
    """The targets for findings, and those for the steady load.  ``lost=0`` is both."""
    texts = [expect] if isinstance(expect, str) else list(expect)
    ours = [text for text in texts if (found := _TARGET.fullmatch(str(text))) and found[1] in kinds]
    return ours, [text for text in texts if text not in ours or text.strip().startswith("lost")]


def unmeasured(found: Diagnosis) -> set[str]:
    """The kinds of findings that a run could not have noticed."""
    if found.moves:
        return {*KINDS, "findings"} if found.undecided else set()
    if found.calls and found.calls.judged:
        return set()
    if found.calls and found.calls.raced and not found.experiments:
        return {kind for kind in KINDS if kind != "race"}
    if not found.failures and not found.events:
        return {*KINDS, "findings"}
    asked = found.proof.asked if found.proof else ()
    if all(one.no_verdict or one.request.startswith(_READS) for one in asked):
        return set()
    if found.writes_checked or (found.calls and found.calls.loads):
        return {"partial"}
    return {"partial", "twice"} if found.stores_checked else {"partial", "lost", "twice"}


def judged(
    targets: Sequence[str],
    findings: Sequence[Finding],
    unknown: Collection[str] = (),
    calls: Calls | None = None,
) -> tuple[Judged, ...]:
    """Whether there are few enough findings of each kind.  ``unknown``: see ``unmeasured``."""
    findings = [
        one for one in findings if (one.kind, one.fault) != ("risk", "power")
    ]  # nothing promised that
    found = []
    for kind, relation, number in (match.groups() for match in map(_TARGET.fullmatch, targets) if match):
        n, most = sum(kind in (one.kind, "findings") for one in findings), int(number)
        met = n < most if relation == "<" else n <= most if relation == "<=" else n == most
        name = kind if kind == "findings" else f"findings.{kind}"
        target, unseen = f"{name}{relation}{number}", kind in unknown and not n
        why = "no write was read back" if kind in ("lost", "twice") else "no part was broken"
        why = "no fault at a call was judged" if kind == "partial" else why
        if gap := (calls or Calls()).unknown(kind):
            unseen, why = met or not n, why if unseen and kind != "race" else gap
        found.append(Judged(target, None, reason=why) if unseen else Judged(target, met, float(n)))
    return tuple(found)


def as_of_a_visit(finding: Finding) -> Finding:
    """The finding under the name that it would have had before 0.6.0, when ``run`` had one name for all that
    a step of a visit writes."""
    names = {field: without_number(getattr(finding, field)) for field in ("request", "other", "call")}
    return replace(finding, **names)
