"""The content of a report, from the answer to the details, for terminals, notebooks and pages."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple


class Cell(NamedTuple):
    """A text with a meaning that is not shown by colour alone."""

    text: str
    tone: str = ""
    """``best``, ``good``, ``bad``, ``quiet``, or ``bar`` for a bar of characters."""


Row = Sequence[str | Cell]


@dataclass(frozen=True)
class Grid:
    """A table."""

    title: str
    names: Sequence[str]
    """Column titles."""
    rows: Sequence[Row]
    texts: int = 1
    """Number of columns with words on the left; the others are figures, unless ``words`` is set."""
    words: bool = False
    note: str = ""
    folds: bool = False
    """Whether to wrap the names on the left instead of moving some figures below the others."""


@dataclass(frozen=True)
class Picture:
    """A drawing as SVG, without scripts or style sheets."""

    title: str
    note: str
    svg: str
    wide: bool = False


@dataclass(frozen=True, kw_only=True)
class Document:
    """Each part may be empty."""

    title: str
    about: str = ""
    """The conditions of the measurement."""
    answer: Sequence[str] = ()
    """The answer in a sentence or two."""
    warnings: Sequence[str] = ()
    """Reasons why the figures may be unreliable."""
    opening: Picture | None = None
    """The picture that a page begins with."""
    gallery: Sequence[Picture] = ()
    """Drawings that a page shows side by side below the answer."""
    gallery_key: str = ""
    brief: Sequence[Grid] = ()
    wide_brief: Sequence[Grid] = ()
    """What a page shows instead of ``brief``, because it has room for more columns."""
    pictures: Sequence[Picture] = ()
    more_pictures: Sequence[Picture] = ()
    """Charts that are folded."""
    details: Sequence[Grid] = ()
    """Details, which are folded on a page, and shown in a terminal only on demand."""
    notes: Sequence[str] = ()
    commands: Sequence[str] = ()
    """What to run next: lines that can be copied."""
    remarks: Sequence[str] = ()
    """What the answer rests on.  With them the answer comes first, and on a page the charts follow it."""
    source: str = ""
    """The description that was answered, for a page."""
