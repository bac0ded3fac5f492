"""Documents as HTML pages: a single file that can be mailed and printed, works without scripts, and supports
dark mode and small screens.  Notebooks show the same content without the surrounding page.
"""

from __future__ import annotations

import base64
from collections.abc import Iterable, Sequence
from html import escape
from importlib.resources import files
from pathlib import Path

from polyarch.core.records import Record
from polyarch.experiment.results import outputs
from polyarch.experiment.results.base import dumps
from polyarch.experiment.results.files import write_file
from polyarch.report.document import Cell, Document, Grid, Picture

_NARROW = 3
"""The most columns of a table that fits a phone."""
_HEADLINE = 300
"""The most characters of an answer that is set in large type."""


def write_page(
    document: Document, record: Record, folder: str | Path, foot: str = "", content: str = ""
) -> Path:
    """Write the page into ``folder``, which is created if necessary, and return its path.  It contains the
    ``record``.  ``content``: HTML in place of the document's own."""
    name = f"{type(record).__name__.lower().removesuffix('record')}.json"
    data = base64.b64encode(dumps(record).encode()).decode()
    link = f'<a download="{name}" href="data:application/json;base64,{data}">{name}</a>'
    page = Path(folder) / "index.html"
    body = f"{content or elements(document)}<footer><p>{escape(foot)}</p><p>All figures: {link}</p></footer>"
    write_file(page, whole_page(document.title, body), outputs.PAGE)
    return page


def whole_page(title: str, body: str) -> str:
    """A self-contained page."""
    return (
        '<!doctype html><html lang="en"><head><meta charset="utf-8">'
        '<meta name="viewport" content="width=device-width, initial-scale=1">'
        f"<title>{escape(title)} · Polyarch</title><style>{_style()}</style></head>"
        f'<body class="polyarch page">{body}</body></html>\n'
    )


def framed(body: str) -> str:
    """The content for a notebook."""
    return f'<div class="polyarch"><style>{_style()}</style>{body}</div>'


def _style() -> str:
    return (files("polyarch.report") / "page.css").read_text(encoding="utf-8")


def elements(document: Document) -> str:
    """The answer, its basis, the charts, and the folded details."""
    d = document
    parts = [f"<header><h1>{escape(d.title)}</h1><p>{escape(d.about)}</p></header>"]
    parts += [f'<p class="bad">Warning: {escape(text)}.</p>' for text in d.warnings]
    start = len(parts)
    if d.opening is not None:
        parts.append(f'<section class="opening">{picture_element(d.opening)}</section>')
    if any(d.answer):
        parts.append(_answer_element(d.answer))
    pictures = (
        [f'<section class="pictures">{"".join(map(picture_element, d.pictures))}</section>']
        if d.pictures
        else []
    )
    if d.remarks:
        remarks = "".join(f"<li>{escape(remark)}</li>" for remark in d.remarks)
        parts[-1] = f"<div>{parts[-1]}<ul>{remarks}</ul></div>"
        parts[start:] = ['<div class="review">', *parts[start:], *pictures, "</div>"]
        pictures = []
    if d.gallery:
        parts.append(f'<section class="gallery">{"".join(map(picture_element, d.gallery))}</section>')
        parts.append(f"<p><small>{escape(d.gallery_key)}</small></p>")
    parts += [grid_element(grid, stacks=True) for grid in d.wide_brief or d.brief]
    parts += [f"<pre><code>{escape(line)}</code></pre>" for line in d.commands]
    parts += pictures
    if d.source:
        parts.append(f"<h2>The description</h2><pre><code>{escape(d.source)}</code></pre>")
    if d.more_pictures:
        charts = f'<section class="pictures">{"".join(map(picture_element, d.more_pictures))}</section>'
        parts.append(folded("More charts", charts))
    for grid in filter(lambda grid: grid.rows, d.details):
        parts.append(folded(grid.title, table_element(grid, stacks=True)))
    return "\n".join([*parts, *(f"<p><small>{escape(note)}</small></p>" for note in d.notes)])


def _answer_element(sentences: Sequence[str]) -> str:
    """An answer in large type.  Of a long one, that is only the first sentence, and the others are a list."""
    first, *others = filter(None, sentences)
    if len(" ".join(sentences)) <= _HEADLINE:
        return f'<p class="answer">{escape(" ".join([first, *others]))}</p>'
    size = " data-long" if len(first) > _HEADLINE else ""
    items = "".join(f"<li>{escape(sentence)}</li>" for sentence in others)
    rest = f'<ul class="further">{items}</ul>' if others else ""
    return f'<p class="answer"{size}>{escape(first)}</p>{rest}'


def folded(title: str, content: str) -> str:
    """HTML that opens on a click; nothing if it is empty."""
    return f"<details><summary>{escape(title)}</summary>{content}</details>" if content else ""


def picture_element(picture: Picture) -> str:
    """A drawing with its title and its note."""
    title = f"<h3>{escape(picture.title)}</h3>" if picture.title else ""
    return (
        f'<figure class="{"wide" if picture.wide else ""}">{title}{picture.svg}'
        f"<figcaption>{escape(picture.note)}</figcaption></figure>"
    )


def grid_element(grid: Grid, *, stacks: bool = False) -> str:
    """A table with its title."""
    return (f"<h2>{escape(grid.title)}</h2>" if grid.title else "") + table_element(grid, stacks=stacks)


def table_element(grid: Grid, *, stacks: bool = False) -> str:
    """A table without its title.  ``stacks``: on a phone, each row of a wide table becomes a block, in which
    each cell has the name of its column."""
    stacks = stacks and len(grid.names) > _NARROW and any(grid.names)

    def cells(tag: str, row: Iterable[str | Cell]) -> str:
        made = []
        for at, cell in enumerate(row):
            text, tone = (cell, "") if isinstance(cell, str) else cell
            number = "number " * (at >= grid.texts and not grid.words)
            named = stacks and tag == "td" and 0 < at < len(grid.names)
            name = f' data-name="{escape(grid.names[at])}"' if named else ""
            made.append(
                f'<{tag} class="{number}{tone}"{name}>{escape(text)}</{tag}>'.replace(' class=""', "")
            )
        return "".join(made)

    head = f"<thead><tr>{cells('th', grid.names)}</tr></thead>" if any(grid.names) else ""
    body = "\n".join(f"<tr>{cells('td', row)}</tr>" for row in grid.rows)
    best = any(isinstance(cell, Cell) and cell.tone == "best" for row in grid.rows for cell in row)
    note = grid.note
    if best:  # a note about the terminal's asterisk does not apply
        note = note.partition("* best")[0].strip() if not note.startswith("*") else ""
        note = f"{note} Green and bold: the best, or not distinguishable from it.".lstrip()
    note = f"<p><small>{escape(note).replace(chr(10), '<br>')}</small></p>" if note else ""
    table = '<table class="stacks">' if stacks else "<table>"
    return f'<div class="scroll">{table}{head}<tbody>\n{body}\n</tbody></table></div>{note}'
