"""Breaks released applications: with ``--tests``, and from the unedited file that ``init`` writes.

``make real`` installs the applications and runs this.  Polyarch, the application and its user run in a
network namespace without a route out.  It fails if no write is tested, or if a harm that ``known.py`` lists
is missed.  A kind of write is *tested* if it met a fault and a race, and *decided* if no doubt remains.
Both ways are measured against the kinds that ``--tests`` showed, so what the file lacks is untested."""

import argparse
import json
import os
import platform
import re
import shlex
import shutil
import subprocess
import sys
from collections import Counter
from pathlib import Path

import msgspec
from checkouts import HERE, PROGRAMS, check_out
from known import KNOWN
from rich.console import Console
from rich.table import Table
from users import PASSWORD

from polyarch.diagnosis.findings.record import OF_WRITES, Diagnosis
from polyarch.experiment.workers.pool import cores
from polyarch.report.own_system.findings import by_cause

NAMES = sorted(folder.name for folder in (HERE / "projects").iterdir())
TITLES = {
    "wordpress": "WordPress",
    "ihatemoney": "I Hate Money",
    "parse": "Parse Server",
    "helpdesk": "django-helpdesk",
}


def polyarch(folder, log, *arguments):
    """Returns the exit code."""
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
    with (folder / log).open("w") as out:
        variables = {**os.environ, "PATH": path, "COLUMNS": "80", "POLYARCH_PROGRESS": "60"}
        ended = subprocess.run([*words, *arguments], cwd=folder, env=variables, stdout=out)
    return ended.returncode


def measure(choice, keep):
    """The rows of an application, each with whether it is as it must be."""
    name, _, on = choice.partition(":")
    folder, system = keep / choice.replace(":", "-"), ["compose.yaml", "--on", on or "local"]
    if (folder / "tests.txt").exists() or (folder / "init.txt").exists():  # from an earlier time
        shutil.rmtree(folder)
    check_out(name, folder)
    user = shlex.join([sys.executable, str(HERE / "users.py"), name])
    yield broken(name, folder, "tests", *system, "--tests", user)
    status = polyarch(folder, "init.txt", "init", *system, "--tests", user, "-o", "draft.yaml")
    if status or "--tests ended" in (folder / "init.txt").read_text():
        yield ["file", "no draft"], False
        return
    draft = (folder / "draft.yaml").replace(folder / "polyarch.yaml")
    assert PASSWORD.split()[1] not in draft.read_text(), f"{draft} holds the user's password"
    yield broken(name, folder, "file", *system)


def broken(name, folder, way, *arguments):
    polyarch(folder, f"{way}.txt", "break", *arguments, "--json", f"{way}.json")
    record = record_in(folder, way)
    if record is None:
        return [way, "no answer"], False
    findings, writes, cases = record.findings, record.calls.tested, KNOWN.get(name, ())
    true = [one for one in findings if any(case.matches(one) for case in cases)]
    found = {(case.kind, case.harm) for case in cases if any(map(case.matches, findings))}
    missed = {(case.kind, case.harm) for case in cases if case.harm} - found
    for kind, harm in sorted(missed):
        print(f"  missed ({kind}): {harm}")
    errors = (f"{some} of {whole} {label}" for label, (some, whole) in errors_by_label(record, cases).items())
    print(f"  errors ({way}): {', '.join(errors)}")
    shown = record_in(folder, "tests") or record
    wanted = Counter(kind_of(one) for one in shown.calls.tested)
    untested = wanted - Counter(kind_of(one) for one in writes if one.faults and one.races)
    for request in untested.elements():
        print(f"  untested ({way}): {request}")
    tested = wanted.total() - untested.total()
    decided = sum(all(record.verdict(one.request, kind) != "open" for kind in OF_WRITES) for one in writes)
    row = [
        way, f"{tested} of {wanted.total()}", str(decided), kinds(true),
        kinds([one for one in findings if one not in true]), f"{record.calls.seconds:.0f}",
    ]  # fmt: skip
    answer = (folder / f"{way}.txt").read_text()
    return row, bool(tested and not missed and "--tests ended" not in answer and answer.count("\n") <= 100)


def errors_by_label(record, cases):
    """The errors and all findings of each label.  Those with one cause count once, as in the answer."""
    severities = {"harmful": [], "harmless": [], "unlabelled": []}
    for group in (group for group in by_cause(record) if group[0].is_about_a_write):
        harms = [case.harm for case in cases if any(map(case.matches, group))]
        label = "harmful" if any(harms) else "harmless"
        severities[label if harms else "unlabelled"].append(group[0].severity)
    return {label: [own.count("error"), len(own)] for label, own in severities.items()}


def figures(name, folder):
    """An application's row in the manual, from its run with ``--tests``."""
    record = record_in(folder, "tests")
    errors, writes = errors_by_label(record, KNOWN.get(name, ())), record.calls.tested
    return {
        "application": TITLES.get(name, name.title()),
        "kinds of write": len(writes),
        "tested": sum(bool(one.faults and one.races) for one in writes),
        "harmful findings that are errors": errors["harmful"],
        "harmless findings that are errors": errors["harmless"],
        "errors without a label": errors["unlabelled"][0],
        "seconds": round(record.calls.seconds),
    }


def write_figures(file, rows, note):
    """A record for ``docs/figures``."""
    environment = {"python": platform.python_version(), "cores": cores()}
    file.write_text(json.dumps({"environment": environment, "note": note, "rows": rows}, indent=2) + "\n")


def record_in(folder, way):
    file = folder / f"{way}.json"
    return msgspec.json.decode(file.read_bytes(), type=Diagnosis) if file.exists() else None


def kind_of(write):
    """Its name without the numbers that may differ between two uses."""
    return re.sub(r"\b\d+\b", "*", write.request.partition(" (")[0])


def kinds(findings):
    found = [one.kind for one in findings]
    return ", ".join(f"{found.count(kind)} {kind}" for kind in dict.fromkeys(found)) or "-"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("applications", nargs="+", choices=[*NAMES, "kinto:docker"])
    parser.add_argument("--keep", type=Path, default=Path("out/real"), help="the folder for the projects")
    given = parser.parse_args()
    if "kinto:docker" in given.applications:
        subprocess.run([sys.executable, HERE / "kinto_image.py", PROGRAMS], check=True)
    table = Table("", "", "tested", "decided", "known to be true", "other findings", "seconds", box=None)
    failed = []
    for choice in given.applications:
        print(f"{choice} …", flush=True)
        for row, is_good in measure(choice, given.keep.resolve()):
            table.add_row(choice, *row)
            failed += [] if is_good else [f"{choice} ({row[0]})"]
    Console(markup=False, width=shutil.get_terminal_size((130, 24)).columns).print(table)
    answered = (
        name for name in given.applications if name in NAMES and record_in(given.keep / name, "tests")
    )
    rows = [figures(name, given.keep / name) for name in answered]
    note = "Each row is one run with `--tests`, and its seconds begin at the end of the journey."
    write_figures(given.keep / "released.json", rows, note)
    print(f"The drafts, answers and records are in {given.keep}.")
    return f"These fall short: {', '.join(failed)}" if failed else 0


if __name__ == "__main__":
    sys.exit(main())
