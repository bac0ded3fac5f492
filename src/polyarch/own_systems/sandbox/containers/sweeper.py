"""Removes the containers, networks and volumes of a run.

As a program it waits beside Polyarch, outside the janitor's processes, and sweeps if Polyarch dies.  If both
are killed, the next run on that engine finds the run's hub stopped, and sweeps then.
"""

from __future__ import annotations

import contextlib
import os
import re
import select
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

LABEL = "com.docker.compose.project"
BORROWS = "polyarch.borrows"
"""Marks a container that mounts another one's volumes.  It is removed first, or anonymous ones would stay."""
RUN = re.compile(r"polyarch-[0-9a-f]{10}")
"""The name of a run's project."""
_BUILDING = re.compile(r"^Step \d+/\d+ : .*\n ---> Running in ([0-9a-f]{12})$", re.MULTILINE)
_PATIENCE = 30.0


def sweep(client: Any, run: str, logs: Path | None = None) -> bool:
    """Remove everything of a run; returns whether nothing is left.  The ``logs`` of its builds name the
    containers that the classic builder leaves behind when it fails, which have no label."""
    mine, deadline = {"label": f"{LABEL}={run}"}, time.monotonic() + _PATIENCE

    def quietly(remove: Callable[[str], Any]) -> Callable[[str], None]:
        def attempt(name: str) -> None:
            with contextlib.suppress(OSError):  # still in use, or already gone: the next round shows which
                remove(name)

        return attempt

    container = quietly(lambda name: client.remove_container(name, v=True, force=True))
    with ThreadPoolExecutor(16) as pool:
        for log in logs.glob("*-build.txt") if logs is not None else ():
            list(pool.map(container, _BUILDING.findall(log.read_text(errors="replace"))[-1:]))
        while time.monotonic() < deadline:
            containers = client.containers(all=True, filters=mine)
            for first in True, False:
                list(pool.map(container, [c["Id"] for c in containers if (BORROWS in c["Labels"]) == first]))
            networks = [one["Id"] for one in client.networks(filters=mine)]
            volumes = [one["Name"] for one in client.volumes(filters=mine)["Volumes"] or ()]
            if not (containers or networks or volumes):
                return True
            removing = pool.map(quietly(client.remove_network), networks)
            list(pool.map(quietly(client.remove_volume), volumes))
            list(removing)
            time.sleep(0.02)
    return False


def abandoned(client: Any) -> list[str]:
    """The runs whose hub stopped more than a minute after it was made.  A hub stops with its Polyarch."""
    stopped = client.containers(all=True, filters={"label": "polyarch.hub", "status": "exited"})
    runs = [one["Labels"].get(LABEL, "") for one in stopped if one["Created"] < time.time() - 60]
    return [run for run in runs if RUN.fullmatch(run)]


def start_sweeper(host: str, version: str, run: str, logs: Path) -> subprocess.Popen[bytes]:
    """Start the program, which sweeps when its standard input is closed or this process ends."""
    command = [sys.executable, "-P", "-m", __name__, host, version, run, str(logs), str(os.getpid())]
    quiet = subprocess.DEVNULL
    return subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=quiet, stderr=quiet, start_new_session=True
    )


def _main(host: str, version: str, run: str, logs: str, parent: str) -> None:
    # A fork of Polyarch may keep the pipe open.
    while os.getppid() == int(parent) and not select.select([sys.stdin], [], [], 0.2)[0]:
        pass
    from polyarch.own_systems.readers.engine import Engine, connect

    client = connect(Engine(host, version))
    for pause in (1.0, 3.0, 0.0):  # the engine completes requests that were under way
        sweep(client, run, Path(logs))
        time.sleep(pause)


if __name__ == "__main__":
    _main(*sys.argv[1:])
