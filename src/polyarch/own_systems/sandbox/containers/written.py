"""Changed files on an engine: a container of Polyarch's runs ``feeds/files.py`` on the services' volumes, and
on their containers' own layers."""

from __future__ import annotations

import json
import threading
from collections.abc import Sequence
from typing import Any

from polyarch.own_systems.instruments.clock.services import IN_A_CONTAINER
from polyarch.own_systems.instruments.feeds.folders import Folder
from polyarch.own_systems.readers.engine import reason_of
from polyarch.own_systems.sandbox.containers.container import Container
from polyarch.own_systems.sandbox.containers.derive import SHARED, Run
from polyarch.own_systems.sandbox.containers.ownership import is_real
from polyarch.own_systems.sandbox.containers.streams import attach
from polyarch.own_systems.sandbox.containers.sweeper import BORROWS, LABEL

_PYTHON = ("python", "-S", "-B", "-P", "-m")
_FILES = (*_PYTHON, "polyarch.own_systems.instruments.feeds.files", "/scratch")
_ROOTS = (*_PYTHON, "polyarch.own_systems.instruments.feeds.roots")


class Written:
    """The files that some containers can write.  The user's real files are mounted read-only.  Its methods
    block."""

    def __init__(self, client: Any, containers: Sequence[Container], run: Run) -> None:
        from docker.types import Mount

        self.client, self.containers, self.run = client, containers, run
        mounts, folders = list[Any](), dict[str, Folder]()
        self.why_shared, self.lock = "", threading.Lock()
        self.entered: dict[str, str] = {}
        """By process: the time of the start whose root the helper has got."""
        self.hidden: dict[str, str] = {}
        for container in containers:
            for one in client.inspect_container(container.id)["Mounts"]:
                source, name = one.get("Name") or one.get("Source"), container.service.name
                if not one["RW"] or one["Type"] not in ("volume", "bind") or source == f"{run.name}_{SHARED}":
                    continue
                if one["Destination"] == IN_A_CONTAINER:
                    continue
                if is_real(one, run) and not source.endswith(".sock"):
                    self.why_shared = f"{name} can write to {source}, outside the project"
                if source not in folders:
                    folders[source] = Folder(name, f"/volumes/{len(mounts)}", one["Destination"])
                    mounts.append(
                        Mount(folders[source].path, source, one["Type"], read_only=is_real(one, run))
                    )
                users = sorted({*folders[source].store.split("+"), name})
                folders[source] = folders[source]._replace(store="+".join(users))
        for outer, folder in folders.items():
            inner = [source.removeprefix(outer) for source in folders if source.startswith(f"{outer}/")]
            folders[outer] = folder._replace(skipped=inner)
        self.folders = [*folders.values()]
        self.helper = self._start(_FILES, mounts=mounts, network_mode="none", cap_add=["LEASE"])
        self.stream = attach(client, self.helper, {"stdin": 1, "stdout": 1, "stream": 1}, self)

    def _start(self, command: Sequence[str], **options: object) -> str:
        made = self.client.create_container(
            self.run.image, list(command), stdin_open=True, labels={LABEL: self.run.name, BORROWS: ""},
            host_config=self.client.create_host_config(security_opt=["label=disable"], **options),
        )  # fmt: skip
        self.client.start(made["Id"])
        return str(made["Id"])

    def changes(self, stores: Sequence[str], *, in_full: bool = False) -> Any:
        """See ``Files.changes``.  If some files are not the run's own, ``shared`` says why."""
        with self.lock:
            self._follow_starts(stores)
            found = self._ask(folders=self.folders, stores=stores, in_full=in_full)
            return found | {"shared": self.why_shared, "hidden": found["hidden"] | self.hidden}

    def rewind(
        self, state: int, products: Sequence[str], below: str, stopped: Sequence[str], without: Sequence[str]
    ) -> Any:
        """See ``Files.rewind``."""
        with self.lock:
            return self._ask(state=state, products=products, below=below, stopped=stopped, without=without)

    def _follow_starts(self, stores: Sequence[str]) -> None:
        """Each start mounts a container's layer anew.  The layers of a program with two instances are left
        to the experiments on those, which compare and remove ``own_files``."""
        for container in self.containers:
            service, process = container.service, container.process
            if service.container.get("read_only") or (service.has_spare and service.name not in stores):
                continue
            found = self.client.inspect_container(container.id)
            if not _is_up(found) or self.entered.get(process) == found["State"]["StartedAt"]:
                continue
            obstacle = self._enter(container, found)
            if obstacle and not _is_same_start(found, self.client.inspect_container(container.id)):
                continue  # it has ended meanwhile, and its next start is entered
            self.entered[process] = found["State"]["StartedAt"]
            if obstacle:
                self.hidden[f"{service.name}:/"] = obstacle

    def _enter(self, container: Container, found: dict[str, Any]) -> str:
        """Give the helper a container's root.  Returns the obstacle, if any."""
        if found["HostConfig"].get("PidMode") not in (None, "", "private"):  # process 1 is somebody else's
            return "its container shares a PID namespace"
        self._ask()  # the helper must listen before a root is sent to it
        try:
            sender = self._start(
                _ROOTS,
                pid_mode=f"container:{container.id}",
                network_mode=f"container:{self.helper}",
                cap_add=["SYS_PTRACE"],
            )
            status = self.client.wait(sender)["StatusCode"]
            self.client.remove_container(sender)
        except OSError as error:
            return reason_of(error)
        if status:
            return "the engine does not let Polyarch into its container"
        self._ask(process=container.process, service=container.service.name)
        return ""

    def _ask(self, **request: object) -> Any:
        from docker.utils.socket import frames_iter

        getattr(self.stream, "_sock", self.stream).sendall(json.dumps(request).encode() + b"\n")
        answer = bytearray()
        for _, data in frames_iter(self.stream, tty=False):
            answer += data
            if answer.endswith(b"\n"):
                return json.loads(answer)
        raise OSError("the container that reads the volumes has ended")


def _is_up(found: dict[str, Any]) -> bool:
    return bool(found["State"]["Running"] and not found["State"].get("Restarting"))


def _is_same_start(earlier: dict[str, Any], now: dict[str, Any]) -> bool:
    return _is_up(now) and now["State"]["StartedAt"] == earlier["State"]["StartedAt"]
