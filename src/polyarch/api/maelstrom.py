"""Programs in any language that speak Maelstrom's protocol: ``from polyarch.api import maelstrom``.

A ``command`` is a list of words, a command line or a path.  Further keywords are parameters of the workload
(``settle``, ``consistency_models``), and ``topology`` and ``patience``.  With ``on="local"``, and on machines
without the tracer, the programs run in real time.
"""

from __future__ import annotations

import re
import shlex
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Literal

import msgspec

from polyarch.api import comparing, running
from polyarch.api.background import Progress
from polyarch.api.check_options import say_unrecorded, seconds_of, writing
from polyarch.api.checking import _write_junit
from polyarch.api.failed_runs import with_errors_in_junit
from polyarch.checking import settings
from polyarch.checking.foreign import checking, schedules
from polyarch.checking.foreign.architecture import Foreign
from polyarch.checking.foreign.program import Program
from polyarch.checking.foreign.records import MaelstromTest, ProgramCheck, ProgramReplay
from polyarch.checking.foreign.strategies import Planner
from polyarch.checking.foreign.tracer.process import obstacle
from polyarch.checking.foreign.workloads import WORKLOADS
from polyarch.checking.foreign.workloads.base import Workload
from polyarch.checking.foreign.workloads.lin_kv import KvClient
from polyarch.checking.loop.driver import Budget, Loop
from polyarch.checking.loop.records import Example
from polyarch.checking.simulated.schedule import Setting
from polyarch.checking.strategies.presets import check_strategies
from polyarch.core import Job
from polyarch.core.suggestions import remembering_options, suggested
from polyarch.experiment import catalogue
from polyarch.experiment.errors import BadUse
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.recording.format import Recording, command_line
from polyarch.experiment.results import outputs
from polyarch.experiment.results.run import RunRecord
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.checks import integer, one_line
from polyarch.experiment.settings.fault_kinds import fault_kinds, words_of
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.settings.paths import check_file, check_folder, check_readable
from polyarch.report.checking.programs import real_time_warning
from polyarch.report.counterexample.closing_sentence import headlined
from polyarch.runtimes.hints import say

Command = str | Path | Sequence[str | Path]
On = Literal["sim", "local"]

FAULTS, DEFAULT_FAULTS = schedules.FAULTS, schedules.DEFAULT_FAULTS
_MOST_OPERATIONS = 200_000


@remembering_options
@with_errors_in_junit
def check(
    command: Command,
    workload: str,
    *,
    nodes: int = 5,
    seeds: int | None = None,
    time: float | str | None = None,
    seed: int = 0,
    duration: float | None = None,
    clients: int | None = None,
    rate: float = 10.0,
    latency: str | None = None,
    faults: str | Sequence[str] = (),
    random: str | Sequence[str] = schedules.DEFAULT_FAULTS,
    shrink: int = 150,
    on: On = "sim",
    folder: str | Path = "failing",
    workers: int | None = None,
    record: str | Path | None = None,
    progress: Progress | None = None,
    strategy: str | Sequence[str] = (),
    junit: str | Path | None = None,
    **parameters: Any,
) -> ProgramCheck:
    """Explore schedules until one breaks a promise of the workload; then shrink it and save it.

    ``seeds`` schedules are tried (100, or as many as fit into ``time`` seconds).  ``clients``: by default
    one for each node, and at least five.  ``shrink``: the maximum number of runs for shrinking.
    ``duration``: by default 10 s, or more for a program with slow timers.  The other options are those of
    ``polyarch.check``."""
    with one_line():
        seconds = seconds_of(time)
        seeds = (checking.UNLIMITED if time else 100) if seeds is None else seeds
        integer("seeds", seeds)
        integer("workers", 1 if workers is None else workers, most=1000)
        if type(shrink) is not int or shrink < 0:
            raise BadUse(f"--shrink takes a number of runs, not {shrink!r}")
        check_folder("--folder", folder)
        check_file("--junit", junit, outputs.JUNIT)
        if str(junit) == "-":
            raise BadUse("--junit takes a file, not -")
        kinds, real_time = fault_kinds(random, schedules.FAULTS), _real_time(on)
        _check_record(record, real_time)
        architecture, job = _made(command, workload, nodes, parameters, real_time, latency)
        conditions = Conditions(
            seed=seed, duration=10.0 if duration is None else duration,
            clients=max(5, nodes) if clients is None else clients, rate=rate,
            faults=_faults(faults, real_time, kinds, architecture.names),
        )  # fmt: skip
        setting = _setting(architecture, job, conditions, kinds, words_of(strategy or ()))
    planner = Planner(setting, latency, prolongs=duration is None)
    target = checking.ProgramSeeds(planner, range(seed, seed + seeds), real_time)
    try:
        found = Loop(target, Budget(seconds=seconds, workers=workers, shrinking=shrink), progress).run(
            Path(folder)
        )
    except Interrupted as interrupt:
        _write_junit(interrupt.record, junit)
        raise
    if found.limit:
        untraced = {
            "on": "local",
            "random": [kind for kind in kinds if kind not in schedules.NEED_TRACER] or "none",
            "faults": [
                one
                for one in ([faults] if isinstance(faults, str) else faults)
                if not one.startswith(schedules.NEED_TRACER)
            ],
        }
        again = suggested("check", "--workload", workload, options=untraced, program=found.command)
        found = msgspec.structs.replace(found, next_command=again)
    _write_junit(found, junit)
    if record is not None and found.violation is not None and found.violation.example is not None:
        with writing("--record", found):
            _recording(found.violation.file, found.violation.example, (architecture, job)).save(record)
    elif record is not None:
        say_unrecorded(record)
    return found


def replay(
    file: str | Path, command: Command, *, on: On = "sim", record: str | Path | None = None
) -> ProgramReplay:
    """Perform a saved schedule with this command.  The file holds the program's hash, never its command.

    ``record``: a file for every message of this run, whether it fails or not."""
    with one_line():
        real_time = _real_time(on)
        _check_record(record, real_time)
        check_readable(file)
        example = checking.load(Path(file))
        saved = example.schedule
        if saved.architecture.loaded(Foreign) is None or example.job not in WORKLOADS:
            raise BadUse(f"{file} is not a program's schedule; remove -- and the command after it")
        values = {**WORKLOADS[example.job].formerly, **saved.architecture.values, **saved.job.values}
        _faults((), real_time, [fault.kind for fault in saved.faults])
        values.pop("digest", None)
        made = _made(command, example.job, values.pop("nodes", 5), values, real_time, saved.latency)
        checking.try_starting(made[0])
        replayed = checking.replay(Path(file), example, made, real_time)
    if record is not None:
        _recording(str(file), example, made).save(record)
    return replayed


def _check_record(record: str | Path | None, real_time: str) -> None:
    check_file("--record", record, outputs.RECORDING)
    if record and real_time:
        raise BadUse(f"--record needs virtual time ({real_time}); use --report")


def _recording(file: str | None, example: Example, made: checking.Made) -> Recording:
    """The recording of a schedule, with the command that repeats it."""
    run = headlined(example, made)
    again = f"polyarch replay {shlex.quote(file or 'FILE')} -- {made[0].program}"
    return Recording((msgspec.structs.replace(run, command=again),))


def run(
    command: Command,
    workload: str,
    *,
    nodes: int = 5,
    on: On = "sim",
    latency: str | None = None,
    faults: str | Sequence[str] = (),
    progress: Progress | None = None,
    **options: Any,
) -> RunRecord:
    """Run a program under a workload's load, and measure it.  ``options``: also those of ``polyarch.run``."""
    with one_line():
        check_file("--record", options.get("record"), outputs.RECORDING)
        real_time = _real_time(on)
        own = {name: options.pop(name) for name in list(options) if name.replace("-", "_") not in _OF_RUN}
        given = {"nodes": nodes, "on": "local" if on == "local" else None, "latency": latency, **own}
        again = _command(command, ["run", "--workload", workload], {**given, "faults": faults, **options})
        architecture, job = _made(
            command, workload, nodes, own, real_time, latency, roams=True, repeated_by=again
        )
        faults = _faults(faults, real_time, (), architecture.names)
        checking.try_starting(architecture)
    if real_time:
        say(real_time_warning(real_time))
    record = running.run(
        architecture, job, on="sim", latency=latency, faults=faults, progress=progress, **options
    )
    with one_line():
        checking.refuse_at_limit(architecture)
    _say_notes(architecture)
    assert isinstance(record, RunRecord)
    return record


_OF_RUN = ("seed", "duration", "rate", "clients", "record", "expect")


def _command(command: Command, words: Sequence[str], options: Mapping[str, Any]) -> str:
    """The command line that repeats a run or a comparison."""
    given = {name: value for name, value in options.items() if name not in ("record", "expect", "kills")}
    kills = ["--kills"] if options.get("kills") else []
    return f"{command_line(*words, *kills, parameters=given)} -- {Program.of(command)}"


def compare(
    command: Command,
    architectures: str | Sequence[str] = "raft",
    *,
    nodes: int = 5,
    faults: str | Sequence[str] = (),
    progress: Progress | None = None,
    **options: Any,
) -> Any:
    """Compare a program for ``lin-kv`` with Polyarch's architectures for the job ``kv``.

    Its clients use the simulated network, as theirs do.  A program computes in no virtual time, so maximum
    throughput is not measured.  Few programs keep their state on disk, so
    processes are killed only with ``kills=True``.  ``options``: those of ``polyarch.compare``."""
    with one_line():
        if why := _real_time(options.pop("on", "sim")):
            raise BadUse(f"a comparison with a program needs virtual time ({why})")
        if options.pop("saturate", False):
            raise BadUse("cannot measure a program's maximum throughput: its computing takes no virtual time")
        program = Program.of(command)
        others = [architectures] if isinstance(architectures, str) else list(architectures)
        names = [one if isinstance(one, str) else resolve.architecture(one).argument for one in others]
        again = _command(command, ["compare", "kv", *names], {"nodes": nodes, "faults": faults, **options})
        kind = Foreign.running(
            program, catalogue.job("kv"), traced=True, client=KvClient, roams=True, distant=True,
            patience=1.0, repeated_by=again,
        )  # fmt: skip
        architecture = resolve.make(kind, {"nodes": nodes})
        checking.try_starting(architecture)
    compared = comparing.compare(
        "kv", [architecture, *others], on="sim", saturate=False, faults=faults, progress=progress,
        **{"swaps": 0.0, "kills": False, **options},
    )  # fmt: skip
    with one_line():
        checking.refuse_at_limit(architecture)
    return compared


@remembering_options
def run_test(
    command: Command,
    workload: str = "lin-kv",
    *,
    node_count: int | None = None,
    nodes: str | Sequence[str] = (),
    test_count: int = 1,
    time_limit: float = 60.0,
    rate: float = 5.0,
    concurrency: int | str = "1n",
    latency: float = 0.0,
    latency_dist: Literal["constant", "uniform", "exponential"] = "constant",
    nemesis: str = "",
    nemesis_interval: float = 10.0,
    availability: float | str | None = None,
    seed: int = 0,
    on: On = "sim",
    folder: str | Path = "failing",
    log: bool = False,
    **parameters: Any,
) -> MaelstromTest:
    """Perform one test with the options of ``maelstrom test``.  ``latency`` is in milliseconds.  ``log``:
    print all messages, and the nodes' standard error, on standard error.  ``nodes``: their names, unless
    there is a ``node_count``.  ``test_count``: further tests follow with the next seeds, until one fails."""
    with one_line():
        if node_count is None and (names := words_of(nodes)):
            if names[0].isdecimal():
                raise BadUse("--nodes takes names such as n1,n2 here; for a number, use --node-count")
            node_count, parameters["node_ids"] = len(names), ",".join(names)
        node_count = 5 if node_count is None else node_count
        integer("test-count", test_count)
        integer("node-count", node_count, most=200)
        check_folder("--folder", folder)
        each = str(concurrency).removesuffix("n")
        if not each.isdecimal() or not int(each):
            raise BadUse(
                f"--concurrency takes a number such as 10, or 2n for two per node, not {concurrency!r}"
            )
        clients = int(each) * (node_count if each != str(concurrency) else 1)
        if nemesis.strip() not in ("", "partition"):
            raise BadUse(
                f"--nemesis takes partition, not {nemesis!r}; polyarch check --workload has more faults"
            )
        for option, value, least in (
            ("latency", latency, 0),
            ("nemesis-interval", nemesis_interval, 0.01),
            ("time-limit", time_limit, 0.01),
        ):
            if not least <= value <= 1e5:
                raise BadUse(f"--{option} takes a number from {least:g} to 100000, not {value!r}")
        mean = max(latency, 0.1)  # without any latency, messages could keep virtual time from passing
        links = {
            "constant": f"{mean:f}ms",
            "uniform": f"0ms-{2 * mean:f}ms",
            "exponential": f"exp:{mean:f}ms",
        }[latency_dist]
        if availability is not None or workload == "echo":
            parameters["availability"] = "total" if availability is None else availability
        real_time = _real_time(on)
        made = _made(command, workload, node_count, parameters, real_time, links)
        setting = _setting(
            *made, Conditions(seed=seed, duration=time_limit, clients=clients, rate=rate or 1), ()
        )
    setting.rate, interval = rate, nemesis_interval if nemesis.strip() else None
    warnings: dict[str, None] = {}
    for tests in range(1, test_count + 1):
        schedule = schedules.steady_schedule(setting, seed + tests - 1, links, interval)
        found = checking.run_test(schedule, made, Path(folder), real_time, sys.stderr if log else None)
        warnings |= dict.fromkeys(found.warnings)
        if found.exit_code:
            break
    if found.limit:
        program, *arguments = shlex.split(found.command)
        untraced = {"bin": program, "on": "local", "log": None, "log_stderr": log or None}
        again = suggested(
            "maelstrom", "test", "-w", workload, options=untraced, program=shlex.join(arguments)
        )
    else:
        # Only the faults of the test: a program that need not survive others would be blamed for them.
        same = {
            **parameters, "nodes": node_count, "duration": time_limit, "rate": rate or None,
            "clients": clients, "latency": re.sub(r"\.?0+ms$", "ms", links),
            "random": "partition" if interval else "none", "time": 60,
        }  # fmt: skip
        again = suggested(
            "check",
            "--workload",
            workload,
            options=same,
            only=("seed", "on", "folder"),
            program=found.command,
        )
    return msgspec.structs.replace(found, tests=tests, warnings=tuple(warnings), next_command=again)


def workload_named(name: str) -> type[Workload]:
    """A workload by its name; ``BadUse`` if there is none."""
    if name not in WORKLOADS:
        near = catalogue.near(str(name), WORKLOADS)
        raise BadUse(
            f"unknown workload {name!r}; "
            + (f"did you mean {near}?" if near else f"there are: {', '.join(WORKLOADS)}")
        )
    return WORKLOADS[name]


def _real_time(on: str) -> str:
    """Why programs run in real time; empty if they do not."""
    if on not in ("sim", "local"):
        raise BadUse(f"--on takes sim or local for a program, not {on!r}")
    return "--on local" if on == "local" else obstacle()


def _made(
    command: Command,
    workload: str,
    nodes: int,
    parameters: Mapping[str, Any],
    real_time: str,
    latency: str | None,
    **how: Any,
) -> tuple[Foreign, Job]:
    if "digest" in parameters:
        raise BadUse("unknown option --digest")
    if parameters.get("availability") == "total":
        parameters = {**parameters, "availability": 1.0}
    wanted, program = workload_named(workload), Program.of(command)
    chosen = resolve.Chosen(Foreign.running(program, wanted, traced=not real_time, **how))
    (values,), job_values = resolve.values_of(parameters, [chosen], resolve.Chosen(wanted))  # type: ignore[list-item]
    patience = schedules.patience(wanted.timeout, latency or "1ms")
    own = {"patience": patience, **values, "nodes": nodes, "digest": program.digest}
    return chosen.make(own), resolve.make(wanted, job_values)


def _setting(
    architecture: Foreign,
    job: Job,
    conditions: Conditions,
    kinds: Sequence[str],
    strategies: Sequence[str] = (),
) -> Setting:
    if (conditions.duration or 0) * (conditions.rate or 0) > _MOST_OPERATIONS or (
        conditions.clients or 0
    ) > 1000:
        raise BadUse(f"a schedule of a program has at most {_MOST_OPERATIONS:,} operations and 1,000 clients")
    setting = settings.setting(architecture, job, conditions, kinds or "none", {})
    setting.strategies = () if list(strategies) == ["all"] else tuple(dict.fromkeys(strategies))
    check_strategies(setting)
    for fault in setting.faults:
        if not list(schedules.among_nodes([fault])):
            raise BadUse(
                f"--fault {fault.text}: faults strike only nodes, such as n0, and the links between them"
            )
    checking.try_starting(architecture)
    return setting


def _faults(
    given: str | Sequence[str], real_time: str, kinds: Sequence[str] = (), names: Sequence[str] = ()
) -> list[str]:
    """The faults with the simulator's names for nodes; ``BadUse`` for those that would have no effect."""
    texts = [given] if isinstance(given, str) else list(given)
    for kind in (*kinds, *(text.partition(":")[0] for text in texts)):
        if kind in ("power", "mute"):
            raise BadUse(
                f"the fault {kind} does not apply to programs; use {'crash' if kind == 'power' else 'loss'}"
            )
        if real_time and kind in schedules.NEED_TRACER:
            raise BadUse(f"the fault {kind} needs virtual time, but the nodes run in real time ({real_time})")
    return [schedules.with_roles(text, names) for text in texts]


def _say_notes(architecture: Foreign) -> None:
    for note in architecture.latest[0].notes:
        say(f"the program {note}")
    for warning in architecture.latest[0].warnings().values():
        say(warning)
