"""The files for deploying a user's own system, from its Compose file and measurements.

For Docker Compose this is a second file, which adds resource requests to the user's.  For Kubernetes all
objects are generated, as far as the Compose file contains the information; gaps are noted.
"""

from __future__ import annotations

import json
import os
import posixpath
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Literal, NamedTuple

from polyarch.diagnosis.findings.record import Diagnosis
from polyarch.own_systems.description.model import WEB_SERVERS, Description, Service
from polyarch.own_systems.description.variables import read_variables
from polyarch.own_systems.readers.compose_fields import aliases_of
from polyarch.own_systems.readers.compose_merge import Resolved, Sources
from polyarch.own_systems.readers.compose_values import as_texts, command_words
from polyarch.report.deploy import kubernetes
from polyarch.report.deploy.architectures import Target, asked_for, reservations, yaml_text
from polyarch.report.deploy.in_git import kept_files
from polyarch.report.deploy.own_containers import container_settings, left_out, pod_settings
from polyarch.report.deploy.own_secrets import Secrets
from polyarch.report.deploy.plan_data import is_sqlite

_LARGE = 500_000
"""Maximum size of a file in a ConfigMap, in bytes."""
_LONGEST_NAME = 52
"""That of a StatefulSet, whose pods get a label with the name and a hash."""


def requests_of(found: Diagnosis) -> dict[str, dict[str, str]]:
    """Resources that each service used under a steady load: thousandths of a core, and memory."""
    cpus = found.run.environment.cpus
    requests = {}
    for part in found.parts:
        share = found.run.utilisation.get(part.name, {}).get("cores", 0.0)
        requests[part.name] = asked_for(share * cpus, (part.memory_mb or 1.0) / part.processes)
    return requests


def tolerance_of(found: Diagnosis, description: Description) -> dict[str, bool]:
    """By service, whether the system works without one of its processes.  A service is missing if the run
    has not shown that: no request reached it, or it has the only copy of data that others may need."""
    parts = {part.name: part for part in found.parts}
    with_volumes = {s.name for s in description.services if any(not one.source for one in s.volumes)}
    tolerates = {}
    for card in (card for card in found.failures if card.way == "crash" and card.role in parts):
        part = parts[card.role]
        keeps_data = part.what not in ("", *WEB_SERVERS) or part.name in with_volumes
        if card.single_point_of_failure or card.withheld:
            tolerates[part.name] = False
        elif part.exercised is not False and (part.processes > 1 or (part.exercised and not keeps_data)):
            tolerates[part.name] = True
    return tolerates


class OwnManifests:
    """The files for one system."""

    def __init__(
        self,
        description: Description,
        name: str,
        found: Diagnosis,
        variables: Mapping[str, str],
        overrides: Sequence[str] = (),
    ) -> None:
        """``variables``: those that the Compose file may refer to.  ``overrides``: further Compose files."""
        self.name = name
        self.tolerates = tolerance_of(found, description)
        self.requests = requests_of(found)
        sources = Sources(Path(description.file), variables)
        self.variables = sources.variables
        self.secrets = Secrets(name, sources.variables, variables)
        self.project = sources.project(overrides, with_ours=False)  # stand-ins for images are not deployed
        here = Sources(Path(description.file), variables).project(overrides).map("services")
        self.told = {**here, **self.project.map("services")}
        self.services = {
            name: service
            for service in description.services
            for name in (service.name, *service.aliases)
            if name in self.told and (name == service.name or service.name not in self.told)
        }
        """By their names in the file; a service called ``client`` has another one in a run."""
        self.parts = {part.name: part for part in found.parts}
        self.hosts: dict[str, str] = {}
        """The names in Kubernetes, by those in the file."""
        self.served: set[str] = set()
        """The aliases that have a Service."""
        self.notes: list[str] = []
        self.builds: list[str] = []
        """Commands that build images."""

    def files(self, to: Target) -> dict[str, str]:
        """The files to write, by name."""
        if to == "compose":
            services = {
                name: {"deploy": {"replicas": part.processes, **reservations(self.requests[part.name])}}
                for name, service in self.services.items()
                if (part := self.parts.get(service.name))
            }
            return {"measured.yaml": yaml_text([{"services": services}])}
        objects: list[dict[str, Any]] = []
        for name in sorted(self.services, key=lambda name: "_" in name or "." in name):
            self._host(name)  # valid names first, so that they stay
        for name, service in self.services.items():
            aliases = aliases_of(name, self.told[name], filter(None, self.told.values()))
            objects += self._service(self._host(name), service, self.told[name], aliases)
        self.notes += [
            f"{name} is left out: it did not run here" for name in self.told if name not in self.services
        ]
        mounts = [v.name for s in self.services.values() for v in s.volumes * s.replicas if v.name]
        for volume in sorted({name for name in mounts if mounts.count(name) > 1}):
            self.notes.append(
                f"each pod gets its own volume {volume}: to share it, use a ReadWriteMany claim"
            )
        made = {"kubernetes.yaml": yaml_text(objects)}
        if secrets := self.secrets.manifests():
            made["secret.yaml"] = yaml_text(secrets)
        return made

    def _host(self, name: str) -> str:
        """A host name as Kubernetes accepts it."""
        if name not in self.hosts:
            valid = re.sub("[^a-z0-9-]+", "-", name.lower()).strip("-")
            valid = valid if valid[:1].isalpha() else f"service-{valid}"
            host, number = valid[:_LONGEST_NAME].rstrip("-"), 1
            while host in self.hosts.values():
                number += 1
                host = f"{valid[: _LONGEST_NAME - 4]}-{number}"
            self.hosts[name] = host
            if host != name.lower():
                self.notes.append(
                    f"{name} is called {host} in Kubernetes: change the addresses that refer to it"
                )
        return self.hosts[name]

    def _service(
        self, name: str, service: Service, told: Any, aliases: Sequence[str]
    ) -> Iterator[dict[str, Any]]:
        labels = kubernetes.labels_of(self.name, name)
        container: dict[str, Any] = {
            "name": name,
            "image": str(told.get("image") or f"{self.name}-{name}"),
        }
        part = self.parts.get(service.name)  # a task that ends is not measured
        container |= container_settings(told, self.requests.get(service.name))
        if fields := left_out(told):
            self.notes.append(f"{name}: not exported: {', '.join(fields)}")
        if "build" in told:
            self._build(name, container["image"], told.map("build"))
            container["imagePullPolicy"] = "IfNotPresent"
        variables = list(self._variables(name, told))
        cleared = told.get("entrypoint") in ("", [], [""])  # an empty command would select the image's
        pairs = [("command", "command")] if cleared else [("command", "entrypoint"), ("args", "command")]
        for ours, theirs in pairs:
            if words := told.get(theirs):
                split = [*map(_text, words)] if isinstance(words, list) else [*command_words(str(words))[0]]
                container[ours] = self.secrets.command(name, split, variables)
        container["env"] = variables
        ports = part.ports if part else ()
        datagrams = _udp_ports(told)
        container["ports"] = [{"containerPort": port} for port in ports]
        container["ports"] += [{"containerPort": port, "protocol": "UDP"} for port in datagrams]
        if probe := _probe(self.secrets.probe(name, _health(told.map("healthcheck")), variables), ports):
            container |= {"readinessProbe": probe, "startupProbe": {**probe, "failureThreshold": 60}}
        if folder := told.get("working_dir"):
            container["workingDir"] = str(folder)
        volumes, disks = [], []
        for number, (target, file) in enumerate(self._mounts(name, told)):
            mounted = f"{name}-{number}"
            mount = {"name": mounted, "mountPath": target}
            if file == "disk":
                disks.append(mounted)
            elif isinstance(file, str):
                volumes.append({"name": mounted, "emptyDir": {"medium": "Memory"}})
            else:
                key = mount["subPath"] = kubernetes.key_of(file.name)
                mode = {"defaultMode": 0o755} if file.is_program else {}
                if file.is_private or self.secrets.is_secret_file(file.name, file.content):
                    self.secrets.add_file(mounted, labels, key, file.content)
                    volumes.append({"name": mounted, "secret": {"secretName": mounted, **mode}})
                else:
                    yield kubernetes.config_map(mounted, labels, key, file.content)
                    volumes.append({"name": mounted, "configMap": {"name": mounted, **mode}})
            container.setdefault("volumeMounts", []).append(mount)
        pod: dict[str, Any] = {"containers": [container], "automountServiceAccountToken": False}
        pod["enableServiceLinks"] = False  # they would set variables such as REDIS_PORT to a URL
        pod |= pod_settings(told)
        if part is None:
            volumes += [{"name": disk, "emptyDir": {}} for disk in disks]
            pod["restartPolicy"] = "OnFailure"
        if volumes:
            pod["volumes"] = volumes
        if part is None:
            self.notes.append(
                f"{name} is a Job: other services do not wait for it, and its volumes end with it"
            )
            template = kubernetes.pod_template(labels, pod)
            yield kubernetes.manifest("Job", name, labels, spec={"template": template})
            return
        yield kubernetes.workload(name, labels, pod, part.processes, disks)
        if ports or datagrams:
            listed = [{"name": f"port-{port}", "port": port} for port in ports]
            listed += [{"name": f"udp-{port}", "port": port, "protocol": "UDP"} for port in datagrams]
            others = [alias for alias in aliases if alias not in self.services and alias not in self.served]
            self.served.update(others)
            for host in [name, *map(self._host, others)]:
                yield kubernetes.service(host, labels, listed)
        if ports and service.published:
            port = next((port for port in service.published if port in ports), ports[0])
            self.notes.append(
                f"{name} is not published outside the cluster: kubectl port-forward service/{name} :{port}"
            )
        yield kubernetes.disruption_budget(name, labels, tolerates=self.tolerates.get(part.name, False))

    def _build(self, name: str, image: str, build: Any) -> None:
        context = str(build["context"])
        file = str(build.get("dockerfile") or "Dockerfile")
        words = [
            "docker",
            "build",
            "-t",
            image,
            "-f",
            str(Path(context, file)) if context[0] == "/" else file,
        ]
        if build.get("dockerfile_inline"):
            self.notes.append(f"{name}: save its dockerfile_inline as {words[-1]}")
        if target := build.get("target"):
            words += ["--target", str(target)]
        for argument, given in build.map("args").items():
            value = self.variables.get(argument) if given is None else _text(given)
            if value is not None and self.secrets.holds_one(argument, value):
                self.notes.append(f"{name}: the build argument {argument} is secret: set it in your shell")
                value = None
            words += ["--build-arg", argument if value is None else f"{argument}={value}"]
        self.builds.append(shlex.join([*words, context]))

    def _mounts(self, name: str, told: Any) -> Iterator[tuple[str, _File | Literal["disk", "memory"]]]:
        """The paths in a container at which there is a file, or else an empty folder."""
        entries = told.map("volumes")
        bound = tuple(f"{target}/" for target, entry in entries.items() if entry.get("type") == "bind")
        for target, entry in entries.items():
            kind, source = entry.get("type", "volume"), str(entry.get("source") or "")
            if kind == "tmpfs":
                yield str(target), "memory"
            elif kind == "volume":
                # Such a volume only keeps the image's files visible, which an empty disk would hide.
                if not (target.endswith("/node_modules") or (not source and target.startswith(bound))):
                    yield str(target), "disk"
            elif kind == "bind" and not os.path.lexists(source) and not source.endswith(".sock"):
                yield str(target), "disk"  # Docker would create an empty folder
            elif kind == "bind" and is_sqlite(Path(source)):
                self.notes.append(f"{name}: the database {source} is not exported: give its folder a volume")
            elif kind == "bind" and (file := _read(source)):
                yield str(target), file
            else:
                self.notes.append(
                    f"{name}: {source} is not mounted at {target}: put it into the image, or into a volume"
                )
        for target in as_texts(told.get("tmpfs")):
            yield target.partition(":")[0], "memory"
        for kind, folder in ("secrets", "/run/secrets"), ("configs", "/"):
            for source, entry in told.map(kind).items():
                target = posixpath.join(folder, str((entry or {}).get("target") or source))
                defined = self.project.map(kind).map(source)
                text = self.variables.get(defined.get("environment") or "", defined.get("content"))
                file = _read(str(defined["file"])) if "file" in defined else None
                if text is not None:
                    file = _File(source, str(text).encode())
                if file is None:
                    self.notes.append(
                        f"{name}: {source} is not mounted at {target}: its content is not known here"
                    )
                else:
                    yield target, file._replace(is_private=file.is_private or kind == "secrets")

    def _variables(self, name: str, told: Any) -> Iterator[dict[str, Any]]:
        """Those of env files go into the Secret: such files are often kept out of version control."""
        given, read = told.map("environment"), dict[str, str]()
        around = {key: _text(value) for key, value in given.items() if value is not None} | self.variables
        for file in told.get("env_file") or ():
            if isinstance(file.get("resolved"), Resolved):
                read |= file["resolved"]
            elif os.path.exists(file["path"]):
                read |= read_variables(Path(file["path"]), around, raw=bool(file.get("format")), earlier=read)
        for variable in (variable for variable in read if variable not in given):
            yield self.secrets.variable(name, str(variable), str(read[variable]), secret=True)
        for variable, value in given.items():
            if value is None:
                self.notes.append(f"{name}: {variable} is taken from your shell by Docker: set a value")
            else:
                yield self.secrets.variable(name, str(variable), _text(value))


class _File(NamedTuple):
    """A file that a container is given."""

    name: str
    content: bytes
    is_private: bool = False
    is_program: bool = False


def _read(source: str) -> _File | None:
    """The file at a path, if there is one that fits into an object of Kubernetes."""
    path = Path(source)
    if not path.is_file() or (about := path.stat()).st_size >= _LARGE:
        return None
    is_private = not about.st_mode & 0o044 or kept_files(path) == []  # what Git ignores stays out of it
    return _File(path.name, path.read_bytes(), is_private, bool(about.st_mode & 0o100))


def _udp_ports(told: Any) -> list[int]:
    """The declared ports for UDP; a run finds only those for TCP."""
    ports: list[int] = []
    for entry in (*(told.get("ports") or ()), *(told.get("expose") or ())):
        text = f"{entry.get('target')}/{entry.get('protocol')}" if isinstance(entry, dict) else str(entry)
        if found := re.search(r"(\d+)(?:-(\d+))?/udp$", text):
            ports += range(int(found[1]), min(int(found[2] or found[1]), 65535) + 1)
    return list(dict.fromkeys(ports))


def _text(value: Any) -> str:
    return json.dumps(value) if isinstance(value, bool) else str(value)


def _health(health: Any) -> list[str]:
    """The command of a health check; empty if there is none."""
    test = health.get("test")
    if not test or test in ("NONE", ["NONE"]) or health.get("disable"):
        return []
    words = [_text(word) for word in test] if isinstance(test, list) else ["CMD-SHELL", _text(test)]
    return words[1:] if words[0] == "CMD" else ["/bin/sh", "-c", " ".join(words[1:])]


def _probe(command: list[str], ports: tuple[int, ...]) -> dict[str, Any]:
    """The Kubernetes readiness probe of a service."""
    if command:
        return {"exec": {"command": command}, "timeoutSeconds": 5, "periodSeconds": 5}
    return {"tcpSocket": {"port": ports[0]}, "periodSeconds": 5} if ports else {}
