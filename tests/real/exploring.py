"""Lets plain ``break`` explore released applications, and counts the routes that its saved journey writes to.

``make real-exploring`` runs this.  As in ``yardstick.py``, there is no route out of the network namespace.
The explorer presses administrators' buttons, so webhooks, mirrors and update checks are off as well.  The
counts are those of the replay on a fresh copy, so they also show that the saved journey works."""

import argparse
import re
import shutil
import sys
from pathlib import Path

from checkouts import check_out
from users import SEEDED
from yardstick import TITLES, polyarch, record_in, write_figures

from polyarch.own_systems.journeys.exploring.addresses import are_alike, route_of

BY_HAND = {"ihatemoney": 7, "helpdesk": 6, "gitea": 9, "wagtail": 9, "oscar": 11, "wordpress": 13, "kinto": 7}
"""The kinds of write in ``users.py``.  It has at most so many routes."""
ADDED = {
    "helpdesk": {
        "polyarch.yaml": f"login: [{{user: grace, password: {SEEDED}}}, {{user: ada, password: {SEEDED}}}]\n"
    },
    "wagtail": {"polyarch.yaml": f"login: {{user: ada, password: {SEEDED}}}\n"},
    "gitea": {
        "app.ini": "\n[security]\nINSTALL_LOCK = true\nSECRET_KEY = example\nDISABLE_WEBHOOKS = true\n"
        "[repository]\nDISABLE_MIGRATIONS = true\n[mirror]\nENABLED = false\n"
        "[openid]\nENABLE_OPENID_SIGNIN = false\nENABLE_OPENID_SIGNUP = false\n"
    },
}


def explore(name, keep, time_limit):
    folder = keep / name
    shutil.rmtree(folder, ignore_errors=True)
    check_out(name, folder)
    for file, text in ADDED.get(name, {}).items():
        with (folder / file).open("a") as settings:
            settings.write(text)
    options = [
        "--on",
        "local",
        "--time-limit",
        time_limit,
        "--workers",
        "1",
        "--json",
        "explored.json",
        "--full",
    ]
    polyarch(folder, "explored.txt", "break", ".", *options)
    return record_in(folder, "explored")


def figures(name, record):
    reached = record.reached
    writes = (re.split(r"\?| \(", write)[0] for write in reached.writes)
    routes = []
    for route in sorted(route_of(write) for write in writes if not write.startswith("GET ")):
        if not any(are_alike(route, known) for known in routes):
            routes.append(route)
    failed = {*record.dropped, *(gap.request for gap in record.calls.gaps if "of the journey" in gap.reason)}
    return {
        "application": TITLES.get(name, name.title()),
        "routes with a write": len(routes),
        "tables changed": [sum(map(bool, reached.tables.values())), len(reached.tables)],
        "steps that fail in the replay": len(failed),
        "seconds of exploring": round(reached.seconds),
    }


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("applications", nargs="+", choices=BY_HAND)
    parser.add_argument("--keep", type=Path, default=Path("out/explored"), help="the folder for the projects")
    parser.add_argument("--time-limit", default="1s", help="for the experiments after the exploration")
    given = parser.parse_args()
    rows, failed = [], []
    for name in given.applications:
        record = explore(name, given.keep.resolve(), given.time_limit)
        if record and record.reached.writes:
            rows.append(figures(name, record))
            print(f"{BY_HAND[name]} kinds by hand; explored: {rows[-1]}", flush=True)
        else:
            failed.append(name)
    write_figures(given.keep / "exploring.json", rows, "Each row is one run.")
    return f"Nothing was reached in {', '.join(failed)}" if failed else 0


if __name__ == "__main__":
    sys.exit(main())
