"""Proves that a store's server and its data belong to the run.  Nothing is written to it without that."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterator
from pathlib import Path

from polyarch.own_systems.instruments.operations import FORWARDED, SERVERS
from polyarch.own_systems.sandbox.local.processes import Instance
from polyarch.own_systems.sandbox.plain_copies import is_compiled
from polyarch.runtimes.supervise.janitor import descendants

_LISTENING = "0A"


def why_shared(instance: Instance, port: int, *, has_ways_out: bool) -> str:
    """Why the data behind a port may not be the run's own; empty if it is."""
    has_namespaces = "files" in instance.spaces  # then every file that it can write is a copy
    if has_namespaces and not has_ways_out:
        return ""
    if instance.process is None or port not in instance.ports:
        return "it is not running"
    servers = [pid for pid in descendants(instance.process.pid) if _serves(pid, instance.ports[port][2])]
    if not servers:
        return FORWARDED
    if has_namespaces:
        return ""
    ours = [os.path.realpath(place) for place in (instance.lab, instance.lab / "public")]
    try:
        for path in (path for pid in servers for path in _data_paths(pid)):
            if not any(map(Path(path).is_relative_to, ours)):
                return f"it uses {path}, which is outside the run"
    except OSError:
        return "the location of its data cannot be determined"
    return ""


def _descriptors(pid: int) -> dict[int, str]:
    found = {}
    for name in os.listdir(f"/proc/{pid}/fd"):
        with contextlib.suppress(FileNotFoundError):
            found[int(name)] = os.readlink(f"/proc/{pid}/fd/{name}")
    return found


def _arguments(pid: int) -> list[str]:
    return os.fsdecode(Path(f"/proc/{pid}/cmdline").read_bytes()).split("\0")[1:]


def _serves(pid: int, port: int) -> bool:
    """Whether a process is a store's server, and itself listens on a port."""
    with contextlib.suppress(OSError):
        name, *arguments = Path(f"/proc/{pid}/comm").read_text().strip(), *_arguments(pid)
        if re.match(rf"({SERVERS})(\s|$)", " ".join([name, *arguments])):
            held = set(_descriptors(pid).values())
            for table in ("tcp", "tcp6"):
                for row in map(str.split, Path(f"/proc/{pid}/net/{table}").read_text().splitlines()):
                    if (
                        row[1].endswith(f":{port:04X}")
                        and row[3] == _LISTENING
                        and f"socket:[{row[9]}]" in held
                    ):
                        return True
    return False


def _data_paths(pid: int) -> Iterator[str]:
    """PostgreSQL, MySQL and Redis work in their data directory, from which links lead to any tablespaces.
    MongoDB and Meilisearch keep their files open, and MinIO names its folders in its command."""
    yield (home := os.readlink(f"/proc/{pid}/cwd"))
    if "server" in (arguments := _arguments(pid)):
        yield from filter(os.path.isdir, (os.path.realpath(os.path.join(home, word)) for word in arguments))
    descriptors = _descriptors(pid)
    output = descriptors.get(1), descriptors.get(2)
    for number, path in descriptors.items():
        with contextlib.suppress(FileNotFoundError):
            is_written = os.lstat(f"/proc/{pid}/fd/{number}").st_mode & 0o200
            if (
                is_written
                and os.path.isfile(path)
                and path not in output
                and not path.startswith(("/proc/", "/sys/"))
            ):
                yield path
    for parent, folders, files in os.walk(home):
        for entry in (Path(parent, name) for name in (*folders, *files)):
            if entry.suffix == ".isl":  # InnoDB's own kind of link
                yield os.path.realpath(entry.read_text().strip())
            elif entry.is_symlink() and (entry.is_dir() or (entry.is_file() and not is_compiled(entry))):
                yield os.path.realpath(entry)
