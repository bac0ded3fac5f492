"""The description of the user's own system, which all readers (Compose, Procfile, command line) produce."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from pathlib import Path
from typing import Any, Literal

from polyarch.core.records import Record
from polyarch.own_systems.description.images import MAIL_CATCHERS, is_side_tool
from polyarch.own_systems.description.outside import StandInSettings

_SOME_PORTS, _OTHER_PORTS = 10.0, 30.0
"""Seconds for a service to open its first published port: if it has opened another published one, or none."""
UNKNOWN_STORE = "store"
"""The product of a service that keeps data in a form that Polyarch cannot read."""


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
    tmpfs: bool = False
    """Whether each process has its own, which is empty at every start."""


class Inspection(Record, frozen=True, kw_only=True):
    """A service's container, with what its image adds: as an engine reports it, or ``local`` expects it."""

    entrypoint: tuple[str, ...]
    command: tuple[str, ...]
    inherits_command: bool
    """Whether the command is the image's."""
    mounts: dict[str, bool]
    """By path, whether it outlives the container.  The volumes that an image declares do not."""

    def missing_volume(self, folder: str) -> str:
        """Where a named volume must be for a folder to outlive the container; empty if it does already."""
        around = [path for path in self.mounts if Path(folder).is_relative_to(path)]
        if innermost := max(around, key=len, default=""):
            return "" if self.mounts[innermost] else innermost
        # A store may not tell its folder, and Bitnami's images do not use the usual one.
        elsewhere = any(kept and path.startswith("/bitnami") for path, kept in self.mounts.items())
        return "" if elsewhere else folder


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
    upstream: str = ""
    """A service to which it passes the users' requests.  It starts when that one listens, and finds its
    address and port in the variable ``UPSTREAM``."""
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
    direct: bool = False
    """Whether other services reach it without the wires, where the sandbox allows that."""
    start_seconds: float = 60.0
    """Maximum number of seconds until it listens."""
    stop_signal: str = ""
    """Without an engine: the name of the signal that stops it, if its file names one."""
    stop_seconds: float = 10.0
    """The grace period after that signal."""
    places: dict[str, str] = {}
    """``compose.yaml:12`` for each of its fields, and under ``""`` for the service itself."""
    declared_as: str = ""
    """On an engine: its name in the Compose file."""
    container: dict[str, Any] = {}
    """On an engine: its definition in Compose's model.  ``command`` and ``folder`` then only describe it."""
    inspection: Inspection | None = None
    """None without a Compose file, and on an engine until its container has been inspected."""
    host_ports: dict[int, int] = {}
    """For its published ports, those of the machine, which a browser would name."""
    delay: float = 0.0
    """Seconds by which each of its calls is delayed, from its start on."""
    has_spare: bool = False
    """Whether its further instances start only when an experiment asks for them."""
    newer: Service | None = None
    """The version that those instances run, if the first runs an older one."""
    is_older: bool = False
    """Whether this is its definition in the old version of the project."""
    is_added: bool = False
    """Whether the old version lacks it, so that its first instance never starts."""

    def is_spare(self, process: str) -> bool:
        """Whether this instance waits for an experiment."""
        return self.has_spare and (self.is_added or process != f"{self.name}-0")

    def of_instance(self, index: int) -> Service:
        """The definition that an instance runs."""
        return self.newer if self.newer and index else self

    @property
    def declares_ports(self) -> bool:
        """Whether its Compose file declares ports for it."""
        return "ports" in self.places

    @property
    def declares_published(self) -> bool:
        """Whether a Compose file publishes ports for it.  The port of a plain command is only a guess."""
        return bool(self.published) and (self.declares_ports or bool(self.container))

    def awaits_its_port(self, open_ports: Collection[int], seconds: float) -> bool:
        """Whether to wait for its first published port, ``seconds`` after it opened others.  A port for
        metrics or a debugger often opens long before the one for requests."""
        if not self.declares_published or self.published[0] in open_ports:
            return False
        return seconds < (_SOME_PORTS if set(self.published) & set(open_ports) else _OTHER_PORTS)

    def port_for_users(self, open_ports: Sequence[int]) -> int | None:
        """The open port that receives requests; None if it publishes ports, and none of those is open."""
        wanted = self.published if self.declares_published else (*self.published, *self.ports, *open_ports)
        return next((port for port in wanted if port in open_ports), None)

    def returns_after(self, status: int) -> bool:
        """Whether its restart policy starts it again when it ends with this status."""
        return self.restarts and (status != 0 or self.on_failure is None)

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
    omission: bool = False
    """Whether a start or a verdict may depend on what is left out."""


class Project(Record, frozen=True, kw_only=True):
    """What a system needs, besides its services, to run on a container engine."""

    resources: dict[str, Any]
    """Compose's model of its networks, volumes, secrets and configs."""
    allow: tuple[str, ...] = ()
    """What the user consents to, such as ``privileged``."""
    old_tree: str = ""
    """As in its description."""


class ReplicaAlias(Record, frozen=True):
    """A second address of a database, at which the programs expect its read replica."""

    address: str
    store: str
    port: int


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
    allow: tuple[str, ...] = ()
    """What the user consents to if it runs without an engine."""
    stand_ins: StandInSettings = StandInSettings()
    stack_hooks: bool = False
    """Whether the user's programs can be asked for their stacks."""
    clock: str = ""
    """The path of the library that lets Polyarch move the services' clocks; empty for the real time."""
    resend: bool = False
    """Whether the user lets everything reach the ``outside`` services."""
    replica_alias: ReplicaAlias | None = None
    skips_syncs: bool = False
    """Whether it meets neither a power cut nor a measurement, so that nothing need wait for the disk."""
    old_tree: str = ""
    """The folder of an old version, which is protected like ``root``."""

    @property
    def sealed(self) -> bool:
        """Whether there are ``outside`` services that must be protected."""
        return bool(self.outside) and not self.resend

    @property
    def definitions(self) -> list[Service]:
        """Its services, each in all versions that it has."""
        return [version for service in self.services for version in (service, service.newer) if version]


def omissions(description: Description, error: str = "") -> str:
    """A clause on what the images would do and local programs do not; empty if nothing matters.
    ``error``: the output of what has failed."""
    texts = [f"{n.text} (line {n.line})" if n.line else n.text for n in description.notes if n.omission]
    if description.project is None:
        if lacking := _lacking_extension(error):
            texts.append(
                f"the local PostgreSQL lacks {lacking}: install a PostgreSQL that has it (apt install "
                "postgresql has the usual ones), and give the image a tag no newer than that"
            )
        if "value too large for defined data type" in error.lower():
            texts.append("a file or folder of another user or group cannot be written")
    return f"unlike with --on docker, {'; '.join(texts)}" if texts else ""


def _lacking_extension(error: str) -> str:
    if found := re.search(r'extension \W+([\w-]+)\W+ is not available|/([\w-]+)\.control"', error):
        return found[1] or found[2]
    # TypeORM hides its failure to create this one.
    return "uuid-ossp" if re.search(r"function uuid_generate_v\w+\(\) does not exist", error) else ""


def unpublished(service: Service, open_ports: Sequence[int]) -> str:
    """The obstacle of a front that listens only on ports which users cannot reach."""
    return (
        f"{service.place('ports')}: {service.name} listens on port {open_ports[0]}, but not on the published "
        f"port {service.published[0]}: correct ports, or see its log"
    )


WEB_SERVERS = ("nginx", "Caddy", "Traefik")
_GATEWAY = re.compile(r"^((api|app|web|http|nginx)[-_]?)?(gateway|gw|ingress|edge|bff|kong|krakend)([-_]|$)")
_PAGES = re.compile(r"front|client|static|(^|[-_])(ui|spa)$")
_FOR_OPERATORS = re.compile(
    r"dashboard|admin|monitor|metrics|exporter|prometheus|jaeger|zipkin|swagger|mail(hog|pit|dev|catcher)"
    r"|eureka|consul|keycloak|minio|^(docs|status)$|(^|[-_])(worker|consumer|celery|sidekiq)s?($|[-_\d])"
)
"""The names of gateways, of services that only deliver pages, and of those that users do not come for."""


def front_of(description: Description) -> str:
    """The service that receives the users' requests."""
    return chosen_front(description)[0]


def chosen_front(description: Description) -> tuple[str, str]:
    """The service that receives the users' requests, and the reason.  Databases and dashboards come last."""
    services = [service for service in description.services if not service.completes]
    if any(service.name == description.front for service in services):
        return description.front, "the settings name it"
    if possible_fronts(description) or not any(s.published for s in services if is_dashboard(s)):
        services = [service for service in services if not is_dashboard(service)] or services
    else:  # nothing else is published
        services = [s for s in services if s.name == "web"] or [s for s in services if s.published]
    others = [service for service in services if not _FOR_OPERATORS.search(service.name)]
    services = others if {s.name for s in others} & {*possible_fronts(description)} else services
    needed = {name for service in services for name in service.needs}
    own = [s for s in services if s.what in ("", *WEB_SERVERS)]
    edges = [s for s in own if s.published and s.what and not _PAGES.search(s.name)]
    called = {s.name for s in own for other in own if other.published and _has_url_of(other, s)}
    services.sort(key=lambda s: (s.name in called, bool(_PAGES.search(s.name)) and len(edges) > 0))
    tests: dict[str, Callable[[Service], object]] = {
        "it has a published port, and is called a gateway": lambda s: (
            s.published
            and _GATEWAY.search(s.name)
            and s in (edges or own)
            and not any(s.name in other.needs for other in own if not _PAGES.search(other.name))
        ),
        "it is a web server with a published port, and nothing depends on it": lambda s: (
            s.published and s.what in WEB_SERVERS and s.name not in needed
        ),
        "it has a published port, and nothing depends on it": lambda s: (
            s.published and not s.what and s.name not in needed
        ),
        "it is a web server with a published port": lambda s: s.published and s.what in WEB_SERVERS,
        "of its name": lambda s: s.name == "web",
        "it has a published port": lambda s: s.published and not s.what,
        "it is the first on which nothing depends": lambda s: not s.what and s.name not in needed,
        "it is the first that is not a store": lambda s: s.what in ("", *WEB_SERVERS),
        "it is the first": lambda s: True,
    }
    return next(((s.name, why) for why, test in tests.items() for s in services if test(s)), ("", ""))


def has_only_consumers(description: Description) -> bool:
    """Whether it publishes a broker, and none of the user's programs declares a port."""
    services = description.services
    has_ports = any(s.ports or s.published for s in services if s.what in ("", *WEB_SERVERS))
    return not has_ports and any(s.published for s in services if s.what in ("Redis", "RabbitMQ", "Kafka"))


def lacks_an_application(description: Description) -> bool:
    """Whether it has only stores and tools, as a file does whose application runs beside it."""
    return all(
        service.what not in ("", *WEB_SERVERS) or any(map(is_side_tool, (service.name, *service.command)))
        for service in description.services
        if not service.completes
    )


def ports_on_localhost(
    listening: Collection[tuple[str, int]], services: Mapping[str, Service]
) -> dict[tuple[str, int], int]:
    """By service and port of localhost: the port that it leads to.  A product is also at the port of the
    machine at which it is published, and no other service is."""
    published = {
        (service.name, outer): port
        for service in services.values()
        if service.what not in ("", *WEB_SERVERS)
        for port, outer in service.host_ports.items()
    }
    taken = {outer for _, outer in published}
    found = {(name, port): port for name, port in listening if port not in taken}
    return found | {
        (name, outer): port for (name, outer), port in published.items() if (name, port) in listening
    }


def _has_url_of(service: Service, other: Service) -> bool:
    url = re.compile(rf"://{re.escape(other.name)}(?![\w.-])")
    return service is not other and any(map(url.search, service.environment.values()))


def is_dashboard(service: Service) -> bool:
    """Whether a service is for the system's operators or developers, not for its users."""
    if service.what in MAIL_CATCHERS:
        return True
    words = (service.name, *service.command)
    return service.name in ("monitor", "monitoring") or any(map(is_side_tool, words))


def possible_fronts(description: Description) -> list[str]:
    """The services with a published port, except for stores and dashboards."""
    return [
        s.name
        for s in description.services
        if s.published and s.what in ("", *WEB_SERVERS) and not s.completes and not is_dashboard(s)
    ]


def members_with(description: Description, name: str) -> list[str]:
    """A service, and the other members of its cluster: they run the same program, and each is configured with
    the name of the other."""

    def names(service: Service, other: Service) -> bool:
        settings = " ".join((*service.command[1:], *service.environment.values()))
        return bool(re.search(rf"(?<![\w.-]){re.escape(other.name)}(?![\w-])", settings))

    def program(service: Service) -> list[str]:
        return [word for word in service.command[:2] if not word.startswith("-")]

    own = next(service for service in description.services if service.name == name)
    others = (s for s in description.services if s is not own and program(s) == program(own))
    return [name, *(s.name for s in others if s.ports == own.ports and names(s, own) and names(own, s))]
