"""How much of an application its journey has reached, and what it has left out."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from polyarch.diagnosis.findings.record import Diagnosis, Reached
from polyarch.diagnosis.findings.request_names import is_listed
from polyarch.report.figures import counted, several

_NAMED = 3
"""What was not reached is named up to this number, and then counted."""
_SERVER_ERROR = "it was refused with 5"
"""How the explorer's reason begins for a status from 500 to 599."""


def reach_sentences(found: Diagnosis) -> list[str]:
    """The line that every answer has, if anything shows how large the application is."""
    reached = found.reached
    if reached is None or found.is_replay or not (reached.tables or reached.routes or reached.missed):
        return []
    tested = _tested_writes(found, reached)
    tables = [table for table, writes in reached.tables.items() if any(write in tested for write in writes)]
    routes = {_route_serving(write, reached.routes) for write in tested} - {None}
    plural = "" if len(tested) != 1 else "s"
    clauses = []
    if reached.tables:
        clauses.append(f"change{plural} {len(tables)} of {counted(len(reached.tables), 'table')}")
    if reached.routes:
        clauses.append(
            f"use{plural} {len(routes)} of the API's {counted(len(reached.routes), 'writing route')}"
        )
    which = f", which {' and '.join(clauses)}" if clauses else ""
    sentences = [f"Tested {counted(len(tested), 'kind')} of write{which}."]
    unwritten = [table for table, writes in reached.tables.items() if not writes]
    if unwritten and reached.missed:
        sentences.append(f"Not reached: {_some([*reached.missed])}, as well as {_some(unwritten)}.")
    elif left := unwritten or [*reached.missed]:
        sentences.append(f"Not reached: {_some(left)}.")
    if failing := [name for name, reason in reached.missed.items() if reason.startswith(_SERVER_ERROR)]:
        sentences.append(f"The explorer got only a server error from {_some(failing)}.")
    return [" ".join(sentences)]


def unreached_sentences(found: Diagnosis) -> list[str]:
    """All that was not reached, by reason."""
    reached = found.reached
    if reached is None or found.is_replay:
        return []
    tested, by_reason = _tested_writes(found, reached), dict[str, list[str]]()
    for table, writes in reached.tables.items():
        if not writes:
            by_reason.setdefault("no request of the journey writes there", []).append(table)
        elif not any(write in tested for write in writes):
            by_reason.setdefault("the journey writes there, but that was not tested", []).append(table)
    for name, reason in reached.missed.items():
        by_reason.setdefault(reason.rstrip("."), []).append(name)
    sentences = [f"Not reached: {', '.join(names)} ({reason})." for reason, names in by_reason.items()]
    if reached.requests:
        sentences.append(
            f"Exploring took {counted(reached.requests, 'request')} and {reached.seconds:.0f} s."
        )
    return sentences


def _route_serving(write: str, routes: Sequence[str]) -> str | None:
    """As in OpenAPI, ``/users/me`` comes before ``/users/{id}``."""
    matching = (route for route in routes if is_listed(write, [route]))
    return min(matching, key=lambda route: route.count("{"), default=None)


def _tested_writes(found: Diagnosis, reached: Reached) -> Collection[str]:
    if found.moves:
        return {write for write in reached.writes if write.partition(" (")[0] in found.compared}
    return {one.request for one in (found.calls.tested if found.calls else ()) if one.faults or one.races}


def _some(names: Sequence[str]) -> str:
    if len(names) <= _NAMED:
        return several(names)
    return f"{', '.join(names[: _NAMED - 1])} and {len(names) - _NAMED + 1} more"
