"""How reliably faults at calls find nine bugs, and whether their correct twins raise an alarm.

    python benchmarks/calls.py [--runs 5] [--on docker] [--all-faults] [BUG ...]

Each run starts the application in tests/systems/projects/calls anew, with another seed, and learns its calls.
Every call of a bug's request then gets the kind of fault that shows the bug, or with --all-faults all four.
"""

from __future__ import annotations

import argparse
import json
import os
from collections import Counter
from pathlib import Path

from polyarch.diagnosis.calls.aims import AT_A_CALL
from polyarch.diagnosis.calls.series import CallFaults, Choice
from polyarch.diagnosis.diagnose import Examiner, Scope
from polyarch.diagnosis.invariants import Invariants
from polyarch.diagnosis.users import Scripted
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.readers.detect import described

PROJECT = Path(__file__).resolve().parents[1] / "tests/systems/projects/calls"
BUGS = json.loads((PROJECT / "bugs.json").read_text())


def outcomes(bugs: list[str], conditions: Conditions, *, all_faults: bool) -> set[tuple[str, str]]:
    """The pairs of bug and outcome in one run."""
    described.cache_clear()  # SOUND has changed
    ask = [f"POST /{bug}/{{unique}}" for bug in bugs]
    trial = Trial(resolve.question(str(PROJECT / "compose.yaml"), None, conditions, {"ask": ask}))
    try:
        examiner = Examiner(trial, Scripted(trial), Scope())
        examiner.prove(None)
        invariants = Invariants(trial, examiner.stores)
        calls = CallFaults(examiner.breaker, invariants, Choice([*AT_A_CALL]), audited=False)
        for request, aim in calls.aims():
            if all_faults or aim.way == BUGS[request.name.split("/")[1]][1]:
                calls.examine(request, [aim])
        calls.review()
        return {(one.request.name.split("/")[1], one.outcome) for one in calls.results}
    finally:
        trial.close()


def main() -> int:
    """Print the table.  The exit code is 1 if a bug was missed, or a twin was not cleared."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bugs", nargs="*", default=[*BUGS])
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--on", default="local")
    parser.add_argument("--all-faults", action="store_true")
    given, found, cleared = parser.parse_args(), Counter[str](), Counter[str]()
    for seed in range(given.runs):
        for os.environ["SOUND"] in "", "1":
            seen = outcomes(given.bugs, Conditions(on=given.on, seed=seed), all_faults=given.all_faults)
            for bug in given.bugs:
                own = {outcome for name, outcome in seen if name == bug}
                if os.environ["SOUND"]:
                    cleared[bug] += set() < own <= {"nothing", "once"}
                else:
                    found[bug] += BUGS[bug][0] in own
        print(f"after run {seed + 1}: {found.total()} found, {cleared.total()} twins cleared", flush=True)
    for bug in given.bugs:
        print(f"{bug:26} found in {found[bug]} of {given.runs}, twin cleared in {cleared[bug]}")
    return int(any(min(found[bug], cleared[bug]) < given.runs for bug in given.bugs))


if __name__ == "__main__":
    raise SystemExit(main())
