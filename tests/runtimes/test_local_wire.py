"""Whatever comes through a live node's socket costs its own connection, and nothing else."""

from __future__ import annotations

import asyncio
import contextlib
import hmac
import resource
import select
import socket
import sys
import time
import tracemalloc
import urllib.error
import urllib.request
from base64 import b64encode
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

sys.path.insert(0, str(Path(__file__).parent.parent / "conformance"))

from polyarch.core import Broken, Task, Unreachable, settle
from polyarch.core.control import Experimenter
from polyarch.core.wire import ANSWER, FAILURE, MAX_FRAME, ONEWAY, REQUEST, encode
from polyarch.runtimes.local import transport
from polyarch.runtimes.local.disk import LocalDisk
from polyarch.runtimes.local.session import LocalSession
from systems import Client, Lab, Patient, Server

pytestmark = pytest.mark.local


@pytest.fixture(scope="module")
def session() -> Iterator[LocalSession]:
    with LocalSession(Lab()) as session:
        yield session


def framed(data: bytes) -> bytes:
    return len(data).to_bytes(4, "big") + data


def proof(token: bytes, direction: bytes, when: bytes, server: str) -> bytes:
    return hmac.digest(token, direction + when + server.encode(), "sha256")


def stranger(session: LocalSession) -> socket.socket:
    """What any program on this machine can open."""
    return socket.create_connection(("127.0.0.1", session.process.ports["server-0"]), timeout=10)


def connect(session: LocalSession) -> socket.socket:
    """A connection that has authenticated."""
    stream, token = stranger(session), session.process.token
    when = time.monotonic_ns().to_bytes(8, "big")
    stream.sendall(framed(when + proof(token, b"to", when, "server-0")))
    assert stream.recv(36, socket.MSG_WAITALL) == framed(proof(token, b"from", when, "server-0"))
    return stream


def read_frame(stream: socket.socket) -> list[object]:
    with stream.makefile("rb") as file:
        return list(msgspec.msgpack.decode(file.read(int.from_bytes(file.read(4), "big"))))


JUNK = {
    "HTTP": b"GET / HTTP/1.1\r\nHost: here\r\n\r\n",
    "a length beyond the largest frame": (MAX_FRAME + 1).to_bytes(4, "big"),
    "no MessagePack": framed(b"\xc1\xc1\xc1"),
    "nothing": framed(b""),
    "MessagePack that is no array": framed(encode({"a": 1})),
    "an empty array": framed(encode([])),
    "an unknown kind": framed(encode([99, 1, 2])),
    "a request that is too short": framed(encode([REQUEST, 1, "server-0"])),
    "a request whose name is no text": framed(encode([REQUEST, 1, "server-0", "", ["add"], [1], 0, 0])),
    "a request whose arguments are no array": framed(encode([REQUEST, 1, "server-0", "", "add", 5, 0, 0])),
    "a request whose depth is no number": framed(encode([REQUEST, 1, "server-0", "", "add", [1], 0, "0"])),
    "a one-way whose arguments are a text": framed(encode([ONEWAY, "server-0", "", "note", "x", 0, 0])),
    "a deep array": framed(b"\x91" * 100_000 + b"\xc0"),
}


@pytest.mark.parametrize("kind", JUNK)
def test_junk_ends_its_connection_and_is_complained_about(session: LocalSession, kind: str) -> None:
    async def complaints(x: Experimenter) -> int:
        assert await x.client.add(1) == 2, "everybody else is served"
        return len((await x.control.traffic()).complaints)

    before = session.perform(complaints)
    with connect(session) as stream:
        stream.sendall(JUNK[kind])
        assert ended(stream)
    assert session.perform(complaints) == before + 1


def ended(stream: socket.socket) -> bool:
    """Whether the other side closes the connection, without a word."""
    try:
        return stream.recv(100) == b""
    except ConnectionResetError:
        return True


ADD = framed(encode([REQUEST, 70_000, "server-0", "", "add", [1, 2], 0]))


@pytest.mark.parametrize(
    ("token", "server", "old"),
    [(b"guessed", "server-0", False), (None, "server-1", False), (None, "server-0", True)],
)
def test_a_proof_of_another_run_another_process_or_an_earlier_time_is_refused(
    session: LocalSession, token: bytes | None, server: str, old: bool
) -> None:
    when = (0 if old else time.monotonic_ns() - session.process.epoch).to_bytes(8, "big")
    with stranger(session) as stream:
        stream.sendall(framed(when + proof(token or session.process.token, b"to", when, server)) + ADD)
        assert ended(stream)


@pytest.mark.parametrize("data", [ADD, MAX_FRAME.to_bytes(4, "big"), b"GET / HTTP/1.1\r\n\r\n"])
def test_whatever_does_not_authenticate_is_cut_at_its_first_bytes(session: LocalSession, data: bytes) -> None:
    with stranger(session) as stream:
        stream.sendall(data)
        assert ended(stream)


def test_silent_connections_make_room_for_others(session: LocalSession) -> None:
    hub = session.process  # in this process, so that its limit can be reached
    port = hub.ports[hub.name]

    async def experiment(x: Experimenter) -> None:
        silent = [socket.create_connection(("127.0.0.1", port), 10) for _ in range(5)]
        while len(hub.handshakes) < 3:
            await x.sleep(0.001)
        assert await x.client.add(1) == 2
        until = x.now + 10  # ``ended`` would block the loop that has to accept the last ones
        while len(select.select(silent[:2], [], [], 0)[0]) < 2 and x.now < until:
            await x.sleep(0.001)
        assert all(ended(stream) for stream in silent[:2]), "the oldest ones were cut"
        for stream in silent:
            stream.close()

    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(transport, "MOST_HANDSHAKES", 3)
        session.perform(experiment)


def test_a_silent_connection_is_cut_after_a_while(session: LocalSession) -> None:
    port = session.process.ports[session.process.name]

    async def experiment(x: Experimenter) -> None:
        with socket.create_connection(("127.0.0.1", port)) as silent:
            silent.setblocking(False)
            while True:
                await x.sleep(0.005)
                with contextlib.suppress(BlockingIOError):
                    assert ended(silent)
                    return

    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(transport, "HANDSHAKE_SECONDS", 0.02)
        session.perform(experiment)


def test_who_listens_at_a_crashed_nodes_port_learns_nothing(session: LocalSession) -> None:
    async def experiment(x: Experimenter) -> bytes:
        await x.control.crash("patient-0")
        with socket.create_server(("127.0.0.1", session.process.ports["patient-0"])) as listener:
            listener.settimeout(10)
            call: Task = x.spawn(x.at("patient-0", Patient, timeout=30.0).wait(0.0))
            await x.sleep(0.02)
            impostor, _ = listener.accept()
            with impostor:
                heard = impostor.recv(1000)
                impostor.sendall(framed(bytes(32)) + framed(encode([ANSWER, 65537, 666, 0])))
                (outcome,) = await settle(call)
        assert type(outcome) is Unreachable
        await x.control.restart("patient-0")
        assert await x.at("patient-0", Patient).wait(0.0) == "done"
        return heard

    heard = session.perform(experiment)
    assert session.process.token not in heard
    assert b"wait" not in heard, "the request waits for a proof"


def test_the_token_is_in_no_command_line_and_no_environment(session: LocalSession) -> None:
    token = session.process.token
    forms = (token, token.hex().encode(), b64encode(token))
    for child in session.home.processes.values():
        seen = (
            Path(f"/proc/{child.pid}/cmdline").read_bytes() + Path(f"/proc/{child.pid}/environ").read_bytes()
        )
        assert not any(form in seen for form in forms)


def test_other_users_can_read_no_file_of_a_run(session: LocalSession) -> None:
    async def experiment(x: Experimenter) -> None:
        await x.at("server-0", Server).store((1,))

    session.perform(experiment)
    files = list(session.process.folder.rglob("*"))
    assert any(path.suffix == ".journal" for path in files)
    assert any(path.suffix == ".log" for path in files)
    assert {path.name for path in files if path.stat().st_mode & 0o077} == set()


def test_a_frame_that_is_still_coming_is_not_copied_for_each_byte_of_it() -> None:
    connection = transport.Connection(None)  # type: ignore[arg-type]
    connection._rest, connection._wanted = b"x" * 5_000_000, MAX_FRAME
    connection.data_received(b"x")
    tracemalloc.start()
    try:
        for _ in range(1000):
            connection.data_received(b"x")
        assert tracemalloc.get_traced_memory()[1] < 1_000_000
    finally:
        tracemalloc.stop()


def test_frames_after_junk_are_not_handled(session: LocalSession) -> None:
    with connect(session) as stream:
        note = framed(encode([ONEWAY, "server-0", "", "note", ["after the junk"], 0, 0]))
        stream.sendall(JUNK["an unknown kind"] + note)
        assert ended(stream)

    async def notes(x: Experimenter) -> list[str]:
        return await x.at("server-0", Server).notes()

    assert "after the junk" not in session.perform(notes)


def test_answers_that_nobody_waits_for_and_half_frames_disturb_nothing(session: LocalSession) -> None:
    with connect(session) as stream:
        stream.sendall(framed(encode([ANSWER, 77, "?", 0])))
        stream.sendall(framed(encode([FAILURE, 78, "x", "y", True, 0])))
        stream.sendall(framed(encode([REQUEST, 70_000, "server-0", "", "add", [1, 2], 0, 0])))
        assert read_frame(stream) == [ANSWER, 70_000, 3, 0]
        stream.sendall(framed(b"x" * 1000)[:500])

    async def works(x: Experimenter) -> int:
        return await x.client.add(1)

    assert session.perform(works) == 2


def test_a_frame_that_comes_byte_by_byte_is_handled(session: LocalSession) -> None:
    with connect(session) as stream:
        for byte in framed(encode([REQUEST, 70_000, "server-0", "", "add", [1, 2], 0, 0])):
            stream.sendall(bytes([byte]))
        assert read_frame(stream) == [ANSWER, 70_000, 3, 0]


def test_a_request_for_a_node_that_is_elsewhere_is_refused(session: LocalSession) -> None:
    with connect(session) as stream:
        stream.sendall(framed(encode([REQUEST, 70_000, "front-0", "", "add", [1], 0, 0])))
        kind, number, code, *_ = read_frame(stream)
        assert (kind, number, code) == (FAILURE, 70_000, Unreachable.code)


def test_a_peer_that_dies_in_the_middle_of_its_reply_breaks_the_call(session: LocalSession) -> None:
    reply = framed(encode([ANSWER, 1, "x" * 100_000, 0]))

    async def experiment(x: Experimenter) -> None:
        process = session.process
        process.places["impostor"] = "impostor"
        process.ports["impostor"] = listener.getsockname()[1]
        call: Task = x.spawn(x.at("impostor", Server, timeout=30.0).add(1))
        await x.sleep(0.05)
        peer, _ = listener.accept()
        when = peer.recv(44, socket.MSG_WAITALL)[4:12]
        peer.sendall(framed(proof(process.token, b"from", when, "impostor")))
        await x.sleep(0.05)
        peer.recv(1000)
        peer.sendall(reply[:50_000])
        peer.close()
        (outcome,) = await settle(call)
        assert type(outcome) is Broken
        assert "died or closed the connection" in outcome.detail

    with socket.create_server(("127.0.0.1", 0)) as listener:
        session.perform(experiment)


def test_a_web_node_answers_whatever_speaks_http(session: LocalSession) -> None:
    address = session.http_address("front-0")
    with urllib.request.urlopen(f"{address}/sums/40?b=2", timeout=10) as response:
        assert (response.status, response.read()) == (200, b"42")
        assert response.headers["content-type"] == "application/json"
    with urllib.request.urlopen(address, timeout=10) as response:
        assert b"/sums/{a}" in response.read(), "a page that lists what can be asked"
    with pytest.raises(urllib.error.HTTPError) as refused:
        urllib.request.urlopen(f"{address}/refusals/sold-out", data=b"", timeout=10)
    assert refused.value.code == 409
    assert refused.value.read() == b'{"error":"sold-out","detail":"product 17: 0 left"}'


def test_http_that_comes_while_a_node_boots_waits_for_it(session: LocalSession) -> None:
    async def experiment(x: Experimenter) -> None:
        for _ in range(3):
            await x.control.crash("front-0")
            restart = x.spawn(x.control.restart("front-0"))
            client = x.at("client-0", Client)
            while True:
                (outcome,) = await settle(client.over_http(41, 10.0))
                if outcome == b"42":
                    break
                assert isinstance(outcome, (Unreachable, Broken)), outcome
                await x.sleep(0.002)
            await restart
        assert not [bug for bug in (await x.control.traffic()).bugs if "front-0" in bug]

    session.perform(experiment)


# -- the disk's file ------------------------------------------------------------------------------------


@pytest.mark.parametrize("torn", [1, 5, 9, 20])
def test_a_torn_last_record_is_dropped_and_what_was_synced_is_kept(tmp_path: Path, torn: int) -> None:
    file = tmp_path / "disk.journal"
    disk = LocalDisk(None, file)
    disk.append("log", 1, 2)
    disk._append_to_file(disk._journal)
    whole = file.read_bytes()
    disk._journal.clear()
    disk.append("log", "a third entry, which a crash tears")
    disk._append_to_file(disk._journal)
    disk.close()
    file.write_bytes(file.read_bytes()[: len(whole) + torn])
    again = LocalDisk(None, file)
    assert again.entries("log", int) == [1, 2]
    again.append("log", 3)
    again._append_to_file(again._journal)
    again.close()
    assert LocalDisk(None, file).entries("log", int) == [1, 2, 3]


def test_a_record_whose_bytes_have_changed_is_not_believed(tmp_path: Path) -> None:
    file = tmp_path / "disk.journal"
    disk = LocalDisk(None, file)
    disk.append("log", 1)
    disk.append("log", 2)
    disk._append_to_file(disk._journal)
    disk.close()
    data = bytearray(file.read_bytes())
    data[-1] ^= 1
    file.write_bytes(data)
    assert LocalDisk(None, file).entries("log", int) == [1]


def test_zeros_at_the_end_are_no_record(tmp_path: Path) -> None:
    file = tmp_path / "disk.journal"
    disk = LocalDisk(None, file)
    disk.append("log", 1)
    disk._append_to_file(disk._journal)
    disk.close()
    file.write_bytes(file.read_bytes() + bytes(100))
    assert LocalDisk(None, file).entries("log", int) == [1]


@pytest.mark.slow
def test_what_is_synced_after_a_full_disk_is_there_after_a_restart(tmp_path: Path) -> None:
    """The limit of a file's size stands for the end of the disk."""
    file = tmp_path / "disk.journal"
    _, most = resource.getrlimit(resource.RLIMIT_FSIZE)

    async def sync(disk: LocalDisk) -> None:
        over = asyncio.get_running_loop().create_future()
        task = SimpleNamespace(resume=lambda: over.set_result(None), throw=over.set_exception)
        disk.sync().suspend(task)
        await over

    async def test() -> None:
        now = SimpleNamespace(event=lambda call, *arguments: call(*arguments), observer=None)
        disk = LocalDisk(now, file)
        disk.append("log", "before")
        await sync(disk)
        for _ in range(2):
            resource.setrlimit(resource.RLIMIT_FSIZE, (file.stat().st_size + 50, most))
            disk.append("log", "x" * 100)
            for _ in range(2):
                with pytest.raises(Broken, match="File too large"):
                    await sync(disk)
            resource.setrlimit(resource.RLIMIT_FSIZE, (most, most))
            disk.append("log", "after")
            await sync(disk)
        disk.close()

    try:
        asyncio.run(test())
        resource.setrlimit(resource.RLIMIT_FSIZE, (0, most))  # a node starts all the same
        restarted = LocalDisk(None, file)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (most, most))
    assert restarted.entries("log", str) == ["before", "x" * 100, "after", "x" * 100, "after"]
    assert [path.name for path in tmp_path.iterdir()] == [file.name]
