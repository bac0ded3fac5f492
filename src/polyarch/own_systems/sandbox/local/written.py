"""The folders in which the user's own programs keep data, for ``feeds/files.py``."""

from __future__ import annotations

import os
from collections.abc import Sequence

from polyarch.own_systems.description.model import Description
from polyarch.own_systems.instruments.feeds.folders import Folder
from polyarch.own_systems.sandbox.power.disks import Disks


def written_folders(disks: Disks, description: Description, services: Sequence[str]) -> list[Folder]:
    """Their volumes and their copies of the project.  Elsewhere, only databases count."""
    found: dict[str, Folder] = {}
    for name, instance in disks.instances.items():
        service = instance.service
        volumes = {os.path.realpath(volume.target): volume for volume in service.volumes}
        for one in disks.folders_of(name) if service.name in services else ():
            if one.root == "/":  # there are no namespaces, so it is a plain copy
                folder = Folder(service.name, one.path, os.path.basename(one.path))
            elif one.path in volumes and not volumes[one.path].tmpfs:
                folder = Folder(
                    service.name, one.upper or one.root + one.path, one.path, "", one.root, one.lower
                )
            elif one.upper:
                folder = Folder(service.name, one.upper, one.path, description.root, one.root, one.lower)
            else:
                continue
            first = found.setdefault(one.identity, folder)
            found[one.identity] = first._replace(
                store="+".join(sorted({*first.store.split("+"), service.name}))
            )
    every = found.values()
    return [one for one in every if not any(one.path.startswith(f"{other.path}/") for other in every)]
