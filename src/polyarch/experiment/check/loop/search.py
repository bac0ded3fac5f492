"""Exploring: schedules from many seeds, on all cores, until one violates something.

Workers are forked processes that take seeds in order.  When one seed fails, no later one is started, and
earlier ones are completed: so the result is the first failing seed, whatever the number of workers.
"""

from __future__ import annotations

import contextlib
import hashlib
import shlex
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, TypeVar

import msgspec

from polyarch.core import Architecture, Job
from polyarch.core.relay import is_caller
from polyarch.experiment import catalogue
from polyarch.experiment.check.diagnostics.escapes import Escapes
from polyarch.experiment.check.diagnostics.memory import Origin
from polyarch.experiment.check.diagnostics.separation import judged
from polyarch.experiment.check.diagnostics.unreached import Watch
from polyarch.experiment.check.loop import garbage, saved
from polyarch.experiment.check.loop.records import CheckRecord as CheckRecord
from polyarch.experiment.check.loop.records import Example as Example
from polyarch.experiment.check.loop.records import FoundViolation as FoundViolation
from polyarch.experiment.check.loop.records import Replay as Replay
from polyarch.experiment.check.loop.records import hash_of
from polyarch.experiment.check.loop.stopwatch import TooSlow, limited
from polyarch.experiment.check.loop.tally import Tally, Tried, summary
from polyarch.experiment.check.rules.misnamed import misnamed
from polyarch.experiment.check.rules.slips import slips
from polyarch.experiment.check.rules.suspects import endings
from polyarch.experiment.check.shrinking.shrink import ShrinkingStopped, shrink
from polyarch.experiment.check.simulated.execute import SIMULATOR, Result, perform
from polyarch.experiment.check.simulated.fault_kinds import CLIENT_CRASH, RANDOM_FAULTS
from polyarch.experiment.check.simulated.schedule import Schedule, Setting, not_tolerated, typed
from polyarch.experiment.check.strategies.presets import (
    attempt,
    clients_crash,
    decides_once,
    periods_for,
    size_for,
    sizes_for,
)
from polyarch.experiment.check.strategies.support.profile import routine
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.recording.format import Run, Violated, assembled
from polyarch.experiment.recording.sim import Recorder
from polyarch.experiment.results.files import write_file
from polyarch.experiment.results.run import never
from polyarch.experiment.workers.pool import cores, spread_out
from polyarch.runtimes.loading import ImportPath
from polyarch.runtimes.sim.agenda import no_collector, ns

T = TypeVar("T")
_CLOSE, _CLOSE_EVERY = 8, 61  # the first schedules, and one in so many, look at what ``build`` has made too


# -- exploring -------------------------------------------------------------------------------------------


def explore(
    setting: Setting,
    seeds: Sequence[int] | range,
    *,
    workers: int | str | None = None,
    progress: Callable[[Tally], None] = lambda tally: None,
    seconds: float | None = None,
) -> Tally:
    """Perform the schedules of these seeds until one fails.  ``seconds``: start none after this time."""
    watch, origin = Watch(setting), Origin(setting.system)
    tally, began = Tally(watch=watch, origin=origin), time.monotonic()
    escapes = Escapes(setting.architecture, origin.memory)

    def attempted(seed: int) -> Tried:
        garbage.collect()
        try:
            with escapes.watching(closely=seed in seeds[:_CLOSE] or not seed % _CLOSE_EVERY):
                routine(setting)  # which reads the user's code, and must not see the marks in it
                with watch.marking(), limited(size_for(setting, seed) * (len(seeds) > 1)):
                    result = attempt(setting, seed, of=len(seeds))
        except TooSlow:
            return Tried(seed, None, {}, False, {}, {}, given_up=True)
        return summary(setting, seed, result, watch.marks(), escapes.found())

    def begin(count: int) -> None:
        nonlocal began
        tally.workers, began = count, time.monotonic()

    failed = False

    def noted(results: Iterator[tuple[int, Tried]]) -> Iterator[tuple[int, Tried]]:
        nonlocal failed
        for at, one in results:
            failed |= one.kind is not None
            yield at, one

    found = spread_out(attempted, seeds, workers=workers, more=lambda: not failed, begun=begin)
    with no_collector(), contextlib.closing(found):  # type: ignore[type-var]
        for one in in_order(noted(found)):
            tally.count(one)
            tally.seconds = time.monotonic() - began
            progress(tally)
            if tally.failing is not None or (seconds is not None and tally.seconds > seconds and not failed):
                break
    tally.seconds = time.monotonic() - began
    return tally


def in_order(results: Iterable[tuple[int, T]]) -> Iterator[T]:
    """Results in the order of their numbers, so that nothing depends on the number of workers."""
    early: dict[int, T] = {}
    following = 0
    for at, one in results:
        early[at] = one
        while following in early:
            yield early.pop(following)
            following += 1


# -- entry point ------------------------------------------------------------------------------------------


def check(
    setting: Setting,
    seeds: int = 1000,
    *,
    first: int = 0,
    again: Sequence[int] = (),
    workers: int | str | None = None,
    folder: Path | None = Path("failing"),
    budget: int = 1500,
    seconds: float | None = None,
    progress: Callable[[str, Tally], None] = lambda phase, tally: None,
) -> tuple[CheckRecord, Example | None]:
    """Explore schedules; if one violates a promise, shrink and save it.  Returns the record and the failing
    schedule.

    ``again``: seeds to try first.  ``folder``: where a failing schedule is saved.  ``budget``: maximum runs
    for shrinking.  ``Interrupted``: Ctrl-C ended it, but there are some results."""
    began = time.monotonic()
    tried = (
        list(dict.fromkeys([*again, *range(first, first + seeds)])) if again else range(first, first + seeds)
    )
    tally, interrupted = Tally(), False

    def count(now: Tally) -> None:
        nonlocal tally
        tally = now
        progress("exploring", now)

    try:
        explore(setting, tried, workers=workers, progress=count, seconds=seconds)
    except KeyboardInterrupt:
        if not tally.seeds:
            raise
        interrupted = True
    found, example = None, None
    if tally.failing is not None:
        made = (setting.architecture, setting.job)
        with no_collector():
            result = attempt(setting, tally.failing, hashed=True)
            try:
                smallest = shrink(
                    result,
                    made,
                    budget=0 if interrupted else budget,
                    workers=workers if isinstance(workers, int) else cores(),
                    progress=lambda runs, best: progress(f"shrinking: {describe(best)}", tally),
                )
            except ShrinkingStopped as stopped:
                smallest, interrupted = stopped.best, True
        found = violation(result, smallest, tally.failing, folder)
        example = found.example
    record = record_of(setting, tally, found, first, began, interrupted)
    if interrupted:
        raise Interrupted(record)
    return record, example


def violation(first: Result, smallest: Result, seed: int, folder: Path | None) -> FoundViolation:
    """Save the smallest form of a failing schedule, if there is a folder."""
    example, file, unsaved = _example(smallest, seed), None, ""
    if folder is not None:
        try:
            file = str(save(example, folder))
        except OSError as error:  # the violation is reported anyway
            unsaved = f"{folder}: {error.strerror}"
    return FoundViolation(
        seed, example.violation.kind, example.violation.detail, _events(first.schedule),
        _events(smallest.schedule), file, unsaved, example,
    )  # fmt: skip


def record_of(
    setting: Setting, tally: Tally, found: FoundViolation | None, first: int, began: float, interrupted: bool
) -> CheckRecord:
    """The record of a check that began at a time of ``time.monotonic``."""
    a, j, longest = setting.architecture, setting.job, max(setting.duration, tally.longest)
    watch = tally.watch if found is None else None
    sizes = sizes_for(setting) if watch else ()
    own = bool(watch and tally.seeds) and sizes is not None
    known = {*setting.kinds, *tally.faults, *_left_out(setting)}
    known |= {"operate"} if type(a).operate is Architecture.operate else set()
    wanted = [*setting.kinds, *[CLIENT_CRASH] * bool(setting.routine and clients_crash(setting))]
    escapes, shows = judged(setting, tally.escapes, None if found or interrupted else tally.origin, first)
    return CheckRecord(
        architecture=type(a).name or type(a).__name__,
        job=type(j).name or type(j).__name__,
        parameters={**a.values, **j.values},
        seeds_tried=tally.seeds,
        seeds_per_s=round(tally.seeds / tally.seconds, 2) if tally.seconds else None,
        violation=found,
        first_seed=first,
        duration_s=setting.duration,
        clients=setting.clients,
        operations=sum(done.attempted for done in tally.operations.values()),
        operations_by_kind=dict(sorted(tally.operations.items())),
        untested=tuple(promise for promise, tested in tally.tested.items() if not tested),
        tested=tuple(promise for promise, tested in tally.tested.items() if tested),
        misnamed=(
            *misnamed(a, j, setting.system),
            *slips(setting, tally.operations, () if found else tally.tested),
        ),
        undecided=tally.undecided,
        cores=tally.workers,
        wall_s=round(time.monotonic() - began, 3),
        interrupted=interrupted,
        waived=tally.waived,
        faults_left_out=tuple(kind for kind in _left_out(setting) if kind not in tally.faults),
        faults_injected={**dict.fromkeys(wanted, 0), **tally.faults},
        schedules_without_faults=tally.faultless,
        schedules_with_lulls=tally.lulls,
        longest_s=round(tally.longest, 1),
        longest_fault_s=round(tally.lasting, 1),
        timer_not_awaited=tally.timer if tally.timer and tally.timer.seconds > longest else None,
        seeds_given_up=tuple(tally.given_up),
        schedules_with_surges=tally.surges,
        most_in_surges=tally.surged,
        most_subjects=tally.subjects if own and type(j).elsewhere is not Job.elsewhere else None,
        faults_begin_s=round(tally.begin, 6) if own else 0.0,
        never_ran=watch.unreached(tally.marks) if watch else (),
        sizes_not_passed=tuple(size for size in sizes or () if size >= tally.surged),
        no_promise_tested=found is None and tally.moot,
        faults_not_wanted=tuple(kind for kind in RANDOM_FAULTS if kind not in known),
        periods_s=periods_for(setting) if tally.lulls else None,
        schedules_with_close_looks=None if type(a).invariants is Architecture.invariants else tally.vigilant,
        decides_once=bool(watch and tally.seeds) and decides_once(setting),
        schedules_with_sieges=tally.sieges,
        most_repetitions=tally.blows,
        sieges_undecided=tally.sieges_undecided,
        clients_have_disks=bool(setting.routine and setting.routine.clients_write),
        clients_read_clocks=own and bool(setting.routine and setting.routine.clients_read_clocks),
        own_clients=own and not is_caller(setting.system.client),
        escapes=escapes,
        sharing_shows=shows,
        perhaps_stuck=tally.doubt,
        ending_without_faults=endings(setting) if watch and tally.seeds else {},
        last_failures={kind: tally.why[kind] for kind in never(tally.operations)},
    )


def _left_out(setting: Setting) -> tuple[str, ...]:
    """The kinds of faults that the architecture was spared because it does not tolerate them."""
    spared = not_tolerated(setting.architecture)
    return tuple(kind for kind in RANDOM_FAULTS if kind in spared and kind not in setting.kinds)


def _events(schedule: Schedule) -> int:
    """A surge counts as one operation."""
    return schedule.operations + len(schedule.faults)


def describe(schedule: Schedule) -> str:
    """``3 operations of 2 clients, 1 fault, 0.4 s``"""

    def some(count: int, what: str) -> str:
        return f"{count} {what}" + ("" if count == 1 else "s")

    clients = len({visit.client for visit in schedule.visits})
    return (
        f"{some(schedule.operations, 'operation')} of {some(clients, 'client')}, "
        f"{some(len(schedule.faults), 'fault')}, {schedule.duration:.3g} s"
    )


# -- files -----------------------------------------------------------------------------------------------


def _example(result: Result, seed: int) -> Example:
    """A failing schedule in the form that is saved."""
    s = result.schedule
    architecture, job = (type(made).name or type(made).__name__ for made in s.make())
    example = Example(
        s, result.violations[0], result.trace_hash, architecture, job, seed, simulator=SIMULATOR,
        audit_hash=hash_of(result.audit),
    )  # fmt: skip
    return msgspec.json.decode(msgspec.json.encode(example), type=Example)


def save(example: Example, folder: Path) -> Path:
    """Save a failing schedule to a file for ``replay``."""
    text = saved.encoded(example, folder)
    digest = hashlib.sha256(text).hexdigest()[:6]
    path = folder / f"{example.architecture}-{example.job}-{example.found_with_seed}-{digest}.json"
    write_file(path, text + b"\n")
    return path


def load(path: Path) -> Example:
    """Read such a file; ``ValueError`` if it is invalid."""
    return saved.read(path, Example)


def command(path: Path | str, example: Example) -> str:
    """The command that replays a file, including the user's own files that it needs.  A schedule whose
    classes were defined in a notebook can be replayed only there."""
    own = [named.file for named, known, base in _needed(example) if named.loaded(base) not in known.values()]
    if "" in own:
        return f"pa.replay({str(path)!r})"
    return shlex.join(["polyarch", "replay", str(path), *dict.fromkeys(own)])


def remake(example: Example, own: Sequence[Path] = ()) -> tuple[Architecture, Job]:
    """The architecture and the job of a file: from the files ``own`` that the user has named, from the
    catalogue, or from this program.  Nothing else is executed, whatever the file contains; ``ValueError`` if
    they are not found."""
    architecture, job = classes(example, own)
    return architecture(**example.schedule.architecture.values), job(**example.schedule.job.values)


def classes(example: Example, own: Sequence[Path] = ()) -> tuple[type[Architecture], type[Job]]:
    """The classes that ``remake`` uses."""
    modules = [catalogue.own_module(path, Architecture, Job) for path in own]
    found = []
    for named, _, base in _needed(example):
        defined: list[list[type]] = [catalogue.defined_in(module, base) for module in modules]
        kinds = {kind.__qualname__: kind for several in defined for kind in several}
        kind = kinds.get(named.name) or named.loaded(base)
        if kind is None:
            given = f"is not in {', '.join(map(str, own))}, and " * bool(own)
            what = f"the {base.__name__.lower()} {named.name} {given}is not in the catalogue"
            raise ValueError(f"{what}; name the file that defines it, if you trust it: {named.file or '?'}")
        found.append(kind)
    return found[0], found[1]


def paths_of(made: tuple[Architecture, Job]) -> tuple[ImportPath, ...]:
    """Where an architecture and a job are defined, with their parameters."""
    return tuple(ImportPath.of(one, one.values) for one in made)


def with_classes(example: Example, named: Sequence[ImportPath]) -> Example:
    """The same schedule with another architecture and job, if they are given."""
    changes = dict(zip(("architecture", "job"), named))
    return msgspec.structs.replace(example, schedule=msgspec.structs.replace(example.schedule, **changes))


def with_parameters(example: Example, parameters: Mapping[str, Any]) -> Example:
    """The same schedule with other values for some parameters of its architecture or its job."""
    schedule, replace = example.schedule, msgspec.structs.replace
    for name, value in parameters.items():
        field = (
            "job"
            if name in schedule.job.values and name not in schedule.architecture.values
            else "architecture"
        )
        named = getattr(schedule, field)
        schedule = replace(schedule, **{field: replace(named, values={**named.values, name: value})})
    return replace(example, schedule=schedule)


def _needed(example: Example) -> tuple[tuple[ImportPath, Mapping[str, type], type], ...]:
    s = example.schedule
    bases: tuple[type, type] = Architecture, Job
    if not (s.architecture.loaded(bases[0]) and s.job.loaded(bases[1])):
        catalogue.architectures()  # the files of early releases name modules
    return (
        (s.architecture, saved.catalogued("architecture"), Architecture),
        (s.job, saved.catalogued("job"), Job),
    )


def check_revision(example: Example) -> None:
    """``ValueError`` unless this simulator can behave as the one that found a schedule."""
    if not 1 <= example.simulator <= SIMULATOR:
        raise ValueError(
            f"the schedule needs revision {example.simulator} of the simulator; upgrade Polyarch"
        )


def replay(
    example: Example, made: tuple[Architecture, Job], *, watch: Callable[[Any], None] | None = None
) -> Result:
    """Perform a file's schedule again with the result of ``remake``; ``ValueError`` if that is impossible."""
    check_revision(example)
    return perform(typed(example.schedule, *made), made=made, watch=watch, simulator=example.simulator)


def recorded(example: Example, made: tuple[Architecture, Job]) -> Run:
    """A recording of a schedule saved by ``check``, performed again; ``made`` as for ``replay``."""
    watching: list[Recorder] = []
    result = replay(example, made, watch=lambda session: watching.append(Recorder(session, led=made[0].led)))
    (recorder,) = watching
    recorder.detach()
    schedule, broken = example.schedule, result.violations[:1]
    begin = ns(result.begin)
    last = max([v.at for v in broken], default=schedule.duration)
    conflict = result.conflict(made[1])
    return assembled(
        recorder.taken(begin, begin + ns(last)),
        list(zip(result.numbered, result.history)),
        since=0.0,
        answers=made[1].expected_refusals,
        conflict=conflict,
        violated=Violated(broken[0].kind, broken[0].detail, round(broken[0].at * 1e6)) if broken else None,
        architecture=example.architecture,
        job=example.job,
        runtime="sim",
        seed=example.found_with_seed,
        command="",
        parameters={**schedule.architecture.values, **schedule.job.values},
        duration=round(last * 1e6),
        rate=None,
        clients=schedule.clients,
    )
