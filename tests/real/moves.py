"""The table of released applications in the architectures of ``--as``.

It fails for a NO that ``reproduce_moves.py`` does not show, for a known one that is missed, and if less than
four fifths of the applicable cells are decided."""

import argparse
import shlex
import shutil
import sys
from pathlib import Path

from checkouts import HERE, check_out
from reproduce_moves import BROKEN
from rich.console import Console
from rich.table import Table
from yardstick import polyarch, record_in

from polyarch.diagnosis.checks.architectures.local_state import SHARED_SQLITE

USERS = {"wagtail": "wagtail_with_an_upload", "gitea-ha": "installed_gitea"}
CELLS = {"yes": "yes", "if": "if", "no": "NO", "unknown": "?", "untried": "-"}


def measure(name, moves, keep):
    folder = keep / f"{name}-as"
    if (folder / "as.txt").exists():  # from an earlier time
        shutil.rmtree(folder)
    check_out(name, folder)
    user = shlex.join([sys.executable, str(HERE / "users.py"), USERS.get(name, name)])
    polyarch(
        folder, "as.txt", "break", ".", "--on", "local", "--tests", user, "--as", moves, "--json", "as.json"
    )
    return record_in(folder, "as")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("applications", nargs="*")
    parser.add_argument("--as", dest="moves", default="all")
    parser.add_argument("--keep", type=Path, default=Path("out/real"))
    given = parser.parse_args()
    names = [*given.applications, *(["gitea-ha"] if "gitea" in given.applications else [])]
    records = {name: measure(name, given.moves, given.keep.resolve()) for name in names}
    failed = [f"{name} gives no answer" for name, record in records.items() if not record]
    records = {name: record for name, record in records.items() if record}
    columns = dict.fromkeys(row.name for record in records.values() for row in record.moves)
    table = Table("", *columns, "seconds", box=None)
    for name, record in records.items():
        cells = (f"{CELLS[row.works]} ({row.seconds:.0f} s)" for row in record.moves)
        table.add_row(name, *cells, f"{record.calls.seconds:.0f}")
        for row in record.moves:
            causes = {finding.cause for finding in record.findings if finding.move == row.name}
            is_refused = row.works == "no" and causes != {SHARED_SQLITE}  # that needs no reproduction
            if is_refused != ((name, row.name) in BROKEN):
                failed.append(f"{name} as {row.name}")
    Console(markup=False, width=110).print(table)
    applicable = [row.works for record in records.values() for row in record.moves if row.works != "untried"]
    if 5 * applicable.count("unknown") > len(applicable):
        failed.append("too few cells are decided")
    return f"These fall short: {', '.join(failed)}" if failed else 0


if __name__ == "__main__":
    sys.exit(main())
