"""Writes the manual's measured figures from the records in ``docs/figures``: ``make figures``.

A page marks a place with ``<!-- figures: NAME -->`` and ``<!-- end -->``.  The records ``NAME.json`` and
``NAME-*.json`` fill it.  A record either has its table under ``rows``, or is what ``benchmarks/NAME.py``
writes with ``--json``.  It may add a ``note`` about its run.
"""

from __future__ import annotations

import json
import re
import statistics
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

DOCS = Path(__file__).parent
BLOCK = re.compile(r"(<!-- figures: (\w+) -->\n).*?(<!-- end -->)", re.DOTALL)

Record = dict[str, Any]
Rows = Iterator[dict[str, Any]]

APPLICATIONS = {
    "kinto": "Kinto, in Python",
    "ihatemoney": "I Hate Money, in Python",
    "template": "the FastAPI template",
    "parse": "Parse Server, in Node.js",
    "wordpress": "WordPress, in PHP",
    "library": "a small library in Spring Boot, written for this",
}
RELEASED = ("kinto", "wordpress", "gitea", "oscar")
FIGURES = {"capacity": "capacity", "p50": "median latency"}
SIMULATED = {
    "pairs 1,000": "1,000 pairs of client and server",
    "pairs 100,000": "100,000 pairs",
    "Chord 100,000": "Chord lookups among 100,000 peers",
}


def grouped(entries: list[Record], key: str) -> dict[str, list[Record]]:
    """The entries for each value of a key, in their order."""
    groups: dict[str, list[Record]] = {}
    for entry in entries:
        groups.setdefault(entry[key], []).append(entry)
    return groups


def reports(record: Record) -> Rows:
    """The outcomes of each set of reported bugs."""
    for name, entries in grouped(record["reports"], "half").items():
        bugs = Counter(entry["bug"] for entry in entries if "bug" in entry)
        yield {
            "set": f"`{name}`",
            "bugs": bugs.total(),
            "found": bugs["found"],
            "not tested": bugs["not tested"] + bugs["did not run"],
            "falsely cleared": bugs["falsely cleared"],
            "corrected versions with a finding": sum(entry.get("twin") == "blamed" for entry in entries),
        }


def released(record: Record) -> Rows:
    """The released applications, and their sums.  A pair of numbers stands for "3 of 4"."""
    rows = record["rows"]
    yield from rows
    total: Record = {}
    for column, first in rows[0].items():
        cells = [row[column] for row in rows]
        if isinstance(first, list):
            total[column] = [sum(part) for part in zip(*cells, strict=True)]
        elif isinstance(first, int):
            total[column] = sum(cells)
    yield total | {"application": "all", "seconds": ""}


def planned_capacity(record: Record) -> Rows:
    """Each run of each application, as it is."""
    unchanged = [run for run in record["capacities"] if run["setup"] == "as it is"]
    for name, runs in grouped(unchanged, "application").items():
        yield {
            "application": APPLICATIONS.get(name, name),
            "live": "; ".join(f"{run['per_s']:,.0f}" for run in runs),
            "plan": "; ".join(f"{run['predicted_per_s']:,.0f}" for run in runs),
            "error": "; ".join(
                f"{100 * (run['predicted_per_s'] / run['per_s'] - 1):+z.0f} %" for run in runs
            ),
        }


def usual_mix(record: Record) -> Rows:
    """Each run of ``benchmarks/planned_capacity.py --usual-mix --busy``."""

    def size(plan: Record) -> str:
        return f"{plan['machines']} / {plan['cores']} / {plan['cost']:,.0f}"

    for run in record["capacities"]:
        live, plan, busy = run.get("per_s"), run.get("predicted_per_s"), run["busy"]
        change = busy["per_core_per_s"] / run["per_core_per_s"] - 1
        yield {
            "application": APPLICATIONS[run["application"]],
            "live": f"{live:,.0f}" if live else "",
            "plan": f"{plan:,.0f}" if live else "",
            "error": f"{100 * (plan / live - 1):+z.0f} %" if live else "",
            "idle plan": size(run),
            "busy plan": size(busy),
            "capacity per core if busy": f"{100 * change:+z.0f} %",
        }


def choosing(record: Record) -> Rows:
    """The time and the memory for each bundled description."""
    for one in record["examples"]:
        yield {
            "description": f"`{one['example']}.yaml`",
            "seconds": one["seconds"],
            "processor seconds": one["processor_s"],
            "memory, MB": one["memory_mb"],
        }


def predictions(record: Record) -> Rows:
    """The errors of the predictions that were made, and the number of those that were refused."""
    for group in "small", "released":
        own = [one for one in record["figures"] if (one["application"] in RELEASED) == (group == "released")]
        for figure, entries in grouped(own, "figure").items():
            errors = [abs(one["error"]) for one in entries if one["error"] is not None]
            yield {
                "applications": group,
                "figure": FIGURES[figure],
                "predicted": [len(errors), len(entries)],
                "median error": f"{100 * statistics.median(errors):.0f} %",
                "worst error": f"{100 * max(errors):.0f} %",
            }


def fidelity(record: Record) -> Rows:
    """The error of each figure of each arrangement."""
    for name, entries in grouped(record["figures"], "arrangement").items():
        errors = {f"error of {FIGURES[one['figure']]}": f"{100 * one['error']:+.0f} %" for one in entries}
        yield {"arrangement": f"`{name}`", **errors}


def stores(record: Record) -> Rows:
    """The outcome for each configuration, without its times."""
    for name, result in record["results"].items():
        if name != "checker":
            yield {"configuration": name, "result": result.partition(";")[0]}


def published_sizings(record: Record) -> Rows:
    """How many plans are near the published figure."""
    ratios = [sizing["ratio"] for sizing in record["sizings"].values()]
    yield {
        "sizings": len(ratios),
        "matched within a factor of two": sum(0.5 <= ratio <= 2 for ratio in ratios if ratio),
        "plans below half": sum(ratio < 0.5 for ratio in ratios if ratio),
        "plans above double": sum(ratio > 2 for ratio in ratios if ratio),
        "without an exact figure": ratios.count(None),
    }


def simulator(record: Record) -> Rows:
    """The compiled kernel's rates."""
    for name, work in SIMULATED.items():
        thousands = record["figures"][f"{name}, compiled: thousand events per second"]["median"]
        yield {"work": work, "messages per second": round(thousands) * 1000}


def overlays(record: Record) -> Rows:
    """The overlays that answer lookups, with a million peers."""
    for name, overlay in record["overlays"].items():
        if found := overlay.get("sizes", {}).get("1000000"):
            yield {
                "overlay": f"`{name}`",
                "build": f"{found['build_s']:.0f} s",
                "peak memory": f"{found['peak_mb'] / 1000:.1f} GB",
                "one lookup": f"{found['lookups_us_per_lookup'] / 1000:.3g} ms",
                "repair": f"{found['repair_s']:.0f} s",
            }


TABLES: dict[str, Callable[[Record], Rows]] = {
    table.__name__: table
    for table in (
        reports, released, planned_capacity, predictions, fidelity, stores, published_sizings, simulator,
        overlays, usual_mix, choosing,
    )
}  # fmt: skip


def cell(value: Any) -> str:
    """A value as a table shows it."""
    if isinstance(value, list):
        return " of ".join(map(cell, value))
    return f"{value:,}" if isinstance(value, int) else str(value)


def conditions(record: Record) -> str:
    """The hardware and the Python of a run, and its note."""
    machine = record["environment"]
    processor = f" ({machine['processor']})" if machine.get("processor") else ""
    release = ".".join(machine["python"].split(".")[:2])
    sentence = f"Measured on {machine['cores']} cores{processor}, with Python {release}."
    return f"{sentence} {record.get('note', '')}".strip()


def block(name: str) -> str:
    """The table of a name's records, with the conditions of their runs."""
    folder = DOCS / "figures"
    files = [folder / f"{name}.json", *sorted(folder.glob(f"{name}-*.json"))]
    records = [json.loads(file.read_text()) for file in files]
    rows_of = TABLES.get(name, lambda record: record["rows"])
    rows = [row for record in records for row in rows_of(record)]
    columns = list(rows[0])
    rules = ["---" if isinstance(rows[0][column], str) else "---:" for column in columns]
    lines = [columns, rules, *([cell(row[column]) for column in columns] for row in rows)]
    table = "".join(f"| {' | '.join(line)} |\n" for line in lines)
    return f"\n{table}\n{' '.join(dict.fromkeys(map(conditions, records)))}\n\n"


def pages() -> dict[Path, str]:
    """Each page that has figures, as it should be."""
    texts = {page: page.read_text() for page in sorted(DOCS.glob("*/*.md"))}
    return {
        page: BLOCK.sub(lambda found: found[1] + block(found[2]) + found[3], text)
        for page, text in texts.items()
        if BLOCK.search(text)
    }


if __name__ == "__main__":
    for path, content in pages().items():
        path.write_text(content)
