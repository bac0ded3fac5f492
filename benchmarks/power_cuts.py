"""Whether a power cut tells the safe settings of real stores from the unsafe ones.

    python benchmarks/power_cuts.py [--runs N] [--state FILE] [--only WORDS] [--on docker] [--json FILE]

A run is ``polyarch check --random power --seeds 1`` on a new server.  Each unsafe setting gets ``--runs``
runs, and each safe one three times as many.  Every result is appended to ``--state``, and a later call
continues from there.  The exit code is 1 unless nine in ten unsafe runs lose writes, and all safe ones pass.

These results are from Redis 7.0, PostgreSQL 15 and NATS 2.15 on ``local``, on two busy cores:

    setting                      runs  lost writes  passed  median bytes dropped per cut
    Redis, appendfsync no        10    10           0       3,030
    Redis, appendfsync always    30    0            30      0
    PostgreSQL, fsync off        10    10           0       32,560
    PostgreSQL, fsync on         30    0            30      308
    NATS, default interval       10    10           0       4,144
    NATS, sync_interval: always  30    0            30      0
"""

from __future__ import annotations

import json
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from common import arguments, emit, environment

REDIS = "{image: 'redis:7', command: redis-server --appendonly yes --appendfsync %s, volumes: [/data]}"
POSTGRESQL = (
    "{image: 'postgres:15', command: postgres -c fsync=%s, environment: {POSTGRES_PASSWORD: example}}"
)
NATS = "{image: nats, command: -c /etc/nats.conf, volumes: [/data, './%s.conf:/etc/nats.conf:ro']}"
FILES = {
    "default.conf": "jetstream {store_dir: /data}\n",
    "always.conf": "jetstream {store_dir: /data, sync_interval: always}\n",
}
SETTINGS = {
    "Redis, appendfsync no": (REDIS % "no", False),
    "Redis, appendfsync always": (REDIS % "always", True),
    "PostgreSQL, fsync off": (POSTGRESQL % "off", False),
    "PostgreSQL, fsync on": (POSTGRESQL % "on", True),
    "NATS, default interval": (NATS % "default", False),
    "NATS, sync_interval always": (NATS % "always", True),
}
"""The service, and whether it is safe."""


def run(service: str, seed: int, on: str) -> dict[str, Any]:
    """What one check shows."""
    with tempfile.TemporaryDirectory() as folder:
        for name, text in {**FILES, "compose.yaml": f"services:\n  db: {service}\n"}.items():
            Path(folder, name).write_text(text)
        words = f"check compose.yaml --on {on} --random power --seeds 1 --seed {seed} --json record.json"
        done = subprocess.run(
            [sys.executable, "-m", "polyarch", *words.split()], cwd=folder, capture_output=True, text=True
        )
        record = json.loads(file.read_bytes()) if (file := Path(folder, "record.json")).exists() else {}
    lost = (record.get("violation") or {}).get("promise") == "no-lost-writes"
    return {
        "outcome": "lost" if lost else "passed" if done.returncode == 0 else "other",
        "dropped": (record.get("dropped_bytes") or 0) / record.get("faults", {}).get("power", 1),
        "text": done.stdout + done.stderr,
    }


def main() -> int:
    parser = arguments(__doc__ or "", runs=10)
    parser.add_argument("--state", type=Path, help="a file of JSON lines with the finished runs")
    parser.add_argument("--only", default="", help="rows whose names contain these words")
    parser.add_argument("--on", default="local", choices=["local", "docker"])
    options = parser.parse_args()
    lines = options.state.read_text().splitlines() if options.state and options.state.exists() else []
    done = {(one["name"], one["seed"]): one for one in map(json.loads, lines) if one["on"] == options.on}
    counts = {
        name: 1 if options.quick else options.runs * (3 if safe else 1)
        for name, (_, safe) in SETTINGS.items()
        if options.only in name
    }
    for seed, name in sorted((seed, name) for name, count in counts.items() for seed in range(count)):
        if (name, seed) not in done:
            result = run(SETTINGS[name][0], seed, options.on)
            done[name, seed] = {"name": name, "seed": seed, "on": options.on, **result}
            if options.state:
                with options.state.open("a") as state:
                    print(json.dumps(done[name, seed]), file=state)
    rows, is_met = [], True
    for name, count in counts.items():
        runs = [done[name, seed] for seed in range(count)]
        lost, passed = (sum(one["outcome"] == outcome for one in runs) for outcome in ("lost", "passed"))
        is_met &= passed == count if SETTINGS[name][1] else lost >= 0.9 * count
        rows.append([name, count, lost, passed, round(statistics.median(one["dropped"] for one in runs))])
    heads = ["setting", "runs", "lost writes", "passed", "median bytes dropped per cut"]
    record = {"environment": environment(), "results": [dict(zip(heads, row)) for row in rows]}
    emit(options, record, "Power cuts", heads, [list(map(str, row)) for row in rows])
    return int(not is_met)


if __name__ == "__main__":
    sys.exit(main())
