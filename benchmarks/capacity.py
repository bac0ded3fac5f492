"""``polyarch scale`` beside wrk, on three applications of ``make real``.  It needs an idle machine.

For wrk, the application and PostgreSQL are plain processes on loopback, with nothing of Polyarch running.
Both tools use the same request, number of connections and duration.  ``scale`` is interrupted as soon as it
has given its first figure.  Everything runs in a network namespace without a route out."""

import argparse
import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

import yaml

from common import arguments, emit, environment
from polyarch.own_systems.readers.compose import read_compose

ROOT = Path(__file__).resolve().parents[1]
PROGRAMS = ROOT / ".venv-real"
PAGES = {"kinto": "/v1/__heartbeat__", "wagtail": "/", "gitea": "/explore/repos"}
"""Each uses the database, and needs no login."""
NOT_ROOT = ("unshare", "--map-user=1000", "--map-group=1000")
STARTING, WARMING = 60, 5
"""Seconds."""


def by_scale(folder: Path, page: str, seconds: int) -> tuple[float, int]:
    """Requests per second, and clients."""
    words = [sys.executable, "-m", "polyarch", "scale", "compose.yaml", "--on", "local"]
    words += ["--ask", f"GET {page}", "--duration", str(seconds), "--json", "scale.json"]
    said = ""
    with subprocess.Popen(
        words, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as scale:
        for line in scale.stdout:
            said += line
            if "in the first round" in line:
                scale.send_signal(signal.SIGINT)
    if not (folder / "scale.json").exists() or "trying again" in said:
        sys.exit(said)
    point = json.loads((folder / "scale.json").read_text())["points"][0]
    return point["throughput_per_s"]["median"], point["clients"]


@contextlib.contextmanager
def running(words: list, **how):
    with subprocess.Popen(words, start_new_session=True, **how) as process:
        try:
            yield
        finally:
            os.killpg(process.pid, signal.SIGINT)


def wait_for(attempt) -> None:
    until = time.monotonic() + STARTING
    while True:
        try:
            attempt()
            return
        except OSError, subprocess.CalledProcessError:
            if time.monotonic() > until:
                raise
            time.sleep(0.5)


def by_wrk(folder: Path, page: str, seconds: int, clients: int) -> float:
    """Requests per second."""
    services = {one.name: one for one in read_compose(folder / "compose.yaml", os.environ).services}
    web, database, settings = services["web"], services["db"].environment, folder / "polyarch.yaml"
    programs, user = Path(services["db"].command[0]).parent, database["POSTGRES_USER"]
    setup = yaml.safe_load(settings.read_text()).get("setup", ()) if settings.exists() else ()
    url = f"http://localhost:{web.published[0]}{page}"

    def placed(text: str) -> str:
        return re.sub(r"^(/srv/app|/data)", str(folder), text)

    with contextlib.ExitStack() as stack:
        log = stack.enter_context((folder / "log").open("w"))
        variables = {name: placed(value) for name, value in web.environment.items()}
        how = {"cwd": folder, "stdout": log, "stderr": log, "env": variables}
        (folder / "password").write_text(database["POSTGRES_PASSWORD"])
        logins = ["-U", user, "--pwfile=password", "--auth-local=trust", "--auth-host=scram-sha-256"]
        subprocess.check_call([*NOT_ROOT, programs / "initdb", "-N", "-E", "UTF8", *logins, "pg"], **how)
        stack.enter_context(running([*NOT_ROOT, programs / "postgres", "-D", "pg", "-k", folder], **how))
        wait_for(
            lambda: subprocess.check_call([programs / "createdb", "-h", folder, "-U", user, user], **how)
        )
        stack.enter_context(running([*map(placed, web.command)], **how))
        for step in setup:
            wait_for(lambda step=step: subprocess.check_call(step["command"], shell=True, **how))
        wait_for(lambda: urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url).close())
        for duration in WARMING, seconds:
            words = ["wrk", "-t1", f"-c{clients}", f"-d{duration}", "--timeout", "30", url]
            said = subprocess.check_output(words, text=True)
    errors = sum(map(int, re.findall(r"Non-2xx or 3xx responses: (\d+)", said)))  # scale leaves them out too
    return (1 - errors / int(re.search(r"(\d+) requests in", said)[1])) * float(
        re.search(r"Requests/sec:\s*(\S+)", said)[1]
    )


def compare(name: str, seconds: int) -> tuple[float, float]:
    """Requests per second by ``scale`` and by wrk, on a fresh copy."""
    with tempfile.TemporaryDirectory() as scratch:
        folder = shutil.copytree(ROOT / "tests/real/projects" / name, Path(scratch, name))
        if name == "gitea":  # skip its installer
            with (folder / "app.ini").open("a") as settings:
                settings.write("\n[security]\nINSTALL_LOCK = true\n")
        ours, clients = by_scale(folder, PAGES[name], seconds)
        (hosts := Path(scratch, "hosts")).write_text("127.0.0.1 localhost db\n")
        subprocess.check_call(["mount", "--bind", hosts, "/etc/hosts"])  # in this namespace only
        try:
            theirs = by_wrk(folder, PAGES[name], seconds, clients)
        except (OSError, subprocess.CalledProcessError) as error:
            sys.exit(f"{(folder / 'log').read_text()[-2000:]}\n{name}: {error}")
        subprocess.check_call(["umount", "/etc/hosts"])
    return ours, theirs


def row(name: str, seconds: int, runs: int) -> dict[str, str]:
    """Each run is shown, because the speed of a virtual core varies from minute to minute."""
    pairs = [compare(name, seconds) for _ in range(runs)]
    return {
        "application": name.title(),
        "`scale`, requests/s": "; ".join(f"{ours:.0f}" for ours, _ in pairs),
        "wrk, requests/s": "; ".join(f"{theirs:.0f}" for _, theirs in pairs),
        "difference": "; ".join(f"{100 * (ours / theirs - 1):+.0f} %" for ours, theirs in pairs),
    }


def main() -> None:
    parser = arguments(__doc__, runs=3)
    parser.add_argument("--only", action="append", choices=PAGES)
    parser.add_argument("--seconds", type=int, default=10, help="of each measurement")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    given = parser.parse_args()
    if not shutil.which("wrk") or not PROGRAMS.is_dir():
        parser.error("install wrk, and run make real first")
    if not given.inside:
        os.environ["PATH"] = f"{PROGRAMS}/bin:{os.environ['PATH']}:/usr/sbin:{PROGRAMS}/conda/bin"
        private = ["unshare", "--net", "--mount", *(["--map-root-user"] if os.geteuid() else [])]
        os.execvp("unshare", [*private, sys.executable, *sys.argv, "--inside"])
    # A job in the background ignores SIGINT, and the programs that it starts would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    subprocess.check_call(["ip", "link", "set", "lo", "up"])
    rows = [row(name, given.seconds, given.runs) for name in given.only or PAGES]
    record = {"environment": environment(), "note": f"Each run takes {given.seconds} s.", "rows": rows}
    emit(given, record, "Measured capacity", [*rows[0]], [[*one.values()] for one in rows])


if __name__ == "__main__":
    main()
