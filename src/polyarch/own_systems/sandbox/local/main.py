"""The laboratory's program: it finds out which namespaces are permitted, and runs the laboratory in them.

    python -m polyarch.own_systems.sandbox.local.main FOLDER [ports]

It consists of three processes.  The first remains in the machine's network, and makes connections for the
others.  The second waits for the third, which is the first process of the new namespaces: when it ends, the
kernel kills all other processes in them."""

from __future__ import annotations

import asyncio
import os
import signal
import socket
import sys
from pathlib import Path

import msgspec
import uvloop

from polyarch.own_systems.description.model import Description
from polyarch.own_systems.instruments.egress import Outside
from polyarch.own_systems.sandbox.fenced.shared_network import PortsLaboratory
from polyarch.own_systems.sandbox.local.server import DESCRIPTION, Laboratory
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.supervise import kernel

LADDER = (kernel.ALL, kernel.ALL & ~kernel.NEW_PIDS, kernel.ALL & ~kernel.NEW_USERS, 0)
"""Sets of namespaces to try, the best first: some containers forbid mounting ``/proc``, and some machines
permit namespaces only to root."""


def main(folder: Path, mode: str = "") -> None:
    """Create namespaces, run the laboratory in them, and serve it from outside."""
    description = msgspec.json.decode((folder / DESCRIPTION).read_bytes(), type=Description)
    os.environ["TMPDIR"] = str(folder)  # for the laboratory's own temporary files
    outside = Outside(description.outside, folder)
    for namespaces in LADDER if mode != PortsLaboratory.mode else (0,):
        ours, its = socket.socketpair()
        pid = os.fork()
        if not pid:
            ours.close()
            enter(namespaces, its, folder, description)
        its.close()
        while (said := ours.recv(1)) == _MAP_USERS:
            try:
                kernel.map_users(pid)
                ours.send(_MAP_USERS)
            except OSError:  # a security module may deny even this
                ours.shutdown(socket.SHUT_WR)
        if said == _INSIDE:
            asyncio.run(outside.serve(ours))
        status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        if said == _INSIDE or status != _REFUSED:
            sys.exit(status & 255)


_MAP_USERS, _INSIDE = b"u", b"+"
_REFUSED = 3


def enter(namespaces: int, outside: socket.socket, folder: Path, description: Description) -> None:
    """Enter new namespaces and run the laboratory there; ends this process."""
    kernel.control_process(kernel.DIE_WITH_PARENT, signal.SIGKILL)
    try:
        if namespaces:
            kernel.unshare(namespaces)
        if namespaces & kernel.NEW_USERS:
            outside.send(_MAP_USERS)
            if not outside.recv(1):
                os._exit(_REFUSED)
    except OSError:
        os._exit(_REFUSED)
    pid = os.fork()
    if pid:
        outside.close()
        os._exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) & 255)
    kernel.control_process(kernel.DIE_WITH_PARENT, signal.SIGKILL)
    try:
        if namespaces:
            kernel.mount("none", "/", flags=kernel.RECURSIVE | kernel.PRIVATE)
        if namespaces & kernel.NEW_PIDS:
            kernel.mount("proc", "/proc", "proc")
    except OSError:
        os._exit(_REFUSED)
    laboratory = (Laboratory if namespaces else PortsLaboratory)(folder, description)
    try:
        laboratory.make_places()
    except ComponentError as error:
        print(error, flush=True)
        os._exit(1)
    outside.send(_INSIDE)
    uvloop.run(laboratory.serve(outside))
    os._exit(0)


if __name__ == "__main__":
    main(Path(sys.argv[1]), *sys.argv[2:])
