"""The commands that check promises: each calls the function of its name in ``polyarch.api``."""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable
from pathlib import Path
from time import monotonic
from typing import Annotated, Any

from cyclopts import Parameter as Option

from polyarch import api
from polyarch.cli import options
from polyarch.cli.output import answer
from polyarch.cli.summary import check_summary
from polyarch.experiment.check.simulated.fault_kinds import RANDOM_FAULTS
from polyarch.runtimes.hints import say

_LOG_EVERY = 10.0  # seconds


def check_(
    architecture: options.Arch,
    job: options.JobName | None = None,
    /,
    *,
    seeds: Annotated[int, Option(help="Number of schedules to try.")] = 1000,
    time: Annotated[
        float | None, Option(help="Stop starting new schedules after this many seconds of real time.")
    ] = None,
    seed: Annotated[int, Option(help="The first seed.")] = 0,
    duration: Annotated[
        float, Option(help="Simulated seconds of the longest schedules, without lulls and surges.")
    ] = 10.0,
    clients: Annotated[int, Option(help="Number of clients, each with one operation in flight.")] = 5,
    rate: Annotated[
        float, Option(help="Operations per second in the longest schedules; short ones are denser.")
    ] = 10.0,
    fault: options.Faults = (),
    random: Annotated[
        str,
        Option(
            help=f"Random faults: all, none, all,-KIND, or some of {', '.join(RANDOM_FAULTS)}.  torn: a crash"
            " that keeps a part of the unsynced writes; drift: a clock at the wrong speed; operate: a call of"
            " the architecture's operate hook; lasting: an outage or a delay of more than 10 s."
            "  Clients crash if they use disks, or with all,client_crash; -client_crash spares them."
            "  all,client_skew gives them wrong clocks."
        ),
    ] = "all",
    waivers: Annotated[
        bool, Option(help="Only count violations of what the architecture does not promise, and go on.")
    ] = True,
    exhaustive: Annotated[
        bool, Option(negative=(), help="Try every order of deliveries and crashes up to a bound.")
    ] = False,
    deviations: Annotated[
        int | None, Option(help="--exhaustive: most crashes, delays and so on in a schedule.  [default: 2]")
    ] = None,
    operations: Annotated[
        int | None, Option(help="--exhaustive: operations, shared by two clients.  [default: 2]")
    ] = None,
    folder: Annotated[str, Option(help="Folder for failing schedules.")] = "failing",
    adapter: Annotated[
        str | None, Option(help="Real stores: a Python file that defines a Client class.")
    ] = None,
    ask: Annotated[tuple[str, ...], Option(help="Your own system: a request of its users.")] = (),
    on: Annotated[str | None, Option(help="Real systems: local or docker.  [default: as for run]")] = None,
    workers: options.Workers = None,
    record: options.Recorded = None,
    json: options.Json = None,
    report: options.Report = None,
    **parameters: options.Parameters,
) -> int:
    """Search random schedules for one that breaks a promise; shrink it, save it and explain it.

    Given a Compose file, it checks the real store in it, or else the application under its users' requests
    (--ask), with random faults for --time seconds (default: 60); --members and --promises take names with
    commas.

    Each seed decides the operations of the clients, their times, the faults, and the delays of messages.
    ``polyarch replay FILE`` reruns a saved schedule.

    For a program in any language: ``polyarch check --workload NAME -- COMMAND`` (add --help for its options).

    Given a Markdown file (summary.md), it runs the commands that back its claims, each with --expect.
    """
    parameters |= {name: value for name, value in (("adapter", adapter), ("on", on)) if value is not None}
    parameters |= {"ask": "\n".join(ask)} if ask else {}
    if architecture.endswith(".md"):
        return check_summary(Path(architecture))
    given = {
        "seeds": seeds, "seed": seed, "duration": duration, "clients": clients, "rate": rate, "faults": fault,
        "random": random, "folder": folder, "workers": workers, "record": record, "time": time,
        "exhaustive": exhaustive, "deviations": deviations, "operations": operations, "waivers": waivers,
    }  # fmt: skip
    verb = api.check if sys.stderr.isatty() or json == "-" else _logged(api.check)
    return answer(verb, architecture, job, options=given, parameters=parameters, json=json, report=report)


def _logged(check: Callable[..., Any]) -> Callable[..., Any]:
    """``check`` with a line of progress on standard error now and then, for the log of a job in CI."""
    check = getattr(check, "plain", check)
    began = last = monotonic()

    def log(phase: str, done: float, total: float | None) -> None:
        nonlocal last
        if phase and (now := monotonic()) - last >= _LOG_EVERY:
            last = now
            count = f", {done:,.0f}" + (f" of {total:,.0f}" if total else "")
            say(f"after {now - began:.0f} s: {phase}{'' if phase.startswith('shrinking') else count}")

    @functools.wraps(check)
    def logged(*given: Any, **options: Any) -> Any:
        return check(*given, **options | {"progress": log})

    return logged


def replay_(
    file: Annotated[Path, Option(help="A schedule that polyarch check saved.")],
    /,
    *own: Annotated[
        Path,
        Option(help="Python files that define its architecture or job.  They are executed."),
    ],
    ask: Annotated[tuple[str, ...], Option(help="Your own system: a request of its users.")] = (),
    record: options.Recorded = None,
    json: options.Json = None,
    report: options.Report = None,
    **parameters: options.Parameters,
) -> int:
    """Rerun a saved schedule, explain it, and report whether the run is identical.

    A schedule names an architecture and a job.  These come from the catalogue or from files that you name
    here, so a schedule that you received cannot make Polyarch execute other code.  The schedule of a program
    in another language needs its command: ``polyarch replay FILE -- COMMAND``.

    It runs with the parameters that were saved, unless you give others, such as one that turns on a fix.

    A real system is named by its Compose file, with the options that check had (--ask, --overrides).  Its
    faults are repeated five times.

    Exit code 1: the promise was broken again; 0: it was not, because the code has changed.
    """
    parameters |= {"ask": "\n".join(ask)} if ask else {}
    given = {"record": record}
    return answer(api.replay, file, *own, options=given, parameters=parameters, json=json, report=report)
