"""The documents for runs and comparisons, from the answer to the details."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence

from polyarch.core.job import Measure
from polyarch.experiment.results.run import BlastRadius, Comparison, RunRecord
from polyarch.report.charts import Axis, Bar, Line, bars, lines
from polyarch.report.document import Cell, Document, Grid, Picture, Row
from polyarch.report.figures import (
    FIGURES,
    SATURATION,
    Figure,
    best,
    churn,
    counted,
    figures_of,
    machine,
    measured,
    number,
    outcome,
    percentiles,
    places,
    plain_name,
    recovery,
    remarks,
    warnings,
    write,
)
from polyarch.report.predicting import predictions
from polyarch.report.verdict import answer, in_own_words, run_answer, sentences, stop, stops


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
    load = f"{run.clients} clients" if run.clients is not None else load
    nodes = (f"{count:,}\xa0x\xa0{role}" if count > 1 else role for role, count in run.nodes.items())
    conditions = [
        load, f"{number(run.duration_s)} s" if run.duration_s else "", f"seed {run.seed}",
        ", ".join(nodes),
    ]  # fmt: skip
    alone = Comparison(job=run.job, runtime=run.runtime, runs=(run,), blast_radius=())
    return Document(
        title=f"{run.architecture}: {run.job} on {run.runtime}",
        about=", ".join(filter(None, conditions)),
        answer=[*run_answer(run), *predictions([run])],
        warnings=warnings([run]),
        brief=[
            Grid(
                "",
                ["operation", "asked", "failed", "unknown", "p50 ms", "p99 ms", "max ms"],
                rows,
                folds=True,
            ),
            *_checks([run], all_=False),
        ],
        pictures=pictures(alone),
        details=[_about(run), *_checks([run])],
    )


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
    lines = c.sentences or sentences(c)
    rows = [line.removeprefix(f"{run.architecture}: ") for run, line in zip(runs, lines)]
    missing: list[Row] = [[name, Cell(f"not measured: {reason}", "quiet")] for name, reason in c.gaps.items()]
    each: list[Row] = [(run.architecture, f"{row[:1].upper()}{row[1:]}") for run, row in zip(runs, rows)]
    return Document(
        title=f"{c.job} on {c.runtime}: {counted(len(runs), 'architecture')} compared",
        about="; ".join(filter(None, (_conditions(c), c.placement))),
        answer=[*(c.answer or answer(c)), *predictions(runs)],
        warnings=warnings(runs),
        brief=[
            Grid("", ["architecture", "in short"], [*each, *missing], words=True),
            *_checks(runs, all_=False),
        ],
        pictures=pictures(c),
        details=[
            Grid(
                "All figures", ["", *(run.architecture for run in runs)], _figures(c),
                note="* best, or not distinguishable from the best",
            ),
            *([_failures(c.blast_radius)] if c.blast_radius else []),
            *_checks(runs),
            Grid("Parameters and metrics", ["", *(r.architecture for r in runs)], _parameters(c)),
        ],
        notes=remarks(c),
    )  # fmt: skip


def _conditions(comparison: Comparison) -> str:
    """The common settings of all runs: ``seed 1, 3 rounds, latency at 100 operations/s``."""
    runs, words = comparison.runs, list[str]()
    if len(seeds := {run.seed for run in runs}) == 1:
        words.append(f"seed {seeds.pop()}")
    rounds = {len(spread.runs) for run in runs if (spread := run.saturation_throughput_per_s)}
    if len(rounds) == 1:
        words.append(counted(rounds.pop(), "round"))
    rates = {run.rate_per_s for run in runs if run.rate_per_s is not None}
    if len(rates) == 1:
        words.append(f"latency at {number(rates.pop())} operations/s")
    return ", ".join(words)


def _figures(c: Comparison) -> list[Row]:
    rows: list[Row] = []
    for figure in figures_of(c):
        cells, winners = [write(figure, run) for run in c.runs], best(figure, c.runs)
        if any(cells):
            name = f"{figure.name} ({figure.unit})" if figure.unit else figure.name
            rows.append(
                [name, *(Cell(text, "best" if at in winners else "") for at, text in enumerate(cells))]
            )
    return rows


def _failures(cards: Sequence[BlastRadius]) -> Grid:
    """The effects of each part's failure, and their duration."""
    rows: list[Row] = []
    previous = ""
    for card in cards:
        lost = card.lost + card.unknown
        rows.append([
            "" if card.architecture == previous else card.architecture,
            card.role if card.way == "crash" else f"{card.role} ({card.way})",
            Cell(what, "bad") if (what := stops(card)) else Cell("nothing", "good"),
            f"{number(lost)} of {number(card.attempted)}" if lost else "0",
            recovery(card),
        ])  # fmt: skip
        previous = card.architecture
    names = ["architecture", "without", "stops", "lost", "back after"]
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


def pictures(comparison: Comparison) -> list[Picture]:
    """All charts with data; for a single run only those with more than one number."""
    runs = comparison.runs
    drawn = [_latency(runs)]
    if len(runs) > 1:
        drawn = [
            *(_own(measure, runs) for measure in comparison.measures),
            *(_bars(f, runs, *_HEADINGS[f.name]) for f in FIGURES if f is SATURATION),
            *drawn,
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
            [Bar(region, ms, number(ms), at) for region, ms in one.items()], most,
        )
        for at, (run, one) in enumerate(zip(runs, medians))
        if one
    ]  # fmt: skip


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
    for name, at in places.items():
        cards = [c for c in comparison.blast_radius if c.architecture == name and c.way == "crash"]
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
            drawn.append(bars(f"{name}: outage after a crash of", note if not drawn else "", given))
    return drawn
