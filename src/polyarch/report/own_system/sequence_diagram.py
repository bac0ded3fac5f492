"""Draws the calls of a finding across services, with time running downwards."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from html import escape

from polyarch.diagnosis.findings.record import Hop
from polyarch.report.charts import drawing, text
from polyarch.report.document import Picture
from polyarch.report.wiring import ARROWHEAD

_ACROSS, _DOWN, _TOP = 150, 36, 30
"""Pixels between two lifelines, between two arrows, and for the names."""
_BAD = "var(--bad, #b3261e)"


def sequence_diagram(hops: Sequence[Hop]) -> Picture:
    """The struck calls are red."""
    names = dict.fromkeys(["", *(name for hop in hops for name in (hop.source, hop.target))])
    places = {name: (number + 0.5) * _ACROSS for number, name in enumerate(names)}
    height = _TOP + _DOWN * len(hops) + 16
    marks = [ARROWHEAD]
    for name, x in places.items():
        marks.append(text(x, 16, name or "user", "middle", 'font-size="13" font-weight="600"'))
        marks.append(f'<path d="M{x},{_TOP - 6}V{height}" stroke="currentColor" opacity=".2"/>')
    for number, hop in enumerate(hops, 1):
        marks += _arrow(hop, places, _TOP + _DOWN * number)
    said = "; ".join(f"{hop.source or 'user'} to {hop.target or 'user'}: {_label(hop)}" for hop in hops)
    svg = drawing("The calls of this experiment", said, (len(places) + 0.5) * _ACROSS, height, marks)
    steps = "".join(map(_step, hops))
    both = f'<div class="not-on-phones">{svg}</div><ol class="on-phones timeline">{steps}</ol>'
    return Picture("", "The calls of this experiment, without the reads of stores.", both, wide=True)


def _step(hop: Hop) -> str:
    """A phone has no room for lifelines side by side."""
    ends = f"{hop.source or 'user'} → {hop.target or 'user'}" if hop.source or hop.target else "…"
    tone = ' class="bad"' if hop.fate else ""
    return f"<li><small>{escape(ends)}</small><span{tone}>{escape(_label(hop))}</span></li>"


def _label(hop: Hop) -> str:
    times = f", {hop.times} times" if hop.times > 1 else ""
    return f"{hop.name}: {hop.fate}{times}" if hop.fate else hop.name + times


def _arrow(hop: Hop, places: Mapping[str, float], y: float) -> Iterator[str]:
    if not hop.source and not hop.target:
        yield text(places[""] + 8, y - 6, f"… {hop.name}", "start")
        return
    begin, end = places[hop.source], places[hop.target]
    style = f'style="color: {_BAD}" font-weight="600"' if hop.fate else ""
    dashes = 'stroke-dasharray="5 4"' if hop.fate or not hop.target else ""
    yield f"<g {style}>"
    yield f'<path d="M{begin},{y}H{end}" stroke="currentColor" {dashes} marker-end="url(#end)"/>'
    yield text(min(begin, end) + 8, y - 6, _label(hop), "start")
    yield "</g>"
