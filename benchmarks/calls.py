"""How reliably experiments at calls find 25 bugs, and whether their correct twins raise an alarm.

    python benchmarks/calls.py [--runs 5] [--on docker] [--all-faults] [--save FOLDER] [BUG ...]

Each run starts the applications in tests/systems/projects anew, with another seed, under ``break``.
The nine bugs of ``calls`` get the kind of fault that shows them at every call, or with --all-faults all four.
The sixteen of ``effects`` get its lost replies and requests, retries and races.  --save writes the
observations that tests/diagnosis/observations holds.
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
from unittest import mock

import msgspec

import polyarch as pa
from polyarch.diagnosis.checks.writes.calls.overlaps import Raced, alone, serial_orders
from polyarch.diagnosis.checks.writes.examination import WriteExamination
from polyarch.diagnosis.checks.writes.kinds import faults

PROJECTS = Path(__file__).resolve().parents[1] / "tests/systems/projects"
BUGS = {name: json.loads((PROJECTS / name / "bugs.json").read_text()) for name in ("calls", "effects")}
KINDS = {bug: entry[0] for bugs in BUGS.values() for bug, entry in bugs.items()}
REPEATS = ("half-repeat", "repeated-amount")
"""Most of these programs, corrected or not, make no attempt to recognise a plain repeat."""


def run(project: str, bugs: list[str], seed: int, given: argparse.Namespace) -> dict[str, set[str]]:
    """By bug: the kinds of its findings, and ``open`` if its own kind was not ruled out."""
    is_quick, every_fault, test = project == "effects", faults.aims, WriteExamination.test
    visits = {bug: BUGS[project][bug][1] if is_quick else [f"POST /{bug}/{{unique}}"] for bug in bugs}

    def aims(*asked: Any) -> list[Any]:
        possible = every_fault(*asked)
        if is_quick:  # the twins were not written to cope with refusals
            return [aim for aim in possible if aim.way in ("mute", "partition")]
        return [
            aim
            for aim in possible
            if given.all_faults or aim.way == BUGS[project][bug_of(aim.call.request)][1]
        ]

    def test_and_save(examination: WriteExamination) -> None:
        test(examination)
        for bug, saved in observations(examination) if given.save else ():
            file = given.save / f"{bug}{'-twin' * bool(os.environ['SOUND'])}.json.gz"
            file.write_bytes(gzip.compress(msgspec.json.encode(saved), mtime=0))

    with (
        tempfile.TemporaryDirectory() as scratch,
        mock.patch.object(faults, "aims", aims),
        mock.patch.object(WriteExamination, "test", test_and_save),
    ):
        folder = shutil.copytree(PROJECTS / project, Path(scratch, project))
        (folder / "polyarch.yaml").write_text(json.dumps({"visits": visits}))
        ways = () if is_quick else "mute,partition,pause,crash"
        record = pa.break_(folder, on=given.on, seed=seed, fault_kinds=ways, workers=1)
    found = defaultdict(set)
    for finding in record.findings or ():
        if finding.fault in ("mute", "partition", "pause", "crash", "race") and finding.cause not in REPEATS:
            found[bug_of(finding.request)].add(
                "partial" if "retry completes" in finding.evidence else finding.kind
            )
    for write in record.calls.tested:
        bug = bug_of(write.request)
        if bug in KINDS and (not write.faults or record.verdict(write.request, KINDS[bug]) == "open"):
            found[bug].add("open")
    return found


def bug_of(request: str) -> str:
    return request.split("/")[1]


def observations(examination: WriteExamination) -> Iterator[tuple[str, dict[str, Any]]]:
    """For each bug, all that the checkers need."""
    check, copy, engine = examination.plan.check, examination.copy, examination.engine
    for request in (write for write in check.notes.writes if bug_of(write.name) in KINDS):
        raced = [
            (
                [order.samples for order in engine.follow(copy, serial_orders(pair, 2))],
                [order.samples for order in engine.follow(copy, alone(pair, seen, 2))],
                seen,
            )
            for pair, seen in check.notes.of(Raced)
            if pair.first is request
        ]
        struck = [result.seen for result in check.results if result.request is request]
        saved = {
            "context": copy.observer.context,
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
                seen = run(project, bugs, seed, given)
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
