"""The report on a user's own system: its most severe failures first, then the costs of requests."""

from __future__ import annotations

from collections.abc import Iterator

from polyarch.diagnosis.costs import RequestCost
from polyarch.diagnosis.diagnose import Costs, Diagnosis
from polyarch.experiment.results.run import BlastRadius
from polyarch.report.document import Cell, Document, Grid, Row
from polyarch.report.figures import counted, several
from polyarch.report.verdict import targets

_WAYS = {
    "crash": ("killed", "is down", "was down"),
    "pause": ("paused", "hangs", "hung"),
    "delay": ("slow", "answers late", "answered late"),
    "partition": ("cut off", "cannot be reached", "could not be reached"),
    "mute": ("muted", "does its work but its answers are lost", "did its work but its answers were lost"),
}
"""The column title and the phrases for each way to break a part."""
_BAR = 28


def diagnosis_sentences(found: Diagnosis) -> tuple[str, ...]:
    """The conclusion, and further important results."""
    return tuple(_sentences(found))


def _sentences(found: Diagnosis) -> Iterator[str]:
    if found.run.exit_code == 1 and not found.run.operations.ok:
        yield "No request succeeded, even with all parts in order; so nothing can be said about failures."
        return
    refused = [
        f"{cost.request} is always refused, so its figures say little ({cost.refused})."
        for cost in found.requests
        if cost.refused
    ]
    if len(refused) == len(found.requests):
        yield from refused
    if found.failures:
        worst = max(found.failures, key=_severity)
        yield _effect(worst, found)
        single = [_name(card.role, found) for card in found.failures if card.way == "crash" and card.stopped]
        if len(single) > 1:
            yield f"{several(single)} are single points of failure."
        yield from _consequences(found)
        lasting = [c for c in found.failures if c.recovery_s is None and c is not worst]
        yield from (_effect(card, found) for card in lasting[:3])
        if harmless := _harmless(found):
            yield f"Users notice nothing when {several(harmless, 'or')} is killed."
        for part in found.parts:
            if part.datagrams:
                ports = several(map(str, part.datagrams))
                yield (
                    f"{_name(part.name, found)} waits for UDP on port {ports}, which is not connected here: "
                    "what it does with that is not part of this."
                )
    if len(refused) < len(found.requests):
        yield from refused
    for verdict in found.run.verdicts:
        if verdict.holds is False:
            yield f"Violated: {verdict.name}: {verdict.detail}"
    for cost in sorted(found.requests, key=lambda cost: -cost.latency_ms)[:1]:
        longest = max(cost.steps, key=lambda step: step.own_ms, default=None)
        where = (
            f", {longest.own_ms:.3g} ms of it in {longest.target}" if longest and len(cost.steps) > 1 else ""
        )
        yield f"{cost.request} takes {cost.latency_ms:.3g} ms{where}."


def _severity(card: BlastRadius) -> tuple[bool, bool, float, int]:
    """Sort key for severity: the worst failure is the one whose effects last longest."""
    outage = card.recovery_s if card.recovery_s is not None else card.window_s or 0.0
    return card.recovery_s is None, bool(card.stopped), outage, card.lost + card.unknown


def _effect(card: BlastRadius, found: Diagnosis) -> str:
    """The visible effects of a failure."""
    kinds = len(found.run.operations_by_kind)
    when = f"When {_name(card.role, found)} {_WAYS[card.way][1]} for {found.down_s:g} s"
    bad = card.lost + card.unknown
    if not bad:
        if not card.recovery_s:
            return f"{when}, users notice nothing."
        return f"{when}, no request fails, but they are slow for {card.recovery_s:.2g} s."
    if card.stopped:
        what = "the site is" if len(card.stopped) == kinds else f"{several(card.stopped)} is"
        if card.recovery_s is None:
            return f"{when}, {what} still down {card.window_s or 0.0:.2g} s later."
        return f"{when}, {what} down for {card.recovery_s:.2g} s."
    rest = "" if card.recovery_s is None else f" within {card.recovery_s:.2g} s"
    return f"{when}, {bad} of {card.attempted} requests fail{rest}."


def _consequences(found: Diagnosis) -> Iterator[str]:
    """Effects of failures other than failed requests."""
    for card in found.failures:
        if (one := card.consequences) is None:
            continue
        name, (_, now, then) = _name(card.role, found), _WAYS[card.way]
        causes: dict[tuple[str, bool], list[str]] = {}
        for service, cause in one.ended.items():
            causes.setdefault((cause, service in one.stay_down), []).append(_name(service, found))
        for (cause, down), services in causes.items():
            fate = "nothing starts {} again" if down else "{} started again"
            crash, them = (
                ("crash", "them" if down else "they are")
                if len(services) > 1
                else ("crashes", "it" if down else "it is")
            )
            yield f"{several(services)} {crash} when {name} {now}, and {fate.format(them)}: {cause}."
        if one.lost:
            yield f"After {name} {then}, the work of {counted(one.lost, 'confirmed request')} is lost."
        if one.twice:
            yield f"The work of {counted(one.twice, 'request')} was done twice when {name} {then}."
        if one.unreported:
            yield (
                f"The work of {counted(one.unreported, 'request')} was done although users got an error when "
                f"{name} {then}."
            )
        for kind, times in one.changed.items():
            often = "once" if times == 1 else f"{times} times"
            if kind in one.lasting:
                yield f"After {name} {then}, {kind} answers something else than before ({often})."
            else:
                yield f"While {name} {now}, {kind} answers something else than before ({often})."


def _name(role: str, found: Diagnosis) -> str:
    """``Redis``, or ``Redis (cache)`` if there are several, or its name in the file."""
    products = [part.what for part in found.parts]
    what = next((part.what for part in found.parts if part.name == role), "")
    return f"{what} ({role})" if what and products.count(what) > 1 else what or role


def _unused(found: Diagnosis) -> list[str]:
    """Parts that are used only over UDP, and therefore not at all."""
    return [part.name for part in found.parts if part.datagrams and not part.ports]


def _harmless(found: Diagnosis) -> list[str]:
    """Parts whose failure costs no request."""
    kills = [card for card in found.failures if card.way == "crash" and card.role not in _unused(found)]
    return [
        _name(card.role, found)
        for card in kills
        if not card.lost + card.unknown and not card.recovery_s and card.consequences is None
    ]


def costs_document(found: Costs) -> Document:
    """The costs of requests, before any fault."""
    title = f"{found.system}: what a request costs"
    return Document(title=title, brief=[*map(_cost, found.requests)])


def diagnosis_document(found: Diagnosis) -> Document:
    """The conclusion, the costs, and the visible effects of each failure."""
    first, rest = found.sentences[:3], found.sentences[3:]
    return Document(
        title=f"{found.system}: what breaks it{', and what a request costs' if found.requests else ''}",
        answer=(*targets({found.system: found.run.targets}), *first),
        warnings=found.remarks,
        brief=[*map(_cost, found.requests), _failures(found), Grid("", [""], [[line] for line in rest])],
        notes=(*found.notes, *([f"The services' logs are in {found.logs}"] if found.logs else [])),
    )


def _cost(cost: RequestCost) -> Grid:
    """The distribution of a request's time."""
    whole = max((step.begin_ms + step.latency_ms for step in cost.steps), default=0.0)
    rows: list[Row] = []
    for step in cost.steps:
        begin = round(_BAR * step.begin_ms / whole)
        length = max(1, min(_BAR - begin, round(_BAR * step.latency_ms / whole)))
        bar = Cell(f"{' ' * begin}{'━' * length}", "bar")
        name = "\u00a0" * 2 * step.depth + step.target
        rows.append([name, bar, f"{step.own_ms:.2f} ms", step.what])
    spent = ", ".join(f"{name} {ms:.2g} ms" for name, ms in cost.processor_ms.items())
    told = [f"processor time: {spent}"] if spent else []
    told += [*cost.hints, *(f"not counted: {line}" for line in cost.unseen)]
    trips = "1 round trip" if cost.round_trips == 1 else f"{cost.round_trips:.3g} round trips"
    title = f"{cost.request}: {cost.latency_ms:.3g} ms, {trips}, {cost.bytes:,.0f} bytes"
    return Grid(title, ["", "", "", ""], rows, words=True, note="\n".join(told))


def _failures(found: Diagnosis) -> Grid:
    ways = dict.fromkeys(card.way for card in found.failures)
    rows: list[Row] = []
    for role in dict.fromkeys(card.role for card in found.failures):
        used = role not in _unused(found)
        cells = {card.way: _cell(card) for card in found.failures if card.role == role and used}
        rows.append([role, *(cells.get(way, Cell("-", "quiet")) for way in ways)])
    rate = found.run.rate_per_s or 0.0
    title = f"What users see when a part is broken for {found.down_s:g} s, at {rate:.3g} requests/s"
    return Grid(title, ["part", *(_WAYS[way][0] for way in ways)], rows, words=True)


def _cell(card: BlastRadius) -> Cell:
    """A failure in two or three words."""
    bad = card.lost + card.unknown
    if not bad and card.consequences is not None and card.consequences.changed:
        return Cell("other answers", "bad")
    if not bad:
        return Cell(f"slow {card.recovery_s:.2g} s") if card.recovery_s else Cell("fine", "good")
    if card.recovery_s is None:
        return Cell(f"down > {card.window_s or 0.0:.2g} s", "bad")
    if card.stopped:
        return Cell(f"down {card.recovery_s:.2g} s", "bad")
    return Cell(f"{100 * bad / card.attempted:.0f} % fail")
