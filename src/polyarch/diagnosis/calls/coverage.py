"""Says which calls were hit, and what the experiments could not see."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from polyarch.components.call_names import OPAQUE, may_write
from polyarch.diagnosis.calls.figures import Figure
from polyarch.diagnosis.calls.findings import clause, differences
from polyarch.diagnosis.calls.learning import Request
from polyarch.diagnosis.calls.record import UNJUDGED, CallResult, Calls, RequestCalls, Struck
from polyarch.diagnosis.calls.striking import Result
from polyarch.diagnosis.calls.visits import Visitor
from polyarch.diagnosis.key_names import key_prefix
from polyarch.diagnosis.stores import counted

_WHY = {
    "late": "its work still waited in a queue",
    "unclear": "the system compensated for it, which only an invariant can judge",
    "missed": "the call could not be found again",
}


def unseen_updates(request: Request, ignored: Sequence[str]) -> list[str]:
    """The tables that a request updates without a change that could be compared."""
    seen = {f.group.lower() for f in request.effect.usual}
    ignored = [*ignored, *map(str.lower, ignored)]
    seen |= {part for pattern in ignored for part in pattern.split(".")[:-1]}
    verbs: dict[Figure, set[str]] = {}
    for call in request.calls:
        words = call.name.lower().split()
        verbs.setdefault(Figure(call.callee, words[-1].rpartition(".")[2], "count"), set()).add(words[0])
    updated = (f for f, done in verbs.items() if done & {"update", "findandmodify"} and "delete" not in done)
    return [
        f"{f.group} in {f.store}" for f in updated if f.group not in seen and not any(map(f.matches, ignored))
    ]


def coverage(
    visitor: Visitor, requests: Sequence[Request], results: Sequence[Result], unjudged: Iterable[Request] = ()
) -> Calls:
    """The record of these experiments."""
    single = [one for one in results if len(one.aims) == 1]
    limits = *visitor.limits, *_unjudged(single), *_indistinct(requests), *_uncompared(visitor, requests)
    return Calls(
        requests=tuple(_of_request(one, [r for r in single if r.request is one]) for one in requests),
        hit=len({(one.request, one.aims[0].call) for one in single if one.outcome != "missed"}),
        judged=sum(one.outcome not in UNJUDGED and bool(one.request.effect.usual) for one in results),
        limits=tuple(dict.fromkeys(limits)),
        unjudged=tuple(dict.fromkeys(request.name for request in unjudged)),
    )


def _of_request(request: Request, results: Sequence[Result]) -> RequestCalls:
    calls = (
        CallResult(
            call=call, begin_ms=round(1e3 * timed.begin, 2), end_ms=round(1e3 * timed.end, 2),
            struck=tuple(_struck(one) for one in results if one.aims[0].call == call),
        )
        for call, timed in request.calls.items()
    )  # fmt: skip
    effect = {str(figure): usual for figure, (usual, _) in request.effect.differences({}).items()}
    return RequestCalls(request=request.name, calls=tuple(calls), effect=effect)


def _struck(one: Result) -> Struck:
    changes = () if one.outcome in ("nothing", "once", "missed") or one.crashed else differences(one)
    return Struck(
        fault=one.aims[0].way, outcome=one.outcome, confirmed=one.confirmed, changes=changes, note=one.note
    )


def _unjudged(results: Sequence[Result]) -> Iterator[str]:
    reasons: dict[str, list[Result]] = {}
    for one in (one for one in results if one.outcome in UNJUDGED):
        reasons.setdefault(one.note or _WHY[one.outcome], []).append(one)
    for why, (first, *others) in reasons.items():
        more = f" The same goes for {counted(len(others), 'other fault')}." if others else ""
        yield f"It is unknown what happens if {clause(first.request, first.aims[0])}: {why}.{more}"
    if patient := list(
        dict.fromkeys(one.note for one in results if one.note and one.outcome not in UNJUDGED)
    ):
        yield f"Held replies were delivered in the end: {'; '.join(patient)}."


def _indistinct(requests: Sequence[Request]) -> Iterator[str]:
    for request in requests:
        opaque = Counter(f"{one.caller} to {one.callee}" for one in request.calls if one.name in OPAQUE)
        for link in (link for link, n in opaque.items() if n > 1):
            yield f"The calls of {request.name} from {link} could be told apart only by their order."
        rare = [{c for c in one if c not in request.calls and may_write(c.name)} for one in request.samples]
        if sum(map(bool, rare)) > 1:
            one = min((call for calls in rare for call in calls), key=str)
            yield f"Some calls differ from visit to visit and could not be told apart, such as {one}."


def _uncompared(visitor: Visitor, requests: Sequence[Request]) -> Iterator[str]:
    if restless := sorted(
        {f"{key_prefix(f.place)} in {f.store}" for f in visitor.restless if f.measure != "set"}
    ):
        yield f"Not compared, because it changes without any request: {', '.join(restless[:5])}."
    if expiring := sorted({name for request in requests for name in request.expiring}):
        yield (
            f"Not compared, because it expires: {', '.join(expiring[:5])}. If that is more than a cache, "
            "only a read-back or an invariant can show that it is missing."
        )
    if moving := sorted({str(f) for request in requests for f in request.effect.moving}):
        yield f"Repeated work would not show in what changes by varying amounts: {', '.join(moving[:5])}."
    if edits := sorted(
        {f.place for request in requests for f in request.effect.usual if f.measure == "edit"}
    ):
        yield f"Repeated work would not show in texts and dates: {', '.join(edits[:5])}."
    if unseen := sorted({name for one in requests for name in unseen_updates(one, visitor.ignored)}):
        yield f"Not compared, because its updates change nothing that can be seen: {', '.join(unseen[:5])}."
    services = visitor.subject.services
    for name in (name for name in visitor.ended if not services[name].restarts):
        yield f"{name} exited after a failed call, and Polyarch started it again before comparing the data."
