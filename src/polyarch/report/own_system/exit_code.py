"""The last sentences of an answer: the reason for its exit code, and what to do about it."""

from __future__ import annotations

from collections.abc import Iterator

from polyarch.diagnosis.checks.architectures.findings import some
from polyarch.diagnosis.findings.gate import OUT_OF_TIME, accepting
from polyarch.diagnosis.findings.record import Diagnosis
from polyarch.experiment.results.run import why_inconclusive
from polyarch.experiment.results.targets import decided
from polyarch.report.figures import counted
from polyarch.report.own_system.findings import by_cause

_LISTED = 12
"""A longer entry of ``ignore`` would fill the screen."""


def exit_sentences(found: Diagnosis) -> Iterator[str]:
    """None for a run that has nothing to explain, or for a replay whose saved finding decides."""
    if not found.is_gate:
        return
    if found.is_replay and found.exit_code and found.exit_code == decided(found.expected):
        return
    if found.exit_code == 1:
        yield from _failure(found)
    elif found.exit_code == 3:
        yield from _no_verdict(found)
    elif found.exit_code == 0:
        yield from _success(found)


def _failure(found: Diagnosis) -> Iterator[str]:
    failing = [group[0] for group in by_cause(found) if any(map(found.fails_for, group))]
    broken = [verdict for verdict in found.run.verdicts if verdict.broken]
    if failing:
        noun = "error" if all(finding.severity == "error" for finding in failing) else "finding"
        number = counted(len(failing), f"other {noun}" if found.is_replay else noun)
        lacking = " that the baseline lacks" if found.baseline else ""
        pronoun = "them" if failing[1:] else "it"
        yield f"The exit code is 1 because of {number}{lacking}."
        if found.is_replay or any(finding.cause == "invariant" for finding in failing):
            yield f"Repair {pronoun}."
        else:
            yield f"Repair {pronoun}, or accept {pronoun} in a {'new ' if found.baseline else ''}baseline."
    elif broken:
        yield "The exit code is 1 because a promise is violated."
    elif any(target.met is False for target in (*found.expected, *found.run.targets)):
        yield "The exit code is 1 because a target is missed."
    else:
        yield f"The exit code is 1 because {some(found.run.never_done) or 'a request'} never succeeded."


def _no_verdict(found: Diagnosis) -> Iterator[str]:
    """An entry of ``ignore`` is offered only if nothing else keeps the run from passing."""
    in_the_table = {f"{row.name}: {row.because}" for row in found.moves if row.works == "unknown"}
    doubts = [reason for reason in found.undecided if reason not in in_the_table]
    of_the_load = (
        "" if found.only_writes else why_inconclusive(found.run.verdicts, found.run.operations_by_kind)
    )
    if any(OUT_OF_TIME in reason for reason in (*doubts, *found.unjudged.values())):
        yield "The exit code is 3 because the time ran out. Raise --time-limit."
    elif doubts:
        yield "The exit code is 3 because the run is incomplete. Remove the cause, and run it again."
    elif of_the_load:
        yield f"The exit code is 3 because the load shows too little: {of_the_load}."
    elif found.unjudged:
        verb = "were" if len(found.unjudged) > 1 else "was"
        yield f"The exit code is 3 because {some(found.unjudged)} {verb} not fully judged."
        cure = "Remove the cause"
        if found.reached and found.reached.missed.keys() >= found.unjudged.keys():
            cure = "Show what the explorer has missed with --browse --explore"
        if len(found.unjudged) > _LISTED:
            yield f"{cure}, or accept that in a baseline. --full has the whole list."
        else:
            yield f"{cure}, or accept that in polyarch.yaml:"
            yield accepting(found.unjudged)
    else:
        yield "The exit code is 3 because a target was not tested."


def _success(found: Diagnosis) -> Iterator[str]:
    reasons = []
    if found.findings:
        reasons.append("there is no new error" if found.baseline else "no finding is an error")
    if found.accepted:
        reasons.append(f"you have accepted the open questions of {some(found.accepted)}")
    if reasons:
        yield f"The exit code is 0 because {', and '.join(reasons)}."
