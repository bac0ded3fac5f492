"""How reliably experiments at calls find 25 bugs, and whether their correct twins raise an alarm.

    python benchmarks/calls.py [--runs 5] [--on docker] [--all-faults] [--save FOLDER] [BUG ...]

Each run starts the applications in tests/systems/projects anew, with another seed, and learns their calls.
The nine bugs of ``calls`` get the kind of fault that shows them at every call, or with --all-faults all four.
The sixteen of ``effects`` get the faults, retries and races of --quick.  --save writes the observations that
tests/diagnosis/observations holds.
"""

from __future__ import annotations

import argparse
import gzip
import json
import os
import shutil
import tempfile
from collections import Counter, defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec

from polyarch.diagnosis.checks.writes import visits as of_visits
from polyarch.diagnosis.checks.writes.calls.overlaps import Raced, alone, serial_orders
from polyarch.diagnosis.checks.writes.calls.strikes import strike
from polyarch.diagnosis.checks.writes.kinds import faults
from polyarch.diagnosis.engine.queue import Engine
from polyarch.diagnosis.lab.load.users import Scripted
from polyarch.diagnosis.oracle.aims import AT_A_CALL
from polyarch.diagnosis.outages.diagnose import Examiner, Scope
from polyarch.diagnosis.outages.single_calls import SingleCalls
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.trial import Trial

PROJECTS = Path(__file__).resolve().parents[1] / "tests/systems/projects"
BUGS = {name: json.loads((PROJECTS / name / "bugs.json").read_text()) for name in ("calls", "effects")}
KINDS = {bug: entry[0] for bugs in BUGS.values() for bug, entry in bugs.items()}


def run(
    project: str, bugs: list[str], conditions: Conditions, given: argparse.Namespace
) -> dict[str, set[str]]:
    """By bug: the kinds of its findings, and ``open`` if its own kind was not ruled out."""
    is_quick, found = project == "effects", defaultdict(set)
    visits = {bug: BUGS[project][bug][1] if is_quick else [f"POST /{bug}/{{unique}}"] for bug in bugs}
    with tempfile.TemporaryDirectory() as scratch:
        folder = shutil.copytree(PROJECTS / project, Path(scratch, project))
        (folder / "polyarch.yaml").write_text(json.dumps({"visits": visits}))
        trial = Trial(resolve.question(str(folder / "compose.yaml"), None, conditions, {}))
        try:
            examiner = Examiner(trial, Scripted(trial), Scope())
            examiner.prove(None)
            scope = Scope(ways=[*AT_A_CALL], quick=is_quick, races=is_quick)
            engine, lab, loop = examiner.engine, examiner.lab, SingleCalls(examiner.lab, scope)
            engine.is_thorough = scope.is_thorough
            loop.learn()
            if is_quick:
                engine.plan(of_visits.experiments(loop, is_shared=False))
                engine.run(lab)
            for request in () if is_quick else loop.notes.writes:
                for aim in faults.aims(loop.notes, request):
                    if given.all_faults or aim.way == BUGS[project][bug_of(request.name)][1]:
                        engine.follow(lab, strike(loop.notes, request, [aim]))
            for finding in loop.findings(engine.ledger):
                found[bug_of(finding.request)].add(finding.kind)
            calls = engine.ledger.with_doubts(loop.covered())
            for gap in engine.ledger.with_open_cells(calls, [], "the run ended early").gaps:
                if KINDS.get(bug_of(gap.request)) in gap.kinds:
                    found[bug_of(gap.request)].add("open")
            for bug in {*bugs} - {bug_of(one.request.name) for one in loop.results}:
                found[bug].add("open")
            for bug, saved in observations(loop, engine) if given.save else ():
                file = given.save / f"{bug}{'-twin' * bool(os.environ['SOUND'])}.json.gz"
                file.write_bytes(gzip.compress(msgspec.json.encode(saved), mtime=0))
        finally:
            trial.close()
    return found


def bug_of(request: str) -> str:
    return request.split("/")[1]


def observations(loop: SingleCalls, engine: Engine) -> Iterator[tuple[str, dict[str, Any]]]:
    """For each bug, all that the checkers need."""
    for request in (one for one in loop.notes.writes if bug_of(one.name) in KINDS):
        raced = [
            (
                [one.samples for one in engine.follow(loop.lab, serial_orders(pair, 2))],
                [one.samples for one in engine.follow(loop.lab, alone(pair, seen, 2))],
                seen,
            )
            for pair, seen in loop.notes.of(Raced)
            if pair.first is request
        ]
        struck = [one.seen for one in loop.results if one.request is request]
        saved = {
            "context": loop.runner.visitor.context,
            "samples": request.samples,
            "struck": struck,
            "raced": raced,
        }
        yield bug_of(request.name), saved


def main() -> int:
    """Print the table.  The exit code is 1 if a bug was missed, or a twin was blamed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bugs", nargs="*", default=[*KINDS])
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--on", default="local")
    parser.add_argument("--all-faults", action="store_true")
    parser.add_argument("--save", type=Path)
    given, found, cleared, blamed = parser.parse_args(), Counter[str](), Counter[str](), Counter[str]()
    for seed in range(given.runs):
        for project, every in BUGS.items():
            bugs = [bug for bug in given.bugs if bug in every]
            for os.environ["SOUND"] in ("", "1") if bugs else ():
                seen = run(project, bugs, Conditions(on=given.on, seed=seed), given)
                if os.environ["SOUND"]:
                    cleared.update(bug for bug in bugs if not seen[bug])
                    blamed.update(bug for bug in seen if seen[bug] - {"open"})
                else:
                    found.update(bug for bug in bugs if KINDS[bug] in seen[bug])
        print(f"after run {seed + 1}: {found.total()} found, {blamed.total()} twins blamed", flush=True)
    for bug in dict.fromkeys([*given.bugs, *blamed]):
        twin = f"twin cleared in {cleared[bug]}, blamed in {blamed[bug]}"
        print(f"{bug:24} found in {found[bug]} of {given.runs}; {twin}")
    return int(bool(blamed) or any(found[bug] < given.runs for bug in given.bugs))


if __name__ == "__main__":
    raise SystemExit(main())
