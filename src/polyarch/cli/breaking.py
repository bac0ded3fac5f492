"""``polyarch break``."""

from __future__ import annotations

import dataclasses
from typing import Annotated, Literal

from cyclopts import Parameter as Option

from polyarch import api
from polyarch.cli import options
from polyarch.cli.output import answer


@Option(name="*", group="In CI")
@dataclasses.dataclass(frozen=True, kw_only=True)
class Gate:
    """The options that decide the exit code, and the files for a CI."""

    expect: Annotated[
        tuple[str, ...],
        Option(
            help="A target such as race=0.  Exits with 3 if it is not tested.",
            negative=(),
            show_default=False,
        ),
    ] = ()
    baseline: Annotated[str | None, Option(help="An earlier --json record: fail only for new findings.")] = (
        None
    )
    fail_on: options.FailOn = None
    sarif: Annotated[str | None, Option(help="Write the findings as SARIF to this file.")] = None
    junit: Annotated[str | None, Option(help="Write the results as JUnit XML to this file.")] = None
    summary: Annotated[str | None, Option(help="Append the findings as Markdown to this file.")] = None


@Option(name="*", show=False)
@dataclasses.dataclass(frozen=True, kw_only=True)
class AsInRun:
    """Further options, which the help of ``run`` explains."""

    seed: int = 0
    parts: str = ""
    fault_kinds: str = ""
    call: str | None = None
    quick: Annotated[bool, Option(negative=())] = False


def break_(
    system: Annotated[str, Option(help="A Compose file, a Procfile, or the folder that has one.")] = ".",
    /,
    *,
    browse: Annotated[
        bool, Option(help="Print an address, and test what you do there.", negative=())
    ] = False,
    tests: Annotated[
        str | None, Option(help="Test what this command sends to $POLYARCH_URL: 'pytest e2e'.")
    ] = None,
    explore: Annotated[
        bool, Option(help="Also try the forms and operations that nobody has shown.", negative=())
    ] = False,
    as_: Annotated[
        str | None,
        Option(
            name="--as",
            help="Does it work as replicas, functions, cdn, read-replica, pooler, failover, or all?",
        ),
    ] = None,
    since: Annotated[
        str | None, Option(help="Can it be rolled out beside this Git revision, folder or Compose file?")
    ] = None,
    all: Annotated[bool, Option(help="Also try outages and deployments, under load.", negative=())] = False,
    on: Annotated[
        Literal["local", "docker"] | None,
        Option(help="Where the private copy runs.  [default: in containers, if an engine answers]"),
    ] = None,
    resend: options.Resend = False,
    time_limit: Annotated[
        str | None,
        Option(help="Begin no experiment after this time.  Exploring does not count.  [default: 30min]"),
    ] = None,
    workers: Annotated[
        str | None, Option(help="Copies that share the experiments.  [default: as cores and memory allow]")
    ] = None,
    ask: Annotated[tuple[str, ...], Option(show=False)] = (),
    gate: Gate = Gate(),
    further: AsInRun = AsInRun(),
    json: options.Json = None,
    report: options.Report = None,
    full: options.Full = False,
    **parameters: options.Parameters,
) -> int:
    """Use your application once, and each kind of write is tested.

    One write of each kind is sent again from the state in which you made it: with a fault at its calls, with
    a retry, and in races.  Without --browse or --tests, the requests are those of polyarch.yaml.  If it has
    none, Polyarch explores the application.  --all adds faults, whereas --as all tries every architecture.
    --ask, --front, --allow, --seed, --quick, --call, --parts and --fault-kinds work as in polyarch run.

    Exit code 1: an error that the baseline lacks, or a missed target; 3: something was not judged.
    """
    if ask:
        parameters["ask"] = "\n".join(ask)
    given = {
        "browse": browse,
        "tests": tests,
        "explore": explore,
        "as_": as_,
        "since": since,
        "all": all,
        "on": on,
        "resend": resend,
        "time_limit": time_limit,
        "workers": workers,
    }
    chosen = {**given, **vars(gate), **vars(further)}
    return answer(
        api.break_, system, options=chosen, parameters=parameters, json=json, report=report, full=full
    )
