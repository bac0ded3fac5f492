"""How often a diagnosis finds each bug of ``tests/systems/projects/everyday``, and how often it raises an
alarm on the correct twin.  It needs Redis, or with ``--on docker`` an engine.

    python benchmarks/everyday.py [--json FILE|-] [--runs N] [--quick] [--on local|docker] [--save FOLDER]

--save writes the observations that tests/diagnosis/observations holds.
"""

from __future__ import annotations

import gzip
import os
import runpy
import sys
from pathlib import Path

import msgspec

from common import arguments, emit, environment
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.outages.diagnose import Examiner
from polyarch.diagnosis.outages.load.users import Scripted
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.readers.detect import described

SYSTEMS = Path(__file__).parents[1] / "tests/systems"
PLANTED = runpy.run_path(str(SYSTEMS / "everyday_bugs.py"))


def alarms(bug: str, part: str, way: str, on: str, save: Path | None) -> set[tuple[str, str, str]]:
    """The surprising findings of one experiment."""
    os.environ["BUGS"] = bug
    described.cache_clear()
    trial = Trial(
        resolve.question(str(SYSTEMS / "projects/everyday/compose.yaml"), None, Conditions(on=on), {})
    )
    try:
        examiner = Examiner(trial, Scripted(trial), Scope(parts=[part], ways=[way]))
        record = examiner.run(None)
    finally:
        trial.close()
    if record.exit_code not in (0, 1):
        sys.exit(f"{bug or 'the twin'} gives no verdict: {record.undecided}")
    if save:
        (seen,) = examiner.observed
        if seen.before:
            seen.before.folder = ""  # a path of this machine
        products = {name: one.what for name, one in examiner.subject.services.items()}
        data = msgspec.json.encode([products, [*examiner.usual.fronts], sorted(examiner.usual.links), seen])
        (save / f"{bug or f'{way}-of-{part}-twin'}.json.gz").write_bytes(gzip.compress(data, mtime=0))
    found = set(PLANTED["alarms"](record))
    print(f"{bug or 'twin'}, {way} of {part}: {sorted(found)}", file=sys.stderr)
    return found


def main() -> None:
    """Run each bug and the twin, and fail unless all verdicts are right."""
    parser = arguments("How reliably timeouts and everyday events show their bugs.")
    parser.add_argument("--on", choices=("local", "docker"), default="local")
    parser.add_argument("--save", type=Path)
    options = parser.parse_args()
    runs, bugs = 1 if options.quick else options.runs, PLANTED["BUGS"]
    found, false = dict.fromkeys(bugs, 0), dict.fromkeys((place[:2] for place in bugs.values()), 0)
    for _ in range(runs):
        for bug, (part, way, cause) in bugs.items():
            found[bug] += (part, way, cause) in alarms(bug, part, way, options.on, options.save)
        for part, way in false:
            false[part, way] += bool(alarms("", part, way, options.on, options.save))
    results = {bug: {"found": found[bug], "false_alarms": false[place[:2]]} for bug, place in bugs.items()}
    rows = [[bug, *(f"{n} of {runs}" for n in one.values())] for bug, one in results.items()]
    record = {"environment": environment(), "on": options.on, "runs": runs, "bugs": results}
    emit(options, record, "Everyday bugs", ["bug", "found", "alarms on the twin"], rows)
    sys.exit(min(found.values()) < runs or any(false.values()))


if __name__ == "__main__":
    main()
