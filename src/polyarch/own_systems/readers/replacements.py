"""What a program keeps of the service that it replaces, when ``polyarch.yaml`` gives that a command."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from msgspec.structs import replace

from polyarch.own_systems.description import Volume
from polyarch.own_systems.products import mail_catcher_in
from polyarch.own_systems.products.known import STORES, product_of
from polyarch.own_systems.readers.commands import is_written_for
from polyarch.own_systems.readers.compose_merge import FORMER_BUILD, FORMER_IMAGE
from polyarch.own_systems.readers.compose_values import as_text
from polyarch.own_systems.readers.located_yaml import Map, Notes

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
