"""Compose files: the services of a project, run as programs of this machine."""

from __future__ import annotations

import contextlib
import graphlib
import ipaddress
import os
import re
import sys
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Literal

from polyarch.core.limits import DOCKERFILE
from polyarch.core.listing import items_of, listed
from polyarch.own_systems.description.container_paths import MACHINE
from polyarch.own_systems.description.images import is_side_tool
from polyarch.own_systems.description.located_yaml import Map, Notes, Place, place_of
from polyarch.own_systems.description.model import Description, Health, Inspection, Service, Volume
from polyarch.own_systems.description.settings import KEYS
from polyarch.own_systems.description.variables import read_variables
from polyarch.own_systems.products.known import find_product
from polyarch.own_systems.products.programs import Container, NotInstalled, Program
from polyarch.own_systems.readers.commands import Start, is_written_for, search_path, split, with_paths
from polyarch.own_systems.readers.compose_fields import (
    aliases_of,
    check_name,
    restart_policy,
    stop_signal,
    unknown_fields,
)
from polyarch.own_systems.readers.compose_merge import FORMER_BUILD, FORMER_IMAGE, OURS, Resolved, Sources
from polyarch.own_systems.readers.compose_mounts import Mounts, with_own_folders
from polyarch.own_systems.readers.compose_values import (
    as_number,
    as_ports,
    as_seconds,
    as_text,
    as_texts,
    check_port_count,
    command_words,
    host_ports,
    is_true,
    like,
)
from polyarch.own_systems.readers.dockerfile import Image, ignored, read_dockerfile
from polyarch.own_systems.readers.image_defaults import Defaults, defaults_of
from polyarch.own_systems.readers.replacements import folder_of_store, product_in, with_mounts_in_project
from polyarch.own_systems.readers.stand_ins import read_stand_ins

_TOP = {"name", "services", "volumes", "networks", "secrets", "configs", "include", "version", "models"}
_MOST_SERVICES = 500
_FROM_IMAGE = {"VIRTUAL_ENV", "HOME", "GOPATH", "NODE_PATH", "JAVA_HOME", "LD_LIBRARY_PATH"}
"""Variables of a Dockerfile that refer to paths inside its image."""
_EXPORTED = "polyarch.runtimes.local.deployed"
"""The module that the processes of a ``polyarch export`` run."""
_GOALS: dict[str, Literal["started", "healthy", "completed"]] = {
    "service_started": "started",
    "service_healthy": "healthy",
    "service_completed_successfully": "completed",
}


def read_compose(path: Path, environment: Mapping[str, str], overrides: Sequence[str] = ()) -> Description:
    """The system that a Compose file describes, or a ``polyarch.yaml`` on its own.  ``ValueError`` lists
    everything that cannot be run here, each with its line and a remedy."""
    return _Project(path, environment, overrides).description()


class _Project:
    def __init__(self, path: Path, environment: Mapping[str, str], overrides: Sequence[str]) -> None:
        self.sources = Sources(path, environment)
        self.whole = self.sources.project(overrides)
        self.notes: Notes = self.sources.notes
        self.environment = environment
        self.root = path.parent.absolute()
        self.wrong: list[str] = []
        self.former_sources: dict[str, dict[str, Path]] = {}
        """By service: what the build that a command replaces would have copied, and where to."""
        self.mounts = Mounts(self.whole, self.sources.variables, self.notes, self.wrong)

    @contextlib.contextmanager
    def _collected(self) -> Iterator[None]:
        """Remember an obstacle, and go on to find the others."""
        try:
            yield
        except ValueError as error:
            self.wrong += items_of(str(error))
        except OSError as error:
            self.wrong.append(f"{error.filename or self.sources.main}: {error.strerror}")

    def description(self) -> Description:
        whole = self.whole
        for key in whole:
            if key not in _TOP | KEYS and not key.startswith("x-"):
                self.wrong.append(f"{whole.at(key)}: unknown field {key}{like(key, _TOP | KEYS)}")
        services = whole.map("services")
        if not services:
            raise ValueError(self.wrong[0] if self.wrong else f"{whole.place}: no services")
        if len(services) > _MOST_SERVICES:
            raise ValueError(f"{services.place}: too many services: the limit is {_MOST_SERVICES}")
        self.active = self._active(services)
        self._share_builds(services)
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
            # Its own entry point may be a shell, which this machine has, unlike the image's program.
            cannot_run = self.wrong[before:] or "entrypoint" in service
            if cannot_run and is_spare and is_side_tool(as_text(service.get("image"))):
                del self.wrong[before:], self.active[name]
                made = [one for one in made if one.name != name]
                self.notes.add(
                    services.at(name), f"{name} is left out: it is a side tool that cannot run here"
                )
        if front and front not in self.active:
            names = ", ".join(self.active)
            self.wrong.append(
                f"{whole.at('front')}: front: unknown service {front}; the services are {names}"
            )
        try:
            graphlib.TopologicalSorter({service.name: service.needs for service in made}).prepare()
        except graphlib.CycleError as error:
            cycle = error.args[1]
            self.wrong.append(f"{services.at(cycle[0])}: these wait for each other: {', '.join(cycle[1:])}")
        for address in as_texts(whole.get("outside")):
            if not re.fullmatch(r"[\w.-]+:\d{1,5}", address):
                self.wrong.append(f"{whole.at('outside')}: outside takes host:port, not {address!r}")
        if self.wrong:
            raise ValueError(listed(f"{self.sources.main} does not start on local programs", self.wrong))
        networks = [one.map("networks").keys() or {"default"} for one in self.active.values()]
        if any(not one & other for one in networks for other in networks):
            self.notes.add(
                whole.at("networks"), "networks: all services reach each other; --on docker separates them"
            )
        return Description(
            name=self.sources.variables["COMPOSE_PROJECT_NAME"] or "system",
            file=str(self.sources.main),
            root=str(self.root),
            services=tuple(self.mounts.with_contents(service) for service in made),
            notes=self.notes.all(),
            front=front,
            ask=as_texts(whole.get("ask")),
            audit=as_text(whole.get("audit")),
            outside=as_texts(whole.get("outside")),
            stand_ins=read_stand_ins(whole),
            allow=as_texts(whole.get("allow")),
        )

    def _active(self, services: Map) -> dict[str, Map]:
        """The services without a profile, those of COMPOSE_PROFILES, and their dependencies."""
        profiles = {name.strip() for name in self.sources.variables.get("COMPOSE_PROFILES", "").split(",")}
        active, waiting, named = {}, [], dict[str, None]()
        for name, service in services.items():
            if not isinstance(service, Map):
                raise ValueError(f"{services.at(name)}: {name} needs an image, a build or a command")
            own = as_texts(service.get("profiles"))
            named |= dict.fromkeys(own)
            if not own or "*" in profiles or profiles & set(own):
                waiting.append(name)
        if not waiting:
            raise ValueError(f"{services.place}: every service has a profile: say which to start, as in "
                             f"COMPOSE_PROFILES={','.join(named)}")  # fmt: skip
        for name in waiting:  # grows while it is walked
            active[name], needs = services[name], services[name].map("depends_on")
            for other in (other for other in needs if is_true(needs.map(other).get("required", True))):
                if other not in services:
                    self.wrong.append(f"{needs.at(other)}: {name} depends on the unknown service {other}"
                                      f"{like(other, services)}")  # fmt: skip
                elif other not in waiting:
                    waiting.append(other)
        for name, service in services.items():
            if name not in active:
                how = f"COMPOSE_PROFILES={service['profiles'][0]} starts it"
                self.notes.add(service.at("profiles"), f"{name} is left out: {how}")
            elif not _replicas(service):
                self.notes.add(services.at(name), f"{name} is left out: it has no replicas")
                del active[name]
        if not active:
            raise ValueError(f"{services.place}: no service has any replicas")
        return {name: active[name] for name in services if name in active}

    def _share_builds(self, services: Map) -> None:
        """A service whose image another one builds gets that build."""
        project, builders = self.sources.variables["COMPOSE_PROJECT_NAME"], dict[str, Map]()
        for name, service in services.items():
            if "build" in service:
                given = as_text(service.get("image"))
                tags = [given] if given else [f"{project}-{name}", f"{project}_{name}"]
                tags += as_texts(service.map("build").get("tags"))
                builders |= {tag.removesuffix(":latest"): service for tag in tags}
        for service in self.active.values():
            builder = builders.get(as_text(service.get("image")).removesuffix(":latest"))
            if builder is not None and "build" not in service:
                service["build"], service.places["build"] = builder["build"], service.at("image")

    def _service(self, name: str, told: Map, place: Place) -> Service:
        before = len(self.wrong)
        check_name(name, place)
        self.wrong += unknown_fields(told, self.notes, self.sources.accepted.get(name, ()))
        if self.wrong[before:] and not told.keys() & {"image", "build", "command"}:
            raise ValueError(self.wrong.pop())  # one of those is misspelt
        ports = published = tuple[int, ...]()
        with self._collected():
            ports, published = self._ports(told)
        places = {"": str(place)} | {key: str(told.at(key)) for key in told if key != "ports"}
        if ports:
            places["ports"] = str(told.at("ports" if published else "expose"))
        addresses = self._addresses(told)
        is_replaced = FORMER_BUILD in told and not told.keys() & {"image", "build"}
        image = self._former_image(name, told, place) if is_replaced else self._image(name, told, place)
        mounts = self.mounts.of(told, image)
        environment = self._variables(told, image)
        health = told.map("healthcheck")
        if image.health is not None and "test" not in health:
            health = Map(place, {**image.health_options, "test": image.health, **health}.items())
        entrypoint, command = self._words(told, "entrypoint"), self._words(told, "command")
        if entrypoint is None:
            words = image.entrypoint + (command or image.command)
        else:
            words = entrypoint + (command or ())
        for target, need in image.unbuilt.items():
            if any(target == bound or target.startswith(f"{bound}/") for bound in told.map("volumes")):
                continue
            is_run = os.path.basename(target) in re.split(r"[\s/=]", " ".join(words))
            if not is_replaced and (is_run or target not in image.consumed):
                raise ValueError(f"{told.at('build')}: {name} needs {need}, or {_instead(name)}")
            self.notes.omit(told.at("build"), f"{name} lacks {target}, which another build stage makes")
        defaults = self._defaults(name, image, told, words, environment)
        environment = {**defaults.environment, **environment}
        inherited = image.command or (() if image.entrypoint else defaults.command)
        inspection = Inspection(
            entrypoint=image.entrypoint if entrypoint is None else entrypoint,
            command=command or (inherited if entrypoint is None else ()),
            inherits_command=not command,
            mounts=dict.fromkeys((*defaults.volumes, *image.volumes), False) | _lasting(mounts, told),
        )
        folder = folder_of_store(told, words, self.root) or self._folder(name, told, image, mounts, words)
        inside = as_text(told.get("working_dir")) or image.folder or "/"
        if inside != folder and "build" in told:
            words = with_paths(words, inside, Path(folder), mounts)
        if told.keys() & {FORMER_BUILD, FORMER_IMAGE} and Path(folder).is_relative_to(self.root):
            sources = {inside: Path(folder)} if inside != "/" else {}
            sources |= self.former_sources.get(name, {}) | image.files.sources
            settings = " ".join((*words, *environment.values()))
            mounts = with_mounts_in_project(told, mounts, sources, settings, self.notes)
        here = image.files.find(folder) or Path(folder)
        search = search_path((here, self.root), self.environment)
        own = environment.pop("PATH", "").split(os.pathsep)
        own = [one for one in own if one.startswith("/") and one not in MACHINE and image.files.find(one)]
        search = os.pathsep.join([*own, search])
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
        restarts, on_failure = restart_policy(told)
        return Service(
            name=str(name),
            command=start.runnable(program.command),
            folder=program.folder or folder,
            environment={**environment, **program.environment, "PATH": path},
            what=program.what,
            prepare=program.prepare,
            root=program.root,
            replicas=_replicas(told),
            ports=tuple(dict.fromkeys((*ports, *image.ports, *program.ports))),
            published=published,
            host_ports=host_ports(told.get("ports") or ()),
            aliases=aliases_of(name, told, self.active.values()),
            addresses=addresses,
            places=places,
            needs=self._needs(told),
            health=self._health(health, start),
            restarts=restarts,
            on_failure=on_failure,
            completes=name in self.completing,
            volumes=with_own_folders(mounts, program, self.notes, told),
            start_seconds=max(60.0, as_seconds(health.get("start_period"), 0.0, health) + 30),
            stop_signal=stop_signal(told),
            stop_seconds=as_seconds(told.get("stop_grace_period"), 10.0, told),
            inspection=inspection,
        )

    def _defaults(
        self, name: str, image: Image, told: Map, words: Sequence[str], environment: Mapping[str, str]
    ) -> Defaults:
        """What a product's image brings with it; ``ValueError`` if that is not known."""
        if find_product(image.base) is None:
            return Defaults()
        place = told.at("build" if "build" in told else "image")
        try:
            found = defaults_of(image.base, told.map("volumes"), words, environment)
        except ValueError as error:
            raise ValueError(f"{told.at('volumes')}: {name}: {error}") from None
        if found is None and not ("command" in told and Path(told.at("command").file).name == OURS):
            raise ValueError(
                f"{place}: {name}: no local program can replace {image.base}, whose default settings are not "
                f"known: {_instead(name)}"
            )
        if found is not None and found.note:
            self.notes.add(place, found.note)
        return found or Defaults()

    def _words(self, told: Map, key: str) -> tuple[str, ...] | None:
        """A command or an entry point; None if the file gives none."""
        value = told.get(key)
        if value is None or isinstance(value, list):
            return None if value is None else as_texts(value)
        line, has_image = as_text(value), "image" in told or "build" in told
        try:
            if Path(told.at(key).file).name == OURS or not (has_image or "entrypoint" in told):
                return split(line)  # Polyarch's own form: a line for a shell
            words, rest = command_words(line)
        except ValueError as error:
            raise ValueError(f"{told.at(key)}: {error}") from None
        if rest:
            self.notes.add(
                told.at(key), f"{key}: it ends before {rest[:20]!r}, as with Compose: use sh -c '...'"
            )
        return words

    def _image(self, name: str, told: Map, place: Place) -> Image:
        if "build" not in told:
            return Image(as_text(told.get("image")))
        build = told.map("build")
        context = Path(as_text(build["context"]))
        if not os.path.isdir(context):
            missing = f"{name} is built from {build['context']}, which is not a folder here"
            raise ValueError(f"{told.at('build')}: {missing}: {_instead(name)}")
        arguments = {key: value for key, value in self._given(build.map("args")).items() if value is not None}
        target = as_text(build.get("target"))
        file = context / (as_text(build.get("dockerfile")) or "Dockerfile")
        if "dockerfile_inline" in build:
            text, shown = as_text(build["dockerfile_inline"]), f"{build.at('dockerfile_inline')}, line"
        elif os.path.isfile(file):
            text = DOCKERFILE.text(file, errors="replace")
            shown = os.path.join(self.sources.main.parent, os.path.relpath(file, self.root))
        elif "command" in told:
            return Image("")
        else:
            raise ValueError(f"{told.at('build')}: {name} has no {file.name} in {context}: {_instead(name)}")
        return read_dockerfile(
            text, shown, context, arguments, target, self.notes, ignored(context, file, text)
        )

    def _former_image(self, name: str, told: Map, place: Place) -> Image:
        """What a command from ``polyarch.yaml`` keeps of a build: its variables, its files and its folder.
        The ports and the health check were those of another program."""
        built, kept = Map(place, {**told, "build": told[FORMER_BUILD]}.items(), told.places), Image("")
        try:
            image = self._image(name, built, place)
        except ValueError:  # that may be why the command was given
            self.notes.omit(place, f"{name} lacks the folder and variables of its build, which is unreadable")
            return kept
        if find_product(image.base) is not None:
            return kept
        kept.environment = image.environment
        self.former_sources[name] = dict(image.files.sources)
        folder = image.files.find(image.folder or "/") or Path(built["build"]["context"])
        if not is_written_for(self.root, folder, self._words(told, "command") or ()):
            told["build"] = built["build"]
            kept.files, kept.folder, kept.unbuilt = image.files, image.folder, image.unbuilt
        return kept

    def _given(self, variables: Map) -> dict[str, str | None]:
        """The values of variables; a name alone has that of the user's variable, if it is set."""
        return {
            str(name): self.sources.variables.get(name) if value is None else as_text(value)
            for name, value in variables.items()
        }

    def _variables(self, told: Map, image: Image) -> dict[str, str]:
        """The Dockerfile's variables, then those of env files, then those of the Compose file; later ones
        win."""
        given, read = self._given(told.map("environment")), dict[str, str]()
        around = {name: value for name, value in given.items() if value is not None} | self.sources.variables
        for file in told.get("env_file") or ():
            path, form = Path(file["path"]), as_text(file.get("format"))
            if isinstance(file.get("resolved"), Resolved):
                read |= file["resolved"]
            elif form not in ("", "raw"):
                self.wrong.append(f"{file.place}: the format of an env file is raw, or none")
            elif os.path.exists(path):
                with self._collected():
                    read |= read_variables(path, around, raw=bool(form), earlier=read)
            elif is_true(file.get("required", True)):
                beside = sorted(os.listdir(path.parent)) if os.path.isdir(path.parent) else []
                examples = [name for name in beside if name.startswith(f"{path.name}.") or ".env." in name]
                hint = f"; copy {examples[0]}" if examples else "; write it, or say required: false"
                self.wrong.append(f"{file.place}: no such file: {path}{hint}")
        for name in (name for name, value in given.items() if value is None):
            self.notes.add(
                told.map("environment").at(name), f"${name} is not set: the service does not get it"
            )
        found = {name: value for name, value in image.environment.items() if name not in _FROM_IMAGE}
        return {
            name: value for name, value in {**found, **read, **given}.items() if name and value is not None
        }

    def _folder(
        self, name: str, told: Map, image: Image, volumes: dict[str, Volume], words: Sequence[str]
    ) -> str:
        """The program's working directory: in the container if the project is mounted there, otherwise the
        folder of this machine that corresponds to it."""
        inside = as_text(told.get("working_dir")) or image.folder
        if inside.startswith("/"):
            inside = os.path.normpath(inside)
            if any(inside == target or inside.startswith(f"{target}/") for target in volumes):
                return inside
        elif inside:
            return os.path.normpath(self.root / inside)
        project = as_text(told["build"]["context"]) if "build" in told else str(self.root)
        if told.get("working_dir") and image.files.find(inside) != Path(project):
            is_there = os.path.isdir(inside) and os.access(inside, os.X_OK)
            if is_there and not is_written_for(Path(project), Path(inside), words):
                return inside
            why = "lacks the files of its command" if is_there else "is not on this machine"
            self.notes.omit(told.at("working_dir"), f"{name} starts in {project}: working_dir {inside} {why}")
        return project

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
            raise ValueError(f"{place}: {name}: no local program can replace {what}: {_instead(name)}")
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
        return Program(product_in(told, words) if len(self.active) > 1 else "", words, ())

    def _ports(self, told: Map) -> tuple[tuple[int, ...], tuple[int, ...]]:
        """The ports on which it listens, and the published ones among them."""
        found: dict[str, dict[int, None]] = {"ports": {}, "expose": {}}
        for key, ports in found.items():
            for entry in told.get(key) or ():
                at, is_long = place_of(entry, told.at(key)), isinstance(entry, Map)
                text, _, kind = (
                    as_text(entry.get("target") if is_long else entry).rpartition(":")[2].partition("/")
                )
                if (as_text(entry.get("protocol")) if is_long else kind).lower() in ("", "tcp"):
                    ports |= dict.fromkeys(as_ports(text, at))
                    check_port_count(found["ports"] | found["expose"], at)
                elif key == "ports":
                    self.notes.add(at, f"port {text}: only TCP is connected")
        return (*found["ports"], *found["expose"]), tuple(found["ports"])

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

    def _needs(self, told: Map) -> dict[str, Literal["started", "healthy", "completed"]]:
        needs: dict[str, Literal["started", "healthy", "completed"]] = {}
        for link in told.get("links") or ():
            if (name := str(link).partition(":")[0]) in self.active:
                needs[name] = "started"
        depends = told.map("depends_on")
        for name in depends:
            condition = as_text(depends.map(name).get("condition")) or "service_started"
            if condition not in _GOALS:
                raise ValueError(
                    f"{depends.at(name)}: unknown condition {condition}; use one of {', '.join(_GOALS)}"
                )
            if name in self.active:
                needs[str(name)] = _GOALS[condition]
        return needs

    def _health(self, told: Map, start: Start) -> Health | None:
        test = told.get("test")
        if not test or is_true(told.get("disable")) or test == ["NONE"] or test == "NONE":
            return None
        words = as_texts(test) if isinstance(test, list) else ("CMD-SHELL", as_text(test))
        if words[0] not in ("CMD", "CMD-SHELL") or len(words) < 2:
            raise ValueError(f"{told.at('test')}: a test is NONE, or CMD or CMD-SHELL and a command")
        command = ("/bin/sh", "-c", *words[1:]) if words[0] == "CMD-SHELL" else tuple(words[1:])
        command = start.runnable(command)
        if missing := start.missing(command):
            instead = "it counts as healthy when it listens"
            self.notes.omit(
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


def _lasting(mounts: Mapping[str, Volume], told: Map) -> dict[str, bool]:
    """For each mount of the Compose file, whether it outlives the container."""
    return {
        target: bool(volume.name or volume.source) and not volume.tmpfs
        for target, volume in mounts.items()
        if volume.name or volume.tmpfs or target in told.map("volumes")
    }


def _replicas(told: Map) -> int:
    given = (told.get("scale"), told.map("deploy").get("replicas"), 1)
    return as_number(next(one for one in given if one is not None), told.at("deploy"))


def _instead(name: str) -> str:
    return (f"use --on docker, or say in {OURS} what to run (services: {{{name}: {{command: ...}}}}, "
            f"or {{{name}: null}} for nothing)")  # fmt: skip
