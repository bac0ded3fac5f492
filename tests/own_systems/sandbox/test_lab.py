"""The laboratory: services that know nothing of each other's places, and what can happen to them."""

from __future__ import annotations

import asyncio
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psutil
import pytest
from labs import SERVER, Here, ask, script, service

from polyarch.own_systems.description.model import Volume
from polyarch.own_systems.sandbox.local.client import Lab
from polyarch.own_systems.sandbox.local.processes import ALONE
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.links.rules import Rule

pytestmark = pytest.mark.local


@pytest.fixture(scope="module")
def lab(namespaces, here: Here) -> Iterator[Lab]:
    """Three services; two of them want the same port, and one has two processes."""
    lab = here.open("lab", service("front", 80), service("users", 80, replicas=2), service("stock", 5000))

    async def start() -> None:
        await asyncio.gather(*(lab.start(name) for name in ("front-0", "users-0", "users-1", "stock-0")))

    here.run(start())
    yield lab
    here.run(lab.close())


def test_services_find_each_other_by_name_and_on_localhost(here: Here, lab: Lab) -> None:
    front = here.run(lab.door("front"))
    assert here.run(ask(front, "/")) == "front"
    assert here.run(ask(front, "/ask/users/")) == "users"
    assert here.run(ask(front, "/ask/localhost:5000/")) == "stock"
    assert here.run(ask(front, "/ask/localhost/")) == "front"


def test_a_killed_process_refuses_connections_until_it_is_started_again(here: Here, lab: Lab) -> None:
    front = here.run(lab.door("front"))
    here.run(lab.kill("stock-0"))
    assert "ConnectionRefusedError" in here.run(ask(front, "/ask/stock:5000/"))
    assert here.run(lab.start("stock-0")).ports == (5000,)
    assert here.run(ask(front, "/ask/stock:5000/")) == "stock"


def test_a_service_is_found_while_other_processes_end(lab, monkeypatch):
    first, cmdline, read = lab.first("stock-0"), psutil.Process.cmdline, set()

    def ending(process):
        """The kernel shows no command for a process that is about to end."""
        words = [] if process.pid in read and process != first else cmdline(process)
        read.add(process.pid)
        return words

    monkeypatch.setattr(psutil.Process, "cmdline", ending)
    assert first is not None
    assert [lab.first("stock-0"), lab.first("stock-0")] == [first, first]


def test_the_ledger_has_every_round_trip(here: Here, lab: Lab) -> None:
    front = here.run(lab.door("front"))
    here.run(lab.exchanges())
    here.run(ask(front, "/ask/users/"))
    outer, inner = here.run(lab.exchanges())
    assert (outer.source, outer.target, outer.what, outer.status) == (
        "client",
        "front-0",
        "GET /ask/users/",
        200,
    )
    assert inner.source == "front-0"
    assert inner.target in ("users-0", "users-1")
    assert outer.start < inner.start < inner.end < outer.end


def test_used_knows_processes_as_the_machine_does(here: Here, lab: Lab) -> None:
    used = here.run(lab.used())["front-0"]
    assert used.memory_mb > 1
    assert str(SERVER).encode() in Path(f"/proc/{used.pids[0]}/cmdline").read_bytes()
    os.kill(used.pids[0], 0)


def test_a_door_can_be_a_port_of_the_machine(here: Here, lab: Lab) -> None:
    assert here.run(ask(here.run(lab.door("stock", tcp=0)), "/")) == "stock"


# -- faults ------------------------------------------------------------------------------------------------


async def took(door: str | int, path: str) -> float:
    """Seconds until the answer."""
    begin = time.monotonic()
    assert await ask(door, path)
    return time.monotonic() - begin


@pytest.fixture
def front(here: Here, lab: Lab) -> Iterator[str | int]:
    """The way to the first service; what a test disturbs is healed."""
    yield here.run(lab.door("front"))
    here.run(lab.disturb([]))


def test_a_delay_is_that_of_its_links_only(here: Here, lab: Lab, front: str) -> None:
    here.run(lab.disturb([Rule(sources=("front-0",), targets=("stock-0",), delay=0.1)]))
    assert here.run(took(front, "/ask/stock:5000/")) > 0.2  # the handshake, and the request
    assert here.run(took(front, "/ask/localhost:5000/")) > 0.2
    assert here.run(took(front, "/ask/users/")) < 0.2


def test_bytes_wait_for_a_link_that_is_cut(here: Here, lab: Lab, front: str) -> None:
    async def cut(rule: Rule) -> str:
        await lab.disturb([rule])
        asked = asyncio.create_task(ask(front, "/ask/stock:5000/"))
        done, _ = await asyncio.wait([asked], timeout=0.3)
        assert not done
        await lab.disturb([])
        return await asked

    assert here.run(cut(Rule(sources=("front-0",), targets=("stock-0",), loss=1))) == "stock"
    assert here.run(cut(Rule(sources=("stock-0",), targets=("front-0",), loss=1))) == "stock"


def test_a_new_connection_gets_no_answer_from_a_service_that_is_cut_off(
    here: Here, lab: Lab, front: str
) -> None:
    here.run(lab.disturb([Rule(sources=("front-0",), targets=("stock-0",), loss=1)]))
    for place in ("stock", "localhost"):
        assert here.run(ask(front, f"/connect/{place}:5000")) == "no answer"
    assert here.run(ask(front, "/connect/users:80")) == "connected"
    here.run(lab.disturb([]))
    assert here.run(ask(front, "/connect/stock:5000")) == "connected"


def test_a_connection_that_is_open_waits_too(here: Here, lab: Lab, front: str) -> None:
    async def run() -> tuple[bytes, bytes]:
        reader, writer = await asyncio.open_unix_connection(front)
        request = b"GET / HTTP/1.1\r\n\r\n"
        writer.write(request)
        first = await reader.readuntil(b"front")
        await lab.disturb([Rule(sources=("front-0",), targets=("client",), loss=1)])
        writer.write(request)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(reader.readexactly(1), 0.2)
        await lab.disturb([])
        second = await reader.readuntil(b"front")
        writer.close()
        return first, second

    first, second = here.run(run())
    assert first.startswith(b"HTTP/1.1 200")
    assert second.startswith(b"HTTP/1.1 200")


def test_a_muted_service_does_the_work_and_its_answer_is_lost(here: Here, lab: Lab, front: str) -> None:
    before = int(here.run(ask(front, "/ask/stock:5000/count")))
    here.run(lab.disturb([Rule(sources=("stock-0",), mute=1)]))
    assert (
        "RemoteDisconnected" in (answer := here.run(ask(front, "/ask/stock:5000/count"))) or "Reset" in answer
    )
    here.run(lab.disturb([]))
    assert int(here.run(ask(front, "/ask/stock:5000/count"))) == before + 2


def test_bandwidth_is_shared_by_all_connections(here: Here, lab: Lab, front: str) -> None:
    async def both() -> None:
        await asyncio.gather(*(ask(front, "/big/50000") for _ in range(2)))

    here.run(lab.disturb([Rule(sources=("front-0",), bandwidth=200_000)]))
    for _ in range(20):  # a busy machine can only make it slower
        begin = time.monotonic()
        here.run(both())
        if (took := time.monotonic() - begin) < 0.95:
            break
    assert 0.45 < took < 0.95


@pytest.mark.slow
def test_lost_packets_are_sent_again(here: Here, lab: Lab, front: str) -> None:
    here.run(lab.disturb([Rule(targets=("client",), loss=0.5)]))
    times = [here.run(took(front, "/")) for _ in range(6)]
    assert max(times) > 0.2


def test_a_paused_process_goes_on_where_it_was(here: Here, lab: Lab, front: str) -> None:
    async def pause() -> str:
        await lab.kill("stock-0", signal.SIGSTOP)
        asked = asyncio.create_task(ask(front, "/ask/stock:5000/"))
        done, _ = await asyncio.wait([asked], timeout=0.3)
        assert not done
        await lab.kill("stock-0", signal.SIGCONT)
        return await asked

    assert here.run(pause()) == "stock"


def test_replicas_get_connections_in_turn_and_take_over(here: Here, lab: Lab, front: str) -> None:
    def served() -> set[str]:
        here.run(lab.exchanges())
        for _ in range(4):
            assert here.run(ask(front, "/ask/users/")) == "users"
        return {e.target for e in here.run(lab.exchanges()) if e.source == "front-0"}

    assert served() == {"users-0", "users-1"}
    here.run(lab.kill("users-0"))
    assert served() == {"users-1"}
    here.run(lab.start("users-0"))


# -- services that are not as one would like them ----------------------------------------------------------

DAEMON = """
import os
if os.fork():
    sys.exit(0)
os.setsid()
"""


@pytest.fixture(scope="module")
def odd(namespaces, here: Here) -> Iterator[Lab]:
    """Services of all kinds, which all start together."""
    lab = here.open(
        "odd",
        service("front", 80),
        service("six", 81, host="::1"),
        service("shy", 82, host="127.0.0.1"),
        service("several", 83, 84),
        service("also_80", 80),
        script("slow", "import time; time.sleep(1.5)", 85),
        script("daemon", DAEMON, 86),
        script("stubborn", "import signal; signal.signal(15, signal.SIG_IGN)", 87),
        script("loud", "for i in range(300): print(i, 'x' * 30_000)", 88),
        script("task", "import time; time.sleep(0.5); open('/shared/done', 'w').write('!')",
               completes=True, volumes=(Volume(source="", name="shared", target="/shared"),)),
        script("after", "assert open('/shared/done').read() == '!'", 89, needs={"task": "completed"},
               volumes=(Volume(source="", name="shared", target="/shared"),)),
        script("worker", "import socket, time; s = socket.create_connection(('front', 80)); time.sleep(99)",
               needs={"front": "healthy"}),
    )  # fmt: skip

    async def start() -> None:
        names = [service.name for service in lab.description.services]
        started = await asyncio.gather(*(lab.start(f"{name}-0") for name in names))
        lab.started = {s.process.removesuffix("-0"): s for s in started}  # type: ignore[attr-defined]

    here.run(start())
    yield lab
    here.run(lab.close())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "port"),
    [("six", 81), ("shy", 82), ("several", 83), ("several", 84), ("also_80", 80), ("slow", 85),
     ("daemon", 86), ("stubborn", 87), ("loud", 88), ("after", 89)],
)  # fmt: skip
def test_an_odd_service_is_reached_by_name(here: Here, odd: Lab, name: str, port: int) -> None:
    front = here.run(odd.door("front"))
    assert here.run(ask(front, f"/ask/{name}:{port}/")) == name


def test_a_worker_and_a_task_are_ready_without_a_port(here: Here, odd: Lab) -> None:
    assert odd.started["worker"].ports == odd.started["task"].ports == ()  # type: ignore[attr-defined]


@pytest.mark.usefixtures("namespaces")
def test_closed_connections_do_not_use_up_the_ports_of_a_service(here: Here) -> None:
    limited = "assert int(open('/proc/sys/net/ipv4/tcp_max_tw_buckets').read()) < 10_000"
    lab = here.open("ports", script("web", limited, 80))
    assert here.run(lab.start("web-0")).ports
    here.run(lab.close())


def test_a_loud_service_keeps_a_short_log(here: Here, odd: Lab) -> None:
    log = odd.folder / "loud-0.log"
    until = time.monotonic() + 20
    while (len(text := log.read_text()) >= 5 << 20 or "299 x" not in text) and time.monotonic() < until:
        time.sleep(0.05)
    assert len(text) < 5 << 20
    assert text.startswith("0 x")
    assert "299 x" in text


def test_all_processes_of_a_service_end_with_it(here: Here, odd: Lab) -> None:
    front = here.run(odd.door("front"))
    for name, port in ("daemon", 86), ("stubborn", 87):
        pids = here.run(odd.used())[f"{name}-0"].pids
        here.run(odd.kill(f"{name}-0"))
        assert "ConnectionRefused" in here.run(ask(front, f"/ask/{name}:{port}/"))
        assert not [pid for pid in pids if Path(f"/proc/{pid}").exists()]


@pytest.mark.usefixtures("namespaces")
def test_a_service_that_lacks_a_package_says_where_it_belongs(here: Here) -> None:
    lab = here.open("bare", script("bare", "import not_installed"))
    advice = r"'not_installed'(\. Site initialization .*\?)?; local programs need their packages in"
    with pytest.raises(ComponentError, match=advice):  # under -S, Python 3.15 adds a hint of its own
        here.run(lab.start("bare-0"))


@pytest.mark.usefixtures("namespaces")
def test_a_service_that_ends_says_why(here: Here) -> None:
    lab = here.open(
        "bad",
        script("bad", "raise ValueError('no such table at 10.201.0.2:80')"),
        service("next", needs={"bad": "healthy"}),
    )

    async def start() -> list[Any]:
        return await asyncio.gather(lab.start("bad-0"), lab.start("next-0"), return_exceptions=True)

    failed, after = here.run(start())
    assert isinstance(failed, ComponentError)
    assert str(failed).startswith(
        "bad ended with status 1 (ValueError: no such table at next:80): see bad-0.log"
    )
    assert str(after) == str(failed)
    assert [(e.process, e.status) for e in here.run(lab.ended())] == [("bad-0", 1)]
    here.run(lab.close())


# -- what is left ------------------------------------------------------------------------------------------


def test_what_a_service_writes_reaches_no_file_of_the_machine(here: Here, lab: Lab, front: str) -> None:
    file = SERVER.parent / "written"
    for path in (file, Path("/etc/written"), Path("/tmp/written")):
        here.run(ask(front, f"/write{path}"))
        assert here.run(ask(front, f"/file{path}")) == "front"
        assert not path.exists()
    assert "No such file" in here.run(ask(front, f"/ask/stock:5000/file{file}"))


@pytest.mark.usefixtures("namespaces")
def test_programs_of_a_procfile_share_files_and_reach_only_the_outside_that_was_named(here: Here) -> None:
    async def answer(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\noutside")
        await writer.drain()
        writer.close()

    async def serve() -> int:
        server = await asyncio.start_server(answer, "127.0.0.1", 0)
        return int(server.sockets[0].getsockname()[1])

    port, name = here.run(serve()), socket.gethostname()
    services = service("one", 80), service("two", 81)
    lab = here.open("procfile", *services, file="Procfile", outside=(f"{name}:{port}",), resend=True)
    here.run(lab.start("one-0"))
    here.run(lab.start("two-0"))
    one, two = here.run(lab.door("one")), here.run(lab.door("two"))
    here.run(ask(one, "/write/tmp/shared"))
    assert here.run(ask(two, "/file/tmp/shared")) == "one"
    assert "unreachable" in here.run(ask(one, "/ask/192.0.2.1:80/"))
    if socket.gethostbyname(name).startswith("127."):
        assert here.run(ask(one, f"/ask/{name}:{port}/")) == "outside"
        assert name in {exchange.target for exchange in here.run(lab.exchanges())}
    here.run(lab.close())


@pytest.mark.slow
@pytest.mark.parametrize("signum", [signal.SIGKILL, signal.SIGINT, None])
def test_nothing_is_left_when_the_program_ends(signum: int | None) -> None:
    command = [sys.executable, str(SERVER.with_name("alone.py")), "0" if signum is None else "60"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as program:
        assert program.stdout is not None
        folder, door, _, *pids = program.stdout.readline().split()
        assert pids
        if signum is not None:
            assert Path(door).is_socket()
            program.send_signal(signum)
    deadline = time.monotonic() + 10
    left = [Path(folder), *(Path(f"/proc/{pid}") for pid in pids)]
    while any(path.exists() for path in left) and time.monotonic() < deadline:
        time.sleep(0.02)
    assert not [path for path in left if path.exists()]
    assert folder not in Path("/proc/self/mountinfo").read_text()


@pytest.mark.slow
def test_a_worker_that_finds_work_when_it_starts_again_is_ready(here: Here) -> None:
    work = """
import os, socket, time
line = socket.create_connection(("queue", 80))
while os.path.exists("/tmp/again"): pass
open("/tmp/again", "w").close()
time.sleep(60)
"""
    # The start is given up before the time after which any process counts as a worker.
    lab = here.open("busy", service("queue", 80), script("worker", work, start_seconds=ALONE))
    here.run(lab.start("queue-0"))
    assert here.run(lab.start("worker-0")).ports == ()
    here.run(lab.kill("worker-0"))
    assert here.run(lab.start("worker-0")).ports == ()
    here.run(lab.close())


ECHO = """
import socket
server = socket.create_server(("0.0.0.0", 80))
while True:
    line = server.accept()[0]
    while data := line.recv(999):
        line.sendall(data)
"""


@pytest.mark.usefixtures("namespaces")
def test_a_connection_stays_what_it_began_as(here: Here) -> None:
    lab = here.open("shared", script("echo", ECHO))
    here.run(lab.start("echo-0"))

    async def use() -> list[str]:
        reader, writer = await asyncio.open_unix_connection(str(await lab.door("echo")))
        for sent in (b"\x16\x03\x01", b"a request"):
            writer.write(sent)
            await reader.read(999)
        writer.close()
        return [exchange.protocol for exchange in await lab.exchanges()]

    assert here.run(use()) == ["TLS", "TLS"]
    here.run(lab.close())


AS_NOBODY = """
import os, sys
from polyarch.runtimes.supervise import enter, kernel
ready, go = os.pipe(), os.pipe()
child = os.fork()
if child:
    os.read(ready[0], 1)
    kernel.map_users(child)
    os.write(go[1], b"x")
    sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
kernel.unshare(kernel.NEW_USERS)
os.write(ready[1], b"x")
os.read(go[0], 1)
with open("/proc/sys/user/max_user_namespaces", "w") as most:
    most.write("0")
enter.become(1000, [sys.argv[1]])
print(os.getuid(), flush=True)
"""


@pytest.mark.slow
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can become another user")
def test_where_there_are_no_user_namespaces_root_becomes_nobody(tmp_path: Path) -> None:
    (tmp_path / "data").touch()
    done = subprocess.run([sys.executable, "-c", AS_NOBODY, tmp_path], capture_output=True, text=True)
    assert done.stdout == "65534\n", done.stderr
    assert (tmp_path / "data").stat().st_uid == 65534
