"""The options that commands share."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Any, Literal

from cyclopts import Parameter as Option

from polyarch.runtimes.faults.kinds import FAULTS, WRITTEN


def _integer(_: Any, tokens: Sequence[Any]) -> int:
    word = tokens[0].value
    try:
        return int(word)
    except ValueError:
        raise ValueError(f"expected an integer, not {word[:40]!r}") from None


_Int = Option(converter=_integer, n_tokens=1)
_EXAMPLES = ", ".join(f"{name}:{FAULTS[name].example}" for name in WRITTEN)

Arch = Annotated[str, Option(help="A name from polyarch list, or a Python file (./mine.py).")]
JobName = Annotated[str, Option(help="A name from polyarch list, or a Python file (./mine.py).")]
Seed = Annotated[int, _Int, Option(help="Determines the whole run on sim, and the workload on local.")]
Faults = Annotated[
    tuple[str, ...],
    Option(
        name="--fault",
        help=f"KIND:WHAT@START-END, such as {_EXAMPLES}.  Repeatable.",
        negative=(),
        show_default=False,
    ),
]
Json = Annotated[
    str | None,
    Option(help="Write all results as JSON to a file; - for standard output.", allow_leading_hyphen=True),
]
Recorded = Annotated[
    str | None,
    Option(name="--record", help="Record every message, operation and fault in a file for polyarch view."),
]
Time = Annotated[str | None, Option(help="Start no schedule after this much real time, such as 90 or 2min.")]
Allow = Annotated[
    str | None,
    Option(help="Let your system use any of privileged,network,processes,devices,socket,mounts,files."),
]
FailOn = Annotated[
    Literal["error", "warning"] | None,
    Option(help="The mildest finding that fails the run.  [default: error]"),
]
Resend = Annotated[
    bool, Option(help="Let starts, loads and experiments reach the hosts under outside.", negative=())
]
AsJson = Annotated[bool, Option(help="Print JSON.", negative=())]
Report = Annotated[str | None, Option(help="Write an HTML report to a folder.")]
Expect = Annotated[
    tuple[str, ...],
    Option(
        help="A target, such as 'p99<50ms', 'lost=0' or 'checkout.failed<1%'.  Exit code 0: all are "
        "met; 1: one is missed; 3: one was not measured.  Repeatable.",
        negative=(),
        show_default=False,
    ),
]
Full = Annotated[bool, Option(help="Show every figure, not only the answer.", negative=())]
Parameters = Annotated[str, Option(show=False)]

Workers = Annotated[
    int | str | None,
    Option(
        help="sim: number of worker processes, or ray or ray://HOST:PORT to use a Ray "
        "cluster.  [default: one per core]"
    ),
]

# The fields of these classes are options of commands, and keywords of the functions that they call.


@Option(name="*")
@dataclasses.dataclass(frozen=True, kw_only=True)
class Place:
    """Where and how it runs."""

    on: Annotated[
        Literal["sim", "local", "docker", "cluster"] | None,
        Option(
            help="In the simulator, live on this machine, in containers, or on a Ray cluster.  "
            "[default: the job's own; docker for a Compose file if an engine answers]"
        ),
    ] = None
    seed: Seed = 0
    duration: Annotated[float | None, Option(help="Seconds of load.  [default: 10]")] = None
    clients: Annotated[
        int | None, _Int, Option(help="Closed loop: number of clients, each with one operation in flight.")
    ] = None
    latency: Annotated[
        str | None,
        Option(
            help="sim: one-way network latency: 1ms, 1ms-5ms, exp:2ms, lognormal:1ms:0.5, regions.  "
            "[default: 0.5ms]"
        ),
    ] = None
    bandwidth: Annotated[
        str | None,
        Option(
            help="Link bandwidth in MB/s: 10 (upload per process), 1/8 (upload/download), "
            "origin=10,peer=1/8 (by role).  [default: the architecture's]"
        ),
    ] = None
    handler_cost: Annotated[str | None, Option(help="sim: CPU time per message.  [default: measured]")] = None
    disk_sync: Annotated[str | None, Option(help="sim: disk flush time.  [default: 1ms]")] = None
    per_process: Annotated[
        int, _Int, Option(help="Number of nodes that share a process and crash together.")
    ] = 1
    place: Annotated[
        str | None,
        Option(
            help="Placement: one (a shared machine), each (one per process), or ROLE=REGION,… such as "
            "logic=frankfurt,data=sydney."
        ),
    ] = None
    isolation: Annotated[
        str | None,
        Option(
            help="local: how each process is isolated: none, namespaces, "
            "container (runc) or, for a single server, vm (QEMU).  none,container compares them."
        ),
    ] = None
    profile: Annotated[
        Path | None,
        Option(help="sim: costs measured by polyarch calibrate, instead of the defaults."),
    ] = None


@dataclasses.dataclass(frozen=True, kw_only=True)
class Load(Place):
    """The same options, with the load and the faults."""

    rate: Annotated[float | None, Option(help="Open loop: operations per second.  [default: the job's]")] = (
        None
    )
    faults: Faults = ()
    churn: Annotated[
        tuple[str, ...],
        Option(
            help="Peers join and leave: poisson:RATE, or sessions:exponential:ONLINE:OFFLINE (also "
            "weibull:SHAPE, pareto:EXPONENT, lognormal:SIGMA), in seconds.  Append :ROLE to choose a role, "
            "and :crash (or :power) to leave without notice.  Repeatable.",
            negative=(),
            show_default=False,
        ),
    ] = ()
    trace: Annotated[Path | None, Option(help="Replay recorded visits from a file in the job's format.")] = (
        None
    )
    speedup: Annotated[
        float | None,
        Option(help="With --trace: the replay speed factor.  [default: fits the duration; pages: 200/s]"),
    ] = None


@dataclasses.dataclass(frozen=True, kw_only=True)
class Contest(Load):
    """The options of a comparison."""

    duration: Annotated[
        float | None,
        Option(
            help="Seconds of load, which the rounds share; with faults, churn or targets, each round has all "
            "of it.  [default: 1.8, or more for percentiles; 10 with faults or churn]"
        ),
    ] = None
    clients: Annotated[
        int | None,
        _Int,
        Option(
            help="Number of clients used to find the maximum throughput.  [default: as many as needed; on "
            "local 16]"
        ),
    ] = None
    rounds: Annotated[int, _Int, Option(help="Number of interleaved rounds.")] = 3
    kills: Annotated[bool, Option(help="Kill one process of each role in turn, and measure the outage.")] = (
        True
    )
    saturate: Annotated[bool, Option(help="Find the maximum throughput, which takes most of the time.")] = (
        True
    )
    vary: Annotated[
        str | None,
        Option(
            help="PARAMETER=v1,v2,…: compare at each value, and find where one architecture overtakes "
            "another.  Any parameter of the architectures or the job, or rate, clients, latency, churn, …"
        ),
    ] = None
    figure: Annotated[str | None, Option(help="With --vary: the metric to compare by.")] = None
    workers: Workers = None


@dataclasses.dataclass(frozen=True, kw_only=True)
class Sizes(Place):
    """The options of a scaling experiment."""

    duration: Annotated[
        float | None,
        Option(
            help="Seconds per measurement.  [default: 1; for your own system, 3; on sim, 2,000 operations]"
        ),
    ] = None
    clients: Annotated[
        int | None,
        _Int,
        Option(help="Number of clients used to saturate the system.  [default: as many as needed]"),
    ] = None
    handler_cost: Annotated[str | None, Option(help="sim: CPU time per message.  [default: measured]")] = None
    rounds: Annotated[int, _Int, Option(help="Number of rounds, each with its own deployment and seed.")] = 3
    nodes: Annotated[
        str | None,
        Option(help="At least three sizes, such as 1,2,4,8.  [default: 1,2,4,8,16; on local up to 8]"),
    ] = None
    of: Annotated[
        str | None, Option(help="The parameter to scale.  [default: the architecture's number of nodes]")
    ] = None
    workers: Workers = None
