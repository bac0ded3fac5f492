"""Draws the architectures of a comparison from top to bottom, so that they fit side by side."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from polyarch.experiment.results.run import BlastRadius, Comparison, RunRecord
from polyarch.experiment.results.structure import CLIENTS
from polyarch.experiment.results.utilisation import FULL, fullest
from polyarch.report.charts import drawing, text
from polyarch.report.document import Picture
from polyarch.report.verdict import weaknesses
from polyarch.report.wiring import ARROWHEAD, Place, layers_of

_HEIGHT, _DOWN, _GAP, _LETTER = 26, 54, 8, 6.8
_PHONE = 340
"""The widest drawing whose labels can be read on a phone."""
_INDENT, _ROW = 26, 32
_BOTTLENECK = 'fill="var(--warn)" fill-opacity=".35"'
_VITAL = 'stroke="var(--bad)" stroke-width="2.5"'
_NEEDED = 'stroke="var(--bad)" stroke-width="1.5" stroke-dasharray="4 3"'
_KEY = {
    _BOTTLENECK: "A filled box is the bottleneck.",
    _VITAL: "A thick red frame marks a single point of failure.",
    _NEEDED: "A dashed red frame marks a part that only some operations depend on.",
}


def drawings(comparison: Comparison) -> list[Picture]:
    """A picture of each architecture; none if the record lacks the wiring of any."""
    if not all(run.wires.get(CLIENTS) for run in comparison.runs):
        return []
    cards = comparison.blast_radius
    return [Picture(run.architecture, weaknesses(run, cards), _svg(run, cards)) for run in comparison.runs]


def key(pictures: Sequence[Picture]) -> str:
    """The meanings of the marks that occur in them."""
    return " ".join(words for mark, words in _KEY.items() if any(mark in one.svg for one in pictures))


def _svg(run: RunRecord, cards: Sequence[BlastRadius]) -> str:
    layers, chains = layers_of({role: dict.fromkeys(run.wires[role]) for role in (CLIENTS, *run.wires)})
    labels = {role: f"{role} x {n:,}" if (n := run.nodes.get(role, 1)) > 1 else role for role in run.wires}
    sizes: dict[Place, float] = {role: len(label) * _LETTER + 14 for role, label in labels.items()}
    widths = [sum(sizes.get(place, 0) + _GAP for place in layer) for layer in layers]
    width = max(widths) + 44
    centres: dict[Place, tuple[float, float]] = {}
    for row, layer in enumerate(layers):
        left = (width - widths[row] + _GAP) / 2
        for place in layer:
            centres[place] = round(left + sizes.get(place, 0) / 2), row * _DOWN + _HEIGHT / 2 + 2
            left += sizes.get(place, 0) + _GAP
    marks = [ARROWHEAD]
    for (source, target), chain in chains.items():
        if target in run.wires[source]:
            path = "".join(_arrow(chain, centres, sizes))
            marks.append(
                f'<path d="{path}" fill="none" stroke="currentColor" opacity=".5" marker-end="url(#end)"/>'
            )
    for role, label in labels.items():
        marks.append(_box(label, centres[role], sizes[role], _style(role, run, cards)))
    said = "; ".join(f"{role} to {', '.join(targets)}" for role, targets in run.wires.items() if targets)
    layered = drawing(run.architecture, said, width, (len(layers) - 1) * _DOWN + _HEIGHT + 4, marks)
    if width <= _PHONE:
        return layered
    outline = drawing(run.architecture, said, *_outline(run, cards, labels, sizes))
    return f'<div class="not-on-phones">{layered}</div><div class="on-phones">{outline}</div>'


def _box(label: str, centre: tuple[float, float], size: float, style: str) -> str:
    x, y = centre
    box = f'x="{x - size / 2:.1f}" y="{y - _HEIGHT / 2}" width="{size:.1f}" height="{_HEIGHT}" rx="6"'
    return f"<rect {box} {style}/>{text(x, y + 4, label, 'middle')}"


def _outline(
    run: RunRecord, cards: Sequence[BlastRadius], labels: Mapping[str, str], sizes: Mapping[Place, float]
) -> tuple[float, float, list[str]]:
    """The width, the height and the marks of a narrow drawing: each role is indented below its first caller,
    and further calls pass on the right."""
    corners: dict[str, tuple[float, float]] = {}
    callers: dict[str, str] = {}

    def place(role: str, depth: int) -> None:
        corners[role] = 2 + depth * _INDENT, len(corners) * _ROW + _HEIGHT / 2 + 2
        new = [target for target in run.wires[role] if target not in corners and target not in callers]
        callers.update(dict.fromkeys(new, role))
        for target in new:
            place(target, depth + 1)

    for role in (CLIENTS, *run.wires):
        if role not in corners:
            place(role, 0)
    side = max(x + sizes[role] for role, (x, _) in corners.items()) + 50
    marks = [ARROWHEAD.replace('id="end"', 'id="tip"')]  # that of the hidden drawing cannot be used
    for role, (x, y) in corners.items():
        for target in run.wires[role]:
            to_x, to_y = corners[target]
            path = f"M{x + 8},{y + _HEIGHT / 2}V{to_y}H{to_x - 1}"
            if callers.get(target) != role:
                start, end = x + sizes[role], to_x + sizes[target] + 1
                path = f"M{start:.0f},{y + 4}C{side:.0f},{y + 4} {side:.0f},{to_y - 4} {end:.0f},{to_y - 4}"
            marks.append(
                f'<path d="{path}" fill="none" stroke="currentColor" opacity=".5" marker-end="url(#tip)"/>'
            )
        marks.append(_box(labels[role], (x + sizes[role] / 2, y), sizes[role], _style(role, run, cards)))
    return side, len(corners) * _ROW, marks


def _arrow(
    chain: Sequence[Place], centres: Mapping[Place, tuple[float, float]], sizes: Mapping[Place, float]
) -> Iterator[str]:
    (x, y), (last_x, last_y) = centres[chain[0]], centres[chain[-1]]
    if last_y <= y:  # back, or to other processes of the same role: around the right side
        x, last_x = x + sizes[chain[0]] / 2, last_x + sizes[chain[-1]] / 2
        side = max(x, last_x) + 24
        yield f"M{x:.1f},{y + 6}C{side:.1f},{y + 12} {side:.1f},{last_y - 12} {last_x + 1:.1f},{last_y - 6}"
        return
    yield f"M{x},{y + _HEIGHT / 2}"
    for place in chain[1:]:
        x, y = centres[place]
        yield f"L{x},{y - _HEIGHT / 2 - 1}" + f"v{_HEIGHT + 2}" * (place != chain[-1])


def _style(role: str, run: RunRecord, cards: Sequence[BlastRadius]) -> str:
    full = fullest(run.saturation_utilisation)
    fill = _BOTTLENECK if full and full.role == role and full.share >= FULL else 'fill="none"'
    own = [card for card in cards if (card.architecture, card.role) == (run.architecture, role)]
    if any(card.stops_everything for card in own):
        return f"{fill} {_VITAL}"
    if any(card.single_point_of_failure or card.partly for card in own):
        return f"{fill} {_NEEDED}"
    return f'{fill} stroke="currentColor"'
