"""The time and the memory that ``break`` takes for the example checkout, and for 20 and 100 kinds of write.

    python benchmarks/small_journeys.py [--runs N] [--json FILE|-]

The time is that of the whole command.  The memory is the peak PSS of Polyarch's own processes.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import shutil
import string
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import psutil

from common import arguments, emit, environment, shown, spread

CHECKOUT = Path(__file__).resolve().parents[1] / "examples/checkout"
SERVER = """
import http.server
from database import transaction

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        table = self.path[1:]
        with transaction() as sql:
            if left := sql("SELECT n FROM stock WHERE name = $1 AND n > 0 FOR UPDATE", table):
                sql(f"INSERT INTO {table} DEFAULT VALUES")
                sql("UPDATE stock SET n = n - 1 WHERE name = $1", table)
        self.send_response(204 if left else 409)
        self.end_headers()

http.server.ThreadingHTTPServer(("", 8000), Handler).serve_forever()
"""


def write_kinds(folder: Path, count: int) -> None:
    """Each write reads a row and writes two, in one transaction."""
    tables = [f"orders_{a}{b}" for a, b in itertools.product(string.ascii_lowercase, repeat=2)][:count]
    statements = ["CREATE TABLE stock (name text PRIMARY KEY, n int)"]
    for table in tables:
        statements += (
            f"CREATE TABLE {table} (id serial PRIMARY KEY)",
            f"INSERT INTO stock VALUES ('{table}', 3)",
        )
    (folder / "tables.sql").write_text(";\n".join(statements))
    (folder / "web.py").write_text(SERVER)
    (folder / "polyarch.yaml").write_text(json.dumps({"journey": [f"POST /{table}" for table in tables]}))


def own_megabytes(root: psutil.Process) -> float:
    """Without the application and its database."""
    total = 0
    for process in root, *root.children(recursive=True):
        with contextlib.suppress(psutil.Error):
            words = process.cmdline()
            if words and "python" in Path(words[0]).name and "web.py" not in words:
                total += process.memory_full_info().pss
    return total / 1e6


def measure(folder: Path) -> tuple[float, float]:
    """Seconds and megabytes."""
    command = [sys.executable, "-m", "polyarch", "break", "compose.yaml", "--on", "local"]
    began, peak = time.monotonic(), 0.0
    process = psutil.Popen(command, cwd=folder, stdout=subprocess.DEVNULL)
    while process.poll() is None:
        peak = max(peak, own_megabytes(process))
        time.sleep(0.5)
    if process.returncode not in (0, 1):
        sys.exit(f"break ended with {process.returncode}")
    return time.monotonic() - began, peak


def main() -> None:
    options, found = arguments("The time and the memory of break.", runs=3).parse_args(), {}
    with tempfile.TemporaryDirectory() as scratch:
        folder = shutil.copytree(CHECKOUT, Path(scratch, "project"))
        found["checkout"] = [measure(folder) for _ in range(options.runs)]
        for count in 20, 100:
            write_kinds(folder, count)
            found[f"{count} writes"] = [measure(folder) for _ in range(options.runs)]
    rows = [[name, *(shown(spread(values), 0) for values in zip(*runs))] for name, runs in found.items()]
    record = {"environment": environment("polyarch"), "runs": found}
    emit(options, record, "Small journeys", ["", "seconds", "MB"], rows)


if __name__ == "__main__":
    main()
