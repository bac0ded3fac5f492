"""Starts, stops and chooses among the instances of two versions.  Its methods run in tasks of asyncio."""

from __future__ import annotations

import asyncio
from collections.abc import Collection

from polyarch.diagnosis.lab.instances.instances import Instances
from polyarch.diagnosis.lab.subject import Subject
from polyarch.diagnosis.oracle.usual.costs import service_of

NOBODY = -1
"""While this instance is chosen, none is avoided."""


class VersionInstances(Instances):
    """A service may run in one version, in both, or not at all."""

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject)
        own = {*map(service_of, self.processes), *self.doubled}
        self.services = [name for name in subject.parts if name in own]
        self.processes = [name for name in subject.programs if service_of(name) in own]

    def avoided_for(self, instance: int) -> list[str]:
        """A service without this instance keeps the one that it has."""
        running = self.running()
        chosen = [name for name in self.doubled if f"{name}-{instance}" in running]
        others = (name for name in running if not name.endswith(f"-{instance}"))
        return [name for name in others if service_of(name) in chosen]

    async def keep_only(self, processes: Collection[str]) -> None:
        """End the others, and remove what they have written outside their volumes."""
        others = [name for name in self.running() if name not in processes]
        await asyncio.gather(*(self.subject.programs[name].kill() for name in others))
        for name in others:
            await self.clean(name)
