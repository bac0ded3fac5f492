"""The commands for programs that speak Maelstrom's protocol: each calls ``polyarch.api.maelstrom``."""

from __future__ import annotations

import dataclasses
import re
import shlex
from pathlib import Path
from typing import Annotated, Literal

import cyclopts
from cyclopts import Parameter as Option

from polyarch.api import maelstrom as api
from polyarch.api.stores import is_saved_finding
from polyarch.checking.foreign.workloads import WORKLOADS
from polyarch.checking.strategies.presets import NAMES
from polyarch.cli import options
from polyarch.cli.app import VERIFY
from polyarch.cli.output import answer
from polyarch.experiment.errors import BadUse
from polyarch.runtimes.hints import say

maelstrom = cyclopts.App(
    name="maelstrom", help="Test a program in any language that speaks Maelstrom's protocol.", group=VERIFY
)

Words = Annotated[str, Option(name="--words", show=False, allow_leading_hyphen=True)]
Workload = Annotated[str, Option(name=("--workload", "-w"), help=f"One of {', '.join(WORKLOADS)}.")]
Nodes = Annotated[int, Option(help="Number of nodes, named n0, n1, …")]
On = Annotated[
    Literal["sim", "local"], Option(help="sim: virtual time; local: real time, without the tracer.")
]
Folder = Annotated[str, Option(help="Folder for failing schedules.")]
Latency = Annotated[str | None, Option(help="One-way latency between nodes: 100ms, 1ms-5ms, exp:2ms.")]
Rate = Annotated[float, Option(help="Total operations per second across all clients.")]
Duration = Annotated[float, Option(help="Simulated seconds of load.")]
Faults = Annotated[
    tuple[str, ...],
    Option(
        name="--fault",
        help="A fault to inject, such as crash:n1@2-4 or 'partition:n0|n1,n2@1-3'.  Repeatable.",
        negative=(),
        show_default=False,
    ),
]


def routed(tokens: list[str]) -> list[str]:
    """The command line of ``polyarch maelstrom``, if these tokens are about such a program."""
    at = tokens.index("--") if "--" in tokens else len(tokens)
    before, verb = tokens[:at], "".join(tokens[:1])
    named = any(token.partition("=")[0] in ("--workload", "-w") for token in before)
    # An architecture may have a parameter of that name.
    named = named and (at < len(tokens) or before[1].startswith("-"))
    implied = (verb == "replay" and not is_saved_finding("".join(before[1:2]))) or (
        verb == "compare" and before[1:2] in (["kv"], ["lin-kv"])
    )
    if verb == "compare" and before[1:2] in (["kv"], ["lin-kv"]) and (named or at < len(tokens)):
        del before[1]
    if (verb in ("check", "run", "compare") and named) or (implied and at < len(tokens)):
        before.insert(0, "maelstrom")
    elif verb != "maelstrom":
        if verb == "check" and at == 1 < len(tokens):
            raise BadUse("a program needs its workload: polyarch check --workload NAME -- COMMAND")
        return tokens
    for place, token in enumerate(before):
        # The command of one challenge is published with a dash, which hides --nemesis from Maelstrom.
        if dashed := re.fullmatch(r"(?:[\u2013\u2014]-?|-[\u2013\u2014])([a-z][a-z-]+(?:=.*)?)", token):
            before[place] = f"--{dashed[1]}"
            say(f"{token} begins with a typographic dash; reading it as {before[place]}")
    return [*before, f"--words={shlex.join(tokens[at + 1 :])}"] if tokens[at + 1 :] else before


@maelstrom.default
def without_command() -> int:
    """Test a program in any language that speaks Maelstrom's protocol."""
    raise BadUse("maelstrom needs a command, such as test; see polyarch maelstrom --help")


@Option(name="*")
@dataclasses.dataclass(frozen=True, kw_only=True)
class SingleTest:
    """The options of ``maelstrom test``."""

    node_count: Annotated[int | None, Option(help="Number of nodes, named n0, n1, …  [default: 5]")] = None
    nodes: Annotated[
        str, Option(help="Their names, with commas, in place of --node-count.", show_default=False)
    ] = ""
    test_count: Annotated[int, Option(help="Number of tests; the first that fails is the last.")] = 1
    time_limit: Duration = 60.0
    rate: Rate = 5.0
    concurrency: Annotated[str, Option(help="Clients: a number, or 2n for two per node.")] = "1n"
    latency: Annotated[float, Option(help="Mean latency between nodes, in milliseconds.")] = 0.0
    latency_dist: Annotated[
        Literal["constant", "uniform", "exponential"], Option(help="Its distribution.")
    ] = "constant"
    nemesis: Annotated[str, Option(help="partition: cut the network at random.")] = ""
    nemesis_interval: Annotated[float, Option(help="Mean seconds between changes of the network.")] = 10.0
    availability: Annotated[
        str | None, Option(help="Fraction of operations that must succeed, or 'total'.")
    ] = None
    seed: options.Seed = 0
    on: On = "sim"
    folder: Folder = "failing"


@maelstrom.command(name="test")
def run_test(
    *arguments: Annotated[str, Option(help="Arguments for the program.")],
    bin: Annotated[str, Option(help="The program that runs one node.")],
    workload: Workload = "lin-kv",
    test: SingleTest = SingleTest(),
    log_stderr: Annotated[bool, Option(show=False, negative=())] = False,
    log_net_send: Annotated[bool, Option(show=False, negative=())] = False,
    log_net_recv: Annotated[bool, Option(show=False, negative=())] = False,
    json: options.Json = None,
    report: options.Report = None,
    words: Words = "",
    **parameters: options.Parameters,
) -> int:
    """Run one test with the options of ``maelstrom test``, in virtual time.

    Further options, where the workload has them: --topology, --consistency-models, --key-count,
    --max-txn-length, --max-writes-per-key, --settle.
    """
    given = {**vars(test), "log": log_stderr or log_net_send or log_net_recv}
    command = [bin if "/" in bin or not Path(bin).exists() else f"./{bin}", *arguments, *shlex.split(words)]
    return answer(
        api.run_test, command, workload, options=given, parameters=parameters, json=json, report=report
    )


@Option(name="*")
@dataclasses.dataclass(frozen=True, kw_only=True)
class ProgramSearch:
    """The options of ``check`` for a program."""

    nodes: Nodes = 5
    seeds: Annotated[int | None, Option(help="Schedules to try.  [default: 100; unlimited with --time]")] = (
        None
    )
    time: options.Time = None
    seed: Annotated[int, Option(help="The first seed.")] = 0
    duration: Annotated[
        float | None, Option(help="Simulated seconds of load.  [default: 10, or more for slow timers]")
    ] = None
    clients: Annotated[int | None, Option(help="Number of clients.  [default: one per node, at least 5]")] = (
        None
    )
    rate: Rate = 10.0
    latency: Latency = None
    faults: Faults = ()
    random: Annotated[
        str, Option(help=f"Random faults: all, none, all,-KIND, or some of {', '.join(api.FAULTS)}.")
    ] = ",".join(api.DEFAULT_FAULTS)
    shrink: Annotated[int, Option(help="Maximum number of runs for shrinking a failure.")] = 150
    on: On = "sim"
    folder: Folder = "failing"
    workers: Annotated[int | None, Option(help="Number of parallel workers.  [default: one per core]")] = None
    record: options.Recorded = None
    strategy: Annotated[
        tuple[str, ...],
        Option(
            help=f"How schedules are made: some of {', '.join(NAMES)}, with commas.  "
            "[default: all but volume]",
            negative=(),
            show_default=False,
        ),
    ] = ()
    junit: Annotated[str | None, Option(help="Write the verdicts as JUnit XML to this file.")] = None


@maelstrom.command
def check(
    *,
    workload: Workload,
    search: ProgramSearch = ProgramSearch(),
    json: options.Json = None,
    report: options.Report = None,
    words: Words = "",
    **parameters: options.Parameters,
) -> int:
    """Search random schedules: ``polyarch check --workload NAME -- COMMAND``.

    Further options, where the workload has them: --topology, --availability, --consistency-models,
    --key-count, --max-txn-length, --max-writes-per-key, --settle, --patience.
    """
    return answer(
        api.check,
        shlex.split(words),
        workload,
        options={**vars(search), "strategy": ",".join(search.strategy)},
        parameters=parameters,
        json=json,
        report=report,
    )


@maelstrom.command
def replay(
    file: Annotated[Path, Option(help="A schedule that polyarch check saved.")],
    /,
    *,
    on: On = "sim",
    record: options.Recorded = None,
    json: options.Json = None,
    report: options.Report = None,
    words: Words = "",
) -> int:
    """Rerun a saved schedule: ``polyarch replay FILE -- COMMAND``."""
    given = {"on": on, "record": record}
    return answer(api.replay, file, shlex.split(words), options=given, json=json, report=report)


@Option(name="*")
@dataclasses.dataclass(frozen=True, kw_only=True)
class ProgramLoad:
    """The options of ``run`` for a program."""

    nodes: Nodes = 5
    duration: Duration = 10.0
    rate: Annotated[float | None, Option(help="Operations per second.  [default: 10]")] = None
    clients: Annotated[int | None, Option(help="Closed loop: clients with one operation in flight.")] = None
    latency: Latency = None
    faults: Faults = ()
    seed: options.Seed = 0
    on: On = "sim"
    record: options.Recorded = None
    expect: options.Expect = ()


@maelstrom.command
def run(
    *,
    workload: Workload,
    load: ProgramLoad = ProgramLoad(),
    json: options.Json = None,
    report: options.Report = None,
    full: options.Full = False,
    words: Words = "",
    **parameters: options.Parameters,
) -> int:
    """Measure messages and latencies: ``polyarch run --workload NAME -- COMMAND``."""
    return answer(
        api.run,
        shlex.split(words),
        workload,
        options=vars(load),
        parameters=parameters,
        json=json,
        report=report,
        full=full,
    )


@Option(name="*")
@dataclasses.dataclass(frozen=True, kw_only=True)
class ProgramContest:
    """The options of ``compare`` for a program."""

    nodes: Nodes = 5
    duration: Annotated[float | None, Option(help="Seconds of load per measurement.")] = None
    rate: Annotated[float | None, Option(help="Operations per second.")] = None
    latency: Latency = None
    faults: options.Faults = ()
    rounds: Annotated[int, Option(help="Number of interleaved rounds.")] = 3
    kills: Annotated[bool, Option(help="Kill one process of each role, and measure the outage.")] = False
    seed: options.Seed = 0
    expect: options.Expect = ()


@maelstrom.command
def compare(
    *architectures: Annotated[str, Option(help="Polyarch's architectures for the job kv.  [default: raft]")],
    workload: Annotated[
        Literal["lin-kv"],
        Option(name=("--workload", "-w"), help="Only lin-kv has architectures to compare with."),
    ] = "lin-kv",
    others: Annotated[tuple[str, ...], Option(name="--architectures", show=False, negative=())] = (),
    contest: ProgramContest = ProgramContest(),
    json: options.Json = None,
    report: options.Report = None,
    full: options.Full = False,
    words: Words = "",
    **parameters: options.Parameters,
) -> int:
    """Compare a store with Polyarch's: ``polyarch compare kv raft -- COMMAND``."""
    rivals = (*architectures, *others) or "raft"
    return answer(
        api.compare,
        shlex.split(words),
        rivals,
        options=vars(contest),
        parameters=parameters,
        json=json,
        report=report,
        full=full,
    )
