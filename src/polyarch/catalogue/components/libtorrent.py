"""libtorrent: a popular BitTorrent client.

It runs in a process of its own, because its builds lag behind Python's releases.  So the system's package can
serve, whatever version of Python it was made for."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from pathlib import Path

from polyarch.catalogue.components import libtorrent_session
from polyarch.core.errors import Refused


class NotInstalled(Refused, code="not-installed"):
    """The library is missing."""


def python_with_libtorrent() -> str | None:
    """Polyarch's Python or the system's, if either has the library."""
    for python in filter(shutil.which, (sys.executable, "/usr/bin/python3")):
        if subprocess.run([python, "-I", "-c", "import libtorrent"], capture_output=True).returncode == 0:
            return python
    return None


class LibtorrentClient:
    """A session with one torrent at a time.  It ends with this process."""

    def __init__(self, host: str, folder: Path, rate: float | None) -> None:
        """``host``: the address for its connections; ``rate``: upload limit in bytes per second.
        ``NotInstalled`` if the library is missing."""
        if not (python := python_with_libtorrent()):
            raise NotInstalled("libtorrent is not installed: apt-get install python3-libtorrent")
        self.folder = folder / "torrents"
        self.opened = b""
        command = [python, "-I", libtorrent_session.__file__, host, str(self.folder), str(round(rate or 0))]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self._status()  # it has started

    def _status(self, new_torrent: bytes = b"") -> dict[str, int]:
        assert self.process.stdout is not None
        print(new_torrent.hex(), file=self.process.stdin, flush=True)
        status: dict[str, int] = json.loads(self.process.stdout.readline())
        return status

    def open(self, torrent: bytes) -> None:
        """Download a torrent, in place of the last one; or continue if it is the same."""
        if torrent != self.opened:
            self.opened = torrent
            self._status(torrent)

    @property
    def complete(self) -> bool:
        """Whether it has the whole file."""
        return bool(self._status()["complete"])

    @property
    def received(self) -> int:
        """Bytes of the file that it has."""
        return self._status()["received"]

    def read(self, start: int, size: int) -> bytes:
        """Read a part of the file."""
        with next(self.folder.iterdir()).open("rb") as file:
            file.seek(start)
            return file.read(size)

    @property
    def uploaded(self) -> int:
        """Bytes of the file that it has uploaded."""
        return self._status()["uploaded"]
