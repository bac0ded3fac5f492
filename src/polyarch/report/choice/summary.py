"""The answer for a described application on one screen; ``--full`` and the page have the rest."""

from __future__ import annotations

import textwrap

from polyarch.experiment.results.choice import Choice, Sized, role_in_words
from polyarch.report.choice.advice import application_answer, essentials
from polyarch.report.choice.words import count_of, rate, scarcest
from polyarch.report.document import Document, Grid, Row
from polyarch.report.figures import counted, number

_LINES, _WIDTH = 23, 80
"""A terminal of the classic size, without the line of the prompt."""
_FRAME = 7
"""The title, three empty lines, the head of the table and its note."""
_FEWEST_ROLES, _MOST_ROLES = 5, 8
_MORE = "--full adds the steps to build it, other candidates and the assumptions."


def summary(choice: Choice) -> Document:
    """The choice, its price, its conditions, the runner-up, what to run, and as many hints as fit."""
    answer = choice.answer or application_answer(choice)
    title = f"{choice.job} at {rate(choice.rate_per_s)}"
    if choice.best is None:
        remarks = [*filter(None, answer[2:]), "--full says what limits each of the other architectures."]
        return Document(title=title, answer=answer[:2], remarks=remarks)
    required, optional = essentials(choice, choice.best)
    room = _LINES - _FRAME - sum(map(_height, [" ".join(answer[:3]), *required]))
    table = _roles(choice.best, min(_MOST_ROLES, max(_FEWEST_ROLES, room)))
    room -= len(table.rows)
    remarks = []
    for remark in optional:
        if _height(remark) <= room:
            remarks.append(remark)
            room -= _height(remark)
    return Document(
        title=title, answer=answer[:3], remarks=[*required, *remarks] or answer[3:4], brief=[table]
    )


def _height(remark: str) -> int:
    return len(textwrap.wrap(remark, _WIDTH - len("- "), break_on_hyphens=False))


def _roles(best: Sized, most: int) -> Grid:
    rows: list[Row] = []
    if best.architecture == "functions":
        rows.append(["functions", "on demand", f"{number(best.instances or 1)} at once", ""])
    names = [name for name in best.roles if name != "monitor" or len(best.roles) <= most]  # it has no load
    shown = names if len(names) <= most else names[: most - 1]
    for name in shown:
        role = best.roles[name]
        size = f"{count_of(role)} x {counted(role.cores, 'core')}"
        needs = ", ".join(f"{what} {count:,}" for what, count in sorted(role.needs.items(), reverse=True))
        shards = best.parameters.get("shards", 1)
        label = f"database ({shards:,} shards)" if name == "database" and shards > 1 else role_in_words(name)
        rows.append([label, size, scarcest(best, name), needs])
    if others := names[len(shown) :]:
        rows.append([f"{len(others)} more roles", number(sum(best.nodes[name] for name in others)), "", ""])
    titles = ["what to run", "machines", "at the peak", "each needs"][: 4 if any(r[3] for r in rows) else 3]
    return Grid("", titles, [row[: len(titles)] for row in rows], words=True, note=_MORE)
