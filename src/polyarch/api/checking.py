"""``check`` and ``replay``: whether promises are kept."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from polyarch.api import stores
from polyarch.api.background import Progress
from polyarch.api.check_options import SearchOptions, SimulationOptions, say_unrecorded, seconds_of, writing
from polyarch.checking import settings
from polyarch.checking.loop import examples, search
from polyarch.checking.loop.records import CheckRecord, Replay
from polyarch.checking.loop.tally import Tally
from polyarch.checking.simulated.schedule import Setting
from polyarch.checking.strategies.exhaustive.exhaustive import Enumeration, exhaust
from polyarch.checking.strategies.presets import check_strategies
from polyarch.core.job import Job
from polyarch.core.parameters import field_of
from polyarch.core.suggestions import suggested
from polyarch.core.system import Architecture
from polyarch.experiment.errors import BadUse
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.results import outputs
from polyarch.experiment.results.base import shown
from polyarch.experiment.results.files import write_file
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.checks import integer, one_line
from polyarch.experiment.settings.fault_kinds import words_of
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.settings.options import workers as parse_workers
from polyarch.experiment.settings.paths import check_file, check_readable
from polyarch.experiment.settings.reserved import RESERVED
from polyarch.runtimes.hints import say

if TYPE_CHECKING:
    from polyarch.checking.stores.records import StoreCheck, StoreReplay
    from polyarch.diagnosis.findings.record import Diagnosis
    from polyarch.diagnosis.outages.exploring import SystemCheck


def check(
    architecture: str | Path | type[Architecture] | Architecture,
    job: str | Path | type[Job] | Job | None = None,
    *,
    seeds: int = 1000,
    time: float | str | None = None,
    seed: int = 0,
    duration: float = 10.0,
    clients: int = 5,
    rate: float = 10.0,
    faults: str | Sequence[str] = (),
    random: str | Sequence[str] = "all",
    waivers: bool = True,
    exhaustive: bool = False,
    deviations: int | None = None,
    operations: int | None = None,
    folder: str | Path = "failing",
    workers: int | str | None = None,
    record: str | Path | None = None,
    progress: Progress | None = None,
    strategy: str | Sequence[str] = (),
    junit: str | Path | None = None,
    **parameters: Any,
) -> CheckRecord | StoreCheck | SystemCheck:
    """Explore schedules on the simulator until one breaks a promise; then shrink it and save it.

    ``seeds`` schedules are tried, beginning with ``seed``, each of at most ``duration`` simulated seconds,
    with ``clients`` that together perform up to about ``rate * duration`` operations.
    ``random``: the kinds of random faults;
    ``faults`` occur in all schedules.  A failing schedule is saved in ``folder``, for ``replay``.
    ``workers``: number of processes (default: all cores); ``"ray"`` or ``"ray://HOST:PORT"``: the processors
    of a Ray cluster.  ``record``: a file for every message of the failing schedule.  If none fails, the file
    is not written, and a line on standard error says so.
    ``time``: real time (``90``, ``"2min"``) after which no further schedule is started.
    ``strategy``: the strategies that make the schedules (default: all).  ``junit``: a file for a CI's page.
    ``waivers=False``: also report violations of what the architecture does not promise under these faults.

    ``exhaustive``: instead, try every schedule of ``operations`` visits (default: 2; ``seed`` chooses them)
    with at most ``deviations`` late messages and crashes (default: 2).
    """
    with one_line():
        options = SearchOptions(
            seeds=seeds, seed=seed, seconds=seconds_of(time), faults=faults, random=random,
            strategies=tuple(words_of(strategy or ())), folder=folder, record=record, junit=junit,
        )  # fmt: skip
    simulation = SimulationOptions(
        duration=duration, clients=clients, rate=rate, waivers=waivers, exhaustive=exhaustive,
        deviations=deviations, operations=operations, workers=workers,
    )  # fmt: skip
    found: CheckRecord | StoreCheck | SystemCheck
    try:
        if not stores.is_real_system(architecture):
            found = _simulate(architecture, job, options, simulation, parameters, progress)
        elif job is not None:
            raise BadUse(f"a real system takes no job: {suggested('check', architecture)}")
        else:
            found = stores.check_system(
                str(architecture), options, simulation.changed() | parameters, progress
            )
    except Interrupted as interrupt:
        _write_junit(interrupt.record, junit)
        raise
    _write_junit(found, junit)
    return found


def _write_junit(found: CheckRecord | StoreCheck | SystemCheck, file: str | Path | None) -> None:
    if file is not None:
        from polyarch.report.junit import of_check

        with writing("--junit", found):
            write_file(file, of_check(shown(found)), outputs.JUNIT)


def _simulate(
    architecture: Any,
    job: Any,
    options: SearchOptions,
    simulation: SimulationOptions,
    parameters: dict[str, Any],
    progress: Progress | None,
) -> CheckRecord:
    with one_line():
        conditions = Conditions(
            seed=options.seed, faults=options.faults, duration=simulation.duration,
            clients=simulation.clients, rate=simulation.rate,
        )  # fmt: skip
        setting = settings.setting(architecture, job, conditions, options.random, parameters)
        setting.waivers = bool(simulation.waivers)
    how = _exhaust if simulation.exhaustive or "exhaustive" in options.strategies else _explore
    found = how(setting, options, simulation, progress)
    if options.record is not None and found.violation is not None and (example := found.violation.example):
        from polyarch.report.checking.checks import recording

        with writing("--record", found):
            recording(found.violation.file, example, {}).save(options.record)
    elif options.record is not None:
        say_unrecorded(options.record)
    return found


def _exhaust(
    setting: Setting, options: SearchOptions, simulation: SimulationOptions, progress: Progress | None
) -> CheckRecord:
    deviations, operations = (2 if n is None else n for n in (simulation.deviations, simulation.operations))
    with one_line():
        if {*options.strategies} - {"exhaustive"}:
            raise BadUse("an exhaustive search cannot be combined with another --strategy")
        integer("deviations", deviations, least=0, most=1000)
        integer("operations", operations, most=100)
        workers = parse_workers(simulation.workers)
        enumeration = Enumeration(setting, options.seed, operations)
    if options.seeds != 1000 or simulation.clients not in (1, 2, 5):
        say("--exhaustive ignores --seeds, and has at most two --clients")
    folder, seconds = Path(options.folder), options.seconds
    return exhaust(
        enumeration, deviations, workers=workers, folder=folder, seconds=seconds, progress=progress
    )


def _explore(
    setting: Setting, options: SearchOptions, simulation: SimulationOptions, progress: Progress | None
) -> CheckRecord:
    seeds, folder, seconds = options.seeds, Path(options.folder), options.seconds
    with one_line():
        if misplaced := {"deviations", "operations"} & simulation.changed().keys():
            raise BadUse(f"--{min(misplaced)} requires --exhaustive")
        workers = parse_workers(simulation.workers)
        setting.strategies = (
            () if options.strategies == ("all",) else tuple(dict.fromkeys(options.strategies))
        )
        check_strategies(setting)

    def tell(phase: str, tally: Tally) -> None:
        speed = f" {tally.seeds / tally.seconds:.0f} schedules/s" if tally.seconds > 0.5 else ""
        if progress is not None:
            progress(phase + (speed if phase == "exploring" else ""), min(seeds, tally.seeds), seeds)

    found, _ = search.check(
        setting, seeds, first=options.seed, workers=workers, folder=folder, seconds=seconds, progress=tell
    )
    if seconds is not None and found.violation is None and found.seeds_tried == seeds:
        say(f"--seeds {seeds} ended the search before --time did; raise it to search for longer")
    return found


def replay(
    file: str | Path,
    *own: str | Path,
    record: str | Path | None = None,
    progress: Progress | None = None,
    **parameters: Any,
) -> Replay | StoreReplay | SystemCheck | Diagnosis:
    """Perform a schedule saved by ``check`` again, and report whether the run is identical.

    Its architecture and job come from the catalogue, from this program, or from your ``own`` files that you
    name (they are executed): a schedule that you received cannot make Polyarch execute other code.
    ``parameters``: values in place of the saved ones, to try a fix; for a real system, the options that
    ``check`` had, such as ``ask`` and ``overrides``.
    ``record``: a file for every message of this run, whether it fails or not; for a real system, only of
    a run that fails.

    Given a finding that ``break_`` or ``run`` has saved, it repeats that experiment.  Given a scenario in
    a YAML file, it makes that one.
    """
    if record is not None:  # it may be a parameter of the user's class
        parameters["record"] = record
    if Path(file).suffix in (".yaml", ".yml"):
        from polyarch.api.scenarios import replay_scenario

        return replay_scenario(Path(file), *own, progress=progress, **parameters)
    if stores.is_saved_finding(file):
        from polyarch.api.repeating import repeat_finding

        return repeat_finding(Path(file), *own, progress=progress, **parameters)
    if stores.is_saved_round(file):
        return stores.replay_store(file, *own, progress=progress, **parameters)
    with one_line():
        check_readable(file)
        example, files = examples.load(Path(file)), [Path(name) for name in own]
        kinds = examples.classes(example, files)
        parameters = {field_of(name): value for name, value in parameters.items()}
        others = [n for n in parameters if not any(k.parameter_called(n) in k.parameters for k in kinds)]
        record = parameters.pop("record") if "record" in others else None
        for name in others:
            if name != "record" and name.rstrip("_").replace("_", "-") in RESERVED:
                raise BadUse(resolve.not_for_replay(name))
        check_file("--record", record, outputs.RECORDING)
        example = examples.with_parameters(example, parameters)
        made = examples.remake(example, files)
    named = examples.paths_of(made) if files else ()
    example = examples.with_classes(example, named)
    result = examples.replay(example, made)
    if record is not None:
        from polyarch.report.checking.checks import recording

        recording(str(file), example, parameters).save(record)
    return Replay(
        str(file), example.architecture, example.job, example.is_run(result), result.trace_hash,
        example.trace_hash, tuple(f"{v.kind}: {v.detail}" for v in result.violations), parameters=parameters,
        classes=named,
    )  # fmt: skip
