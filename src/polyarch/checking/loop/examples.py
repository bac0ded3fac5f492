"""Failing schedules of the simulator: how they are saved, read, matched with classes, and replayed."""

from __future__ import annotations

import hashlib
import shlex
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from polyarch.checking.loop import saved
from polyarch.checking.loop.records import Example, hash_of
from polyarch.checking.simulated.execute import SIMULATOR, perform
from polyarch.checking.simulated.result import Result
from polyarch.checking.simulated.schedule import Schedule, typed
from polyarch.core import Architecture, Done, Job
from polyarch.core.system import NO_EXCEPTION
from polyarch.experiment import catalogue
from polyarch.experiment.recording.audit import unrelated_audit
from polyarch.experiment.recording.format import Run, Taken, Violated, assembled
from polyarch.experiment.recording.sim import Recorder
from polyarch.experiment.results import outputs
from polyarch.experiment.results.files import write_file
from polyarch.runtimes.loading import ImportPath
from polyarch.runtimes.sim.agenda import ns


def portable(result: Result) -> Result:
    """The part of a failing run that is saved, in a form that a worker can always send.  Its audit is
    unknown (``...``), and so gets no hash."""
    schedule = msgspec.json.decode(msgspec.json.encode(result.spelled_out().schedule), type=Schedule)
    return Result(
        schedule, [], result.violations, [], {}, ..., schedule, result.begin, result.events,
        result.trace_hash, [],
    )  # fmt: skip


def example_of(result: Result, seed: int, made: tuple[Architecture, Job] | None = None) -> Example:
    """A failing schedule in the form that is saved."""
    s = result.spelled_out().schedule
    architecture, job = (type(one).name or type(one).__name__ for one in made or s.make())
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
    write_file(path, text + b"\n", outputs.NEW)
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


def spare_messages(taken: Taken, result: Result, conflict: Sequence[Done]) -> set[int]:
    """The numbers of the audit's messages that do not explain the violation.  Any of them may have led to an
    exception."""
    if not result.violations or result.violations[0].kind == NO_EXCEPTION:
        return set()
    audit = max([result.schedule.duration, *(done.end for done in result.history)])
    return unrelated_audit(taken, ns(result.begin + audit), conflict, result.violations[0].detail)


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
    taken, violated = recorder.taken(begin, begin + ns(last)), None
    if broken:
        spare = spare_messages(taken, result, conflict)
        folded = tuple(at for at, m in enumerate(taken.between_processes()) if m.number in spare)
        violated = Violated(broken[0].kind, broken[0].detail, round(broken[0].at * 1e6), folded=folded)
    return assembled(
        taken,
        list(zip(result.numbered, result.history)),
        since=0.0,
        answers=made[1].expected_refusals,
        conflict=conflict,
        violated=violated,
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
