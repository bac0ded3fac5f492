"""What a described application costs at other rates, and with more nines."""

from __future__ import annotations

import itertools
import string
from collections.abc import Sequence

from polyarch.experiment.results.choice import Choice, PricePoint
from polyarch.report.charts import Axis, Bar, Line, bars, lines
from polyarch.report.choice.words import money, rate
from polyarch.report.document import Grid, Picture, Row
from polyarch.report.figures import number, several

_STYLES = ["one_server", "tiers", "replicated", "services", "functions"]
_GREY = 7


def _colour(architecture: str) -> int:
    return _STYLES.index(architecture) if architecture in _STYLES else _GREY


def _monthly(choice: Choice) -> str:
    return f"Monthly cost ({choice.currency})" if choice.currency else "Monthly cost"


def _named(point: PricePoint) -> str:
    return f"{point.architecture} with {several(point.features)}" if point.features else point.architecture


def _changes(points: Sequence[PricePoint]) -> dict[PricePoint, str]:
    """Where another architecture wins, or an optional part first pays off."""
    found, seen = {}, set(points[0].features)
    for last, point in itertools.pairwise(points):
        if point.architecture not in ("", last.architecture):
            found[point] = f"{_named(point)} wins"
        elif added := [feature for feature in point.features if feature not in seen]:
            found[point] = f"add {several(added)}"
        seen.update(point.features)
    return found


def cost_by_rate(choice: Choice) -> Picture | None:
    """The cheapest layout at each rate, in the colour of its architecture."""
    if choice.outlook is None or not any(point.cost for point in choice.outlook.by_rate):
        return None
    points, budget = choice.outlook.by_rate, choice.outlook.budget
    factor, unit = (1, "per second") if choice.rate_per_s >= 0.1 else (86_400, "a day")
    rates, own = [factor * point.at for point in points], factor * choice.rate_per_s
    changes = _changes(points)
    letters = dict(zip(changes, string.ascii_uppercase))
    labels = [letters.get(point, "") for point in points]
    drawn = [Line("", rates, [point.cost or None for point in points], _GREY, dash="2 2", labels=labels)]
    for style in dict.fromkeys(point.architecture for point in points if point.cost):
        costs = [point.cost or None if point.architecture == style else None for point in points]
        drawn.append(Line(style, rates, costs, _colour(style)))
    if budget:
        drawn.append(Line("your budget", [rates[0], rates[-1]], [budget, budget], _GREY, dash="6 4"))
    note = "The dotted vertical line is your peak. Other rates are computed, with the average in proportion."
    for point, letter in letters.items():
        note += f" {letter}: at {number(factor * point.at)}, {changes[point]}."
    for last, point in itertools.pairwise(points):
        if last.architecture and not point.architecture:
            note += f" At {number(factor * point.at)}, nothing was found{point.limit and ': '}{point.limit}."
    across = Axis(f"requests {unit} at the peak", [own / 10, own, 10 * own, 100 * own], log=True)
    return lines(f"{_monthly(choice)} as the load grows", note, across, Axis("", log=True), drawn, [own])


def stages(choice: Choice) -> Grid:
    """The same as a table, with the optional parts."""
    rows: list[Row] = []
    for name, (first, *_) in itertools.groupby(choice.outlook.by_rate if choice.outlook else (), _named):
        rows.append(
            [rate(first.at), name or "nothing was found", money(first.cost, choice.currency) if name else ""]
        )
    return Grid("Where the architecture changes", ["from", "the winner", "cost a month"], rows, texts=2)


def cost_by_availability(choice: Choice) -> Picture | None:
    """The cheapest layout for each number of nines."""
    if choice.outlook is None or not choice.outlook.by_availability:
        return None
    drawn, before = [], None
    for point in choice.outlook.by_availability:
        name = f"{100 * point.at:.10g} %"
        if abs(point.at - (choice.availability_target or 0)) < 1e-11:
            name += " (your target)"
        if point.zones:
            name += f" in {point.zones} zones"
        if point.cost is None:
            label = f"not priced: it {point.limit}" if point.limit else "nothing was found"
            drawn.append(Bar(name, 0.0, label, _GREY))
            continue
        label = money(point.cost) + (
            f" (+{money(round(point.cost) - round(before) if point.cost >= 100 else point.cost - before)})"
            if before and point.cost > before
            else ""
        )
        too_dear = point.cost > (choice.outlook.budget or point.cost)
        name += f": {point.architecture}" + (", above your budget" if too_dear else "")
        drawn.append(Bar(name, point.cost, label, _colour(point.architecture), faint=too_dear))
        before = point.cost
    note = "Only lost machines are counted. Outages of a zone or a region, and bad releases, come on top."
    return bars(f"{_monthly(choice)} of each further nine", note, drawn)
