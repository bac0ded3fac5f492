"""Shows the answers of ``docs/answers`` in a terminal, laid out like those that are measured now."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Sequence
from dataclasses import replace

from rich.console import Console
from rich.text import Text

from polyarch.cli.bundled import bundled
from polyarch.core import Architecture
from polyarch.experiment import catalogue
from polyarch.report.document import Grid
from polyarch.report.table import grid_lines

MEASURED_NOW = "\n[bold cyan]Measured now[/]  Ctrl-C stops this; --stored skips it.\n"


def stored_answer(kind: type[Architecture]) -> str:
    """The stored answer in Markdown.  It is empty for a user's own architecture, whatever its name is."""
    file = bundled("docs/answers") / f"{kind.name}.md"
    if catalogue.architectures().get(kind.name) is not kind or not file.is_file():
        return ""
    return file.read_text(encoding="utf-8")


def stored_topic(name: str) -> str:
    """The stored answer for a topic that is not an architecture; empty if there is none."""
    file = bundled("docs/answers") / "topics" / f"{name}.md"
    return file.read_text(encoding="utf-8") if file.is_file() else ""


def print_stored(text: str, out: Console) -> None:
    """Print an answer as ``docs/answers.py`` wrote it: the gist, the questions, and how it was measured."""
    gist, *blocks, origin = text.strip().split("\n\n")
    origin = origin.strip("*").replace("`", "")
    out.print(Text.assemble(("Stored answer", "bold cyan"), "  ", origin), "", sep="\n")
    for block in blocks:
        lines = block.splitlines()
        if block.startswith("### "):
            out.print(Text(block.removeprefix("### "), "bold"))
        elif block.startswith("|"):
            print_grid(_grid(lines), out)
        elif block.startswith("```"):
            out.print(Text(f"\n  {lines[1]}\n"), soft_wrap=True)
        elif block.startswith("- "):
            for line in lines:
                out.print(
                    Text(textwrap.fill(line, out.width, initial_indent="   ", subsequent_indent="     "))
                )
        else:
            out.print(Text(block))
    out.print(Text.assemble(("In short (stored)", "bold"), "  ", gist.strip("*")))


def is_stored(asks: str, grid: Grid, sentences: Sequence[str], text: str) -> bool:
    """Whether a stored answer has this question with the same table and the same sentences."""
    section = text.partition(f"### {asks}\n\n")[2].partition("\n### ")[0]
    table, _, rest = section.partition("\n\n")
    if not table.startswith("|"):
        return False
    return _cells(_grid(table.splitlines())) == _cells(grid) and all(said in rest for said in sentences)


def print_unchanged(asks: str, out: Console) -> None:
    """Print a question whose measurement has confirmed the stored answer."""
    out.print(Text(asks, "bold"))
    out.print("The figures are the same as those above.\n")


def _cells(grid: Grid) -> list[list[str]]:
    return [list(grid.names), *([c if isinstance(c, str) else c.text for c in row] for row in grid.rows)]


def print_grid(grid: Grid, out: Console) -> None:
    """Print the table of an answer; long headings and labels are wrapped if it is too wide."""
    rows = _cells(grid)
    if sum(max(map(len, column)) + 3 for column in zip(*rows)) > out.width + 1:
        names, *body = (
            [textwrap.fill(text, 16 if at else 12, break_long_words=False) for text in row]
            for at, row in enumerate(rows)
        )
        grid = replace(grid, names=names, rows=body)
    out.print(*grid_lines(grid, out.width), sep="\n")


def _grid(lines: list[str]) -> Grid:
    names, rule, *rows = (
        [cell.strip().replace("\\|", "|") for cell in re.split(r"(?<!\\)\|", line)[1:-1]] for line in lines
    )
    return Grid("", names, rows, texts=rule.count("---"))
