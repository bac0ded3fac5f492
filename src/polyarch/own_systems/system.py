"""The user's own system as an architecture: each service is a role, whose processes are real programs."""

from __future__ import annotations

import asyncio
import contextlib
import signal
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast, get_args
from weakref import WeakKeyDictionary

import msgspec
import psutil

from polyarch.core import Architecture, Env, Http, Job, Node, System, Verdict, parameter
from polyarch.core.messages import schema_of
from polyarch.core.redaction import redacted
from polyarch.core.suggestions import suggested
from polyarch.core.system import Component
from polyarch.experiment.results.profile import PAUSE, Learned, Profile
from polyarch.jobs.pay_per_use import METRICS
from polyarch.own_systems.description.fingerprints import fingerprints
from polyarch.own_systems.description.images import MAIL_CATCHERS
from polyarch.own_systems.description.logs import log_folder
from polyarch.own_systems.description.model import (
    UNKNOWN_STORE,
    WEB_SERVERS,
    Description,
    Inspection,
    Service,
    front_of,
    has_only_consumers,
    lacks_an_application,
    members_with,
)
from polyarch.own_systems.description.outside import OutsideHost, about_the_seal, attempts_in, stopped_since
from polyarch.own_systems.instruments.messages import Started
from polyarch.own_systems.products.attachments.preparation import ready_for_a_standby
from polyarch.own_systems.products.catalogue.kafka.members import Memberships
from polyarch.own_systems.products.known import STORES
from polyarch.own_systems.readers.consent import check_kinds
from polyarch.own_systems.readers.detect import described
from polyarch.own_systems.readers.setups import Setup, change, compiling_early, kept_for, with_replicas
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.requests.user import User
from polyarch.own_systems.sandbox.recognition import recognise, with_stores
from polyarch.own_systems.sandbox.spares import delays_in, doubled, sharing_the_project
from polyarch.own_systems.sandbox.versions.merging import both_versions
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.component import Component as LiveComponent
from polyarch.runtimes.component import ComponentError

if TYPE_CHECKING:
    from polyarch.own_systems.instruments.interface import Sandbox
    from polyarch.own_systems.sandbox.containers.containers import Containers
    from polyarch.runtimes.supervise.guardian import Janitor


class OwnSystem(Architecture):
    """Your own system, unmodified, as its Compose file or Procfile describes it."""

    name = "own_system"
    jobs = (Requests,)
    source = "its file"
    metrics = METRICS
    stack_hooks = False
    clock = ""
    skips_syncs = False
    compiles_early = False
    may_lack_a_front = False
    """Whether messages to a broker may be all that it gets."""
    gets_a_standby = False
    doubled = tuple[str, ...]()
    """The programs that have a second instance.  It is a spare, unless there is a ``start_delay``."""
    start_delay = 0.0
    old_version: Description | None = None
    """The version that runs first.  Each program then has spares, which run the present one."""
    tasks = tuple[str, ...]()
    """The services that are known to end by themselves."""

    file: str = parameter("", "a Compose file, a Procfile, or a command line")
    front: str = parameter("", "the service that users talk to")
    setup: Setup = parameter("as-is", "another setup of the same code")
    replicas: int = parameter(0, "processes of one service; by default as the file says", least=0, most=64)
    keep: float = parameter(
        1.0, "for which an idle process is kept, if services run as functions", least=0.1, unit="s"
    )
    replicated: str = parameter("", "which service that is, unless it is the one that users talk to")
    engine: bool = parameter(False, "whether it runs on a container engine; --on sets it")
    allow: str = parameter("", "what it may use: privileged,network,processes,devices,socket,mounts,files")
    resend: bool = parameter(False, "whether starts, loads and experiments may reach the hosts under outside")
    overrides: str = parameter("", "further Compose files, one a line")
    logs: str = parameter("", "the folder in which the services' logs are kept")

    def __init__(self, **values: Any) -> None:
        super().__init__(**values)
        self.name = Path(self.file).name  # type: ignore[misc]
        self.inspections: dict[str, Inspection | None] = {}
        """By service: the containers of the stores that a run has looked into."""
        self.recognised: dict[str, str] = {}
        """By service: the stores that were known only after their start."""

    def with_values(self, **values: Any) -> OwnSystem:
        """A further copy with other parameters."""
        return OwnSystem(**{**self.values, **values})

    @property
    def description(self) -> Description:
        """The file's description in the selected setup."""
        description = described(self.file, self.engine, self.overrides)
        allowed, project = check_kinds((self.allow,)), description.project
        if project is not None:
            project = msgspec.structs.replace(project, allow=(*project.allow, *allowed))
        logs = str(Path(self.logs, self.setup.replace("as-is", ""))) if self.logs else ""
        description = msgspec.structs.replace(
            description, project=project, logs=logs, allow=(*description.allow, *allowed)
        )
        description = msgspec.structs.replace(
            description,
            stack_hooks=self.stack_hooks,
            clock=self.clock,
            skips_syncs=self.skips_syncs,
            resend=self.resend,
        )
        front = self.front or front_of(description)
        if self.gets_a_standby:
            description = ready_for_a_standby(description)
        if self.compiles_early and not self.engine:  # an image's own options are not known here
            description = compiling_early(description)
        if self.replicas:
            description = with_replicas(description, self.replicated or front, self.replicas)
        description = doubled(description, self.doubled, self.start_delay)
        if self.old_version:
            description = both_versions(self.old_version, sharing_the_project(description), front, self.tasks)
        return with_stores(kept_for(self.keep, change(description, self.setup, front)), self.recognised)

    @property
    def front_service(self) -> str:
        """The service that receives the users' requests."""
        description = self.description
        return description.front if self.setup == "cache" else self.front or front_of(description)

    def _require_an_application(self, description: Description) -> None:
        """Redis alone may be meant, because it answers lines of text."""
        stores = {service.what for service in description.services if service.what in STORES}
        may_be_meant = stores == {"Redis"} and not self.may_lack_a_front
        is_named = self.front or description.front
        if stores and lacks_an_application(description) and not may_be_meant and not is_named:
            raise ValueError(
                f"{self.file} has stores, but no application: add the command that starts yours to "
                "polyarch.yaml, as in services: {app: npm start}"
            )

    def programs(self) -> dict[str, Program]:
        """The services by name.  ``ValueError`` if none can get the users' requests."""
        description, front = self.description, self.front_service
        self._require_an_application(description)
        programs = {}
        for service in description.services:
            program = programs[service.name] = Program(description, service, front=service.name == front)
            program.may_not_listen = (
                self.may_lack_a_front and not self.front and has_only_consumers(description)
            )
        if front not in programs:
            raise ValueError(f"unknown front {front!r}; there are {', '.join(programs)}")
        return programs

    def build(self, system: System) -> None:
        description, front = self.description, self.front_service
        programs = {
            name: system.component(name, program, count=program.service.replicas)
            for name, program in self.programs().items()
        }
        addresses = {name: program.address for name, program in programs.items()}
        members = tuple(members_with(description, front))
        ports = {
            f"{s.name}:{own}": outer for s in description.services for own, outer in s.host_ports.items()
        }
        system.clients(
            User(front=cast("Http", programs[front]), addresses=addresses, members=members, host_ports=ports)
        )

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        return await x.control.figures(), []

    def modelled(self, job: Job, profile: Profile | None) -> tuple[Architecture, Job]:
        if profile is None:
            raise ValueError(f"{self.name} can be simulated only after it was measured: {_calibration(self)}")
        own = OwnSystem(**{**self.values, "engine": True}) if profile.parameters.get("engine") else self
        model, requests = modelled(own, cast("Requests", job), profile.requests, profile.parameters)
        now = fingerprints(own.description) if profile.fingerprints else {}
        if changed := [name for name in now if now[name] != profile.fingerprints.get(name)]:
            raise ValueError(
                f"--profile: {changed[0]} has changed since it was measured: {_calibration(self)}"
            )
        cast("Modelled", model).profile = profile
        return model, requests


class Modelled(OwnSystem):
    """Your own system, as measured."""

    def __init__(self, own: OwnSystem, learned: Sequence[Learned]) -> None:
        super().__init__(**own.values)
        self.learned = learned
        self.profile: Profile | None = None

    def modelled(self, job: Job, profile: Profile | None) -> tuple[Architecture, Job]:
        return self, job

    def build(self, system: System) -> None:
        from polyarch.choosing.applications.building import declare_processes
        from polyarch.choosing.applications.measured import application_of, layout_of
        from polyarch.choosing.measured_users import MeasuredUsers

        processes = {s.name: s.replicas for s in self.description.services if not s.completes}
        application = application_of(self.learned, list(processes), self.profile)
        services = declare_processes(system, application, layout_of(processes))
        pacing: dict[str, Any] = {}
        if self.profile and (capacity := self.profile.capacity):
            pacing = {"pace": self.profile.pace, "crowd": min(2 * capacity.knee, capacity.clients - 1)}
            pacing |= {"warm_pace": self.profile.warm_pace, "cooling": PAUSE}
        system.clients(MeasuredUsers(application=application, services=services, **pacing))


def modelled(
    own: OwnSystem, job: Requests, learned: Sequence[Learned], parameters: Mapping[str, Any]
) -> tuple[Architecture, Job]:
    """The simulated system and its users.  ``parameters``: those of the measurement.  ``ValueError`` names
    what was not measured."""
    from polyarch.choosing.measured_users import ModelledRequests, name_of

    if not learned:
        raise ValueError(f"--profile: this is not a profile of {own.name}: {_calibration(own)}")
    if own.setup != parameters.get("setup"):
        raise ValueError(f"--profile knows the setup {parameters.get('setup')}, not {own.setup}")
    known, wanted = {redacted(one.request): one for one in learned}, list(learned)
    if job.ask:
        asked: dict[str, float] = {}
        for template in job.templates:  # a profile's file holds no secrets
            name = redacted(name_of(template))
            asked[name] = asked.get(name, 0.0) + template.weight
        if unknown := next((name for name in asked if name not in known), None):
            raise ValueError(f"--profile: {unknown!r} was not measured: {_calibration(own, ask=job.ask)}")
        wanted = [msgspec.structs.replace(known[name], weight=weight) for name, weight in asked.items()]
    there = {service.name for service in own.description.services}
    for name, *_ in (part for one in wanted for part in one.span.parts()):
        if name not in there and "." not in name:  # the latter is an outside host
            raise ValueError(f"--profile: {own.name} has no service {name}, which was measured")
    ask = "\n".join(f"{one.weight:g} {one.request}" for one in wanted)
    return Modelled(own, wanted), ModelledRequests(file=job.file, ask=ask)


def _calibration(own: OwnSystem, **options: str) -> str:
    """The command that measures a system as the user wants to simulate it."""
    kept = ("seed", *OwnSystem.parameters, *Requests.parameters)
    setup = {} if own.setup == "as-is" else {"setup": own.setup}
    return suggested("calibrate", own.file, options={**setup, **options}, only=kept)


def setups_of(file: str, engine: bool = False) -> tuple[list[str], dict[str, str]]:
    """The unmodified system and all other applicable setups as contestants of a comparison, and the reasons
    why the remaining setups do not apply."""
    description, found = described(file, engine), [file]
    gaps: dict[str, str] = {}
    for setup in get_args(Setup)[1:]:
        try:
            change(description, setup, front_of(description))
            found.append(f"{file}:setup={setup}")
        except ValueError as error:
            gaps[f"{Path(file).name}:setup={setup}"] = str(error)
    return found, gaps


def settled(values: Mapping[str, Any], file: str, on: str | None = None) -> dict[str, Any]:
    """Options in the job's format: several requests as lines of one text, with the system's file."""
    own = {"file": file, **values, "engine": on == "docker"}
    for name, separator in ("allow", ","), ("overrides", "\n"), ("logs", ""):
        if isinstance(given := own.get(name, ""), Path | list | tuple):
            own[name] = separator.join(map(str, [given] if isinstance(given, Path) else given))
    if not isinstance(ask := own.get("ask", ""), str):
        own["ask"] = "\n".join(ask)
    if "audit" in own:
        own["final"] = own.pop("audit")
    return own


class Absent(Http):
    """Replaces a program in a simulation, where it does not exist."""


class Program(Component):
    """A service: a program of the user's."""

    wired = True

    def __init__(self, description: Description, service: Service, *, front: bool) -> None:
        """``front``: whether it receives the users' requests."""
        self.description = description
        self.service = service
        self.front = front
        self.may_not_listen = False

    def simulated(self) -> Node:
        return Absent()

    def attach(self, env: Env) -> Http:
        return cast("Http", schema_of(Absent).reference(env, self.address))

    def attach_live(self, env: Env, addresses: Mapping[str, str]) -> Http:
        return self.attach(env)

    def server(self, http_ports: Mapping[str, int]) -> LiveComponent:
        return RunningProgram(self)


laboratories: WeakKeyDictionary[Janitor, asyncio.Task[Sandbox]] = WeakKeyDictionary()
"""The laboratory of each run, created when its first service starts unless the session provides one."""


def laboratory(janitor: Janitor, description: Description) -> asyncio.Task[Sandbox]:
    """The laboratory in which the services of a run are executed."""
    if janitor not in laboratories:
        laboratories[janitor] = asyncio.get_running_loop().create_task(_opened(janitor, description))
    return laboratories[janitor]


async def _opened(janitor: Janitor, description: Description) -> Sandbox:
    from polyarch.own_systems.sandbox.local.client import Lab

    description = msgspec.structs.replace(
        description, logs=str(log_folder(description.name, description.logs))
    )
    if description.project is None:
        lab = await Lab.open(janitor, janitor.folder / "laboratory", description)
        if rules := delays_in(description):
            await lab.disturb(rules)
        return lab
    from polyarch.own_systems.sandbox.containers.containers import Containers
    from polyarch.own_systems.sandbox.sealing import require_tight_seal

    require_tight_seal(description, has_namespaces=True)
    return await Containers.open(janitor, description)


async def as_started(sandbox: Sandbox, service: Service) -> Service:
    """A service of a running system, including what its image adds to its configuration."""
    if sandbox.description.project is None:
        return service
    return await cast("Containers", sandbox).containers[f"{service.name}-0"].as_started()


class RunningProgram(LiveComponent):
    """A process of a service in the run's laboratory."""

    def __init__(self, declared: Program) -> None:
        super().__init__(port=0)
        self.declared = declared
        self.name = declared.service.what or declared.service.name
        self.up = self.was_asked = False
        self.first: psutil.Process | None = None
        """The root of its process tree."""
        self.lacks: list[OutsideHost] = []
        """The protected places without which it has failed to start.  It is then not started again."""
        self.memberships = Memberships()
        self.recognised: str | None = None
        """The store that it has turned out to be; empty if it is none, and None before its first start."""

    @property
    def process(self) -> str:
        """Its name: ``users-0``."""
        return self.folder.name

    async def start(self, janitor: Janitor, folder: Path) -> None:
        self.janitor, self.folder = janitor, folder
        self.wires = await laboratory(janitor, self.declared.description)
        if self.declared.service.is_spare(self.process) and not self.was_asked:
            self.was_asked = True
            self.started = Started(process=self.process, seconds=0.0, ports=())
            await self._open_doors()
            return
        await self.memberships.end(self.wires)
        self.started = await self._started()
        self.up = True
        await self.memberships.note(self.wires, self.process)
        await self._open_doors()
        if self.recognised is None:
            self.recognised = await self._recognise()

    async def _recognise(self) -> str:
        service = self.declared.service
        is_application = self.declared.front and len(members_with(self.wires.description, service.name)) == 1
        is_unknown = not (service.what or service.idle or is_application) and self.process.endswith("-0")
        if not (is_unknown and self.started.wired and self.wires.has_operations):
            return ""
        if service.container:  # its image may declare volumes
            service = msgspec.structs.replace(
                service, inspection=(await as_started(self.wires, service)).inspection
            )
        return await recognise(self.wires, service, self.started.ports)

    async def _open_doors(self) -> None:
        if self.declared.may_not_listen and not self.started.ports:
            return
        if self.declared.front and not isinstance(self.port, str):
            tcp = self.port if self.public else None
            self.port = await self.wires.door(self.declared.service.name, tcp=tcp)
        elif not self.port and self.declared.service.what in (
            "",
            UNKNOWN_STORE,
            "Elasticsearch",
            "Meilisearch",
            "MinIO",
            *WEB_SERVERS,
            *MAIL_CATCHERS,
        ):
            await self._open_side_door()
        if Path(str(self.port)).suffix[1:].isdigit():  # users find further doors beside it, as for HTTPS
            for port in self.declared.service.published[:8]:
                await self.wires.door(self.declared.service.name, port)

    async def _started(self) -> Started:
        if self.lacks:
            raise ComponentError(f"{self.process} does not start: {about_the_seal(self.lacks)}")
        before = attempts_in(await self.wires.outside_hosts())
        try:
            return cast("Started", await self.wires.start(self.process))
        except ComponentError:
            stopped = stopped_since(before, await self.wires.outside_hosts())
            self.lacks = [place for place in stopped if place.process == self.process]
            raise

    async def _open_side_door(self) -> None:
        """Let users reach a service that is not the front, without waiting for one that never listens."""
        service, listening = self.declared.service, self.started.ports
        declared = (*service.published, *service.ports)
        ports = [*(port for port in declared if port in listening), *listening, *service.published]
        if ports and self.started.wired:
            with contextlib.suppress(ComponentError, SessionError):  # it has no network of its own
                self.port = await self.wires.door(service.name, ports[0])

    async def figures(self) -> dict[str, Any]:
        return await self.wires.figures() if self.declared.front else {}

    async def usage(self) -> dict[str, float] | None:
        if self.declared.description.project is None:
            return None
        found = (await self.wires.used()).get(self.process)
        if found is None:  # it has ended, or cannot be measured
            return {"memory_mb": 0.0, "cpu_s": 0.0} if not self.up or self.started.completed else {}
        return {"memory_mb": found.memory_mb, "cpu_s": found.cpu_s}

    async def kill(self, signum: int = signal.SIGKILL) -> None:
        if self.up and signum == signal.SIGKILL:
            await self.memberships.note(self.wires, self.process)
        self.up = self.up and signum != signal.SIGKILL
        await self.wires.kill(self.process, signum)

    async def stop(self) -> None:
        await self.kill()

    async def revive(self) -> None:
        """Restart it after it has ended by itself."""
        self.up = False
        await self.restart()

    @property
    def running(self) -> bool:
        return self.up

    @property
    def pids(self) -> list[int]:
        with contextlib.suppress(psutil.Error):
            if self.up and (self.first is None or not self.first.is_running()):
                self.first = self.wires.first(self.process)
            if self.up and self.first is not None:
                return [child.pid for child in self.first.children(recursive=True)]
        return []

    @property
    def address(self) -> str:
        return self.process

    async def healthy(self) -> bool:
        return self.up

    def _command(self) -> list[str | Path]:
        raise NotImplementedError("the sandbox starts this service")
