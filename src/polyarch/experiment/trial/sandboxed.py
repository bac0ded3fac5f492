"""Passes the sandbox of a user's own system to the job, which sets it up and watches its loads."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from polyarch.core.control import Experimenter
from polyarch.core.unawaited import asking
from polyarch.experiment.load.generator import Load, LoadClient, LoadResult


async def prepare_job(x: Experimenter, job: Any, session: object, phase: Callable[[str], object]) -> None:
    """Let a job prepare the system for its load."""
    sandbox = getattr(session, "wires", None)
    if sandbox and hasattr(job, "prepare_live"):
        await job.prepare_live(x.client, sandbox, phase)
    else:
        await asking(job.prepare, x.client)


async def run_load(x: Experimenter, job: Any, session: object, load: Load, *, has_faults: bool) -> LoadResult:
    """Send a load.  Under faults, a stopped call may be an error handler's, which is left to the judge."""
    loading = partial(x.at("loadclient", LoadClient).run, load)
    sandbox = getattr(session, "wires", None)
    if sandbox and hasattr(job, "load_live") and not has_faults:
        loading = partial(job.load_live, loading, sandbox)
    return await loading()
