"""Makes one record of the outages under a load and of the experiments on single writes."""

from __future__ import annotations

import re
from collections.abc import Iterator

from msgspec.structs import replace

from polyarch.core import Verdict
from polyarch.diagnosis.checks.journey_record import UNREACHED
from polyarch.diagnosis.checks.writes.results import NO_WRITE
from polyarch.diagnosis.copy.invariants import NO_FAULT
from polyarch.diagnosis.findings.baseline import LOST_VERDICTS
from polyarch.diagnosis.findings.merging import combined, ranked
from polyarch.diagnosis.findings.record import REPEATED_AMOUNT, Diagnosis
from polyarch.diagnosis.oracle.call_records import Calls, RequestCalls
from polyarch.own_systems.requests.job import CONFIRMED, ONCE
from polyarch.runtimes.links.protocols.names import may_write

NOTHING_APPLIES = "none of the chosen kinds of fault applies to the chosen parts"


def joined(outages: Diagnosis, writes: Diagnosis) -> Diagnosis:
    """The record of both."""
    assert writes.calls is not None
    settled = {NO_WRITE, NOTHING_APPLIES} if writes.calls.experiments else {NO_WRITE}
    under_load = outages.calls or Calls()
    calls = joined_calls(under_load, writes.calls)
    settled |= {LOST_VERDICTS.format(name) for name in under_load.unjudged if name not in calls.unjudged}
    undecided = [reason for reason in (*outages.undecided, *writes.undecided) if reason not in settled]
    remarks = [*outages.remarks, *(remark for remark in writes.remarks if UNREACHED not in remark)]
    remarks = [remark for remark in remarks if not remark.endswith(NO_FAULT)]
    of_writes = {verdict.name: verdict for verdict in writes.run.verdicts}
    verdicts = [of_writes.get(v.name, v) if v.detail == NO_FAULT else v for v in outages.run.verdicts]
    verdicts += [verdict for verdict in writes.run.verdicts if verdict.detail != NO_FAULT]
    found = replace(
        outages,
        calls=calls,
        findings=ranked([*(writes.findings or ()), *(outages.findings or ())]),
        run=replace(outages.run, verdicts=tuple(combined(verdicts))),
        remarks=tuple(dict.fromkeys(remarks)),
        undecided=tuple(dict.fromkeys(undecided)),
        reached=writes.reached,
        dropped=outages.dropped | writes.dropped,
        unreached=tuple(name for name in outages.unreached if name in writes.unreached),
        interrupted=outages.interrupted or writes.interrupted,
    )
    return with_call_verdicts(found)


def joined_calls(under_load: Calls, single: Calls) -> Calls:
    """The calls of both parts.  A visit loses its gaps under load if its calls were broken one by one."""
    struck = [request for request in single.requests if any(call.struck for call in request.calls)]
    uncovered = {visit.request for visit in under_load.requests if not any(_covers(r, visit) for r in struck)}
    covered = {visit.request for visit in under_load.requests} - uncovered
    covered |= {request.request for request in struck} - uncovered
    gaps = [gap for gap in under_load.gaps if gap.request not in covered]
    limits = under_load.without_gaps(lambda _: True).limits
    calls = replace(single, loads=under_load.loads, limits=(*single.limits, *limits))
    if not single.requests:
        calls = replace(calls, writes=under_load.writes or single.writes)
    return calls.with_new_gaps(gaps).with_visits()


def _covers(write: RequestCalls, visit: RequestCalls) -> bool:
    """Whether a request of the journey has the route and the writes of a step of a visit."""
    parts = re.split(r"\{.*?\}", visit.request.partition("?")[0])
    route = "[^/]*".join(map(re.escape, parts))
    own = {result.call.name for result in visit.calls if may_write(result.call.name)}
    has_its_route = re.fullmatch(route, re.split(r"\?| \(", write.request)[0])
    return bool(has_its_route) and own <= {result.call.name for result in write.calls}


def with_call_verdicts(found: Diagnosis) -> Diagnosis:
    """An audit of the load does not clear what a single write has shown, or has left open."""
    verdicts = tuple(next(_objections(found, verdict), verdict) for verdict in found.run.verdicts)
    return replace(found, run=replace(found.run, verdicts=verdicts))


def _objections(found: Diagnosis, verdict: Verdict) -> Iterator[Verdict]:
    kind = {CONFIRMED: "lost", ONCE: "twice"}.get(verdict.name)
    if kind is None or not verdict.holds:
        return
    for finding in found.findings or ():
        is_its_business = kind == "twice" or finding.call  # a store may lose data that no read-back needs
        if finding.kind == kind and is_its_business and finding.cause != REPEATED_AMOUNT:
            yield Verdict(verdict.name, False, finding.evidence, promised=False)
    if kind == "twice" and found.calls and (gap := found.calls.unknown(kind)):
        yield Verdict(ONCE, None, gap)
