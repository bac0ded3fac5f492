"""Checks a setup of ``compare`` or ``scale`` with the architecture of ``break --as`` that it resembles."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple, cast

from polyarch.diagnosis.capacity.unchanged import as_it_is, is_changed
from polyarch.diagnosis.checks.architectures.examination import examine_moves
from polyarch.diagnosis.checks.architectures.findings import some
from polyarch.diagnosis.checks.architectures.local_state import CREDENTIALS, Cause
from polyarch.diagnosis.copy.copy import Source
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.gate import accepting, gated
from polyarch.diagnosis.findings.record import Diagnosis, Finding, Moved
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.description.invariants import ignored_in
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.component import ComponentError


class Checked(NamedTuple):
    """Both are empty if the journey works in a setup."""

    breakage: str = ""
    doubt: str = ""
    is_open: bool = False
    """Whether the doubt is an open question of a journey that was played, so that the run cannot pass."""


def _is_an_error(finding: Finding) -> bool:
    return finding.severity == "error"


def _breaks_workers(finding: Finding) -> bool:
    """They share their files and their start, but not their memory."""
    causes = Cause.STALE, Cause.LOGINS, Cause.MEMORY, "race-across", "both-do-the-job", "both-timers"
    return _is_an_error(finding) and finding.cause.startswith(causes)


def _breaks_the_cache(finding: Finding) -> bool:
    """It chooses a lifetime, has the credentials in its key, and stores no cookie."""
    return finding.cause.partition(" ")[2] not in (*CREDENTIALS, "set-cookie")


_MOVES: dict[str, tuple[str, Callable[[Finding], bool]]] = {
    "replicas": ("replicas", _is_an_error),
    "workers": ("replicas", _breaks_workers),
    "functions": ("functions", _is_an_error),
    "cache": ("cdn", _breaks_the_cache),
}


def verdict_of(setup: str, rows: Sequence[Moved], findings: Sequence[Finding]) -> Checked:
    """What the result of ``break --as`` means for a setup."""
    move, applies = _MOVES[setup]
    titles = [finding.title for finding in findings if finding.move == move and applies(finding)]
    if titles:
        causes = "; ".join(dict.fromkeys(title[:1].lower() + title[1:] for title in titles))
        return Checked(breakage=f"{causes} (see polyarch break --as {move})")
    row = next(row for row in rows if row.name == move)
    return Checked(doubt=row.because if row.works in ("unknown", "untried") else next(iter(row.gaps), ""))


def check_setups(question: Question, setups: Sequence[str], services: Sequence[str]) -> dict[str, Checked]:
    """``services``: those that get further instances."""
    if (journey := cast("Requests", question.job).journey) is None:
        return dict.fromkeys(
            setups, Checked(doubt="there is no journey; record one with polyarch init --browse")
        )
    if question.runtime == "cluster":
        return dict.fromkeys(setups, Checked(doubt="journeys are not played on a cluster"))
    checked = dict.fromkeys(setups, Checked(doubt="break --as has no such architecture"))
    if not (known := [setup for setup in setups if setup in _MOVES]):
        return checked
    system = as_it_is(cast("OwnSystem", question.architecture))
    unchanged = Question(system, question.job, question.runtime, question.seed, progress=question.progress)
    scope = Scope(moves=[_MOVES[setup][0] for setup in known], parts=services, quick=True, races=True)
    try:
        found = examine_moves(unchanged, Source(journey=journey), scope)
    except Interrupted:  # its record is not that of the study
        raise KeyboardInterrupt from None
    except (SessionError, ComponentError) as error:
        return checked | dict.fromkeys(known, Checked(doubt=" ".join(str(error).split())))
    found = gated(found, ignored_in(system.description))
    return checked | {setup: _with_open_questions(setup, found) for setup in known}


def _with_open_questions(setup: str, found: Diagnosis) -> Checked:
    checked = verdict_of(setup, found.moves, found.findings or ())
    other_moves = {row.name for row in found.moves} - {_MOVES[setup][0]}
    names = [name for name in found.unjudged if name not in other_moves]
    if checked.breakage or not names:
        return checked
    reason = checked.doubt or f"{names[0]}: {found.unjudged[names[0]]}"
    return Checked(doubt=f"{reason}; to accept that, set {accepting(names)}", is_open=True)


def check_questions(questions: Sequence[Question]) -> dict[tuple[str, str], Checked]:
    """By file and setup.  The setups of one file share a copy of the system."""
    by_file: dict[str, list[Question]] = {}
    for question in filter(is_changed, questions):
        by_file.setdefault(cast("OwnSystem", question.architecture).file, []).append(question)
    checked: dict[tuple[str, str], Checked] = {}
    for file, those in by_file.items():
        systems = [cast("OwnSystem", question.architecture) for question in those]
        setups = [*dict.fromkeys(setup for system in systems for setup in setups_in(system.values))]
        services = sorted({name for system in systems for name in _multiplied(system)})
        checked |= {(file, setup): found for setup, found in check_setups(those[0], setups, services).items()}
    return checked


def setups_in(parameters: Mapping[str, object]) -> list[str]:
    """The changes that a system's parameters make."""
    setups = [str(parameters.get("setup", "as-is"))]
    if parameters.get("replicas", 0) not in (0, 1):
        setups.append("replicas")
    return [setup for setup in setups if setup != "as-is"]


def _multiplied(system: OwnSystem) -> list[str]:
    before = {service.name: service for service in as_it_is(system).description.services}
    return [
        service.name
        for service in system.description.services
        if (old := before.get(service.name))
        and (service.replicas > old.replicas or service.environment != old.environment)
    ]


def doubts_in(checked: Mapping[str, Checked]) -> list[str]:
    """A sentence for each reason why setups were not checked."""
    reasons: dict[str, list[str]] = {}
    for setup, found in checked.items():
        if found.doubt:
            reasons.setdefault(found.doubt.rstrip("."), []).append(setup)
    return [
        f"Whether the application still works with {some(setups)} was not checked: {reason}."
        for reason, setups in reasons.items()
    ]
