"""The report on a sweep: the best architecture for each value, and the break-even points."""

from __future__ import annotations

import itertools
import math
import re
from collections.abc import Iterable, Mapping, Sequence
from statistics import fmean
from typing import Any

import msgspec

from polyarch.choosing.studies.sweep import BreakEven, Sweep, SweepPoint
from polyarch.core import Architecture, Job
from polyarch.core.messages import schema_of
from polyarch.experiment.catalogue import near
from polyarch.experiment.errors import BadUse
from polyarch.experiment.measure.crossing import crossings
from polyarch.experiment.measure.rounds import leading
from polyarch.experiment.results.run import RunRecord, Spread, never
from polyarch.report.charts import Axis, Line, lines
from polyarch.report.document import Cell, Document, Grid, Picture, Row
from polyarch.report.figures import (
    CHURN,
    CLIENTS,
    FIGURES,
    PERCENTILES,
    SATURATION,
    Figure,
    checks,
    counted,
    failed_share,
    latency_of_kind,
    losses,
    main_kinds,
    measured,
    number,
    percent,
    reliable,
    several,
    unsustained,
    warnings,
)
from polyarch.report.predicting import errors_of, sources
from polyarch.report.tradeoffs import Gap, contrast, declared, message_count, price, widest
from polyarch.report.verdict import inconclusive, targets

_SURE = 0.95
"""A break-even with a lower probability is reported as uncertain."""
_FIRST = (SATURATION.name, CLIENTS.name, *(f.name for f in PERCENTILES))
"""Figures for the answer, unless one is requested: the first with a break-even is used."""
_OF_NO_INTEREST = ("offered rate", "operations", "throughput")
"""Figures determined by the load, not by an architecture."""


def figures_of_sweep(sweep: Sweep) -> list[Figure]:
    """The job's own figures, the common ones, and the architectures' own metrics."""
    of_load = () if sweep.axis.parameter in ("rate", "clients") else _OF_NO_INTEREST
    common = (f for f in (*CHURN, *FIGURES) if f.name not in of_load)
    runs = [run for point in sweep.points for run in point.runs]
    kinds = dict.fromkeys(kind for run in runs for kind in run.latency_by_operation_ms or {})
    by_kind = [latency_of_kind(kind) for kind in kinds] if len(kinds) > 1 else []
    known = [*map(measured, sweep.measures), *common, *by_kind]
    own = {
        name: None
        for point in sweep.points
        for name in itertools.chain(point.figures, *(_numbers(run.metrics) for run in point.runs))
    }
    names = {figure.name for figure in known}
    return known + [_own(name) for name in own if name not in names]


def _first(sweep: Sweep) -> list[str]:
    """The most important figures: the common ones, then the job's own, then the cost of an operation."""
    runs = [run for point in sweep.points for run in point.runs]
    kinds = main_kinds(runs) if all(run.latency_ms and run.latency_ms.p50 for run in runs) else []
    # The median of reads and writes hides the writes.
    first = [*_FIRST[:-1], *(latency_of_kind(kind).name for kind in reversed(kinds))] if kinds[1:] else _FIRST
    return [*first, *(measure.name for measure in sweep.measures), "messages per operation"]


def figure_named(name: str, job: type[Job], kinds: Iterable[type[Architecture]]) -> str:
    """Check the name of a requested figure before the measurement; ``BadUse`` if it does not exist."""
    own = [*(m.name for m in job.measures), *(name for kind in kinds for name in kind.metrics)]
    by_kind = map(latency_of_kind, schema_of(job.port).methods)
    known = dict.fromkeys([*own, *(f.name for f in (*CHURN, *FIGURES, *by_kind))])
    if name not in known:
        close = near(name, known)
        hint = f"did you mean {close!r}?" if close else f"the figures are {', '.join(known)}"
        raise BadUse(f"--figure: unknown figure {name!r}; {hint}")
    return name


def _numbers(metrics: Mapping[str, Any]) -> dict[str, float]:
    """The numeric metrics, including those in dictionaries: ``side_1_answered put``."""
    named = {
        f"{name} {of}": one
        for name, value in metrics.items()
        if isinstance(value, Mapping)
        for of, one in value.items()
    }
    return {
        name: value
        for name, value in {**metrics, **named}.items()
        if isinstance(value, int | float) and not isinstance(value, bool)
    }


def _own(name: str) -> Figure:
    def value(run: RunRecord) -> float | None:
        return _numbers(run.metrics).get(name)

    return Figure(name, "", None, value)


def complete(sweep: Sweep, figure: str | None = None) -> Sweep:
    """The sweep with its figures, break-evens and sentences, the first of them about ``figure``.
    ``ValueError`` if there is no figure with that name."""
    figures = figures_of_sweep(sweep)
    points = tuple(
        msgspec.structs.replace(point, figures={f.name: s for f in figures if (s := _spread(f, point))})
        for point in sweep.points
    )
    sweep = msgspec.structs.replace(sweep, points=points)
    there = {name for point in points for name in point.figures}
    if figure is not None and figure not in there:
        raise ValueError(f"--figure: {figure!r} was not measured; these were: {', '.join(sorted(there))}")
    order = [figure] if figure else [*_first(sweep), *(f.name for f in figures)]
    declared = {measure.name for measure in sweep.measures}
    judged = [f for f in figures if f.name not in _OF_NO_INTEREST and (f.better or f.name in declared)]
    chosen = next((f for f in figures if f.name == figure), None)
    if chosen is not None and chosen not in judged:
        judged.append(chosen)
    judged.sort(key=lambda f: order.index(f.name) if f.name in order else len(order))
    found = tuple(b for f in judged for b in _break_evens(sweep, f)) if sweep.axis.places else ()
    sweep = msgspec.structs.replace(sweep, break_even=found)
    return msgspec.structs.replace(sweep, sentences=tuple(_sentences(sweep, judged, chosen)))


def _spread(figure: Figure, point: SweepPoint) -> Spread | None:
    values = [value for run in point.runs if (value := figure.value(run)) is not None]
    return Spread.of(values) if len(values) == len(point.runs) else None


# -- break-evens -----------------------------------------------------------------------------------------


def _break_evens(sweep: Sweep, figure: Figure) -> list[BreakEven]:
    """The break-evens of each pair, over the values at which both were measured."""
    series = {
        name: {
            place: point.figures[figure.name].runs
            for place, point in zip(sweep.axis.places, sweep.of(name))
            if point.correct and figure.name in point.figures
        }
        for name in sweep.architectures
    }
    result = []
    for one, other in itertools.combinations(series, 2):
        places = [place for place in series[one] if place in series[other]]
        if len(places) < 2:
            continue
        # Close contestants get further rounds, and an interruption leaves fewer.
        if not (rounds := min(len(series[name][place]) for name in (one, other) for place in places)):
            continue
        first, second = ([series[name][place][:rounds] for place in places] for name in (one, other))
        for c in crossings(places, first, second):
            ahead = c.rises == (figure.better != "low")
            result.append(
                BreakEven(
                    figure=figure.name,
                    unit=figure.unit,
                    overtakes=one if ahead else other,
                    overtaken=other if ahead else one,
                    at=_place(sweep, c.at),
                    low=None if c.low is None else _place(sweep, c.low),
                    high=None if c.high is None else _place(sweep, c.high),
                    share=c.share,
                )
            )
    return result


def _place(sweep: Sweep, value: float) -> float:
    return math.floor(value) + 1.0 if sweep.axis.whole else float(f"{value:.4g}")


def _leaders(sweep: Sweep, figure: Figure) -> list[list[str]]:
    """The best at each value, several if they are equal; empty if fewer than two were measured."""
    leaders = []
    for value in sweep.axis.values:
        means = {
            p.architecture: fmean(p.figures[figure.name].runs)
            for p in sweep.points
            if p.value == value and p.correct and figure.name in p.figures
        }
        best = (min if figure.better == "low" else max)(means.values(), default=0.0)
        leaders.append([name for name, mean in means.items() if mean == best] if len(means) > 1 else [])
    return leaders


# -- in words ---------------------------------------------------------------------------------------------


def _sentences(sweep: Sweep, figures: Sequence[Figure], chosen: Figure | None) -> list[str]:
    """The most important figure first, then those with break-evens, certain ones first."""
    there = [f for f in figures if any(f.name in point.figures for point in sweep.points)]
    said = [(figure, _sentence(sweep, figure)) for figure in there]
    said = [(figure, text) for figure, text in said if text]
    said.sort(key=lambda pair: (pair[0] is not chosen, not _certain(sweep, pair[0])))
    texts = [text for _, text in said]
    moving = [figure for figure in there if _moves(sweep, figure.name)]
    first = chosen if chosen is not None else next(iter(moving or there), None)
    if first is not None and all(figure is not first for figure, _ in said):
        known = chosen is not None or bool(_best_at_each(sweep, first))
        if known or not any(_certain(sweep, figure) for figure, _ in said):
            texts.insert(0, _throughout(sweep, first))
    few = f"There were too few operations for a conclusion at every {sweep.axis.parameter}; raise --duration."
    return [text for text in texts if text] or [few]


def _gaps(sweep: Sweep) -> list[Gap]:
    """The messages of an operation and the architectures' declared figures, each where it differs most."""
    names = [*declared(point.runs[0] for point in sweep.points)]
    names += [figure.name for figure in message_count(sweep.measures)]
    gaps = []
    for figure in (one for one in figures_of_sweep(sweep) if one.name in names):
        at_each = []
        for value in reversed(sweep.axis.values):
            points = [p for p in sweep.points if p.value == value and p.correct and figure.name in p.figures]
            if len(points) > 1:
                medians = {point.architecture: point.figures[figure.name].median for point in points}
                at_each.append(Gap(figure, medians, f" at {sweep.axis.parameter} = {value}"))
        gaps += sorted(at_each, key=Gap.factor, reverse=True)[:1]
    return gaps


def _judgement(sweep: Sweep, gaps: Sequence[Gap]) -> list[str]:
    """The largest difference, then the winners, then the price of the one that is named first."""
    said, gap = list(sweep.sentences[:2]), widest(gaps)
    by = (f for f in figures_of_sweep(sweep) if said and said[0].startswith(f"By {f.name},"))
    figure = next(by, None)
    leaders = _leaders(sweep, figure)[-1] if figure and figure.better else []
    others = [one for one in gaps if figure is None or one.figure.name != figure.name]
    paid = price(leaders[0], others, gap) if len(leaders) == 1 else ""
    return [*([contrast(gap)] if gap else []), *said, *filter(None, [paid])]


def _certain(sweep: Sweep, figure: Figure) -> bool:
    found = [b for b in sweep.break_even if b.figure == figure.name]
    return bool(found) and all(b.share is None or b.share >= _SURE for b in found)


def _sentence(sweep: Sweep, figure: Figure) -> str:
    """Which architecture is best at which values, if that changes."""
    found = [b for b in sweep.break_even if b.figure == figure.name]
    if not found:
        return ""
    if figure.better is not None and len(sweep.architectures) > 2:
        return _relay(sweep, figure, found)
    than = "is above" if figure.better is None else "beats"
    texts = [f"{b.overtakes} {than} {b.overtaken} from {_at(sweep, b, ' on')}" for b in found[:3]]
    return f"By {figure.name}, {'; '.join(texts)}."


def _relay(sweep: Sweep, figure: Figure, found: Sequence[BreakEven]) -> str:
    """``By latency p99, flooding is best up to nodes = 100, then chord.``"""
    words: list[str] = []
    best: list[str] = []
    since = 0.0  # the last value at which they were best
    for place, leaders in zip(sweep.axis.places, _leaders(sweep, figure)):
        still = [name for name in best if name in leaders]
        if best and leaders and not still:
            between = [
                b for b in found if b.overtakes in leaders and b.overtaken in best and since <= b.at <= place
            ]
            where = _at(sweep, between[0]) if between else f"between {number(since)} and {number(place)}"
            to = "below" if between and sweep.axis.whole else "up to"
            words.append(f"{several(best) if words else _are(best)} {to} {where}")
        if leaders:
            best, since = still or leaders, place
    if words:
        return f"By {figure.name}, {', then '.join([*words, several(best)])}."
    behind = [b for b in found if b.overtakes not in best and b.overtaken not in best]
    if not best or not behind:
        return ""
    others = several(f"{b.overtakes} overtakes {b.overtaken} from {_at(sweep, b, ' on')}" for b in behind[:2])
    return f"By {figure.name}, {_are(best)} at every {sweep.axis.parameter}; {others}."


def _are(names: Sequence[str]) -> str:
    return f"{several(names)} {'are' if len(names) > 1 else 'is'} best"


def _at(sweep: Sweep, b: BreakEven, on: str = "") -> str:
    """``nodes = 128 (110 to 150 with 95 % confidence)``"""
    unit = f" {sweep.axis.unit}" if sweep.axis.unit else ""
    text = f"{sweep.axis.parameter} = {number(b.at)}{unit}{on}"
    if b.low is None or b.high is None:
        return f"{text} (one round, so the confidence is unknown)"
    if b.share is not None and b.share < _SURE:
        return f"{text} ({percent(b.share)} confidence)"
    ends = f"{number(b.low)} to {number(b.high)} with " if number(b.low) != number(b.high) else ""
    return f"{text} ({ends}95 % confidence)"


def _throughout(sweep: Sweep, figure: Figure) -> str:
    """If there is no break-even: the architecture that is best at every value; for a single architecture, the
    change of the figure."""
    axis, name = sweep.axis, figure.name
    ends = f"{axis.parameter} = {axis.values[0]} to {axis.values[-1]}"
    if len(sweep.architectures) > 1:
        best = _best_at_each(sweep, figure)
        return f"By {name}, {_are(best) if best else 'they cannot be ranked'} from {ends}."
    first, last = (sweep.points[at].figures.get(name) for at in (0, -1))
    if first is None or last is None:
        return ""
    differs = first.differs(last)
    change = "rises" if last.median > first.median else "falls"
    how = {True: change, False: "stays the same", None: "may or may not change"}[differs]
    values = f"{number(first.median)} to {number(last.median)} {figure.unit}".rstrip()
    return f"From {ends}, {name} {how} ({values})."


def _best_at_each(sweep: Sweep, figure: Figure) -> list[str]:
    """Those that are among the best at each value, as far as the rounds show."""
    names = list(sweep.architectures)
    for at in range(len(sweep.axis.values)):
        best = _best(figure, [sweep.of(name)[at] for name in sweep.architectures])
        names = [name for i, name in enumerate(sweep.architectures) if i in best and name in names]
    return names


# -- tables and pictures ----------------------------------------------------------------------------------


def sweep_document(sweep: Sweep) -> Document:
    """The document, from the answer to the figures at each value."""
    axis, judged = sweep.axis, sweep.sentences
    unit = f" ({axis.unit})" if axis.unit else ""
    own = [measure.name for measure in sweep.measures if len(sweep.architectures) == 1]
    gaps = _gaps(sweep)
    about = [gap.figure.name for gap in filter(None, [widest(gaps)])]
    about += declared(point.runs[0] for point in sweep.points if len(sweep.architectures) == 1)
    main = [
        name
        for name in dict.fromkeys([*about, *own, *_first(sweep), *(b.figure for b in sweep.break_even)])
        if _moves(sweep, name)
    ] or [name for name in _first(sweep) if any(name in point.figures for point in sweep.points)]
    wrong = [
        f"{point.architecture} gives wrong results at {axis.parameter} = {point.value} ({verdict.name})."
        for point in sweep.points
        for verdict in {v.name: v for run in point.runs for v in run.verdicts if v.broken}.values()
    ]
    wrong += [
        f"With {point.architecture} at {axis.parameter} = {point.value}, {several(kinds)} never succeeded."
        for point in sweep.points
        if (kinds := sorted({kind for run in point.runs for kind in never(run.operations_by_kind)}))
    ]
    lost = losses([run for point in sweep.points for run in point.runs])
    rows: list[Row] = [
        [name, *(_verdicts(point) for point in sweep.of(name))] for name in sweep.architectures
    ]
    met = targets({  # the worst of several rounds
        f"{point.architecture} at {point.value}": [
            min(rounds, key=lambda one: (one.met is not False, one.met is not None))
            for rounds in zip(*(run.targets for run in point.runs))
        ]
        for point in sweep.points
    })  # fmt: skip
    behind = [
        f"At {axis.parameter} = {value}, {said}"
        for value in axis.values
        for said in unsustained([run for point in sweep.points if point.value == value for run in point.runs])
    ]
    unsure = [
        said
        for point in sweep.points
        if point.exit_code == 3
        for said in inconclusive(f"{point.architecture} at {axis.parameter} = {point.value}", point.runs)
    ]
    predicted = [point.runs[0].predicted for point in sweep.points if point.runs[0].predicted is not None]
    aims = (one.target for point in sweep.points for one in point.runs[0].targets)
    return Document(
        title=f"{sweep.job} on {sweep.runtime}: {axis.parameter}{unit} varied",
        about=", ".join([
            several(sweep.architectures), counted(sweep.rounds, "round"),
            *(f"{name} does not depend on {axis.parameter}" for name in sweep.unaffected),
            *filter(None, [sweep.placement]),
        ]),
        answer=(*wrong[:3], *met, *lost, *_judgement(sweep, gaps), *behind[:3],
                *unsure[:3], *errors_of(predicted, aims), *sources([p.runs[0] for p in sweep.points])),
        warnings=warnings([run for point in sweep.points for run in point.runs]),
        brief=[figures_grid(sweep, main[: 5 if own else 3 + len(about)])] if main else [],
        pictures=sweep_pictures(sweep),
        details=[
            figures_grid(sweep),
            Grid("Checks", ["architecture", *axis.values], rows, words=True),
            Grid("By other figures", [""], [[text] for text in judged[2:]], words=True),
        ],
    )  # fmt: skip


def _moves(sweep: Sweep, name: str) -> bool:
    """Whether a figure was measured, and varies."""
    return len({s.median for point in sweep.points if (s := point.figures.get(name))}) > 1


def _verdicts(point: SweepPoint) -> Cell:
    verdicts = [verdict for run in point.runs for verdict in run.verdicts]
    broken = dict.fromkeys(verdict.name for verdict in verdicts if verdict.broken)
    return Cell(f"violated: {several(broken)}", "bad") if broken else Cell(checks(verdicts), "good")


def figures_grid(sweep: Sweep, only: Sequence[str] = ()) -> Grid:
    """A table with the values as columns, and for each figure a row for each architecture; the best in each
    column is marked.  ``only``: these figures, in this order, even if all are 0."""
    figures = figures_of_sweep(sweep)
    if only:
        figures = sorted((f for f in figures if f.name in only), key=lambda f: only.index(f.name))
    labels = labels_of(sweep.architectures)
    rows: list[Row] = []
    for figure in figures:
        of = {name: sweep.of(name) for name in sweep.architectures}
        of = {name: row for name, row in of.items() if any(figure.name in p.figures for p in row)}
        spreads = [s for row in of.values() for p in row if (s := p.figures.get(figure.name))]
        if not spreads or (not only and not any(s.high for s in spreads)):
            continue  # omit rows that contain only zeros
        winners = [_best(figure, [row[at] for row in of.values()]) for at in range(len(sweep.axis.values))]
        heading = f"{figure.name} ({figure.unit})" if figure.unit else figure.name
        for line, (name, row) in enumerate(of.items()):
            cells = [
                Cell(_written(point.figures.get(figure.name), not only), "best" if line in best else "")
                for point, best in zip(row, winners)
            ]
            rows.append(["" if line else heading, labels[sweep.architectures.index(name)], *cells])
    names = [
        "",
        "architecture",
        *(f"{sweep.axis.parameter}={v}" if i == 0 else v for i, v in enumerate(sweep.axis.values)),
    ]
    return Grid(
        "" if only else "All figures",
        names,
        rows,
        texts=2,
        note="* best, or not distinguishable from it" + "; ± the farthest round" * (not only),
    )


def labels_of(names: Sequence[str]) -> list[str]:
    """Short labels for contestants: if the architecture is the same, only the differing settings; and of
    these only the values, if they are meaningful by themselves."""
    if len(names) < 2 or len({name.partition(":")[0] for name in names}) > 1:
        return list(names)
    settings = [dict(part.partition("=")[::2] for part in name.split(":")[1:]) for name in names]
    keys = {key: None for own in settings for key in own if len({other.get(key) for other in settings}) > 1}
    values = [own.get(key, "") for own in settings for key in keys]
    words = {value for value in values if re.fullmatch(r"[a-z][a-z-]{3,}", value)} - {"none", "true", "false"}
    if len(keys) == 1 and words == set(values):
        return values
    return [
        ":".join(f"{key}={own[key]}" for key in keys if key in own) or name
        for name, own in zip(names, settings)
    ]


def _best(figure: Figure, points: Sequence[SweepPoint]) -> frozenset[int]:
    """The indices of the best in a column, including those that are indistinguishable from it.  A system that
    violates a promise is never among them."""
    if figure.better is None:
        return frozenset()
    spreads = {at: s for at, p in enumerate(points) if p.correct and (s := p.figures.get(figure.name))}
    sound = reliable({at: failed_share(points[at].runs) for at in spreads})
    medians = {at: s.median for at, s in spreads.items() if at in sound or not figure.sampled}
    return leading(medians, lambda a, b: spreads[a].differs(spreads[b]), high=figure.better == "high")


def _written(spread: Spread | None, ranges: bool) -> str:
    if spread is None:
        return ""
    text = number(spread.median)
    scatter = number(float(f"{spread.plus_minus:.2g}")) if ranges and len(spread.runs) > 1 else "0"
    return text if scatter == "0" else f"{text} ± {scatter}"


def sweep_pictures(sweep: Sweep) -> list[Picture]:
    """A chart for each figure that varies."""
    figures = [figure for figure in figures_of_sweep(sweep) if _moves(sweep, figure.name)]
    return [_curve(sweep, figure) for figure in sorted(figures, key=lambda f: f.better is None)]


def _curve(sweep: Sweep, figure: Figure) -> Picture:
    axis, labels = sweep.axis, labels_of(sweep.architectures)
    places = axis.places or tuple(map(float, range(len(axis.values))))
    spreads = {name: [p.figures.get(figure.name) for p in sweep.of(name)] for name in sweep.architectures}
    medians = [s.median for row in spreads.values() for s in row if s is not None]
    found = [b.at for b in sweep.break_even if b.figure == figure.name]
    better = {"high": "More is better.", "low": "Less is better.", None: ""}[figure.better]
    note = f"Median and range of the rounds.  {better}" + "  Dotted: one overtakes another." * bool(found)
    unit = f" ({axis.unit})" if axis.unit else ""
    return lines(
        f"{figure.name} ({figure.unit})" if figure.unit else figure.name,
        note.strip(),
        Axis(axis.parameter + unit, places, list(map(number, axis.places)) or axis.values, _wide(places)),
        Axis(figure.unit, log=min(medians) > 0 and max(medians) > 20 * min(medians)),
        [
            Line(label, places, [s.median if s else None for s in spreads[name]], at,
                 [(s.low, s.high) if s else None for s in spreads[name]])
            for at, (name, label) in enumerate(zip(sweep.architectures, labels))
        ],
        found,
    )  # fmt: skip


def _wide(places: Sequence[float]) -> bool:
    """Whether the values span a range that needs a logarithmic axis."""
    return places[0] > 0 and places[-1] >= 8 * places[0]
