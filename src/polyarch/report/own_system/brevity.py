"""Fits the answers of ``break`` and ``run`` on one screen, however large the application is."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from rich.console import RenderableType

from polyarch.report.own_system.shortening import height

LINES, COLUMNS = 48, 100
"""With the lines that the command adds, they are at most 50.  A narrower terminal gets the same words."""


class Room(NamedTuple):
    """How much of each part a short answer has.  What is left out is counted."""

    explained: int = 3
    """The worst findings."""
    detailed: int = 3
    """Those of them that also get their whole story and their advice."""
    named: int = 6
    """Further errors that get a headline, and warnings that get a line."""
    has_replays: bool = True
    """Whether each headline comes with its command."""
    rows: int = 10
    reasons: int = 3
    """For question marks."""
    notes: int = 12
    paragraph: int = 6
    """The most lines of any text."""


_CUTS: tuple[dict[str, Any], ...] = (
    {"named": 3, "notes": 6},
    {"detailed": 1},
    {"has_replays": False, "rows": 6},
    {"reasons": 2, "notes": 3, "paragraph": 4},
    {"named": 1, "reasons": 1, "notes": 1},
    {"named": 0, "rows": 4, "notes": 0},
    {"detailed": 0, "paragraph": 3},
    {"explained": 2},
    {"explained": 1},
)
"""Each comes on top of those before it."""


def room_for(answer: Callable[[Room, int], Iterable[RenderableType]]) -> Room:
    """The largest in which an answer fits.  ``answer`` also takes the width."""
    room = Room()
    for smaller in _CUTS:
        if height(answer(room, COLUMNS), COLUMNS) <= LINES:
            break
        room = room._replace(**smaller)
    return room
