"""Draws the story of a failing schedule, with a column for each process: as text, and as a picture."""

from __future__ import annotations

import itertools
import textwrap
from collections.abc import Iterator, Sequence
from html import escape

from polyarch.report.counterexample.story_lines import Story

_MARKS = {"operation": "○", "answer": "●", "fault": "✗", "healed": "✓", "arrival": "▼", "exception": "!"}

_Layout = tuple[tuple[str, str], dict[str, int], int]
"""Two lines of headings (roles and numbers), the position of each process that fits, and the width."""


def natural(name: str) -> tuple[str, int]:
    """A process's role and number, so that ``server-10`` is sorted after ``server-9``."""
    stem, _, number = name.rpartition("-")
    return (stem, int(number)) if number.isdigit() else (name, 0)


# -- in the terminal ---------------------------------------------------------------------------------------


def _columns(names: Sequence[str], room: int) -> _Layout:
    """The roomiest layout in which as many processes fit as in any."""
    widths = range(max(3, min(8, room // len(names))), 2, -1)
    layouts = [_layout(names, room, wide, letters) for letters in (14, 8, 5, 3) for wide in widths]
    return max(layouts, key=lambda layout: len(layout[1]))


def _layout(names: Sequence[str], room: int, wide: int, letters: int) -> _Layout:
    """``wide``: the least width of a column; ``letters``: so many of a role's name have room."""
    split = [("client", 0) if name == "client" else natural(name) for name in names]
    roles, numbers, place = "", "", dict[str, int]()
    for role, group in itertools.groupby(zip(names, split), lambda column: column[1][0]):
        members = list(group)
        each = max(wide, len(str(members[-1][1][1])) + 1, -(-(min(len(role), letters) + 1) // len(members)))
        for name, (_, number) in members:
            if len(numbers) + each <= room or len(place) < 2:
                place[name] = len(numbers) + each // 2
                numbered = name != role or role == "client"
                numbers += f"{number if numbered else '':>{each // 2 + 1}}".ljust(each)
        span = len(numbers) - len(roles)
        roles += role.center(span) if len(role) < span - 1 else role[: max(0, span - 1)].ljust(span)
    return (roles, numbers), place, len(numbers)


def diagram(story: Story, width: int = 140) -> Iterator[tuple[str, str]]:
    """A space-time diagram with a column for each process, line by line with the kind of each line."""
    if not story.columns:
        return
    digits = max([9, *(len(f"{event.time:.4f}") for event in story.events)])
    headings, place, size = _columns(story.columns, width - 35 - digits)
    yield from (("head", f"{'':{digits}} {heading}") for heading in headings)
    lives = "".join("│" if at in place.values() else " " for at in range(size))
    for event in story.events:
        line = list(lives)
        a, b = place.get(event.source), place.get(event.target)
        lost = event.kind == "message" and event.arrival is None
        text = event.text + f"  LOST{event.loss and ': '}{event.loss}" * lost
        if event.kind == "message" and a is not None and b is not None and a != b:
            step = 1 if b > a else -1
            for at in range(a + step, b, step):
                line[at] = "─"
            line[a] = "●"
            if event.arrival is None:
                line[b - step] = "✗"
            else:
                line[b] = "▶" if step > 0 else "◀"
        elif event.kind == "message" and (a is None or b is None):
            text = f"{event.source} → {event.target}: {text}"
        elif event.kind in ("operation", "answer") and a is None:
            text = f"{event.source}: {text}"
        elif a is not None:
            line[a] = _MARKS.get(event.kind, "·")
        elif event.kind in ("fault", "healed", "violation"):
            line = ["═" if c == " " else c for c in line]
        if event.contradicts and event.kind == "answer":
            text += "   ◀══ contradicts"
        kind = "contradicts" if event.contradicts else "lost" if lost else event.kind
        first, *more = _wrapped(text, max(20, width - size - 3 - digits))
        yield kind, f"{event.time:{digits}.4f} {''.join(line)}  {first}"
        yield from ((kind, f"{'':{digits}} {lives}  {rest}") for rest in more)


def _wrapped(text: str, width: int) -> list[str]:
    return textwrap.wrap(text, width, subsequent_indent="  ", break_on_hyphens=False) or [""]


# -- as a picture ------------------------------------------------------------------------------------------

_ROW = 22
_COLOURS = {
    "fault": "#b35900",
    "healed": "#2e7d32",
    "violation": "#b00020",
    "exception": "#b00020",
    "several": "#777",
}


def picture(story: Story) -> str:
    """Time runs downwards, one step for each event and arrival; arrows end where the message arrived."""
    times = [e.time for e in story.events]
    arrivals = {e.arrival for e in story.events if e.arrival is not None}.difference(times)
    latest = itertools.accumulate(times, max)
    moments = sorted([*zip(latest, itertools.count(), times), *((at, -1, at) for at in arrivals)])
    tops = {place: 50 + i * _ROW for i, (_, place, _) in enumerate(moments)}
    y = {time: 50 + i * _ROW for i, (_, _, time) in reversed(list(enumerate(moments)))}
    gap = max(90, min(190, 760 // max(1, len(story.columns))))
    x = {name: 90 + gap // 2 + i * gap for i, name in enumerate(story.columns)}
    right = 90 + gap * len(story.columns)
    height = 80 + len(moments) * _ROW
    out = [f'<svg viewBox="0 0 {right + 460} {height}" width="{right + 460}" role="img">']
    out.append(
        '<defs><marker id="to" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="8" markerHeight="8" '
        'orient="auto"><path d="M0 0 8 4 0 8z" fill="#1565c0"/></marker></defs>'
    )
    for name, at in x.items():
        out.append(f'<text x="{at}" y="20" text-anchor="middle" font-weight="600">{escape(name)}</text>')
        out.append(f'<line x1="{at}" y1="30" x2="{at}" y2="{height - 20}" stroke="#bbb"/>')
    for place, event in enumerate(story.events):
        top = tops[place]
        a, b = x.get(event.source), x.get(event.target)
        title = f"<title>{event.time:.6f} s  {escape(event.text)}</title>"
        if event.kind == "message" and a is not None and b is not None:
            if event.arrival is None:
                style = 'stroke="#b00020" stroke-dasharray="4 3"'
                end_x, end_y = b - 15 if b > a else b + 15, top + _ROW // 2
                out.append(f'<text x="{end_x}" y="{end_y + 4}" fill="#b00020" text-anchor="middle">✗</text>')
            else:
                style, end_x, end_y = 'stroke="#1565c0" marker-end="url(#to)"', b, max(top, y[event.arrival])
            out.append(f'<line x1="{a}" y1="{top}" x2="{end_x}" y2="{end_y}" {style}>{title}</line>')
            out.append(_label(right, top, f"{event.source} → {event.target} {event.text}", "", event.time))
            continue
        colour = "#b00020" if event.contradicts else _COLOURS.get(event.kind, "")
        if event.kind in ("fault", "healed", "violation"):
            out.append(
                f'<line x1="80" y1="{top}" x2="{right}" y2="{top}" stroke="{colour}" stroke-width="1.5"/>'
            )
        if a is not None:
            fill = colour or "#1565c0"
            out.append(f'<circle cx="{a}" cy="{top}" r="5" fill="{fill}">{title}</circle>')
        text = f"{event.source}: {event.text}" if event.kind in ("operation", "answer") else event.text
        out.append(_label(right, top, text, colour, event.time))
    return "".join([*out, "</svg>"])


def _label(x: int, y: float, text: str, colour: str, time: float) -> str:
    """The text of a line, preceded by its time."""
    stamp = f'<text x="70" y="{y + 4}" text-anchor="end" fill="#888">{time:.4f}</text>'
    fill = f' fill="{colour}" font-weight="600"' if colour else ""
    return f'{stamp}<text x="{x + 8}" y="{y + 4}"{fill}>{escape(_short(text, 80))}</text>'


def _short(text: str, most: int = 60) -> str:
    return text if len(text) <= most else text[: most - 1] + "…"
