"""The part of a record that all checks of a journey share: the system, and what the journey has missed."""

from __future__ import annotations

import re
import time
from collections.abc import Collection, Iterator, Sequence

from msgspec.structs import replace

from polyarch.diagnosis.copy.copy import Copy
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.record import Diagnosis, Part, Reached
from polyarch.diagnosis.findings.request_names import route_of
from polyarch.experiment.results.environment import environment
from polyarch.experiment.results.run import Operations, RunRecord
from polyarch.own_systems.description.model import is_dashboard

UNREACHED = "untested: no request or message reached"
_OF_THE_SCHEMA = re.compile(
    r"migrations?$|^alembic_version$|^flyway_|^databasechangelog|^sqlite_|fts_(config|content|data|docsize|idx)$",
    re.IGNORECASE,
)
"""Tables that no request is meant to write."""


def record_of_the_journey(copy: Copy, scope: Scope, in_the_table: Collection[str]) -> Diagnosis:
    """A record without any experiment.  ``in_the_table``: the requests whose fate is told elsewhere."""
    subject, question = copy.subject, copy.subject.question
    notes = [
        f"line {note.line}: {note.text}" if note.line else note.text for note in subject.description.notes
    ]
    unreached = [] if scope.pair else _unreached(copy)
    return Diagnosis(
        system=question.called,
        project=subject.description.name,
        front=subject.system.front_service,
        requests=(),
        parts=tuple(_part(copy, name) for name in subject.parts),
        run=_run_without_a_load(copy),
        remarks=(*copy.observer.changes.remarks, *_about_unreached(unreached)),
        notes=(*notes, *subject.sandbox.limits),
        runtime=question.runtime,
        logs=subject.sandbox.description.logs,
        quick=scope.quick,
        only_writes=True,
        reached=_reached(copy),
        dropped=dict(_dropped(copy, {*map(route_of, in_the_table)})),
        unreached=tuple(filter(scope.must_reach, unreached)),
    )


def _run_without_a_load(copy: Copy) -> RunRecord:
    question = copy.subject.question
    return RunRecord(
        architecture=question.called,
        job=type(question.job).name,
        runtime=question.runtime,
        seed=question.seed,
        parameters={**question.architecture.values, **question.job.values},
        nodes={service.name: service.replicas for service in copy.subject.description.services},
        duration_s=0.0,
        operations=Operations(attempted=0, ok=0, failed=0, unknown=0),
        faults=(),
        verdicts=(),
        metrics={},
        wall_s=round((time.time_ns() - copy.made) / 1e9, 3),
        interrupted=copy.is_interrupted,
        environment=environment(),
    )


def _reached(copy: Copy) -> Reached:
    tables = {table: list[str]() for table in copy.tables if not _OF_THE_SCHEMA.search(table)}
    for write in copy.writes:
        for table in tables.keys() & _tables_written_by(write):
            tables[table].append(write.name)
    return Reached(
        writes=tuple(write.name for write in copy.writes),
        tables={table: tuple(writes) for table, writes in tables.items()},
    )


def _tables_written_by(write: Shown) -> set[str]:
    """A queue that a worker has emptied again shows only in the calls that have filled it."""
    calls = (timed.call.name for seen in (write.seen, *write.samples) for timed in seen.calls)
    filled = {name.split()[-1].rpartition(".")[2] for name in calls if name.startswith("INSERT ")}
    return filled | {change.table for change in write.seen.changes}


def with_timers_reached(found: Diagnosis, copy: Copy) -> Diagnosis:
    """The record after time has passed.  A program whose timer has worked is no longer untested."""
    left = [name for name in found.unreached if name not in copy.at_work]
    outdated = [*_about_unreached(found.unreached)]
    if len(left) == len(found.unreached):
        return found
    remarks = [remark for remark in found.remarks if remark not in outdated]
    return replace(found, unreached=tuple(left), remarks=(*remarks, *_about_unreached(left)))


def _part(copy: Copy, name: str) -> Part:
    service, started = copy.subject.services[name], copy.subject.programs[f"{name}-0"].started
    return Part(
        name=name,
        what=service.what,
        processes=service.replicas,
        ports=started.ports,
        start_s=round(started.seconds, 2),
    )


def _dropped(copy: Copy, routes: Collection[str]) -> Iterator[tuple[str, str]]:
    """The steps that have failed without any fault, and whose routes the table of writes lacks."""
    for played, why in copy.playing.failures():
        if route_of(played.shown.name) not in routes:
            yield played.shown.name, why
    working = {step.name for step in copy.journey.shown if step.seen.answers[0].accepted}
    for step in copy.journey.shown:
        is_known = step.name in working or route_of(step.name) in routes
        if step.response.status >= 500 and not step.is_read and not is_known:
            yield step.name, f"it gets {step.response.status} even without a fault"


def _unreached(copy: Copy) -> list[str]:
    """The user's programs that took no part in any step, such as a consumer that got no message."""
    subject, services, shown = copy.subject, copy.observer.services, copy.journey.shown
    calls = [timed.call for step in shown for seen in step.samples for timed in seen.calls]
    reached = {name for call in calls for name in (call.caller, call.callee)}
    reached |= {services.get(f"{step.service}-0", "") for step in shown}
    reached |= {name for step in shown for change in step.seen.changes for name in change.store.split("+")}
    reached |= copy.at_work
    own = (name for name in subject.parts if not subject.services[name].what)
    programs = (name for name in own if not is_dashboard(subject.services[name]))
    return [name for name in programs if not {name, services[f"{name}-0"]} & reached]


def _about_unreached(programs: Sequence[str]) -> Iterator[str]:
    if programs:
        verb, pronoun = ("are", "them") if programs[1:] else ("is", "it")
        yield f"{', '.join(programs)} {verb} {UNREACHED} {pronoun}"
