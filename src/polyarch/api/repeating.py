"""What ``replay`` does with a saved finding."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Collection, Mapping, Sequence
from pathlib import Path
from typing import Any, cast

from msgspec.structs import replace

from polyarch.api.background import Progress, performed, reporting
from polyarch.api.own_system import in_a_sandbox
from polyarch.api.upgrading import old_version_of
from polyarch.api.wording import diagnosed, in_words
from polyarch.api.writes import WriteTests, examination_for
from polyarch.core.suggestions import suggested
from polyarch.diagnosis.checks.architectures.move import all_moves
from polyarch.diagnosis.checks.repairs import has_lost_its_check, is_gone, recurrences
from polyarch.diagnosis.checks.upgrades.stages import STAGES
from polyarch.diagnosis.copy.copy import Source
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.baseline import as_of_a_visit
from polyarch.diagnosis.findings.gate import gated
from polyarch.diagnosis.findings.record import INVARIANT, OF_WRITES, Diagnosis, Finding
from polyarch.diagnosis.findings.request_names import count_kinds, is_called, with_any_number, without_number
from polyarch.diagnosis.findings.saved import SavedFinding, read_finding
from polyarch.diagnosis.oracle.aims import AT_A_CALL, HELD, RACE
from polyarch.diagnosis.oracle.ways import WAYS
from polyarch.diagnosis.outages.diagnose import diagnose
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results.stored import cached_finding, is_name_of_a_finding
from polyarch.experiment.results.targets import Judged
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.checks import one_line
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.description.invariants import ignored_in
from polyarch.own_systems.description.located_yaml import Map
from polyarch.own_systems.readers.detect import is_system
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.requests.secrets import SECRETS, secrets_for
from polyarch.own_systems.requests.visits import Script
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.hints import say

_CONDITIONS = {"on": str, "seed": int, "rate": float, "latency": str, "place": str}
_ROUNDS = 3
"""Under load, a fault damages data only if it happens to meet a write, so one clean round shows little."""


def repeat_finding(given: Path, *own: str | Path, progress: Progress | None, **parameters: Any) -> Diagnosis:
    """Make the experiment of a finding again.  ``own``: the system, if it is elsewhere."""
    saved, target = opened(given, own)
    parameters = {"on": saved.on, "front": saved.front, **saved.options, **parameters}
    since = parameters.pop("since", None)
    if (saved.move in STAGES) != (since is not None):
        raise BadUse("--since must name the old version for a finding about an upgrade, and only for that")
    scope = scope_of(saved, parameters.pop("tests", ""))
    values = conditions_in(parameters)
    command = suggested("replay", given, *own)

    ignored: list[str] = []

    def examined(tell: Progress | None, scope: Scope, apart: Collection[str]) -> Diagnosis:
        uploads = None if is_name_of_a_finding(given) else given.absolute().parent
        question, journey, ignored[:] = prepared(target, values, parameters, saved.journey, uploads, tell)
        job = cast("Requests", question.job)
        if saved.rewinds or not saved.parts:
            is_of_a_visit = job.ask or not (saved.rewinds or job.is_guessed)
            source = Source(journey=None if is_of_a_visit else journey, apart=apart)
            with old_version_of(question, None if since is None else str(since)) as older:
                whole = dataclasses.replace(scope, older=older)
                return examination_for(whole)(question, source, whole)
        job.repeat_under_load(None if scope.traffic else journey)
        if saved.kind not in OF_WRITES:
            return diagnose(question, scope=scope)
        writes = WriteTests(journey=journey, saves=False)
        return writes.diagnose(question, scope, lambda rest: diagnose(question, scope=rest))

    def judged(
        tell: Progress | None, sought: SavedFinding, scope: Scope, apart: Collection[str] = ()
    ) -> Diagnosis:
        return in_words(
            lambda: examined(tell, scope, apart), lambda one: judged_finding(one, sought, command, ignored)
        )

    def rounds(tell: Progress | None) -> Diagnosis:
        for _ in range(_ROUNDS if saved.parts and saved.kind in OF_WRITES and not saved.rewinds else 1):
            found = judged(tell, saved, scope)
            if found.exit_code == 1 or not found.expected[0].met:
                break
        if renamed := renamed_requests(saved, found):
            request, other = (renamed.get(name, name) for name in (saved.request, saved.other))
            is_quick = saved.quick and saved.fault != RACE  # a quick run leaves out some pairs
            sought = replace(saved, request=request, other=other, quick=is_quick, scenario={})
            return judged(tell, sought, scope_of(sought, ""), renamed.values())
        return found

    return in_a_sandbox(target, {**values, **parameters}, lambda _: performed(rounds, values["on"], progress))


def conditions_in(parameters: dict[str, Any]) -> dict[str, Any]:
    """Take those out that are no options of the system."""
    with one_line():
        return {name: kind(parameters.pop(name)) for name, kind in _CONDITIONS.items() if name in parameters}


def prepared(
    target: str,
    conditions: Mapping[str, Any],
    parameters: Mapping[str, Any],
    steps: Map | Sequence[str | dict[str, Any]],
    uploads: Path | None,
    tell: Progress | None,
) -> tuple[Question, Script | None, Sequence[str]]:
    """The system, its journey, and its entries of ``ignore``.  ``steps``: in place of the journey in its
    settings.  ``uploads``: the folder of their files, unless that is the project's ``.polyarch``."""
    with one_line():
        (question,) = reporting([resolve.question(target, None, Conditions(**conditions), parameters)], tell)
        job, description = (
            cast("Requests", question.job),
            cast("OwnSystem", question.architecture).description,
        )
        root = Path(description.root)
        journey = job.journey_of(steps, uploads or root / SECRETS.parent) if steps else job.journey
        secrets_for([repr(journey)], root)
        return question, journey, ignored_in(description)


def opened(
    given: Path, own: Sequence[str | Path], find: Callable[[str], str] | None = None
) -> tuple[SavedFinding, str]:
    """The finding, and its system.  ``find`` gives the path for the name of that."""
    is_cached = is_name_of_a_finding(given)
    file = cached_finding(given.name) if is_cached else given
    if is_cached and not file.exists():
        raise BadUse(f"{given} is not in {file.parent}: use the longer command in the finding's report")
    with one_line():
        saved = read_finding(file, is_cached=is_cached)
    folder = file.absolute().parent
    own = [find(saved.system)] if find else own
    if not own and not (saved.system and (is_cached or folder.name == SECRETS.parent.name)):
        raise BadUse(
            f"{given} does not lie in its project, so name the system: polyarch replay FILE compose.yaml"
        )
    target = str(own[0] if own else folder.parent / saved.system)
    if not is_system(target):
        raise BadUse(f"{target} is not a Compose file or a Procfile")
    if is_cached and not own and not Path(target).is_relative_to(Path.cwd()):
        say(f"testing {target}; to test another copy, name its file too")
    return saved, target


def scope_of(saved: SavedFinding, traffic: str) -> Scope:
    """The experiments that decide a finding.  ``traffic``: the command that is its load."""
    if saved.move in STAGES:
        return Scope(quick=True)
    if saved.move:
        if saved.move not in all_moves():
            raise BadUse(f"the finding is about the unknown architecture {saved.move[:40]!r}")
        return Scope(moves=[saved.move], quick=True)
    if saved.parts:
        way, is_of_data = saved.fault if saved.fault in WAYS else "crash", saved.kind in OF_WRITES
        parts = () if saved.rewinds else saved.parts
        return Scope(
            parts=parts, ways=[way], quick=saved.rewinds, traffic=traffic, takes=lambda _: is_of_data
        )
    ways = [saved.fault] if saved.fault in AT_A_CALL else []
    scope = Scope(ways=ways, races=saved.fault == RACE, quick=saved.quick and saved.fault != HELD)
    if saved.cause == INVARIANT and scope.races:  # its second request is unknown
        return scope
    names = frozenset({saved.request, saved.other} - {""})
    if not saved.rewinds:  # see ``as_of_a_visit``
        return dataclasses.replace(
            scope, takes=lambda one: any(is_called(without_number(one.name), name) for name in names)
        )
    return dataclasses.replace(
        scope,
        takes=lambda one: any(is_called(one.name, name) for name in names),
        pair=names,
        written=saved.written,
    )


def renamed_requests(saved: SavedFinding, found: Diagnosis) -> dict[str, str]:
    """A repair may merge or split kinds of write, so that a saved name means another request, or none.  Each
    such name gets one that means all requests which it may have meant."""
    met = found.expected[0].met
    if met is False or found.interrupted or found.reached is None:
        return {}
    if saved.parts or saved.move or not saved.rewinds:
        return {}
    writes, renamed = found.reached.writes, {}
    for name in filter(None, (saved.request, saved.other)):
        if " (" in without_number(name):  # its operation has a name of its own
            continue
        then, now = saved.kinds.get(name, 1), count_kinds(name, writes)
        is_unknown = met is None and not any(is_called(write, name) for write in writes)
        has_moved = now != then if name != without_number(name) else 0 < now < then
        if is_unknown or has_moved:
            renamed[name] = with_any_number(name)
    return renamed


def judged_finding(
    found: Diagnosis, saved: SavedFinding, command: str, ignored: Sequence[str] = ()
) -> Diagnosis:
    """The record of a replay, with its verdict on the saved finding."""
    if not (saved.rewinds or saved.parts):
        found = replace(found, findings=tuple(map(as_of_a_visit, found.findings or ())))
    same, target = recurrences(saved.finding, found), f"findings.{saved.kind}=0"
    if same or is_gone(saved.finding, found):
        verdict = Judged(target, not same, float(len(same)), reason=_other_cause(saved, same))
    elif has_lost_its_check(saved.finding, found):
        verdict = Judged(target, None, reason="what used to be refused now succeeds without any race")
    elif _has_open_faults(saved, found):
        reason = f"it did not show, but {saved.request} has a ? under {saved.kind}"
        verdict = Judged(target, None, reason=reason)
    else:
        verdict = Judged(target, None, reason=f"{saved.request or saved.part} could not be tested again")
    findings = tuple(replace(one, repeat=command if one in same else "") for one in found.findings or ())
    return diagnosed(gated(replace(found, findings=findings, expected=(verdict,), is_replay=True), ignored))


def _other_cause(saved: SavedFinding, same: Sequence[Finding]) -> str:
    """A repair may only move a bug, so any finding of its kind in its request fails the replay."""
    has_its_cause = any((one.cause, one.service) == (saved.cause, saved.service) for one in same)
    if not same or has_its_cause or saved.parts or saved.move or not saved.cause:
        return ""
    return f"{saved.request} still has a finding of this kind, with another cause"


def _has_open_faults(saved: SavedFinding, found: Diagnosis) -> bool:
    """Whether its request was tested again, and some outcome could not be judged."""
    if found.interrupted or not found.calls or saved.parts or saved.move or saved.kind not in OF_WRITES:
        return False
    tested = (one.request for one in found.calls.kinds_of_write if one.faults or one.races)
    return any(is_called(one, saved.request) and found.verdict(one, saved.kind) == "open" for one in tested)
