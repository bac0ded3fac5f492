"""Power cuts on an engine: a container of Polyarch's runs ``power/extents.py`` on a service's volumes."""

from __future__ import annotations

import json
from collections.abc import Collection
from pathlib import PurePosixPath
from typing import Any

from polyarch.own_systems.instruments.messages import PowerCut
from polyarch.own_systems.readers.engine import reason_of
from polyarch.own_systems.sandbox.containers.container import Container
from polyarch.own_systems.sandbox.containers.derive import SHARED, Run
from polyarch.own_systems.sandbox.containers.own_image import SITE
from polyarch.own_systems.sandbox.containers.sweeper import BORROWS, LABEL

_EXTENTS = ("python", "-S", "-B", "-P", f"{SITE}/polyarch/own_systems/sandbox/power/extents.py")


class Volumes:
    """The volumes that belong to the run and to one container alone.  Its methods block."""

    def __init__(self, container: Container, everybody: Collection[Container], run: Run) -> None:
        self.container, self.everybody, self.run, self.client = container, everybody, run, container.client
        self.helper = ""
        """It keeps running, because the engine syncs its disk whenever it creates or stops a container."""
        self.folders: list[str] = []
        self.obstacle = "it was not running when the experiment began"

    def _mounts(self, container: Container) -> list[dict[str, Any]]:
        mounts = self.client.inspect_container(container.id)["Mounts"]
        return [one for one in mounts if one["RW"] and one["Type"] in ("volume", "bind")]

    def _is_private(self, mount: dict[str, Any]) -> bool:
        if mount["Type"] == "bind":
            return PurePosixPath(mount["Source"]).is_relative_to(self.run.copies)
        # An anonymous volume is new too, unless it comes from another container.
        is_ours = mount["Name"].startswith(f"{self.run.name}_")
        return bool(is_ours or "volumes_from" not in self.container.service.container)

    def prepare(self) -> None:
        """Start the helper, unless it runs."""
        from docker.types import Mount

        if self.helper:
            return
        others = [one for one in self.everybody if one is not self.container and not one.is_task]
        taken = [PurePosixPath(mount["Source"]) for one in others for mount in self._mounts(one)]
        mounts = list[Any]()
        for one in self._mounts(self.container):
            source = PurePosixPath(one["Source"])
            is_shared = any(source.is_relative_to(path) or path.is_relative_to(source) for path in taken)
            if self._is_private(one) and not is_shared:
                mounts.append(Mount(f"/volumes/{len(mounts)}", one.get("Name") or str(source), one["Type"]))
        self.folders = [mount["Target"] for mount in mounts]
        options = self.client.create_host_config(
            mounts=[*mounts, Mount("/shared", f"{self.run.name}_{SHARED}")], network_mode="none",
            security_opt=["label=disable"],
        )  # fmt: skip
        self.helper = self.client.create_container(
            self.run.image, ["python", "-S", "-c", "import signal; signal.pause()"],
            name=f"{self.run.name}-disk-{self.container.process}",
            labels={LABEL: self.run.name, BORROWS: ""}, host_config=options,
        )["Id"]  # fmt: skip
        self.client.start(self.helper)

    def _ask(self, action: str) -> int | str:
        command = [*_EXTENTS, action, f"/shared/{self.container.process}.sizes", *self.folders]
        try:
            said = self.client.exec_start(self.client.exec_create(self.helper, command)).decode()
            answer: int | str = json.loads(said)
        except OSError as error:
            return reason_of(error)
        except ValueError:
            return f"its volumes could not be changed ({''.join(said.splitlines()[-1:])})"
        return answer

    def watch(self) -> None:
        """Count what the paused container has written as durable."""
        self.obstacle = str(self._ask("watch") or "")

    def drop_unsynced(self) -> PowerCut:
        """Drop what the paused container has appended since then, and not synced."""
        process, answer = self.container.process, self.obstacle or self._ask("drop")
        if isinstance(answer, str):
            return PowerCut(process=process, untested=answer)
        return PowerCut(process=process, dropped=answer)
