"""The results that a job library stores.  They count as work only if the jobs do nothing else."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence

from polyarch.diagnosis.oracle.usual.facts import Fact, Place, place_of
from polyarch.own_systems.instruments.feeds.feed import RESULT, Change

_COLUMNS = {"task_id", "status", "result", "date_done", "traceback"}
"""Those of Celery's result backends for SQLAlchemy and Django."""


def result_tables(changes: Iterable[Change]) -> set[Place]:
    """The tables in which Celery stores results."""
    rows = (change for change in changes if change.unit == "row" and '"date_done"' in (change.after or ""))
    return {place_of(row) for row in rows if json.loads(row.after or "").keys() >= _COLUMNS}


def without_results(facts: Sequence[Fact], changes: Iterable[Change], *, keeps_one: bool) -> list[Fact]:
    """``keeps_one``: of each job.  It does no harm to compute a value again, or to drop an old one."""
    tables = result_tables(changes)
    results = (fact for fact in facts if (fact.kind.unit, fact.kind.verb) == (RESULT, "insert"))
    others = [fact for fact in facts if fact.kind.unit != RESULT and fact.kind.place not in tables]
    return [*others, *dict.fromkeys(results)] if keeps_one else others
