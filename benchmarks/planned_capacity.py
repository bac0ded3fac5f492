"""The capacity that ``polyarch choose`` derives from one use of an application, beside a live run.

One script is both that use and, under new names, each visit of the live run, so they have the same mix.  The
live application runs without Polyarch, in namespaces of its own, and eight clients keep it busy.  They share
its cores, so the prediction is for the cores that they leave.  The exit code is 1 if the median error of an
application is above 25 %, or if ``--busy`` changes a plan by more than that.

With ``--usual-mix``, ``choose`` assumes its default mix.  A visit then has nine writes for each password, and
the live clients repeat its reads until they are 90 % of the requests.

By default there is one application each in Python, Node.js, PHP and Java.  The last is ``library/``, which
was written for this.  It needs what ``make real`` installs, Java 25, Maven, and an idle machine."""

from __future__ import annotations

import contextlib
import http.client
import itertools
import json
import os
import random
import re
import shlex
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from argparse import Namespace
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, cast

import psutil

from common import arguments, emit, environment

sys.path.append(str(Path(__file__).resolve().parents[1] / "tests/real"))
import journeys
from checkouts import check_out
from users import PASSWORD

from releases import replace

CLIENTS, SECONDS, TOLERANCE = 8, 20.0, 0.25
STRETCHES = 3
"""Live loads of ``SECONDS`` each.  Their range shows how steady the machine is."""
RATE, READS_PER_OTHER = 300, 9
"""The requests a second of each plan, and the reads for each other request in the usual mix."""
SPIN = "import os\nparent = os.getppid()\nwhile os.getppid() == parent: pass"
WARMING, LONGEST_WARMING, COMPILING = 8.0, 240.0, 0.05
"""The live warm-up is repeated until a JVM's compilers take less than this share of the servers' time."""
LIBRARY = Path(__file__).with_name("library")
JAR = Path(__file__).resolve().parents[1] / "out/library/target/library.jar"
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


def library(site: Any, name: str) -> Any:
    """Its client is lighter than ``requests``, which would be busier than this server."""
    connection = http.client.HTTPConnection(next(site.addresses).removeprefix("http://"), timeout=120)

    def send(method: str, path: str, body: object = None) -> bytes:
        site.requests += 1
        connection.request(
            method, path, body and json.dumps(body).encode(), {"Content-Type": "application/json"}
        )
        answer = connection.getresponse()
        if answer.status != 200:
            raise journeys.StepError(f"{method} {path} gives {answer.status}")
        return answer.read()

    for path in "/books?page=0", "/books?page=1", "/search?title=heron+1":
        send("GET", path)
    loan = json.loads(send("POST", "/loans", {"reader": name, "bookId": 7}))["id"]
    send("GET", f"/loans/{loan}")
    send("DELETE", f"/loans/{loan}")
    return connection.close


class Site(journeys.Site):
    """Counts the reads of its ``Reader``, who sends each ``repeats`` times on average."""

    def __init__(self, address: str, repeats: float = 1.0) -> None:
        super().__init__(itertools.repeat(address))
        self.repeats, self.reads = repeats, 0


class Reader(journeys.Visitor):
    def send(self, method: str, path: str, shows: str = "", **body: Any) -> Any:
        for _ in range(int(self.site.repeats + random.random()) if method == "GET" else 1):
            self.site.reads += method == "GET"
            answer = super().send(method, path, shows, **body)
        return answer


def usual_kinto(site: Site, name: str) -> Any:
    Reader(site).send("PUT", f"/v1/accounts/{name}", json={"data": {"password": PASSWORD}})
    user, collections = Reader(site, (name, PASSWORD)), f"/v1/buckets/{name}/collections"
    user.send("POST", "/v1/buckets", json={"data": {"id": name}})
    user.send("POST", collections, json={"data": {"id": "sightings"}})
    records = f"{collections}/sightings/records"
    for title in "Herons", "Otters", "Swifts":
        made = user.send("POST", records, json={"data": {"title": title}}).json()["data"]
        user.send("PATCH", record := f"{records}/{made['id']}", json={"data": {"status": "confirmed"}})
    user.send("GET", record, "confirmed")
    user.send("DELETE", record)
    return lambda: user.send("GET", records, "Otters")


def usual_ihatemoney(site: Site, name: str) -> Any:
    user, bills = Reader(site), f"/{name}/"
    user.submit("/create", id=name, name="Herons", password=PASSWORD, contact_email="ada@example.com")
    for member in "Ada", "Grace", "Edsger":
        page = user.submit(f"{bills}members/add", member, name=member)
    ada = re.findall(r'<option[^>]* value="(\d+)">Ada<', page.text)[0]
    for what in "Binoculars", "Boots", "Maps":
        page = user.submit(f"{bills}add", what, what=what, amount="120", payer=ada)
    for bill in dict.fromkeys(re.findall(rf"{bills}edit/\d+", page.text)):
        user.submit(bill, "140.00", amount="140")
    return lambda: user.send("GET", f"{bills}history", "Binoculars")


VISITS = {
    "journey": {**journeys.JOURNEYS, "parse": parse, "wordpress": wordpress, "library": library},
    "usual": {"kinto": usual_kinto, "ihatemoney": usual_ihatemoney},
}
"""By mix and application."""


def lay_out_the_library(folder: Path) -> None:
    if not JAR.exists():
        shutil.copytree(LIBRARY, JAR.parents[1], dirs_exist_ok=True)
        subprocess.run(["mvn", "--batch-mode", "--quiet", "package"], cwd=JAR.parents[1], check=True)
    folder.mkdir(parents=True)
    for file in JAR, LIBRARY / "compose.yaml":
        shutil.copy(file, folder)


def lay_out(name: str, folder: Path) -> None:
    if name == "library":
        lay_out_the_library(folder)
        return
    check_out(name, folder)
    if name == "helpdesk":  # each visit adds a user
        replace(folder / "polyarch.yaml", "is_staff=True", "is_staff=True, is_superuser=True")
    if name == "ihatemoney":  # all clients log in from one address
        replace(folder / "ihatemoney.cfg", "SECRET_KEY", "RATELIMIT_ENABLED = False\nSECRET_KEY")


def install_wordpress(site: Any) -> None:
    account = {"user_name": "ada", "admin_email": "ada@example.com", "blog_public": 0}
    form = {"weblog_title": "Notes", "admin_password": PASSWORD, "admin_password2": PASSWORD, **account}
    journeys.Visitor(site).send("POST", "/wp-admin/install.php?step=2", "Success", data=form)


def server_seconds() -> float:
    """The processor time of all else in this namespace, with that of processes which have ended."""
    others = (process for process in psutil.process_iter(["cpu_times"]) if process.pid != os.getpid())
    return float(sum(sum(process.info["cpu_times"][:4]) for process in others))


def use(name: str, mix: str) -> None:
    """The command of ``--tests``."""
    site = Site(os.environ["POLYARCH_URL"])
    if name == "wordpress":
        install_wordpress(site)
    VISITS[mix][name](site, "herons")()


def load(name: str, mix: str, scale: float) -> None:
    """Start the application in this folder, saturate it, and print the figures.  An error ends it."""
    from servers import start_servers

    from polyarch.diagnosis.capacity.compilers import compiled_between, compilers
    from polyarch.runtimes.processors import Elsewhere

    port, _ = start_servers(name, proxied=False)
    address, numbers = f"http://localhost:{port}", itertools.count()
    if name == "wordpress":
        install_wordpress(Site(address))
    visit, repeats = VISITS[mix][name], 1.0
    if mix == "usual":
        visit(first := Site(address), "herons")()
        repeats = READS_PER_OTHER * (first.requests - first.reads) / first.reads

    def client(until: float) -> Site:
        """Only whole visits have the right mix."""
        site = Site(address, repeats)
        while time.monotonic() < until:
            try:
                visit(site, f"herons{next(numbers)}")()
            except journeys.StepError as error:
                if not str(error).endswith("gives 409"):  # Kinto refuses two writes in one millisecond
                    raise
        return site

    def saturate(seconds: float) -> dict[str, float]:
        with ThreadPoolExecutor(CLIENTS) as pool, (elsewhere := Elsewhere()).watch():
            began, spent, served = time.monotonic(), time.process_time(), server_seconds()
            sites = list(pool.map(client, [began + seconds] * CLIENTS))
            elapsed, spent = time.monotonic() - began, time.process_time() - spent
        requests = sum(site.requests for site in sites)
        return {
            "per_s": requests / elapsed,
            "reads": sum(site.reads for site in sites) / requests,
            "client_cores": spent / elapsed,
            "server_cores": (server_seconds() - served) / elapsed,
            "others": elsewhere.percent or 0.0,
        }

    for _ in range(int(scale * LONGEST_WARMING / WARMING)):
        before, served = compilers(psutil.pids()), server_seconds()
        saturate(WARMING)
        if compiled_between(before, compilers(psutil.pids())) <= COMPILING * (server_seconds() - served):
            break
    stretches = [saturate(scale * SECONDS) for _ in range(STRETCHES)]
    means = {key: statistics.fmean(one[key] for one in stretches) for key in stretches[0]}
    if mix != "usual":  # only a ``Reader`` counts them
        del means["reads"]
    print(json.dumps({**means, "stretches_per_s": [one["per_s"] for one in stretches]}))


def live(name: str, mix: str, folder: Path, variables: dict[str, str], scale: float) -> dict[str, float]:
    from reproduce import PRIVATE

    lay_out(name, folder)
    command = [*PRIVATE, sys.executable, __file__, "--load", name, mix, str(scale)]
    if name == "ihatemoney" and variables:  # or each worker would migrate the empty database
        variables = {**variables, "GUNICORN_CMD_ARGS": "--preload"}
    with (folder / "live.log").open("w") as log:
        printed = subprocess.check_output(command, cwd=folder, env=os.environ | variables, stderr=log)
    return cast("dict[str, float]", json.loads(printed.splitlines()[-1]))


@contextlib.contextmanager
def busy_cores() -> Iterator[None]:
    """Run a loop for each core.  The loops also end if this process is killed."""
    with contextlib.ExitStack() as stack:
        for _ in os.sched_getaffinity(0):
            stack.callback(stack.enter_context(subprocess.Popen([sys.executable, "-c", SPIN])).kill)
        yield


def planned(name: str, mix: str, folder: Path) -> dict[str, Any]:
    """The plan's size, and the requests a second for each core and for a process that uses only one core."""
    from yardstick import polyarch

    from polyarch import choose
    from polyarch.api.planning import _without_a_rewrite
    from polyarch.choosing.applications.layout import Layout, Tier
    from polyarch.choosing.applications.model.demands import Resource
    from polyarch.choosing.applications.model.model import Model
    from polyarch.choosing.applications.reader import read

    lay_out(name, folder)
    user = shlex.join([sys.executable, __file__, "--use", name, mix])
    options = "--on", "local", "--tests", user, *(() if mix == "usual" else ("--mix", mix))
    polyarch(folder, "plan.txt", "choose", ".", "one_server", "--rate", "1", *options)
    application = read(file := folder / ".polyarch/application.yaml")
    styles, fixed = _without_a_rewrite(file, None)  # as ``choose .`` does, but without trying the winner
    best = choose(file, styles, rate=RATE, **fixed).best
    model, server = Model(application), Tier("server")
    work = model.demands(Layout("one_server", ("",), sizes=((server, 1),))).work
    processes = [application.rate / one.load for resource, one in work.items() if resource.kind == "process"]
    return {
        "per_core_per_s": application.rate / work[Resource(server)].load,
        "one_core_per_s": min(processes, default=None),
        **{key: getattr(best, key, None) for key in ("architecture", "machines", "cores", "cost")},
    }


def change(run: dict[str, Any]) -> float:
    """The largest fraction by which busy cores have changed a figure of the plan."""
    figures = ((run[key], busy) for key, busy in run.get("busy", {}).items() if key != "architecture")
    return max((abs(b / a - 1) if a and b else float(a != b) for a, b in figures), default=0.0)


def compare(name: str, folder: Path, options: Namespace) -> list[dict[str, Any]]:
    mix, scale = "usual" if options.usual_mix else "journey", 0.3 if options.quick else 1.0
    cores, plan = len(os.sched_getaffinity(0)), planned(name, mix, folder / "plan")
    per_core, single = plan["per_core_per_s"], plan["one_core_per_s"]
    if options.busy:
        with busy_cores():
            plan["busy"] = planned(name, mix, folder / "busy")
    setups: dict[str, dict[str, str]] = {"as it is": {}}
    if options.processes and single and name in PROCESSES:
        setups["a process for each core"] = {PROCESSES[name]: str(cores)}
    rows = []
    for number, (setup, variables) in enumerate(setups.items()):
        seen = live(name, mix, folder / f"live-{number}", variables, scale)
        predicted = per_core * (cores - seen["client_cores"])
        if single and not variables:
            predicted = min(predicted, single)
        row = {"application": name, "mix": mix, "setup": setup, "predicted_per_s": predicted}
        rows.append(row | plan | seen)
        print(rows[-1], file=sys.stderr, flush=True)
    return rows


def summary(runs: list[dict[str, Any]]) -> tuple[float, list[str]]:
    """The median error of one application in one setup, and its row of medians."""

    def median(key: str) -> float:
        return float(statistics.median(run[key] for run in runs))

    errors = [run["predicted_per_s"] / run["per_s"] - 1 for run in runs]
    return statistics.median(errors), [
        runs[0]["application"], runs[0]["setup"],
        f"{median('predicted_per_s'):.1f}", f"{median('per_s'):.1f}",
        f"{statistics.median(errors):+.0%}", " ".join(f"{error:+.0%}" for error in errors),
        f"{median('server_cores'):.2f}", f"{median('client_cores'):.2f}", f"{median('others'):.0f} %",
        " ".join(f"{change(run):.0%}" for run in runs if "busy" in run),
    ]  # fmt: skip


def main() -> int:
    parser = arguments(__doc__, runs=1)
    parser.add_argument("applications", nargs="*", help=", ".join(VISITS["journey"]))
    parser.add_argument("--usual-mix", action="store_true", help=f"for {', '.join(VISITS['usual'])}")
    parser.add_argument("--busy", action="store_true", help="also plan it while all cores are busy")
    parser.add_argument("--keep", type=Path, help="the folder for the projects, their answers and their logs")
    parser.add_argument("--processes", action="store_true", help="also load it with a process for each core")
    options, results = parser.parse_args(), []
    names = [*VISITS["usual"]] if options.usual_mix else ["kinto", "parse", "wordpress", "library"]
    if options.usual_mix and not set(options.applications) <= set(names):
        parser.error(f"--usual-mix supports only {', '.join(names)}")
    with tempfile.TemporaryDirectory() as temporary:
        for run, name in itertools.product(range(options.runs), options.applications or names):
            folder = Path(options.keep or temporary, f"{name}-capacity-{run}").resolve()
            if (folder / "plan/plan.txt").exists():  # from an earlier time
                shutil.rmtree(folder)
            results += compare(name, folder, options)
    groups: dict[tuple[str, str], list[dict[str, Any]]] = {}
    for result in results:
        groups.setdefault((result["application"], result["setup"]), []).append(result)
    errors, rows = zip(*map(summary, groups.values()))
    columns = [
        "",
        "setup",
        "plan",
        "live",
        "error",
        "each run",
        "servers' cores",
        "clients'",
        "other programs",
        "change if busy",
    ]
    emit(options, {"environment": environment(), "capacities": results}, "Requests a second", columns, rows)
    return int(max(*map(abs, errors), *map(change, results)) > TOLERANCE)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["--use", application, shares]:
            use(application, shares)
        case ["--load", application, shares, factor]:
            load(application, shares, float(factor))
        case _:
            raise SystemExit(main())
