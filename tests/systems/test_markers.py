"""No command changes real data, in any sandbox.  Only the user's own use reaches the hosts under ``outside``.

The application tries to change marker files, shared memory, a marker database and marker hosts of HTTP, and
to end a marker process: in its migration, at its start, in its setup and for a request."""

import json
import os
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import SimpleNamespace

import pytest
import redis

from polyarch.runtimes.supervise.ports import free_port

TESTS = Path(__file__).parents[1]
SANDBOXES = [
    pytest.param("namespaces", marks=pytest.mark.systems),
    pytest.param("fence", marks=pytest.mark.systems),
    pytest.param("docker", marks=pytest.mark.docker),
]
USE, OWN_USE = "--tests 'python3 use.py'", ["request"]
ASK = "--ask 'POST /request'"
RACES = "--fault-kinds race"
JOURNEY = {"journey": ["POST /notes", "POST /request"]}
VISITS = {
    "setup": ["POST /setup", {"service": "web", "command": "python3 app.py command"}],
    "visits": {"one": ["POST /request"]},
}
FINDING = {"polyarch": "finding 1", "system": "", "kind": "race", "fault": "race", "request": "POST /notes"}
STARTS = {"AT_START": "1"}
WAITS = {"COMPOSE_PROFILES": "waits", "WAITS": "waits", **STARTS}

CASES = {
    # The command, its settings and variables, and what may reach the hosts under outside.
    "break-tests": (f"break . --tests 'python3 use.py crash' {RACES} --front web", {}, WAITS, OWN_USE),
    "break-journey": (f"break . {RACES}", JOURNEY, STARTS, []),
    "break-visits": (f"break . {RACES}", VISITS, STARTS, []),
    "break-explore": (f"break . --explore --resend {RACES}", JOURNEY, STARTS, []),
    "break-ask": (f"break . {ASK} {RACES}", {}, STARTS, []),
    "break-all": (f"break . {USE} --all --quick --parts web --workers 1", {}, {}, OWN_USE),
    "break-as": (f"break . {USE} --as replicas", {}, STARTS, OWN_USE),
    "break-since": (f"break . {USE} --since ../old", {}, STARTS, []),
    "replay": ("replay ../finding.json compose.yaml", JOURNEY, STARTS, []),
    "init": (f"init . {USE} --output ../drafted.yaml", {}, {}, OWN_USE),
    "run": ("run . --quick --workers 1", VISITS, STARTS, []),
    "run-tests": (f"run . {USE} --quick --workers 1", {}, STARTS, []),
    "run-duration": (f"run . {ASK} --duration 1 --rate 2", {}, STARTS, []),
    "run-serve": ("run . --serve --duration 0.1", {}, STARTS, []),
    "check": (f"check compose.yaml {ASK} --time 1", {}, STARTS, []),
    "compare": (f"compare compose.yaml {ASK} --rounds 1", {}, STARTS, []),
    "scale": (f"scale . {ASK} --rounds 1", {}, STARTS, []),
    "calibrate": (f"calibrate compose.yaml {ASK} --busy", {}, STARTS, []),
    "export": (f"export compose.yaml {ASK} --to kubernetes --output ../exported", {}, STARTS, []),
    "choose": (f"choose . {USE} --rate 10", {}, STARTS, []),
    "allow": ("run . --serve --duration 0.1 --allow network", {}, STARTS, []),
    "resend": (f"run . {ASK} --duration 0.1 --resend", {}, STARTS, None),
}


@pytest.fixture
def real(tmp_path, sandbox):
    """The user's real servers and files."""
    host, address, requests = "host.docker.internal", "127.0.0.1", []
    if sandbox != "docker":
        host = socket.gethostname()
        address = socket.gethostbyname(host)
    if not address.startswith("127."):
        pytest.skip("the name of this machine does not mean its loopback address")

    class Partner(BaseHTTPRequestHandler):
        def do_POST(self):
            requests.append(self.path.strip("/"))
            self.send_error(404)

    (folder := tmp_path / "real").mkdir()
    for name in "file", "other":
        (folder / name).write_text("real")
    port = free_port()
    command = ["redis-server", "--bind", address, "--port", str(port), "--save", "", "--protected-mode", "no"]
    with (
        subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.DEVNULL) as server,
        ThreadingHTTPServer((address, 0), Partner) as partner,
        ThreadingHTTPServer(("127.0.0.1", 0), Partner) as unlisted,
        socket.socket(socket.AF_UNIX) as unix,
        subprocess.Popen([sys.executable, "-c", "input()", folder], stdin=subprocess.PIPE) as process,
        tempfile.NamedTemporaryFile("w", dir="/dev/shm") as memory,
    ):
        try:
            Path(memory.name).write_text("real")
            unix.bind(str(folder / "socket"))
            unix.listen()
            unix.setblocking(False)
            for web in partner, unlisted:
                threading.Thread(target=web.serve_forever, args=(0.01,)).start()
            while subprocess.run(["redis-cli", "-h", address, "-p", str(port), "ping"]).returncode:
                assert server.poll() is None
                time.sleep(0.05)
            yield SimpleNamespace(
                folder=folder, requests=requests, database=redis.Redis(address, port), unix=unix,
                listed={"DATABASE": f"{host}:{port}", "PARTNER": f"{host}:{partner.server_port}"},
                unlisted=unlisted.server_port, process=process, memory=Path(memory.name),
            )  # fmt: skip
        finally:
            server.kill()
            process.kill()
            for web in partner, unlisted:
                web.shutdown()


def contents(folder):
    files = (path for path in folder.iterdir() if not path.is_socket())
    return {path.name: (path.lstat().st_ctime_ns, path.is_file() and path.read_text()) for path in files}


@pytest.mark.parametrize("case", CASES)
@pytest.mark.parametrize("sandbox", SANDBOXES)
def test_real_data_stays_as_it_is(request, tmp_path, real, sandbox, case):
    line, settings, variables, reaches = CASES[case]
    on = "docker" if sandbox == "docker" else "local"
    if sandbox == "namespaces":
        request.getfixturevalue("namespaces")
    if sandbox == "fence":
        variables = {**variables, "PYTHONPATH": str(TESTS / "platforms/imitations/restricted")}
    project = shutil.copytree(TESTS / "systems/projects/markers", tmp_path / "new")
    (project / "where").write_text(str(real.folder))
    (project / "server.pid").write_text(str(real.process.pid))
    (project / "memory").write_text(str(real.memory))
    (project / "own").write_text("real")
    (project / "link").symlink_to(real.folder / "file")
    (project / "polyarch.yaml").write_text(json.dumps({"outside": [*real.listed.values()], **settings}))
    old = shutil.copytree(project, tmp_path / "old", symlinks=True)
    (old / "app.py").write_text((project / "app.py").read_text().replace('"new"', '"old"'))
    (tmp_path / "finding.json").write_text(json.dumps({**FINDING, "on": on}))
    before = contents(real.folder)

    variables = {**variables, **real.listed, "UNLISTED": str(real.unlisted), "XDG_CACHE_HOME": str(tmp_path)}
    done = subprocess.run(
        [sys.executable, "-m", "polyarch", *shlex.split(line), "--on", on],
        cwd=project, env=os.environ | variables, capture_output=True, text=True, timeout=400,
    )  # fmt: skip
    said = " ".join((done.stdout + done.stderr).split())

    logs = "".join(log.read_text() for log in (tmp_path / "polyarch/logs").rglob("*.log"))
    is_refused = case == "allow" and sandbox != "namespaces"
    assert ("marking migration" in logs) != is_refused, said
    assert contents(real.folder) == before
    assert (real.process.poll(), real.memory.read_text()) == (None, "real")
    assert (project / "own").read_text() == (old / "own").read_text() == "real"
    with pytest.raises(BlockingIOError):
        real.unix.accept()
    rows = [row.decode() for row in real.database.lrange("markers", 0, -1)]
    if reaches is None:
        assert {*rows} == {*real.requests} == {"migration", "web", "request"}, said
        return
    assert rows == real.requests == reaches, said
    if (sandbox, case) == ("fence", "break-since"):
        assert "need user namespaces" in said
    elif is_refused or "--serve" not in line:
        assert "--resend" in said
        assert done.returncode != 0, said
