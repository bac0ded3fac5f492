"""The documents for runs and comparisons, from the answer to the details."""

from __future__ import annotations

import dataclasses
import json
import textwrap
from collections.abc import Mapping, Sequence

from polyarch.core.job import Measure
from polyarch.experiment.results.run import Comparison, RunRecord
from polyarch.report import contestants, silence
from polyarch.report.charts import Axis, Bar, Line, bars, lines
from polyarch.report.complexity import complexity
from polyarch.report.document import Cell, Document, Grid, Picture, Row
from polyarch.report.figures import (
    CLIENTS,
    FIGURES,
    PER_CORE,
    PERCENTILES,
    SATURATION,
    Figure,
    affected,
    best,
    churn,
    counted,
    figures_of,
    latency_of_kind,
    losses,
    machine,
    main_kinds,
    measured,
    number,
    outcome,
    percentiles,
    places,
    plain_name,
    recovery,
    remarks,
    stops,
    unsaturated,
    warnings,
    write,
)
from polyarch.report.names import plain, unit_of
from polyarch.report.predicting import predictions
from polyarch.report.tradeoffs import gaps_of, widest
from polyarch.report.verdict import answer, in_own_words, run_answer, stop, targets, weaknesses


def run_document(run: RunRecord) -> Document:
    """The document for one architecture under one load."""
    kinds = run.latency_by_operation_ms or {}
    rows: list[Row] = [
        [
            kind,
            number(done.attempted),
            Cell(number(done.failed), "bad" if done.failed else ""),
            Cell(number(done.unknown), "bad" if done.unknown else ""),
            *(_known(getattr(kinds.get(kind), name, None)) for name in ("p50", "p99", "max")),
        ]
        for kind, done in run.operations_by_kind.items()
    ]
    load = f"{number(run.rate_per_s)} operations/s" if run.rate_per_s is not None else ""
    load = counted(run.clients, "client") if run.clients is not None else load
    nodes = (f"{count:,}\xa0x\xa0{role}" if count > 1 else role for role, count in run.nodes.items())
    conditions = [
        load, f"{number(run.duration_s)} s" if run.duration_s else "", f"seed {run.seed}",
        ", ".join(nodes),
    ]  # fmt: skip
    alone = Comparison(job=run.job, runtime=run.runtime, runs=(run,), blast_radius=())
    whole = Document(
        title=f"{run.architecture}: {run.job} on {run.runtime}",
        about=", ".join(filter(None, conditions)),
        answer=[*run_answer(run), *predictions([run])],
        warnings=warnings([run]),
        brief=[
            Grid(
                "Operations and their latencies",
                ["operation", "asked", "failed", "unknown", "p50 ms", "p99 ms", "max ms"],
                rows,
                folds=True,
            ),
            *_checks([run], all_=False),
        ],
        pictures=pictures(alone),
        details=[_about(run), *_checks([run])],
    )
    if run.predicted is None or not run.predicted.live:
        return whole
    said = [*targets({run.architecture: run.targets}), *predictions([run])]  # a model's checks prove nothing
    if run.predicted.refused:
        return Document(title=whole.title, about=whole.about, answer=said)
    return dataclasses.replace(whole, answer=said)


def _known(value: float | None) -> str:
    return "" if value is None else number(value)


def _about(run: RunRecord) -> Grid:
    """Every figure of a run."""
    rows: list[Row] = [("regions", places(run))] if run.regions else []
    rows += [(f"machine {host.address}", machine(host)) for host in run.machines]
    rows += [("fault", fault) for fault in run.faults]
    rows += [line for one in run.churn for line in (("churn", one.churn), (f"{one.role} churn", churn(one)))]
    rows += [(f.name, f"{cell} {f.unit}".rstrip()) for f in FIGURES if (cell := write(f, run))]
    rows += [
        (f"latency of {kind}", percentiles(of)) for kind, of in (run.latency_by_operation_ms or {}).items()
    ]
    rows += [(name, _value(value)) for name, value in run.metrics.items()]
    rows += [("trace hash", run.trace_hash)] if run.trace_hash is not None else []
    return Grid("All figures", ["", ""], [*rows, ("wall time", f"{number(run.wall_s)} s")], words=True)


def comparison_document(c: Comparison) -> Document:
    """The document for several architectures with the same job."""
    runs = c.runs
    missing: list[Row] = [[name, Cell(f"not measured: {reason}", "quiet")] for name, reason in c.gaps.items()]
    each: list[Row] = [(run.architecture, said) for run in runs if (said := weaknesses(run, c.blast_radius))]
    # The kind of loss matters most where the answer says that a system survives it.
    weak = {card.architecture for card in c.blast_radius if card.single_point_of_failure}
    silent, survivor = silence.note(c), any(run.architecture not in weak for run in runs)
    limits = Grid("Weaknesses", ["", ""], [*each, *missing], words=True, note=silent * survivor)
    gallery, charts = contestants.drawings(c), pictures(c)
    undrawn = dataclasses.replace(limits, rows=missing) if gallery else limits
    wide = [*_columns(c, wide=True), undrawn, *_checks(runs, all_=False)]
    assumed = c.runtime == "sim" and not any(run.predicted or run.costs for run in runs)
    return Document(
        title=f"{c.job} on {c.runtime}: {counted(len(runs), 'architecture')} compared",
        about="; ".join(filter(None, (_conditions(c), c.placement, "costs are assumed" * assumed))),
        answer=[*losses(runs), *(c.answer or answer(c)), *unsaturated(runs), *predictions(runs)],
        warnings=warnings(runs),
        brief=[
            *_columns(c),
            *([limits] if limits.rows else []),
            *silence.differences(c),
            *_checks(runs, all_=False),
        ],
        gallery=gallery,
        gallery_key=f"{contestants.key(gallery)} {limits.note * (not missing)}".strip(),
        wide_brief=[grid for grid in wide if grid.rows],
        pictures=charts[:_CHARTS],
        more_pictures=charts[_CHARTS:],
        details=[
            Grid(
                "All figures", ["", *(run.architecture for run in runs)], _figures(c),
                note=_BEST,
            ),
            *([_rematches(c)] if c.rematches else []),
            *([_failures(c)] if c.blast_radius else []),
            *_checks(runs),
            Grid("Parameters and metrics", ["", *(r.architecture for r in runs)], _parameters(c)),
        ],
        notes=[*remarks(c), *[silent] * (bool(silent) and not survivor)],
    )  # fmt: skip


_BEST = "* best, or not distinguishable from the best"
_CHARTS = 3
"""Charts that are not folded: ``pictures`` begins with the figures by which the answer ranks."""
_MACHINES = Figure("machines", "", None, lambda run: run.machine_count)
_CORES = Figure("cores", "", None, lambda run: run.cores)


def _columns(c: Comparison, *, wide: bool = False) -> list[Grid]:
    """A row for each architecture: what it has and what it handles, then how fast it answers."""
    runs, named = c.runs, {figure.name: figure for figure in FIGURES}

    def grid(title: str, columns: Mapping[str, Figure], note: str) -> Grid:
        known = {name: f for name, f in columns.items() if any(f.value(run) is not None for run in runs)}
        rows: list[Row] = [
            [
                run.architecture,
                *(Cell(_short(f, run), "best" * (at in best(f, runs))) for f in known.values()),
            ]
            for at, run in enumerate(runs)
        ]
        return Grid(title, ["architecture", *known], rows if known else [], note=note, folds=True)

    size = {"machines": _MACHINES, "cores": _CORES}
    if c.runtime != "sim":  # if they share a machine, the conditions say so
        size = {} if _shared(runs) else size
        size |= {"processes": named["processes"], "memory (MB)": named["memory"]}
    each = "per core" if c.runtime == "sim" else "per busy\ncore"
    load = {"most operations/s": SATURATION, each: PER_CORE, "operations/s": CLIENTS}
    tail = next((f for f in PERCENTILES[:2] if all(f.value(run) is not None for run in runs)), None)
    speed = {f"{kind}\nlatency (ms)": latency_of_kind(kind) for kind in main_kinds(runs)}
    speed |= {f"{tail.name.removeprefix('latency ')} (ms)": tail} if tail else {}
    own = [f for f in map(measured, c.measures) if any(f.value(run) for run in runs)]
    if (gap := widest(gaps_of(c))) and gap.figure.name not in [
        f.name for f in (*own, *load.values(), *speed.values())
    ]:
        own.append(gap.figure)
    speed |= {_heading(f): f for f in own}
    means = "Latencies by kind are means." * bool(main_kinds(runs))
    saturated = any(SATURATION.value(run) for run in runs)
    busy = "Only busy cores are counted." * (c.runtime != "sim" and any(map(PER_CORE.value, runs)))
    if wide or not saturated:
        grids = [grid("Size and speed", size | load | speed, f"{busy} {means}".strip())]
    else:
        grids = [grid("Size and capacity", size | load, busy), grid("At the stated load", speed, means)]
    grids = [grid for grid in grids if grid.rows]
    if not any(isinstance(cell, Cell) and cell.tone for grid in grids for row in grid.rows for cell in row):
        return grids
    starred = [dataclasses.replace(last, note=f"{last.note} {_BEST}.".strip()) for last in grids[-1:]]
    return [*grids[:-1], *starred]


def _heading(figure: Figure) -> str:
    """The name and the unit of a figure, wrapped for a narrow column."""
    text = plain(figure.name)
    if unit := unit_of(figure):
        text += f" ({unit})"
    return textwrap.fill(text, 20)


def _short(figure: Figure, run: RunRecord) -> str:
    """Only the maximum throughput has its variation here; all figures have it in the details."""
    value = figure.value(run)
    return write(figure, run) if value is None or figure is SATURATION else number(value)


def _shared(runs: Sequence[RunRecord]) -> bool:
    """Whether all ran on the same live machine."""
    return bool(runs) and all(r.runtime != "sim" and r.machine_count == 1 and r.cores for r in runs)


def _rematches(c: Comparison) -> Grid:
    rows: list[Row] = [
        [one.change, one.leader, one.rival, number(one.leader_per_s), number(one.rival_per_s)]
        for one in c.rematches
    ]
    return Grid("Under other conditions", ["with", "leader", "rival", "leader /s", "rival /s"], rows, texts=3)


def _conditions(comparison: Comparison) -> str:
    """The common settings of all runs: ``seed 1, 3 rounds, latency at 100 operations/s``."""
    runs, words = comparison.runs, list[str]()
    if len(seeds := {run.seed for run in runs}) == 1:
        words.append(f"seed {seeds.pop()}")
    rounds = {len(spread.runs) for run in runs if (spread := run.saturation_throughput_per_s)}
    if rounds:
        words.append(f"{min(rounds)} to " * (len(rounds) > 1) + counted(max(rounds), "round"))
    rates = {run.rate_per_s for run in runs if run.rate_per_s is not None}
    if len(rates) == 1:
        words.append(f"latency at {number(rates.pop())} operations/s")
    if _shared(runs):
        words.append(f"all on one machine with {counted(runs[0].cores or 0, 'core')}")
    return ", ".join(words)


def _figures(c: Comparison) -> list[Row]:
    rows: list[Row] = []
    kinds = dict.fromkeys(kind for run in c.runs for kind in run.latency_by_operation_ms or {})
    by_kind = [latency_of_kind(kind) for kind in kinds] if len(kinds) > 1 else []
    for figure in (*figures_of(c), _MACHINES, _CORES, PER_CORE, *by_kind, *complexity(c)):
        cells, winners = [write(figure, run) for run in c.runs], best(figure, c.runs)
        if any(cells):
            name = f"{figure.name} ({figure.unit})" if figure.unit else figure.name
            rows.append(
                [name, *(Cell(text, "best" if at in winners else "") for at, text in enumerate(cells))]
            )
    return rows


def _failures(c: Comparison) -> Grid:
    """The effects of each part's failure, and their duration."""
    rows: list[Row] = []
    previous = ""
    machines = {(dead.architecture, dead.role): [lost] for dead, lost in silence.pairs(c)}
    for card in (
        one for dead in c.blast_radius for one in [dead, *machines.get((dead.architecture, dead.role), ())]
    ):
        lost = card.lost + card.unknown
        spared = Cell("only a few, briefly") if lost else Cell("nothing", "good")
        rows.append([
            "" if card.architecture == previous else card.architecture,
            card.role if card.way == "crash" else f"{card.role} ({card.way.replace('power', 'silent')})",
            Cell(what, "bad") if (what := affected(card)) else spared,
            f"{number(lost)} of {number(card.attempted)}" if lost else "0",
            recovery(card),
        ])  # fmt: skip
        previous = card.architecture
    names = ["architecture", "failed part", "operations that fail", "lost", "back after"]
    return Grid("What stops when one process fails", names, rows, texts=3)


def _checks(runs: Sequence[RunRecord], *, all_: bool = True) -> list[Grid]:
    """All checks; or only those that do not hold."""
    rows: list[Row] = [
        [run.architecture, verdict.name, Cell(outcome(verdict), tone), verdict.detail]
        for run in runs
        for verdict in run.verdicts
        for tone in ["bad" if verdict.broken else "good" if verdict.holds else "quiet"]
        if all_ or verdict.holds is False or verdict.undecided
    ]
    title = "Everything that was checked" if all_ else "Checks that do not hold"
    return [Grid(title, ["architecture", "check", "", "evidence"], rows, words=True)] if rows else []


def _parameters(comparison: Comparison) -> list[Row]:
    """Nodes, parameters and own metrics of every run; cells that do not apply to an architecture stay
    empty."""
    runs = comparison.runs
    shown = {measure.name for measure in comparison.measures}
    rows: list[Row] = [
        ["nodes", *("\n".join(f"{n} {role}" for role, n in run.nodes.items()) for run in runs)]
    ]
    for values in ([run.parameters for run in runs], [run.metrics for run in runs]):
        for name in sorted({name for mapping in values for name in mapping} - shown):
            rows.append([name, *(_value(mapping[name]) if name in mapping else "" for mapping in values)])
    return rows


def _value(value: object) -> str:
    if isinstance(value, Mapping) and value:
        return ", ".join(f"{name} {_value(one)}" for name, one in value.items())
    if isinstance(value, int | float) and not isinstance(value, bool):
        return number(value)
    return value if isinstance(value, str) else json.dumps(value)


def environment(runs: Sequence[RunRecord]) -> str:
    """The environment of the measurement."""
    if not runs:
        return ""
    at = runs[0].environment
    cpus = f"{at.cpus} processor{'s' if at.cpus > 1 else ''}"
    return ", ".join(filter(None, [f"Polyarch {at.polyarch}", at.python, at.platform, cpus, at.cpu_model]))


# -- pictures -------------------------------------------------------------------------------------------

_HEADINGS = {
    SATURATION.name: ("Load it can handle (operations/s)", "More is better."),
    "messages per operation": ("Messages per operation", "Over all roles; less is better."),
    "bytes per operation": ("Bytes per operation", "Over all roles; less is better."),
    "message delays per operation": ("Message delays per operation", "Less is better."),
    "memory": ("Memory under load (MB)", "Of the architecture's processes, without the clients."),
}  # fmt: skip
_LABEL = 6
"""Letters beside the bars of charts that share a scale."""


def pictures(comparison: Comparison) -> list[Picture]:
    """All charts with data; for a single run only those with more than one number."""
    runs = comparison.runs
    drawn = [_latency(runs)]
    if len(runs) > 1:
        drawn = [
            *(_own(measure, runs) for measure in comparison.measures),
            *(_bars(f, runs, *_HEADINGS[f.name]) for f in FIGURES if f is SATURATION),
            _bars(PER_CORE, runs, "Load per core (operations/s)", "More is better."),
            _under_load(runs),
            *drawn,
            *_by_kind(runs),
            *(_bars(f, runs, *_HEADINGS[f.name]) for f in FIGURES if f.name in _HEADINGS if f != SATURATION),
        ]  # fmt: skip
    return [picture for picture in [*drawn, *_regions(runs), *_outages(comparison)] if picture is not None]


def _own(measure: Measure, runs: Sequence[RunRecord]) -> Picture | None:
    """A job's own figure; the note reads one of the bars aloud."""
    figure = measured(measure)
    title = plain_name(figure) + (f" ({figure.unit})" if figure.unit else "")
    read = (f"{run.architecture}: {words}." for run in runs for words in in_own_words(run, [measure]))
    better = {"high": " More is better.", "low": " Less is better.", None: ""}[measure.better]
    return _bars(figure, runs, title, next(read, "") + better)


def _regions(runs: Sequence[RunRecord]) -> list[Picture]:
    """What clients in each region wait, on one scale for all architectures."""
    medians = [run.metrics.get("latency_by_region_ms", {}) for run in runs]
    most = max((ms for one in medians for ms in one.values()), default=0.0)
    return [
        bars(
            f"{run.architecture}: median latency by region (ms)", "",
            [Bar(region, ms, number(ms), at) for region, ms in one.items()], most, _LABEL,
        )
        for at, (run, one) in enumerate(zip(runs, medians))
        if one
    ]  # fmt: skip


def _by_kind(runs: Sequence[RunRecord]) -> list[Picture]:
    """What reads and writes take, on one scale."""
    figures = {kind: latency_of_kind(kind) for kind in main_kinds(runs)}
    most = max((f.value(run) or 0.0 for f in figures.values() for run in runs), default=0.0)
    return [
        bars(
            f"Mean latency of {kind} (ms)", "Less is better.",
            [Bar(r.architecture, ms, number(ms), at) for at, r in enumerate(runs) if (ms := figure.value(r))],
            most, _LABEL,
        )
        for kind, figure in figures.items()
        if len(figures) > 1 and most
    ]  # fmt: skip


def _under_load(runs: Sequence[RunRecord]) -> Picture | None:
    """The latency at the stated rate, and under more and more clients."""
    given = []
    for at, run in enumerate(runs):
        points = [(point.throughput_per_s, point.mean_ms) for point in run.under_load]
        if points and run.latency_ms and run.throughput_per_s:
            points = [
                (run.throughput_per_s, run.latency_ms.mean),
                *(p for p in points if p[0] > run.throughput_per_s),
            ]
        if len(points) > 1 and all(ms > 0 for _, ms in points):
            given.append(Line(run.architecture, [x for x, _ in points], [ms for _, ms in points], at))
    if not given:
        return None
    note = "Each line ends where more clients only wait longer.  Both axes are logarithmic."
    x = Axis("operations/s", log=True)
    return lines("Mean latency against load (ms)", note, x, Axis("ms", log=True), given)


def _bars(figure: Figure, runs: Sequence[RunRecord], title: str, note: str) -> Picture | None:
    spreads = [figure.spread(run) for run in runs]
    given = [
        Bar(
            run.architecture, value, write(figure, run), at,
            spread.low if spread else None, spread.high if spread else None,
        )
        for at, (run, spread) in enumerate(zip(runs, spreads))
        if (value := figure.value(run)) is not None
    ]  # fmt: skip
    if not any(bar.value for bar in given):
        return None
    ranges = " Thin line: the range of the rounds." if any(s and len(s.runs) > 1 for s in spreads) else ""
    return bars(title[:1].upper() + title[1:], note + ranges, given)


def _latency(runs: Sequence[RunRecord]) -> Picture | None:
    names = ("p50", "p90", "p99", "max")
    given = [
        Line(run.architecture, range(4), [getattr(run.latency_ms, name) for name in names], at)
        for at, run in enumerate(runs)
        if run.latency_ms is not None
    ]
    if not any(y is not None for line in given for y in line.y[:-1]):  # too few answers for a curve
        return None
    note = "From the time at which each operation was due; logarithmic, less is better."
    few = " A percentile needs ten slower answers." if any(None in line.y for line in given) else ""
    x = Axis("share of the answers that were faster", range(4), ("50 %", "90 %", "99 %", "all"))
    return lines("Latency (ms)", note + few, x, Axis("ms", log=True), given)


def _outages(comparison: Comparison) -> list[Picture]:
    """Duration of failures or stalls when one process is killed."""
    places = {run.architecture: at for at, run in enumerate(comparison.runs)}
    drawn: list[Picture] = []
    crashes = [card for card in comparison.blast_radius if card.way == "crash"]
    most = max(
        (c.recovery_s if c.recovery_s is not None else c.window_s or 0.0 for c in crashes), default=0.0
    )
    label = max((len(recovery(card)) for card in crashes), default=0)
    for name, at in places.items():
        cards = [card for card in crashes if card.architecture == name]
        given = [
            Bar(
                f"{card.role}: {stop(what)}" if (what := stops(card)) else card.role,
                card.recovery_s if card.recovery_s is not None else card.window_s or 0.0,
                recovery(card), at, faint=card.recovery_s is None,
            )
            for card in cards
        ]  # fmt: skip
        if given:
            note = "Seconds until all operations work as before.  One process is killed and restarted."
            drawn.append(
                bars(f"{name}: outage after a crash of", note if not drawn else "", given, most, label)
            )
    return drawn
