"""Clients of other makers in our swarm: in a simulation, and libtorrent."""

from __future__ import annotations

import subprocess
import sys
import time
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.catalogue.architectures.hybrid.swarm import Swarm, Tracker
from polyarch.catalogue.architectures.hybrid.swarm.torrents import (
    BITFIELD,
    HANDSHAKE,
    PIECE,
    REQUEST,
    Message,
    WireFormat,
    bencode,
    from_bits,
    to_bits,
)
from polyarch.catalogue.components.libtorrent import LibtorrentClient, python_with_libtorrent
from polyarch.core import Bulk, Http, Request, Response
from polyarch.core.control import Experimenter
from polyarch.runtimes.sim.session import SimSession

SHAPE = {"nodes": 4, "size": 4, "pieces": 16}
live = [
    pytest.mark.local,
    pytest.mark.skipif(not python_with_libtorrent(), reason="libtorrent is not installed"),
]


def test_values_are_written_as_in_the_specification() -> None:
    assert bencode({"spam": ["a", 3], "cow": b"moo"}) == b"d3:cow3:moo4:spaml1:ai3eee"


@pytest.mark.parametrize(
    "message",
    [
        Message(HANDSHAKE, data=b"h" * 20 + b"n" * 20),
        Message(REQUEST, (3, 16384, 100)),
        Message(BITFIELD, data=b"\xa0"),
        Message(PIECE, (3, 0), block=Bulk(4, b"", b"data")),
    ],
)
def test_messages_are_read_as_they_are_written(message: Message) -> None:
    data = bytearray(WireFormat().encode(message))
    assert WireFormat().decode(data) == (message, message.wire_size())
    assert WireFormat().decode(data[:-1]) is None
    assert WireFormat().decode(data + data) == (message, message.wire_size())


def test_another_protocol_is_no_message() -> None:
    for junk in (b"GET / HTTP/1.1\r\n", b"\x13BitTorrent protocoL" + bytes(48), b"\0\0\0\2\6\0"):
        with pytest.raises(ValueError):
            WireFormat().decode(bytearray(junk))


def test_the_first_piece_is_the_highest_bit() -> None:
    assert to_bits(0b101, 9) == b"\xa0\0"
    assert from_bits(b"\xa0\0", 9) == 0b101


def test_peers_that_speak_only_bittorrent_get_the_file_with_the_others_and_give_as_much() -> None:
    run = pa.run("swarm", "files", with_="libtorrent=4", nodes=4, size=8, pieces=32)
    assert run.exit_code == 0
    assert run.metrics["clients_without_file"] == 0
    assert run.metrics["last_client_s"] < 1.6 * 8 * 8 / (10 + 8)
    given = run.metrics["uploaded_mb"]
    ours, theirs = (sum(v for k, v in given.items() if k.startswith(r)) for r in ("peer", "libtorrent"))
    assert theirs > ours / 3


def test_the_tracker_tells_any_client_who_takes_part() -> None:
    def asked(event: str, port: int) -> Request:
        query = f"info_hash={'%AB' * 20}&port={port}&left=9&event={event}&compact=1"
        return Request("GET", f"/announce?{query}", client="127.0.3.4")

    async def experiment(x: Experimenter) -> list[Response]:
        tracker = x.at("tracker-0", Http)
        unknown = await tracker.http(asked("started", 1))
        await x.at("tracker-0", Tracker).describe(7, b"")
        hashes = await x.at("tracker-0", Tracker).announce(7, "peer-0", False, 0)
        known = "".join(f"%{byte:02X}" for byte in hashes.hash)
        answers = []
        for event, port in (("started", 1), ("started", 258), ("stopped", 1), ("", 259)):
            request = asked(event, port)
            target = request.target.replace("%AB" * 20, known)
            answers.append(await tracker.http(Request("GET", target, client="127.0.3.4")))
        return [unknown, *answers]

    with SimSession(Swarm(nodes=1), seed=1) as session:
        unknown, *answers = session.perform(experiment)
    assert b"failure reason" in unknown.body
    peers = [answer.body.partition(b"5:peers")[2][:-1] for answer in answers]
    assert peers == [b"0:", b"6:\x7f\0\3\4\0\1", b"0:", b"6:\x7f\0\3\4\1\2"]


@pytest.mark.parametrize("given", ["libtorrent", "libtorrent=0", "aria2=1"])
def test_other_clients_are_refused_in_one_line(given: str) -> None:
    with pytest.raises(ValueError, match="libtorrent=3"):
        pa.run("swarm", "files", with_=given)


class TestLibtorrent:
    pytestmark = live

    def test_it_gets_the_file_from_our_peers_and_gives_to_them(self) -> None:
        run = pa.run("swarm", "files", on="local", with_="libtorrent=2", **SHAPE)
        assert run.exit_code == 0
        assert all(verdict.holds for verdict in run.verdicts)  # of the digests too
        given = run.metrics["uploaded_mb"]
        assert given["libtorrent-0"] + given["libtorrent-1"] > 0

    def test_any_client_can_open_the_torrent_of_a_swarm_that_is_served(self, tmp_path: Path) -> None:
        command = ["run", "swarm", "files", "--serve", "--nodes=1", "--size=1", "--pieces=4"]
        with subprocess.Popen(
            [sys.executable, "-m", "polyarch", *command], cwd=tmp_path, stdout=subprocess.PIPE, text=True
        ) as served:
            assert served.stdout is not None
            try:
                assert any("was written" in line for line in served.stdout)
                (torrent,) = tmp_path.glob("*.torrent")
                client = LibtorrentClient("127.0.0.1", tmp_path, None)
                with client.process:
                    client.open(torrent.read_bytes())
                    end = time.monotonic() + 60
                    while not client.complete and time.monotonic() < end:
                        time.sleep(0.05)
                    assert client.complete
            finally:
                served.terminate()
