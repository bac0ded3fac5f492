"""The map of a user's own system: who calls whom, with each service coloured by its worst finding."""

from __future__ import annotations

import textwrap
from collections.abc import Callable, Iterator, Mapping, Sequence
from html import escape
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.diagnosis.findings.record import Diagnosis, Finding, Part
from polyarch.diagnosis.oracle.call_records import Calls
from polyarch.diagnosis.oracle.ways import WAYS
from polyarch.experiment.results.limits import Capacity
from polyarch.experiment.results.run import BlastRadius
from polyarch.experiment.results.structure import Wiring
from polyarch.report import wiring
from polyarch.report.charts import drawing, text
from polyarch.report.document import Cell, Picture
from polyarch.report.limits import limit_name

_USERS = "(users)"  # no service can have this name
_HEIGHT, _LETTERS, _IN_A_ROW = 50, 22, 5
_COLOURS = {
    "lost": "var(--bad, #b3261e)", "twice": "var(--bad, #b3261e)", "stuck": "var(--bad, #b3261e)",
    "down": "var(--warn, #c25e00)", "slow": "var(--mild, #8f7a00)", "risk": "var(--mild, #8f7a00)",
    "partial": "var(--bad, #b3261e)", "fine": "var(--good, #157a4f)", "unknown": "var(--quiet, #5d6778)",
    "race": "var(--bad, #b3261e)", "plain": "var(--quiet, #5d6778)",
}  # fmt: skip
_EFFECTS = {
    "lost": "data lost", "twice": "done twice", "stuck": "stuck", "down": "errors", "slow": "slow",
    "risk": "at risk", "partial": "half done",
}  # fmt: skip
_FAULTS = {name: kind.words.label for name, kind in WAYS.items()}
_FAULTS |= {"replace": "replaced", "delay": "delayed"}  # "slow" is an effect here
_KEY = (
    "Each service shows its worst finding. Red: data is lost or duplicated, or the system does not recover. "
    "Orange: requests fail. Yellow: slow, or at risk. Green: every experiment passed. Dashed: no verdict. "
    "Arrows are the calls that were seen."
)


class State(NamedTuple):
    """What the map says about a service."""

    colour: str
    """A kind of finding, ``fine`` or ``unknown``."""
    words: str
    evidence: str = ""
    finding: Finding | None = None
    link: int = 0
    """The number that the page gives to the finding."""


Numbers = Mapping[tuple[str, str], Sequence[int]]
"""By caller and callee, those of the findings."""
Judge = Callable[[BlastRadius, Diagnosis], Cell]
"""The cell of an experiment in the report's table."""


def state_of(part: Part, found: Diagnosis, judge: Judge) -> State:
    """The worst finding of breaking this service, or that is this service's to fix.  It is ``fine`` only if
    requests reached it, and every experiment on it passed."""
    own = [one for one in found.findings or () if part.name in (one.part, one.service)]
    if own:
        worst = min(own, key=lambda one: (one.rank[0], one.part != part.name, one.rank))
        return State(worst.kind, _words(worst, part.name), worst.evidence, worst)
    if part.exercised is False:
        return State("unknown", "not exercised")
    cells = [judge(card, found) for card in found.experiments if card.role == part.name]
    if bad := next((cell for cell in cells if cell.tone == "bad"), None):
        return State("down", bad.text)
    if other := next((cell for cell in cells if cell.tone != "good"), None):
        return State("unknown", other.text)
    if not cells or found.undecided or found.interrupted:
        return State("unknown", "undecided" if cells else "not tested")
    return State("fine", "fine")


def _words(finding: Finding, name: str) -> str:
    """``data lost if killed``, ``stuck if db fails``"""
    if finding.kind == "race":
        return "wrong if requests overlap"
    other = "an outside host" if "." in finding.part else finding.part
    cause = _FAULTS.get(finding.fault, finding.fault) if finding.part == name else f"{other} fails"
    return f"{_EFFECTS[finding.kind]} if {cause}"


def calls(found: Diagnosis) -> Wiring:
    """For the users and each service, the services that it was seen to call."""
    wires: Wiring = {_USERS: {}, **{part.name: {} for part in found.parts}}
    pairs = [(_USERS, front) for front in (found.proof.fronts if found.proof else [found.front])]
    pairs += [(call.source, call.target) for cost in found.requests for call in cost.calls]
    pairs += [(part.name, target) for part in found.parts for target in part.calls]
    pairs += found.proof.indirect.items() if found.proof else ()
    for source, target in pairs:
        if source in wires and target in wires and source != target:
            wires[source][target] = None
    return wires


def service_map(found: Diagnosis, judge: Judge, groups: Sequence[Sequence[Finding]] = ()) -> Picture | None:
    """Callers to the left of what they call; services without any calls in rows below.  ``groups``: the
    findings of the page, to which the services lead."""
    if not found.parts:
        return None
    outside = {name for part in found.parts for name in part.calls if "." in name} - {
        part.name for part in found.parts
    }
    hosts = (Part(name=name, what="", processes=1, ports=(), start_s=0.0) for name in sorted(outside))
    found = replace(found, parts=(*found.parts, *hosts))
    states = {part.name: state_of(part, found, judge) for part in found.parts}
    for name, state in states.items():
        link = next((number for number, group in enumerate(groups, 1) if state.finding in group), 0)
        states[name] = state._replace(link=link)
    return Picture(
        "", _KEY, _drawn("Services and their findings", calls(found), found.parts, states), wide=True
    )


def map_of_calls(found: Diagnosis, groups: Sequence[Sequence[Finding]]) -> Picture | None:
    """The system as its writes have shown it, with the numbers of the findings on their arrows.  None for a
    single program."""
    made = [result.call for request in (found.calls or Calls()).requests for result in request.calls]
    names = dict.fromkeys([found.front, *(name for call in made for name in (call.caller, call.callee))])
    known = {part.name: part for part in found.parts}
    parts = [known.get(name) or Part(name=name, processes=1, ports=(), start_s=0.0) for name in names]
    if sum(name in known and not known[name].what for name in names) < 2:
        return None
    wires: Wiring = {_USERS: {found.front: None}, **{name: {} for name in names}}
    for call in (call for call in made if call.caller != call.callee):
        wires[call.caller][call.callee] = None
    numbers: dict[tuple[str, str], list[int]] = {}
    for number, (finding, *_) in enumerate(groups, 1):
        if struck := next((call for call in made if str(call) == finding.call), None):
            numbers.setdefault((struck.caller, struck.callee), []).append(number)
    states = {part.name: State("plain", part.what) for part in parts}
    key = "Arrows are the calls of the writes. A red number leads to the finding at that call."
    return Picture("", key, _drawn("Services and their calls", wires, parts, states, numbers), wide=True)


def _badges(wires: Wiring, at: Mapping[wiring.Place, tuple[float, float]], numbers: Numbers) -> Iterator[str]:
    """Each lies on the first stretch of its arrow."""
    chains = wiring.layers_of(wires)[1]
    for (caller, callee), own in numbers.items():
        x, y = at[caller]
        to, end = at[callee]
        if to > x:
            to, end = at[chains[caller, callee][1]]
            x, y = (x + wiring.BOX + to) / 2, (y + end) / 2
        else:  # it runs backwards, below both
            x, y = (x + to + wiring.BOX) / 2, (y + end) / 2 + _HEIGHT - 6
        for row, number in enumerate(own):
            middle = y + 20 * (row - (len(own) - 1) / 2)
            yield f'<a href="#finding-{number}" style="color: #fff">'
            yield f'<circle cx="{x}" cy="{middle}" r="9" style="fill: {_COLOURS["lost"]}"/>'
            yield text(x, middle + 4, str(number), "middle", 'font-weight="600"')
            yield "</a>"


def limit_map(capacity: Capacity, processes: Mapping[str, int]) -> Picture:
    """The services that requests reach, with their limits."""
    wires: Wiring = {_USERS: {}, **{callee: {} for _, callee in capacity.calls}}
    for caller, callee in capacity.calls:
        if caller != callee:
            wires[caller if caller in wires else _USERS][callee] = None
    states = {name: State("unknown", "") for name in wires if name != _USERS}
    for limit in (*reversed(capacity.others), capacity.limit):
        if limit and limit.service in states:
            words = f"{limit.kind}, {limit.slots} at a time"
            colour, words = ("lost", f"the limit: {words}") if limit == capacity.limit else ("risk", words)
            states[limit.service] = State(colour, words, limit_name(limit))
    parts = [
        Part(name=name, what="", processes=processes.get(name, 1), ports=(), start_s=0.0) for name in states
    ]
    key = "Red: the limit. Yellow: another limit that was counted. Arrows are the calls that were seen."
    return Picture("", key, _drawn("Services and their limits", wires, parts, states), wide=True)


def _drawn(
    title: str,
    wires: Wiring,
    parts: Sequence[Part],
    states: Mapping[str, State],
    numbers: Numbers | None = None,
) -> str:
    called = {target for targets in wires.values() for target in targets}
    alone = [name for name, targets in wires.items() if not targets and name not in called]
    at, marks, width, height = wiring.laid_out({n: t for n, t in wires.items() if n not in alone}, _HEIGHT)
    for number, name in enumerate(alone):
        row, column = divmod(number, _IN_A_ROW)
        at[name] = column * wiring.ACROSS + 6.0, height + (row + 0.5) * wiring.DOWN
    height += -(-len(alone) // _IN_A_ROW) * wiring.DOWN
    width = max(width, *(x + wiring.BOX + 6 for x, _ in at.values()))
    x, y = at[_USERS]
    marks.append(text(x + wiring.BOX - 8, y + 4, "users", "end", 'font-size="14"'))
    margin = min(x + wiring.BOX - 56, *(left - 6 for name, (left, _) in at.items() if name != _USERS))
    for part in parts:
        box, link = "".join(_box(part, states[part.name], *at[part.name])), states[part.name].link
        marks.append(f'<a href="#finding-{link}">{box}</a>' if link else box)
    marks += _badges(wires, at, numbers) if numbers else ()
    said = "; ".join(f"{name}: {state.words}" for name, state in states.items())
    marks = [f'<g transform="translate({-margin:g})">', *marks, "</g>"]
    return drawing(title, said, width - margin, height, marks)


def _box(part: Part, state: State, x: float, y: float) -> Iterator[str]:
    name = f"{part.name} x {part.processes}" if part.processes > 1 else part.name
    colour, middle = _COLOURS[state.colour], x + wiring.BOX / 2
    outline = 'stroke-dasharray="5 4" fill-opacity="0"' if state.colour == "unknown" else 'fill-opacity=".13"'
    yield f"<g><title>{escape(f'{name}: {state.evidence or state.words}')}</title>"
    yield (
        f'<rect x="{x}" y="{y - _HEIGHT / 2}" width="{wiring.BOX}" height="{_HEIGHT}" rx="7" '
        f'style="fill: {colour}; stroke: {colour}" stroke-width="2" {outline}/>'
    )
    lines = textwrap.wrap(state.words, _LETTERS, max_lines=2, placeholder="…")
    name, top = _fitted(name, _LETTERS + 8), y + 4 - 7 * len(lines)
    size = min(13.0, 13 * (_LETTERS - 4) / len(name))
    yield text(middle, top, name, "middle", f'font-size="{size:.3g}" font-weight="600"')
    yield from (text(middle, top + 14 * at, line, "middle") for at, line in enumerate(lines, 1))
    yield "</g>"


def _fitted(words: str, most: int) -> str:
    """Shortened in the middle, because the names of replicas differ at their end."""
    return words if len(words) <= most else f"{words[: most - 7]}…{words[-6:]}"
