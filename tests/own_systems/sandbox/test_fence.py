"""Without namespaces, a fence keeps services from real files and servers, and names what it denies."""

import ctypes
import errno
import json
import os
import socket
import struct
import subprocess
import tempfile
from pathlib import Path
from unittest.mock import Mock

import pytest
from labs import Here, ask, script, service

from polyarch.own_systems.sandbox.fenced import support
from polyarch.own_systems.sandbox.fenced.guard import KINDS, Fence
from polyarch.own_systems.sandbox.fenced.network import Address
from polyarch.runtimes.component import ComponentError

pytestmark = pytest.mark.local

ATTEMPTS = """
import ctypes, json, os, socket, sqlite3, subprocess, tempfile
def by_descriptor(pid, number):  # not every build of Python has pidfd_send_signal
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.syscall(424, libc.syscall(434, pid, 0), number, None, 0):
        raise OSError(ctypes.get_errno(), "")
errors = []
for line in {lines!r}:
    try:
        exec(line)
        errors.append(0)
    except Exception as error:
        errors.append(getattr(error, "errno", None) or repr(error))
print(json.dumps(errors))
"""


def attempt(here, name, lines, **description):
    """The errno of each line of Python, and the places that the fence has named."""
    task = script("task", ATTEMPTS.format(lines=lines), completes=True)
    lab = here.open(name, task, mode=("ports",), **description)
    here.run(lab.start("task-0"))
    places = {(place.name, place.consent) for place in here.run(lab.outside_hosts())}
    here.run(lab.close())
    return json.loads((lab.folder / "task-0.log").read_text().splitlines()[-1]), places


def test_no_real_file_is_changed(here, tmp_path):
    (file := tmp_path / "real").write_text("real")
    (folder := tmp_path / "folder").mkdir()
    before = file.stat().st_ctime_ns
    named = [
        f"open('{file}', 'a')",
        f"os.truncate('{file}', 0)",
        f"os.remove('{file}')",
        f"os.chmod('{file}', 0o777)",
        f"os.fchmod(os.open('{file}', os.O_RDONLY), 0o777)",
        f"os.chdir('{tmp_path}'); open('real', 'w')",
        f"os.rename('{file}', tempfile.mktemp())",
        f"os.replace(tempfile.mkstemp()[1], '{file}')",
        f"os.symlink('{file}', link := tempfile.mktemp()); open(link, 'w')",
        f"os.utime('{file}', (0, 0))",
        f"os.utime(os.open('{file}', os.O_RDONLY), (0, 0))",
        f"os.setxattr('{file}', 'user.note', b'changed')",
        f"os.removexattr(os.open('{file}', os.O_RDONLY), 'user.note')",
        f"os.rmdir('{folder}')",
        f"os.mkdir('{folder}/new')",
    ]
    only_landlock = [
        f"os.chdir('{folder}'); socket.socket(socket.AF_UNIX).bind('socket')",
        f"os.link('{file}', tempfile.mktemp())",
    ]
    errors, places = attempt(here, "files", named + only_landlock)
    assert errors == [errno.EACCES] * (len(named) + 1) + [errno.EXDEV]
    assert places == {(str(path), "--allow files") for path in (file, folder, folder / "new")}
    assert (file.read_text(), file.stat().st_ctime_ns, [*folder.iterdir()]) == ("real", before, [])


def test_ordinary_work_is_neither_denied_nor_named(request, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "kept").touch()
    request.addfinalizer((here := Here()).close)  # its janitor has that home
    lines = [
        f"os.makedirs('{tmp_path}', exist_ok=True)",
        "open('/dev/null', 'w'); open('/dev/stdout', 'a'); open('/proc/self/comm', 'w')",
        "os.chmod(tempfile.mkstemp()[1], 0o644); tempfile.TemporaryFile()",
        "sqlite3.connect(tempfile.mktemp()).execute('CREATE TABLE notes (text)')",
        "os.mkdir(os.path.expanduser('~/.new-program'))",
        f"assert os.path.samefile(os.path.expanduser('~/kept'), '{tmp_path}/kept')",
        "os.symlink('/usr', link := tempfile.mktemp()); os.utime(link, follow_symlinks=False)",
        "unnamed = tempfile.TemporaryFile(dir='/dev/shm'); os.utime(unnamed.fileno())",
        "child = subprocess.Popen(['sleep', '60']); os.kill(child.pid, 9)",
        "child = subprocess.Popen(['sleep', '60'], process_group=0); os.killpg(child.pid, 9)",
        "by_descriptor(os.getpid(), 0); os.kill(0, 0)",
        "import multiprocessing; multiprocessing.Lock()",
        "ends = socket.socketpair(); ends[0].sendmsg([b'x']); ends[0].send(b'x')",
        "server = socket.create_server(('127.0.0.1', 0)); socket.create_connection(server.getsockname())",
        "server = socket.socket(socket.AF_UNIX); server.bind(''); server.listen()",
        "socket.socket(socket.AF_UNIX).connect(server.getsockname())",
        "server = socket.socket(type=socket.SOCK_DGRAM); server.bind(('127.0.0.1', 0))",
        "socket.socket(type=socket.SOCK_DGRAM).sendto(b'x', server.getsockname())",
        "socket.getaddrinfo('localhost', 80); subprocess.run(['sh', '-c', 'id >/dev/null'], check=True)",
    ]
    assert attempt(here, "ordinary", lines) == ([0] * len(lines), set())


def test_no_real_process_gets_a_signal(here):
    with subprocess.Popen(["sleep", "60"], process_group=0) as server:
        lines = [
            f"os.kill({server.pid}, 15)",
            f"os.killpg({server.pid}, 15)",
            f"by_descriptor({server.pid}, 15)",
            "os.kill(-1, 0)",
        ]
        assert attempt(here, "signals", lines) == ([errno.ESRCH] * len(lines), set())
        assert attempt(here, "only-files", lines[:1], allow=("files",))[0] == [errno.ESRCH]
        assert server.poll() is None
        assert attempt(here, "processes", lines[:1], allow=("processes",))[0] == [0]


def test_real_shared_memory_is_kept_and_the_runs_own_is_removed(here):
    libc = ctypes.CDLL(None)
    with tempfile.NamedTemporaryFile("w+", dir="/dev/shm") as real:
        print("real", file=real, flush=True)
        own, key = f"{real.name}-own", os.getpid() << 1
        segment = libc.shmget(key, 64, 0o3600)
        lines = [
            f"open('{real.name}', 'w')",
            f"os.remove('{real.name}')",
            f"assert ctypes.CDLL(None).shmget({key}, 0, 0) == -1",
            f"assert ctypes.CDLL(None).shmget({key + 1}, 64, 0o1600) >= 0",
            f"os.mkdir('{own}'); open('{own}/file', 'w'); open('{own}/file', 'a')",
        ]
        errors, places = attempt(here, "memory", lines)
        assert libc.shmctl(segment, 0, 0) == 0
        assert errors == [errno.EACCES, errno.EACCES, 0, 0, 0]
        assert {place for place, _ in places} == {real.name, f"the System V key {key}"}
        assert Path(real.name).read_text() == "real\n"
    assert not os.path.exists(own)
    assert libc.shmget(key + 1, 0, 0) == -1


def test_no_real_server_is_reached(here, tmp_path):
    with (
        socket.create_server(("127.0.0.1", 0)) as tcp,
        socket.socket(type=socket.SOCK_DGRAM) as udp,
        socket.socket(socket.AF_UNIX) as unix,
        socket.socket(socket.AF_UNIX) as abstract,
    ):
        udp.bind(("127.0.0.1", 0))
        unix.bind(str(tmp_path / "s"))
        abstract.bind(f"\0{tmp_path.name}-{tcp.getsockname()[1]}")
        for server in unix, abstract:
            server.listen()
        lines = [
            f"socket.create_connection({tcp.getsockname()})",
            f"socket.socket(socket.AF_INET6).connect(('::ffff:127.0.0.1', {tcp.getsockname()[1]}))",
            f"socket.socket(type=socket.SOCK_DGRAM).sendto(b'x', {udp.getsockname()})",
            f"socket.socket(type=socket.SOCK_DGRAM).sendmsg([b'x'], [], 0, {udp.getsockname()})",
            f"socket.socket(type=socket.SOCK_DGRAM).connect({udp.getsockname()})",
            f"socket.socket(socket.AF_UNIX).connect({unix.getsockname()!r})",
            f"socket.socket(socket.AF_UNIX).connect({abstract.getsockname()!r})",
        ]
        errors, places = attempt(here, "servers", lines)
        assert errors == [errno.EACCES] * len(lines)
        names = [str(Address(*server.getsockname())) for server in (tcp, udp)]
        names += [unix.getsockname(), "@" + abstract.getsockname()[1:].decode()]
        assert places == {(name, "--allow network") for name in names}

        assert attempt(here, "allowed", lines[:1], allow=("network",)) == ([0], set())


def test_a_server_on_all_addresses_hears_only_this_machine(here):
    lines = [
        "server = socket.create_server(('', 0))",
        "assert server.getsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, 16) == b'lo' + bytes(1)",
        "socket.create_connection(('127.0.1.1', server.getsockname()[1]))",
    ]
    assert attempt(here, "loopback", lines) == ([0, 0, 0], set())


def test_consent_to_the_network_is_none_to_the_files(here, tmp_path):
    lines = [f"open('{tmp_path}/new', 'w')"]
    assert attempt(here, "network", lines, allow=("network",))[0] == [errno.EACCES]
    assert attempt(here, "both", lines, allow=("files",)) == ([0], set())


def test_another_machine_is_denied_even_at_a_port_of_the_run(monkeypatch):
    """The call is made up, so nothing is sent."""
    monkeypatch.setattr("polyarch.own_systems.sandbox.fenced.network.is_tcp", lambda _: True)
    monkeypatch.setattr("polyarch.own_systems.sandbox.fenced.network.Servers.error_at", lambda *_, tcp: 0)
    fence, errors = Fence(["network"], ["."], set), []
    for host in "127.0.0.1", "192.0.2.1":
        call = Mock(arguments=(3, 1, 16))
        call.name = "connect"
        call.read.return_value = (
            struct.pack("=H", socket.AF_INET) + (5432).to_bytes(2) + socket.inet_aton(host)
        )
        fence.judge("web-0", call)
        errors.append(call.error)
    assert errors == [0, errno.EACCES]
    assert [place.name for place in fence.denied()] == ["192.0.2.1:5432"]


def test_a_call_whose_address_cannot_be_read_is_denied():
    call = Mock(arguments=(3, 1, 16), read=Mock(side_effect=PermissionError))
    call.name = "connect"
    with pytest.raises(PermissionError):
        Fence(["network"], ["."], set).judge("web-0", call)
    assert call.error == errno.EACCES


def test_a_failed_start_names_what_was_denied(here, tmp_path):
    web = script("web", f"open('{tmp_path}/data', 'w')", 80)
    lab = here.open("failed", web, mode=("ports",))
    with pytest.raises(ComponentError, match=f"{tmp_path}/data \\(for web\\) were stopped .* --allow files"):
        here.run(lab.start("web-0"))
    here.run(lab.close())


def test_a_listed_host_is_behind_a_wire_and_its_seal(here):
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.setblocking(False)
        address = f"localhost:{server.getsockname()[1]}"
        lab = here.open("listed", service("web", 80, ports=(80,)), mode=("ports",), outside=(address,))
        here.run(lab.start("web-0"))
        door = here.run(lab.door("web"))
        here.run(ask(door, f"/ask/{address}/"))
        with pytest.raises(BlockingIOError):
            server.accept()
        assert [(host.name, host.consent) for host in here.run(lab.outside_hosts())] == [
            ("localhost", "--resend")
        ]
        here.run(lab.unseal(["web-0"]))
        with pytest.raises(TimeoutError):
            here.run(ask(door, f"/ask/{address}/", 1))
        server.settimeout(10)
        with server.accept()[0] as connection:
            connection.settimeout(10)
            assert connection.recv(4) == b"GET "
        here.run(lab.close())


@pytest.mark.parametrize(
    ("function", "lacking"), [("confine_writes", ["files"]), ("intercept", ["network", "files", "processes"])]
)
def test_a_machine_without_a_fence_needs_consent(monkeypatch, function, lacking):
    support.require_support(KINDS)
    monkeypatch.setattr(support, function, Mock(side_effect=OSError))
    with pytest.raises(ComponentError, match=f"--on docker, .* --allow {','.join(lacking)}$"):
        support.require_support(KINDS)
    support.require_support({*KINDS} - {*lacking})
