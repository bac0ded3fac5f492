"""Draws the machines of a described application by region and zone, with their sizes and utilisation."""

from __future__ import annotations

import math
import re
import textwrap
from collections import Counter, defaultdict
from typing import NamedTuple

from polyarch.experiment.results.choice import Choice, Sized
from polyarch.report.charts import colour, drawing, text
from polyarch.report.choice.topology import Link, groups, links, object_store
from polyarch.report.choice.words import named, scarcest
from polyarch.report.document import Picture
from polyarch.report.figures import counted

_ROWS = ("switch", "server", "cache", "queue", "consumer", "replica", "primary", "standby", "monitor")
_WIDTH, _HEIGHT, _GAP, _ARROW = 122, 58, 6, 18
_COLUMN = _WIDTH + 3 * _GAP
_LANE, _PILL = 11, 26
"""The distance between arrows that pass other rows, and the height of a part without machines."""
_MOST = 9
"""The most boxes of one row in one zone."""
_QUIET = 'opacity=".75" font-size="10.5"'


class _Box(NamedTuple):
    name: str
    size: str
    use: str = ""
    busy: float = 0.0
    kind: str = ""
    note: str = ""


class _Region(NamedTuple):
    title: str
    description: str
    width: float
    height: float
    marks: list[str]


def svg_file(one: Sized, choice: Choice) -> str:
    """All regions side by side, on a white background."""
    regions = [_region(one, name, choice.zones) for name in one.regions or ("",)]
    pitch, marks = (
        max(region.width for region in regions) + 2 * _GAP,
        ['<rect width="100%" height="100%" fill="#fff"/>'],
    )
    for at, region in enumerate(regions):
        marks += [f'<g transform="translate({_GAP + at * pitch},{_GAP})">', *region.marks, "</g>"]
    said, height = "; ".join(r.description for r in regions), max(r.height for r in regions) + 2 * _GAP
    whole = drawing(named(one), said, pitch * len(regions), height, marks)
    return re.sub(r"var\(--c\d, (#\w+)\)", r"\1", whole)  # few drawing programs know the variables of CSS


def deployment(title: str, one: Sized, choice: Choice) -> Picture:
    """One drawing for each region."""
    note = (
        "Solid arrows are requests, and dotted ones are replication and monitoring. Each ends at a whole row."
    )
    if one.roles:
        note += " Each bar shows the scarcest resource of a role's busiest machine at the peak."
    return Picture(
        title, note, "".join(drawing(*_region(one, name, choice.zones)) for name in one.regions or ("",))
    )


def _boxes(one: Sized, region: str, zones: int) -> dict[str, list[list[_Box]]]:
    """By kind, the boxes of each zone.  Each role begins in the zone after the role before it."""
    found: dict[str, list[list[_Box]]] = defaultdict(lambda: [[] for _ in range(zones)])
    if one.architecture == "functions":
        found["server"] = [[_Box("functions", "started on demand")]] * zones
    turn = 0
    for name, kind, label, machines in groups(one, region):
        role = one.roles[name]
        if kind == "monitor" and zones == 2:
            continue
        if kind == "standby":
            for zone, box in _standbys(one.parameters.get("shards", 1), machines, role.cores, zones).items():
                found[kind][zone].append(box)
            turn += machines
            continue
        busy, use = max(one.utilisation.get(name, {}).values(), default=0.0), scarcest(one, name)
        note = "promotes standby" if kind == "monitor" else ""
        for at in range(min(zones, machines)):
            size = (
                f"{len(range(at, machines, zones)):,} \N{MULTIPLICATION SIGN} {counted(role.cores, 'core')}"
            )
            found[kind][(turn + at) % zones].append(_Box(label, size, use, busy, kind, note))
        turn += machines
    return {kind: [_shortened(some) for some in row] for kind, row in found.items()}


def _shortened(boxes: list[_Box]) -> list[_Box]:
    if len(boxes) <= _MOST:
        return boxes
    return [*boxes[: _MOST - 1], _Box(f"{len(boxes) - _MOST + 1} more", "services")]


def _standbys(shards: int, machines: int, cores: int, zones: int) -> dict[int, _Box]:
    """By zone.  The standbys of a shard are in the zones that follow that of its primary."""
    primaries: dict[int, list[int]] = {}
    for shard in range(shards):
        for copy in range(1, machines // shards + 1):
            primaries.setdefault((shard + copy) % zones, []).append(shard % zones + 1)
    boxes = {}
    for zone, served in primaries.items():
        size = f"{len(served):,} \N{MULTIPLICATION SIGN} {counted(cores, 'core')}"
        note = f"for zone {' and '.join(map(str, sorted(set(served))))}" if zones > 1 else ""
        boxes[zone] = _Box("standby", size, note=note)
    return boxes


def _region(one: Sized, region: str, zones: int) -> _Region:
    """Each kind of part has a row, so that an arrow can end at exactly one kind."""
    width, rows, arrows = max(3, zones) * _COLUMN + _GAP, _boxes(one, region, zones), links(one, region)
    linked = {kind for link in arrows for kind in link[:2]}
    outside = {
        "objects": textwrap.shorten(object_store(one), 36, placeholder="…"),
        "primary": f"primary in {(one.regions or ('',))[0]}",
        "monitor": "failover monitor, at a third site",
    }
    above = {kind: name for kind, name in (("users", "users"), ("edge", "CDN")) if kind in linked}
    below = {kind: name for kind, name in outside.items() if kind in linked and kind not in rows}
    marks, spans, y = [], {}, 1.0
    for kind, name in above.items():
        marks += _pill(name, width, y)
        spans[kind], y = (y, y + _PILL), y + _PILL + _ARROW
    top, y = y - _GAP, y + 40
    for kind in (kind for kind in _ROWS if kind in rows):
        height, drawn = _row(rows[kind], width, y)
        marks += drawn
        spans[kind], y = (y, y + height), y + height + _ARROW
    marks += _zones(one, region, zones, width, (top, y - _GAP))
    for kind, name in below.items():
        marks += _pill(name, width, y + _GAP)
        spans[kind], y = (y + _GAP, y + _GAP + _PILL), y + _GAP + _PILL + _ARROW
    margin, drawn = _arrows(arrows, spans, width)
    boxes = (box for kind in _ROWS for some in rows.get(kind, ()) for box in some)
    said = [*above.values(), *(f"{b.name} {b.size} {b.use or b.note}" for b in boxes), *below.values()]
    marks = [f'<g transform="translate({margin},0)">', *marks, *drawn, "</g>"]
    return _Region(f"{named(one)} {region}".strip(), "; ".join(said), width + margin, y - 2, marks)


def _row(zones: list[list[_Box]], width: float, y: float) -> tuple[float, list[str]]:
    """Its height, and its boxes on a band."""
    across, pitch = 3 if len(zones) == 1 else 1, (width - _GAP) / len(zones)
    height = math.ceil(max(map(len, zones)) / across) * (_HEIGHT + _GAP)
    marks = [f'<rect x="0" y="{y}" width="{width:.1f}" height="{height}" opacity=".05"/>']
    for zone, boxes in enumerate(zones):
        middle = _GAP / 2 + (zone + 0.5) * pitch
        for at, box in enumerate(boxes):
            line, column = divmod(at, across)
            offset = (column - min(across, len(boxes) - line * across) / 2) * (_WIDTH + _GAP) + _GAP / 2
            marks += _box(box, middle + offset, y + _GAP / 2 + line * (_HEIGHT + _GAP))
    return height, marks


def _zones(one: Sized, region: str, zones: int, width: float, span: tuple[float, float]) -> list[str]:
    """The frames of a region and its zones."""
    (top, bottom), pitch = span, (width - _GAP) / zones
    marks = [
        _frame(0.5, top, width - 1, bottom - top),
        text(10, top + 17, region or "One region", style='font-weight="600"'),
    ]
    if (shards := one.parameters.get("shards", 1)) > 1:
        marks.append(text(width - 10, top + 17, f"data in {shards:,} shards", "end"))
    for zone in range(zones):
        left, name = _GAP + zone * pitch, f"zone {zone + 1}" if zones > 1 else "one zone"
        marks.append(_frame(left, top + 24, pitch - _GAP, bottom - top - 30, 'stroke-dasharray="4 3"'))
        marks.append(text(left + _GAP, top + 39, name, style=_QUIET))
    return marks


def _arrows(arrows: list[Link], spans: dict[str, tuple[float, float]], width: float) -> tuple[int, list[str]]:
    """The room that they need on the left, and their marks.  Those that pass other rows go around them."""
    order, marks, lanes = list(spans), [], 0
    arrows = sorted(arrows, key=lambda link: abs(order.index(link.source) - order.index(link.target)))
    ends = Counter[str]()

    def end_at(kind: str) -> float:
        ends[kind] += 1
        return spans[kind][0] + 9 * ends[kind]

    for source, target, has_requests in arrows:
        step = order.index(target) - order.index(source)
        if step == 1:
            path = f"M{width / 2:.1f},{spans[source][1]}V{spans[target][0]}m-4,-5l4,5l4,-5"
        elif step == -1:
            path = f"M{width / 2:.1f},{spans[source][0]}V{spans[target][1]}m-4,5l4,-5l4,5"
        else:
            lanes += 1
            path = f"M0,{end_at(source)}H{-_LANE * lanes - 2}V{end_at(target)}H0m-5,-4l5,4l-5,4"
        dots = "" if has_requests else ' stroke-dasharray="2 2"'
        marks.append(_line(path, f'data-link="{source} {target}"{dots}'))
    return _LANE * lanes + 4, marks


def _pill(name: str, width: float, y: float) -> list[str]:
    """A part outside the region's machines."""
    return [
        f'<rect x="0" y="{y}" width="{width:.1f}" height="{_PILL}" rx="13" '
        f'fill="{colour(2)}" opacity=".18"/>',
        text(width / 2, y + 17, name, "middle", 'font-weight="600"'),
    ]


def _box(box: _Box, x: float, y: float) -> list[str]:
    name = box.name if len(box.name) <= 16 else f"{box.name[:15]}…"
    marks = [
        f'<rect x="{x:.1f}" y="{y}" width="{_WIDTH}" height="{_HEIGHT}" rx="6" '
        f'fill="{colour(0)}" opacity=".12"/>',
        text(x + 7, y + 16, name, style='font-weight="600"'),
        text(x + 7, y + 30, box.size, style='font-size="10.5"'),
    ]
    if box.kind == "primary":
        marks.append(_frame(x, y, _WIDTH, _HEIGHT, 'stroke-width="2"'))
    if box.kind == "queue":
        marks.append(_line(f"M{x + _WIDTH - 36:.1f},{y + 7}h29v10h-29m11,0v-10m6,0v10m6,0v-10"))
    if box.note:
        marks.append(text(x + 7, y + 43, box.note, style=_QUIET))
    if box.use:
        marks.append(
            text(x + 7, y + 43, box.use if len(box.use) <= 17 else box.use.partition(" ")[2], style=_QUIET)
        )
        for share, fill in (
            (1.0, 'opacity=".15"'),
            (min(1.0, box.busy), f'fill="{colour(int(box.busy >= 0.8))}"'),
        ):
            marks.append(
                f'<rect x="{x + 7:.1f}" y="{y + 48}" width="{share * (_WIDTH - 14):.1f}" height="4" {fill}/>'
            )
    return marks


def _frame(x: float, y: float, width: float, height: float, style: str = "") -> str:
    return (
        f'<rect x="{x:.1f}" y="{y}" width="{width:.1f}" height="{height}" rx="8" fill="none" '
        f'stroke="currentColor" opacity=".35" {style}/>'
    )


def _line(path: str, style: str = "") -> str:
    return f'<path d="{path}" fill="none" stroke="currentColor" opacity=".7" {style}/>'
