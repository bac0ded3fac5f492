"""The record of what the stores' totals have shown about the writes of a load, and of what they could not."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator

from polyarch.diagnosis.checks.writes.calls.coverage import accounted, of_request
from polyarch.diagnosis.copy.journey import Request
from polyarch.diagnosis.findings.gate import ACCEPTS
from polyarch.diagnosis.findings.merging import UNMATCHED
from polyarch.diagnosis.oracle.call_records import PROMISED, Calls, Gap, Writes
from polyarch.diagnosis.oracle.checkers.accounting import Write
from polyarch.diagnosis.oracle.checkers.loads import LoadChecker
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.facts import Place, facts_of
from polyarch.diagnosis.outages.runner.learning import Learner
from polyarch.diagnosis.outages.runner.perform import Runner


def calls_under_load(runner: Runner, takes: Callable[[Request], bool]) -> Calls | None:
    """None unless the visits were learned.  A journey's own experiments close the gaps; see ``joined``."""
    if runner.limits is None:
        return None
    learner, totals = runner.learner, runner.loads.totals
    met = set()
    for request in learner.requests:
        if request.usual.effect.patterns and not request.usual.is_read:
            met.update(totals.met(request.label, request.usual))
    requests = [*filter(takes, learner.requests)]
    writes, gaps = writes_of_visits(learner, takes)
    calls = Calls(
        requests=tuple(of_request(request, ()) for request in requests if request.writes),
        limits=tuple(runner.limits),
        writes=writes,
        loads=sum(bool(totals.loads[at].answers) for at in met),
    )
    for request in requests:
        gaps += _gaps_under_load(totals, request)
    return calls.with_gaps(gaps)


def writes_of_visits(
    learner: Learner, takes: Callable[[Request], bool] = lambda _: True
) -> tuple[Writes, list[Gap]]:
    """Like ``accounted``, with the writes that could not be learned."""
    ignored = learner.visitor.context.ignored
    unlearned = []
    for name, why in learner.failed.items():
        unlearned.append((name, Write("ignored" if name in ignored else "hidden", name, why, name)))
    for call in learner.rare:
        why = f"{call.name} is sent only for some random values, and not when they are repeated"
        if call.request not in ignored:
            unlearned.append((call.request, Write("hidden", call.callee, why, call.name.split()[-1])))
    learned = [
        request for request in learner.requests if takes(request) and request.name not in learner.failed
    ]
    return accounted(learned, unlearned)


def _gaps_under_load(totals: LoadChecker, request: Request) -> Iterator[Gap]:
    name, usual = request.name, request.usual
    met = totals.met(request.label, usual)
    if name in usual.context.ignored or usual.is_read or not met or not usual.effect.patterns:
        return
    kinds = tuple(kind for kind in PROMISED if kind != "lost" or not usual.is_read_back)
    if why := totals.doubt(usual, met):
        yield Gap(name, kinds, f"No single call of {name} was broken, and under load {why}.")
    elif len(usual.effect.patterns) > 1:
        yield Gap(name, ("partial",), f"No fault was aimed between the writes of {name}.")


def unmatched(learner: Learner) -> Iterator[str]:
    """A warning for each entry of ``ignore`` that names nothing that was seen."""
    visitor, requests = learner.visitor, learner.requests
    if not visitor.context.ignored or not requests:
        return
    every = [seen for request in requests for seen in request.samples]
    every.append(Observation(changes=(*visitor.context.background, *visitor.context.of_reads)))
    names = {(Place(name, name), "") for name in (*visitor.subject.services, *learner.failed)}
    names |= {(Place("", one.name), "") for one in requests}
    for store, feed in visitor.changes.feeds.items():
        names |= {(Place(store, name), "") for name in (*feed.hidden, *(key for _, key in feed.copies))}
    for store, contents in visitor.stores.names_seen.items():
        names |= {(Place(store, name), "") for name in contents}
    for seen in every:
        for call in (timed.call for timed in seen.calls):
            names |= {(Place(call.callee, name), "") for name in (call.name, call.name.split()[-1])}
        for fact in facts_of(seen.changes, (), ()):
            names |= {(fact.kind.place, name) for name in (fact.kind.column, *(c for c, _ in fact.cells))}
        for row in (one for one in seen.changes if one.unit == "row" and one.after):
            names |= {(Place(row.store, row.table), name) for name in json.loads(row.after or "{}")}
    for entry in (entry for entry in visitor.context.ignored if not entry.startswith(ACCEPTS)):
        if not any(p.matches(entry, c) or p.matches(entry.partition("=")[0].strip(), c) for p, c in names):
            yield f"the entry {entry!r} {UNMATCHED}"
