"""The description of the user's own system, which all readers (Compose, Procfile, command line) produce."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any, Literal

from polyarch.core.records import Record

__all__ = ["WEB_SERVERS", "Description", "Health", "Note", "Project", "Service", "Volume", "front_of"]


class Health(Record, frozen=True, kw_only=True):
    """A command that succeeds (exit code 0) if a service is healthy."""

    command: tuple[str, ...]
    interval: float = 1.0
    """Seconds between two checks."""
    timeout: float = 30.0
    """Timeout of a check in seconds."""


class Volume(Record, frozen=True, kw_only=True):
    """Files that are mounted at a path of a service."""

    source: str
    """A file or folder of this machine; empty: a new folder, shared by the services whose volumes have the
    same name."""
    target: str
    """Absolute path in the service."""
    name: str = ""
    """The name of a named volume."""
    read_only: bool = False
    content: str | None = None
    """The text of a file that has no source, such as a secret from a variable."""
    hidden: tuple[str, ...] = ()
    """Paths in the source that the service does not see, such as those that ``.dockerignore`` names."""


class Service(Record, frozen=True, kw_only=True):
    """A service: a program and its requirements."""

    name: str
    """Its host name for other services."""
    command: tuple[str, ...]
    """Program and arguments; for a shell command ``("/bin/sh", "-c", LINE)``."""
    folder: str
    """Absolute path of its working directory."""
    environment: dict[str, str] = {}
    """Added to a minimal environment (PATH, HOME, LANG), not to the user's."""
    what: str = ""
    """The product, if it is known: ``PostgreSQL``, ``Redis``."""
    prepare: tuple[tuple[str, ...], ...] = ()
    """Commands that run before its first start, for example to create a database cluster."""
    root: bool = True
    """Whether the program can run as root; PostgreSQL refuses."""
    replicas: int = 1
    ports: tuple[int, ...] = ()
    """The ports on which it should listen; the actual ones are detected."""
    published: tuple[int, ...] = ()
    """The ports that the file publishes to the machine: entry points for users."""
    aliases: tuple[str, ...] = ()
    """Further host names."""
    addresses: tuple[str, ...] = ()
    """Fixed IPv4 addresses at which other services reach it."""
    needs: dict[str, Literal["started", "healthy", "completed"]] = {}
    """Services on which it depends, and the state that each must reach before it starts."""
    health: Health | None = None
    restarts: bool = False
    """Whether it is restarted after it ends, as by Docker: after 0.1 s, 0.2 s, ..."""
    on_failure: int | None = None
    """If it is restarted only after failures: how many times at most; 0: without a limit."""
    completes: bool = False
    """Whether it is a task that ends, such as a migration, and not a server."""
    volumes: tuple[Volume, ...] = ()
    idle: float = 0.0
    """Seconds without requests after which it is stopped; the next request starts it again.  0: never."""
    patience: float = 0.0
    """Timeout of requests to it, in seconds; 0: none."""
    start_seconds: float = 60.0
    """Maximum number of seconds until it listens."""
    places: dict[str, str] = {}
    """``compose.yaml:12`` for each of its fields, and under ``""`` for the service itself."""
    declared_as: str = ""
    """On an engine: its name in the Compose file."""
    container: dict[str, Any] = {}
    """On an engine: its definition in Compose's model.  ``command`` and ``folder`` then only describe it."""

    def place(self, field: str = "") -> str:
        """The file and line of a field, or else of the service."""
        return self.places.get(field) or self.places.get("", self.name)

    def here(self, path: str) -> Path:
        """The path on this machine of the file that the service sees at ``path``."""
        for volume in sorted(self.volumes, key=lambda volume: -len(volume.target)):
            if volume.source and (path == volume.target or path.startswith(f"{volume.target}/")):
                return Path(volume.source + path.removeprefix(volume.target))
        return Path(path)


class Note(Record, frozen=True):
    """A remark about something in a file that Polyarch handles differently."""

    line: int
    """Line number from 1; 0 if there is none."""
    text: str
    """What the file requests, and what happens instead."""


class Project(Record, frozen=True, kw_only=True):
    """What a system needs, besides its services, to run on a container engine."""

    resources: dict[str, Any]
    """Compose's model of its networks, volumes, secrets and configs."""
    allow: tuple[str, ...] = ()
    """What the user consents to, such as ``privileged``."""


class Description(Record, frozen=True, kw_only=True):
    """The user's own system."""

    name: str
    """The project's name: that of its folder, unless the file specifies one."""
    file: str
    """The path as the user gave it; the command line if there is no file."""
    root: str
    """Absolute path of the project's folder.  Services get a copy-on-write view of it: their writes never
    reach the original."""
    services: tuple[Service, ...]
    notes: tuple[Note, ...] = ()
    front: str = ""
    """The service that receives the users' requests; empty: detect it."""
    ask: tuple[str, ...] = ()
    """The users' requests: ``GET /order/{1-100}``, or the name of a file that contains them."""
    audit: str = ""
    """A request whose answer lists all completed work."""
    outside: tuple[str, ...] = ()
    """``host:port`` of external services, which can then be disturbed too."""
    project: Project | None = None
    """None if its services are programs of this machine."""
    logs: str = ""
    """The folder in which its services' logs are kept after a run."""


WEB_SERVERS = ("nginx", "Caddy", "Traefik")


def front_of(description: Description) -> str:
    """The service that receives the users' requests, unless the file specifies it: a published service on
    which no other depends, preferably a web server; or ``web``; or the first on which no other depends.
    Databases are excluded."""
    services = [service for service in description.services if not service.completes]
    needed = {name for service in services for name in service.needs}
    tests: tuple[Callable[[Service], object], ...] = (
        lambda s: s.name == description.front,
        lambda s: s.published and s.what in WEB_SERVERS and s.name not in needed,
        lambda s: s.published and not s.what and s.name not in needed,
        lambda s: s.published and s.what in WEB_SERVERS,
        lambda s: s.name == "web",
        lambda s: not s.what and s.name not in needed,
        lambda s: s.what in ("", *WEB_SERVERS),
    )
    for test in tests:
        for service in services:
            if test(service):
                return service.name
    return services[0].name if services else ""
