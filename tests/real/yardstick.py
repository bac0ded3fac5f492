"""Shows released applications to ``polyarch init`` once, runs the unedited drafts, and prints a row for each.

``make real`` installs the applications and runs this.  Polyarch, the application and its user run in a
network namespace without a route out.  It fails if a draft reaches no write, if no call is broken, or if a
harm that ``known.py`` lists is missed.  A kind of finding is decided unless it stands under "not tested";
"more twice" means that one was found, and that others may have gone unnoticed."""

import argparse
import json
import os
import shlex
import shutil
import subprocess
import sys
import time
from pathlib import Path

import msgspec
from known import KNOWN
from rich.console import Console
from rich.table import Table
from users import PASSWORD

from polyarch.diagnosis.calls.record import Calls

HERE = Path(__file__).resolve().parent
PROGRAMS = HERE.parents[1] / ".venv-real"
NAMES = sorted(folder.name for folder in (HERE / "projects").iterdir())


def polyarch(folder, log, *arguments):
    """Returns the exit code and the seconds."""
    private = ["unshare", "--net", *(["--map-root-user"] if os.geteuid() else [])]
    words = [
        *private,
        "sh",
        "-c",
        'ip link set lo up && exec "$@"',
        "-",
        Path(sys.executable).with_name("polyarch"),
    ]
    path = f"{PROGRAMS}/bin:{os.environ['PATH']}:/usr/sbin:{PROGRAMS}/conda/bin"
    began = time.monotonic()
    with (folder / log).open("w") as out:
        variables = {**os.environ, "PATH": path, "COLUMNS": "80", "POLYARCH_PROGRESS": "60"}
        ended = subprocess.run([*words, *arguments], cwd=folder, env=variables, stdout=out)
    return ended.returncode, round(time.monotonic() - began)


def measure(choice, keep):
    """The row of an application, and whether it is as it must be."""
    name, _, on = choice.partition(":")
    folder, system = keep / choice.replace(":", "-"), ["compose.yaml", "--on", on or "local"]
    if (folder / "init.txt").exists():  # from an earlier time
        shutil.rmtree(folder)
    shutil.copytree(HERE / "projects" / name, folder)
    user = shlex.join([sys.executable, str(HERE / "users.py"), name])
    status, drafting = polyarch(folder, "init.txt", "init", *system, "--traffic", user, "-o", "draft.yaml")
    if status or "--traffic ended" in (folder / "init.txt").read_text():
        return [choice, "no", "", "", "", "", str(drafting), ""], False
    draft = (folder / "draft.yaml").replace(folder / "polyarch.yaml")
    assert PASSWORD.split()[1] not in draft.read_text(), f"{draft} holds the user's password"
    _, running = polyarch(folder, "answer.txt", "run", *system, "--quick", "--json", "record.json")
    if not (folder / "record.json").exists():
        return [choice, "no", "", "", "", "", f"{drafting} + {running}", ""], False
    record = json.loads((folder / "record.json").read_text())
    findings, calls = record["findings"] or [], record.get("calls") or {}
    writes = any(
        not one["request"].startswith("GET ") and not one.get("no_verdict")
        for one in record["proof"]["asked"]
    )
    cases = KNOWN.get(name, ())
    true = [one for one in findings if any(case.matches(one) for case in cases)]
    found = {(case.kind, case.harm) for case in cases if any(map(case.matches, findings))}
    missed = {(case.kind, case.harm) for case in cases if case.harm} - found
    for kind, harm in sorted(missed):
        print(f"  missed ({kind}): {harm}")
    known = msgspec.convert(calls, Calls)
    untested = [kind for kind in ("lost", "twice", "partial", "race") if known.unknown(kind)]
    untested = [f"more {kind}" if kind in (one["kind"] for one in findings) else kind for kind in untested]
    untested += record.get("undecided", ())
    lines = len((folder / "answer.txt").read_text().splitlines())
    row = [
        choice, "yes" if writes else "no", str(calls.get("hit", 0)), kinds(true),
        kinds([one for one in findings if one not in true]), "; ".join(one[:80] for one in untested) or "-",
        f"{drafting} + {running}", str(lines),
    ]  # fmt: skip
    return row, bool(writes and calls.get("hit") and not missed and lines <= 100)


def kinds(findings):
    found = [one["kind"] for one in findings]
    return ", ".join(f"{found.count(kind)} {kind}" for kind in dict.fromkeys(found)) or "-"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("applications", nargs="+", choices=[*NAMES, "kinto:docker"])
    parser.add_argument("--keep", type=Path, default=Path("out/real"), help="the folder for the projects")
    given = parser.parse_args()
    if "kinto:docker" in given.applications:
        subprocess.run([sys.executable, HERE / "kinto_image.py", PROGRAMS], check=True)
    table = Table(
        "",
        "write",
        "calls broken",
        "known to be true",
        "other findings",
        "not tested",
        "seconds: init + run",
        "lines",
        box=None,
    )
    failed = []
    for choice in given.applications:
        print(f"{choice} …", flush=True)
        row, is_good = measure(choice, given.keep.resolve())
        table.add_row(*row)
        failed += [] if is_good else [choice]
    Console(markup=False, width=shutil.get_terminal_size((130, 24)).columns).print(table)
    print(f"The drafts, answers and records are in {given.keep}.")
    return f"These fall short: {', '.join(failed)}" if failed else 0


if __name__ == "__main__":
    sys.exit(main())
