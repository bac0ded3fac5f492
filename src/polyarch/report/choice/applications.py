"""The report on a choice for a described application."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from polyarch.experiment.results.choice import Choice, Sized, role_in_words
from polyarch.report.choice.advice import application_answer
from polyarch.report.choice.cost_charts import cost_by_availability, cost_by_rate, stages
from polyarch.report.choice.deployment import deployment
from polyarch.report.choice.rollout import changes_table
from polyarch.report.choice.words import count_of, duration, money, named, price, rate, scarcest
from polyarch.report.document import Cell, Document, Grid, Picture, Row
from polyarch.report.figures import counted, number, percent, several
from polyarch.report.wiring import boxes

_LEFT_OUT = (
    "Downtime leaves out failures with a common cause, such as a lost zone or region, and bad releases."
)
_DRAWN = 3
"""So many alternatives fit side by side on a page."""
_MATTERS = 0.1
"""The table of roles shows each resource from this utilisation on, and the cores always."""


def application_document(choice: Choice) -> Document:
    """The document, from the answer to the assumptions."""
    best, survivor = choice.best, choice.survivor
    rows = [*filter(None, [best]), *choice.runners_up, *choice.others]
    labelled = [(one.architecture, one) for one in rows]
    if best and survivor and survivor.roles != best.roles:
        labelled.insert(1, (f"{survivor.architecture}\nwith spares", survivor))
    answer, lead = choice.answer or application_answer(choice), 3 if best else 2
    method = (
        ", without a simulation"
        if all(one.duration_s is None for one in rows)
        else ", and the peak is simulated"
    )
    grids = [
        _ranking(choice, labelled),
        Grid(
            "Machines and failures",
            ["architecture", "machines", "what stops with one lost machine"],
            [[label, _machines(one), _stops(one)] for label, one in labelled if one.availability is not None],
            words=True,
        ),
        Grid(
            "Not enough",
            ["architecture", "because"],
            [[o.architecture, o.limit] for o in choice.others],
            words=True,
        ),
        Grid("Defaults that were used", ["", ""], _defaults(choice), words=True),
    ]
    return Document(
        title=f"{choice.job}: the cheapest architecture for {rate(choice.rate_per_s)}",
        about=f"seed {choice.seed}; sizes are computed from the steps{method}",
        answer=answer[:lead],
        remarks=[one for one in answer[lead:] if one],
        opening=deployment("", best, choice) if best and best.cost_parts else None,
        brief=[
            grid
            for grid in [*((*roles_table(best), changes_table(choice, best)) if best else ()), *grids]
            if grid.rows
        ],
        pictures=[*filter(None, [cost_by_rate(choice), cost_by_availability(choice)])],
        gallery=[
            deployment(f"{why.capitalize()}: {named(other)}, for {price(other)}", other, choice)
            for why, other in _alternatives(choice)[:_DRAWN]
            if other.cost_parts
        ],
        more_pictures=[_drawing(one) for one in rows if one.wires],
        details=[stages(choice)],
        commands=choice.commands,
        source=choice.description,
    )


def _alternatives(choice: Choice) -> list[tuple[str, Sized]]:
    """The other layouts that meet the targets, each with the reason to consider it."""
    best, found = choice.best, []
    if best and choice.survivor and choice.survivor.roles != best.roles:
        found.append(("with spares", choice.survivor))
    if best and best.cheaper and best.cheaper not in choice.runners_up:
        found.append(("cheaper, but more to run", best.cheaper))
    return found + [("also enough", other) for other in choice.runners_up]


def alternatives_table(choice: Choice) -> Grid:
    """The other layouts with their prices, or with the reason why they are not enough."""
    rows: list[Row] = [[named(other), price(other), why] for why, other in _alternatives(choice)]
    failed = choice.others if choice.best else choice.others[1:]  # the answer itself explains the closest
    rows += [[other.architecture, "", f"not enough: {other.limit}"] for other in failed]
    return Grid("Alternatives", ["architecture", "price", "verdict"], rows, words=True)


def _resources(best: Sized, name: str) -> str:
    parts = sorted(best.utilisation.get(name, {}).items(), key=lambda pair: -pair[1])
    shown = parts[:1] + [(part, share) for part, share in parts[1:] if share >= _MATTERS or part == "cores"]
    return ",\n".join(f"{part} {percent(share)}" for part, share in shown)


def roles_table(best: Sized) -> Iterator[Grid]:
    """The machines of each role, and what they use."""
    names = [
        "role",
        "machines",
        "cores\neach",
        "in use at\nthe peak",
        "after\na loss",
        "workers\nneeded",
        "pool\nneeded",
    ]
    rows = [
        [
            role_in_words(name), count_of(role), number(role.cores), _resources(best, name),
            "" if role.busy_after_loss is None else percent(role.busy_after_loss),
            *(number(role.needs[what]) if what in role.needs else "" for what in ("workers", "pool")),
        ]
        for name, role in best.roles.items()
    ]  # fmt: skip
    shown = [at for at in range(len(names)) if any(row[at] for row in rows)]
    note = f"The record (--json) has the other {len(rows) - 30} roles." if len(rows) > 30 else ""
    yield Grid(
        "What to run",
        [names[at] for at in shown],
        [[row[at] for at in shown] for row in rows[:30]],
        note=note,
    )


def _ranking(choice: Choice, labelled: list[tuple[str, Sized]]) -> Grid:
    """Its latency is that of the first target, or else the p99 of all requests."""
    target = next((judged.target for _, one in labelled for judged in one.targets if judged.unit == "ms"), "")
    figure = re.split("[<≤]", target)[0].strip() or "p99"
    rows: list[Row] = []
    for label, one in labelled:
        usual = one.latency_ms.p99 if one.latency_ms else None
        latency = next((judged.measured for judged in one.targets if judged.target == target), usual)
        role = max(one.utilisation, key=lambda role: max(one.utilisation[role].values()), default="")
        busiest = f"{role_in_words(role).replace('-service', '')}:\n{scarcest(one, role)}" if role else ""
        rows.append([
            Cell(label, "good" if one is choice.best else "quiet" if one.limit else ""),
            number(one.machines),
            money(one.cost),
            "" if latency is None else number(latency),
            "" if one.downtime_s_per_year is None else duration(one.downtime_s_per_year),
            "not enough" if one.limit else busiest,
        ])  # fmt: skip
    note = _LEFT_OUT
    if any(0 < one.simulated_part < 1 for _, one in labelled):
        note += " Latency was simulated on a part of each large system, whose machines were equally busy."
    names = [
        "architecture",
        "machines",
        f"{choice.currency or 'cost'} a\nmonth",
        f"{figure}\n(ms)",
        "downtime\na year",
        "bottleneck",
    ]
    return Grid("The cheapest size of each architecture", names, rows, note=note)


def _machines(one: Sized) -> str:
    counts = {role_in_words(role): count for role, count in one.nodes.items()}
    said = [f"{count:,} x {role}" if count > 1 else role for role, count in counts.items()]
    if len({role.cores for role in one.roles.values()}) > 1:
        said = [f"{text} ({counted(one.roles[role].cores, 'core')})" for text, role in zip(said, one.nodes)]
    return ", ".join(_first(said, 10)) or "none"


def _stops(one: Sized) -> str:
    roles: dict[str, list[str]] = {}
    for role, kinds in one.stops.items():
        roles.setdefault(
            ", ".join(_first(kinds, 5)) + " (by overload)" * (role in one.overloading), []
        ).append(role_in_words(role))
    return (
        ";\n".join(_first([f"{several(_first(lost, 5), 'or')}: {kinds}" for kinds, lost in roles.items()], 5))
        or "nothing"
    )


def _first(words: Sequence[str], most: int) -> Sequence[str]:
    return words if len(words) <= most + 1 else [*words[:most], f"{len(words) - most} more"]


def _defaults(choice: Choice) -> list[Row]:
    sections: dict[str, list[str]] = {}
    for name, value in choice.defaults.items():
        section, _, field = name.partition(".")
        sections.setdefault(section, []).append(f"{field} {value}".strip())
    data = [section for section in sections if section.startswith("data ")]
    if len(data) > 3:
        sections["data"] = list(dict.fromkeys(value for section in data for value in sections.pop(section)))
    return [[section, ", ".join(_first(values, 15))] for section, values in sections.items()]


def _drawing(one: Sized) -> Picture:
    labels = {role: f"{role} x {count:,}" for role, count in one.nodes.items() if count > 1}
    wires = {role: dict.fromkeys(targets) for role, targets in one.wires.items()}
    return Picture(
        named(one), f"It costs {price(one)}.", boxes(wires, labels, one.architecture), wide=len(wires) > 3
    )
