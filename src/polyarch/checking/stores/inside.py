"""Runs a program of this machine in a member's network, where the services' names lead to the services.

    python -m polyarch.checking.stores.inside FOLDER PROGRAM [ARGUMENT...]

``FOLDER/way.json`` says how.  The program keeps this machine's files, and outlives the member.  Where
namespaces are not permitted, this module runs in a container of its own (``containers.py``).
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import re
import signal
import sys
from collections.abc import Mapping
from pathlib import Path

from polyarch.runtimes.supervise import kernel

WAY = "way.json"
_OWNER = 0xB701
"""NS_GET_USERNS of ioctl_ns(2)."""


def join(folder: Path, pid: int, host: str) -> None:
    """Enter the network of a process of the local sandbox; ``host``: the name of its service."""
    files = {name: Path(f"/proc/{pid}/root/etc/{name}").read_text() for name in ("hosts", "resolv.conf")}
    if host.islower():  # the name server leads there even if the service listens only on its loopback
        files["hosts"] = re.sub(rf"(?m)^\S+ {re.escape(host)}\n", "", files["hosts"])
    network = os.open(f"/proc/{pid}/ns/net", os.O_RDONLY)
    users = fcntl.ioctl(network, _OWNER)
    if not os.path.samestat(os.fstat(users), os.stat("/proc/self/ns/user")):
        kernel.setns(users, kernel.NEW_USERS)
    os.close(users)
    kernel.setns(network, kernel.NEW_NETWORK)
    _resolve_with(files, folder)


def relay(
    folder: Path,
    own: str,
    hosts: str,
    addresses: str,
    doors: Mapping[str, Mapping[str, str]],
    contained: bool = False,
) -> None:
    """Enter a new network that has every address, and pass its connections on to Unix sockets.  ``doors``
    has these by port and process.  The file ``addresses`` says which process has an address now; localhost
    is the process ``own``.  ``contained``: its container already has such a network, and files of its own."""
    import asyncio  # here, because ``join`` would spend most of its time on these imports

    from polyarch.own_systems.instruments.egress import joined
    from polyarch.runtimes.supervise.permissions import enter_private_network

    files = {"hosts": hosts, "resolv.conf": "nameserver 127.0.0.1\n"}
    if contained:
        for name, text in {**files, "nsswitch.conf": "hosts: files\n"}.items():
            Path("/etc", name).write_text(text)
    else:
        enter_private_network()
        _resolve_with(files, folder)
    with contextlib.closing(kernel.Netlink()) as netlink:
        netlink.route("0.0.0.0", 0, "lo", local=True)
    if os.fork():
        return
    kernel.control_process(kernel.DIE_WITH_PARENT, signal.SIGKILL)
    owners: dict[str, str] = {}

    async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        address, port = writer.get_extra_info("sockname")
        if door := doors[str(port)].get(owners[address]):
            await joined(lambda: asyncio.open_unix_connection(door))(reader, writer)
        writer.close()

    async def serve() -> None:
        servers = []
        while True:
            now = {"127.0.0.1": own, **json.loads(Path(addresses).read_bytes())}
            new = [address for address in now if address and address not in owners]
            owners.update(now)
            for port in doors if new else ():
                servers.append(await asyncio.start_server(forward, new, int(port), backlog=1024))
            await asyncio.sleep(0.1)

    try:
        asyncio.run(serve())
    finally:
        os._exit(0)


def _resolve_with(files: dict[str, str], folder: Path) -> None:
    """Replace files of ``/etc``, in a mount namespace of our own."""
    if (switch := Path("/etc/nsswitch.conf")).exists():  # a resolver of the machine would not know the names
        files[switch.name] = re.sub(r"(?m)^hosts:.*", "hosts: files dns", switch.read_text())
    kernel.unshare(kernel.NEW_FILES)
    kernel.mount("none", "/", flags=kernel.RECURSIVE | kernel.PRIVATE)
    for name, text in files.items():
        (folder / name).write_text(text)
        if os.path.exists(f"/etc/{name}"):
            kernel.mount(str(folder / name), f"/etc/{name}", flags=kernel.BIND)


def main(folder: Path, command: list[str]) -> None:
    """Go the way that the folder describes, and become the command."""
    way = json.loads((folder / WAY).read_bytes())
    try:
        join(folder, **way) if "pid" in way else relay(folder, **way)
    except OSError as error:
        sys.exit(f"this machine does not permit the required namespaces ({error.strerror})")
    os.environ["no_proxy"] = os.environ["NO_PROXY"] = "*"  # the machine's proxy cannot be reached from here
    os.execvp(command[0], command)


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2:])
