"""The table of what ``polyarch choose`` answers for released applications, after one use of each.

It fails unless seven in nine get an architecture, and a verdict on whether they work there."""

import argparse
import math
import shlex
import shutil
import sys
import time
from pathlib import Path

import msgspec
from checkouts import HERE, check_out
from moves import USERS
from rich.console import Console
from rich.table import Table
from yardstick import NAMES, polyarch

from polyarch.experiment.results.choice import Choice

NEEDS = "--rate", "100", "--survive", "any"


def measure(name, keep):
    """The record, or None, and the seconds from the end of the journey to the answer."""
    folder = keep / f"{name}-plan"
    if (folder / "plan.txt").exists():  # from an earlier time
        shutil.rmtree(folder)
    check_out(name, folder)
    user = shlex.join([sys.executable, str(HERE / "users.py"), USERS.get(name, name)])
    file, ended = folder / "plan.json", keep / f"{name}-plan-ended"
    user = shlex.join(["sh", "-c", f'{user} && touch "$0"', str(ended)])
    polyarch(folder, "plan.txt", "choose", ".", "--on", "local", "--tests", user, *NEEDS, "--json", file.name)
    if not file.exists() or "--tests ended" in (folder / "plan.txt").read_text():
        return None, math.nan
    return msgspec.json.decode(file.read_bytes(), type=Choice), time.time() - ended.stat().st_mtime


def verdict(choice):
    """Empty if there is no answer."""
    if not (choice and choice.best):
        return ""
    if choice.obstacles:
        return "; ".join(choice.obstacles)
    return "" if choice.undecided else "nothing"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("applications", nargs="+", choices=NAMES)
    parser.add_argument("--keep", type=Path, default=Path("out/real"))
    given = parser.parse_args()
    table, failed = Table("", "choice", "machines", "cost", "what must change", "seconds", box=None), []
    for name in given.applications:
        print(f"{name} …", flush=True)
        choice, seconds = measure(name, given.keep.resolve())
        best = choice and choice.best
        size = (best.architecture, str(best.machines), f"{best.cost:,.0f}") if best else ("-",) * 3
        table.add_row(name, *size, verdict(choice) or "?", f"{seconds:.0f}")
        failed += [] if verdict(choice) else [name]
    Console(markup=False, width=110).print(table)
    return f"These get no answer: {', '.join(failed)}" if 9 * len(failed) > 2 * len(given.applications) else 0


if __name__ == "__main__":
    sys.exit(main())
