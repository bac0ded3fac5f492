"""Finds out which parts of the fence this machine can build.  Only trying tells: a kernel may have a feature
switched off, and a container may forbid it."""

from __future__ import annotations

import os
import socket
from collections.abc import Callable, Collection

from polyarch.own_systems.sandbox.fenced.network import Address, destination
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.supervise.landlock import confine_writes
from polyarch.runtimes.supervise.permissions import remedy
from polyarch.runtimes.supervise.seccomp import Call, intercept

_REAL = {"network": "reach real servers", "files": "change real files", "processes": "end real processes"}


def require_support(kinds: Collection[str]) -> None:
    """``ComponentError`` unless these parts of the fence can be built.  It forks, so no thread may run."""
    lacking = [*kinds]
    if kinds and _works(_read_a_connect):  # each part judges suspended calls
        lacking = ["files"] if "files" in kinds and not _works(lambda: confine_writes([])) else []
    if lacking:
        harm = " and ".join(_REAL[kind] for kind in lacking)
        raise ComponentError(
            f"this machine has neither user namespaces nor a fence, so they could {harm}: use --on docker, "
            f"permit namespaces ({remedy()}), or consent with --allow {','.join(lacking)}"
        )


def _works(attempt: Callable[[], None]) -> bool:
    """Whether a function succeeds in a child process."""
    pid = os.fork()
    if not pid:
        try:
            attempt()
            os._exit(0)
        finally:
            os._exit(1)
    return os.waitpid(pid, 0)[1] == 0


def _read_a_connect() -> None:
    """Suspend a call of a child, and read its address.  The kernel never performs that call."""
    descriptor = intercept({"connect": None})
    address = Address("127.0.0.1", 0)
    if not os.fork():
        try:
            os.close(descriptor)
            socket.socket().connect_ex(address)
        finally:
            os._exit(0)
    if destination(Call(descriptor)) != address:
        raise OSError("the address of a call cannot be read")
