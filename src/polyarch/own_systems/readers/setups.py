"""Other setups of the same code, to find improvements that need no change to it."""

from __future__ import annotations

import json
import os
import re
import shutil
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Literal, NamedTuple

import msgspec

from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.description.variables import interpolate
from polyarch.own_systems.readers.caching import cache
from polyarch.own_systems.readers.commands import split

Setup = Literal["as-is", "replicas", "workers", "cache", "timeout", "functions", "together"]

LOCAL_ONLY = ("functions", "together")
"""The setups that make no sense for containers."""

_HAS_WORKERS = ("gunicorn", "uvicorn", "hypercorn", "puma")
"""Servers whose number of workers is set by ``WEB_CONCURRENCY``."""
_WORKERS = "4"
_MOST = 4
"""Maximum number of processes of a service that runs as a function."""
_BROKERS = ("RabbitMQ", "NATS", "Kafka")
"""They do not answer every message."""
_PATIENCE = 1.0
"""Timeout of a request between two services, in seconds."""


def _stateless(description: Description) -> list[Service]:
    """The services without state that a second process would lack.  Files of the project do not count: they
    are visible to all processes."""
    return [
        s
        for s in description.services
        if not (s.what or s.completes or any(not v.source and v.content is None for v in s.volumes))
    ]


def _replaced(description: Description, services: Sequence[Service]) -> Description:
    """The description in which these services replace those of the same names."""
    new = {service.name: service for service in services}
    kept = tuple(new.pop(s.name, s) for s in description.services)
    return msgspec.structs.replace(description, services=(*kept, *new.values()))


def with_replicas(description: Description, name: str, count: int) -> Description:
    """The description with ``count`` processes of a service."""
    those = [service for service in description.services if service.name == name]
    if not those:
        known = ", ".join(service.name for service in description.services)
        raise ValueError(f"unknown service {name!r}; the services are {known}")
    return _replaced(description, [msgspec.structs.replace(those[0], replicas=count)])


def replicas(description: Description, front: str) -> Description:
    """Two processes of each stateless service, behind a switch."""
    those = [s for s in _stateless(description) if s.replicas < 2]
    if not those:
        raise ValueError("every service keeps its own files or is already replicated")
    return _replaced(description, [msgspec.structs.replace(s, replicas=2) for s in those])


def workers(description: Description, front: str) -> Description:
    """Four workers for each web server that supports several."""
    those = [s for s in description.services if any(name in " ".join(s.command) for name in _HAS_WORKERS)]
    if not those:
        raise ValueError(f"no service runs under a server with workers, such as {_HAS_WORKERS[0]}")
    more = {"WEB_CONCURRENCY": _WORKERS}
    return _replaced(
        description, [msgspec.structs.replace(s, environment={**s.environment, **more}) for s in those]
    )


def functions(description: Description, front: str) -> Description:
    """Processes are started by requests, and stopped when idle."""
    those = [
        msgspec.structs.replace(s, idle=s.idle or 1.0, replicas=max(s.replicas, _MOST))
        for s in _stateless(description)
    ]
    if not those:
        raise ValueError("every service keeps state, which stopping it would lose")
    return _replaced(description, those)


def kept_for(seconds: float, description: Description) -> Description:
    """The description with another idle time after which functions are stopped."""
    those = [msgspec.structs.replace(s, idle=seconds) for s in description.services if s.idle]
    return _replaced(description, those)


def timeout(description: Description, front: str) -> Description:
    """Requests between services have a timeout of one second."""
    called = [s for s in description.services if s.name != front and s.what not in _BROKERS]
    others = [msgspec.structs.replace(s, patience=_PATIENCE) for s in called]
    if not others:
        raise ValueError("timeouts between services require at least two services")
    return _replaced(description, others)


_SERVERS = ("flask", "gunicorn", "uvicorn")
_APPLICATION = re.compile(r"\b(flask|uvicorn|werkzeug)\b")
_OTHER_CALLS = re.compile(r"^\s*(?:import|from) (aiohttp|grpc|websockets?|pycurl)\b", re.MULTILINE)
"""Clients whose calls cannot be replaced by function calls."""


class _Script(NamedTuple):
    """A Python web service."""

    service: Service
    python: str
    words: list[str]
    """The arguments of ``python``."""

    @property
    def text(self) -> str:
        """Its source code, if it is in its folder."""
        folder = self.service.here(self.service.folder)
        return "\n".join(path.read_text(errors="replace") for path in sorted(folder.glob("*.py")))


def _script(service: Service) -> _Script | None:
    """The service's script, if the service can share its process with others."""
    words = service.command
    if words[:2] == ("/bin/sh", "-c"):
        line = interpolate(words[2], service.environment, strict=False)
        words = split(line.removeprefix("exec "))
    folders = service.environment.get("PATH", os.defpath).split(os.pathsep)
    path = os.pathsep.join(str(service.here(folder)) for folder in folders)
    program = shutil.which(words[0], path=path) if "/" not in words[0] else str(service.here(words[0]))
    if program is None or not os.path.isfile(program):
        return None
    if re.fullmatch(r"python[\d.]*", Path(program).name):
        script = service.here(service.folder) / words[1] if len(words) > 1 else Path()
        serves = (
            words[2:3] and words[2] in _SERVERS
            if words[1:2] == ("-m",)
            else script.is_file() and _APPLICATION.search(script.read_text(errors="replace"))
        )
        return _Script(service, program, list(words[1:])) if serves else None
    with open(program, "rb") as file:
        first = file.readline(200).decode(errors="replace").split()
    if Path(program).name not in _SERVERS or not first or "python" not in first[-1]:
        return None
    python = shutil.which(first[-1], path=path) if "/env" in first[0] else first[0].removeprefix("#!")
    return _Script(service, python or sys.executable, [program, *words[1:]])


def together(description: Description, front: str) -> Description:
    """All Python web services in one process, where they call each other's functions."""
    scripts = [script for service in description.services if (script := _script(service))]
    names = [script.service.name for script in scripts]
    if len(scripts) < 2:
        raise ValueError("it requires two Python services that run under Flask, gunicorn or uvicorn")
    if len({os.path.dirname(script.python) for script in scripts}) > 1:
        raise ValueError(f"{' and '.join(names)} run with different Pythons")
    for script in scripts:
        if other := _OTHER_CALLS.search(script.text):
            raise ValueError(f"{script.service.name} uses {other[1]}, whose calls need a connection")
    outer = [service for service in description.services if service.name not in names]
    said = "\0".join(
        word
        for service in outer
        for words in (service.command, *service.prepare, service.environment.values())
        for word in words
    )
    called = [front] if front in names else [n for n in names if re.search(rf"\b{re.escape(n)}\b", said)]
    if len(called) != 1:
        raise ValueError(f"{' and '.join(called or names)} are called from outside of that process")
    scripts.sort(key=lambda script: script.service.name == called[0])
    last = scripts[-1].service
    volumes = {volume.target: volume for volume in last.volumes}
    for volume in (volume for script in scripts for volume in script.service.volumes):
        # Files of the project keep their paths on this machine.
        if not volume.source and volumes.setdefault(volume.target, volume).name != volume.name:
            raise ValueError(f"two services have different files at {volume.target}")
    told = [
        {
            "names": [service.name, *service.aliases],
            "words": words,
            "folder": last.folder if service is last else str(service.here(service.folder)),
            "environment": service.environment,
        }
        for service, _, words in scripts
    ]
    needs = {n: goal for script in scripts for n, goal in script.service.needs.items() if n not in names}
    program = Path(__file__).with_name("monolith_main.py")
    others = [name for one in told for name in one["names"] if name != last.name]
    whole = msgspec.structs.replace(
        last, command=(scripts[-1].python, str(program), json.dumps(told)), needs=needs,
        volumes=tuple(volumes.values()), aliases=tuple(others),
    )  # fmt: skip
    rest = (
        msgspec.structs.replace(
            service, needs={last.name if n in names else n: goal for n, goal in service.needs.items()}
        )
        for service in outer
    )
    return msgspec.structs.replace(description, services=(whole, *rest))


SETUPS: dict[str, Callable[[Description, str], Description]] = {
    "replicas": replicas, "workers": workers, "cache": cache, "timeout": timeout, "functions": functions,
    "together": together,
}  # fmt: skip
"""By name: each function returns another description, or raises a ``ValueError`` that explains why it does
not apply."""


def change(description: Description, setup: Setup, front: str) -> Description:
    """The description in another setup; ``ValueError`` if the setup does not apply."""
    if description.project is not None and setup in LOCAL_ONLY:
        raise ValueError(f"the setup {setup} needs programs of this machine, not containers: use --on local")
    return description if setup == "as-is" else SETUPS[setup](description, front)


def compiling_early(description: Description) -> Description:
    """The same system, whose JVMs optimise a method after an eighth of the usual calls.  Otherwise they need
    some 100,000 requests to reach the speed of a server that has run for a while."""
    early = (
        "-XX:Tier4InvocationThreshold=600 -XX:Tier4MinInvocationThreshold=75 -XX:Tier4CompileThreshold=2000"
    )
    services = []
    for service in description.services:
        options = f"{early} {service.environment.get('JAVA_TOOL_OPTIONS', '')}".strip()
        environment = service.environment | {"JAVA_TOOL_OPTIONS": options}
        services.append(
            service if service.what else msgspec.structs.replace(service, environment=environment)
        )
    return msgspec.structs.replace(description, services=tuple(services))
