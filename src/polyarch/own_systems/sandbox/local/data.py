"""The laboratory's commands about the files of its processes."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Iterator
from typing import Any

from polyarch.own_systems.description.model import Description
from polyarch.own_systems.instruments.feeds.files import Files
from polyarch.own_systems.instruments.messages import PowerCut
from polyarch.own_systems.sandbox.local.processes import Instance
from polyarch.own_systems.sandbox.local.tracers import Tracers
from polyarch.own_systems.sandbox.local.written import written_folders
from polyarch.own_systems.sandbox.ownership import why_shared
from polyarch.own_systems.sandbox.power.disks import Disks


class Data:
    """That part of ``server.Laboratory``."""

    description: Description
    instances: dict[str, Instance]
    disks: Disks
    files: Files
    tracers: Tracers

    async def do_own_files(self, process: str) -> list[str]:
        return await asyncio.to_thread(lambda: sorted(self._own_files(process)))

    def _own_files(self, process: str) -> Iterator[str]:
        volumes = self.instances[process].service.volumes
        shared = tuple(f"{os.path.realpath(volume.target)}/" for volume in volumes if not volume.tmpfs)
        for folder in self.disks.folders_of(process):
            if folder.root != "/" and not f"{folder.path}/".startswith(shared):
                yield from (os.path.join(folder.path, name) for name, _ in folder.files() if name)

    async def do_written(self, services: list[str], stores: list[str], in_full: bool) -> object:
        folders = written_folders(self.disks, self.description, services)
        return await asyncio.to_thread(self.files.changes, folders, stores, in_full=in_full)

    async def do_transactions(self, process: str, told: dict[str, Any]) -> object:
        return await asyncio.to_thread(self.tracers.ask, self.instances[process], told)

    async def do_rewind_files(
        self, state: int, products: list[str], below: str, stopped: list[str], without: list[str]
    ) -> object:
        return await asyncio.to_thread(self.files.rewind, state, products, below, stopped, without)

    async def do_why_shared(self, process: str, port: int) -> str:
        instance, has_ways_out = self.instances[process], bool(self.description.outside)
        return await asyncio.to_thread(why_shared, instance, port, has_ways_out=has_ways_out)

    async def do_watch_disks(self, processes: list[str]) -> None:
        await asyncio.to_thread(self.disks.watch, processes)

    async def do_drop_unsynced(self, process: str) -> PowerCut:
        return await asyncio.to_thread(self.disks.drop_unsynced, process)
