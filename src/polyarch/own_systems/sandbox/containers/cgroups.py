"""Reads what a container has used from its control group.  The engine's own statistics come only once a
second, which is too coarse for the cost of a request."""

from __future__ import annotations

import os
from pathlib import Path

from polyarch.own_systems.instruments.messages import Usage

MOUNT = "/cgroups"
"""Where the hub sees the control groups of the engine's machine, read-only."""

_found: dict[tuple[str, str], Path] = {}


def usage_of(container: str) -> Usage | None:
    """Processor time and memory of a running container, as ``docker stats`` counts them; None if its control
    group cannot be read."""
    try:
        if os.path.exists(f"{MOUNT}/cgroup.controllers"):  # version 2
            group = _group(MOUNT, container)
            seconds = _field(group / "cpu.stat", "usage_usec") * 1e-6
            memory = int((group / "memory.current").read_text()) - _field(
                group / "memory.stat", "inactive_file"
            )
        else:
            seconds = int((_group(f"{MOUNT}/cpuacct", container) / "cpuacct.usage").read_text()) * 1e-9
            group = _group(f"{MOUNT}/memory", container)
            memory = int((group / "memory.usage_in_bytes").read_text())
            memory -= _field(group / "memory.stat", "total_inactive_file")
    except OSError, KeyError:
        return None
    return Usage(cpu_s=seconds, memory_mb=memory / 2**20, pids=())


def _group(root: str, container: str) -> Path:
    """Every engine names the group after the container's id."""
    if (root, container) not in _found:
        for folder, groups, _ in os.walk(root):
            if name := next((name for name in groups if container in name and "conmon" not in name), ""):
                _found[root, container] = Path(folder, name)
                break
    return _found[root, container]


def _field(file: Path, name: str) -> int:
    return int(dict(line.split()[:2] for line in file.read_text().splitlines())[name])
