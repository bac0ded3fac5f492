"""Compares what architectures break with an earlier record.  A finding is its cause and its pages."""

from __future__ import annotations

from msgspec.structs import replace

from polyarch.diagnosis.findings.record import Diagnosis, Finding
from polyarch.diagnosis.findings.request_names import is_called

_DECIDED = ("yes", "if", "no")


def with_the_same_cause(old: Finding, found: Diagnosis) -> list[Finding]:
    """Those of a later run."""
    return [new for new in found.findings or () if new.move == old.move and is_called(new.cause, old.cause)]


def is_ruled_out(old: Finding, found: Diagnosis) -> bool:
    """Whether all experiments of its architecture were made again, with its pages, and did not show it."""
    is_complete = any(row.name == old.move and row.works in _DECIDED and not row.gaps for row in found.moves)
    wanted = old.pages or [*filter(None, [old.request])]
    were_sent = all(any(is_called(name, page) for name in found.compared) for page in wanted)
    # The same page may now fail for another reason.
    failing = [
        page
        for new in found.findings or ()
        if new.move == old.move and new.severity == "error"
        for page in new.pages
    ]
    still_fails = any(is_called(name, page) for name in failing for page in wanted)
    return is_complete and were_sent and not still_fails and not with_the_same_cause(old, found)


def beside(found: Diagnosis, baseline: Diagnosis) -> Diagnosis:
    """The record, which says what is new, and what only the baseline could test."""

    def is_accepted(new: Finding) -> bool:
        olds = [old for old in baseline.findings or () if new in with_the_same_cause(old, found)]
        olds = [old for old in olds if old.severity in ("error", new.severity)]
        pages = [page for old in olds for page in old.pages]
        return bool(olds) and all(any(is_called(name, page) for page in pages) for name in new.pages)

    before = {row.name: row for row in baseline.moves if row.works in _DECIDED}
    weaker = [
        f"{row.name} was tested further in the baseline"
        for row in found.moves
        if row.name in before and (row.works == "untried" or len(row.gaps) > len(before[row.name].gaps))
    ]
    for old in baseline.compared:
        if not any(is_called(name, old) for name in found.compared) and _matters(old, baseline):
            weaker.append(f"{old} was compared in the baseline, and is not now")
    findings = tuple(replace(new, new=not is_accepted(new)) for new in found.findings or ())
    return replace(found, findings=findings, undecided=(*found.undecided, *weaker))


def _matters(request: str, baseline: Diagnosis) -> bool:
    """A browser does not fetch the same pages each time."""
    return not request.startswith("GET ") or any(request in old.pages for old in baseline.findings or ())
