"""The stages of an upgrade, and their rows of the table."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from polyarch.diagnosis.engine.ledger import Ledger
from polyarch.diagnosis.findings.record import Finding, Moved

MIGRATION, OLD_CODE, BOTH_VERSIONS, ROLLBACK = STAGES = "migration", "old-code", "both-versions", "rollback"


def findings_of(stage: str, ledger: Ledger) -> list[Finding]:
    """One for each cause.  The second part of a stage may show the same cause in further steps."""
    by_cause: dict[str, Finding] = {}
    for finding in ledger.findings_in(stage):
        first = by_cause.get(finding.cause, finding)
        by_cause[finding.cause] = replace(first, pages=tuple(dict.fromkeys(first.pages + finding.pages)))
    return [*by_cause.values()]


def distinct_findings(ledger: Ledger) -> tuple[Finding, ...]:
    """In the order of the stages, without a rollback that only fails as the old version has already."""
    known = {found.cause for stage in (OLD_CODE, BOTH_VERSIONS) for found in ledger.findings_in(stage)}
    every = (finding for stage in STAGES for finding in findings_of(stage, ledger))
    return tuple(finding for finding in every if finding.move != ROLLBACK or finding.cause not in known)


def rows_of(ledger: Ledger, gaps: Sequence[str] = (), remarks: Sequence[str] = ()) -> tuple[Moved, ...]:
    """The first has all remarks.  ``gaps``: those that all stages have."""
    rows = [replace(_row(stage, ledger, gaps), remarks=()) for stage in STAGES]
    every = dict.fromkeys([*remarks, *(remark for entry in ledger for remark in entry.remarks)])
    return replace(rows[0], remarks=tuple(every)), *rows[1:]


def _row(stage: str, ledger: Ledger, gaps: Sequence[str]) -> Moved:
    row = ledger.row(stage, findings_of(stage, ledger), gaps)
    if row.works == "no":
        return row
    if ledger.findings_in(MIGRATION) and not ledger.summary(stage):
        return Moved(name=stage, works="untried", because="the upgrade fails")
    if stage == BOTH_VERSIONS and ledger.findings_in(OLD_CODE):
        return Moved(name=stage, works="untried", because="the old version fails already")
    return row


def without_needless_work(ledger: Ledger) -> Ledger:
    """The entries that one copy alone would have made.  A further copy does not know what the first finds."""
    own = [entry for entry in ledger if not entry.copy]
    failed = {finding.move for entry in own for finding in entry.findings}
    if MIGRATION in failed:
        return Ledger(entry for entry in own if entry.has_begun)
    if failed & {OLD_CODE, BOTH_VERSIONS}:
        return Ledger(entry for entry in ledger if not entry.copy or entry.rows != [BOTH_VERSIONS])
    return ledger
