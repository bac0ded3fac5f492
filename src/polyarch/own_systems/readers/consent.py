"""What a Compose file asks for that reaches beyond its containers, and therefore needs the user's consent."""

from __future__ import annotations

import contextlib
import os
import re
import stat
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from polyarch.own_systems.description.model import Description, Project, Service

KINDS = ("privileged", "network", "processes", "devices", "socket", "mounts", "files")
"""The words of ``--allow``.  ``files`` concerns only local programs without namespaces."""

_POWERFUL = {
    "ALL", "BPF", "DAC_READ_SEARCH", "MAC_ADMIN", "MAC_OVERRIDE", "SYS_ADMIN", "SYS_BOOT", "SYS_MODULE",
    "SYS_RAWIO", "SYS_TIME",
}  # fmt: skip
"""Capabilities with which a container can change its machine."""
_ENGINE_SOCKET = re.compile(r"(docker|podman|containerd)[\w.-]*\.sock$")
_HOLDS_SOCKETS = re.compile(r"/|/var|(/var)?/run(/docker|/podman|/containerd|/user(/\d+(/podman)?)?)?")
_SHARED = ("network_mode", "pid", "ipc")


class Hazard(NamedTuple):
    """A field that reaches beyond the run's containers."""

    kind: str
    """The word of ``--allow`` that permits it; empty if nothing does."""
    field: str
    what: str


def check_kinds(words: tuple[str, ...]) -> tuple[str, ...]:
    """The kinds in the values of ``--allow`` or ``allow:``; ``ValueError`` for an unknown one."""
    kinds = tuple(kind for word in words for kind in map(str.strip, word.split(",")) if kind)
    if unknown := [kind for kind in kinds if kind not in KINDS]:
        raise ValueError(f"--allow takes some of {', '.join(KINDS)}, not {unknown[0]!r}")
    return kinds


def source_of(mount: Mapping[str, Any]) -> Path:
    """The real path that a bind mount names.  Compose's model doubles every ``$``."""
    return Path(os.path.realpath(mount["source"].replace("$$", "$")))


def is_inside(path: Path, root: str, old_tree: str = "") -> bool:
    """Whether a real path belongs to the project's folder, or to that of its old version."""
    return any(path.is_relative_to(os.path.realpath(folder)) for folder in (root, old_tree) if folder)


def hazards_of(service: Service, project: Project, root: str) -> list[Hazard]:
    """The fields of a service that the user has not consented to."""
    allowed = check_kinds(project.allow)
    hazards = hazards_in(service.container, (root, project.old_tree))
    return [hazard for hazard in hazards if hazard.kind not in allowed]


def refusals(description: Description) -> list[str]:
    """A line for each field that prevents the start, with its place and its remedy."""
    assert description.project is not None
    return [
        f"{service.place(hazard.field)}: {service.name} {hazard.what}: "
        + (f"consent with --allow {hazard.kind}" if hazard.kind else "leave it out in polyarch.yaml")
        for service in description.definitions
        for hazard in hazards_of(service, description.project, description.root)
    ]


def hazards_in(container: Mapping[str, Any], roots: tuple[str, str]) -> Iterator[Hazard]:
    """The fields of a service's definition that reach beyond its containers."""
    build, reserved = container.get("build", {}), container.get("deploy", {}).get("resources", {})
    hooks = [hook for key in ("pre_start", "post_start", "pre_stop") for hook in container.get(key, ())]
    if container.get("privileged") or any(hook.get("privileged") for hook in hooks):
        yield Hazard("privileged", "privileged", "is privileged")
    if powers := sorted(
        {name.upper().removeprefix("CAP_") for name in container.get("cap_add", ())} & _POWERFUL
    ):
        yield Hazard("privileged", "cap_add", f"gets the capability {powers[0]}")
    if build.get("privileged") or "security.insecure" in build.get("entitlements", ()):
        yield Hazard("privileged", "build", "is built with privileges")
    if container.get("network_mode") == "host":
        yield Hazard("network", "network_mode", "uses the host's network")
    if build.get("network") == "host":
        yield Hazard("network", "build", "is built in the host's network")
    for key in ("pid", "ipc", "uts", "cgroup", "userns_mode"):
        if container.get(key) == "host":
            yield Hazard("processes", key, f"shares a namespace with the host's processes ({key}: host)")
    for key in ("devices", "device_cgroup_rules", "gpus"):
        if container.get(key):
            yield Hazard("devices", key, "uses devices of the host")
    if reserved.get("reservations", {}).get("devices"):
        yield Hazard("devices", "deploy", "uses devices of the host")
    if container.get("use_api_socket"):
        yield Hazard("socket", "use_api_socket", "controls the container engine")
    for mount in container.get("volumes", ()):
        if mount["type"] == "bind":
            yield from _of_mount(source_of(mount), mount.get("read_only", False), roots)
    yield from _foreign(container)


def _of_mount(source: Path, read_only: bool, roots: tuple[str, str]) -> Iterator[Hazard]:
    mode = source.stat().st_mode if os.path.exists(source) else 0
    if _ENGINE_SOCKET.search(source.name) or _HOLDS_SOCKETS.fullmatch(str(source)) or stat.S_ISSOCK(mode):
        yield Hazard("socket", "volumes", f"can use the engine's or another server's socket through {source}")
    elif stat.S_ISBLK(mode) or stat.S_ISCHR(mode) or source.is_relative_to("/dev"):
        yield Hazard("devices", "volumes", f"uses the device {source}")
    elif (read_only or not is_inside(source, *roots)) and (inner := _socket_in(source)):  # a copy has none
        yield Hazard("socket", "volumes", f"can use another server's socket, {inner}")
    if not (read_only or is_inside(source, *roots) or source.suffix == ".sock" or stat.S_ISSOCK(mode)):
        yield Hazard("mounts", "volumes", f"can write to {source}, outside the project")


def _socket_in(folder: Path) -> str:
    """The path of a Unix socket at any depth of a folder, or an empty string."""
    folders = [] if folder.is_relative_to("/proc") or folder.is_relative_to("/sys") else [str(folder)]
    while folders:
        with contextlib.suppress(OSError), os.scandir(folders.pop()) as entries:
            for entry in entries:
                if entry.is_dir(follow_symlinks=False):
                    folders.append(entry.path)
                elif not (entry.is_symlink() or entry.is_file()) and Path(entry).is_socket():
                    return entry.path
    return ""


def _foreign(container: Mapping[str, Any]) -> Iterator[Hazard]:
    """Fields that use containers or programs which do not belong to the run."""
    named = [(key, container.get(key, "")) for key in _SHARED]
    for key, value in [*named, *(("volumes_from", value) for value in container.get("volumes_from", ()))]:
        if value.startswith("container:"):
            yield Hazard("", key, f"uses {value}, which is not part of this project")
    for key in ("provider", "models"):
        if container.get(key):
            yield Hazard("", key, f"needs a program outside the engine ({key})")
