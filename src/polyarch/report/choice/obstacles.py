"""Adds to a choice what ``--as`` has shown about its winner."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.core.redaction import redacted
from polyarch.diagnosis.checks.architectures.banners import BANNER
from polyarch.diagnosis.checks.architectures.local_state import SHARED_SQLITE
from polyarch.diagnosis.findings.gate import accepting
from polyarch.diagnosis.findings.record import Diagnosis
from polyarch.experiment.results.choice import Choice
from polyarch.report.choice.advice import application_answer
from polyarch.report.figures import counted, several

_QUEUEING = 0.5
"""From this share of a core on, requests wait noticeably for a single process."""


class Today(NamedTuple):
    """What the application can handle without any change."""

    on_one_core: Mapping[str, float]
    """The seconds for which an average request occupies each program that reads on only one core."""
    cores: int = 1
    per_s: float = 0.0
    """The highest rate at which one server with these cores meets the targets for latency."""


def with_obstacles(
    choice: Choice, found: Diagnosis, remarks: Sequence[str], today: Today, unmeasured: Sequence[str] = ()
) -> Choice:
    """The choice, with the verdict in its answer.  ``unmeasured``: what the time limit has left out."""
    errors = [finding for finding in found.findings or () if finding.severity == "error"]
    obstacles = [row.because for row in found.moves if row.works == "no"]
    details = [f"{f.title}; this affects {f.request or f.part}. {f.advice} See: {f.repeat}" for f in errors]
    for path in dict.fromkeys(path for row in found.moves for path in row.shared):
        details.append(f"All servers must share the volume {path}, which the price leaves out.")
    details += (f"{f.title} ({f.request}). {f.advice}" for f in found.findings or () if f.cause == BANNER)
    details += _failover(found)
    unjudged = [f"{name}: {reason}" for name, reason in found.unjudged.items()]
    if unjudged and not obstacles and not unmeasured:
        details.append(f"To accept what was not judged, add to polyarch.yaml: {accepting(found.unjudged)}")
    untried = (f"{row.name}: {row.because}" for row in found.moves if row.works == "untried")
    choice = replace(
        choice,
        checked={row.name: row.works for row in found.moves},
        conditions={row.name: redacted(row.because) for row in found.moves if row.works == "if"},
        obstacles=tuple(map(redacted, obstacles)),
        undecided=tuple(dict.fromkeys(map(redacted, (*found.undecided, *untried, *unjudged)))),
        unmeasured=tuple(dict.fromkeys(map(redacted, (*unmeasured, *choice.unmeasured)))),
        one_process_per_s={name: round(1 / s, 1) for name, s in today.on_one_core.items() if s},
    )
    said = (*details, *_processes(choice), *remarks, *choice.remarks)
    choice = replace(choice, remarks=tuple(map(redacted, said)))
    winner, price, *rest = application_answer(choice)
    if not choice.best:
        return replace(choice, answer=(winner, price, *rest))
    if any(finding.cause == SHARED_SQLITE for finding in errors):
        price += " That lacks a database server, so choose again once the data has moved to one."
    return replace(choice, answer=(winner, f"{price} {_verdict(choice, today)}".strip(), *rest))


def _failover(found: Diagnosis) -> Iterator[str]:
    """Only a trial that has reached a verdict counts as tried."""
    for row in (row for row in found.moves if row.name == "failover"):
        if row.works == "unknown":
            yield f"The loss of a machine was only simulated, because its trial is undecided: {row.because}."
        else:
            figures = " ".join(remark for remark in row.remarks if remark.startswith("When "))
            yield f"A failover was tried. {figures} The loss of any other machine was only simulated."


def _processes(choice: Choice) -> Iterator[str]:
    for name, per_s in choice.one_process_per_s.items():
        if choice.best and choice.rate_per_s > _QUEUEING * per_s:
            yield f"One process of {name} handles about {_rough(per_s)}, and the plan has one on each server."


def _rough(per_s: float) -> str:
    return f"{float(f'{per_s:.2g}'):,g} requests/s"


def _verdict(choice: Choice, today: Today) -> str:
    if choice.obstacles:
        said = f"First this must change: {'; '.join(choice.obstacles)}. As it is, it can run on one server"
        if today.per_s:
            said += f" with {counted(today.cores, 'core')}, which is fast enough for {_rough(today.per_s)}"
        return f"{said}."
    if choice.undecided:
        return f"It is unknown whether your application works there ({choice.undecided[0]})."
    plain = [name for name, works in choice.checked.items() if works == "yes"]
    clauses = [f"with {several(plain)}"] if plain else []
    clauses += (f"with {name} if {condition}" for name, condition in choice.conditions.items())
    return f"Your journey works {', and '.join(clauses)}." if clauses else ""
