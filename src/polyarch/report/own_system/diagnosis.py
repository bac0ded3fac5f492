"""The report on a user's own system: what was exercised, what requests cost, and the findings."""

from __future__ import annotations

import dataclasses
import itertools
from collections.abc import Iterable, Iterator, Sequence
from functools import partial

from rich.console import RenderableType
from rich.text import Text

from polyarch.diagnosis.findings.of_outages import PHRASES
from polyarch.diagnosis.findings.record import Costs, Diagnosis, Finding, Fix
from polyarch.diagnosis.oracle.usual.costs import RequestCost
from polyarch.diagnosis.oracle.usual.reach import Proof
from polyarch.diagnosis.oracle.ways import WAYS
from polyarch.experiment.results.run import BlastRadius
from polyarch.own_systems.requests.job import CONFIRMED
from polyarch.report.document import Cell, Document, Grid, Row
from polyarch.report.figures import counted, several
from polyarch.report.own_system.brevity import COLUMNS, LINES, Room, room_for
from polyarch.report.own_system.calls import account_sentences, call_grids, coverage_sentences
from polyarch.report.own_system.closing import INTERRUPTED, REASONS, closing, closing_lines
from polyarch.report.own_system.dependencies import needs_grid, timeouts_grid
from polyarch.report.own_system.exit_code import exit_sentences
from polyarch.report.own_system.findings import findings_lines, indented, shortened_to, surprises_first
from polyarch.report.own_system.service_map import service_map
from polyarch.report.own_system.services import service_sentences
from polyarch.report.own_system.shortening import height, shortened
from polyarch.report.own_system.writes import (
    gap_lines,
    gap_sentences,
    limits_beside_gaps,
    reach_lines,
    repair_sentences,
    repeat_sentences,
    requests_grid,
)
from polyarch.report.table import shown

_GRAVE = {"lost": "data lost", "twice": "done twice", "partial": "half done", "stuck": "stuck"}
_CAUSES = {
    "dropped-on-stop": "drops requests",
    "ignores-stop": "does not stop",
    "shared-threads": "blocks others",
    "no-timeout": "no timeout",
}
_BAR = 20
_FOR_TABLES = 18
"""The lines that the tables of a short answer get at least."""
_NO_WEAKNESS = "No experiment showed a weakness."


def diagnosis_sentences(found: Diagnosis) -> tuple[str, ...]:
    """The conclusion, and further important results."""
    first = list(conclusion(found))
    rest = [*(one.evidence for one in found.findings or ()), *_asides(found)]
    return tuple(dict.fromkeys((*first, *rest)))


def conclusion(found: Diagnosis) -> Iterator[str]:
    """The worst finding, the limits of the experiment, and the reason for the exit code."""
    if found.only_writes:
        yield from closing(found)
    else:
        yield from _of_outages(found)
        yield from exit_sentences(found)


def _of_outages(found: Diagnosis) -> Iterator[str]:
    if found.interrupted:
        yield INTERRUPTED
    if found.fallback:
        yield found.fallback
    if found.findings is None:
        yield from found.sentences[:3]
        return
    failing = [
        f"{kind} fails even without faults: {how.rstrip('.')}." for kind, how in found.run.never_done.items()
    ]
    if not found.run.operations.ok:
        yield "No request succeeded even without faults, so nothing can be said about failures."
        yield from failing[:1]
        yield from (f"Undecided: {reason.rstrip('.')}." for reason in found.undecided)
        return
    yield from failing[:2]
    if failing[2:]:
        yield f"The same is true of {counted(len(failing) - 2, 'other request')}."
    worst = [one.evidence for one in surprises_first(found.findings)[:1]]
    yield from worst
    if (
        (found.experiments or (found.calls and found.calls.hit))
        and not found.findings
        and not found.undecided
    ):
        yield _NO_WEAKNESS
    yield from _of_the_baseline(found)
    single = [_name(card.role, found) for card in found.failures if card.way == "crash" and card.stopped]
    if single:
        yield f"{several(single)} {'are single points' if single[1:] else 'is a single point'} of failure."
    if unreached := [_name(part.name, found) for part in found.parts if not part.exercised]:
        were, them = ("were", "them") if unreached[1:] else ("was", "it")
        accepted = "accepted " * any(one.no_verdict for one in (found.proof.asked if found.proof else ()))
        yield f"{several(unreached)} {were} not exercised: no {accepted}request reached {them}."
    if found.writes_checked:
        late = {one.fault for one in found.findings} - {card.way for card in found.failures}
        when = " before the power was cut" * ("power" in late)
        lost = sum(card.consequences.lost for card in found.experiments if card.consequences)
        lost = max(lost, found.writes_lost)
        some = f"{lost} were" if lost > 1 else f"{lost or 'none'} was"
        if lost or not any(one.kind == "lost" and one.call for one in found.findings):
            yield f"Of {counted(found.writes_checked, 'confirmed write')} checked, {some} lost{when}."
    elif found.calls and found.calls.loads:
        yield f"The stores were compared after {counted(found.calls.loads, 'fault')} under load."
    elif found.experiments and found.writes_checked is None and not found.undecided:
        yield "No write was read back."
    if found.workers_unchecked:
        yield (
            "Writes are read back even while the workers are paused, so a lost job may go unnoticed: let a "
            "read-back expect its result, or add an invariant."
        )
    yield from account_sentences(found.calls)
    yield from (f"Undecided: {reason.rstrip('.')}." for reason in found.undecided)
    if found.undecided and found.proof and all(one.no_verdict for one in found.proof.asked):
        yield "Say what users do with --ask, or show it with polyarch init --browse."
    for verdict in found.run.verdicts:
        if verdict.broken and verdict.name != CONFIRMED and f"{verdict.detail.rstrip('.')}." not in worst:
            yield f"Violated: {verdict.name}: {verdict.detail}."


def _of_the_baseline(found: Diagnosis) -> Iterator[str]:
    new = [one for one in found.findings or () if one.new]
    if found.baseline:
        some = f"{len(new)} findings are" if new[1:] else "1 finding is" if new else "Nothing is"
        yield f"{some} new or worse than in {found.baseline}."
        if unknown := sum(one.new is None for one in found.findings or ()):
            yield f"That run never examined what led to {counted(unknown, 'finding')}: record it again."


def _asides(found: Diagnosis) -> Iterator[str]:
    """Results that are not findings."""
    for asked in found.proof.asked if found.proof else ():
        if asked.no_verdict:
            yield f"{asked.request} gives no verdict: {asked.no_verdict}."
    yield from repair_sentences(found)
    yield from coverage_sentences(found.calls)
    for verdict in found.run.verdicts:
        if verdict.holds and verdict.name.startswith("invariant "):
            yield f"The {verdict.name} held; it was {verdict.detail}."
    yield from _side_effects(found)
    if harmless := _harmless(found):
        yield f"Users notice nothing when {several(harmless, 'or')} is killed."
    if stores := [f"{_name(name, found)} ({held})" for name, held in found.stores_checked.items()]:
        untested = " A kill keeps the page cache, so a missing fsync does not show." * (not found.power_cuts)
        yield f"Compared before and after a kill: {several(stores)}.{untested}"
    yield from found.power_cuts.values()
    for part in (part for part in found.parts if part.datagrams):
        yield (
            f"{_name(part.name, found)} listens on UDP port {several(map(str, part.datagrams))}. UDP is not "
            "connected here, so that part of it was not tested."
        )
    yield from _slowest(found)


def _slowest(found: Diagnosis) -> Iterator[str]:
    for cost in sorted(found.requests, key=lambda cost: -cost.latency_ms)[:1]:
        longest = max(cost.steps, key=lambda step: step.own_ms, default=None)
        where = (
            f", {longest.own_ms:.3g} ms of it in {longest.target}" if longest and len(cost.steps) > 1 else ""
        )
        yield f"{cost.request} takes {cost.latency_ms:.3g} ms{where}."


def _side_effects(found: Diagnosis) -> Iterator[str]:
    for card in found.experiments:
        if (one := card.consequences) is None:
            continue
        name, (now, then) = _name(card.role, found), PHRASES[card.way]
        for service, cause in one.ended.items():
            if service not in one.stay_down:
                yield f"{_name(service, found)} crashes when {name} {now}, and is restarted: {cause}."
        if one.unreported:
            yield (
                f"The work of {counted(one.unreported, 'request')} was done although users got an error when "
                f"{name} {then}."
            )


def _name(role: str, found: Diagnosis) -> str:
    """``Redis``, or ``Redis (cache)`` if there are several, or its name in the file."""
    products = [part.what for part in found.parts]
    what = next((part.what for part in found.parts if part.name == role), "")
    return f"{what} ({role})" if what and products.count(what) > 1 else what or role


def _harmless(found: Diagnosis) -> list[str]:
    """The exercised parts whose kill has no effect."""
    harmful = {one.part for one in found.findings or () if one.fault == "crash"}
    kills = (card for card in found.failures if card.way == "crash" and card.role not in harmful)
    return [_name(card.role, found) for card in kills if outcome(card, found).text == "fine"]


def costs_document(found: Costs) -> Document:
    """What is known before any fault."""
    title = f"{found.system}: what is exercised, and what a request costs"
    return Document(title=title, brief=[*_proof(found.proof), *map(_cost, found.requests)])


def diagnosis_lines(found: Diagnosis, width: int, *, full: bool) -> Iterator[RenderableType]:
    """The whole answer of ``run`` in a terminal."""
    document = dataclasses.replace(diagnosis_document(found), title="")
    ending = [*exit_sentences(found)]
    closing_words = [*(text for text in document.answer if text not in ending), *ending]
    tables = dataclasses.replace(document, answer=())
    if full:
        return _answer(found, shown(tables, width, full=True), closing_words, None, width)
    room = room_for(partial(_answer, found, [""] * _FOR_TABLES, closing_words))
    left = LINES - height(_answer(found, (), closing_words, room, COLUMNS), COLUMNS)
    return _answer(found, shown(shortened(tables, COLUMNS, left), width), closing_words, room, width)


def _answer(
    found: Diagnosis, tables: Iterable[RenderableType], ending: Sequence[str], room: Room | None, width: int
) -> Iterator[RenderableType]:
    yield from findings_lines(found, width, room)[:-1]
    yield from tables
    gaps = gap_lines(found, gap_sentences(found), width, room)
    notes = [*repeat_sentences(found), *service_sentences(found, full=room is None)]
    if room and notes[room.notes + 1 :]:
        notes[room.notes :] = [f"--full has {counted(len(notes) - room.notes, 'further note')}."]
    gaps += (Text(indented(shortened_to(note, room), width, "! ")) for note in notes)
    if gaps := [*gaps, *reach_lines(found, full=room is None)]:
        yield ""
        yield from gaps
    yield ""
    yield from closing_lines([s if s.startswith("ignore: [") else shortened_to(s, room) for s in ending])


def diagnosis_document(found: Diagnosis) -> Document:
    """All but the findings and the gaps, which terminals and pages lay out in their own ways."""
    brief = (
        Grid("Observations", [""], [[line] for line in _observations(found)]),
        requests_grid(found),
        *_fix(found.fix),
        failures_grid(found),
        events_grid(found),
        timeouts_grid(found),
        *(_proof(found.proof) if found.requests else ()),
    )
    return Document(
        title=f"{found.system}: what breaks it",
        answer=found.sentences[:3] if found.findings is None else tuple(closing(found)),
        warnings=tuple(filter(None, (found.fallback, *found.remarks))),
        opening=service_map(found, outcome),
        brief=[grid for grid in brief if grid.rows],
        details=[
            Grid("What the faults at calls have covered", [""], [[one] for one in limits_beside_gaps(found)]),
            *call_grids(found.calls, wrong=True),
            *call_grids(found.calls, wrong=False),
            needs_grid(found),
            *map(_cost, found.requests),
        ],
        notes=(*found.notes, *([f"The services' logs are in {found.logs}"] if found.logs else [])),
    )


def _observations(found: Diagnosis) -> list[str]:
    """The sentences of the record that no other part of the answer has."""
    if found.findings is None:
        return [*found.sentences[3:]]
    told = {INTERRUPTED, _NO_WEAKNESS, found.fallback, *closing(found), *_of_the_baseline(found)}
    told |= {*(one.evidence for one in found.findings), *repair_sentences(found), *_slowest(found)}
    if not found.interrupted:
        told |= {f"Undecided: {reason.rstrip('.')}." for reason in found.undecided[:REASONS]}
    if found.calls and found.calls.writes and found.calls.kinds_of_write:  # the table and its gaps say it
        told |= {*coverage_sentences(found.calls), *account_sentences(found.calls)}
        told.discard(f"{found.calls.writes.words}.")
    return [*_fixed(found.fix), *(one for one in found.sentences if one not in told)]


def _proof(proof: Proof | None) -> Iterator[Grid]:
    if proof is None:
        return
    rows: list[Row] = []
    for asked in proof.asked:
        statuses = ", ".join(f"{n} × {status}" for status, n in asked.statuses.items())  # noqa: RUF001
        reaches = (
            Cell(f"no verdict: {asked.no_verdict}", "bad") if asked.no_verdict else ", ".join(asked.reaches)
        )
        rows.append([_short(asked.request), statuses, reaches])
    told = [f"{name} gets work through {other}" for name, other in proof.indirect.items()]
    told += [f"not exercised: {', '.join(proof.unreached)}"] if proof.unreached else []
    told[:0] = (f"Requests go to {name}, because {why}" for name, why in proof.fronts.items())
    names = ["request", "answers", "services reached"]
    yield Grid("What the requests exercise", names, rows, words=True, folds=True, note="\n".join(told))


def _short(text: str, most: int = 120) -> str:
    return text if len(text) <= most else f"{text[: most - 1]}…"


def _cost(cost: RequestCost) -> Grid:
    """The distribution of a request's time."""
    whole = max((step.begin_ms + step.latency_ms for step in cost.steps), default=0.0)
    rows: list[Row] = []
    for (depth, target, what), same in itertools.groupby(cost.steps, lambda s: (s.depth, s.target, s.what)):
        steps = list(same)
        first, last = steps[0].begin_ms, max(step.begin_ms + step.latency_ms for step in steps)
        begin = min(_BAR - 1, round(_BAR * first / whole))
        length = max(1, min(_BAR - begin, round(_BAR * (last - first) / whole)))
        bar = Cell(f"{' ' * begin}{'━' * length}", "bar")
        times = f"{len(steps)} × " if steps[1:] else ""  # noqa: RUF001
        own = f"{sum(step.own_ms for step in steps):.2f} ms"
        rows.append(["\u00a0" * 2 * depth + target, bar, own, times + _short(what)])
    spent = ", ".join(f"{name} {ms:.2g} ms" for name, ms in cost.processor_ms.items())
    told = [f"processor time: {spent}"] if spent else []
    told += [*cost.hints, *(f"not counted: {line}" for line in cost.unseen)]
    trips = "1 round trip" if cost.round_trips == 1 else f"{cost.round_trips:.3g} round trips"
    title = f"{cost.request}: {cost.latency_ms:.3g} ms, {trips}, {cost.bytes:,.0f} bytes"
    return Grid(title, ["service", "timeline", "own time", "call"], rows, words=True, note="\n".join(told))


def failures_grid(found: Diagnosis) -> Grid:
    """The outcome of each fault."""
    title = f"What happens when a part is broken, at {found.run.rate_per_s or 0.0:.3g} requests/s"
    return _outcomes(title, found.failures, found)


def events_grid(found: Diagnosis) -> Grid:
    """The outcome of each everyday event."""
    return _outcomes("What happens in everyday operation", found.events, found)


def _outcomes(title: str, cards: Sequence[BlastRadius], found: Diagnosis) -> Grid:
    ways = dict.fromkeys(card.way for card in cards)
    rows: list[Row] = []
    for role in dict.fromkeys(card.role for card in cards):
        cells = {card.way: outcome(card, found) for card in cards if card.role == role}
        rows.append([role, *(cells.get(way, Cell("-", "quiet")) for way in ways)])
    return Grid(title, ["part", *(WAYS[way].words.label for way in ways)], rows, words=True)


def outcome(card: BlastRadius, found: Diagnosis) -> Cell:
    """A failure in two or three words."""
    own = [one for one in found.findings or () if (one.part, one.fault) == (card.role, card.way)]
    own = [one for one in own if not one.call]
    kinds = [one.kind for one in own]
    bad = card.lost + card.unknown
    if kinds and kinds[0] in _GRAVE:
        return Cell(_GRAVE[kinds[0]], "bad")
    if words := next((_CAUSES[one.cause] for one in own if one.cause in _CAUSES), ""):
        return Cell(words, "bad")
    if any(part.name == card.role and part.exercised is False for part in found.parts):
        return Cell("not exercised", "quiet")
    if not card.attempted or not (card.stopped or card.working or bad or card.recovery_s):
        return Cell("not judged", "quiet")
    if not bad and card.consequences is not None and card.consequences.changed:
        return Cell("other answers", "bad")
    if card.recovery_s is None:
        return Cell(f"down > {card.window_s or 0.0:.2g} s", "bad")
    if bad or (card.stopped and "down" in kinds):
        return Cell(f"down {card.recovery_s:.2g} s", "bad") if card.stopped else Cell(f"{bad} failed")
    if card.recovery_s:
        return Cell(f"slow {card.recovery_s:.2g} s")
    if card.consequences is not None and card.consequences.ended:
        return Cell("others crash")
    if (
        found.proof
        and card.role in found.proof.indirect
        and (found.workers_unchecked or not found.writes_checked)
    ):
        return Cell("work unchecked", "quiet")
    return Cell("at risk") if kinds else Cell("fine", "good")


def _fix(fix: Fix | None) -> Iterator[Grid]:
    if fix is None or not fix.override:
        return
    lines = [line.replace("  ", "\u00a0" * 2) for line in fix.override.splitlines() if line[:1] != "#"]
    yield Grid("The override that was tried", [""], [[line] for line in lines])

    def kinds(findings: Sequence[Finding], place: tuple[str, str]) -> str:
        those = (one for one in findings if (one.part, one.fault) == place)
        return ", ".join(dict.fromkeys(one.kind + " longer than the fault" * one.outlasts for one in those))

    places = dict.fromkeys((one.part, one.fault) for one in (*fix.before, *fix.after))
    rows = [
        [*place, kinds(fix.before, place) or "nothing", kinds(fix.after, place) or "nothing"]
        for place in places
    ]
    yield Grid(
        "What the override changes",
        ["part", "fault", "before", "after"],
        [] if fix.obstacle else rows,
        words=True,
    )


def _fixed(fix: Fix | None) -> Iterator[str]:
    if fix is None:
        return
    if not fix.override:
        yield "No finding has a remedy that --fix can try."
    elif fix.obstacle:
        yield f"The override could not be judged: {fix.obstacle}."
    else:
        gone = [one for one in fix.before if not one.persists_in(fix.after)]
        shortened = {one.place for one in gone} & {one.place for one in fix.after}
        saved = f"it is in {fix.file}" if fix.file else "--save-fix FILE keeps it"
        some = f"{len(gone)} of {counted(len(fix.before), 'finding')}"
        removes = "removes or shortens" if shortened else "removes"
        yield f"The override {removes} {some} of the repeated experiments; {saved}."
        if any(one.new for one in fix.before):
            new = sum(bool(one.new) for one in fix.after)
            yield f"With it, {new or 'none'} of them {'are' if new > 1 else 'is'} new against the baseline."
