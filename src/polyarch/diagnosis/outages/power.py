"""The power cuts of a diagnosis.

Those that the user names are experiments like any other.  Otherwise each store that has survived a kill loses
power after all else has been judged, because it may never start again.  A loss then fails the run only if the
store's settings promise durability.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from polyarch.core import Verdict
from polyarch.diagnosis.findings.of_outages import Findings
from polyarch.diagnosis.findings.record import Diagnosis, Finding
from polyarch.diagnosis.oracle.outages import Observed, counted
from polyarch.diagnosis.oracle.ways import POWER

SURVIVES = "confirmed data survives a power cut"


def stores_to_cut(observed: Sequence[Observed], work: dict[int, Counter[str]], audited: bool) -> list[str]:
    """The stores whose kill lost nothing, and whose loss of data would be noticed."""
    losing = {
        s.part for at, s in enumerate(observed) if s.loss or s.not_back or work.get(at, Counter())["lost"]
    }
    return [
        seen.part
        for seen in observed
        if seen.way == "crash" and seen.reached and seen.part not in losing and (seen.compared or audited)
        and (seen.before is None or (seen.before.primary and not seen.before.forgets.get("")))
    ]  # fmt: skip


def _is_durable(seen: Observed) -> bool:
    return seen.before is not None and seen.before.guarantees.durable


def _unasked(seen: Observed, findings: Sequence[Finding]) -> Iterator[Finding]:
    """What happened to the data.  Other experiments have shown what an outage does."""
    for one in findings:
        if one.kind == "lost" or one.cause == "no-start":
            found = replace(one, evidence=f"{one.evidence} Only a power cut shows this; a kill did no harm.")
            yield found if _is_durable(seen) else replace(found, kind="risk")


def with_power_cuts(
    found: Diagnosis,
    named: Sequence[Observed],
    unasked: Sequence[tuple[Observed, Sequence[Finding]]],
    findings: Findings,
    baseline: Diagnosis | None,
) -> Diagnosis:
    """The record with the results.  ``unasked``: each experiment, with its findings."""
    more = [one for each in unasked for one in _unasked(*each)]
    if baseline is not None:
        more = [replace(f, new=f.kind != "risk" and not f.persists_in(baseline.findings or ())) for f in more]
    everything = sorted((*(found.findings or ()), *more), key=lambda one: (one.rank, not one.surprises))
    grave = [
        f
        for f in everything
        if f.fault == POWER and (f.kind == "lost" or (f.kind, f.cause) == ("stuck", "no-start"))
    ]
    verdicts = [Verdict(SURVIVES, False, f"not at {one.part}") for one in grave if one.new is not False]
    asked = [one for seen in named for one in seen.faults or [seen]]
    said, undecided = dict[str, str](), list[str]()
    for seen in (*asked, *(seen for seen, _ in unasked)):
        if (cut := seen.cut) is None:
            continue
        name, settings = findings.name(seen.part), seen.before.guarantees.syncing if seen.before else ""
        if cut.untested and not any((one.part, one.fault) == (seen.part, POWER) for one in (*grave, *more)):
            said[seen.part] = f"The durability of {name} was not tested: {cut.untested}."
            undecided += [f"the durability of {name} was not tested: {cut.untested}"] * (not unasked)
        else:
            said[seen.part] = f"A power cut dropped {counted(cut.dropped, 'unsynced byte')} of {name}."
        if settings and not _is_durable(seen):
            said[seen.part] += f" With {settings}, a write is confirmed before it is on the disk."
    return replace(
        found, findings=tuple(everything), power_cuts=said, undecided=(*found.undecided, *undecided),
        run=replace(found.run, verdicts=(*found.run.verdicts, *verdicts)),
    )  # fmt: skip
