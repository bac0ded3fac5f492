"""What every benchmark does the same way: its options, its record, its table."""

from __future__ import annotations

import argparse
import json
import os
import platform
import sys
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from importlib import metadata
from pathlib import Path
from statistics import quantiles
from typing import Any

from rich.console import Console
from rich.table import Table

__all__ = ["Spread", "arguments", "emit", "environment", "paired_ratio", "positive", "shown", "spread"]


@dataclass(frozen=True, slots=True)
class Spread:
    """A figure measured in several runs, in the unit of the figure."""

    runs: int
    median: float
    low: float
    """The smallest run."""
    high: float
    """The largest run."""
    quartile_range: float
    """Third quartile minus first, interpolated linearly; 0 for a single run."""

    def to_dict(self) -> dict[str, float]:
        """For a record."""
        return asdict(self)


def spread(values: Sequence[float]) -> Spread:
    """Median, range and quartile range of a figure's runs.  ValueError when there is no run."""
    if not len(values):
        raise ValueError("no run, no figure")
    first, median, third = quantiles(values, method="inclusive") if len(values) > 1 else 3 * list(values)
    return Spread(len(values), median, float(min(values)), float(max(values)), third - first)


def paired_ratio(values: Sequence[float], baseline: Sequence[float]) -> Spread:
    """How many times the baseline each run was, pair by pair, as a spread of ratios.

    Run i of both must have been made next to each other: what slowed the machine then slowed both, and
    cancels.  ValueError when the runs do not pair up or a baseline is zero.
    """
    if len(values) != len(baseline):
        raise ValueError(f"{len(values)} runs do not pair up with {len(baseline)}")
    if any(base == 0 for base in baseline):
        raise ValueError("a baseline of zero has no ratio")
    return spread([value / base for value, base in zip(values, baseline, strict=True)])


def positive(text: str) -> int:
    """An option that counts something."""
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text!r} is not a whole number of at least 1")
    return int(text)


def _writable(text: str) -> str:
    """Refuse a file before measuring, so that no figures are lost."""
    file = Path(text)
    if text != "-" and (file.is_dir() or not os.access(file if file.exists() else file.parent, os.W_OK)):
        raise argparse.ArgumentTypeError(f"cannot write {text}; name a file in a folder of yours")
    return text


def arguments(description: str, *, runs: int = 5) -> argparse.ArgumentParser:
    """A parser with the options of all benchmarks; add your own before parsing."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument(
        "--json", metavar="FILE", type=_writable, help="write the record there; - is standard output"
    )
    parser.add_argument("--runs", type=positive, default=runs, help=f"how often to measure (default {runs})")
    parser.add_argument("--quick", action="store_true", help="short runs: does it work, not how fast is it")
    return parser


def environment(*packages: str) -> dict[str, Any]:
    """Where the figures come from: the machine, Python, and the versions of the named packages."""
    return {
        "python": platform.python_version(),
        "platform": platform.platform(),
        "processor": _processor(),
        "cores": len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count(),
        "load_average": [round(load, 2) for load in os.getloadavg()],
        "packages": {name: metadata.version(name) for name in packages},
    }


def shown(spread: Spread, digits: int = 1) -> str:
    """A figure as a table shows it: median, smallest and largest run."""
    return f"{spread.median:,.{digits}f}  ({spread.low:,.{digits}f} .. {spread.high:,.{digits}f})"


def emit(
    options: argparse.Namespace,
    record: dict[str, Any],
    title: str,
    columns: Sequence[str],
    rows: Sequence[Sequence[str]],
) -> None:
    """Show the table, and write the record where --json says.  With ``--json -`` the table goes to
    standard error, so that standard output holds JSON and nothing else."""
    table = Table(*columns, title=title)
    for row in rows:
        table.add_row(*row)
    to_stdout = options.json == "-"
    Console(stderr=to_stdout).print(table)
    text = json.dumps(record, indent=2)
    if to_stdout:
        sys.stdout.write(text + "\n")
    elif options.json:
        Path(options.json).write_text(text + "\n")


def _processor() -> str:
    """The processor's name; on Linux `platform` often has none."""
    try:
        lines = Path("/proc/cpuinfo").read_text().splitlines()
    except OSError:
        return platform.processor()
    names = (line.partition(":")[2].strip() for line in lines if line.startswith("model name"))
    return next(names, platform.processor())
