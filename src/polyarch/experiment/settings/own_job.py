"""Refuses a user's job whose rules could not work as they are written."""

from __future__ import annotations

from polyarch.core import Job
from polyarch.core.forgotten import forgotten_awaits
from polyarch.core.overrides import check_hooks
from polyarch.experiment.errors import BadUse
from polyarch.experiment.settings.visits import check_visits


def check_job(job: Job) -> None:
    """``BadUse`` with the place.  A call without ``await`` asks nothing, and would count as true."""
    kind: type = type(job)
    try:
        check_hooks(kind, Job)
    except TypeError as error:
        raise BadUse(str(error)) from error
    for base in kind.__mro__[: kind.__mro__.index(Job)]:
        if calls := forgotten_awaits(base, {}, getattr(job, "port", object)):
            raise BadUse(f"{calls[0]} does nothing without await")
    check_visits(job)
