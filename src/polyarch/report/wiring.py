"""Shows the wiring of an architecture's roles as text, SVG and Mermaid."""

from __future__ import annotations

import itertools
from collections.abc import Mapping

from polyarch.core.system import System
from polyarch.experiment.results.structure import CLIENTS, Wiring, wiring


def _label(name: str, system: System) -> str:
    count = system.roles[name].count if name in system.roles else 1
    return f"{name} x {count:,}" if count > 1 else name


def tree(system: System) -> list[str]:
    """``clients ──► front ──► logic ──► data``; each role is expanded once."""
    wires, seen = wiring(system), set()

    def lines(name: str) -> list[str]:
        label, targets = _label(name, system), [t for t in wires[name] if t != name]
        if name in seen:
            return [label]
        seen.add(name)
        if name in wires[name]:
            label += " (each other)"
        if not targets:
            return [label]
        made: list[str] = []
        for at, target in enumerate(targets):
            last = at == len(targets) - 1
            joint = (" ──► " if last else " ─┬► ") if at == 0 else ("  └► " if last else "  ├► ")
            for row, line in enumerate(lines(target)):
                before = label if not made else " " * len(label)
                made.append(before + (joint if row == 0 else "     " if last else "  │  ") + line)
        return made

    drawn = lines(CLIENTS)
    for name in system.roles:  # roles that no client reaches: monitors, and roles that only send
        if name not in seen and not any(name in targets for targets in wires.values()):
            drawn += lines(name)
    return drawn


def mermaid(system: System) -> str:
    """The wiring for Mermaid, which GitHub and many editors display."""
    wires = wiring(system)
    names = {name: f"n{at}" for at, name in enumerate(wires)}
    return "\n".join(
        [
            "flowchart LR",
            *(f'  {names[name]}["{_label(name, system)}"]' for name in wires),
            *(
                f"  {names[name]} --> {names[target]}"
                for name, targets in wires.items()
                for target in targets
            ),
        ]
    )


BOX, ACROSS, DOWN = 150, 206, 56
"""The width of a box, and the distances between columns and between rows, in pixels."""
_HEIGHT = 34
ARROWHEAD = (
    '<defs><marker id="end" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="7" markerHeight="7" '
    'orient="auto"><path d="M0 0 8 4 0 8z" fill="currentColor"/></marker></defs>'
)
Place = str | tuple[str, str, int]
"""The position of a role, or of a wire that crosses a layer."""


def svg(system: System, title: str) -> str:
    """Roles in layers from left to right; wires pass between them."""
    return boxes(wiring(system), {name: _label(name, system) for name in system.roles}, title)


def boxes(wires: Wiring, labels: Mapping[str, str], title: str) -> str:
    """The same drawing from its wires; ``labels`` replace the names of roles."""
    from polyarch.report.charts import drawing, text  # a terminal needs no charts

    at, marks, width, height = laid_out(wires, _HEIGHT)
    dark = "@media (prefers-color-scheme: dark) { svg { color: #e6e9ef } }"
    marks.insert(0, f"<style>svg {{ color: #1c2330 }} {dark}</style>")
    for name in wires:
        x, y = at[name]
        marks.append(
            f'<rect x="{x}" y="{y - _HEIGHT / 2}" width="{BOX}" height="{_HEIGHT}" rx="6" fill="none" '
            f'stroke="currentColor"/>{text(x + BOX / 2, y + 4, labels.get(name, name), "middle")}'
        )
    said = "; ".join(f"{name} to {', '.join(targets)}" for name, targets in wires.items() if targets)
    return drawing(title, said, width, height, marks)


def laid_out(wires: Wiring, high: int) -> tuple[dict[Place, tuple[float, float]], list[str], float, float]:
    """For boxes of this height: the middle of each one's left edge, the arrows as SVG, and the drawing's
    width and height."""
    layers, chains = layers_of(wires)
    height, half = max(map(len, layers)) * DOWN, high // 2
    at = {
        place: (column * ACROSS + 6.0, (height - len(layer) * DOWN) / 2 + row * DOWN + DOWN / 2 + 4)
        for column, layer in enumerate(layers)
        for row, place in enumerate(layer)
    }
    marks = [ARROWHEAD]
    for (name, target), chain in chains.items():
        if target not in wires[name]:
            continue
        (x, y), (to, end) = at[name], at[target]
        path = f"M{x + BOX},{y}"
        if target == name:
            path = f"M{x + 50},{y - half}c0,-12 50,-12 50,-1"
        elif to <= x:  # backwards: below both
            low = half + 25
            path = f"M{x + 75},{y + half}C{x + 75},{y + low} {to + 75},{end + low} {to + 75},{end + half + 1}"
        else:
            for place in chain[1:]:
                x_, y_ = at[place]
                path += f"C{x_ - 28},{y} {x_ - 28},{y_} {x_},{y_}" + f"h{BOX}" * (place != target)
                y = y_
        marks.append(
            f'<path d="{path}" fill="none" stroke="currentColor" opacity=".6" marker-end="url(#end)"/>'
        )
    return at, marks, len(layers) * ACROSS - 44, height + 18


def layers_of(wires: Wiring) -> tuple[list[list[Place]], dict[tuple[str, str], list[Place]]]:
    """The places in each layer, and those that each wire passes.  Some wires exist only for the layout."""
    return _layers(_pulled_right(wires))


def _pulled_right(wires: Wiring) -> Wiring:
    """Add unseen wires that move a role without callers, such as a worker, next to those it calls."""
    layers, _ = _layers(wires)
    depth = {place: column for column, layer in enumerate(layers) for place in layer}
    pulled = {name: dict(targets) for name, targets in wires.items()}
    for name in [name for name in wires if not depth[name]][1:]:
        column = min((depth[target] for target in wires[name] if target != name), default=0) - 2
        anchors = [place for place in layers[max(0, column)] if isinstance(place, str) and place != name]
        if column >= 0 and anchors:
            pulled[anchors[0]][name] = None
    return pulled


def _layers(wires: Wiring) -> tuple[list[list[Place]], dict[tuple[str, str], list[Place]]]:
    """Each role to the right of those that send to it, except for wires that lead back; and the positions of
    each wire."""
    done: list[str] = []
    back: dict[tuple[str, str], None] = {}

    def follow(name: str, path: tuple[str, ...]) -> None:
        for target in wires[name]:
            if target in path:
                back[name, target] = None
            elif target not in done:
                follow(target, (*path, target))
        done.append(name)

    for name in wires:
        if name not in done:
            follow(name, (name,))
    depth = dict.fromkeys(wires, 0)
    chains: dict[tuple[str, str], list[Place]] = {wire: [*wire] for wire in back}
    for name in reversed(done):
        for target in wires[name]:
            if (name, target) not in back:
                depth[target] = max(depth[target], depth[name] + 1)
    layers: list[list[Place]] = [[] for _ in range(max(depth.values()) + 1)]
    for name in wires:
        layers[depth[name]].append(name)
        for target in wires[name]:
            if (name, target) not in back:
                between: list[Place] = [(name, target, at) for at in range(depth[name] + 1, depth[target])]
                chains[name, target] = [name, *between, target]
                for place, layer in zip(between, layers[depth[name] + 1 :]):
                    layer.append(place)
    before: dict[Place, list[Place]] = {}
    for wire, chain in chains.items():
        for source, target_ in itertools.pairwise(chain) if wire not in back else ():
            before.setdefault(target_, []).append(source)
    for previous, layer in itertools.pairwise(layers):
        rows = {place: row for row, place in enumerate(previous)}
        layer.sort(key=lambda place: sum(rows[p] for p in before[place]) / len(before[place]))
    return layers, chains
