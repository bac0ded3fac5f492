"""Time to the bug: processor seconds until ``polyarch check`` finds each bug of ``tests/corpus``.

    python benchmarks/bugs.py [--earlier COMMIT|FOLDER] [--shrink]

Each bug is searched from ``--runs`` starting seeds, in one process, for at most ``--cap`` processor seconds.
A search that finds nothing counts as the cap, so compare the numbers of misses first.  Each
correct twin is searched for ``--twins`` seconds: a failure there is a false alarm.  Some of the bugs are
kept aside: tune with ``--set tuning``, and look at the others only afterwards.  With ``--earlier``, that
commit searches the same bugs at the same time, on another core.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import math
import os
import subprocess
import sys
import tempfile
import time
import warnings
from collections.abc import Callable, Iterator
from pathlib import Path
from statistics import geometric_mean, median
from typing import Any

from common import arguments, emit, environment, positive

sys.path.append(str(Path(__file__).parents[1] / "tests"))
from corpus.cache import Cached
from corpus.chain import Chain
from corpus.commit import Commit
from corpus.failover import Failover
from corpus.journal import Journal
from corpus.parts import Planted
from corpus.raft import Raft
from corpus.register import Register
from corpus.synod import Synod
from corpus.unseen import ASIDE, KINDS, SEEN, WITNESSED
from polyarch.compiled import kernel
from waiting import checked_out

try:
    from polyarch.checking.loop.search import check, explore
    from polyarch.checking.simulated.schedule import Setting
except ModuleNotFoundError:  # the commit of --earlier has another layout
    with warnings.catch_warnings(action="ignore"):
        from polyarch.experiment.explore import check, explore
        from polyarch.experiment.schedule import Setting

PROTOCOLS = (Raft, Register, Synod, Journal, Failover, Commit, Cached, Chain, *SEEN, *ASIDE)
BUGS = [(kind, bug) for kind in PROTOCOLS for bug in kind.bugs]
APART = 1_000_000
"""Distance between two starting seeds."""


class _Late(Exception):
    pass


def name_of(kind: type[Planted], bug: str) -> str:
    return f"{kind.__name__.lower()} {bug}"


def setting(kind: type[Planted], bug: str) -> Any:
    """The defaults of ``polyarch check``."""
    job: Any = kind.jobs[0]
    return Setting(kind(bug=bug), job(**{**job.small, **kind.load}))


def search(made: Any, first: int, cap: float) -> tuple[float, int, int | None, int]:
    """Processor seconds, the number of schedules, the failing seed if there is one, and otherwise 1 if the
    answer would say "Perhaps stuck", or 2 if that would make it inconclusive."""
    began, tried, doubts = time.process_time(), 0, 0

    def progress(tally: Any) -> None:
        nonlocal tried, doubts
        tried, doubt = tally.seeds, getattr(tally, "doubt", None)
        doubts = 1 + doubt.caused if doubt else 0
        if tally.failing is None and time.process_time() - began > cap:
            raise _Late

    try:
        failing = explore(made, range(first, first + APART), workers=1, progress=progress).failing
    except _Late:
        return cap, tried, None, doubts
    return time.process_time() - began, tried, failing, 0


def measured(options: argparse.Namespace) -> Iterator[tuple[str, dict[str, Any]]]:
    for kind, bug in BUGS:
        name, group = name_of(kind, bug), "aside" if kind in ASIDE else "tuning"
        wanted = options.set in ("all", group) or (options.set == "witnessed" and kind in WITNESSED)
        if not wanted or not any(word in name for word in options.only.split(",")):
            continue
        made = setting(kind, bug)
        made.strategies = options.strategy
        explore(made, [0], workers=1)  # the first run also compiles the messages' schemas
        runs = [search(made, (options.first + run) * APART, options.cap) for run in range(options.runs)]
        seconds, schedules, seeds, doubts = zip(*runs)
        found = {"set": group, "seconds": seconds, "schedules": schedules, "missed": seeds.count(None)}
        found |= {"only_doubted": doubts.count(1), "inconclusive": doubts.count(2)}
        found["seed"] = next((seed for seed in seeds if seed is not None), None)
        print(name, json.dumps(found), file=sys.stderr)
        yield name, found


def shrunk(made: Any, seed: int) -> dict[str, float]:
    """The seconds that a user waits for the smallest form of a failure, with all cores, and its size."""
    began = time.monotonic()
    violation = check(made, 1, first=seed, folder=None)[0].violation
    return {"shrink_s": time.monotonic() - began, "shrunk_events": violation.shrunk_events}


@contextlib.contextmanager
def beside(options: argparse.Namespace) -> Iterator[Callable[[], dict[str, Any]]]:
    """Let the earlier commit search the same bugs.  Gives a function that waits for its figures."""
    if not options.earlier:
        yield dict
        return
    with tempfile.TemporaryDirectory() as folder:
        source, file = checked_out(options.earlier, Path(folder)) / "src", Path(folder, "earlier.json")
        same = [f"--{name}={getattr(options, name)}" for name in ("cap", "set", "only", "first")]
        runs = min(options.runs, options.earlier_runs)
        command = [sys.executable, __file__, *same, f"--runs={runs}", "--twins=0", f"--json={file}"]
        variables, nowhere = {**os.environ, "PYTHONPATH": str(source)}, subprocess.DEVNULL
        with subprocess.Popen(command, env=variables, stdout=nowhere, stderr=nowhere) as process:

            def figures() -> dict[str, Any]:
                if process.wait():
                    sys.exit(f"the search failed in {source}")
                return dict(json.loads(file.read_text())["bugs"])

            try:
                yield figures
            finally:
                process.terminate()


def summary(bugs: dict[str, Any], earlier: dict[str, Any]) -> dict[str, Any]:
    medians = {name: median(bug["seconds"]) for name, bug in bugs.items()}
    return {
        "bugs": len(bugs),
        "searches": sum(len(bug["seconds"]) for bug in bugs.values()),
        "missed": sum(bug["missed"] for bug in bugs.values()),
        **{how: sum(bug[how] for bug in bugs.values()) for how in ("only_doubted", "inconclusive")},
        **{f"within_{n}_s": sum(s < n for bug in bugs.values() for s in bug["seconds"]) for n in (1, 3)},
        "never_found": sum(bug["seed"] is None for bug in bugs.values()),
        "bugs_with_a_miss": [name for name, bug in bugs.items() if bug["missed"]],
        "slowest_shrinking_s": round(max(bug.get("shrink_s", 0) for bug in bugs.values()), 2) or None,
        "geometric_mean_s": round(geometric_mean(medians.values()), 4),
        "earlier_searches": sum(len(earlier[name]["seconds"]) for name in bugs if name in earlier),
        "earlier_missed": sum(earlier[name]["missed"] for name in bugs if name in earlier),
    }


def main() -> None:
    parser = arguments(__doc__.partition("\n")[0], runs=10)
    parser.add_argument("--cap", type=float, default=10.0, help="processor seconds for a search")
    parser.add_argument("--twins", type=float, default=10.0, help="processor seconds for a correct twin")
    parser.add_argument("--set", choices=("all", "tuning", "aside", "witnessed"), default="all")
    parser.add_argument("--only", default="", help="bugs whose names contain one of these, with commas")
    parser.add_argument("--first", type=int, default=0, help="the first starting seed, in millions")
    parser.add_argument("--strategy", action="append", default=[], help="search for bugs with only this one")
    parser.add_argument("--shrink", action="store_true", help="also shrink one failure of each bug")
    parser.add_argument("--earlier", metavar="COMMIT|FOLDER", help="the search to compare with")
    parser.add_argument("--earlier-runs", type=positive, default=10, help="its starting seeds, if fewer")
    options = parser.parse_args()
    if options.quick:
        options.runs, options.cap, options.twins = 1, 0.2, 0.2
    twins = {}
    with beside(options) as figures:
        bugs = dict(measured(options))
        for kind in PROTOCOLS if options.twins else ():
            _, schedules, failing, doubted = search(setting(kind, ""), options.first * APART, options.twins)
            told = {"schedules": schedules, "false_alarm": failing, "doubted": doubted}
            twins[kind.__name__.lower()] = told
            print(kind.__name__, schedules, failing, file=sys.stderr)
        earlier = figures()
    for kind, bug in BUGS if options.shrink else ():  # now that the cores are free
        if (found := bugs.get(name_of(kind, bug))) and found["seed"] is not None:
            (made := setting(kind, bug)).strategies = options.strategy
            found |= shrunk(made, found["seed"])
    sets = {
        group: {n: b for n, b in bugs.items() if group in ("all", b["set"])}
        for group in ("tuning", "aside", "all")
    }
    for needed, kinds in KINDS.items():
        names = {name_of(kind, bug) for kind in kinds for bug in kind.bugs}
        sets[f"aside: {needed}"] = {name: bug for name, bug in bugs.items() if name in names}
    summaries = {group: summary(some, earlier) for group, some in sets.items() if some}
    rows = [
        [
            name + " *" * (bug["set"] == "aside"),
            *(f"{seconds:.3f}" for seconds in (median(bug["seconds"]), max(bug["seconds"]))),
            str(bug["missed"] or ""),
            f"{median(earlier[name]['seconds']) if name in earlier else math.nan:.3f}",
        ]
        for name, bug in bugs.items()
    ]
    record = {"environment": environment(), "kernel": kernel(), "cap_s": options.cap}
    record |= {"bugs": bugs, "earlier": earlier, "twins": twins, "summary": summaries}
    columns = ("bug (*: kept aside)", "median s", "worst s", "missed", "earlier s")
    emit(options, record, "Processor seconds to the first failure", columns, rows)
    alarms = [name for name, twin in twins.items() if twin["false_alarm"] is not None]
    for group, told in {**summaries, "false alarms": alarms}.items():
        print(f"{group}: {told}", file=sys.stderr)


if __name__ == "__main__":
    main()
