"""Compose files: the services of a project, run as programs of this machine."""

from __future__ import annotations

import contextlib
import ipaddress
import os
import re
import sys
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Literal

import msgspec

from polyarch.core.listing import items_of, listed
from polyarch.own_systems.description import Description, Health, Service, Volume
from polyarch.own_systems.products import is_side_tool
from polyarch.own_systems.readers.commands import Start, search_path
from polyarch.own_systems.readers.compose_merge import OURS, Sources
from polyarch.own_systems.readers.compose_values import (
    as_number,
    as_ports,
    as_seconds,
    as_text,
    as_texts,
    as_words,
    like,
)
from polyarch.own_systems.readers.container_paths import MACHINE
from polyarch.own_systems.readers.dockerfile import Image, read_dockerfile
from polyarch.own_systems.readers.images import Container, NotInstalled, Program, find_product
from polyarch.own_systems.readers.located_yaml import Map, Notes, Place, place_of
from polyarch.own_systems.readers.variables import read_variables
from polyarch.own_systems.settings import KEYS

__all__ = ["read_compose"]

_TOP = {"name", "services", "volumes", "networks", "secrets", "configs", "include", "version", "models"}
_READ = {
    "build", "command", "configs", "container_name", "depends_on", "deploy", "entrypoint", "env_file",
    "environment", "expose", "extends", "healthcheck", "hostname", "image", "links", "network_mode",
    "networks", "ports", "profiles", "restart", "scale", "secrets", "tmpfs", "volumes", "working_dir",
}  # fmt: skip
_SAME = {
    "annotations", "attach", "blkio_config", "cap_drop", "cgroup", "cgroup_parent", "develop",
    "domainname", "init", "ipc", "isolation", "label_file", "labels", "logging", "oom_kill_disable",
    "oom_score_adj", "pid", "platform", "post_start", "pre_stop", "pull_policy", "pull_refresh_after",
    "read_only", "runtime", "security_opt", "stdin_open", "stop_grace_period", "stop_signal",
    "storage_opt", "tty", "user", "userns_mode", "uts",
}  # fmt: skip
"""Fields that do not change what the service does, or not in a way that matters for an experiment."""
_DIFFERENT = {
    "no privileges or devices are given": [
        "cap_add", "device_cgroup_rules", "devices", "gpus", "group_add", "privileged", "sysctls",
    ],
    "processor and memory are not limited": [
        "cpu_count", "cpu_percent", "cpu_period", "cpu_quota", "cpu_rt_period", "cpu_rt_runtime",
        "cpu_shares", "cpus", "cpuset", "mem_limit", "mem_reservation", "mem_swappiness",
        "memswap_limit", "pids_limit", "shm_size", "ulimits",
    ],
    "names are those of the services": [
        "dns", "dns_opt", "dns_search", "external_links", "extra_hosts", "mac_address",
    ],
    "it is left out": [
        "credential_spec", "models", "provider", "use_api_socket", "volumes_from",
    ],
}  # fmt: skip
"""What happens instead, and the fields to which it applies."""
_FROM_IMAGE = {"PATH", "VIRTUAL_ENV", "HOME", "GOPATH", "NODE_PATH", "JAVA_HOME", "LD_LIBRARY_PATH"}
"""Variables of a Dockerfile that refer to paths inside its image."""
_EXPORTED = "polyarch.runtimes.local.deployed"
"""The module that the processes of a ``polyarch export`` run."""
_DOCKER = "/var/run/docker.sock"
_MACHINES_OWN = {
    f"/etc/{name}" for name in ("localtime", "timezone", "passwd", "group", "hosts", "resolv.conf")
}
_GOALS: dict[str, Literal["started", "healthy", "completed"]] = {
    "service_started": "started",
    "service_healthy": "healthy",
    "service_completed_successfully": "completed",
}


def read_compose(path: Path, environment: Mapping[str, str], overrides: Sequence[str] = ()) -> Description:
    """The system that a Compose file describes, or a ``polyarch.yaml`` on its own.  ``ValueError`` lists
    everything that cannot be run here, each with its line and a remedy."""
    return _Project(path, environment, overrides).description()


_IN_CONTEXT = "FROM scratch\nWORKDIR /app\nCOPY . ."
"""Used with a command and no Dockerfile: the command runs in the build context."""


class _Project:
    def __init__(self, path: Path, environment: Mapping[str, str], overrides: Sequence[str]) -> None:
        self.sources = Sources(path, environment)
        self.whole = self.sources.project(overrides)
        self.notes: Notes = self.sources.notes
        self.environment = environment
        self.root = path.parent.absolute()
        self.contents: dict[str, str] = {}
        """Project folders that provide the initial content of named volumes."""
        self.wrong: list[str] = []

    @contextlib.contextmanager
    def _collected(self) -> Iterator[None]:
        """Remember an obstacle, and go on to find the others."""
        try:
            yield
        except ValueError as error:
            self.wrong += items_of(str(error))

    def description(self) -> Description:
        whole = self.whole
        for key in whole:
            if key not in _TOP | KEYS and not key.startswith("x-"):
                self.wrong.append(f"{whole.at(key)}: unknown field {key}{like(key, _TOP | KEYS)}")
        services = whole.map("services")
        if not services:
            raise ValueError(self.wrong[0] if self.wrong else f"{whole.place}: no services")
        self.active = self._active(services)
        self.completing = [
            name
            for service in self.active.values()
            for name, told in service.map("depends_on").items()
            if isinstance(told, Map) and told.get("condition") == "service_completed_successfully"
        ]
        made = []
        needed = {other for service in self.active.values() for other in service.map("depends_on")}
        front = as_text(whole.get("front"))
        for name, service in list(self.active.items()):
            before = len(self.wrong)
            with self._collected():
                made.append(self._service(name, service, services.at(name)))
            is_spare = name not in (*needed, front) and len(self.active) > 1
            if self.wrong[before:] and is_spare and is_side_tool(as_text(service.get("image"))):
                del self.wrong[before:], self.active[name]
                made = [one for one in made if one.name != name]
                self.notes.add(
                    services.at(name), f"{name} is left out: it is a side tool that cannot run here"
                )
        if front and front not in self.active:
            names = ", ".join(self.active)
            self.wrong.append(f"{whole.at('front')}: front: no service {front}; there are: {names}")
        if self.wrong:
            raise ValueError(listed(f"{self.sources.main} does not start on local programs", self.wrong))
        return Description(
            name=as_text(whole.get("name")) or re.sub(r"[^a-z0-9_-]", "", self.root.name.lower()) or "system",
            file=str(self.sources.main),
            root=str(self.root),
            services=tuple(self._with_contents(service) for service in made),
            notes=self.notes.all(),
            front=front,
            ask=as_texts(whole.get("ask")),
            audit=as_text(whole.get("audit")),
            outside=as_texts(whole.get("outside")),
        )

    def _with_contents(self, service: Service) -> Service:
        """All services that share a named volume find the same initial content in it."""
        volumes = (
            Volume(source=self.contents[v.name], target=v.target, name=v.name, read_only=v.read_only)
            if v.name in self.contents
            else v
            for v in service.volumes
        )
        return msgspec.structs.replace(service, volumes=tuple(volumes))

    def _active(self, services: Map) -> dict[str, Map]:
        """The services without a profile, those of COMPOSE_PROFILES, and their dependencies."""
        profiles = self.sources.variables.get("COMPOSE_PROFILES", "").split(",")
        active, waiting = {}, []
        for name, service in services.items():
            if not isinstance(service, Map):
                raise ValueError(f"{services.at(name)}: {name} needs an image, a build or a command")
            own = service.get("profiles") or []
            if not own or "*" in profiles or set(own) & set(profiles):
                waiting.append(name)
            else:
                self.notes.add(
                    service.at("profiles"), f"{name} is left out: COMPOSE_PROFILES={own[0]} starts it"
                )
        if not waiting:
            named = dict.fromkeys(profile for s in services.values() for profile in s["profiles"])
            raise ValueError(f"{services.place}: every service has a profile: say which to start, as in "
                             f"COMPOSE_PROFILES={','.join(named)}")  # fmt: skip
        while waiting:
            name = waiting.pop(0)
            if name in active:
                continue
            active[name] = services[name]
            needs = services[name].map("depends_on")
            for other, told in needs.items():
                if other in services:
                    waiting.append(other)
                elif not isinstance(told, Map) or told.get("required") is not False:
                    self.wrong.append(f"{needs.at(other)}: {name} depends on {other}, which is no service"
                                      f"{like(other, services)}")  # fmt: skip
        return {name: active[name] for name in services if name in active}

    def _service(self, name: str, told: Map, place: Place) -> Service:
        before = len(self.wrong)
        self._check_fields(told)
        if self.wrong[before:] and not told.keys() & {"image", "build", "command"}:
            raise ValueError(self.wrong.pop())  # one of those is misspelt
        ports = published = tuple[int, ...]()
        with self._collected():
            ports, published = self._ports(told)
        places = {"": str(place)} | {key: str(told.at(key)) for key in told if key != "ports"}
        if ports:
            places["ports"] = str(told.at("ports" if published else "expose"))
        addresses = self._addresses(told)
        image = self._image(name, told, place)
        mounts = self._volumes(told, image)
        for target, need in image.unbuilt.items():
            if not any(target == bound or target.startswith(f"{bound}/") for bound in told.map("volumes")):
                raise ValueError(f"{told.at('build')}: {name} needs {need}, or {_instead(name)}")
        environment = self._variables(told, image)
        health = told.map("healthcheck")
        if image.health is not None and "test" not in health:
            health = Map(place, {**image.health_options, "test": image.health, **health}.items())
        entrypoint = as_words(told.get("entrypoint"))
        command = as_words(told.get("command"), bool(entrypoint or image.entrypoint))
        words = entrypoint + command
        if "entrypoint" not in told:
            words = image.entrypoint + (command or image.command)
        folder = self._folder(told, image, mounts)
        here = image.files.find(folder) or Path(folder)
        search = search_path((here, self.root), self.environment)
        if _EXPORTED in words:  # written by Polyarch: it needs this Python's packages
            search = f"{os.path.dirname(sys.executable)}{os.pathsep}{search}"
        start = Start(folder, search, image.files, lambda text: self.notes.add(place, f"{name}: {text}"))
        program = self._product(name, image, words, environment, told, start, mounts)
        if program is None:
            program = self._own(name, image, words, start, told, place)
        elif program.programs:
            start = start._replace(path=f"{program.programs}{os.pathsep}{start.path}")
        # The project's own packages are at the path at which the program sees the project.
        path = start.path.replace(f"{here}/", f"{folder}/")
        replicas = as_number(told.map("deploy").get("replicas") or told.get("scale") or 1, told.at("deploy"))
        if not replicas:
            self.notes.add(told.at("deploy"), f"{name} has no replicas: one runs")
        options, restart = told.map("deploy").map("restart_policy"), told.get("restart")
        return Service(
            name=str(name),
            command=start.runnable(program.command),
            folder=program.folder or folder,
            environment={**environment, **program.environment, "PATH": path},
            what=program.what,
            prepare=program.prepare,
            root=program.root,
            replicas=max(replicas, 1),
            ports=tuple(dict.fromkeys((*ports, *image.ports, *program.ports))),
            published=published,
            aliases=self._aliases(name, told),
            addresses=addresses,
            places=places,
            needs=self._needs(told),
            health=self._health(health, start),
            restarts=restart not in (None, False, "no") or options.get("condition", "none") != "none",
            completes=name in self.completing,
            volumes=_with_own_folders(mounts, program, self.notes, told),
            start_seconds=max(60.0, as_seconds(health.get("start_period"), 0.0, health) + 30),
        )

    def _check_fields(self, told: Map) -> None:
        for key in told:
            if instead := next((text for text, keys in _DIFFERENT.items() if key in keys), ""):
                self.notes.add(told.at(key), f"{key}: {instead}; --on docker applies it")
            elif key not in _READ | _SAME and not key.startswith("x-"):
                self.wrong.append(f"{told.at(key)}: unknown field {key}{like(key, _READ | _SAME)}")
        if mode := told.get("network_mode"):
            self.notes.add(
                told.at("network_mode"), f"network_mode: {mode}: it gets a network like all others"
            )

    def _image(self, name: str, told: Map, place: Place) -> Image:
        if "build" not in told:
            return Image(as_text(told.get("image")))
        build = told.map("build")
        context = Path(as_text(build["context"]))
        if not context.is_dir():
            missing = f"{name} is built from {build['context']}, which is no folder here"
            raise ValueError(f"{told.at('build')}: {missing}: {_instead(name)}")
        arguments = {
            key: as_text(value) if value is not None else self.sources.variables.get(key, "")
            for key, value in build.map("args").items()
        }
        target = as_text(build.get("target"))
        if "dockerfile_inline" in build:
            line = build.at("dockerfile_inline")
            return read_dockerfile(
                as_text(build["dockerfile_inline"]), line.file, context, arguments, target, self.notes
            )
        file = context / (as_text(build.get("dockerfile")) or "Dockerfile")
        if not file.is_file() and "command" in told:
            return Image("")
        if not file.is_file():
            if "command" not in told:
                reason = f"{name} has no {file.name} in {context}"
                raise ValueError(f"{told.at('build')}: {reason}: {_instead(name)}")
            image = read_dockerfile(_IN_CONTEXT, "", context, arguments, "", self.notes)
            image.base = ""
            return image
        shown = os.path.relpath(file, self.root)
        shown = os.path.join(self.sources.main.parent, shown)
        return read_dockerfile(
            file.read_text(errors="replace"), shown, context, arguments, target, self.notes
        )

    def _variables(self, told: Map, image: Image) -> dict[str, str]:
        """The Dockerfile's variables, then those of env files, then those of the Compose file; later ones
        win."""
        found = {name: value for name, value in image.environment.items() if name not in _FROM_IMAGE}
        for file in told.get("env_file") or ():
            path = Path(str(file["path"]))
            if path.is_file():
                found.update(read_variables(path, self.sources.variables))
            elif file.get("required") is not False:
                examples = sorted(path.parent.glob(f"{path.name}.*")) + sorted(path.parent.glob("*.env.*"))
                hint = f"; copy {examples[0].name}" if examples else "; write it, or say required: false"
                self.wrong.append(f"{told.at('env_file')}: no such file: {path}{hint}")
        given = told.map("environment")
        for name, value in given.items():
            if value is not None:
                found[str(name)] = as_text(value)
            elif name in self.sources.variables:
                found[str(name)] = self.sources.variables[name]
            elif isinstance(told.get("environment"), Map) and given.at(name):
                self.notes.add(given.at(name), f"${name} is not set: the service does not get it")
        found.pop("PATH", None)
        return found

    def _volumes(self, told: Map, image: Image) -> dict[str, Volume]:
        """Volumes by target.  Adds the mounted files to those of the image."""
        found: dict[str, Volume] = {}
        start = image.folder or "/"
        if start not in MACHINE and (around := image.files.find(start)):
            image.files.add(start, around)
        for target, copied in image.files.sources.items():
            found.update(_shown(target, copied))
        volumes = told.map("volumes")
        for target, entry in volumes.items():
            source, kind = as_text(entry.get("source")), entry.get("type", "volume")
            is_read_only = entry.get("read_only") in (True, "true")
            if source in (_DOCKER, _DOCKER.removeprefix("/var")):
                self.notes.add(volumes.at(target), "docker.sock: there is no Docker to talk to")
            elif kind == "bind" and target not in _MACHINES_OWN:
                if os.path.exists(source):
                    image.files.add(target, Path(source))
                else:
                    instead = "an empty folder is there"
                    self.notes.add(volumes.at(target), f"{entry['given']} does not exist: {instead}")
                    source = ""
                found[target] = Volume(source=source, target=target, read_only=is_read_only)
            elif kind in ("volume", "tmpfs", "cluster"):
                # Its initial content is the image's, which comes from the project.
                content = image.files.find(target)
                if source and content:
                    self.contents.setdefault(source, str(content))
                has_packages = target.endswith("/node_modules") and image.files.find(os.path.dirname(target))
                if source or not (content or has_packages):
                    found[target] = Volume(source="", target=target, name=source, read_only=is_read_only)
        for target in told.get("tmpfs") or ():
            target = str(target).partition(":")[0]
            found[target] = Volume(source="", target=target)
        for kind, folder in ("secrets", "/run/secrets/"), ("configs", "/"):
            found.update(self._mounted(kind, folder, told, image))
        return found

    def _mounted(self, kind: str, folder: str, told: Map, image: Image) -> dict[str, Volume]:
        """Secrets and configs, which are mounted as files."""
        found, known, used = {}, self.whole.map(kind), told.map(kind)
        for name, entry in used.items():
            definition = known.get(name)
            if not isinstance(definition, Map):
                raise ValueError(f"{used.at(name)}: {name} is not among the {kind} of the file")
            target = (
                os.path.join(folder, as_text(entry.get("target")) if isinstance(entry, Map) else "") or name
            )
            target = target if isinstance(entry, Map) and entry.get("target") else folder + name
            source = as_text(definition.get("file"))
            if not source:
                self.notes.add(known.at(name), f"{name}: only those with a file are mounted")
            elif not os.path.isfile(source):
                raise ValueError(f"{definition.at('file')}: no such file: {source}")
            else:
                image.files.add(target, Path(source))
                found[target] = Volume(source=source, target=target, read_only=True)
        return found

    def _folder(self, told: Map, image: Image, volumes: dict[str, Volume]) -> str:
        """The program's working directory: in the container if the project is mounted there, otherwise the
        folder of this machine that corresponds to it."""
        inside = as_text(told.get("working_dir")) or image.folder
        if inside.startswith("/"):
            if any(inside == target or inside.startswith(f"{target}/") for target in volumes):
                return inside
        elif inside:
            return os.path.normpath(self.root / inside)
        return as_text(told["build"]["context"]) if "build" in told else str(self.root)

    def _product(
        self,
        name: str,
        image: Image,
        words: tuple[str, ...],
        environment: dict[str, str],
        told: Map,
        start: Start,
        mounts: Collection[str],
    ) -> Program | None:
        make = find_product(image.base)
        if make is None:
            return None
        place = told.at("build" if "build" in told else "image")
        try:
            return make(
                Container(
                    image.base,
                    words,
                    environment,
                    image.files,
                    self.notes,
                    place,
                    start.path,
                    mounts,
                    image.steps,
                )
            )
        except NotInstalled as error:
            raise ValueError(f"{place}: {name}: {error}, or {_instead(name)}") from None

    def _own(
        self, name: str, image: Image, words: tuple[str, ...], start: Start, told: Map, place: Place
    ) -> Program:
        """A program of the project, or one that cannot be derived from the image's name."""
        key = next((key for key in ("command", "build", "image") if key in told), "")
        place = told.at(key) if key else place
        if not words or words[0].startswith("-"):
            what = f"the image {image.base}" if image.base else "it"
            raise ValueError(f"{place}: {name}: no program here stands for {what}: {_instead(name)}")
        words = start.runnable(words)
        if missing := start.missing(words):
            first = (
                f"run {image.builds} in {start.files.find(start.folder) or start.folder}"
                if image.builds
                else "install it"
            )
            raise ValueError(f"{place}: {name} runs {missing}, which is not on this machine: {first}, or "
                             f"{_instead(name)}")  # fmt: skip
        if image.base and (other := start.other_version(image.base)):
            self.notes.add(place, f"{image.base}: {name} runs with {other}, which is on this machine")
        return Program("", words, ())

    def _ports(self, told: Map) -> tuple[tuple[int, ...], tuple[int, ...]]:
        """The ports on which it listens, and the published ones among them."""
        published: list[int] = []
        for entry in told.get("ports") or ():
            at = place_of(entry, told.at("ports"))
            text = as_text(entry.get("target")) if isinstance(entry, Map) else str(entry).rpartition(":")[2]
            kind = as_text(entry.get("protocol")) if isinstance(entry, Map) else text.partition("/")[2]
            if kind.lower() == "udp":
                self.notes.add(at, f"port {text.partition('/')[0]}: only TCP is connected")
            else:
                published += as_ports(text.partition("/")[0], at)
        exposed = [port for entry in told.get("expose") or () if not str(entry).endswith("/udp")
                   for port in as_ports(str(entry).partition("/")[0], told.at("expose"))]  # fmt: skip
        return (*published, *exposed), tuple(dict.fromkeys(published))

    def _addresses(self, told: Map) -> tuple[str, ...]:
        found = []
        for network in (one for one in told.map("networks").values() if isinstance(one, Map)):
            if "ipv6_address" in network:
                instead = "only IPv4 addresses are given; --on docker applies it"
                self.notes.add(network.at("ipv6_address"), f"ipv6_address: {instead}")
            if address := as_text(network.get("ipv4_address")):
                place = network.at("ipv4_address")
                try:
                    parsed = ipaddress.IPv4Address(address)
                except ValueError:
                    self.wrong.append(f"{place}: {address} is not an IPv4 address")
                    continue
                if (
                    parsed.is_loopback
                    or parsed.is_multicast
                    or address.startswith(("0.", "10.201.", "10.202."))
                ):
                    self.wrong.append(f"{place}: {address} is reserved here: use --on docker")
                found.append(address)
        return tuple(dict.fromkeys(found))

    def _aliases(self, name: str, told: Map) -> tuple[str, ...]:
        found = [as_text(told.get("container_name")), as_text(told.get("hostname"))]
        for network in told.map("networks").values():
            found += (network.get("aliases") or []) if isinstance(network, Map) else []
        for other in self.active.values():  # a link gives the other service an alias
            links = (str(link).partition(":") for link in other.get("links") or ())
            found += [alias for service, _, alias in links if service == name]
        return tuple(str(alias) for alias in dict.fromkeys(found) if alias and alias != name)

    def _needs(self, told: Map) -> dict[str, Literal["started", "healthy", "completed"]]:
        needs: dict[str, Literal["started", "healthy", "completed"]] = {}
        for link in told.get("links") or ():
            if (name := str(link).partition(":")[0]) in self.active:
                needs[name] = "started"
        depends = told.map("depends_on")
        for name, entry in depends.items():
            condition = (
                entry.get("condition", "service_started") if isinstance(entry, Map) else "service_started"
            )
            if condition not in _GOALS:
                raise ValueError(
                    f"{depends.at(name)}: no condition {condition}; there are: {', '.join(_GOALS)}"
                )
            if name in self.active:
                needs[str(name)] = _GOALS[condition]
        return needs

    def _health(self, told: Map, start: Start) -> Health | None:
        test = told.get("test")
        if not test or told.get("disable") in (True, "true") or test == ["NONE"] or test == "NONE":
            return None
        words = [str(word) for word in test] if isinstance(test, list) else ["CMD-SHELL", str(test)]
        if words[0] not in ("CMD", "CMD-SHELL"):
            raise ValueError(f"{told.at('test')}: a test begins with CMD, CMD-SHELL or NONE")
        command = ("/bin/sh", "-c", words[1]) if words[0] == "CMD-SHELL" else tuple(words[1:])
        command = start.runnable(command)
        if missing := start.missing(command):
            instead = "it counts as healthy when it listens"
            self.notes.add(
                told.at("test"), f"{missing} is not on this machine to check its health: {instead}"
            )
            return None
        return Health(
            command=command,
            interval=min(
                as_seconds(told.get("interval"), 1.0, told), 1.0
            ),  # the usual 30 s would be long for a test
            timeout=as_seconds(told.get("timeout"), 30.0, told),
        )


def _shown(target: str, source: Path) -> dict[str, Volume]:
    """The image's files at ``target``, without hiding those of the machine."""
    if not source.exists():
        return {}
    if target not in MACHINE:
        return {target: Volume(source=str(source), target=target)}
    found: dict[str, Volume] = {}
    for inner in sorted(source.iterdir()) if target != "/" else ():
        found.update(_shown(os.path.join(target, inner.name), inner))
    return found


def _with_own_folders(
    volumes: dict[str, Volume], program: Program, notes: Notes, told: Map
) -> tuple[Volume, ...]:
    """The volumes, including the folders that belong to the program itself; outer ones come first."""
    volumes = dict(volumes)
    for own in program.volumes:
        if own == "/etc/nginx":  # generated
            volumes = {target: volume for target, volume in volumes.items() if not target.startswith(own)}
        around = [target for target in volumes if own == target or own.startswith(f"{target}/")]
        for target in around:
            if volumes[target].source:
                given = volumes[target].source
                notes.add(
                    told.map("volumes").at(target), f"{program.what} begins with no data: {given} is not used"
                )
                volumes[target] = Volume(source="", target=target, name=given.strip("/").replace("/", "-"))
        if not around:
            volumes[own] = Volume(source="", target=own)
    return tuple(volumes[target] for target in sorted(volumes))


def _instead(name: str) -> str:
    return (f"use --on docker, or say in {OURS} what to run (services: {{{name}: {{command: ...}}}}, "
            f"or {{{name}: null}} for nothing)")  # fmt: skip
