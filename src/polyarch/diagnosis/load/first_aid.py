"""What users are told when none of their writes works: the service's own error, and the remedies."""

from __future__ import annotations

import asyncio
import contextlib
from pathlib import Path
from typing import Any

from polyarch.diagnosis.subject import Subject
from polyarch.own_systems.logs import cause_in, complains

MIGRATE = "if it needs a migration, add it to polyarch.yaml as setup: [{service: NAME, command: …}]"
SHOW = "if the system needs an installer or an account, show it with polyarch init --browse or --traffic"
_END = 1 << 16
"""Bytes at the end of a log that are read."""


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


async def error_since(subject: Subject, before: dict[str, str]) -> str:
    """The errors that services have logged since an earlier look at their logs; empty if there are none."""
    await asyncio.sleep(0.2)  # some log after they have answered
    errors = {}
    for process, log in (await logs_of(subject)).items():
        old = before.get(process, "")
        line = cause_in(log.removeprefix(old) if len(log) < _END else log.partition(old[-2000:] or "\0")[2])
        if complains(line):
            errors[subject.programs[process].declared.service.name] = line[:240]
    return "; ".join(f"{service} logs: {line}" for service, line in list(errors.items())[:2])
