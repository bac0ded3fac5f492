"""The one rule for the exit code of a run on a user's system.

A run passes only if it has found no error, and has judged all that it was shown.  An *open question* is a
``?`` in a table, a step that was dropped, a known write that the explorer could not make, or a program that
nothing has reached.  A baseline accepts the errors and the open questions that it has too.  An entry of
``ignore`` accepts the open questions of a name.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.core.redaction import redacted
from polyarch.diagnosis.findings.record import OF_WRITES, Diagnosis, Finding
from polyarch.diagnosis.findings.request_names import is_called, is_listed
from polyarch.diagnosis.oracle.call_records import PROMISED, Calls

ACCEPTS = "? "
"""The beginning of an entry of ``ignore`` that accepts open questions, and leaves nothing out of a test."""
OUT_OF_TIME = "the time limit"
"""The words in each reason that a longer run would remove."""
_UNREACHED = "no request or message reached it"
_OLD_REMARK = re.compile(r"(.+) (?:is|are) untested: no request or message reached")
"""The only trace of unreached programs in a record of ``break`` before 0.6.0."""


class _Question(NamedTuple):
    name: str
    """A request, a program, an architecture or a stage."""
    aspect: str
    """The part of it that is open, such as a column of the table."""
    reason: str


def gated(found: Diagnosis, ignored: Sequence[str], baseline: Diagnosis | None = None) -> Diagnosis:
    """The record, whose exit code follows the rule."""
    known = [*_questions(baseline), *_older_questions(baseline)] if baseline else []
    unjudged: dict[str, str] = {}
    accepted: dict[str, str] = {}
    for question in _questions(found):
        is_accepted = is_ignored(question.name, ignored) or _is_among(question, known)
        (accepted if is_accepted else unjudged).setdefault(question.name, question.reason)
    names = tuple(name for name in accepted if name not in unjudged)
    settled = {f"{row.name}: {row.because}" for row in found.moves if row.name in names}
    findings = found.findings
    if baseline and findings:
        findings = tuple(_beside(finding, baseline) for finding in findings)
    return replace(
        found,
        is_gate=True,
        findings=findings,
        unjudged=unjudged,
        accepted=names,
        undecided=tuple(reason for reason in found.undecided if reason not in settled),
    )


def is_ignored(name: str, ignored: Sequence[str]) -> bool:
    """Whether an entry of ``ignore`` accepts the open questions of this name."""
    entries = [entry.removeprefix(ACCEPTS) for entry in ignored]
    return is_listed(name, entries) or redacted(name) in entries


def without_ignored_gaps(calls: Calls | None, ignored: Sequence[str]) -> Calls | None:
    """The calls as targets see them."""
    if calls is None:
        return None
    return replace(calls, gaps=tuple(gap for gap in calls.gaps if not is_ignored(gap.request, ignored)))


def accepting(names: Iterable[str]) -> str:
    """The line of ``polyarch.yaml`` that accepts the open questions of these names."""
    entries = [ACCEPTS + redacted(name) for name in dict.fromkeys(names)]
    return f"ignore: {json.dumps(entries, ensure_ascii=False)}"


def _questions(found: Diagnosis) -> Iterator[_Question]:
    for gap in found.calls.gaps if found.calls else ():
        for kind in gap.kinds:
            if found.verdict(gap.request, kind) == "open":
                yield _Question(gap.request, kind, gap.reason)
    for row in found.moves:
        if row.works == "unknown":
            for reason in row.gaps or [row.because]:
                yield _Question(row.name, reason, reason)
    for name, reason in found.dropped.items():
        yield _Question(name, "step", reason)
    for name, reason in found.reached.missed.items() if found.reached and not found.is_replay else ():
        yield _Question(name, "write", reason)
    for name in found.unreached:
        yield _Question(name, "program", _UNREACHED)
    for name in _unchecked_workers(found):
        yield _Question(name, "work", "a job that it loses would not be noticed")


def _unchecked_workers(found: Diagnosis) -> list[str]:
    """The workers that were broken, although neither a read-back nor the stores' totals show their work."""
    has_totals = found.calls and found.calls.loads
    if not found.proof or not found.workers_unchecked or has_totals:
        return []
    broken = {card.role for card in found.experiments}
    return [name for name in found.proof.indirect if name in broken]


def _older_questions(baseline: Diagnosis) -> Iterator[_Question]:
    """The open questions that earlier releases have stored in other ways."""
    programs = [part.name for part in baseline.parts if part.exercised is False]
    for remark in baseline.remarks:
        if named := _OLD_REMARK.match(remark):
            programs += named[1].split(", ")
    for name in programs:
        yield _Question(name, "program", _UNREACHED)
    if baseline.calls is None and not baseline.examined:  # its release judged no single call
        for asked in baseline.proof.asked if baseline.proof else ():
            request = " ".join(asked.request.split()[:2])
            yield from (_Question(request, kind, "") for kind in OF_WRITES)
    if baseline.calls and not baseline.calls.gaps:
        for request in baseline.calls.unjudged:
            yield from (_Question(request, kind, "") for kind in PROMISED)


def _is_among(question: _Question, known: Sequence[_Question]) -> bool:
    """Two runs that are cut short may have got differently far, so neither accepts the other."""
    if OUT_OF_TIME in question.reason:
        return False
    aspect = redacted(question.aspect)
    return any(is_called(question.name, old.name) and redacted(old.aspect) == aspect for old in known)


def _beside(finding: Finding, baseline: Diagnosis) -> Finding:
    """A baseline that is too old for a closer comparison may still have the same error."""
    if finding.new is not None or not finding.is_harm:
        return finding
    own = (old for old in baseline.findings or () if is_called(finding.request, old.request))
    same = [old for old in own if old.cause == finding.cause and old.severity in ("error", finding.severity)]
    return replace(finding, new=False) if finding.persists_in(same) else finding
