"""What the user's programs have logged."""

import asyncio
import contextlib
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from polyarch.core.redaction import redacted_data
from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.copy.polling import pause
from polyarch.diagnosis.copy.system import Subject
from polyarch.own_systems.description.logs import cause_in, complains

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


def gained(before: Mapping[str, str], after: Mapping[str, str]) -> dict[str, str]:
    """By process, what a log has gained between two calls of ``logs_of``."""
    return {process: _since(before.get(process, ""), log) for process, log in after.items()}


def _since(old: str, log: str) -> str:
    return log.removeprefix(old) if len(log) < _END else log.partition(old[-2000:] or "\0")[2]


async def error_since(subject: Subject, before: Mapping[str, str]) -> str:
    """The errors that services have logged since an earlier look at their logs; empty if there are none."""
    await pause(durations.LOGGED)
    errors = {}
    for process, log in gained(before, await logs_of(subject)).items():
        line = cause_in(log)
        if complains(line):
            errors[subject.programs[process].declared.service.name] = redacted_data(line)[:240]
    return "; ".join(f"{service} logs: {line}" for service, line in list(errors.items())[:2])
