"""The files for deploying a user's own system, from its Compose file and measurements.

For Docker Compose this is a second file, which adds resource requests to the user's.  For Kubernetes all
objects are generated, as far as the Compose file contains the information; gaps are noted.
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from polyarch.deploy import kubernetes
from polyarch.deploy.architectures import Target, asked_for, reservations, yaml_text
from polyarch.diagnosis.diagnose import Diagnosis
from polyarch.own_systems.description import Description, Service
from polyarch.own_systems.readers.compose_merge import Sources

_SECRET = re.compile(r"PASS|SECRET|TOKEN|CREDENTIAL|_KEY|DSN|DATABASE_URL", re.I)
"""Environment variables whose values go into a Secret."""
_LOGIN = re.compile(r"://[^/@\s]*@|password=", re.I)
"""Values that go there too, whatever their name: addresses with credentials."""
_LARGE = 500_000
"""Maximum size of a file in a ConfigMap, in bytes."""


def requests_of(found: Diagnosis) -> dict[str, dict[str, str]]:
    """Resources that each service used under a steady load: thousandths of a core, and memory."""
    cpus = found.run.environment.cpus
    requests = {}
    for part in found.parts:
        share = found.run.utilisation.get(part.name, {}).get("cores", 0.0)
        requests[part.name] = asked_for(share * cpus, (part.memory_mb or 1.0) / part.processes)
    return requests


class OwnManifests:
    """The files for one system."""

    def __init__(
        self, description: Description, name: str, found: Diagnosis, variables: Mapping[str, str]
    ) -> None:
        """``variables``: those that the Compose file may refer to."""
        self.name = name
        self.found = found
        self.requests = requests_of(found)
        self.told = Sources(Path(description.file), variables).project().map("services")
        self.services = {
            name: service
            for service in description.services
            for name in (service.name, *service.aliases)
            if name in self.told and (name == service.name or service.name not in self.told)
        }
        """By their names in the file; a service called ``client`` has another one in a run."""
        self.parts = {part.name: part for part in found.parts}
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
        objects, secrets = list[dict[str, Any]](), dict[str, str]()
        for name, service in self.services.items():
            objects += self._service(self._host(name), service, self.told[name], secrets)
        self.notes += [
            f"{name} is left out: it did not run here" for name in self.told if name not in self.services
        ]
        mounts = [v.name for s in self.services.values() for v in s.volumes * s.replicas if v.name]
        for volume in sorted({name for name in mounts if mounts.count(name) > 1}):
            self.notes.append(
                f"each pod gets its own volume {volume}: to share it, use a ReadWriteMany claim"
            )
        made = {"kubernetes.yaml": yaml_text(objects)}
        if secrets:
            made["secret.yaml"] = yaml_text(
                [kubernetes.manifest("Secret", f"{self.name}-secrets", {}, stringData=secrets)]
            )
        return made

    def _host(self, name: str) -> str:
        """A host name as Kubernetes accepts it."""
        host = re.sub("[^a-z0-9]+", "-", name.lower()).strip("-")
        host = host if host[:1].isalpha() else f"service-{host}"
        note = f"{name} is called {host} in Kubernetes: change the addresses that refer to it"
        if host != name.lower() and note not in self.notes:
            self.notes.append(note)
        return host

    def _service(
        self, name: str, service: Service, told: Any, secrets: dict[str, str]
    ) -> Iterator[dict[str, Any]]:
        labels = kubernetes.labels_of(self.name, name)
        container: dict[str, Any] = {
            "name": name,
            "image": str(told.get("image") or f"{self.name}-{name}"),
        }
        if part := self.parts.get(service.name):  # a task that ends is not measured
            container["resources"] = {"requests": self.requests[part.name]}
        if "build" in told:
            build = told.map("build")
            file = Path(str(build["context"])) / str(build.get("dockerfile") or "Dockerfile")
            self.builds.append(f"docker build -t {container['image']} -f {file} {build['context']}")
            container["imagePullPolicy"] = "IfNotPresent"
        for ours, theirs in ("command", "entrypoint"), ("args", "command"):
            if words := told.get(theirs):
                container[ours] = [*map(str, words)] if isinstance(words, list) else shlex.split(str(words))
        container["env"] = list(self._variables(name, told, secrets))
        ports = part.ports if part else ()
        container["ports"] = [{"containerPort": port} for port in ports]
        if probe := _probe(told.map("healthcheck"), ports):
            container |= {"readinessProbe": probe, "startupProbe": {**probe, "failureThreshold": 60}}
        if folder := told.get("working_dir"):
            container["workingDir"] = str(folder)
        volumes, disks = [], []
        for number, (target, entry) in enumerate(told.map("volumes").items()):
            mounted, source = f"{name}-{number}", str(entry.get("source") or "")
            if entry.get("type", "volume") != "bind":
                disks.append(mounted)
            elif Path(source).is_file() and Path(source).stat().st_size < _LARGE:
                text = Path(source).read_text(errors="replace")
                yield kubernetes.manifest("ConfigMap", mounted, labels, data={Path(source).name: text})
                volumes.append({"name": mounted, "configMap": {"name": mounted}})
            else:
                self.notes.append(f"{name}: {source} is not mounted at {target}: put it into the image")
                continue
            mount = {"name": mounted, "mountPath": str(target)}
            inside = {} if mounted in disks else {"subPath": Path(source).name}
            container.setdefault("volumeMounts", []).append({**mount, **inside})
        pod: dict[str, Any] = {"containers": [container], "automountServiceAccountToken": False}
        pod["enableServiceLinks"] = False  # they would set variables such as REDIS_PORT to a URL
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
        if ports:
            listed = [{"name": f"port-{port}", "port": port} for port in ports]
            for host in dict.fromkeys([name, *map(self._host, service.aliases)]):
                yield kubernetes.service(host, labels, listed)
        if card := next((f for f in self.found.failures if f.role == part.name and f.way == "crash"), None):
            yield kubernetes.disruption_budget(name, labels, tolerates=not card.single_point_of_failure)

    def _variables(self, name: str, told: Any, secrets: dict[str, str]) -> Iterator[dict[str, Any]]:
        for file in told.get("env_file") or ():
            self.notes.append(
                f"{name}: the variables of {file['path']} are not included: create a ConfigMap from it"
            )
        for variable, value in told.map("environment").items():
            if value is None:
                self.notes.append(f"{name}: {variable} is taken from your shell by Docker: set a value")
            elif _SECRET.search(str(variable)) or _LOGIN.search(str(value)):
                key = f"{name}.{variable}"
                secrets[key] = _text(value)
                yield kubernetes.secret_variable(str(variable), f"{self.name}-secrets", key)
            else:
                yield {"name": str(variable), "value": _text(value)}


def _text(value: Any) -> str:
    return json.dumps(value) if isinstance(value, bool) else str(value)


def _probe(health: Any, ports: tuple[int, ...]) -> dict[str, Any]:
    """The Kubernetes readiness probe of a service."""
    test = health.get("test")
    if test and test not in ("NONE", ["NONE"]) and not health.get("disable"):
        words = [str(word) for word in test] if isinstance(test, list) else ["CMD-SHELL", str(test)]
        command = words[1:] if words[0] == "CMD" else ["/bin/sh", "-c", words[1]]
        return {"exec": {"command": command}, "timeoutSeconds": 5, "periodSeconds": 5}
    return {"tcpSocket": {"port": ports[0]}, "periodSeconds": 5} if ports else {}
