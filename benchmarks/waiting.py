"""What users wait for, beside an earlier commit in the same run.

The earlier commit is taken from git into a temporary folder, where its kernel is compiled.  The two take
turns.  Times are those of a clock on the wall, so the machine should be quiet.  The ratios are measurements,
not targets.

    python benchmarks/waiting.py [--json FILE|-] [--runs N] [--quick] [--only ROW,…] [--earlier COMMIT|FOLDER]
                                 [--profiles]

The rows ``demo`` (five runs of `make demo`), ``test`` (`make test`) and ``earlier_tests`` are measured only
if ``--only`` names them.  ``chord`` needs SimPy: `make bench-test` installs it.
"""

from __future__ import annotations

import contextlib
import io
import json
import os
import pstats
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from common import Spread, arguments, emit, environment, paired_ratio, shown, spread

HERE = Path(__file__).resolve().parent.parent
EARLIER = "2f39abb"
POLYARCH = ("-m", "polyarch")
SHOPS = "client_server,three_tier,replicated,microservices,functions"
WRITE = {"client": 0, "name": "put", "arguments": ["key", 3], "start": 0.1, "end": 0.2, "outcome": "ok"}
START = """
import sys, time
from polyarch.experiment import catalogue
from polyarch.runtimes.local.session import LocalSession

architecture = catalogue.architecture(sys.argv[1])()
begun = time.monotonic()
session = LocalSession(architecture)
print(time.monotonic() - begun)
session.close()
"""
FIND = """
import statistics, sys, time
from polyarch.experiment import catalogue
from polyarch.jobs.kv import Kv

try:
    from polyarch.checking.loop.search import explore
    from polyarch.checking.simulated.schedule import Setting
except ModuleNotFoundError:  # the earlier commit has another layout
    from polyarch.experiment.explore import explore
    from polyarch.experiment.schedule import Setting

took = []
for safeguard in sys.argv[1:]:
    setting = Setting(catalogue.architecture("raft")(without=safeguard), Kv(**Kv.small))
    for first in (0, 1_000_000, 2_000_000):
        begun = time.process_time()
        for seed in range(first, first + 10_000):
            if explore(setting, [seed], workers=1).failing is not None or time.process_time() - begun > 3:
                break
        took.append(time.process_time() - begun)
print(statistics.geometric_mean(took))
"""
AS_THEN = """
from polyarch.__main__ import main
from polyarch.choosing.studies import compare

for name, nothing in ("rematches", ()), ("contenders", ()), ("silenced", None):
    assert hasattr(compare, name)
    setattr(compare, name, lambda *_, nothing=nothing: nothing)
main()
"""
"""The command, without what ``compare`` did not measure at 2f39abb: rematches under other assumptions,
further rounds for an open lead, and lost machines."""
ONLY = """
def pytest_collection_modifyitems(items):
    items[:] = [item for item in items if getattr(item, "originalname", "") in NAMES]
"""
"""A plugin of pytest."""
SAFEGUARDS = (
    "refuse_old_terms", "up_to_date_candidates", "majority_elects", "sync_before_answer",
    "check_previous_entry", "remove_conflicts", "majority_commits", "deduplicate", "confirm_before_read",
    "read_in_own_term",
)  # fmt: skip
"""Those of Raft that matter with its default parameters."""


@dataclass(frozen=True)
class Row:
    """A figure of today, and its ratio to another."""

    name: str
    now: Spread
    unit: str
    ratio: Spread
    against: str
    profiled: Sequence[str] = ()
    """The arguments of Python whose profile explains it."""


@dataclass(frozen=True)
class Bench:
    """Runs Python with today's code or with the earlier one."""

    earlier: Path
    folder: Path
    runs: int
    quick: bool

    @contextlib.contextmanager
    def started(self, checkout: Path, words: Sequence[str]) -> Iterator[subprocess.Popen[str]]:
        variables = {**os.environ, "PYTHONPATH": str(checkout / "src"), "POLYARCH_KERNEL": "compiled"}
        variables.pop("PYTHONDONTWRITEBYTECODE", None)
        pipe = subprocess.PIPE
        command = [sys.executable, *words]
        with subprocess.Popen(
            command, cwd=self.folder, env=variables, stdout=pipe, stderr=pipe, text=True
        ) as it:
            try:
                yield it
            finally:
                it.terminate()

    def output(self, checkout: Path, words: Sequence[str]) -> str:
        with self.started(checkout, words) as process:
            out, err = process.communicate()
        if process.returncode:
            sys.exit(f"{' '.join(words)} failed in {checkout}: {err}")
        return out

    def seconds(self, checkout: Path, words: Sequence[str]) -> float:
        begun = time.monotonic()
        self.output(checkout, words)
        return time.monotonic() - begun

    def in_turns(self, measure: Callable[[Path], float], runs: int = 0) -> tuple[list[float], list[float]]:
        """Today's figures, and the earlier ones."""
        pairs = [(measure(HERE), measure(self.earlier)) for _ in range(runs or self.runs)]
        return [now for now, _ in pairs], [before for _, before in pairs]

    def sooner(self, name: str, command: str, profiled: str = "") -> Row:
        words = [*POLYARCH, *command.split()]
        now, before = self.in_turns(lambda checkout: self.seconds(checkout, words))
        ratio = paired_ratio(before, now)
        return Row(name, spread(now), "s", ratio, "times as fast", profiled=words + profiled.split())

    def profile(self, words: Sequence[str]) -> list[str]:
        """The functions that take most time themselves.  The compiled kernel counts as its caller."""
        file = self.folder / "profile"
        self.output(HERE, ["-m", "cProfile", "-o", str(file), *words])
        statistics = pstats.Stats(str(file), stream=io.StringIO())
        own = {place: figures[2] for place, figures in statistics.stats.items()}  # type: ignore[attr-defined]
        whole = sum(own.values())
        return [
            f"{seconds / whole:4.0%}  {name}  {source.rpartition('polyarch/')[2]}:{line}".removesuffix(
                "  ~:0"
            )
            for (source, line, name), seconds in sorted(own.items(), key=lambda pair: -pair[1])[:8]
        ]


def commands(bench: Bench) -> Iterator[Row]:
    (bench.folder / "history.jsonl").write_text(json.dumps(WRITE) + "\n")
    for command in ("list", "show raft", "verify history.jsonl"):
        words = [*POLYARCH, *command.split()]
        bench.output(HERE, words)  # which fills the caches
        pairs = [
            (bench.seconds(HERE, words), bench.seconds(HERE, [*POLYARCH, "--version"]))
            for _ in range(1 if bench.quick else 7)
        ]
        now, version = zip(*pairs)
        yield Row(command, spread(now), "s", paired_ratio(now, version), "times --version", words)


def check(bench: Bench) -> Iterator[Row]:
    words = [*POLYARCH, "check", "raft", "kv", "--seeds", "20" if bench.quick else "200", "--workers", "1"]
    now, before = bench.in_turns(
        lambda at: json.loads(bench.output(at, [*words, "--json", "-"]))["seeds_per_s"]
    )
    ratio = paired_ratio(now, before)
    yield Row("check raft kv", spread(now), "schedules/s and core", ratio, "times as fast", profiled=words)
    # Schedules differ in what they find, so their rate alone says little.  A search is given 3 s.
    words = ["-c", FIND, *SAFEGUARDS[: 1 if bench.quick else None]]
    now, before = bench.in_turns(lambda at: float(bench.output(at, words)), 1)
    name = "check raft kv: finding a removed safeguard"
    yield Row(name, spread(now), "processor s", paired_ratio(before, now), "times as fast")


def compare(bench: Bench) -> Iterator[Row]:
    command = f"compare shop {'client_server' if bench.quick else SHOPS} --on sim"
    yield bench.sooner("compare shop --on sim, five contestants", command, "--workers 1")
    (program := bench.folder / "as_then.py").write_text(AS_THEN)
    words = {HERE: [str(program), *command.split()], bench.earlier: [*POLYARCH, *command.split()]}
    now, before = bench.in_turns(lambda at: bench.seconds(at, words[at]))
    name, ratio = f"the same, with only the figures of {EARLIER}", paired_ratio(before, now)
    yield Row(name, spread(now), "s", ratio, "times as fast", profiled=[*words[HERE], "--workers", "1"])


def chord(bench: Bench) -> Iterator[Row]:
    from simulator import TURNS, compete  # which needs SimPy

    size = [1_000, 100] if bench.quick else [100_000, 4_000]
    work = {"ours": ("chord", size, {}), "SimPy": ("simpy_chord", size, {"form": "processes"})}
    found = compete({name: (one, "compiled", HERE) for name, one in work.items()}, bench.runs, TURNS)
    ours, simpy = ([run["done"] / run["seconds"] / 1e3 for run in found[name]] for name in work)
    profiled = [str(HERE / "benchmarks" / "simulator.py"), "--alone", json.dumps(work["ours"])]
    ratio, name = paired_ratio(ours, simpy), f"Chord, {size[0]:,} peers"
    yield Row(name, spread(ours), "thousand events/s", ratio, "times the leanest SimPy", profiled=profiled)


def overlay(bench: Bench) -> Iterator[Row]:
    command = f"run chord lookup --nodes {2_000 if bench.quick else 100_000}"
    yield bench.sooner(f"{command}, converged, no upkeep", f"{command} --formation converged --stabilize 0")
    if not bench.quick:
        begun = time.monotonic()
        with bench.started(HERE, [*POLYARCH, *command.split()]) as process:
            next(line for line in process.stderr or () if "so it takes" in line)
            took = spread([time.monotonic() - begun])
        yield Row(f"{command}: until it says how long it takes", took, "s", took, "s")


def live(bench: Bench) -> Iterator[Row]:
    (program := bench.folder / "start.py").write_text(START)
    for name in ("raft",) if bench.quick else ("raft", "chord", "microservices"):
        words = [str(program), name]
        now, before = bench.in_turns(lambda at, w=words: float(bench.output(at, w)), 1 if bench.quick else 3)
        ratio = paired_ratio(before, now)
        yield Row(f"starting {name} live", spread(now), "s", ratio, "times as fast", profiled=words)


def make(target: str, **variables: str) -> float:
    begun = time.monotonic()
    subprocess.run(["make", "-C", HERE, target], check=True, stdout=sys.stderr, env=os.environ | variables)
    return time.monotonic() - begun


def demo(bench: Bench) -> Iterator[Row]:
    took = []
    for _ in range(5):
        took.append(make("demo"))
        print(json.loads((HERE / "out" / "compare.json").read_text())["answer"], file=sys.stderr)
    yield Row("make demo", spread(took), "s", spread([max(took)]), "s at most")


def test(bench: Bench) -> Iterator[Row]:
    took = spread([make("test")])
    yield Row("make test", took, "s", took, "s")


def earlier_tests(bench: Bench) -> Iterator[Row]:
    """Today's form of the tests whose names 2f39abb had."""
    grep = ["git", "-C", str(HERE), "grep", "-ohP", r"(?<=def )test_\w+", EARLIER, "--", "tests"]
    names = set(subprocess.check_output(grep, text=True).split())
    (bench.folder / "only.py").write_text(f"NAMES = {names}\n{ONLY}")
    took = spread([make("test", PYTEST_ADDOPTS="-p only", PYTHONPATH=str(bench.folder))])
    yield Row(f"make test, only the tests of {EARLIER}", took, "s", took, "s")


USUAL = {row.__name__: row for row in (commands, check, compare, chord, overlay, live)}
ROWS = {**USUAL, "demo": demo, "test": test, "earlier_tests": earlier_tests}


def checked_out(earlier: str, folder: Path) -> Path:
    """A folder with the earlier code and its compiled kernel."""
    checkout = Path(earlier).resolve()
    if not (checkout / "src" / "polyarch").is_dir():
        archive = subprocess.run(["git", "-C", HERE, "archive", earlier], stdout=subprocess.PIPE)
        if archive.returncode:
            sys.exit(f"--earlier takes a commit or a checkout, and {earlier} is neither")
        (checkout := folder / "earlier").mkdir()
        subprocess.run(["tar", "-x", "-C", checkout], input=archive.stdout, check=True)
    variables = {**os.environ, "PYTHONPATH": str(checkout / "src"), "POLYARCH_KERNEL": "python"}
    variables.pop("PYTHONDONTWRITEBYTECODE", None)
    for words in (["compiled/build.py"], ["-m", "compileall", "-q", "src"]):
        subprocess.run([sys.executable, *words], cwd=checkout, env=variables, check=True, stdout=sys.stderr)
    return checkout


def main() -> None:
    parser = arguments(__doc__.splitlines()[0], runs=3)
    parser.add_argument("--only", metavar="ROW,…", default=",".join(USUAL), help=f"of {', '.join(ROWS)}")
    parser.add_argument("--earlier", metavar="COMMIT|FOLDER", default=EARLIER, help=f"(default {EARLIER})")
    parser.add_argument("--profiles", action="store_true", help="also show where the time goes")
    options = parser.parse_args()
    names = options.only.split(",")
    if unknown := [name for name in names if name not in ROWS]:
        parser.error(f"no row is called {unknown[0]!r}; there are: {', '.join(ROWS)}")
    with tempfile.TemporaryDirectory() as name:
        folder, runs = Path(name), 1 if options.quick else options.runs
        needed = {"check", "compare", "overlay", "live"} & set(names)
        bench = Bench(checked_out(options.earlier, folder) if needed else HERE, folder, runs, options.quick)
        rows = [row for name in names for row in ROWS[name](bench)]
        profiled = [row for row in rows if row.profiled and options.profiles]
        profiles = {row.name: bench.profile(row.profiled) for row in profiled}
    record = {
        "benchmark": "waiting",
        "runs": runs,
        "earlier": options.earlier,
        "environment": environment(),
        "figures": {f"{row.name}: {row.unit}": row.now.to_dict() for row in rows},
        "ratios": {f"{row.name}: {row.against}": row.ratio.to_dict() for row in rows},
        "profiles": profiles,
    }
    table = [
        (
            row.name,
            f"{row.now.median:,.2f} {row.unit}",
            f"{shown(row.ratio, 2)} {row.against}",
        )
        for row in rows
    ]
    emit(options, record, f"Waiting, beside {options.earlier}", ("", "today", "ratio"), table)
    for name, lines in profiles.items():
        print(name, *lines, sep="\n  ", file=sys.stderr)


if __name__ == "__main__":
    main()
