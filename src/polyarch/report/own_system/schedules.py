"""The display of ``check`` for a system without an adapter: the failing schedule, and the verdicts."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path

from rich.console import RenderableType

from polyarch.diagnosis.findings.record import Costs
from polyarch.diagnosis.oracle.aims import Aim, parse_call
from polyarch.diagnosis.outages.exploring import SystemCheck, Violation
from polyarch.experiment.recording.format import (
    Disturbance,
    Messages,
    Operations,
    Part,
    Recording,
    Run,
    Violated,
)
from polyarch.experiment.results.base import as_text, page, parts, write
from polyarch.report.checking.stores import as_given, repeated, verdicts_grid
from polyarch.report.document import Document, Grid
from polyarch.report.figures import counted, several
from polyarch.report.own_system.calls import call_grids, coverage_sentences
from polyarch.report.own_system.diagnosis import costs_document
from polyarch.report.page import write_page
from polyarch.report.table import shown
from polyarch.report.view.page import write_recording
from polyarch.runtimes.faults.kinds import FAULTS
from polyarch.runtimes.faults.programs import amount_of, not_injected
from polyarch.runtimes.faults.spec import CLIENT

_PAGE_CACHE = "A kill keeps the page cache, so only a power cut shows a missing fsync."


def _name(process: str) -> str:
    return process.removesuffix("-0")


def _story(record: SystemCheck, violation: Violation) -> Grid:
    lines = []
    for fault in (one for one in violation.faults if not one.call):
        begins, ends = FAULTS[fault.way].clauses(_name(fault.process))
        lines += [(fault.start, begins + as_given(fault.given)), (fault.start + fault.seconds, ends)]
    if failed := [request for request in violation.requests if request.outcome != "ok"]:
        first, last = (pick(failed, key=lambda request: request.end) for pick in (min, max))
        lines.append((first.end, f"{first.name} fails: {first.answer}"))
        lines += [(last.end, f"the last of {len(failed):,} failed requests ends")] if failed[1:] else []
    rows = [[f"{at:.3f} s".rjust(9, "\u00a0"), words] for at, words in sorted(lines)]
    if violation.finding.call:
        rows = [[Aim(parse_call(fault.call), fault.way).label, fault.call] for fault in violation.faults]
    again = repeated(violation.found_with, len(violation.faults), record.repetitions, record.repeats)
    note = f"{again}\n{violation.finding.advice}".strip()
    return Grid(violation.finding.evidence, ["", ""], rows, words=True, note=note)


def answer(record: SystemCheck) -> Iterator[str]:
    """The result, and the limits of the experiment."""
    broken = [verdict for verdict in record.verdicts if verdict.broken]
    if record.kind == "replay" and (record.broke or record.exit_code != 3):
        runs = counted(record.schedules, "run")
        again = f"broke again in {record.broke} of {runs}" if record.broke else f"did not break in {runs}"
        other = f", but {broken[0].name} did" if broken and not record.broke else ""
        yield f"The promise {record.promise} {again}{other}."
    elif broken:
        yield broken[0].detail
    elif not record.undecided and not record.interrupted:
        faults = counted(sum(record.faults.values()), "fault")
        yield f"No promise was broken in {counted(record.schedules, 'schedule')} with {faults}."
    if not broken and record.schedules:
        untested = [verdict for verdict in record.verdicts if verdict.holds is None]
        for why in dict.fromkeys(verdict.detail for verdict in untested):
            names = [one.name for one in untested if one.detail == why]
            yield f"Not tested, because {why}: {several(names)}."
        if record.not_killed and record.kind == "check":
            yield f"No schedule killed {several(record.not_killed, 'or')}."
    if record.proof and (unreached := record.proof.unreached):
        yield f"Not exercised: no request was seen to reach {several(unreached, 'or')}."
    yield from (f"{'Undecided' if broken else 'No verdict'}: {reason}." for reason in record.doubts)
    if not record.schedules and not record.interrupted:
        yield "Say what users do with --ask or in polyarch.yaml; to check a store, give --adapter."


def _document(record: SystemCheck) -> Document:
    kinds = ", ".join(f"{way} {count}" for way, count in record.faults.items())
    untried = not_injected(record.faults) if record.kind == "check" and record.exit_code == 0 else []
    return Document(
        title=f"{record.system}: {', '.join(record.services)}",
        about=f"{counted(record.schedules, 'schedule')} with {counted(record.requests, 'request')}"
        + (f"; faults: {kinds}." if kinds else "."),
        answer=list(answer(record)),
        warnings=record.warnings,
        brief=[
            *costs_document(Costs(system=record.system, requests=(), proof=record.proof)).brief,
            *([_story(record, record.violation)] if record.violation else []),
            *call_grids(record.calls, wrong=True),
            Grid("", [""], [[line] for line in coverage_sentences(record.calls)]),
            verdicts_grid(record.verdicts, " ".join([*(record.power_cuts or [_PAGE_CACHE]), *untried])),
        ],
        notes=record.limits,
        commands=[record.command] if record.command else [],
    )


def recording(record: SystemCheck, violation: Violation) -> Recording:
    """The failing schedule for the page of counterexamples."""
    requests = violation.requests
    zero = min((0.0, *(request.start for request in requests)))

    def micros(seconds: float) -> int:
        return round((seconds - zero) * 1e6)

    names = list(dict.fromkeys(request.name for request in requests))
    texts = list(dict.fromkeys(("", *(request.answer for request in requests))))
    columns = Operations(
        begin=[micros(request.start) for request in requests],
        end=[micros(request.end) for request in requests],
        name=[names.index(request.name) for request in requests],
        outcome=[("ok", "fail", "info").index(request.outcome) for request in requests],
        client=[0] * len(requests),
        asked=[0] * len(requests),
        got=[texts.index(request.answer) for request in requests],
    )
    places = {name: at for at, name in enumerate(record.services, 1)}

    def those(processes: Iterable[str]) -> tuple[int, ...]:
        return tuple(0 if p == CLIENT else places.setdefault(_name(p), len(places) + 1) for p in processes)

    faults = []
    for fault in violation.faults:
        kind, given, who = FAULTS[fault.way], fault.given, those([fault.process])
        others = tuple(at for at in range(len(places) + 1) if at not in who and kind.link)
        sides = (those(given.sources), those(given.targets)) if given else (who, others)
        both_ways = given.both_ways if given else kind.link and not kind.answers_only
        times = micros(fault.start), micros(fault.start + fault.seconds)
        for ends in [sides, sides[::-1]] if both_ways else [sides]:
            faults.append(Disturbance(kind.recorded_as, *ends, *times, amount_of(fault)))
    end, finding = max((*columns.end, *(fault.end or 0 for fault in faults))), violation.finding
    run = Run(
        Path(record.system).name, "check", record.on, 0, record.command, {}, end, None, None,
        (Part("clients", "client"), *(Part(name, name) for name in places)), tuple(names), tuple(texts),
        Messages(), columns, tuple(faults), (), record.verdicts,
        Violated(violation.promise, finding.advice, end, (), finding.evidence, _PAGE_CACHE),
    )  # fmt: skip
    return Recording((run,))


@parts.register
def _(record: SystemCheck, width: int, full: bool = False) -> Iterable[RenderableType]:
    return shown(_document(record), width, full=full)


@write.register
def _(record: SystemCheck, folder: Path) -> Path:
    if record.violation is None:
        return write_page(_document(record), record, folder)
    return write_recording(recording(record, record.violation), folder / "index.html")


page.register(SystemCheck, as_text)
