"""What the programs that ``polyarch.yaml`` names get from the Compose file: in place of a service, or beside
its stores."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Literal

from msgspec.structs import replace

from polyarch.own_systems.description.images import mail_catcher_in
from polyarch.own_systems.description.located_yaml import Map, Notes
from polyarch.own_systems.description.model import Description, Service, Volume, lacks_an_application
from polyarch.own_systems.products.known import STORES, product_of
from polyarch.own_systems.readers.commands import is_written_for
from polyarch.own_systems.readers.compose_merge import FORMER_BUILD, FORMER_IMAGE, OURS
from polyarch.own_systems.readers.compose_values import as_text

_PACKAGES = ("node_modules", ".venv", "vendor")
"""A volume there would hide the packages that a local program needs."""


def product_in(told: Map, words: Sequence[str]) -> str:
    """The product that a service's own command stands for; empty if it is one of the user's programs."""
    former = as_text(told.get(FORMER_IMAGE))
    if former or FORMER_BUILD in told:
        for product in product_of("", words), product_of(former):
            if product in STORES:
                return product
    return mail_catcher_in(former or as_text(told.get("image")))


def folder_of_store(told: Map, words: Sequence[str], root: Path) -> str:
    """Where a replaced store starts: in its only volume, as in most images, unless its command names files of
    the project.  Empty for any other service."""
    volumes = [target for target, entry in told.map("volumes").items() if _can_hold_data(entry)]
    if len(volumes) != 1 or product_in(told, words) not in STORES:
        return ""
    return "" if is_written_for(root, Path(os.devnull), words[1:]) else str(volumes[0])


def _can_hold_data(entry: Map) -> bool:
    is_a_file = entry.get("type") == "bind" and os.path.isfile(entry["source"])
    return not is_a_file and not entry["read_only"]


def with_mounts_in_project(
    told: Map, mounts: Mapping[str, Volume], sources: Mapping[str, Path], settings: str, notes: Notes
) -> dict[str, Volume]:
    """The mounts, also where a program that starts in the project finds them by their relative paths.
    ``sources``: the project's folders by their paths in the container.  ``settings``: its command and
    variables."""
    found = dict(mounts)
    for target in told.map("volumes"):
        if target not in mounts or os.path.basename(target) in _PACKAGES:
            continue
        around = [base for base in sources if base != target and Path(target).is_relative_to(base)]
        if around:
            base = max(around, key=len)
            path = str(sources[base] / Path(target).relative_to(base))
            if path != mounts[target].source:
                found[path] = replace(mounts[target], target=path)
        elif mounts[target].name and target not in settings:
            notes.omit(
                told.map("volumes").at(target),
                f"the command starts in the project, and finds the volume {mounts[target].name} only at "
                f"{target}: set working_dir to the image's folder",
            )
    return found


def with_added_programs(description: Description) -> Description:
    """Programs that are added to a file with only stores start after those, as they do by hand.  A single one
    is the front."""
    if Path(description.file).name == OURS:
        return description
    added = [service for service in description.services if not service.what and _is_only_ours(service)]
    others = tuple(service for service in description.services if service not in added)
    is_needed = any(service.name in other.needs for service in added for other in others)
    if (
        not added
        or not others
        or is_needed
        or not lacks_an_application(replace(description, services=others))
    ):
        return description
    needs: dict[str, Literal["healthy"]] = {other.name: "healthy" for other in others if other.what in STORES}
    services = [
        replace(service, needs={**needs, **service.needs}) if service in added else service
        for service in description.services
    ]
    front = description.front or (added[0].name if len(added) == 1 else "")
    services = [_as_a_server(service) if service.name == front else service for service in services]
    return replace(description, services=tuple(services), front=front)


def _as_a_server(front: Service) -> Service:
    """The front counts as having ports, or a slow start would pass for the waiting of a worker."""
    return replace(front, places={"ports": front.place(), **front.places})


def _is_only_ours(service: Service) -> bool:
    return all(Path(place.rpartition(":")[0]).name == OURS for place in service.places.values())
