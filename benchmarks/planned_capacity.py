"""The capacity that ``polyarch choose`` derives from one use of a released application, beside a live run.

One script is both that use and, under new names, each visit of the live run, so they have the same mix.  The
live application runs without Polyarch, in namespaces of its own, and eight clients keep it busy.  They share
its cores, so the prediction is for the cores that they leave.  If the plan says that a program uses one
core, it is loaded both as it is and with a process for each core.

It needs what ``make real`` installs, and an idle machine."""

from __future__ import annotations

import itertools
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, cast

from common import arguments, emit, environment

sys.path.append(str(Path(__file__).resolve().parents[1] / "tests/real"))
import journeys
from checkouts import check_out
from users import PASSWORD

from releases import replace

CLIENTS, WARMING, SECONDS = 8, 10.0, 20.0
PROCESSES = {"helpdesk": "WEB_CONCURRENCY", "ihatemoney": "WEB_CONCURRENCY", "parse": "PARSE_SERVER_CLUSTER"}
"""The variable that sets their number.  Kinto's server has none, and WordPress has four workers already."""


def parse(site: Any, name: str) -> Any:
    user, sightings = journeys.Visitor(site), "/parse/classes/Sighting"
    user.session.headers["X-Parse-Application-Id"] = "birds"
    account = user.send("POST", "/parse/users", json={"username": name, "password": PASSWORD}).json()
    user.session.headers["X-Parse-Session-Token"] = account["sessionToken"]
    made = user.send("POST", sightings, json={"title": "Herons at dawn", "count": 2}).json()
    sighting = f"{sightings}/{made['objectId']}"
    user.send("PUT", sighting, json={"count": {"__op": "Increment", "amount": 1}})
    user.send("PUT", sighting, json={"status": "confirmed"})
    user.send("GET", sighting, "confirmed")
    user.send("DELETE", sighting)
    return lambda: user.send("POST", "/parse/logout")


def wordpress(site: Any, _: str) -> Any:
    reader = journeys.Visitor(site)
    for page in "/", "/?s=welcome", "/?rest_route=/wp/v2/posts":  # these never redirect to a permalink
        reader.send("GET", page, "Hello world")
    return lambda: reader.send("GET", "/?s=example", "Sample Page")


VISITS = {**journeys.JOURNEYS, "parse": parse, "wordpress": wordpress}


def lay_out(name: str, folder: Path) -> None:
    check_out(name, folder)
    if name == "helpdesk":  # each visit adds a user
        replace(folder / "polyarch.yaml", "is_staff=True", "is_staff=True, is_superuser=True")
    if name == "ihatemoney":  # all clients log in from one address
        replace(folder / "ihatemoney.cfg", "SECRET_KEY", "RATELIMIT_ENABLED = False\nSECRET_KEY")


def use(name: str) -> None:
    """The command of ``--tests``."""
    site = journeys.Site(itertools.repeat(os.environ["POLYARCH_URL"]))
    if name == "wordpress":
        account = {"user_name": "ada", "admin_email": "ada@example.com", "blog_public": 0}
        form = {"weblog_title": "Notes", "admin_password": PASSWORD, "admin_password2": PASSWORD, **account}
        journeys.Visitor(site).send("POST", "/wp-admin/install.php?step=2", "Success", data=form)
    VISITS[name](site, "herons")()


def load(name: str, scale: float) -> None:
    """Start the application in this folder, saturate it, and print the figures.  A failed request raises."""
    from servers import start_project

    from polyarch.runtimes.processors import Elsewhere

    address, numbers = start_project(name, proxied=False).base, itertools.count()

    def client(until: float) -> int:
        """Only whole visits have the right mix."""
        site = journeys.Site(itertools.repeat(address))
        while time.monotonic() < until:
            VISITS[name](site, f"herons{next(numbers)}")()
        return int(site.requests)

    def saturate(seconds: float) -> dict[str, float | None]:
        with ThreadPoolExecutor(CLIENTS) as pool, (elsewhere := Elsewhere()).watch():
            began, spent = time.monotonic(), time.process_time()
            requests = sum(pool.map(client, [began + seconds] * CLIENTS))
            elapsed, spent = time.monotonic() - began, time.process_time() - spent
        return {"per_s": requests / elapsed, "client_cores": spent / elapsed, "others": elsewhere.percent}

    saturate(scale * WARMING)
    print(json.dumps(saturate(scale * SECONDS)))


def live(name: str, folder: Path, variables: dict[str, str], scale: float) -> dict[str, float]:
    from reproduce import PRIVATE

    lay_out(name, folder)
    command = [*PRIVATE, sys.executable, __file__, "--load", name, str(scale)]
    if name == "ihatemoney" and variables:  # or each worker would migrate the empty database
        variables = {**variables, "GUNICORN_CMD_ARGS": "--preload"}
    with (folder / "live.log").open("w") as log:
        printed = subprocess.check_output(command, cwd=folder, env=os.environ | variables, stderr=log)
    return cast("dict[str, float]", json.loads(printed.splitlines()[-1]))


def planned(name: str, folder: Path) -> tuple[float, float | None]:
    """Requests a second: for each core of one server, and for a process that uses only one core."""
    from yardstick import polyarch

    from polyarch.choosing.applications.layout import Layout, Tier
    from polyarch.choosing.applications.model.demands import Resource
    from polyarch.choosing.applications.model.model import Model
    from polyarch.choosing.applications.reader import read

    lay_out(name, folder)
    user = shlex.join([sys.executable, __file__, "--use", name])
    options = "--on", "local", "--tests", user, "--rate", "1", "--json", "plan.json"
    polyarch(folder, "plan.txt", "choose", ".", "one_server", *options)
    application = read(folder / ".polyarch/application.yaml")
    model, server = Model(application), Tier("server")
    work = model.demands(Layout("one_server", ("",), sizes=((server, 1),))).work
    processes = [application.rate / one.load for resource, one in work.items() if resource.kind == "process"]
    return application.rate / work[Resource(server)].load, min(processes, default=None)


def compare(name: str, folder: Path, scale: float) -> list[dict[str, Any]]:
    cores, (per_core, single) = len(os.sched_getaffinity(0)), planned(name, folder / "plan")
    setups: dict[str, dict[str, str]] = {"as it is": {}}
    if single and name in PROCESSES:
        setups["a process for each core"] = {PROCESSES[name]: str(cores)}
    rows = []
    for number, (setup, variables) in enumerate(setups.items()):
        seen = live(name, folder / f"live-{number}", variables, scale)
        predicted = per_core * (cores - seen["client_cores"])
        if single and not variables:
            predicted = min(predicted, single)
        row = {"application": name, "setup": setup, "predicted_per_s": predicted, "one_core_per_s": single}
        rows.append(row | seen)
        print(rows[-1], file=sys.stderr, flush=True)
    return rows


def main() -> int:
    parser = arguments(__doc__, runs=1)
    parser.add_argument("applications", nargs="*", default=[*VISITS], help=", ".join(VISITS))
    parser.add_argument("--keep", type=Path, help="the folder for the projects, their answers and their logs")
    options, results = parser.parse_args(), []
    with tempfile.TemporaryDirectory() as temporary:
        for name, run in itertools.product(options.applications, range(options.runs)):
            folder = Path(options.keep or temporary, f"{name}-capacity-{run}").resolve()
            if (folder / "plan/plan.txt").exists():  # from an earlier time
                shutil.rmtree(folder)
            results += compare(name, folder, 0.3 if options.quick else 1.0)
    rows = [
        [
            row["application"], row["setup"], f"{row['predicted_per_s']:.1f}", f"{row['per_s']:.1f}",
            f"{row['predicted_per_s'] / row['per_s'] - 1:+.0%}",
            f"{row['client_cores']:.2f}", f"{row['others']:.0f} %",
        ]
        for row in results
    ]  # fmt: skip
    columns = [
        "",
        "setup",
        "plan",
        "live",
        "error",
        "clients' cores",
        "other programs",
    ]
    emit(options, {"environment": environment(), "capacities": results}, "Requests a second", columns, rows)
    return 0


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["--use", application]:
            use(application)
        case ["--load", application, factor]:
            load(application, float(factor))
        case _:
            raise SystemExit(main())
