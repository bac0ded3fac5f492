"""The time and the memory of ``polyarch choose`` for each example, and the time of a change in ``--view``.

The memory is the highest sum of the resident sizes of all its processes, so shared pages count repeatedly.
A change is the formulas' answer for another rate; the page adds a pause of up to 0.2 s for further keys.

    python benchmarks/choosing.py --json out/benchmarks/choosing.json
"""

from __future__ import annotations

import contextlib
import statistics
import subprocess
import sys
import time
from pathlib import Path

import psutil

from common import arguments, emit, environment
from polyarch.api.what_if import Options, WhatIf
from polyarch.report.choice.live_page import Edit

EXAMPLES = Path(__file__).parents[1] / "examples"


def command(file: Path) -> dict[str, float]:
    """Run the command with two workers."""
    words = [sys.executable, "-m", "polyarch", "choose", str(file), "--workers", "2", "--json", "-"]
    began, before, memory = time.monotonic(), sum(psutil.Process().cpu_times()[2:4]), 0
    with psutil.Popen(words, stdout=subprocess.DEVNULL) as process:
        while process.poll() is None:
            with contextlib.suppress(psutil.Error):
                memory = max(memory, sum(one.memory_info().rss for one in [process, *process.children()]))
            time.sleep(0.1)
        if process.poll():
            sys.exit(f"{file.name} has no answer")
    return {
        "seconds": round(time.monotonic() - began, 1),
        "processor_s": round(sum(psutil.Process().cpu_times()[2:4]) - before, 1),
        "memory_mb": round(memory / 1e6),
    }


def changes(file: Path) -> dict[str, float]:
    """Move the rate from a tenth to ten times its value."""
    page, seconds = WhatIf(Options([], {}, {}, most_cores=None)), []
    first = page.estimate(Edit(file.read_text()))
    for factor in 0.1, 0.5, 2, 4, 10:
        began = time.monotonic()
        page.estimate(Edit(first.text, {"rate": str(first.rate * factor)}))
        seconds.append(time.monotonic() - began)
    return {"change_median_s": round(statistics.median(seconds), 2), "change_max_s": round(max(seconds), 2)}


def main() -> None:
    """Measure, show, write."""
    options = arguments(__doc__ or "", runs=1).parse_args()
    files = sorted(EXAMPLES.glob("tool.yaml" if options.quick else "*.yaml"))
    found = [{"example": file.stem, **command(file), **changes(file)} for file in files]
    rows = [[str(value) for value in one.values()] for one in found]
    emit(
        options, {"environment": environment("polyarch"), "examples": found}, "Choosing", list(found[0]), rows
    )


if __name__ == "__main__":
    main()
