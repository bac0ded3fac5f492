"""``polyarch answer isolation``: questions about machines, answered by measuring on this one."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from rich.console import Console
from rich.markup import escape

from polyarch.cli import output
from polyarch.cli.stored_answers import MEASURED_NOW, is_stored, print_stored, print_unchanged, stored_topic
from polyarch.evidence.machines.topic import Found, Topic, Value
from polyarch.evidence.topics import topics
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results import outputs
from polyarch.experiment.results.base import ResultRecord, save
from polyarch.experiment.results.environment import Environment, environment
from polyarch.experiment.settings.paths import check_file
from polyarch.experiment.settings.resolve import make
from polyarch.report.document import Grid
from polyarch.report.figures import number
from polyarch.report.table import grid_lines


class Measured(ResultRecord, frozen=True, kw_only=True):
    """The answer to a question about machines."""

    topic: str
    question: str
    parameters: dict[str, Any]
    found: tuple[Found, ...]
    environment: Environment


def question_of(kind: type[Topic]) -> str:
    """The question of a topic."""
    return re.match(r"[^?]*\?", output.summary(kind))[0]  # type: ignore[index]


def answer_topic(name: str, parameters: Mapping[str, Any], json: str | None) -> int:
    """Show the stored answer, unless options ask for another.  Then measure, and print each part."""
    kind, values = topics()[name], {given.replace("-", "_"): value for given, value in parameters.items()}
    if unknown := [given for given in values if given not in kind.parameters]:
        known = ", --".join(p.option for p in kind.parameters.values())
        raise BadUse(f"unknown option --{unknown[0].replace('_', '-')}; {name} has --{known}")
    topic: Topic = make(kind, values)
    check_file("--json", json, outputs.RECORD)
    quiet, out = json == "-", output.console()
    found: list[Found] = []
    title, stored = f"[bold cyan]{name}[/]  {escape(question_of(kind))}\n", stored_topic(name) * (not values)
    if stored and not quiet:
        out.print(title)
        print_stored(stored, out)
        out.print(MEASURED_NOW)
    with output.progress(quiet=quiet) as tell:
        for part in topic.measure(tell):
            tell("", 0, None)
            if not quiet:
                if not (found or stored):
                    out.print(title)
                if is_stored(part.asks, grid_of(part), part.sentences, stored):
                    print_unchanged(part.asks, out)
                else:
                    _print(part, out)
            found.append(part)
    if json:
        result = Measured(
            topic=name, question=question_of(kind), parameters=topic.values, found=tuple(found),
            environment=environment(),
        )  # fmt: skip
        save(result, json)
    return 0


def grid_of(part: Found) -> Grid:
    """The table of a part of the answer."""
    names = tuple(part.rows[0])
    words = next((at for at, name in enumerate(names) if not isinstance(part.rows[0][name], str)), len(names))
    rows = [[_written(row[name]) for name in names] for row in part.rows]
    return Grid(part.asks, names, rows, texts=words)


def _print(part: Found, out: Console) -> None:
    out.print(*grid_lines(grid_of(part), out.width), sep="\n")
    out.print(escape(" ".join(part.sentences)), "\n")


def _written(value: Value) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    return "-" if value is None else value if isinstance(value, str) else number(value)
