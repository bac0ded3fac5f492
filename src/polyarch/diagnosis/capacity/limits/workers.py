"""Tries a web server with twice its worker processes."""

from __future__ import annotations

import contextlib
import dataclasses
import re
from typing import cast

from msgspec.structs import replace

from polyarch.core import parameter
from polyarch.diagnosis.capacity.limits import loading
from polyarch.diagnosis.capacity.limits.direct import Direct
from polyarch.diagnosis.outages.subject import Subject
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.hints import say

_SERVER = r"\b(?:gunicorn|uvicorn|hypercorn|puma)\b"
_OPTION = re.compile(rf"({_SERVER}[^;&|]*?[\s\0](?:-w|--workers)[\s\0=]*)(\d+)")
_VARIABLES = "WEB_CONCURRENCY", "PHP_CLI_SERVER_WORKERS"


def with_more_workers(service: Service) -> Service:
    """The service with twice its workers, or unchanged if it is not known where their number is set."""
    line = "\0".join(service.command)
    changed, found = _OPTION.subn(lambda option: f"{option[1]}{2 * int(option[2])}", line)
    if found:
        return replace(service, command=tuple(changed.split("\0")))
    given = {**({_VARIABLES[0]: "1"} if re.search(_SERVER, line) else {}), **service.environment}
    more = {name: str(2 * int(given[name])) for name in _VARIABLES if given.get(name, "").isdecimal()}
    return replace(service, environment={**service.environment, **more})


class MoreWorkers(Direct):
    """Your own system, with twice the workers in one service."""

    widened: str = parameter("", "that service")

    @property
    def description(self) -> Description:
        before = super().description
        services = (with_more_workers(one) if one.name == self.widened else one for one in before.services)
        return replace(before, services=tuple(services))


def processes_in(trial: Trial, service: str) -> int:
    """The processes in the first replica of a service; 0 if they cannot be seen."""
    program = Subject(trial).programs.get(f"{service}-0")
    return len(program.pids) if program else 0


def throughput_with_workers(
    question: Question, service: str, before: int, clients: int, *, may_fail: bool = True
) -> float | None:
    """None unless the service then has more processes than ``before``: its own files may set their number.
    ``may_fail``: whether some requests fail in the unchanged system too."""
    own = cast("OwnSystem", question.architecture)
    changed = MoreWorkers(**own.values, widened=service)
    if not before or changed.description.services == own.description.services:
        return None
    asked = dataclasses.replace(question, architecture=changed, options=dict(question.options))
    with contextlib.closing(Trial(asked)) as trial:
        loaded = loading.saturate(trial, clients)
        if loaded.lost and not may_fail:
            say(f"with twice the workers in {service}, {loaded.lost:,} of the requests failed")
            return None
        return (
            None if loaded.unsaturated or processes_in(trial, service) <= before else round(loaded.per_s, 1)
        )
