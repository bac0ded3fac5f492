"""The files with which an architecture is deployed, for Docker Compose and Kubernetes.

Every process runs ``polyarch.runtimes.local.deployed`` in one image, which contains this copy of Polyarch.
Resource requests and disruption budgets come from measurements.
"""

from __future__ import annotations

import ast
import math
import secrets
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from importlib import metadata
from pathlib import Path
from typing import Any, ClassVar, Literal, NamedTuple

import msgspec
import yaml

from polyarch.core import Architecture, Http, Job
from polyarch.core.node import config_of
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results.choice import Autoscaler
from polyarch.report.deploy import kubernetes
from polyarch.runtimes.loading import ImportPath
from polyarch.runtimes.local.deployed import (
    DATABASE_USER,
    FRAMES,
    GATEWAY,
    HEALTH,
    PORTS,
    WEB,
    Deployment,
    places_of,
    web_ports,
)

Target = Literal["compose", "kubernetes"]
"""Purpose of the files."""

_NEEDED = (
    "asyncpg",
    "httptools",
    "msgspec",
    "nats-py",
    "psutil",
    "pynacl",
    "uvloop",
    "wasmtime",
)
"""Packages that node processes import."""
_LEFT_OUT = {"__pycache__", "cli", "laws", "report"}
_NOBODY = 65534


class Product(NamedTuple):
    """A third-party server in its public image."""

    image: str
    arguments: list[str]
    """``TOKEN`` is replaced by the system's token."""
    port: int
    data: str
    """Mount point of its volume."""
    user: int
    environment: dict[str, str]
    ready: list[str]
    """A command that succeeds when the server is ready; empty: it is ready when it listens."""


TOKEN = "{token}"
_SECRETS = ("POLYARCH_TOKEN", "POSTGRES_PASSWORD")
"""Environment variables that contain the token."""
_PLATFORMS = {"listen_addresses", "unix_socket_directories", "dynamic_shared_memory_type"}
"""Settings that the image makes itself."""


def asked_for(cores: float, memory_mb: float) -> dict[str, str]:
    """Resource requests of a process that used ``cores`` and ``memory_mb``, in Kubernetes format."""
    return {"cpu": f"{max(10, math.ceil(cores * 1000))}m", "memory": f"{math.ceil(memory_mb)}M"}


def reservations(asked: Mapping[str, str]) -> dict[str, Any]:
    """The same requests in Compose format."""
    found = {"cpus": f"{int(asked['cpu'][:-1]) / 1000:g}", "memory": asked["memory"]}
    return {"resources": {"reservations": found}}


class Manifests:
    """The files for one system."""

    secret: ClassVar[dict[Target, str]] = {"compose": ".env", "kubernetes": "secret.yaml"}
    """The file that contains its token."""

    def __init__(
        self,
        architecture: Architecture,
        job: Job,
        name: str,
        requests: Mapping[str, Mapping[str, str]],
        tolerates: Mapping[str, bool],
        autoscalers: Mapping[str, Autoscaler] = {},
    ) -> None:
        self.autoscalers = autoscalers
        self.architecture = architecture
        self.job = job
        self.name = "".join(c if c.isalnum() else "-" for c in name.lower()).strip("-")
        self.requests = requests
        self.tolerates = tolerates
        self.system = architecture.system()
        self.places = places_of(self.system)
        self.roles = {p.name: p.role.name for p in self.system.processes()} | {GATEWAY: GATEWAY}
        parts = {p.name: p.role.component for p in self.system.processes() if p.role.component is not None}
        self.products = {process: _product(part) for process, part in parts.items()}
        """The third-party servers."""
        self.ports = {process: list(web_ports(nodes).values()) for process, nodes in self.places.items()}
        self.ports[GATEWAY] = [WEB]
        self.public = [*self._fronts(), GATEWAY]
        """Processes that external clients may use."""
        self.token = secrets.token_hex(32)

    def _fronts(self) -> list[str]:
        """The processes that clients call over HTTP."""
        fronts = list(self.system.fronts)
        for wire in config_of(self.system.client)[1].values():  # type: ignore[arg-type]
            if isinstance(wire, Http) and isinstance(address := self.system.wired(wire, None, 0), str):
                fronts.append(address)
        return list(dict.fromkeys(p for f in fronts for p, nodes in self.places.items() if f in dict(nodes)))

    def files(self, to: Target) -> dict[str, str | bytes]:
        """The files to write, by name."""
        if to == "compose":
            variables = "".join(f"{name}={self.token}\n" for name in _SECRETS)
            told = {"compose.yaml": yaml_text([self._compose()]), ".env": variables}
        else:
            secret = kubernetes.manifest("Secret", f"{self.name}-token", {}, stringData={"token": self.token})
            told = {"kubernetes.yaml": yaml_text(self._kubernetes()), "secret.yaml": yaml_text([secret])}
        return {**told, **{f"image/{file}": content for file, content in self._image(to).items()}}

    # -- the image ----------------------------------------------------------------------------------------

    def _image(self, to: Target) -> dict[str, str | bytes]:
        own: dict[str, str | bytes] = {}
        needed = set(_NEEDED)

        def packed(thing: Any) -> ImportPath:
            path = ImportPath.of(thing, thing.values)
            if path.module.partition(".")[0] == "polyarch":
                return msgspec.structs.replace(path, file="")
            if "." in path.module:
                raise BadUse(f"{path.module} is part of a package: only a file of your own can be exported")
            for file in _with_neighbours(Path(path.file), needed):
                own[file.name] = file.read_bytes()
            return msgspec.structs.replace(path, file=Path(path.file).name)

        hosts = {p: p if to == "compose" else _pod(p, role) for p, role in self.roles.items()}
        deployment = Deployment(packed(self.architecture), packed(self.job), hosts, time.time_ns())
        pins = " ".join(f"{name}=={metadata.version(name)}" for name in sorted(needed))
        dockerfile = f"""\
FROM python:{sys.version_info.major}.{sys.version_info.minor}-slim
RUN pip install --no-cache-dir {pins}
RUN mkdir /data && chown {_NOBODY}:{_NOBODY} /data
WORKDIR /app
COPY . .
USER {_NOBODY}:{_NOBODY}
"""
        source = Path(__file__).parents[2]  # this copy of the package
        package = {
            f"polyarch/{file.relative_to(source)}": file.read_bytes()
            for file in sorted(source.rglob("*"))
            if file.is_file() and not _LEFT_OUT & set(file.relative_to(source).parts) and file.suffix != ".so"
        }
        system = msgspec.json.format(msgspec.json.encode(deployment))
        return {"Dockerfile": dockerfile, "system.json": system, **own, **package}

    # -- Compose --------------------------------------------------------------------------------------------

    def _compose(self) -> dict[str, Any]:
        services, free = {}, WEB
        for process, role in self.roles.items():
            asked = self.requests[role]
            check = f"import urllib.request as r; r.urlopen('http://{process}:{HEALTH}/')"
            services[process] = service = {
                "image": self.name,
                "build": "./image",
                "command": _command(process),
                "env_file": ".env",
                "volumes": [f"{process}:/data"],
                "restart": "unless-stopped",
                "healthcheck": {
                    "test": ["CMD", "python", "-c", check],
                    "interval": "10s",
                    "timeout": "5s",
                    "start_period": "60s",
                },
                "deploy": reservations(asked),
            }
            if process in self.public:
                service["ports"] = [
                    f"127.0.0.1:{free + i}:{port}" for i, port in enumerate(self.ports[process])
                ]
                free += len(self.ports[process])
            if product := self.products.get(process):
                del service["build"], service["healthcheck"]
                service["image"] = product.image
                service["command"] = _filled(product.arguments, "${POLYARCH_TOKEN}")
                service["environment"] = product.environment
                service["volumes"] = [f"{process}:{product.data}"]
                if product.ready:
                    test = ["CMD", *product.ready]
                    service["healthcheck"] = {
                        "test": test,
                        "interval": "10s",
                        "timeout": "5s",
                        "start_period": "120s",
                    }
        return {"name": self.name, "services": services, "volumes": {process: {} for process in self.roles}}

    # -- Kubernetes -----------------------------------------------------------------------------------------

    def _kubernetes(self) -> Iterator[dict[str, Any]]:
        mine = kubernetes.labels_of(self.name)
        open_roles = {self.roles[process] for process in self.public}
        for role in dict.fromkeys(self.roles.values()):
            processes = [p for p, of in self.roles.items() if of == role]
            labels = kubernetes.labels_of(self.name, role)
            web = {f"web-{port}": port for port in self.ports.get(processes[0], ())}
            product = self.products.get(processes[0])
            ports = {"frames": FRAMES, **web} if product is None else {"server": product.port}
            listed = [{"name": name, "port": port} for name, port in ports.items()]
            # Nodes need each other's addresses before they are ready.
            yield kubernetes.service(role, labels, listed, clusterIP="None", publishNotReadyAddresses=True)
            if role in open_roles:
                to = [{"name": n, "port": 80 + i, "targetPort": n} for i, n in enumerate(web)]
                yield kubernetes.service(f"{role}-web", labels, to)
            yield self._stateful_set(role, processes, labels, ports)
            if scaler := self.autoscalers.get(role):
                yield kubernetes.autoscaler(role, labels, scaler.least, len(processes), scaler.cpu_percent)
            if role in self.tolerates:
                yield kubernetes.disruption_budget(role, labels, tolerates=self.tolerates[role])
        yield kubernetes.network_policy(self.name, mine, {"from": [{"podSelector": {"matchLabels": mine}}]})
        for role in sorted(open_roles):
            process = next(p for p, of in self.roles.items() if of == role)
            web_only = {"ports": [{"port": port} for port in self.ports[process]]}
            yield kubernetes.network_policy(f"{role}-web", kubernetes.labels_of(self.name, role), web_only)

    def _stateful_set(
        self, role: str, processes: Sequence[str], labels: dict[str, str], ports: Mapping[str, int]
    ) -> dict[str, Any]:
        probe = {"httpGet": {"path": "/", "port": "health"}, "timeoutSeconds": 5}
        secret = f"{self.name}-token"
        container: dict[str, Any] = {
            "name": "node",
            "image": self.name,
            "imagePullPolicy": "IfNotPresent",
            "command": _command(GATEWAY if role == GATEWAY else "$(PROCESS)"),
            "env": [
                {"name": "PROCESS", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
                kubernetes.secret_variable("POLYARCH_TOKEN", secret, "token"),
            ],
            "ports": [
                {"name": name, "containerPort": port} for name, port in {**ports, "health": HEALTH}.items()
            ],
            "startupProbe": {**probe, "periodSeconds": 2, "failureThreshold": 150},
            "readinessProbe": {**probe, "periodSeconds": 5},
            "livenessProbe": {**probe, "periodSeconds": 10},
            "resources": {"requests": dict(self.requests[role])},
            "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
            "volumeMounts": [{"name": "data", "mountPath": "/data"}],
        }
        uid = _NOBODY
        if product := self.products.get(processes[0]):
            uid = product.user
            check = (
                {"exec": {"command": product.ready}} if product.ready else {"tcpSocket": {"port": "server"}}
            )
            probe = {**check, "timeoutSeconds": 5}
            container |= {
                "image": product.image,
                "args": _filled(product.arguments, "$(POLYARCH_TOKEN)"),
                "env": [
                    *({"name": name, "value": value} for name, value in product.environment.items()),
                    *(kubernetes.secret_variable(name, secret, "token") for name in _SECRETS),
                ],
                "ports": [{"name": name, "containerPort": port} for name, port in ports.items()],
                "startupProbe": {**probe, "periodSeconds": 2, "failureThreshold": 150},
                "readinessProbe": {**probe, "periodSeconds": 5},
                "livenessProbe": {**probe, "periodSeconds": 10},
                "volumeMounts": [{"name": "data", "mountPath": product.data}],
            }
            del container["command"]
        user = {"runAsNonRoot": True, "runAsUser": uid, "runAsGroup": uid, "fsGroup": uid}
        pod = {
            "securityContext": {**user, "seccompProfile": {"type": "RuntimeDefault"}},
            "automountServiceAccountToken": False,
            "containers": [container],
        }
        # The pods start in parallel because they wait for each other.
        return kubernetes.workload(
            role, labels, pod, len(processes), ["data"], podManagementPolicy="Parallel"
        )


def _with_neighbours(file: Path, distributions: set[str]) -> Iterator[Path]:
    """A file and the files beside it that it imports; adds the installed packages that they need."""
    installed, found, waiting = metadata.packages_distributions(), set[Path](), [file]
    while waiting:
        found.add(file := waiting.pop())
        yield file
        for node in ast.walk(ast.parse(file.read_bytes())):
            names = [alias.name for alias in node.names] if isinstance(node, ast.Import) else []
            names += [node.module] if isinstance(node, ast.ImportFrom) and node.module else []
            for name in {name.partition(".")[0] for name in names} - {"polyarch"} - sys.stdlib_module_names:
                beside = file.with_name(f"{name}.py")
                if beside.is_file():
                    waiting += {beside} - found
                else:
                    distributions.update(installed.get(name, ())[:1])


def _product(component: Any) -> Product:
    """The third-party server that was measured."""
    port = PORTS[type(component).__name__]
    if port == PORTS["Nats"]:
        arguments = ["--jetstream", "--store_dir", "/data", "--auth", TOKEN]
        return Product("nats:2.11", arguments, port, "/data", _NOBODY, {}, [])
    settings = {n: v for n, v in component.server({}).settings.items() if n not in _PLATFORMS}
    arguments = [
        "postgres",
        *(word for name, value in settings.items() for word in ("-c", f"{name}={value}")),
    ]
    data = "/var/lib/postgresql/data"
    environment = {"POSTGRES_USER": DATABASE_USER, "POSTGRES_DB": "postgres", "PGDATA": f"{data}/pgdata"}
    ready = ["pg_isready", "-h", "127.0.0.1", "-U", DATABASE_USER]
    return Product("postgres:17", arguments, port, data, 999, environment, ready)  # 999: the image's postgres


def _filled(arguments: Sequence[str], token: str) -> list[str]:
    return [token if word == TOKEN else word for word in arguments]


def _pod(process: str, role: str) -> str:
    return f"{GATEWAY}-0.{GATEWAY}" if process == GATEWAY else f"{process}.{role}"


def _command(process: str) -> list[str]:
    return ["python", "-m", "polyarch.runtimes.local.deployed", process]


class _Plain(yaml.SafeDumper):  # type: ignore[misc]
    """Writes repeated values in full instead of as references, for readability."""

    def ignore_aliases(self, data: Any) -> bool:
        return True


def yaml_text(documents: Any) -> str:
    """Documents as readable YAML."""
    text: str = yaml.dump_all(list(documents), Dumper=_Plain, sort_keys=False, width=110)
    return text
