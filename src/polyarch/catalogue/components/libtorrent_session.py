"""A session of libtorrent with one torrent at a time, as a program for any Python that has this library.

Its arguments are an address, a folder and an upload limit.  Each line of its input is a torrent in
hexadecimal, or empty.  It answers each with its status in JSON, and ends with its input."""

from __future__ import annotations

import json
import shutil
import sys
from importlib import import_module
from pathlib import Path
from typing import Any

_QUIET = dict.fromkeys(
    (
        "enable_dht",
        "enable_lsd",
        "enable_upnp",
        "enable_natpmp",
        "enable_incoming_utp",
        "enable_outgoing_utp",
    ),
    False,
)
"""A session finds peers only through the tracker, and uses TCP."""
_PLAIN = 2


class Session:
    """A session, whose threads end with the process."""

    def __init__(self, host: str, folder: Path, rate: int) -> None:
        libtorrent: Any = import_module("libtorrent")
        self.library, self.folder = libtorrent, folder
        self.torrent: Any = None
        self.session = libtorrent.session(
            {
                **_QUIET,
                "listen_interfaces": f"{host}:0",
                "outgoing_interfaces": host,
                "out_enc_policy": _PLAIN,
                "in_enc_policy": _PLAIN,
                "upload_rate_limit": rate,
            }
        )
        # Otherwise limits do not apply to loopback.
        loopback = libtorrent.ip_filter()
        loopback.add_rule("127.0.0.0", "127.255.255.255", 1 << libtorrent.session.global_peer_class_id)
        self.session.set_peer_class_filter(loopback)

    def open(self, torrent: bytes) -> None:
        """Download a torrent, in place of the last one."""
        if self.torrent is not None:
            self.session.remove_torrent(self.torrent)
        shutil.rmtree(self.folder, ignore_errors=True)
        self.folder.mkdir()
        what = self.library.load_torrent_buffer(torrent)
        what.save_path = str(self.folder)
        # Start immediately instead of queueing it.
        what.flags &= ~(self.library.torrent_flags.auto_managed | self.library.torrent_flags.paused)
        self.torrent = self.session.add_torrent(what)

    def status(self) -> dict[str, int]:
        """Whether it has the whole file, and the bytes that it has received and uploaded."""
        if self.torrent is None:
            return {"complete": False, "received": 0, "uploaded": 0}
        now = self.torrent.status()
        return {"complete": now.is_seeding, "received": now.total_done, "uploaded": now.total_payload_upload}


def main() -> None:
    """Serve the standard input."""
    host, folder, rate = sys.argv[1:]
    session = Session(host, Path(folder), int(rate))
    for line in sys.stdin:
        if torrent := bytes.fromhex(line):
            session.open(torrent)
        print(json.dumps(session.status()), flush=True)


if __name__ == "__main__":
    main()
