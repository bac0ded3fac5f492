"""Whether ``break`` clears a correct application on each job library, and finds two planted bugs in it.

    python benchmarks/job_libraries.py [--only NAME,…] [--bugs none,twice,lost] [--json FILE|-]

The application is ``tests/systems/projects/gifts``, with the default timeouts of each library.
``make bench-jobs`` installs them.  ``--only sidekiq`` needs Debian's ruby-sidekiq and ruby-pg instead.
The exit code is 1 unless every answer is right.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import msgspec

from common import arguments, emit, environment
from polyarch.diagnosis.findings.record import Diagnosis

PROJECT = Path(__file__).resolve().parents[1] / "tests/systems/projects/gifts"
CELERY = {"LIBRARY": "with_celery", "WORKER": "celery --app with_celery worker --concurrency 1"}
RABBITMQ = {"BROKER": "amqp://rabbitmq", "COMPOSE_PROFILES": "rabbitmq"}
LIBRARIES = {
    "rq": {},
    "bullmq": {"WEB": "node with_bullmq.js", "WORKER": "node with_bullmq.js work"},
    "celery": CELERY,
    "celery-rabbitmq": CELERY | RABBITMQ,
    "pika": {"LIBRARY": "with_pika", "WORKER": "python3 with_pika.py"} | RABBITMQ,
}
SIDEKIQ = {"WEB": "ruby with_sidekiq.rb", "WORKER": "sidekiq --require ./with_sidekiq.rb --concurrency 1"}
"""Its free edition keeps no record of a job that a worker has taken, so a kill loses that in any variant."""
COLUMNS = ("race", "twice", "partial", "lost")


def examine(library: str, bug: str, modules: Path | None) -> tuple[list[str], bool, float]:
    """Its cells, whether they are right, and the seconds."""
    with tempfile.TemporaryDirectory() as scratch:
        folder, record = shutil.copytree(PROJECT, Path(scratch, "jobs")), Path(scratch, "record.json")
        if library == "bullmq" and modules:
            shutil.copytree(modules, folder / "node_modules")
        command = [
            sys.executable,
            "-m",
            "polyarch",
            "break",
            "compose.yaml",
            "--on",
            "local",
            "--json",
            str(record),
        ]
        variables = os.environ | (LIBRARIES | {"sidekiq": SIDEKIQ})[library]
        variables["BUG"] = "" if bug == "none" else bug
        began = time.monotonic()
        code = subprocess.run(command, cwd=folder, env=variables, stdout=sys.stderr, check=False).returncode
        seconds = time.monotonic() - began
        if not record.exists():
            return ["not run"] * len(COLUMNS), False, seconds
        found = msgspec.json.decode(record.read_bytes(), type=Diagnosis)
    cells = [found.verdict("POST /gifts", column) for column in COLUMNS]
    kinds = {finding.kind for finding in found.findings or ()}
    is_right = (code, kinds, {*cells}) == (0, set(), {"ok"}) if bug == "none" else code == 1 and bug in kinds
    if (library, bug) == ("sidekiq", "none"):
        is_right = kinds == {"lost"} and cells[:3] == ["ok"] * 3
    return [*cells], is_right, seconds


def main() -> None:
    parser = arguments("Correct and faulty applications on job libraries.")
    parser.add_argument("--only", default=",".join(LIBRARIES), help="the libraries")
    parser.add_argument("--bugs", default="none,twice,lost", help="the variants")
    parser.add_argument("--node-modules", type=Path, help="the folder that has bullmq, ioredis and pg")
    options, rows = parser.parse_args(), []
    for library in options.only.split(","):
        for bug in options.bugs.split(","):
            cells, is_right, seconds = examine(library, bug, options.node_modules)
            rows.append([library, bug, *cells, f"{seconds:.0f}", "right" if is_right else "WRONG"])
    columns = ["library", "bug", *COLUMNS, "seconds", "answer"]
    record = {"environment": environment("polyarch"), "runs": [dict(zip(columns, row)) for row in rows]}
    emit(options, record, "Job libraries", columns, rows)
    sys.exit(any(row[-1] != "right" for row in rows))


if __name__ == "__main__":
    main()
