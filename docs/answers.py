"""Measures the answers in docs/answers, which the site shows: ``make answers``, ``docs/answers.py NAME …``.

Without names it measures those that are missing, so it can be interrupted and continued.  Comparisons are
stored with those of ``polyarch claims``, so rewording an answer needs no new measurement.
"""

from __future__ import annotations

import os
import platform
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

from polyarch.cli.answer import Seen, answered
from polyarch.cli.topics import grid_of
from polyarch.evidence.answers import answers_of
from polyarch.evidence.measure import compared
from polyarch.evidence.subjects import SUBJECTS
from polyarch.evidence.tables import answer_grid
from polyarch.evidence.topics import topics
from polyarch.experiment import catalogue
from polyarch.report.document import Grid

FOLDER = Path(__file__).parent / "answers"
KINDS = "none,container,vm"


def main() -> None:
    """Write a file for each architecture and topic."""
    files = {name: FOLDER / f"{name}.md" for name in catalogue.architectures()}
    files |= {name: FOLDER / "topics" / f"{name}.md" for name in (*SUBJECTS, "isolation", "transparency")}
    for name in sys.argv[1:] or [name for name, file in files.items() if not file.exists()]:
        print(name, flush=True)
        files[name].parent.mkdir(exist_ok=True)
        files[name].write_text("\n".join(about_machines(name) if name in topics() else answer(name)))


def about_machines(name: str) -> Iterator[str]:
    """The answer to a question about machines, as measured on this one."""
    options = {"kinds": KINDS} if name == "isolation" else {}
    parts = list(topics()[name](**options).measure(lambda *_: None))
    yield f"**{parts[0].sentences[0]}**\n"
    for part in parts:
        yield f"### {part.asks}\n"
        yield from table(grid_of(part))
        yield f"{' '.join(part.sentences)}\n"
    yield origin("Measured", f"{name} --kinds {KINDS}") if options else origin("Simulated with seed 0", name)


def origin(how: str, name: str) -> str:
    """The last line of an answer."""
    machine = f"{os.cpu_count()} cores, {platform.system()} {platform.machine()}"
    return f"*{how} on {datetime.now(UTC).date()} by `polyarch answer {name}` ({machine}).*\n"


def answer(name: str) -> Iterator[str]:
    """The answer to the question of an architecture or a subject, in Markdown."""
    shown = SUBJECTS[name].shown if name in SUBJECTS else answers_of(catalogue.architecture(name))
    results = [(one, compared(one, seed=0)) for one in shown]
    seen = [answered(*result) for result in results]
    in_short = SUBJECTS[name].in_short if name in SUBJECTS else 1
    yield f"**{' '.join(one.sentences[0] for one in seen[:in_short])}**\n"
    for one, result in zip(seen, results):
        yield from section(one, answer_grid(*result))
    how = "Simulated" if all("--on sim" in one.command for one in seen) else "Measured"
    yield origin(f"{how} with seed 0", name)


def section(seen: Seen, grid: Grid) -> Iterator[str]:
    """One question, with its figures and the command that measures them again."""
    yield f"### {seen.asks}\n"
    yield from table(grid)
    yield f"{' '.join(seen.sentences)}\n"
    for title, lines in ("For", seen.pros), ("Against", seen.cons):
        if lines:
            yield "\n".join([f"{title}:\n", *(f"- {line}" for line in lines), ""])
    yield f"```text\n{seen.command}\n```\n"  # indented, it would belong to the list above


def table(grid: Grid) -> Iterator[str]:
    """A table in Markdown."""
    aligned = ["---" if at < grid.texts else "---:" for at in range(len(grid.names))]
    for row in grid.names, aligned, *grid.rows:
        yield "| " + " | ".join(str(cell).replace("|", "\\|") for cell in row) + " |"
    yield ""


if __name__ == "__main__":
    main()
