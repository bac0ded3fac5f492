"""The report on a choice for a described application."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from polyarch.experiment.results.choice import Alternative, Choice, Sized
from polyarch.experiment.results.utilisation import fullest
from polyarch.report.charts import Axis, Line, lines
from polyarch.report.document import Cell, Document, Grid, Picture, Row
from polyarch.report.figures import counted, number, percent, several
from polyarch.report.wiring import boxes

_LEFT_OUT = "Availability leaves out failures with a common cause, such as a lost region, and bad releases."


def application_answer(choice: Choice) -> tuple[str, ...]:
    """The winner and its price, or why there is none."""
    best = choice.best
    load = _rate(choice.rate_per_s) + (f" with {several(choice.targets)}" if choice.targets else "")
    load += " and survives the loss of any one machine" * (choice.survive == "any")
    unsure = [o for o in choice.others if o.undecided and (not best or (o.cost or 0) < (best.cost or 0))]
    ending = [f"Undecided: {several(one.architecture for one in unsure)}."] if unsure else []
    ending += ["The search was interrupted."] * choice.interrupted
    if best is None:
        closest = choice.others[0]
        why = f"The closest is {closest.architecture}: {closest.limit}."
        return (f"Nothing {'was found that ' * bool(ending)}handles {load}.", why, *ending, choice.costs)
    where = f" in {several(best.regions)}" if best.regions else ""
    said = [f"Choose {_named(best)}{where}: for {_price(best)} it handles {load}."]
    said += [f"The next, {one.architecture}, costs {_money(one)}." for one in choice.runners_up[:1]]
    if choice.survive == "any" and best.machines:
        said.append(
            "While a machine is lost, the others are busier, and requests may be slower than the targets."
        )
    said += ["Its latency is close to the target: confirm it with a longer --duration."] * best.close
    return (*said, *_outlook(choice, best), *ending, choice.costs)


def _outlook(choice: Choice, best: Sized) -> Iterator[str]:
    if (outlook := choice.outlook) is None:
        return
    if (highest := outlook.highest_rate_per_s) == choice.rate_per_s:
        yield "The winner's size leaves no room for a higher rate."
    elif highest:
        yield f"The winner's size is enough for up to {_rate(highest)}."
    if change := outlook.change:
        then = f"{_named(change.best)} is expected to win" if change.best else "nothing meets all targets"
        yield f"From about {_rate(change.rate_per_s)}, {then}."
    for other in outlook.times:
        yield f"At {'half' if other.times < 1 else 'twice'} the stated times, {_instead(other, best)}."


def _instead(other: Alternative, best: Sized) -> str:
    if other.best is None:
        return "the search is undecided" if other.undecided else "nothing meets the targets"
    if other.best.architecture != best.architecture:
        return f"{_named(other.best)} wins, for {_price(other.best)}"
    named = best.architecture if other.best.features == best.features else _named(other.best)
    return f"{named} still wins, for {_price(other.best)}"


def _named(one: Sized) -> str:
    return f"{one.architecture} with {several(one.features)}" if one.features else one.architecture


def _money(one: Sized) -> str:
    return f"{one.cost:,.2f}".removesuffix(".00") if 0.01 <= (one.cost or 0) < 100 else number(one.cost or 0)


def _price(one: Sized) -> str:
    return f"{_money(one)} a month" + f" ({counted(one.machines, 'machine')})" * bool(one.machines)


def _rate(rate: float) -> str:
    amount, unit = (rate, "/s") if rate >= 0.1 else (round(rate * 86_400), " a day")
    return f"{number(amount)} request{'s' * (amount != 1)}{unit}"


def _time(seconds: float) -> str:
    size, unit = (3600, "h") if seconds >= 5400 else (60, "min") if seconds >= 120 else (1, "s")
    return f"{seconds / size:,.{int(0 < seconds < 10 * size)}f} {unit}"


def application_document(choice: Choice) -> Document:
    """The document, from the answer to the assumptions."""
    rows = [*filter(None, [choice.best]), *choice.runners_up, *choice.others]
    targets = (text.partition("<")[0].strip() for text in choice.targets)
    kind = next((name.removesuffix(".p99") for name in targets if name.endswith(".p99")), "")

    def p99(one: Sized) -> float | None:
        latency = (one.latency_by_operation_ms or {}).get(kind) if kind else one.latency_ms
        return latency.p99 if latency else None

    names = [
        "architecture",
        "machines",
        "cost a\nmonth",
        f"{kind}\np99 (ms)".lstrip(),
        "downtime\na year",
        "bottleneck",
    ]
    partly = any(one.simulated_part < 1 for one in rows)
    note = "Latency was simulated on a part of each large system, whose machines were equally busy." * partly
    plots = [
        _plot(f"Cost and {kind} p99 (ms)".replace("  ", " "), rows, p99),
        _plot("Cost and downtime (minutes a year)", rows, lambda one: (one.downtime_s_per_year or 0) / 60),
    ]
    return Document(
        title=f"{choice.job} on sim: the cheapest architecture for {_rate(choice.rate_per_s)}",
        about=f"seed {choice.seed}; sizes are computed from the steps, then simulated",
        answer=choice.answer or application_answer(choice),
        brief=[
            Grid(
                "The cheapest size of each architecture",
                names,
                [_row(one, p99(one), one is choice.best) for one in rows],
                note=note,
            ),
            Grid(
                "Machines and failures",
                ["architecture", "machines", "what stops with one lost machine"],
                [[one.architecture, _machines(one), _stops(one)] for one in rows],
                words=True,
                note=_LEFT_OUT,
            ),
            Grid(
                "Not enough",
                ["architecture", "because"],
                [[o.architecture, o.limit] for o in choice.others],
                words=True,
            ),
            Grid("Defaults that were used", ["", ""], _defaults(choice), words=True),
        ],
        pictures=[*filter(None, plots), *(_drawing(one) for one in rows if one.wires)],
        commands=choice.commands,
    )


def _row(one: Sized, p99: float | None, best: bool) -> Row:
    full = fullest(one.utilisation)
    return [
        Cell(one.architecture, "good" if best else "quiet" if one.limit else ""),
        number(one.machines),
        _money(one),
        "" if p99 is None else number(p99),
        "" if one.downtime_s_per_year is None else _time(one.downtime_s_per_year),
        f"{full.role.replace('-service', '')} {percent(full.share)}" if full else "",
    ]


def _machines(one: Sized) -> str:
    return (
        ", ".join(f"{count:,} x {role}" if count > 1 else role for role, count in one.nodes.items()) or "none"
    )


def _stops(one: Sized) -> str:
    if one.availability is None:
        return "not simulated"
    roles: dict[str, list[str]] = {}
    for role, kinds in one.stops.items():
        roles.setdefault(", ".join(kinds) + " (by overload)" * (role in one.overloading), []).append(role)
    return ";\n".join(f"{several(lost, 'or')}: {kinds}" for kinds, lost in roles.items()) or "nothing"


def _defaults(choice: Choice) -> list[Row]:
    sections: dict[str, list[str]] = {}
    for name, value in choice.defaults.items():
        section, _, field = name.partition(".")
        sections.setdefault(section, []).append(f"{field} {value}".strip())
    return [[section, ", ".join(values)] for section, values in sections.items()]


def _plot(title: str, rows: Sequence[Sized], figure: Callable[[Sized], float | None]) -> Picture | None:
    points = [Line(o.architecture, [o.cost or 0], [y], at) for at, o in enumerate(rows) if (y := figure(o))]
    if not points:
        return None
    values = [point.y[0] or 0.0 for point in points]
    origin = Line("", [0.0], [None], dash="1")
    up = Axis("", log=max(values) > 20 * min(values))
    return lines(title, "Lower and further left is better.", Axis("cost a month"), up, [*points, origin])


def _drawing(one: Sized) -> Picture:
    labels = {role: f"{role} x {count:,}" for role, count in one.nodes.items() if count > 1}
    wires = {role: dict.fromkeys(targets) for role, targets in one.wires.items()}
    return Picture(
        _named(one), f"It costs {_price(one)}.", boxes(wires, labels, one.architecture), wide=len(wires) > 3
    )
