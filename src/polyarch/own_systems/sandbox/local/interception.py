"""Serves the system calls that the kernel reports for a laboratory's processes: binds, syncs, and those
that the fence judges."""

from __future__ import annotations

import asyncio
import os
import socket
import threading
import time
from collections.abc import Callable

from polyarch.own_systems.sandbox.fenced.guard import Fence
from polyarch.own_systems.sandbox.local.processes import Instance
from polyarch.own_systems.sandbox.power.disks import Disks
from polyarch.runtimes.supervise.binds import hear_binds
from polyarch.runtimes.supervise.seccomp import Call

_CATCH_UP = 0.05
"""Seconds between two looks at the work that syncs have postponed."""


def hear(
    reports: socket.socket, disks: Disks, give_up: Callable[[Instance, int], None], fence: Fence | None
) -> None:
    """Accept the report of a new process.  It gets a thread, so that syncs and wires do not wait for each
    other.  ``give_up`` frees a port that the process binds, and runs in the event loop."""
    name, descriptors, _, _ = socket.recv_fds(reports, 256, 1)
    instance, descriptor, loop = disks.instances[name.decode()], descriptors[0], asyncio.get_running_loop()
    disks.intercepted.add(instance.name)

    async def free(port: int) -> None:
        give_up(instance, port)

    def taken(port: int) -> None:
        asyncio.run_coroutine_threadsafe(free(port), loop).result()

    def other(call: Call) -> None:
        if fence is not None:
            fence.judge(instance.name, call)
        if not call.error:
            disks.hear(instance.name, call)

    def follow() -> None:
        due = 0.0
        while hear_binds(descriptor, taken, other):
            if time.monotonic() > due:
                due = time.monotonic() + _CATCH_UP
                disks.catch_up()
        os.close(descriptor)

    threading.Thread(target=follow, daemon=True).start()
