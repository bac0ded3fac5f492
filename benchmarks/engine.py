"""What Polyarch adds to a system on a container engine: to its start, to a round trip, and for a diagnosis.

It needs an engine with the images of ``tests/engine/images.py``, or with the public ones of those names:
``make docker-bench`` starts a private one.  Polyarch and plain Compose take turns in every run.

    python benchmarks/engine.py [--json FILE|-] [--runs N] [--quick]

These are medians of three runs with cached images and Docker 20.10, on two quiet virtual cores.
The round trip varies most, because it waits for idle cores to wake up.

    what                                                                             Compose  Polyarch
    start of the shop, seven services (up --wait; Polyarch: until the first answer)  4.6 s    6.7 s
    start of four small services                                                     1.9 s    2.9 s
    a round trip to Redis                                                            37 µs    110 µs
    --quick for those four services                                                           32 s
    removing the shop after SIGTERM                                                           0.9 s
"""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path
from typing import Any

from common import arguments, emit, environment, paired_ratio, shown, spread
from polyarch.own_systems.readers.engine import compose_program

SHOP = Path(__file__).parents[1] / "examples/shop/compose.yaml"
START_RATIO, ADDED_US, QUICK_S, END_S = 1.5, 100.0, 45.0, 5.0

TIMER = """
import http.server, socket, statistics, time

class Timer(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        times = []
        with socket.create_connection(("redis", 6379)) as redis:
            for _ in range(3000 if self.path == "/time" else 1):
                begin = time.perf_counter_ns()
                redis.sendall(b"PING\\r\\n")
                redis.recv(99)
                times.append(time.perf_counter_ns() - begin)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(str(statistics.median(times) / 1e3).encode())

http.server.ThreadingHTTPServer(("", 8000), Timer).serve_forever()
"""
FOUR = {
    "nginx": {
        "image": "nginx:alpine", "ports": ["127.0.0.1::80"], "depends_on": ["web1", "web2"],
        "volumes": [f"{SHOP.with_name('nginx.conf')}:/etc/nginx/conf.d/default.conf:ro"],
    },
    **{
        name: {"image": "python:3-slim", "command": ["python", "-c", TIMER], "expose": ["8000"]}
        for name in ("web1", "web2")
    },
    "redis": {"image": "redis:7"},
}  # fmt: skip
"""nginx, two web servers that time round trips to Redis, and Redis."""
POLYARCH = (sys.executable, "-m", "polyarch", "run")
FETCH = "import urllib.request as r; print(r.urlopen('http://nginx/time').read().decode())"


def compose(file: Path, *words: str) -> str:
    """Run plain Compose under a name of its own."""
    command = [*compose_program(), "--project-name", "polyarch-benchmark", "--file", str(file), *words]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def with_compose(file: Path, timed: bool) -> tuple[float, float]:
    """Seconds of ``up --wait``, and microseconds of a round trip if ``timed``."""
    try:
        # Compose takes the end of a one-off task for a failure unless it is told which services to wait for.
        services = [name for name in compose(file, "config", "--services").split() if name != "migrate"]
        began = time.monotonic()
        compose(file, "up", "--wait", *services)
        seconds = time.monotonic() - began
        time.sleep(2 * timed)  # --wait does not wait until the servers listen
        return seconds, float(compose(file, "exec", "web1", "python", "-c", FETCH)) if timed else 0.0
    finally:
        compose(file, "down", "--volumes", "--timeout", "0")


def with_polyarch(file: Path, timed: bool) -> tuple[float, float]:
    """Seconds from the command to the first answer, and microseconds of a round trip if ``timed``."""
    began = time.monotonic()
    command = [*POLYARCH, str(file), "--on", "docker", "--serve"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            address = process.stdout.readline().split()[-1]
            urllib.request.urlopen(address).read()
            seconds = time.monotonic() - began
            return seconds, float(urllib.request.urlopen(f"{address}time").read()) if timed else 0.0
        finally:
            process.terminate()


def end_after_sigterm(file: Path) -> float:
    """Seconds from SIGTERM until Polyarch has removed everything and ended."""
    command = [*POLYARCH, str(file), "--on", "docker", "--serve"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        process.stdout.readline()
        began = time.monotonic()
        process.terminate()
    return time.monotonic() - began


def diagnosis(file: Path) -> float:
    """Seconds of ``--quick``."""
    began = time.monotonic()
    subprocess.run(
        [*POLYARCH, str(file), "--on", "docker", "--quick", "--ask", "GET /"], capture_output=True, check=True
    )
    return time.monotonic() - began


def main() -> None:
    options = arguments(__doc__.split("\n\n")[0], runs=3).parse_args()
    runs, taken = 1 if options.quick else options.runs, dict[str, list[float]]()
    with tempfile.TemporaryDirectory() as folder:
        four = Path(folder, "compose.yaml")
        four.write_text(json.dumps({"services": FOUR}))
        with_compose(SHOP, False), with_polyarch(SHOP, False)  # builds the images
        for _ in range(runs):
            for system, file in ("shop", SHOP), ("four", four):
                for name, measure in ("compose", with_compose), ("polyarch", with_polyarch):
                    seconds, trip = measure(file, file is four)
                    taken.setdefault(f"{system} {name} start_s", []).append(seconds)
                    taken.setdefault(f"{system} {name} trip_us", []).append(trip)
            taken.setdefault("quick_s", []).append(diagnosis(four))
            taken.setdefault("end_s", []).append(end_after_sigterm(SHOP))
    rows, met = [], {}

    def row(what: str, theirs: str, ours: str, figure: Any, target: float) -> None:
        met[what] = figure.median <= target
        both = [shown(spread(taken[name])) if name else "" for name in (theirs, ours)]
        rows.append([what, *both, shown(figure, 2), f"{target:g}: {'met' if met[what] else 'MISSED'}"])

    for system in ("shop", "four"):
        theirs, ours = f"{system} compose start_s", f"{system} polyarch start_s"
        row(
            f"start of {system}, s and ratio",
            theirs,
            ours,
            paired_ratio(taken[ours], taken[theirs]),
            START_RATIO,
        )
    theirs, ours = "four compose trip_us", "four polyarch trip_us"
    row(
        "round trip, us and added",
        theirs,
        ours,
        spread([a - b for a, b in zip(taken[ours], taken[theirs])]),
        ADDED_US,
    )
    row("--quick of four services, s", "", "quick_s", spread(taken["quick_s"]), QUICK_S)
    row("end of the shop after SIGTERM, s", "", "end_s", spread(taken["end_s"]), END_S)
    figures = {name: spread(values).to_dict() for name, values in taken.items() if any(values)}
    record = {"benchmark": "engine", "environment": environment("docker"), "figures": figures, "met": met}
    emit(options, record, f"{runs} runs", ("what", "Compose", "Polyarch", "figure", "target"), rows)


if __name__ == "__main__":
    main()
