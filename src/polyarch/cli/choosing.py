"""``polyarch choose``, which calls ``polyarch.api.choose``."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Annotated, Literal

from cyclopts import Group, Token
from cyclopts import Parameter as Option

from polyarch import api
from polyarch.cli import options
from polyarch.cli.output import answer
from polyarch.cli.view import show_address

_NEEDS, _OWN, _ANSWER, _SIMULATOR = (
    Group(name, sort_key=at)
    for at, name in enumerate(("What it must do", "Your own system", "The answer", "The simulator"))
)


def _rate(_: object, tokens: Sequence[Token]) -> float:
    """A number, or a rate as a description takes it."""
    from polyarch.api.applications import rate_of

    try:
        return float(tokens[-1].value)
    except ValueError:
        return rate_of(tokens[-1].value)


@Option(name="*", group=_NEEDS)
@dataclasses.dataclass(frozen=True, kw_only=True)
class Needs:
    """What a system must do."""

    rate: Annotated[
        float | None, Option(converter=_rate, help="Operations per second.  [default: the job's]")
    ] = None
    survive: Annotated[
        Literal["none", "any"] | None,
        Option(help="any: the system must handle the load after losing any one process or machine."),
    ] = None
    expect: options.Expect = ()
    most_cores: Annotated[
        int | None, Option(help="The largest system to consider.  [default: 64; none for a description]")
    ] = None


@Option(name="*", group=_SIMULATOR)
@dataclasses.dataclass(frozen=True, kw_only=True)
class Simulation:
    """How it is simulated."""

    seed: options.Seed = 0
    duration: Annotated[
        float | None,
        Option(help="Simulated seconds of load for each size.  [default: 1,200 to 4,000 operations]"),
    ] = None
    latency: Annotated[str | None, Option(help="One-way network latency.  [default: 0.5ms]")] = None
    bandwidth: Annotated[str | None, Option(help="Link bandwidth in MB/s.")] = None
    handler_cost: Annotated[str | None, Option(help="CPU time per message.  [default: measured]")] = None
    disk_sync: Annotated[str | None, Option(help="Disk flush time.  [default: 1ms]")] = None
    profile: Annotated[Path | None, Option(help="Costs measured by polyarch calibrate.")] = None
    workers: options.Workers = None


@Option(name="*", group=_OWN)
@dataclasses.dataclass(frozen=True, kw_only=True)
class Use:
    """How it is shown."""

    browse: Annotated[bool, Option(help="Print an address, and measure what you do there.", negative=())] = (
        False
    )
    tests: Annotated[str | None, Option(help="Measure what this command sends to $POLYARCH_URL.")] = None
    mix: Annotated[
        str | None,
        Option(help="An access log with the shares of the requests, or journey for those that were shown."),
    ] = None
    on: Annotated[Literal["local", "docker"] | None, Option(help="Where the private copy runs.")] = None
    resend: options.Resend = False
    time_limit: Annotated[
        str | None, Option(help="Answer within this time, and say what is unmeasured.  [default: 30min]")
    ] = None


def choose_(
    job: Annotated[str, Option(help="Your system, a description (app.yaml), a job, or a Python file.")],
    /,
    architectures: Annotated[
        tuple[str, ...],
        Option(
            help="Names separated by commas, each with fixed settings if needed: raft:servers=5.  "
            "[default: all that offer the job]",
            negative=(),
            show_default=False,
            group=_NEEDS,
        ),
    ] = (),
    *,
    needs: Needs = Needs(),
    use: Use = Use(),
    view: Annotated[
        bool,
        Option(help="Change the description in a browser, and watch the answer follow.", negative=()),
        Option(group=_ANSWER),
    ] = False,
    full: Annotated[options.Full, Option(group=_ANSWER)] = False,
    json: Annotated[options.Json, Option(group=_ANSWER)] = None,
    report: Annotated[options.Report, Option(group=_ANSWER)] = None,
    simulation: Simulation = Simulation(),
    **parameters: options.Parameters,
) -> int:
    """Find the cheapest architecture and size that meet your targets.

    Given the description of your application (``polyarch new example tickets``), it generates the
    architectures, sizes each role, and ranks them by their monthly cost.  A simpler one wins if it costs up
    to 5 % more, or 50 % if it avoids shards.  The keys of its machine are options too, such as --cores 4,8
    and --price 70.

    Given your own system and a --rate, it measures one use, chooses, and checks that it works there.  With
    --survive any, it ends with a real failover.

    Given a job, it searches the simulator for the fewest cores.  The parameters of the architectures and the
    job are further options; a size that is given is not searched.
    """
    given = {name: value for name, value in (vars(needs) | vars(simulation)).items() if value is not None}
    if view:
        given["view"] = partial(show_address, purpose="Try changes")
    return answer(
        api.choose,
        job,
        architectures,
        options=given | vars(use),
        parameters=parameters,
        json=json,
        report=report,
        full=full,
    )
