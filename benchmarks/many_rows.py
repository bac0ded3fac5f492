"""How the processor time for judging a request grows with the rows that it changes.

    python benchmarks/many_rows.py [ROWS ...]

Each import is learned from two samples.  Then three results are judged: half of its rows, all of them with
later ids, and all of them twice.  The times are in seconds, for all of that.
"""

from __future__ import annotations

import argparse
import json
import time
from collections.abc import Callable

from polyarch.diagnosis.oracle.checkers.work import judge
from polyarch.diagnosis.oracle.observation import Answer, Context, Observation
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.instruments.feeds.feed import Change

SHAPES: dict[str, Callable[[int, int], dict[str, object]]] = {
    "distinct": lambda row, run: {"name": f"item {row}"},
    "alike": lambda row, run: {"state": "new"},
    "grid": lambda row, run: {"shelf": f"s{row // 300}", "slot": f"p{row % 300}"},
    "random": lambda row, run: {"name": f"item {row}", "token": f"t{run}-{row}"},
}


def observe(shape: str, run: int, rows: list[int], first_id: int = 1) -> Observation:
    """An import of these rows."""
    changes = (
        Change("db", "items", "row", str(key), None, json.dumps({"id": key, **SHAPES[shape](row, run)}))
        for key, row in enumerate(rows, first_id)
    )
    return Observation(answers=(Answer("POST /imports", "accepted"),), changes=tuple(changes), rewound=True)


def measure(shape: str, size: int) -> float:
    """The seconds for one import."""
    rows = [*range(size)]
    samples = [observe(shape, run, rows) for run in (0, 1)]
    results = observe(shape, 2, rows[: size // 2]), observe(shape, 3, rows, 8), observe(shape, 4, rows * 2)
    begin = time.process_time()
    usual = Usual(Context(feeds=("db",)), samples)
    outcomes = [judge(usual, seen).outcome for seen in results]
    assert outcomes == ["partial", "once", "twice"], (shape, outcomes)
    return time.process_time() - begin


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("rows", nargs="*", type=int, default=[1000, 10_000, 100_000])
    sizes = parser.parse_args().rows
    print(f"{'rows':>8}", *(f"{shape:>9}" for shape in SHAPES))
    for size in sizes:
        print(f"{size:8,}", *(f"{measure(shape, size):9.2f}" for shape in SHAPES), flush=True)


if __name__ == "__main__":
    main()
