"""Proves that a container's data belongs to the run.  Nothing is written to it without that."""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import PurePosixPath
from typing import Any

from msgspec.structs import replace

from polyarch.own_systems.description.model import Description
from polyarch.own_systems.instruments.operations import FORWARDED, SERVERS
from polyarch.own_systems.readers.consent import hazards_of
from polyarch.own_systems.sandbox.containers.container import Container
from polyarch.own_systems.sandbox.containers.derive import Run


def is_real(mount: Mapping[str, Any], run: Run) -> bool:
    """Whether writes to a mount reach the user's own files.  All volumes are new, even external ones."""
    if not mount["RW"] or mount["Type"] != "bind":
        return False
    return not PurePosixPath(mount["Source"]).is_relative_to(run.copies)


def why_shared(container: Container, description: Description, run: Run) -> str:
    """Why the data of a store may not be the run's own; empty if it is.  What the user has allowed for other
    containers matters only if this one forwards to them."""
    assert description.project is not None
    for hazard in hazards_of(container.service, replace(description.project, allow=()), description.root):
        if hazard.field not in (
            "build",
            "uts",
            "cgroup",
            "userns_mode",
            "gpus",
            "deploy",
        ):  # these expose no data
            return f"it {hazard.what}"
    for mount in container.client.inspect_container(container.id)["Mounts"]:
        if is_real(mount, run):
            return f"it can write to {mount['Source']}, outside the project"
    if description.outside or description.project.allow:
        commands = [row[-1] for row in container.client.top(container.id)["Processes"]]
        is_server = any(re.match(rf"(\S*/)?({SERVERS})(\s|$)", command) for command in commands)
        if not is_server or container.member.network != container.process:
            return FORWARDED
    return ""
