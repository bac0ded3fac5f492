"""The last paragraph of ``break``, ``run`` and ``replay``."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from rich.console import RenderableType
from rich.text import Text

from polyarch.diagnosis.findings.record import OF_A_SCENARIO, OF_WRITES, Diagnosis
from polyarch.diagnosis.oracle.call_records import Calls
from polyarch.report.figures import counted, several
from polyarch.report.own_system.exit_code import exit_sentences
from polyarch.report.own_system.findings import by_cause
from polyarch.report.own_system.moves import moves_sentence, upgrade_sentence
from polyarch.report.table import Command
from polyarch.report.verdict import targets

INTERRUPTED = "The run was interrupted, so some experiments are missing."
REASONS = 2
"""More reasons for an undecided run would not read as one sentence."""


def closing(found: Diagnosis) -> Iterator[str]:
    """What was found, what was not tested, and why the exit code is what it is."""
    calls = found.calls or Calls()
    if found.interrupted:
        yield INTERRUPTED
    yield from _count(found, calls)
    if not found.interrupted:
        yield from _untested(found, calls)
    if found.is_replay:
        yield _of_a_replay(found)
    elif verdicts := [*_of_targets(found, calls), *_of_promises(found), *_of_the_baseline(found)]:
        yield f"{'; '.join(verdicts)}."
    yield from exit_sentences(found)


def closing_lines(sentences: Sequence[str]) -> Iterator[RenderableType]:
    """The paragraph in a terminal.  An entry for ``polyarch.yaml`` gets a line that can be copied."""
    entries = [sentence for sentence in sentences if sentence.startswith("ignore: [")]
    yield Text(" ".join(sentence for sentence in sentences if sentence not in entries), style="bold")
    yield from (Command(f"  {entry}") for entry in entries)


def _count(found: Diagnosis, calls: Calls) -> Iterator[str]:
    findings = by_cause(found)
    number = counted(len(findings), "finding") if findings else "No finding"
    if warnings := sum(first.severity == "warning" for first, *_ in findings):
        number += f" ({counted(warnings, 'warning')})"
    if found.moves:
        yield upgrade_sentence(found) if found.since else moves_sentence(found)
    elif found.only_writes:
        if tested := sum(bool(one.faults or one.races) for one in calls.tested):
            kinds, experiments = counted(tested, "kind"), counted(calls.experiments, "experiment")
            yield f"{number} in {kinds} of write, after {experiments} in {calls.seconds:.0f} s."
    elif performed := len(found.experiments) + calls.experiments:
        yield f"{number} after {counted(performed, 'experiment')}."
    elif not found.undecided:
        yield f"{number}, and no experiment was made."


def _untested(found: Diagnosis, calls: Calls) -> Iterator[str]:
    names = {one.request for one in calls.gaps}
    unknown = [one for one in names if any(found.verdict(one, kind) == "open" for kind in OF_WRITES)]
    unreached = [one for one in found.parts if one.exercised is False]
    clauses = [
        f"{counted(len(those), noun)} {'were' if those[1:] else 'was'} not {how}"
        for those, noun, how in ((unknown, "write", "fully tested"), (unreached, "service", "exercised"))
        if those
    ]
    in_the_table = [f"{row.name}: {row.because}" for row in found.moves]
    if reasons := [reason for reason in found.undecided if reason not in in_the_table]:
        yield f"Undecided: {'; '.join(one.rstrip('.') for one in reasons[:REASONS])}."
    elif clauses:
        yield f"{', and '.join(clauses)}."


def _of_a_replay(found: Diagnosis) -> str:
    (verdict,) = found.expected
    if verdict.target == OF_A_SCENARIO and verdict.met is None:
        return f"The scenario has no verdict: {verdict.reason}."
    if verdict.target == OF_A_SCENARIO:
        return "The scenario passes." if verdict.met else "The scenario fails."
    if verdict.met is None:
        return f"It is unknown whether the saved finding is repaired: {verdict.reason}."
    if verdict.reason:
        return f"The saved finding no longer shows as it was, but {verdict.reason}."
    if not verdict.met and all(finding.severity == "warning" for finding in found.findings or ()):
        return "The saved finding is still there, as a warning."
    return "The saved finding no longer shows." if verdict.met else "The saved finding is still there."


def _of_targets(found: Diagnosis, calls: Calls) -> Iterator[str]:
    """``lost=0`` is about both requests and data, and gets one verdict unless requests miss it."""
    ours = {one.target.removeprefix("findings."): one for one in found.expected}
    of_the_load = [one for one in found.run.targets if not (one.met and one.target in ours)]
    yield from (one.rstrip(".") for one in targets({found.system: of_the_load}))
    for short, one in ours.items():
        name = one.target if any(other.target == short for other in of_the_load) else short
        if one.met and name.startswith("race") and not one.measured and calls.kinds_of_write:
            requests = counted(sum(bool(one.races) for one in calls.kinds_of_write), "request")
            if calls.raced_workers:
                requests += f" and {counted(len({*calls.raced_workers}), 'worker')}"
            yield f"{name} is met, with no race in {counted(calls.raced or 0, 'overlap')} of {requests}"
        elif one.met is not None:
            yield f"{name} is {'met' if one.met else 'MISSED'}"
    untested: dict[str, list[str]] = {}
    for name, one in ours.items():
        if one.met is None:
            has_a_gap = any(gap.request in one.reason for gap in calls.gaps)
            untested.setdefault("" if has_a_gap else f", because {one.reason}", []).append(name)
    for reason, names in untested.items():
        yield f"{several(names)} {'were' if names[1:] else 'was'} not tested{reason}"


def _of_promises(found: Diagnosis) -> Iterator[str]:
    if broken := [one.name for one in found.run.verdicts if one.broken]:
        yield f"VIOLATED: {', '.join(dict.fromkeys(broken))}"


def _of_the_baseline(found: Diagnosis) -> Iterator[str]:
    if found.baseline:
        new, unknown = (sum(first.new is state for first, *_ in by_cause(found)) for state in (True, None))
        yield f"{counted(new, 'finding')} {'is' if new == 1 else 'are'} new or worse than in {found.baseline}"
        if unknown:
            yield f"that run never looked for {counted(unknown, 'finding')}, so record it again"
