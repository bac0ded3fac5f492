"""Adds sentences to results, generated from the figures."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, TypeVar

import msgspec

from polyarch.core import VITAL
from polyarch.core.records import Record
from polyarch.experiment import catalogue
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.results import targets
from polyarch.experiment.results.run import Comparison, RunRecord
from polyarch.report.figures import CORES, MESSAGES, SATURATION
from polyarch.report.own_system.setups import marked
from polyarch.report.tradeoffs import claim
from polyarch.report.verdict import answer, sentences

if TYPE_CHECKING:
    from polyarch.choosing.studies.scale import Scale
    from polyarch.diagnosis.findings.record import Diagnosis
    from polyarch.experiment.trial.spec import Question

R = TypeVar("R", bound=Record)


def diagnosed(result: Diagnosis) -> Diagnosis:
    """A diagnosis with its sentences."""
    from polyarch.report.own_system.diagnosis import diagnosis_sentences

    return msgspec.structs.replace(result, sentences=diagnosis_sentences(result))


def held_against(expected: Sequence[targets.Target], found: R, *, is_named: bool = False) -> R:
    """A result whose runs, or sizes, contain the judged targets.  ``is_named``: the user has named the
    requests of a diagnosis, so none of them may always be refused."""
    if not expected:
        return found
    from polyarch.choosing.studies.scale import ScalePoint
    from polyarch.diagnosis.findings.record import Diagnosis

    if getattr(found, "job", "") == "requests":
        expected = [_with_the_unanswered(target) for target in expected]
    if isinstance(found, RunRecord | ScalePoint):
        results = targets.judge(expected, found)
        if refused := found.refused if isinstance(found, ScalePoint) else _refused(found, is_named=is_named):
            results = tuple(
                targets.Judged(one.target, None, None, one.unit, refused) if one.met else one
                for one in results
            )
        if isinstance(found, RunRecord) and found.job == "requests" and found.operations.expected_refusals:
            results = tuple(map(_unless_turned_away, expected, results))
        return msgspec.structs.replace(found, targets=results)
    if isinstance(found, Diagnosis):  # judged by the load before any fault
        return msgspec.structs.replace(found, run=held_against(expected, found.run, is_named=is_named))
    field = "runs" if hasattr(found, "runs") else "points"
    parts = tuple(held_against(expected, part) for part in getattr(found, field))
    return msgspec.structs.replace(found, **{field: parts})


def _with_the_unanswered(target: targets.Target) -> targets.Target:
    """For a user of an own system, a request without an answer has failed too."""
    return msgspec.structs.replace(target, path=re.sub(r"\.failed$", ".lost", target.path))


def _unless_turned_away(target: targets.Target, result: targets.Judged) -> targets.Judged:
    if not result.met or not target.path.endswith(".lost"):
        return result
    why = "a rate limit or an expired login refused some requests"
    return targets.Judged(result.target, None, None, result.unit, why)


def _refused(run: RunRecord, *, is_named: bool) -> str:
    """A request that an own system always refuses.  Its answers count as successes, but show nothing."""
    for verdict in run.verdicts:
        found = re.search(r"(?<![^;])[^;]+ always gets (4\d\d|an error)", verdict.detail)
        if found and (is_named or not verdict.holds):
            return found[0].strip()
    return ""


def scaled(result: Scale) -> Scale:
    """A scaling result with its sentence."""
    from polyarch.report.scale import scale_sentence

    return msgspec.structs.replace(result, sentence=scale_sentence(result))


def with_tradeoff(result: Scale, q: Question, line: Callable[[str], str]) -> Scale:
    """A scaling result with what its architecture is about.  ``line``: gives the comparison for a value of
    ``--vary``."""
    tradeoff = q.architecture.tradeoff
    if tradeoff is None or type(q.job) is not catalogue.offered(type(q.architecture))[0]:
        return result
    result = msgspec.structs.replace(result, tradeoff=claim(tradeoff))
    if {*tradeoff.figures} <= {SATURATION.name, MESSAGES.name, CORES.name, VITAL}:
        return result
    sizes = ",".join(str(point.size) for point in result.points)
    return msgspec.structs.replace(result, tradeoff_command=line(f"{result.parameter}={sizes}"))


def judged(result: Comparison, gaps: Mapping[str, str], doubts: Sequence[str] = ()) -> Comparison:
    """A comparison with its answer; ``gaps``: the reasons why others were not measured."""
    result = msgspec.structs.replace(result, runs=marked(result.runs))
    return msgspec.structs.replace(
        result, sentences=sentences(result), answer=(*answer(result), *doubts), gaps={**result.gaps, **gaps}
    )


def in_words(measure: Callable[[], R], words: Callable[[R], R]) -> R:
    """A result with its sentences, even if Ctrl-C ended the measurement early."""
    try:
        return words(measure())
    except Interrupted as interrupt:
        interrupt.record = words(interrupt.record)
        raise
