"""Changed files on an engine: a container of Polyarch's runs ``feeds/files.py`` on the services' volumes."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any

from polyarch.own_systems.feeds.files import Folder
from polyarch.own_systems.sandbox.engine.container import Container
from polyarch.own_systems.sandbox.engine.derive import SHARED, Run
from polyarch.own_systems.sandbox.engine.own_image import SITE
from polyarch.own_systems.sandbox.engine.sweeper import BORROWS, LABEL

_FILES = ("python", "-S", "-B", "-P", f"{SITE}/polyarch/own_systems/feeds/files.py", "/scratch")


class Written:
    """The writable volumes of some containers, mounted read-only.  Its methods block."""

    def __init__(self, client: Any, containers: Sequence[Container], run: Run) -> None:
        from docker.types import Mount

        mounts, folders = list[Any](), dict[str, Folder]()
        for container in containers:
            for one in client.inspect_container(container.id)["Mounts"]:
                source, name = one.get("Name") or one.get("Source"), container.service.name
                if not one["RW"] or one["Type"] not in ("volume", "bind") or source == f"{run.name}_{SHARED}":
                    continue
                if source not in folders:
                    folders[source] = Folder(name, f"/volumes/{len(mounts)}", one["Destination"])
                    mounts.append(Mount(folders[source].path, source, one["Type"], read_only=True))
                users = sorted({*folders[source].store.split("+"), name})
                folders[source] = folders[source]._replace(store="+".join(users))
        self.folders, self.stream = [*folders.values()], None
        if mounts:
            options = client.create_host_config(
                mounts=mounts, network_mode="none", security_opt=["label=disable"]
            )
            helper = client.create_container(
                run.image, list(_FILES), name=f"{run.name}-files", stdin_open=True,
                labels={LABEL: run.name, BORROWS: ""}, host_config=options,
            )["Id"]  # fmt: skip
            client.start(helper)
            self.stream = client.attach_socket(helper, {"stdin": 1, "stdout": 1, "stream": 1})

    def changes(self) -> Any:
        """See ``Files.changes``."""
        from docker.utils.socket import frames_iter

        if self.stream is None:
            return {"changes": [], "hidden": {}}
        getattr(self.stream, "_sock", self.stream).sendall(json.dumps(self.folders).encode() + b"\n")
        answer = bytearray()
        for _, data in frames_iter(self.stream, tty=False):
            if (answer := answer + data).endswith(b"\n"):
                return json.loads(answer)
        raise OSError("the container that reads the volumes has ended")
