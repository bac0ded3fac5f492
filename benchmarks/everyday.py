"""How often a diagnosis finds each bug of ``tests/systems/projects/everyday``, and how often it raises an
alarm on the correct twin.  It needs Redis, or with ``--on docker`` an engine.

    python benchmarks/everyday.py [--json FILE|-] [--runs N] [--quick] [--on local|docker]
"""

from __future__ import annotations

import os
import runpy
import subprocess
import sys
from pathlib import Path

import msgspec

from common import arguments, emit, environment
from polyarch.diagnosis.record import Diagnosis

SYSTEMS = Path(__file__).parents[1] / "tests/systems"
PLANTED = runpy.run_path(str(SYSTEMS / "everyday_bugs.py"))


def alarms(bug: str, part: str, way: str, on: str) -> set[tuple[str, str, str]]:
    """The surprising findings of one experiment."""
    command = [sys.executable, "-m", "polyarch", "run", str(SYSTEMS / "projects/everyday/compose.yaml")]
    command += ["--on", on, "--parts", part, "--fault-kinds", way, "--json", "-"]
    done = subprocess.run(command, env=os.environ | {"BUGS": bug}, capture_output=True, text=True)
    if done.returncode not in (0, 1):
        sys.exit(f"{bug or 'the twin'} gives no verdict (exit code {done.returncode}): {done.stderr}")
    found = set(PLANTED["alarms"](msgspec.json.decode(done.stdout, type=Diagnosis)))
    print(f"{bug or 'twin'}, {way} of {part}: {sorted(found)}", file=sys.stderr)
    return found


def main() -> None:
    """Run each bug and the twin, and fail unless all verdicts are right."""
    parser = arguments("How reliably timeouts and everyday events show their bugs.")
    parser.add_argument("--on", choices=("local", "docker"), default="local")
    options = parser.parse_args()
    runs, bugs = 1 if options.quick else options.runs, PLANTED["BUGS"]
    found, false = dict.fromkeys(bugs, 0), dict.fromkeys((place[:2] for place in bugs.values()), 0)
    for _ in range(runs):
        for bug, (part, way, cause) in bugs.items():
            found[bug] += (part, way, cause) in alarms(bug, part, way, options.on)
        for part, way in false:
            false[part, way] += bool(alarms("", part, way, options.on))
    results = {bug: {"found": found[bug], "false_alarms": false[place[:2]]} for bug, place in bugs.items()}
    rows = [[bug, *(f"{n} of {runs}" for n in one.values())] for bug, one in results.items()]
    record = {"environment": environment(), "on": options.on, "runs": runs, "bugs": results}
    emit(options, record, "Everyday bugs", ["bug", "found", "alarms on the twin"], rows)
    sys.exit(min(found.values()) < runs or any(false.values()))


if __name__ == "__main__":
    main()
