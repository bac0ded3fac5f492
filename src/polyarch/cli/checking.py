"""The commands that check promises: each calls the function of its name in ``polyarch.api``."""

from __future__ import annotations

import dataclasses
import functools
import sys
from collections.abc import Callable
from pathlib import Path
from time import monotonic
from typing import Annotated, Any, TypeVar, cast

from cyclopts import Group
from cyclopts import Parameter as Option

from polyarch import api
from polyarch.checking.strategies.presets import NAMES
from polyarch.cli import options
from polyarch.cli.output import answer
from polyarch.cli.summary import check_summary
from polyarch.runtimes.faults.kinds import (
    FAULTS,
    OF_PROGRAMS,
    RANDOM_FAULTS,
    USUAL_FOR_APPLICATIONS,
    USUAL_FOR_STORES,
)
from polyarch.runtimes.hints import say

_LOG_EVERY = 10.0  # seconds
_ANY, _SIMULATED, _REAL, _STORES, _APPLICATIONS = (
    Group(name, sort_key=at)
    for at, name in enumerate(
        ("Any target", "Simulated architectures", "Stores and applications", "Stores", "Applications")
    )
)
_DRAWN = ", ".join(
    name if FAULTS[name].example else f"{name} ({FAULTS[name].noun})" for name in RANDOM_FAULTS
)
_RANDOM = (
    f"Random faults: all, none, all,-KIND, or a list of kinds.  In the simulator: {_DRAWN}.  Clients crash "
    "if they use disks, or with all,client_crash; -client_crash spares them.  all,client_skew gives them "
    f"wrong clocks.  Stores and applications take {', '.join(OF_PROGRAMS)}.  For a store, all means "
    f"{', '.join(USUAL_FOR_STORES)}; for an application, {', '.join(USUAL_FOR_APPLICATIONS)}."
)


@Option(name="*", group=_ANY)
@dataclasses.dataclass(frozen=True, kw_only=True)
class AnyTarget:
    """The options of every search."""

    seeds: Annotated[int, Option(help="Number of schedules to try.")] = 1000
    time: options.Time = None
    seed: Annotated[int, Option(help="The first seed.")] = 0
    faults: options.Faults = ()
    random: Annotated[str, Option(help=_RANDOM)] = "all"
    folder: Annotated[str, Option(help="Folder for failing schedules.")] = "failing"
    record: Annotated[str | None, Option(help="Record the failing schedule in a file for polyarch view.")] = (
        None
    )
    junit: Annotated[str | None, Option(help="Write the verdicts as JUnit XML to this file.")] = None


@Option(name="*", group=_SIMULATED)
@dataclasses.dataclass(frozen=True, kw_only=True)
class Simulated:
    """The options for an architecture."""

    strategy: Annotated[
        tuple[str, ...],
        Option(
            help=f"How schedules are made: some of {', '.join(NAMES)}, with commas; or exhaustive.  "
            "[default: all but exhaustive]",
            negative=(),
            show_default=False,
        ),
    ] = ()
    duration: Annotated[
        float, Option(help="Simulated seconds of a schedule; those of long_waits and volume last longer.")
    ] = 10.0
    clients: Annotated[int, Option(help="Number of clients, each with one operation in flight.")] = 5
    rate: Annotated[
        float,
        Option(
            help="Operations per second in the longest schedules; short ones are denser.  "
            "For an application: requests per second."
        ),
    ] = 10.0
    waivers: Annotated[
        bool, Option(help="Only count violations of what the architecture does not promise, and go on.")
    ] = True
    exhaustive: Annotated[
        bool, Option(negative=(), help="Try every order of deliveries and crashes up to a bound.")
    ] = False
    deviations: Annotated[
        int | None, Option(help="--exhaustive: most crashes, delays and so on in a schedule.  [default: 2]")
    ] = None
    operations: Annotated[
        int | None, Option(help="--exhaustive: operations, shared by two clients.  [default: 2]")
    ] = None
    workers: options.Workers = None


@Option(name="*", group=_REAL)
@dataclasses.dataclass(frozen=True, kw_only=True)
class RealPrograms:
    """The options for a Compose file or a Procfile.  The API takes them as parameters."""

    on: Annotated[str | None, Option(help="local or docker.  [default: as for run]")] = None
    promises: Annotated[str | None, Option(help="The promises to check, with commas.  [default: all]")] = None
    overrides: Annotated[str | None, Option(help="A Compose file to merge into the first.")] = None
    allow: options.Allow = None
    logs: Annotated[str | None, Option(help="The folder for logs.  [default: in ~/.cache/polyarch]")] = None
    adapter: Annotated[str | None, Option(help="A Python file with a Client class.", group=_STORES)] = None
    members: Annotated[str | None, Option(help="The store's services, with commas.", group=_STORES)] = None
    ask: Annotated[
        tuple[str, ...],
        Option(help="A request of its users.  Repeatable.", group=_APPLICATIONS, show_default=False),
    ] = ()
    audit: Annotated[
        str | None, Option(help="A request that lists the completed work.", group=_APPLICATIONS)
    ] = None
    front: Annotated[str | None, Option(help="The service that users call.", group=_APPLICATIONS)] = None


G = TypeVar("G", AnyTarget, Simulated, RealPrograms)


def check_(
    architecture: Annotated[
        str,
        Option(help="A name from polyarch list, a Python file (./mine.py), a Compose file or a Procfile."),
    ],
    job: options.JobName | None = None,
    /,
    *,
    of_any_target: AnyTarget = AnyTarget(),
    of_simulations: Simulated = Simulated(),
    of_real_programs: RealPrograms = RealPrograms(),
    json: Annotated[options.Json, Option(group=_ANY)] = None,
    report: Annotated[options.Report, Option(group=_ANY)] = None,
    **parameters: options.Parameters,
) -> int:
    """Search random schedules for one that breaks a promise; shrink it, save it and explain it.

    Given a Compose file, it checks the real store in it, or else the application under its users' requests
    (--ask), with random faults for --time (default: 60 s).

    Each seed decides the operations of the clients, their times, the faults, and the delays of messages.
    ``polyarch replay FILE`` reruns a saved schedule.

    For a program in any language: ``polyarch check --workload NAME -- COMMAND`` (add --help for its options).

    Given a Markdown file (summary.md), it runs the commands that back its claims, each with --expect.
    """
    # A caller in Python may give the options of the three groups as keywords.
    if "fault" in parameters:
        of_any_target = dataclasses.replace(of_any_target, faults=cast(Any, parameters.pop("fault")))
    of_any_target, of_simulations = _updated(of_any_target, parameters), _updated(of_simulations, parameters)
    of_real_programs = _updated(of_real_programs, parameters)
    real = {**vars(of_real_programs), "ask": "\n".join(of_real_programs.ask) or None}
    parameters |= {name: value for name, value in real.items() if value is not None}
    if architecture.endswith(".md"):
        return check_summary(Path(architecture))
    given = {**vars(of_any_target), **vars(of_simulations), "strategy": ",".join(of_simulations.strategy)}
    verb = api.check if sys.stderr.isatty() or json == "-" else _logged(api.check)
    return answer(verb, architecture, job, options=given, parameters=parameters, json=json, report=report)


def _updated(group: G, keywords: dict[str, Any]) -> G:
    """A group of options with the keywords that belong to it, which are removed from ``keywords``."""
    if isinstance(keywords.get("ask"), str):
        keywords["ask"] = (keywords["ask"],)
    names = [name for name in vars(group) if name in keywords and name != "faults"]
    return dataclasses.replace(group, **{name: keywords.pop(name) for name in names})


def _logged(check: Callable[..., Any]) -> Callable[..., Any]:
    """``check`` with a line of progress on standard error now and then, for the log of a job in CI."""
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
    file: Annotated[Path, Option(help="A schedule of check, a finding of break or run, or a scenario.")],
    /,
    *own: Annotated[
        Path,
        Option(help="Python files that define its architecture or job.  They are executed."),
    ],
    ask: Annotated[tuple[str, ...], Option(help="Your own system: a request of its users.")] = (),
    record: options.Recorded = None,
    json: options.Json = None,
    report: options.Report = None,
    full: options.Full = False,
    **parameters: options.Parameters,
) -> int:
    """Rerun a saved schedule, explain it, and report whether the run is identical.

    A schedule names an architecture and a job.  These come from the catalogue or from files that you name
    here, so a schedule that you received cannot make Polyarch execute other code.  The schedule of a program
    in another language needs its command: ``polyarch replay FILE -- COMMAND``.

    It runs with the parameters that were saved, unless you give others, such as one that turns on a fix.

    A real system is named by its Compose file, with the options that check had (--ask, --overrides).  Its
    faults are repeated five times.

    Exit code 1: the promise was broken again; 0: it was not, because the code has changed;
    3: a saved finding or a scenario could not be tested.
    """
    parameters |= {"ask": "\n".join(ask)} if ask else {}
    given = {"record": record}
    return answer(
        api.replay, file, *own, options=given, parameters=parameters, json=json, report=report, full=full
    )
