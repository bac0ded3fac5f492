"""How many publicly reported bugs ``polyarch break`` finds: those of ``tests/corpus/reports``.

    python benchmarks/reports.py [--half HALF] [--only NAME ...] [--jobs N] [--keep DIR]

A bug is found if the run fails with a finding of a fitting kind, at the bug's requests or tables.  Otherwise
it is falsely cleared, unless the run leaves the target of such a kind untested.  A twin is blamed by any
finding that fails the run.  Tune with the seen half only.  The half ``later`` is run without targets, and
judged as its ``SELECTION.md`` says.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import yaml

from common import emit, environment, positive

CORPUS = Path(__file__).resolve().parents[1] / "tests/corpus/reports"
sys.path.append(str(CORPUS))
import kit  # noqa: E402

FAILING = ("race", "twice", "partial", "lost")
MONOLITHS = 40
WITH_TARGETS = 50
JOURNEY = "python3 -c 'import app, kit; app.journey(kit.User())'"
SERVERS = {
    "postgres": ("postgres:16", 5432, "/var/lib/postgresql/data", {"POSTGRES_HOST_AUTH_METHOD": "trust"}),
    "mariadb": (
        "mariadb:10.11",
        3306,
        "/var/lib/mysql",
        {"MARIADB_ALLOW_EMPTY_ROOT_PASSWORD": "1", "MARIADB_DATABASE": "app"},
    ),
    "mongo": ("mongo:7", 27017, "/data/db", {}),
    "redis": ("redis:7", 6379, "/data", {}),
    "broker": ("redis:7", 6379, "/data", {}),
}


def write_project(file: Path, folder: Path, fixed: bool) -> kit.Report:
    app = kit.load(file, fixed)
    report = app["REPORT"]
    start = "app.main()" if "main" in app else "kit.serve()"
    folder.mkdir(parents=True, exist_ok=True)
    shutil.copy(file, folder / "app.py")
    shutil.copy(CORPUS / "kit.py", folder)
    services: dict[str, Any] = {}
    variables, mounts = {"FIXED": "1" if fixed else ""}, [".:/app"]
    for store in kit.STORES:
        if store.name == "sqlite":
            variables["SQLITE"] = "/data/app.db"
            mounts.append("sqlite:/data")
            continue
        image, port, data, settings = SERVERS[store.name]
        variables[store.name.upper()] = f"{store.name}:{port}"
        volumes = [f"{store.name}:{data}"]
        if store.schema:
            (folder / "schema.sql").write_text(store.schema)
            volumes.append("./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro")
        services[store.name] = {"image": image, "environment": settings, "volumes": volumes}
        if store.name == "broker":
            services[store.name]["command"] = "redis-server --appendonly yes --appendfsync always"
    ports = {"web": 8000}
    for service in kit.SERVICES:
        port = ports.setdefault(service.name, 8000 + len(ports))
        variables[f"{service.name.upper()}_URL"] = f"http://{service.name}:{port}"
    program = {
        "image": "python:3-slim",
        "working_dir": "/app",
        "volumes": mounts,
        "environment": variables,
        "restart": "always",
        "depends_on": list(services),
    }
    services["web"] = program | {
        "command": f"python3 -c 'import app, kit; {start}'",
        "ports": ["127.0.0.1:8000:8000"],
    }
    for name, port in ports.items():
        if name != "web":
            services[name] = program | {
                # Without its name, it would look like a replica of web.
                "command": f"python3 -c 'import app, kit; kit.serve({port})' {name}",
                "expose": [port],
            }
    if report.workers and (kit.TIMERS or kit.CONSUMERS):
        services["worker"] = program | {
            "command": "python3 -c 'import app, kit; kit.work()'",
            "deploy": {"replicas": report.workers},
        }
    compose = {"services": services, "volumes": {store.name: {} for store in kit.STORES}}
    (folder / "compose.yaml").write_text(yaml.safe_dump(compose))
    return report


def write_old_version(folder: Path) -> None:
    """Copy the project to ``before``, with the application's ``VERSION`` set back."""
    old = folder / "before"
    old.mkdir(exist_ok=True)
    for name in "compose.yaml", "kit.py", "schema.sql":
        shutil.copy(folder / name, old)
    (old / "app.py").write_text((folder / "app.py").read_text().replace("VERSION = 2", "VERSION = 1"))


def run(folder: Path, *options: str) -> tuple[int, dict[str, Any]]:
    """The exit code and the record, which is empty if the run broke off."""
    record = folder / "record.json"
    record.unlink(missing_ok=True)
    command = [sys.executable, "-m", "polyarch", "break", "compose.yaml", "--on", "local", "--tests", JOURNEY]
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"  # this Python has the stores' drivers
    with (folder / "output.txt").open("w") as output:
        done = subprocess.run(
            [*command, "--json", record.name, *options],
            cwd=folder,
            env=os.environ | {"PATH": path},
            stdout=output,
            stderr=output,
        )
    return done.returncode, json.loads(record.read_text()) if record.exists() else {}


def points_at(finding: dict[str, Any], report: kit.Report) -> bool:
    where = json.dumps([finding.get(field) for field in ("request", "call", "evidence", "story")])
    return bool(re.search(report.at, where))


def describes(finding: dict[str, Any], report: kit.Report) -> bool:
    return finding["kind"] in report.kinds and points_at(finding, report)


def blames(finding: dict[str, Any], kinds: Sequence[str]) -> bool:
    """A second order rightly takes stock again, so the warning about a plain repeat blames no twin."""
    return finding["kind"] in (*kinds, "stuck") and finding.get("cause") != "repeated-amount"


def measure(folder: Path, report: kit.Report, fixed: bool) -> str:
    method = measure_with_targets if report.position <= WITH_TARGETS else measure_plainly
    outcome = method(folder, report, fixed)
    print(f"{folder.name}: {outcome}", file=sys.stderr, flush=True)
    return outcome


def measure_plainly(folder: Path, report: kit.Report, fixed: bool) -> str:
    """The outcome of the command that a user would type.  A finding may be of any kind."""
    if "--since" in report.options:
        write_old_version(folder)
    code, record = run(folder, "--time-limit", "2min", *report.options)
    if not record:
        return "did not run"
    findings = [each for each in record.get("findings", []) if each.get("cause") != "repeated-amount"]
    if any(points_at(finding, report) for finding in findings):
        return "blamed" if fixed else "found"
    if fixed and code == 1:
        return "blamed"
    if code == 3 or record.get("unjudged") or record.get("undecided"):
        return "not tested"
    return "cleared" if fixed else "falsely cleared"


def measure_with_targets(folder: Path, report: kit.Report, fixed: bool) -> str:
    kinds = report.kinds
    if fixed:
        kinds = FAILING + ("stuck",) * (report.position > MONOLITHS)
    code, record = run(folder, *(f"--expect={kind}=0" for kind in kinds))
    if not record:
        outcome = "did not run"
    elif fixed:
        outcome = {0: "cleared", 1: "blamed"}.get(code, "not tested")
        if code == 1 and not any(blames(finding, kinds) for finding in record.get("findings", [])):
            outcome = "not tested" if record.get("unjudged") or record.get("undecided") else "cleared"
    elif code == 1 and any(describes(finding, report) for finding in record.get("findings", [])):
        outcome = "found"
    else:
        decided = [target.get("met") or target.get("measured") for target in record.get("expected", [])]
        outcome = "falsely cleared" if decided and all(decided) else "not tested"
    return outcome


def totals(results: list[dict[str, str]]) -> list[str]:
    bugs, twins = (Counter(result[side] for result in results) for side in ("bug", "twin"))
    untested = [side["not tested"] + side["did not run"] for side in (bugs, twins)]
    return [
        *map(
            str,
            (len(results), bugs["found"], untested[0], bugs["falsely cleared"], twins["blamed"], untested[1]),
        )
    ]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--half", choices=["seen", "unseen", "both", "services", "later"], default="seen")
    parser.add_argument("--only", nargs="+", metavar="NAME", default=[""], help="parts of the files' names")
    parser.add_argument("--jobs", type=positive, default=1, help="how many runs at once")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep the projects and their output there")
    parser.add_argument("--json", metavar="FILE", help="write the record there; - is standard output")
    options = parser.parse_args()
    halves = ["seen", "unseen"] if options.half == "both" else [options.half]
    files = [file for half in halves for file in sorted((CORPUS / half).glob("*.py"))]
    files = [file for file in files if any(part in file.stem for part in options.only)]
    if not files:
        parser.error("--only matches no report of this half")
    results = [{"half": file.parent.name, "name": file.stem} for file in files]
    with tempfile.TemporaryDirectory() as scratch, ThreadPoolExecutor(options.jobs) as pool:
        runs = []
        for file, result in zip(files, results):
            for side in "bug", "twin":
                folder = (options.keep or Path(scratch)) / f"{file.stem}-{side}"
                report = write_project(file, folder, side == "twin")
                result["needs"] = report.needs
                runs.append((result, side, folder, report))
        outcomes = pool.map(lambda each: measure(each[2], each[3], each[1] == "twin"), runs)
        for (result, side, *_), outcome in zip(runs, outcomes):
            result[side] = outcome
    rows = [
        [half, label, *totals([each for each in results if each["half"] == half and each["needs"] in needs])]
        for half in halves
        for label, needs in (
            ("overlap, fault or repeat", ("overlap", "fault", "repeat")),
            ("neither", ("neither",)),
        )
    ]
    columns = [
        "half",
        "needs",
        "bugs",
        "found",
        "not tested",
        "falsely cleared",
        "twins blamed",
        "twins not tested",
    ]
    record = {"environment": environment("polyarch"), "reports": results}
    emit(options, record, "Reported bugs (model-labelled)", columns, rows)
    return int(any("did not run" in result.values() for result in results))


if __name__ == "__main__":
    sys.exit(main())
