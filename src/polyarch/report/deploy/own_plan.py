"""The winner of ``choose`` for a user's own application, as a Compose file that extends theirs.

It copies no variable and no command, so it holds no secret.  It shares no container, volume, network or
writable folder with the user's own project."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterator, Mapping, Sequence
from importlib import resources
from pathlib import Path
from typing import Any

import yaml

from polyarch.choosing.applications.layout import slug
from polyarch.experiment.results.choice import Choice, RoleSize, role_in_words
from polyarch.own_systems.description.located_yaml import Map
from polyarch.own_systems.description.model import WEB_SERVERS, Description, Service
from polyarch.own_systems.readers.compose_merge import Sources
from polyarch.own_systems.readers.consent import check_kinds, hazards_in
from polyarch.own_systems.sandbox.recognition import is_an_unknown_store
from polyarch.own_systems.sandbox.spares import programs_in
from polyarch.report.deploy.in_git import ignoring
from polyarch.report.deploy.plan_data import COPIER, NEW_FILES, PlanData, literal
from polyarch.report.figures import several

FILE = "plan.yaml"
_SOCKETS = "/var/run/postgresql"
_ENTRANCE = "plan-entrance"
"""The network of the balancers, which is the only one that leads outside."""
_HARMLESS = "mounts", "files"
"""The kinds of hazard that the plan removes."""
_EXPORTED = "server", "consumer", "database", "switch"
"""The kinds of role that have a counterpart in the file."""


class _Reset:
    """Removes a field of the user's file."""


class _Override(dict[str, Any]):
    """Replaces a mapping of the user's file, instead of being merged with it."""


class _Dumper(yaml.SafeDumper):  # type: ignore[misc]
    def ignore_aliases(self, data: Any) -> bool:
        return True


_Dumper.add_representer(_Reset, lambda dumper, _: dumper.represent_sequence("!reset", [], flow_style=True))
_Dumper.add_representer(_Override, lambda dumper, fields: dumper.represent_mapping("!override", dict(fields)))


class PlanManifests:
    """The files for one plan.  ``ValueError`` if a service cannot have replicas, or could reach real data."""

    def __init__(
        self,
        description: Description,
        front: str,
        name: str,
        choice: Choice,
        folder: Path,
        overrides: Sequence[str] = (),
    ) -> None:
        assert choice.best is not None
        self.description, self.choice, self.roles = description, choice, choice.best.roles
        assert description.project is not None
        place = hashlib.sha256(os.fsencode(os.path.realpath(description.file))).hexdigest()[:6]
        self.project = f"{name}-plan-{place}"
        self.allowed = check_kinds(description.project.allow)
        self.told = Sources(Path(description.file), os.environ).project(overrides, with_ours=False)
        self.folder = os.path.relpath(folder.absolute(), Path(description.file).absolute().parent)
        """Compose resolves the paths of all files from the folder of the first."""
        self.services: dict[str, dict[str, Any]] = {}
        self.volumes: dict[str, dict[str, Any]] = {}
        self.networks: dict[str, dict[str, Any]] = {}
        self.scripts: set[str] = set()
        self.sizes: dict[str, RoleSize] = {}
        """By service: the machines that the plan has for it."""
        self.notes = [f"first this must change: {obstacle}" for obstacle in choice.obstacles]
        self.notes += [f"it works with {name} only if {why}" for name, why in choice.conditions.items()]
        programs = programs_in(description, front)
        stores = [one.declared_as for one in description.services if _is_a_store(one, description)]
        declared = {name: told for name, told in self.told.map("services").items() if told}
        self.data = PlanData(declared, stores, Path(description.root), self.folder)
        for service_name, told in declared.items():
            self._separate(service_name, told)
        self._replace_resources()
        for service in description.services:
            if service.declared_as not in self.told.map("services"):
                continue  # polyarch.yaml has added it
            if service.name in programs:
                self._replicate(service)
            elif service.what in ("PostgreSQL", "MySQL") and "database" in self.roles:
                self._add_standbys(service, self.roles["database"])
            if service.published and service.declared_as not in stores:
                self._add_a_balancer(service)
        self.notes += self._gaps()

    def files(self) -> dict[str, str]:
        """The files to write, by name."""
        services = {name: fields for name, fields in self.services.items() if fields}
        plan = {
            "name": self.project,
            "services": services,
            "volumes": self.volumes,
            "networks": self.networks,
        }
        text = yaml.dump({key: value for key, value in plan.items() if value}, None, _Dumper, sort_keys=False)
        scripts = resources.files(__package__)
        texts = {FILE: text} | {name: scripts.joinpath(name).read_text() for name in sorted(self.scripts)}
        if self.data.files:
            texts[".gitignore"] = ignoring([NEW_FILES])
        return texts

    def _told(self, service: Service) -> Map:
        return self.told.map("services").map(service.declared_as)

    # -- apart from the user's project --------------------------------------------------------------------

    def _separate(self, name: str, told: Map) -> None:
        """Take from a service whatever it would share with the user's own containers."""
        shared = "container_name", "ports", "external_links"
        fields: dict[str, Any] = {field: _Reset() for field in shared if field in told}
        container = {**told, "volumes": [*told.map("volumes").values()]}
        for hazard in hazards_in(container, (self.description.root, "")):
            if hazard.kind in (*self.allowed, *_HARMLESS):
                continue
            if not self._is_needed(name):
                fields["deploy"] = {"replicas": 0}
                self.notes.append(f"{name} does not start, because it {hazard.what}")
                break
            remedy = f"consent with --allow {hazard.kind}" if hazard.kind else "remove that field"
            raise ValueError(
                f"{told.at(hazard.field)}: {name} {hazard.what}, so the plan could reach your real data: "
                f"{remedy}"
            )
        if (alias := told.get("container_name")) and not told.get("network_mode"):
            networks = told.map("networks") or ["default"]
            fields["networks"] = {str(network): {"aliases": [literal(alias)]} for network in networks}
        if "socket" not in self.allowed and any(label.startswith("traefik.") for label in told.map("labels")):
            fields["labels"] = {"traefik.enable": "false"}  # the user's Traefik would send it real requests
        if mounts := self.data.mounts(name):
            fields["volumes"] = mounts
        if self.data.needs_the_copier(name):
            fields["depends_on"] = {COPIER: {"condition": "service_completed_successfully"}}
        self.services[str(name)] = fields

    def _is_needed(self, name: str) -> bool:
        """Whether it runs in Polyarch's own copy of the system, or a service that does depends on it."""
        running = [service.declared_as for service in self.description.services]
        declared = self.told.map("services")
        return name in running or any(name in declared.map(other).map("depends_on") for other in running)

    def _replace_resources(self) -> None:
        for name, told in self.told.map("volumes").items():
            options = (told or {}).get("driver_opts") or {}
            in_memory = {key: literal(value) for key, value in options.items()}
            self._add_a_volume(
                str(name), {"driver_opts": in_memory} if options.get("type") == "tmpfs" else {}
            )
        for volume in self.data.volumes.values():
            self._add_a_volume(self._unused(volume))
        if self.data.prepared:
            self.services[self._unused(COPIER)] = self.data.copier(self._script("copy.sh"))
        for name in dict.fromkeys(["default", *map(str, self.told.map("networks"))]):
            network = _Override(name=f"{self.project}_{name}", internal="network" not in self.allowed)
            if subnets := self.told.map("networks").map(name).map("ipam").get("config"):
                network["ipam"] = {"config": [{"subnet": str(one["subnet"])} for one in subnets]}
            self.networks[name] = network

    def _add_a_volume(self, name: str, fields: Mapping[str, Any] | None = None) -> None:
        """Its name holds even if ``COMPOSE_PROJECT_NAME`` names the user's own project."""
        self.volumes[name] = _Override(name=f"{self.project}_{name}", **(fields or {}))

    # -- replicas -----------------------------------------------------------------------------------------

    def _replicate(self, service: Service) -> None:
        name, told = service.declared_as, self._told(service)
        kinds = ("server",) if service.published or service.ports else ("consumer", "server")
        wanted = [f"{slug(service.name)}-service", *kinds]
        if (role := next((self.roles[one] for one in wanted if one in self.roles), None)) is None:
            return
        self.sizes[name] = role
        if role.machines < 2:
            return
        has_an_address = any(one and one.get("ipv4_address") for one in told.map("networks").values())
        if has_an_address or told.get("network_mode"):
            raise ValueError(f"{service.place()}: {name} cannot have replicas with a fixed network address")
        self.services[name]["deploy"] = {"replicas": role.machines}
        if "scale" in told:
            self.services[name]["scale"] = _Reset()
        mounts = told.map("volumes").items()
        if shared := [path for path, one in mounts if one.get("source") and not one.get("read_only")]:
            self.notes.append(f"the replicas of {name} share {several(shared)}, as separate machines do not")

    def _add_a_balancer(self, service: Service) -> None:
        """It takes over the first published port."""
        name, port = service.declared_as, service.published[0]
        entries = service.container["ports"]
        kept = [one for one in entries if one["target"] == port and one.get("protocol", "tcp") == "tcp"]
        if len(kept) < len(entries):
            self.notes.append(f"only port {port} of {name} stays published, and it must speak plain HTTP")
        self.networks[_ENTRANCE] = {"name": f"{self.project}_{_ENTRANCE}"}
        beside = self._beside(service)
        self.services[self._unused(f"{name}-balancer")] = {
            "image": "nginx:alpine",
            "entrypoint": ["sh", "/balancer.sh", name, str(port)],
            "volumes": [self._script("balancer.sh")],
            "ports": [dict(one) for one in kept],
            **beside,
            "networks": [*beside.get("networks", ["default"]), _ENTRANCE],
        }

    # -- standbys -----------------------------------------------------------------------------------------

    def _add_standbys(self, service: Service, role: RoleSize) -> None:
        """They connect through the primary's Unix socket, which the official image trusts."""
        name, told = service.declared_as, self._told(service)
        self.sizes[name] = RoleSize(kind=role.kind, machines=1, cores=role.cores)
        if role.machines < 2:
            return
        if service.what != "PostgreSQL" or "image" not in told:
            self.notes.append(f"{name} gets no standby: only an image of PostgreSQL can have one here")
            return
        sockets = f"{name}-sockets"
        self._add_a_volume(self._unused(sockets))
        mounts = [mount for mount in self.services[name].get("volumes", ()) if mount["target"] != _SOCKETS]
        self.services[name]["volumes"] = [*mounts, f"{sockets}:{_SOCKETS}"]
        user = (service.environment.get("POSTGRES_USER") or "postgres").replace("$", "$$")
        for number in range(1, role.machines):
            standby = self._unused(f"{name}-standby" if number == 1 else f"{name}-standby-{number}")
            self._add_a_volume(standby)
            self.sizes[standby] = self.sizes[name]
            self.services[standby] = {
                "image": str(told["image"]),
                "entrypoint": ["sh", "/standby.sh", name, user],
                "volumes": [self._script("standby.sh"), f"{sockets}:/primary", f"{standby}:/standby"],
                "healthcheck": {
                    "test": ["CMD", "pg_isready", "-h", "127.0.0.1", "-U", user],
                    "interval": "2s",
                    "start_period": "10m",
                },
                **self._beside(service),
            }
        self.notes.append(
            f"nothing promotes the standby of {name} by itself, and it is asynchronous, so it can lack the "
            "latest writes"
        )

    # -- both ---------------------------------------------------------------------------------------------

    def _beside(self, service: Service) -> dict[str, Any]:
        """The fields of a new service that works for an old one."""
        fields: dict[str, Any] = {"depends_on": [service.declared_as], "restart": "unless-stopped"}
        if networks := self._told(service).map("networks"):
            fields["networks"] = [*map(str, networks)]
        return fields

    def _script(self, name: str) -> Mapping[str, Any]:
        self.scripts.add(name)
        source = os.path.join(".", self.folder, name).replace("$", "$$")
        return {"type": "bind", "source": source, "target": f"/{name}", "read_only": True}

    def _unused(self, name: str) -> str:
        if name in self.told.map("services") or name in self.told.map("volumes"):
            raise ValueError(f"{self.description.file} has a {name} already, which the plan would replace")
        return name

    def _gaps(self) -> Iterator[str]:
        """How the file differs from the plan."""
        yield "Compose runs all of it on one machine, so it does not survive the loss of that machine"
        if "network" not in self.allowed:
            yield "its services cannot reach any host outside it; --allow network lets them"
        if any(role.autoscaler for role in self.roles.values()):
            yield "Compose has no autoscaler, so it runs all servers of the peak"
        left = [role_in_words(name) for name, role in self.roles.items() if role.kind not in _EXPORTED]
        if self.choice.best and self.choice.best.parameters.get("pooler"):
            left.append("the connection pooler")
        if left:
            yield f"these parts of the plan are left out: {several(left)}"
        yield from self.data.notes()


def _is_a_store(service: Service, description: Description) -> bool:
    return service.what not in ("", *WEB_SERVERS) or is_an_unknown_store(service, description)
