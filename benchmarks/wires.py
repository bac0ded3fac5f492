"""What a wire between two services costs, and HAProxy in TCP mode where it is installed.

A client in a process of its own asks a backend over one connection, request by request: directly, and through
each forwarder.  The difference is what the forwarder adds to a round trip.  Then 64 connections ask as fast
as answers come; requests for each second of a core that the forwarder used are what one core can carry.  In
every run all are measured one after the other, so that what slows the machine slows all.

Targets: a wire adds at most 50 µs to a round trip, and carries at least 10,000 requests a second on one core.

    python benchmarks/wires.py [--json FILE|-] [--runs N] [--quick]
"""

from __future__ import annotations

import asyncio
import multiprocessing
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import uvloop

from common import arguments, emit, environment, shown, spread
from polyarch.runtimes.component import accepts_connections, free_port
from polyarch.runtimes.links.sides import Wire
from polyarch.runtimes.links.wires import Wires
from switches import REQUEST, asked, cpu
from switches_system import installed, serve

ADDED_US, PER_CORE = 50.0, 10_000.0


def ask(port: int, requests: int) -> float:
    """Ask on one connection; the median time of a round trip in µs."""
    sock = socket.create_connection(("127.0.0.1", port))
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    times = []
    for _ in range(requests):
        begin = time.perf_counter_ns()
        sock.sendall(REQUEST)
        sock.recv(65536)
        times.append(time.perf_counter_ns() - begin)
    return statistics.median(times[requests // 10 :]) / 1e3


def run_wire(port: int, backend: int) -> None:
    """A wire from one port of the loopback address to another."""

    def connect(_: str) -> tuple[str, socket.socket, Any]:
        sock = socket.socket()
        sock.setblocking(False)
        return "backend", sock, ("127.0.0.1", backend)

    async def run() -> None:
        wires = Wires()
        listener = socket.create_server(("127.0.0.1", port), backlog=1024)
        wires.listen(listener, Wire(backend, connect), lambda _: "client")
        await asyncio.Event().wait()

    uvloop.run(run())


HAPROXY = """
global
    nbthread 1
defaults
    mode tcp
    timeout connect 5s
    timeout client 1m
    timeout server 1m
listen all
    bind 127.0.0.1:{port}
    server backend 127.0.0.1:{backend}
"""


def start(*arguments: Any) -> subprocess.Popen[bytes]:
    """This program or, if its first word is one's name, another."""
    return subprocess.Popen([str(a) for a in arguments])


def measured(port: int, requests: int) -> float:
    """``ask`` in a process of its own."""
    with multiprocessing.get_context("fork").Pool(1) as process:
        return process.apply(ask, (port, requests))


def main() -> None:
    parser = arguments(__doc__.split("\n\n")[0], runs=7)
    options = parser.parse_args()
    runs, requests, seconds = (1, 500, 0.5) if options.quick else (options.runs, 3000, 1.5)
    ports = {name: free_port() for name in ("direct", "wire", "haproxy")}
    processes = {
        "direct": start(sys.executable, __file__, "--backend", ports["direct"]),
        "wire": start(sys.executable, __file__, "--wire", ports["wire"], ports["direct"]),
    }
    trips: dict[str, list[float]] = {}
    costs: dict[str, list[float]] = {}
    with tempfile.TemporaryDirectory() as folder:
        if installed("haproxy_tcp"):
            file = Path(folder) / "haproxy.cfg"
            file.write_text(HAPROXY.format(port=ports["haproxy"], backend=ports["direct"]))
            processes["haproxy"] = start("haproxy", "-db", "-f", file)
        try:
            for name in processes:
                while not asyncio.run(accepts_connections(ports[name])):
                    time.sleep(0.05)
            for _ in range(runs):
                for name, process in processes.items():
                    trips.setdefault(name, []).append(measured(ports[name], requests))
                    before = cpu([process.pid])
                    rate = asked(ports[name], 64, seconds)
                    costs.setdefault(name, []).append(1e6 * (cpu([process.pid]) - before) / (rate * seconds))
        finally:
            for process in processes.values():
                process.kill()
                process.wait()
    record: dict[str, Any] = {"benchmark": "wires", "environment": environment("uvloop"), "figures": {}}
    rows = []
    for name in processes:
        trip = spread(trips[name])
        figures = record["figures"][name] = {"round_trip_us": trip.to_dict()}
        row = [name, shown(trip), "", "", ""]
        if name != "direct":
            added = spread([a - b for a, b in zip(trips[name], trips["direct"])])
            per_core = spread([1e6 / c for c in costs[name]])
            figures |= {"added_us": added.to_dict(), "requests_per_core_s": per_core.to_dict()}
            row[2:4] = shown(added), shown(per_core, 0)
        if name == "wire":
            met = added.median <= ADDED_US and per_core.median >= PER_CORE
            record["targets"] = {"added_us": ADDED_US, "requests_per_core_s": PER_CORE, "met": met}
            row[4] = f"{ADDED_US:g} us and {PER_CORE:,.0f} wanted: {'met' if met else 'MISSED'}"
        rows.append(row)
    columns = ("way", "round trip, us", "added, us", "requests per s of a core", "target")
    emit(options, record, f"small HTTP requests, {runs} runs", columns, rows)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--wire"]:
        run_wire(int(sys.argv[2]), int(sys.argv[3]))
    elif sys.argv[1:2] == ["--backend"]:
        serve(int(sys.argv[2]))
    else:
        main()
