"""Charts as SVG: bars and lines that scale from a telephone to a projector.

Text has the colour of its surroundings.  The colours of the series are far apart in hue or lightness; a page
may replace them through ``--c0`` to ``--c7``.  Each line has its own marker and is named at its end, and each
bar has its value beside it, so no legend is needed.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from html import escape

from polyarch.report.document import Picture
from polyarch.report.figures import number

_COLOURS = ("#2070d0", "#d94a10", "#009460", "#d040a8", "#a89000", "#7040a0", "#00a5c0", "#7f7f7f")
_MARKERS = (
    "m-3,0a3,3 0 1 0 6,0a3,3 0 1 0 -6,0", "m-3,-3h6v6h-6z", "m0,-4l4,7h-8z", "m0,-4l4,4l-4,4l-4,-4z",
    "m0,4l4,-7h-8z", "m-1,-4h2v3h3v2h-3v3h-2v-3h-3v-2h3z", "m4,0l-7,4v-8z", "m-4,0l7,4v-8z",
)  # fmt: skip
_WIDTH = 400
_LETTER = 6.6
"""Approximate width of a letter in pixels."""


def colour(at: int) -> str:
    """The colour of the series with this index, in every chart."""
    at %= len(_COLOURS)
    return f"var(--c{at}, {_COLOURS[at]})"


def text(x: float, y: float, words: str, anchor: str = "start", style: str = "") -> str:
    """A line of text."""
    return f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}" {style}>{escape(words)}</text>'


def drawing(title: str, description: str, width: float, height: float, marks: Sequence[str]) -> str:
    """An SVG element with its description for screen readers."""
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" role="img" viewBox="0 0 {width:.0f} {height:.0f}" '
        f'width="{width:.0f}" fill="currentColor" '
        'style="max-width: 100%; height: auto; font: 12px system-ui, sans-serif">'
        f"<title>{escape(title)}</title><desc>{escape(description)}</desc>{''.join(marks)}</svg>"
    )


# -- bars -----------------------------------------------------------------------------------------------


@dataclass(frozen=True)
class Bar:
    """One value; ``low`` and ``high`` are the range of its rounds."""

    name: str
    value: float
    label: str
    """The text beside it."""
    at: int = 0
    """The index of its colour."""
    low: float | None = None
    high: float | None = None
    faint: bool = False
    """Whether the measurement ended before the value was reached."""


def bars(title: str, note: str, given: Sequence[Bar], most: float = 0.0, label: int = 0) -> Picture:
    """Horizontal bars, each under its name, so that names of any length fit.  The scale reaches ``most``, and
    leaves room for ``label`` letters: charts that agree in both share it."""
    most = max([most, *(b.value for b in given), *(b.high or 0.0 for b in given)]) or 1.0
    room = max(label, *(len(b.label) for b in given)) * _LETTER * 1.12 + 12
    scale = (_WIDTH - room) / most
    marks = []
    for row, bar in enumerate(given):
        y, end = 36 * row, bar.value * scale
        marks.append(text(0, y + 12, bar.name))
        opacity = ' opacity=".35"' if bar.faint else ""
        marks.append(
            f'<rect x="0" y="{y + 17}" width="{max(end, 1):.1f}" height="12" rx="2" fill="{colour(bar.at)}"'
            f"{opacity}/>"
        )
        if bar.low is not None and bar.high is not None and bar.high > bar.low:
            low, end = bar.low * scale, max(end, bar.high * scale)
            marks.append(_range(f"M{low:.1f},{y + 23}H{bar.high * scale:.1f}"))
        marks.append(text(end + 6, y + 27, bar.label, style='font-weight="600"'))
    said = "; ".join(f"{b.name} {b.label}" for b in given)
    return Picture(title, note, drawing(title, said, _WIDTH, 36 * len(given), marks))


def _range(path: str) -> str:
    return f'<path d="{path}" stroke="currentColor" stroke-width="1.5" opacity=".7"/>'


# -- lines ----------------------------------------------------------------------------------------------


@dataclass(frozen=True)
class Axis:
    """An axis, whose name includes the unit."""

    name: str
    ticks: Sequence[float] = ()
    """Positions of the ticks, if not at round numbers."""
    labels: Sequence[str] = ()
    """Labels of the ticks, if not the numbers."""
    log: bool = False


@dataclass(frozen=True)
class Line:
    """Values along the x axis; None is a gap."""

    name: str
    x: Sequence[float]
    y: Sequence[float | None]
    at: int = 0
    """The index of its colour."""
    ranges: Sequence[tuple[float, float] | None] = field(default_factory=tuple)
    """The range of the rounds, at each position."""
    dash: str = ""
    """SVG dash pattern for computed values, such as ``6 4``."""
    labels: Sequence[str] = ()
    """A short text above each position."""


_End = tuple[float, float, Line]
"""Position of a line's name, vertical and horizontal."""


def lines(
    title: str, note: str, x: Axis, y: Axis, given: Sequence[Line], above: Sequence[float] = ()
) -> Picture:
    """Lines that are named at their ends.  ``above``: positions with a dotted vertical line."""
    height, top, bottom = 260, 10, 214
    right = _WIDTH - 14 - min(150, max(len(line.name) for line in given) * _LETTER)
    xs = [v for line in given for v in line.x]
    ys = [v for line in given for v in line.y if v is not None]
    ys += [end for line in given for r in line.ranges if r for end in r if end > 0 or not y.log]
    low, high = _round(min(ys), max(ys)) if y.log else (0.0, max(ys))
    ticks = _ticks(low, high or 1.0, y.log)
    left = max([46, *(8 + math.ceil(len(number(value)) * _LETTER * 1.12) for value in ticks)])
    across = _scale(min(xs), max(xs), x.log, left + 8, right - 8)
    up = _scale(low, high or 1.0, y.log, bottom, top + 4)
    marks = []
    for value in ticks:
        marks.append(
            f'<path d="M{left},{up(value):.1f}H{right:.1f}" stroke="currentColor" opacity=".15"/>'
            + text(left - 6, up(value) + 4, number(value), "end")
        )
    taken = -math.inf
    for i, value in enumerate(x.ticks or _ticks(min(xs), max(xs), x.log)):
        label = x.labels[i] if x.labels else number(value)
        half = len(label) * _LETTER / 2
        if across(value) - half > taken:  # omit overlapping labels
            marks.append(text(across(value), bottom + 17, label, "middle"))
            taken = across(value) + half + 4
    marks.append(text((left + right) / 2, bottom + 36, x.name, "middle", 'opacity=".75"'))
    for value in above:
        marks.append(
            f'<path d="M{across(value):.1f},{top}V{bottom}" stroke="currentColor" stroke-dasharray="2 4"/>'
        )
    ends = []
    for line in given:
        points = [(across(a), up(b)) if b is not None else None for a, b in zip(line.x, line.y)]
        path = "".join(
            f"{'L' if before else 'M'}{point[0]:.1f},{point[1]:.1f}"
            for before, point in zip([None, *points], points)
            if point
        )
        dash = f' stroke-dasharray="{line.dash}"' if line.dash else ""
        marks.append(f'<path d="{path}" fill="none" stroke="{colour(line.at)}" stroke-width="2"{dash}/>')
        if not line.dash:
            marks += [
                f'<path d="M{p[0]:.1f},{p[1]:.1f}{_MARKERS[line.at % 8]}" fill="{colour(line.at)}"/>'
                for p in points
                if p
            ]
        marks += [
            text(p[0] - 4, p[1] - 6, label, "end") for p, label in zip(points, line.labels) if p and label
        ]
        for place, spread in zip(line.x, line.ranges):
            if spread and spread[0] < spread[1]:
                a, b = (up(max(end, low)) for end in spread)
                marks.append(_range(f"M{across(place):.1f},{a:.1f}V{b:.1f}"))
        if known := [p for p in points if p]:
            ends.append((known[-1][1], min(right + 4, known[-1][0] + 12), line))
    for end, beside, line in _apart(ends, top + 4, bottom):
        marks.append(text(beside, end + 4, line.name, style=f'style="fill: {colour(line.at)}"'))
    said = "; ".join(
        f"{line.name}: {', '.join(number(v) for v in line.y if v is not None)}"
        for line in given
        if not line.dash
    )
    return Picture(title, note, drawing(title, f"{x.name} across. {said}", _WIDTH, height, marks))


def _apart(ends: list[_End], top: float, bottom: float) -> list[_End]:
    """Names without overlaps, each as near to the end of its line as possible."""
    placed: list[_End] = []
    for y, x, line in sorted(ends, key=lambda end: end[0]):
        placed.append((max(y, placed[-1][0] + 14 if placed else top), x, line))
    limit = bottom
    for i in reversed(range(len(placed))):
        placed[i] = (min(placed[i][0], limit), *placed[i][1:])
        limit = placed[i][0] - 14
    return placed


def _scale(low: float, high: float, log: bool, begin: float, end: float) -> Callable[[float], float]:
    """A function from values to pixels."""
    place = math.log if log else float
    least, most = place(low), place(high)
    return lambda value: begin + (place(value) - least) / (most - least or 1) * (end - begin)


def _round(low: float, high: float) -> tuple[float, float]:
    """Round numbers below and above, for a logarithmic axis."""
    steps = [step * 10.0**e for e in range(-9, 13) for step in (1, 2, 5)]
    return max(s for s in steps if s <= low), min(s for s in steps if s >= high)


def _ticks(low: float, high: float, log: bool) -> list[float]:
    """Round numbers between two values."""
    if log:
        exponents = range(math.floor(math.log10(low)), math.ceil(math.log10(high)) + 1)
        steps = (1, 2, 5) if len(exponents) <= 3 else (1,)
        return [step * 10.0**e for e in exponents for step in steps if low <= step * 10.0**e <= high]
    unit = 10.0 ** math.floor(math.log10((high - low) / 4 or 1))
    step = next(unit * s for s in (1, 2, 5, 10) if (high - low) / (unit * s) <= 5)
    return [step * i for i in range(math.ceil(low / step), math.floor(high / step) + 1)]
