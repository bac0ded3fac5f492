"""What users are told when none of their writes works: the service's own error, and the remedies."""

from __future__ import annotations

import asyncio
import contextlib
import functools
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from polyarch.core.control import Experimenter
from polyarch.core.redaction import redacted_data
from polyarch.diagnosis.lab.load.users import Scripted
from polyarch.diagnosis.lab.subject import Subject, awaited
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.description.logs import cause_in, complains
from polyarch.own_systems.requests.visits import Script, label

MIGRATE = "if it needs a migration, add it to polyarch.yaml as setup: [{service: NAME, command: …}]"
SHOW = "if the system needs an installer or an account, show it with polyarch init --browse or --tests"
_END = 1 << 16
"""Bytes at the end of a log that are read."""
_QUOTED = 3
"""Number of failing requests for which the logs are read."""


async def logs_of(subject: Subject) -> dict[str, str]:
    """The end of the log of each process of the user's own programs."""
    sandbox: Any = subject.sandbox
    found, folder = {}, Path(sandbox.description.logs)
    for process, program in subject.programs.items():
        if not program.declared.service.what:
            if sandbox.description.project is not None:
                await asyncio.to_thread(sandbox.containers[process].keep_log, folder)
            with contextlib.suppress(OSError), (folder / f"{process}.log").open("rb") as log:
                log.seek(max(0, log.seek(0, 2) - _END))
                found[process] = log.read().decode(errors="replace")
    return found


def since(old: str, log: str) -> str:
    """What a log has gained since ``logs_of`` gave the old text."""
    return log.removeprefix(old) if len(log) < _END else log.partition(old[-2000:] or "\0")[2]


async def error_since(subject: Subject, before: dict[str, str]) -> str:
    """The errors that services have logged since an earlier look at their logs; empty if there are none."""
    await asyncio.sleep(0.2)  # some log after they have answered
    errors = {}
    for process, log in (await logs_of(subject)).items():
        line = cause_in(since(before.get(process, ""), log))
        if complains(line):
            errors[subject.programs[process].declared.service.name] = redacted_data(line)[:240]
    return "; ".join(f"{service} logs: {line}" for service, line in list(errors.items())[:2])


def logged_errors(trial: Trial, users: Scripted, never: Mapping[str, str]) -> dict[str, str]:
    """What services log for the kinds of request that always fail."""
    subject, kept, found = Subject(trial), len(users.history), {}

    async def logged(x: Experimenter, script: Script) -> str:
        before = await awaited(logs_of(subject))
        await users.visit(x, script)
        return await awaited(error_since(subject, before))

    for kind in [kind for kind, how in never.items() if how.startswith(("http-5", "broken"))][:_QUOTED]:
        script = next(s for s in users.scripts if kind in (label(step.request) for step in s.steps))
        if error := trial.perform(functools.partial(logged, script=script)):
            found[kind] = error
    del users.history[kept:]
    return found
