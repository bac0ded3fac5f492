"""``check`` and ``replay``: whether promises are kept."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import msgspec

from polyarch.api import stores
from polyarch.api.background import Progress
from polyarch.core.job import Job
from polyarch.core.parameters import field_of
from polyarch.core.system import Architecture
from polyarch.experiment.check.loop import examples, search
from polyarch.experiment.check.loop.search import CheckRecord, Replay
from polyarch.experiment.check.loop.tally import Tally
from polyarch.experiment.check.strategies.exhaustive.exhaustive import Enumeration, exhaust
from polyarch.experiment.errors import BadUse
from polyarch.experiment.interrupts import naming_the_schedule
from polyarch.experiment.recording.format import Recording
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions, integer
from polyarch.experiment.settings.options import workers as parse_workers
from polyarch.experiment.settings.paths import check_file, check_folder, check_readable
from polyarch.experiment.settings.reserved import RESERVED
from polyarch.experiment.settings.resolve import one_line
from polyarch.runtimes.hints import say

if TYPE_CHECKING:
    from polyarch.diagnosis.exploring import SystemCheck
    from polyarch.stores.records import StoreCheck, StoreReplay


def check(
    architecture: str | Path | type[Architecture] | Architecture,
    job: str | Path | type[Job] | Job | None = None,
    *,
    seeds: int = 1000,
    time: float | None = None,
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
    ``time``: seconds of real time after which no further schedule is started.
    ``waivers=False``: also report violations of what the architecture does not promise under these faults.

    ``exhaustive``: instead, try every schedule of ``operations`` visits (default: 2; ``seed`` chooses them)
    with at most ``deviations`` late messages and crashes (default: 2).
    """
    if stores.is_real_system(architecture):
        given = stores.changed(locals(), {"job": None, **(check.__kwdefaults__ or {})})
        return stores.check_system(str(architecture), **given, **parameters)
    with one_line():
        conditions = Conditions.among(locals())
        integer("seeds", seeds)
        check_time(time)
        computing = parse_workers(workers)
        check_folder("--folder", folder)
        check_file("--record", record)
        setting = resolve.setting(architecture, job, conditions, random, parameters)
        setting.waivers = bool(waivers)
        if exhaustive:
            deviations, operations = (
                2 if deviations is None else deviations,
                2 if operations is None else operations,
            )
            integer("deviations", deviations, least=0, most=1000)
            integer("operations", operations, most=100)
            enumeration = Enumeration(setting, seed, operations)
            if seeds != 1000 or clients not in (1, 2, 5):
                say("--exhaustive ignores --seeds, and has at most two --clients")
        elif deviations is not None or operations is not None:
            raise BadUse(f"--{'operations' if deviations is None else 'deviations'} requires --exhaustive")

    def tell(phase: str, tally: Tally) -> None:
        speed = f" {tally.seeds / tally.seconds:.0f} schedules/s" if tally.seconds > 0.5 else ""
        if progress is not None:
            progress(phase + (speed if phase == "exploring" else ""), min(seeds, tally.seeds), seeds)

    found: CheckRecord
    if exhaustive and deviations is not None:
        told = progress or (lambda phase, done, total: None)
        found = exhaust(
            enumeration, deviations, workers=computing, folder=Path(folder), seconds=time, progress=told
        )
    else:
        found, _ = search.check(
            setting, seeds, first=seed, workers=computing, folder=Path(folder), seconds=time, progress=tell
        )
        if time is not None and found.violation is None and found.seeds_tried == seeds:
            say(f"--seeds {seeds} ended the search before --time did; raise it to search for longer")
    example = None if found.violation is None else found.violation.example
    if record is not None and example is not None:
        from polyarch.report.closing_sentence import headlined

        with naming_the_schedule(found):
            run = headlined(example, (setting.architecture, setting.job))
        file = found.violation.file if found.violation is not None else None
        again = examples.command(file or "FILE", example)
        Recording((msgspec.structs.replace(run, command=again),)).save(record)
    elif record is not None:
        say_unrecorded(record)
    return found


def say_unrecorded(record: str | Path) -> None:
    """Tell the user that a search had nothing to record."""
    say(f"--record: no schedule failed, so {record} was not written")


def check_time(time: float | None) -> None:
    """``BadUse`` unless it is a valid ``--time``."""
    if time is not None and not (isinstance(time, int | float) and 0 < time < float("inf")):
        raise BadUse(f"--time takes a number of seconds above 0, not {time!r}")


def replay(
    file: str | Path,
    *own: str | Path,
    record: str | Path | None = None,
    progress: Progress | None = None,
    **parameters: Any,
) -> Replay | StoreReplay | SystemCheck:
    """Perform a schedule saved by ``check`` again, and report whether the run is identical.

    Its architecture and job come from the catalogue, from this program, or from your ``own`` files that you
    name (they are executed): a schedule that you received cannot make Polyarch execute other code.
    ``parameters``: values in place of the saved ones, to try a fix; for a real system, the options that
    ``check`` had, such as ``ask`` and ``overrides``.
    ``record``: a file for every message of this run, whether it fails or not; not for a real system.
    """
    if record is not None:  # it may be a parameter of the user's class
        parameters["record"] = record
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
        check_file("--record", record)
        example = examples.with_parameters(example, parameters)
        made = examples.remake(example, files)
    named = examples.paths_of(made) if files else ()
    example = examples.with_classes(example, named)
    result = examples.replay(example, made)
    if record is not None:
        from polyarch.report.checks import recording

        recording(str(file), example, parameters).save(record)
    return Replay(
        str(file), example.architecture, example.job, example.is_run(result), result.trace_hash,
        example.trace_hash, tuple(f"{v.kind}: {v.detail}" for v in result.violations), parameters=parameters,
        classes=named,
    )  # fmt: skip
