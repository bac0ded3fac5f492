"""Runs a process in a virtual machine: QEMU, this machine's Linux kernel, and a file system in memory with
only the files that the process needs, all created at its start.

The guest's network is provided by QEMU: this machine's loopback address is 10.0.2.2 there, and the ports on
which the process listens are forwarded from this machine.  The process's folder is on a disk, which survives
when the machine is killed."""

from __future__ import annotations

import json
import os
import stat
import subprocess
import sys
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from polyarch.runtimes.supervise.isolation import NotIsolated, kernel, qemu

MODULES = (
    "virtio_ring", "virtio", "virtio_pci_legacy_dev", "virtio_pci_modern_dev", "virtio_pci", "failover",
    "net_failover", "virtio_net", "virtio_blk",
)  # fmt: skip
"""Kernel modules in the order in which they are loaded; built-in ones have no file."""
_KERNEL_OPTIONS = "console=ttyS0 loglevel=0 panic=-1 mitigations=off nokaslr no_timer_check"
"""The kernel prints nothing: its panic after the program's end would hide the program's last words."""
_MEGABYTES = 384
_DISK = 64 << 20
_INIT = """#!{python} -IS
import sys
sys.path[:], sys.pycache_prefix = {path!r}, {cache!r}
from polyarch.runtimes.supervise.guest import prepare
prepare({drivers!r}, {folder!r}, {files!r})
{program}
"""


def machine(
    name: str, folder: Path, load: str, run: str, files: Iterable[Path], ports: Sequence[int]
) -> list[str | Path]:
    """The command that boots a machine in which Python executes ``run``.  ``load`` imports the necessary
    modules: it is executed here too, to determine their files.  ``folder`` is on the machine's disk;
    ``files`` are copied."""
    image, modules = kernel()
    disk = folder / f"{name}.disk"
    if not disk.exists():
        disk.touch(0o600)
        os.truncate(disk, _DISK)
        subprocess.run(["/sbin/mkfs.ext4", "-q", "-F", disk], check=True, capture_output=True)
    # Sockets need this module for connecting.
    asked = (
        f"import encodings.idna\n{load}\nfrom polyarch.runtimes.supervise import guest\nguest.tell_files()"
    )
    plain = {**os.environ, "POLYARCH_KERNEL": "python"}  # the guest has no compiled kernel
    told = subprocess.run([sys.executable, "-P", "-c", asked], capture_output=True, text=True, env=plain)
    if told.returncode:
        raise NotIsolated(f"{name} cannot be put into a machine: {told.stderr.strip()[-300:]}")
    python = os.path.realpath(sys.executable)
    drivers = {path.stem: path for path in modules.rglob("*.ko")}
    needed = [drivers[one] for one in MODULES if one in drivers]
    script = _INIT.format(
        python=python,
        path=[os.path.abspath(path) for path in sys.path],
        cache=sys.pycache_prefix,
        drivers=[driver.name for driver in needed],
        folder=str(folder),
        files=list(map(str, files)),
        program=f"{load}\n{run}",
    )
    archive = folder / f"{name}.initrd"
    with open(archive, "wb") as file:
        os.fchmod(file.fileno(), 0o600)  # it contains the run's token
        written: set[str] = set()

        def add(path: str, mode: int, content: bytes, changed: int = 0) -> None:
            if path in written:
                return
            written.add(path)
            if (above := os.path.dirname(path)) not in ("", "/"):
                add(above, stat.S_IFDIR | 0o755, b"")
            _write(file, path.lstrip("/"), mode, content, changed)

        add("/init", stat.S_IFREG | 0o755, script.encode())
        for path in ("/proc", "/dev", "/tmp", str(folder)):
            add(path, stat.S_IFDIR | 0o755, b"")
        _write(file, "dev/console", stat.S_IFCHR | 0o600, device=(5, 1))
        _write(file, "dev/urandom", stat.S_IFCHR | 0o600, device=(1, 9))  # Python reads it at its start
        for driver in needed:
            add(f"/drivers/{driver.name}", stat.S_IFREG | 0o644, driver.read_bytes())
        for source in files:
            add(f"/given{source}", stat.S_IFREG | 0o600, source.read_bytes())
        if (home := os.path.realpath(sys.base_prefix)) != sys.base_prefix:  # modules have both names
            add(home, stat.S_IFDIR | 0o755, b"")
            add(sys.base_prefix, stat.S_IFLNK | 0o777, os.fsencode(home))
        for path in [python, *json.loads(told.stdout)]:
            if os.path.isfile(path):
                about = os.stat(path)
                add(path, stat.S_IFREG | 0o755, Path(path).read_bytes(), int(about.st_mtime))
        _write(file, "TRAILER!!!", 0)
    forwarded = "".join(f",hostfwd=tcp:127.0.0.1:{port}-:{port}" for port in ports)
    return [
        *qemu(), "-m", f"{_MEGABYTES}M", "-display", "none", "-serial", "stdio", "-no-reboot",
        "-kernel", image, "-initrd", archive, "-append", _KERNEL_OPTIONS,
        "-netdev", f"user,id=net{forwarded}", "-device", "virtio-net-pci,netdev=net,romfile=",
        "-drive", f"if=virtio,format=raw,file={disk}",
    ]  # fmt: skip


def _write(
    file: Any, name: str, mode: int, content: bytes = b"", changed: int = 0, device: tuple[int, int] = (0, 0)
) -> None:
    """Write an entry of a cpio archive (the kernel's "newc" format)."""
    raw = name.encode() + b"\0"
    links = 2 if stat.S_ISDIR(mode) else 1
    numbers = (file.tell(), mode, 0, 0, links, changed, len(content), 0, 0, *device, len(raw), 0)
    for part in (b"070701" + b"".join(b"%08X" % number for number in numbers) + raw, content):
        file.write(part + bytes(-len(part) % 4))
