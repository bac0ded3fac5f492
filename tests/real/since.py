"""The table of ``--since`` on pairs of consecutive releases.

It fails if an unsafe pair is cleared, or if less than five sixths of the verdicts are those of
``reproduce_releases.py``."""

import argparse
import shlex
import shutil
import subprocess
import sys
import time
from pathlib import Path

from checkouts import HERE
from moves import CELLS
from rich.console import Console
from rich.table import Table
from yardstick import TITLES, polyarch, record_in, write_figures

from releases import CHOICES, PAIRS, ROLLBACK, ROLLS_OUT, STAGES, environment_of, image_of, lay_out, verdict


def measure(pair, on, folder):
    """Whether each stage works, the seconds that the command took, and those beside starts and migration."""
    if (folder / "old").exists():  # from an earlier time
        shutil.rmtree(folder)
    lay_out(pair, folder, on=on)
    if on == "docker":
        for release in pair.releases.values():
            arguments = [HERE / "kinto_image.py", environment_of(release), image_of(release)]
            subprocess.run([sys.executable, *arguments], check=True)
    user, start = shlex.join([sys.executable, str(HERE / "journeys.py"), pair.application]), time.monotonic()
    polyarch(
        folder / "new", "since.txt",
        "break", ".", "--on", on, "--tests", user, "--since", "../old", "--json", "since.json",
    )  # fmt: skip
    record = record_in(folder / "new", "since")
    works = {stage: row.works for stage, row in zip(STAGES, record.moves)} if record else {}
    beside = f"{record.calls.seconds - record.calls.seconds_starting:.0f}" if record else "-"
    return works, time.monotonic() - start, beside


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("pairs", nargs="+", choices=CHOICES)
    parser.add_argument("--keep", type=Path, default=Path("out/real"))
    given = parser.parse_args()
    table = Table(
        "", "since", "truth", "verdict", "rolls back", "verdict", "seconds", "beside starts", box=None
    )
    rows, wrong, cleared = [], [], []
    for choice in given.pairs:
        print(f"{choice} …", flush=True)
        name, _, on = choice.partition(":")
        pair = PAIRS[name]
        works, seconds, beside = measure(pair, on or "local", given.keep.resolve() / choice.replace(":", "-"))
        found = verdict(works) if works else "no answer"
        rollback = CELLS["yes" if pair.rolls_back else "no"], CELLS[works.get(ROLLBACK, "untried")]
        table.add_row(choice, pair.old, pair.truth, found, *rollback, f"{seconds:.0f}", beside)
        title = TITLES.get(pair.application, pair.application.title())
        upgrade = f"{title} {pair.old} to {name.rpartition('-')[2]}"
        rows.append({"upgrade": upgrade, "without Polyarch": pair.truth, "`--since`": found})
        if found != pair.truth:
            wrong.append(choice)
            cleared += [choice] if found == ROLLS_OUT else []
    Console(markup=False, width=120).print(table)
    write_figures(given.keep / "upgrades.json", rows, "Each row is one run.")
    print(f"The projects, answers and records are in {given.keep}.")
    if cleared:
        return f"These are unsafe, but were cleared: {', '.join(cleared)}"
    return f"These fall short: {', '.join(wrong)}" if 6 * len(wrong) > len(given.pairs) else 0


if __name__ == "__main__":
    sys.exit(main())
