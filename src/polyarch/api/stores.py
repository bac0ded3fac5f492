"""``check`` and ``replay`` for real programs: a store through an adapter, or a system under its requests."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar, cast

from polyarch.api.background import Progress, performed, reporting
from polyarch.api.check_options import SearchOptions, say_unrecorded, writing
from polyarch.core.suggestions import shell_line, suggested
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results import outputs
from polyarch.experiment.results.base import shown
from polyarch.experiment.results.stored import FINDING, STORE_CHECK, SYSTEM_CHECK, is_name_of_a_finding
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.checks import integer, one_line
from polyarch.experiment.settings.fault_kinds import fault_kinds, words_of
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.settings.paths import check_file
from polyarch.own_systems.readers.detect import is_system_file
from polyarch.runtimes.faults.kinds import OF_PROGRAMS, USUAL_FOR_APPLICATIONS
from polyarch.runtimes.hints import say

if TYPE_CHECKING:
    from polyarch.checking.stores.records import StoreCheck, StoreReplay
    from polyarch.diagnosis.outages.exploring import Plan, SystemCheck
    from polyarch.experiment.trial.spec import Question
    from polyarch.own_systems.requests.job import Requests

R = TypeVar("R", bound="StoreCheck | StoreReplay | SystemCheck")

_RUNS = 5
_OF_SANDBOXES = ("allow", "overrides", "logs", "resend")
_OF_REQUESTS = ("ask", "audit", "front", "rate")
"""The options that make ``check`` send users' requests."""


def is_real_system(target: object) -> bool:
    """Whether ``check`` was given the file of a system of real programs."""
    return isinstance(target, str | Path) and is_system_file(target)


def is_saved_finding(file: str | Path) -> bool:
    """Whether ``replay`` was given a finding of ``break`` or ``run``."""
    from polyarch.checking.stores import saved

    return is_name_of_a_finding(file) or str(saved.format_of(file)).startswith(FINDING.name)


def is_saved_round(file: str | Path) -> bool:
    """Whether ``replay`` was given a round on a real store, or a schedule for an own system."""
    from polyarch.checking.stores import saved

    return str(saved.format_of(file)).startswith((STORE_CHECK.name, SYSTEM_CHECK.name))


def check_system(
    file: str | Path, asked: SearchOptions, parameters: Mapping[str, Any], progress: Progress | None
) -> StoreCheck | SystemCheck:
    """Start a store or an application, and try faults on it until they break a promise.

    The default time is 60 s.  A failing schedule is saved in the folder, and so are the histories of a store.
    """
    from polyarch.api.own_system import in_a_sandbox
    from polyarch.checking.stores.nemesis import KINDS, given_faults
    from polyarch.checking.stores.search import Search
    from polyarch.checking.stores.subject import chosen_promises, is_store, subject_of

    others, seed, folder = dict(parameters), asked.seed, asked.folder
    adapter, members, promises, on = (others.pop(n, None) for n in ("adapter", "members", "promises", "on"))
    with one_line():
        if {*asked.strategies} - {"timed_faults", "all"}:
            raise BadUse("--strategy takes only timed_faults for a real store or system")
        if on not in (None, "local", "docker"):
            raise BadUse(f"--on takes local or docker for a real system, not {on!r}")
        _refuse_others(others, (*_OF_SANDBOXES, *_OF_REQUESTS), "a real store or system")
        integer("seed", seed, least=0, most=2**63 - 1)
        tried, faults = range(seed, seed + asked.seeds), Conditions(faults=asked.faults).faults

    def of_a_store(where: str) -> StoreCheck:
        with one_line():
            _refuse_others(others, _OF_SANDBOXES, "a store")
            kinds = _kinds(asked.random, KINDS)
            subject = subject_of(file, adapter, members, promises, where, **others)
            if subject.adapter is None and subject.product is None:
                raise BadUse(
                    f"{file}: check needs --adapter FILE for {', '.join(subject.members)}; adapters for "
                    "etcd, Redis, Valkey, PostgreSQL, MySQL, MariaDB, MongoDB and NATS are built in"
                )
            command = _replay_command([file, *filter(None, [subject.adapter])], others)
            given = given_faults(faults, subject, seed)

            def work(tell: Progress | None) -> StoreCheck:
                search = Search(subject, Path(folder), tell, say if tell else None)
                return search.check(tried, asked.seconds, kinds, command, given, words_of(asked.random))

            return performed(work, where, progress)

    def of_a_system(where: str) -> SystemCheck:
        from polyarch.diagnosis.outages.exploring import Plan
        from polyarch.diagnosis.outages.runner.schedules import PROMISES, given_faults

        with one_line():
            options = dict(others)
            conditions = Conditions(on=where, seed=seed, rate=options.pop("rate", None))
            if not (ways := _kinds(asked.random, USUAL_FOR_APPLICATIONS)) and not faults:
                load = suggested("run", file, options={**others, "on": on, "duration": 10}, only=("seed",))
                raise BadUse(f"--random leaves no fault; for a load alone: {load}")
            question = _question(file, conditions, options)
            plan = Plan(
                seeds=tried, seconds=asked.seconds or 60.0, ways=ways, folder=str(folder),
                seconds_for_calls=0.0 if asked.seconds else 60.0,
                promises=chosen_promises(file, promises, list(PROMISES)),
                command=_replay_command([file], options), given=given_faults(faults, question),
            )  # fmt: skip
        return _explored(question, plan, progress)

    def check(chosen: Mapping[str, str]) -> StoreCheck | SystemCheck:
        where = chosen.get("on") or on or "local"
        with one_line():
            asks = any(name in others for name in _OF_REQUESTS)
            stored = adapter or members or (not asks and is_store(file, where, **others))
        return of_a_store(where) if stored else of_a_system(where)

    return _recorded(in_a_sandbox(file, {**others, "on": on}, check), asked.record)


def _kinds(random: str | Sequence[str], usual: Sequence[str]) -> list[str]:
    """The kinds of ``--random``, in which ``all`` stands for the usual ones."""
    known = [*dict.fromkeys([*usual, *OF_PROGRAMS])]
    chosen = fault_kinds(random, known, unless_named=known[len(usual) :])
    return [kind for kind in known if kind in chosen]


def _recorded(found: R, file: str | Path | None) -> R:
    """Write the operations and faults of the failing schedule for ``polyarch view``, if a file is given."""
    if file is not None and found.violation is None:
        say_unrecorded(file)
    elif file is not None:
        from polyarch.diagnosis.outages.exploring import SystemCheck
        from polyarch.report.checking import stores
        from polyarch.report.own_system import schedules

        masked: Any = shown(found)
        recording = schedules.recording if isinstance(found, SystemCheck) else stores.recording
        with writing("--record", found):
            recording(masked, masked.violation).save(file)
    return found


def replay_store(
    file: str | Path, *own: str | Path, progress: Progress | None = None, **options: Any
) -> StoreReplay | SystemCheck:
    """Perform a saved round or schedule five times on the system in the files ``own``, and count how often
    it fails."""
    from polyarch.checking.stores.saved import format_of, load_round
    from polyarch.checking.stores.search import Search

    check_file("--record", record := options.pop("record", None), outputs.RECORDING)
    if str(format_of(file)).startswith(SYSTEM_CHECK.name):
        return _recorded(_replay_schedule(Path(file), own, options, progress), record)
    with one_line():
        _refuse_others(options, _OF_SANDBOXES, "the replay of a round")
        saved, subject = load_round(Path(file), [Path(name) for name in own], **options)

        def work(tell: Progress | None) -> StoreReplay:
            return Search(subject, Path(file).parent, tell).replay(Path(file), saved, _RUNS)

        return _recorded(performed(work, subject.on, progress), record)


def _replay_schedule(
    file: Path, own: Sequence[str | Path], options: Mapping[str, Any], progress: Progress | None
) -> SystemCheck:
    from polyarch.api.own_system import in_a_sandbox
    from polyarch.diagnosis.outages.exploring import Plan
    from polyarch.diagnosis.outages.runner.schedules import load_schedule

    with one_line():
        _refuse_others(options, (*_OF_SANDBOXES, "ask", "audit", "front"), "the replay of a schedule")
        saved = load_schedule(file)
        if len(own) != 1 or not is_system_file(own[0]):
            raise BadUse(f"name the system's file: {suggested('replay', file, 'compose.yaml')}")

    def replay(_: object) -> SystemCheck:
        with one_line():
            question = _question(own[0], Conditions(on=saved.on, seed=saved.seed, rate=saved.rate), options)
            saved.check_fits(question, file)
        return _explored(question, Plan(seeds=range(_RUNS), promises=saved.promises, saved=saved), progress)

    return in_a_sandbox(own[0], {**options, "on": saved.on}, replay)


def _question(file: str | Path, conditions: Conditions, options: Mapping[str, Any]) -> Question:
    question = resolve.question(str(file), None, conditions, options)
    job = cast("Requests", question.job)
    _ = job.scripts, job.listing  # mistakes in them are refused before anything starts
    return question


def _explored(question: Question, plan: Plan, progress: Progress | None) -> SystemCheck:
    from polyarch.diagnosis.outages.exploring import explore
    from polyarch.report.own_system import schedules  # noqa: F401  (it registers the display)

    return performed(lambda tell: explore(reporting([question], tell)[0], plan), question.runtime, progress)


def _refuse_others(options: Mapping[str, Any], known: Sequence[str], what: str) -> None:
    for name in (name for name in options if name not in known):
        option = {"faults": "fault"}.get(name, name).replace("_", "-")
        raise BadUse(f"--{option} does not apply to {what}; see polyarch check --help")


def _replay_command(files: Sequence[str | Path], options: Mapping[str, Any]) -> Callable[[str], str]:
    """The options are not saved, so that a received file cannot grant a permission or choose other files."""
    kept = {name: value for name, value in options.items() if name != "logs"}
    return lambda saved: shell_line("replay", saved, *files, options=kept)
