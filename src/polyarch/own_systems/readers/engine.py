"""Finds the container engine, and the Compose program that goes with it."""

from __future__ import annotations

import functools
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

from polyarch.own_systems.description.logs import with_logs
from polyarch.runtimes.base import SessionError

_PATIENCE = 5
"""Seconds within which an engine must answer its first request."""
_ANY_VERSION = "1.41"
"""For the client that asks for the engine's version; that request names none."""


class NotStarted(SessionError):
    """The system cannot run on an engine.  The message lists every obstacle."""

    def __init__(self, obstacles: str, logs: Path | None = None) -> None:
        super().__init__(obstacles, logs)
        self.obstacles, self.logs = obstacles, logs

    def __str__(self) -> str:
        return self.obstacles if self.logs is None else with_logs(self.obstacles, self.logs)


class Engine(NamedTuple):
    """An engine that has answered."""

    host: str
    """Its address, in the form of ``DOCKER_HOST``."""
    version: str
    """The version of its API."""
    is_podman: bool = False
    processor: str = ""
    """``amd64`` or ``arm64``, for example."""

    @property
    def own_platform(self) -> dict[str, str]:
        """The field that keeps Polyarch's own containers out of an emulator, if the user's run in one."""
        return {"platform": f"linux/{self.processor}"} if os.environ.get("DOCKER_DEFAULT_PLATFORM") else {}


def connect(engine: Engine, timeout: float = 120) -> Any:
    """A client of the engine's API."""
    import docker  # takes 0.1 s

    options = docker.utils.kwargs_from_env(environment={**os.environ, "DOCKER_HOST": engine.host})
    client = docker.APIClient(
        **options, version=engine.version, timeout=timeout, max_pool_size=32, use_ssh_client=True
    )
    # A socket needs no proxy, and on macOS looking for one can crash a forked process.
    client.trust_env = not engine.host.startswith("unix://")
    return client


def find_engine() -> Engine:
    """The engine that ``docker`` would use, or else Podman's; ``NotStarted`` says why none answers."""
    reasons = []
    for host in _hosts():
        path = host.removeprefix("unix://")
        if path != host and not os.path.exists(path):
            reasons += [f"there is no socket {path}"] if host == os.environ.get("DOCKER_HOST") else []
        elif path != host and not os.access(path, os.W_OK):
            reasons.append(f"you may not use {path}: join the group docker")
        else:
            try:
                with connect(Engine(host, _ANY_VERSION), _PATIENCE) as client:
                    found = client.version(api_version=False)
                return Engine(
                    host, found["ApiVersion"], "Podman" in str(found.get("Components")), found.get("Arch", "")
                )
            except Exception as error:  # the client passes on the errors of several libraries
                reasons.append(f"{host}: {reason_of(error)}")
    raise NotStarted(f"no container engine answers ({(reasons or ['start Docker, or podman.socket'])[0]})")


def _hosts() -> Iterator[str]:
    if chosen := os.environ.get("DOCKER_HOST") or _context():
        yield chosen
        return
    yield "unix:///var/run/docker.sock"
    yield f"unix://{os.path.expanduser('~/.docker/run/docker.sock')}"  # Docker Desktop's
    if runtime := os.environ.get("XDG_RUNTIME_DIR"):
        yield f"unix://{runtime}/docker.sock"
        yield f"unix://{runtime}/podman/podman.sock"
    if os.geteuid() == 0:
        yield "unix:///run/podman/podman.sock"


def _context() -> str:
    """The address of the user's Docker context; empty for the default one.  An unknown one is an error that
    no other engine or sandbox makes up for."""
    folder = Path(os.environ.get("DOCKER_CONFIG") or os.path.expanduser("~/.docker"))
    try:
        name = (
            os.environ.get("DOCKER_CONTEXT")
            or json.loads((folder / "config.json").read_bytes())["currentContext"]
        )
    except OSError, ValueError, KeyError, TypeError:
        return ""
    if not name or name == "default":
        return ""
    # Docker's library for Python finds no context unless there is a config.json too.
    file = folder / "contexts/meta" / hashlib.sha256(os.fsencode(str(name))).hexdigest() / "meta.json"
    try:
        return str(json.loads(file.read_bytes())["Endpoints"]["docker"]["Host"])
    except OSError, ValueError, KeyError, TypeError:
        where = "DOCKER_CONTEXT" if os.environ.get("DOCKER_CONTEXT") else folder / "config.json"
        raise SessionError(
            f"{where}: unknown Docker context {name!r}; choose from those of docker context ls"
        ) from None


def compose_program() -> tuple[str, ...]:
    """``docker compose`` or ``docker-compose``; ``NotStarted`` if neither is installed in version 2 or
    later."""
    return _compose_on(os.pathsep.join([os.environ.get("PATH", ""), os.path.dirname(sys.executable)]))


@functools.lru_cache
def _compose_on(path: str) -> tuple[str, ...]:
    for name, *words in (("docker", "compose"), ("docker-compose",)):
        if program := shutil.which(name, path=path):
            done = subprocess.run([program, *words, "version", "--short"], capture_output=True, text=True)
            if done.returncode == 0 and not re.match(r"v?1\.", done.stdout):
                return program, *words
    raise NotStarted("Docker Compose 2 or later is not installed: install the plugin, or docker-compose")


def reason_of(error: BaseException) -> str:
    """The engine's explanation of an error, or its innermost cause."""
    if explanation := getattr(error, "explanation", None):
        return str(explanation)
    while (cause := error.__cause__ or error.__context__) is not None:
        error = cause
    return str(getattr(error, "strerror", None) or error)
