"""Pins what ``polyarch break`` says of the reported bugs, their twins and the examples, and compares runs.

    python benchmarks/agreement.py run FILE [--only NAME ...] [--jobs N] [--keep DIR]
    python benchmarks/agreement.py compare FILE --pinned FILE ...

A run saves each project's cells, findings, exit code and seconds.  It sees Polyarch only from outside, so it
can judge any rewrite.  Whatever differs between the pinned runs varies by itself, and is no disagreement.

``compare`` exits with 1 if a finding is lost, a twin is newly blamed, or a ``?`` has become ``ok``.  Seconds
are comparable only between runs on one idle machine.
"""

import argparse
import enum
import json
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import msgspec
from rich.console import Console
from rich.table import Table

import polyarch as pa
import reports
from common import environment, positive
from polyarch.diagnosis.findings.record import OF_WRITES
from polyarch.experiment.results.run import load

EXAMPLES = Path(__file__).resolve().parents[1] / "examples"
OPTIONS_OF_EXAMPLES = {
    "checkout": (),
    "gallery": ("--as", "all"),
    "orders": (),
    "shop": (),
    "suppliers": ("--since", "before"),
}
TIME_LIMIT = "--time-limit", "5min"
_OPEN, _CLEARED = ("open", "unknown"), ("ok", "again", "yes", "if")
_LOADING = threading.Lock()
"""The kit of the reports keeps the one that it has loaded last."""


class Result(msgspec.Struct):
    """What one command has said."""

    exit_code: int
    seconds: float
    cells: dict[str, str] = {}
    """By request and column, or by architecture."""
    findings: dict[str, str] = {}
    """The severity of each, by its kind, its cause and its requests."""


class Run(msgspec.Struct):
    """A file of this benchmark."""

    environment: dict[str, object]
    results: dict[str, Result]


class Change(enum.StrEnum):
    """How a run differs from all pinned ones."""

    LOST = "finding lost"
    BLAMED = "twin blamed"
    CLEARED = "? cleared"
    BROKE_OFF = "broke off"
    OTHER = "other"


type Command = Callable[[Path], int]


def projects() -> dict[str, Command]:
    """By name, a function that writes the project into a folder and runs it there."""
    found: dict[str, Command] = {}
    for file in sorted(reports.CORPUS.glob("*/*.py")):
        found[f"{file.stem}-bug"] = partial(_run_a_report, file, is_fixed=False)
        found[f"{file.stem}-twin"] = partial(_run_a_report, file, is_fixed=True)
    return found | {f"example-{name}": partial(_run_an_example, name) for name in OPTIONS_OF_EXAMPLES}


def _run_a_report(file: Path, folder: Path, *, is_fixed: bool) -> int:
    with _LOADING:
        report = reports.write_project(file, folder, is_fixed)
    if "--since" in report.options:
        reports.write_old_version(folder)
    return reports.run(folder, *TIME_LIMIT, *report.options)[0]


def _run_an_example(name: str, folder: Path) -> int:
    shutil.copytree(EXAMPLES / name, folder, dirs_exist_ok=True)
    command = [sys.executable, "-m", "polyarch", "break", ".", "--on", "local", "--json", "record.json"]
    with (folder / "output.txt").open("w") as output:
        options = *TIME_LIMIT, *OPTIONS_OF_EXAMPLES[name]
        return subprocess.run([*command, *options], cwd=folder, stdout=output, stderr=output).returncode


def measure(command: Command, folder: Path) -> Result:
    """Run one project."""
    began = time.monotonic()
    exit_code = command(folder)
    result = Result(exit_code, round(time.monotonic() - began, 1))
    print(
        f"{folder.name}: exit code {result.exit_code} after {result.seconds} s", file=sys.stderr, flush=True
    )
    if not (folder / "record.json").exists():
        return result
    found = load(folder / "record.json", pa.Diagnosis)
    for write in found.calls.tested if found.calls else ():
        result.cells |= {f"{write.request}: {kind}": found.verdict(write.request, kind) for kind in OF_WRITES}
    result.cells |= {row.name: row.works for row in found.moves}
    for finding in found.findings or ():
        requests = sorted({finding.request, finding.other} - {""})
        name = " ".join(filter(None, [finding.move, finding.kind, finding.cause, *requests]))
        if result.findings.get(name) != "error":
            result.findings[name] = finding.severity
    return result


def changes(name: str, new: Result, pinned: Sequence[Result]) -> Iterator[tuple[Change, str]]:
    """What no pinned run of this project has shown."""
    if all(new.exit_code != old.exit_code for old in pinned):
        change = Change.OTHER if new.exit_code in (0, 1, 3) else Change.BROKE_OFF
        yield change, f"exit code {new.exit_code}, not {pinned[0].exit_code}"
    for finding in sorted({*new.findings, *pinned[0].findings}):
        before, now = {old.findings.get(finding) for old in pinned}, new.findings.get(finding)
        if now in before:
            continue
        change = Change.OTHER
        if name.endswith("-twin"):
            change = Change.BLAMED if now == "error" or before == {None} else change
        elif now is None or before == {"error"}:
            change = Change.LOST
        yield change, f"{finding}: {now or 'gone'}"
    for cell in sorted({*new.cells, *pinned[0].cells}):
        before, now = {old.cells.get(cell) for old in pinned}, new.cells.get(cell)
        if now not in before:
            is_cleared = now in _CLEARED and before <= {*_OPEN}
            yield (
                Change.CLEARED if is_cleared else Change.OTHER,
                f"{cell}: {now}, not {pinned[0].cells.get(cell)}",
            )


def run(options: argparse.Namespace) -> int:
    """Save the results of the chosen projects."""
    chosen = {
        name: command for name, command in projects().items() if any(part in name for part in options.only)
    }
    if not chosen:
        sys.exit("--only matches no project")
    with options.file.open("x") as file, tempfile.TemporaryDirectory() as scratch:
        folders = [(options.keep or Path(scratch)) / name for name in chosen]
        with ThreadPoolExecutor(options.jobs) as pool:
            results = dict(zip(chosen, pool.map(measure, chosen.values(), folders)))
        saved = Run(environment("polyarch") | {"jobs": options.jobs}, results)
        print(json.dumps(msgspec.to_builtins(saved), indent=1), file=file)
    return 0


def compare(options: argparse.Namespace) -> int:
    """Show how a run differs from the pinned ones."""
    new, *pinned = (
        msgspec.json.decode(file.read_bytes(), type=Run).results for file in (options.file, *options.pinned)
    )
    names = [name for name in new if all(name in old for old in pinned)]
    table, fails = Table("project", "change", "what", box=None), False
    for name in names:
        for change, what in changes(name, new[name], [old[name] for old in pinned]):
            table.add_row(name, change, what)
            fails |= change is not Change.OTHER
    Console(markup=False).print(table if table.rows else "All results agree.")
    seconds = sum(new[name].seconds for name in names)
    before = sum(old[name].seconds for old in pinned for name in names) / len(pinned)
    print(f"{len(names)} projects took {seconds:,.0f} s, and {before:,.0f} s in the pinned runs.")
    return int(fails or not names)


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    commands = parser.add_subparsers(required=True)
    running, comparing = commands.add_parser("run"), commands.add_parser("compare")
    for command, function in (running, run), (comparing, compare):
        command.add_argument("file", type=Path)
        command.set_defaults(function=function)
    running.add_argument(
        "--only", nargs="+", metavar="NAME", default=[""], help="parts of the projects' names"
    )
    running.add_argument("--jobs", type=positive, default=1, help="how many runs at once")
    running.add_argument("--keep", type=Path, metavar="DIR", help="keep the projects and their output there")
    comparing.add_argument("--pinned", type=Path, nargs="+", required=True, metavar="FILE")
    options = parser.parse_args()
    return options.function(options)


if __name__ == "__main__":
    sys.exit(main())
