"""The page of a recording: a single self-contained file.

Its sentences and a chart are visible without JavaScript; with JavaScript, the run can be examined step by
step.  The script and the style sheet are built from ``web/`` by ``make web``.
"""

from __future__ import annotations

import base64
import gzip
import math
from collections.abc import Iterator
from html import escape
from importlib import resources
from pathlib import Path
from string import Template
from typing import Any

import msgspec

from polyarch.experiment.recording.format import Recording, Run
from polyarch.experiment.results import outputs
from polyarch.experiment.results.base import shown
from polyarch.experiment.results.files import write_file
from polyarch.experiment.results.run import Comparison, RunRecord
from polyarch.report.view.blame import Incident
from polyarch.report.view.telling import Happened, Told, amount_in_words, seconds, tell


def write_recording(recording: Recording, file: Path) -> Path:
    """Write the page of a recording."""
    write_file(file, page_of(recording), outputs.PAGE)
    return file


def page_of(recording: Recording) -> str:
    """A recording as HTML."""
    recording = shown(recording)
    told = [tell(run) for run in recording.runs]
    comparison = recording.comparison
    articles = [_article(number, run, told[number]) for number, run in enumerate(recording.runs)]
    names = [run.architecture for run in recording.runs]
    title = told[0].headline if told else "Nothing was recorded."
    if comparison is not None:
        articles.insert(0, _overview(comparison, recording.runs, told))
        names.insert(0, "Comparison")
        title = f"{comparison.job}: {', '.join(names[1:])}"
    chosen = "".join(
        f'<button class="only-live" aria-pressed="{"false" if i else "true"}">{escape(name)}</button>'
        for i, name in enumerate(names)
    )
    nav = f'<nav class="controls only-live" aria-label="runs">{chosen}</nav>' if len(names) > 1 else ""
    data = msgspec.json.encode({"recording": recording, "told": [for_script(one) for one in told]})
    packed = base64.b64encode(gzip.compress(data, 9, mtime=0)).decode()
    script = f'<script type="text/plain" id="recording">{packed}</script>'
    return framed(title, nav, "".join(articles), script)


def live_page(name: str, job: str, lesson: str = "", legend: str = "") -> str:
    """The page of a run that is starting: that of an empty recording, with controls for the run."""
    paragraphs = []
    if lesson:
        paragraphs.append(f'<p class="lesson">{escape(lesson)} <b class="advice"></b></p>')
    if legend:
        paragraphs.append(f'<p class="cast">{escape(legend)}</p>')
    article = Template(packaged("article.html")).substitute(
        number=0,
        size="steered",
        headline=f"{escape(name)} is starting.",
        note=escape(f"{name}, {job}"),
        steering=packaged("steering.html"),
        lesson="".join(paragraphs),
        still="",
        happened="",
        missing="",
        audit="",
        command="",
        faults="",
    )
    return framed(f"{name}: live", "", article)


def framed(title: str, nav: str, articles: str, data: str = "") -> str:
    """A whole page, with its style and its script."""
    return (
        '<!doctype html><html lang="en"><meta charset="utf-8">'
        '<meta name="viewport" content="width=device-width,initial-scale=1">'
        f"<title>{escape(title)}</title><style>{packaged('page.css')}</style>"
        f"<header><b>Polyarch</b>{nav}</header><main>{articles}</main>"
        f"{data}<script>{packaged('page.js')}</script></html>\n"
    )


def packaged(name: str) -> str:
    """Read a file from this folder."""
    return resources.files(__package__).joinpath(name).read_text("utf-8")


def for_script(told: Told) -> dict[str, Any]:
    """Additional data for the script: the initial time, and the names of the faults."""
    faults = [{"start": i.start, "end": i.end, "label": band(i)} for i in told.incidents]
    return {
        "begin": told.begin, "end": told.end, "at": told.at, "operation": told.operation, "incidents": faults
    }  # fmt: skip


def band(incident: Incident) -> str:
    """A short label for a fault."""
    many = len(incident.who) > 1
    words = {
        "crash": f"{incident.name} {'are' if many else 'is'} dead",
        "pause": f"{incident.name} {'are' if many else 'is'} paused",
        "partition": f"{incident.name} cut off",
        "skew": f"clock of {incident.name} is wrong",
        "delay": f"messages {seconds(incident.amount * 1e6)} late",
        "loss": f"{incident.amount:.0%} of messages lost",
        "load": f"{incident.amount:g} times the load",
    }
    return words.get(incident.kind, f"{incident.kind} {amount_in_words(incident)}")


def _article(number: int, run: Run, told: Told) -> str:
    """One run: its sentences, its charts and their controls."""
    # The page appends faults to the command; after -- they would be arguments of a program.
    replayed = not run.command.startswith(("polyarch run", "polyarch compare")) or " -- " in run.command
    left_out, missing = run.left_out, ""
    if left_out.messages:
        missing = (
            f'<p class="key">{left_out.messages:,} messages are not in this recording, among them all of '
            f"{left_out.operations:,} operations.  {escape(left_out.why)}</p>"
        )
    return Template(packaged("article.html")).substitute(
        number=number,
        size="many" if len(run.parts) > 41 else "few",
        headline=escape(told.headline),
        note=escape(told.note),
        steering="",
        lesson="",
        still=_latencies(run, told),
        happened="".join(map(_line, told.happened)),
        missing=missing,
        audit=" and the whole audit" * bool(run.violated and run.violated.folded),
        command=escape(run.command),
        faults="" if replayed else 'data-takes-faults="1"',
    )


def _line(line: Happened) -> str:
    tone = f' class="{line.tone}"' if line.tone else ""
    return (
        f'<li><button data-at="{line.at}"><time>{line.at / 1e6:.3f} s</time>'
        f"<span{tone}>{escape(line.text)}</span></button></li>"
    )


# -- a comparison -----------------------------------------------------------------------------------------


def _overview(comparison: Comparison, runs: tuple[Run, ...], told: list[Told]) -> str:
    """All runs side by side, below the answer."""
    answer, *more = comparison.answer or ("",)
    records = {record.architecture: record for record in comparison.runs}
    cards = []
    for number, run in enumerate(runs):
        figures = "".join(
            f"<dt>{name}</dt><dd>{value}</dd>"
            for name, value in _figures(records.get(run.architecture), comparison)
        )
        cards.append(
            f'<section class="card"><div class="title"><h2>{escape(run.architecture)}</h2></div>'
            f"<p>{escape(told[number].headline)}</p><dl>{figures}</dl>"
            f"{_latencies(run, told[number], 420, 150)}"
            f'<p><button class="only-live" data-open="{number + 1}">Look at this run</button></p></section>'
        )
    lines = "".join(f"<li>{escape(sentence)}</li>" for sentence in more)
    return (
        f'<article><h1>{escape(answer)}</h1><ul class="note">{lines}</ul>'
        f'<div class="overview">{"".join(cards)}</div>'
        f'<p class="again">Run it again: <code>{escape(runs[0].command)}</code></p></article>'
    )


def _figures(record: RunRecord | None, comparison: Comparison) -> Iterator[tuple[str, str]]:
    if record is None:
        return
    if record.saturation_throughput_per_s is not None:
        yield "carries", f"{record.saturation_throughput_per_s.median:,.0f} operations/s"
    if record.latency_ms is not None and record.latency_ms.p50 is not None:
        yield "answers in", f"{seconds(record.latency_ms.p50 * 1000)} (median)"
    cards = [card for card in comparison.blast_radius if card.architecture == record.architecture]
    if cards:
        weak = [card.role for card in cards if card.single_point_of_failure]
        weak += [f"perhaps {card.role}" for card in cards if card.withheld and card.role not in weak]
        yield "cannot lose", ", ".join(weak) or "nothing: it survives the loss of any role"


# -- the chart that is visible without JavaScript -----------------------------------------------------------


def _tick(us: int) -> str:
    return f"{us // 10**6} s" if us >= 10**6 else f"{us // 1000} ms" if us >= 1000 else f"{us} µs"


def _latencies(run: Run, told: Told, width: int = 860, height: int = 210) -> str:
    """Every operation as a dot, with the faults as bands behind them."""
    o = run.operations
    dots = [i for i, client in enumerate(o.client) if client >= 0]
    if not dots:
        return ""
    dots = dots[:: -(-len(dots) // 1500)]
    left, top, bottom = 52, 20, 22
    length = max(run.duration, *(o.end[i] for i in dots), 1)
    took = {i: max(1, o.end[i] - o.begin[i]) for i in dots}
    low, high = math.log10(min(took.values()) * 0.7), math.log10(max(took.values()) * 1.5)

    def x(at: float) -> float:
        return round(left + (width - left - 10) * at / length, 1)

    def y(value: float) -> float:
        return round(height - bottom - (height - top - bottom) * (math.log10(value) - low) / (high - low), 1)

    drawn, free = [], 0.0
    for incident in told.incidents:
        begin, end = x(incident.start), x(min(length, length if incident.end is None else incident.end))
        drawn.append(
            f'<rect x="{begin}" y="{top - 4}" width="{max(1.5, end - begin):.1f}" '
            f'height="{height - top - bottom + 4}" fill="var(--band)"/>'
        )
        if begin >= free:
            drawn.append(f'<text x="{begin}" y="12" style="fill:var(--bad)">{escape(band(incident))}</text>')
            free = begin + 7 * len(band(incident))
    digits = (1,) if high - low > 1.6 else (1, 2, 5)
    for value in (digit * 10**power for power in range(math.floor(max(0, low)), 9) for digit in digits):
        if low <= math.log10(value) <= high:
            at = y(value)
            drawn.append(f'<path d="M{left} {at}H{width - 10}" stroke="var(--line)"/>')
            drawn.append(f'<text x="{left - 6}" y="{at + 4}" text-anchor="end">{_tick(value)}</text>')
    step = next(s for s in (n * 10**k for k in range(12) for n in (1, 2, 5)) if length <= 5 * s)
    for at in range(0, length + 1, step):
        anchor = "end" if at > 0.95 * length else "middle"
        drawn.append(f'<text x="{x(at)}" y="{height - 5}" text-anchor="{anchor}">{at / 1e6:.3g} s</text>')
    good = "".join(f"M{x(o.end[i])} {y(took[i])}h0" for i in dots if not o.outcome[i])
    bad = "".join(f"M{x(o.end[i]) - 3} {y(took[i]) - 3}l6 6m0-6l-6 6" for i in dots if o.outcome[i])
    drawn.append(
        f'<path d="{good}" stroke="var(--ask)" stroke-width="5" stroke-linecap="round" opacity=".7"/>'
    )
    drawn.append(f'<path d="{bad}" stroke="var(--bad)" stroke-width="1.5"/>')
    label = escape(f"How long each operation took. {told.headline}", quote=True)
    return f'<svg viewBox="0 0 {width} {height}" role="img" aria-label="{label}">{"".join(drawn)}</svg>'
