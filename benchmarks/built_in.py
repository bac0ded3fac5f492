"""`polyarch check` on every built-in architecture, with each job that it offers.

    python benchmarks/built_in.py RESULTS [--seeds N] [--time SECONDS] [--only NAME,…] [--workers N]

Each check adds a line of JSON to the file RESULTS, and failing schedules are saved beside it.  A second call
with that file goes on after the seeds that have passed, so delete it when the search changes.
The exit code is 1 if any check did not pass, and 3 if --time ended one before its last seed.
"""

from __future__ import annotations

import argparse
import json
import os
import sys
from pathlib import Path
from typing import Any

import polyarch as pa
from polyarch.experiment import catalogue


def check(architecture: str, job: str, first: int, options: argparse.Namespace) -> dict[str, Any]:
    """The line of one check, whose seeds below ``first`` have passed before."""
    began = sum(os.times()[:4])
    record = pa.check(
        architecture,
        job,
        seed=first,
        seeds=options.seeds - first,
        time=options.time,
        workers=options.workers,
        folder=options.results.parent / "failing",
    )
    assert isinstance(record, pa.CheckRecord)
    found = record.violation
    return {
        "architecture": architecture,
        "job": job,
        "exit_code": record.exit_code,
        "seeds": first + record.seeds_tried + len(record.seeds_given_up),
        "processor_s": round(sum(os.times()[:4]) - began, 1),
        "problem": f"{found.kind}: {found.detail} ({found.file})" if found else _doubt(record),
    }


def _doubt(record: pa.CheckRecord) -> str:
    return record.text() if record.exit_code else ""


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("results", type=Path, help="the file of results")
    parser.add_argument("--seeds", type=int, default=1000, help="schedules in each check")
    parser.add_argument("--time", type=float, help="the most seconds for each check")
    parser.add_argument("--only", help="names of architectures, separated by commas")
    parser.add_argument("--workers", type=int, help="processes (default: one for each core)")
    options = parser.parse_args()
    earlier = options.results.read_text().splitlines() if options.results.exists() else []
    known = {(line["architecture"], line["job"]): line for line in map(json.loads, earlier)}
    lines = []
    for name in options.only.split(",") if options.only else catalogue.architectures():
        for job in catalogue.offered(catalogue.architecture(name)):
            line = known.get((name, job.name))
            if line is None or line["exit_code"] or line["seeds"] < options.seeds:
                line = check(name, job.name, line["seeds"] if line and not line["exit_code"] else 0, options)
                with options.results.open("a") as file:
                    print(json.dumps(line), file=file)
            lines.append(line)
            row = "{architecture} {job}: exit code {exit_code}, {seeds} seeds, {processor_s} s. {problem}"
            print(row.format_map(line), flush=True)
    failed = sum(bool(line["exit_code"]) for line in lines)
    short = sum(not line["exit_code"] and line["seeds"] < options.seeds for line in lines)
    print(f"{len(lines)} checks: {failed} did not pass, and {short} ran out of time.")
    return 1 if failed else 3 if short else 0


if __name__ == "__main__":
    sys.exit(main())
