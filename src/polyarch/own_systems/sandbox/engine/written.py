"""Changed files on an engine: a container of Polyarch's runs ``feeds/files.py`` on the services' volumes."""

from __future__ import annotations

import json
import threading
from collections.abc import Sequence
from typing import Any

from polyarch.own_systems.feeds.folders import Folder
from polyarch.own_systems.sandbox.engine.container import Container
from polyarch.own_systems.sandbox.engine.derive import SHARED, Run
from polyarch.own_systems.sandbox.engine.ownership import is_real
from polyarch.own_systems.sandbox.engine.sweeper import BORROWS, LABEL

_FILES = ("python", "-S", "-B", "-P", "-m", "polyarch.own_systems.feeds.files", "/scratch")


class Written:
    """The writable volumes of some containers.  The user's real files are mounted read-only.  Its methods
    block."""

    def __init__(self, client: Any, containers: Sequence[Container], run: Run) -> None:
        from docker.types import Mount

        mounts, folders = list[Any](), dict[str, Folder]()
        self.why_shared, self.lock = "", threading.Lock()
        for container in containers:
            for one in client.inspect_container(container.id)["Mounts"]:
                source, name = one.get("Name") or one.get("Source"), container.service.name
                if not one["RW"] or one["Type"] not in ("volume", "bind") or source == f"{run.name}_{SHARED}":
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
        self.folders, self.stream = [*folders.values()], None
        if mounts:
            options = client.create_host_config(
                mounts=mounts, network_mode="none", security_opt=["label=disable"], cap_add=["LEASE"]
            )
            helper = client.create_container(
                run.image, list(_FILES), name=f"{run.name}-files", stdin_open=True,
                labels={LABEL: run.name, BORROWS: ""}, host_config=options,
            )["Id"]  # fmt: skip
            client.start(helper)
            self.stream = client.attach_socket(helper, {"stdin": 1, "stdout": 1, "stream": 1})

    def changes(self, *, in_full: bool = False) -> Any:
        """See ``Files.changes``.  If some files are not the run's own, ``shared`` says why."""
        if self.stream is None:
            return {"changes": [], "hidden": {}, "state": 0}
        return self._ask(folders=self.folders, in_full=in_full) | {"shared": self.why_shared}

    def rewind(self, state: int, products: Sequence[str], below: str = "") -> Any:
        """See ``Files.rewind``."""
        if self.stream is None:
            return {"failures": [], "state": 0}
        return self._ask(state=state, products=products, below=below)

    def _ask(self, **request: object) -> Any:
        from docker.utils.socket import frames_iter

        assert self.stream is not None
        with self.lock:
            getattr(self.stream, "_sock", self.stream).sendall(json.dumps(request).encode() + b"\n")
            answer = bytearray()
            for _, data in frames_iter(self.stream, tty=False):
                answer += data
                if answer.endswith(b"\n"):
                    return json.loads(answer)
        raise OSError("the container that reads the volumes has ended")
