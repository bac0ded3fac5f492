"""A node's part of the picture that the viewer draws.

    class Peer(Node):
        def picture(self) -> Picture:
            return Picture(ring=self.id / 256, links={"successor": self.next}, state={"keys": len(self.keys)})

The method is called only in runs that are recorded or watched, after each event of the node.  It must not
change anything, nor draw random numbers.
"""

from __future__ import annotations

import dataclasses
import functools
import inspect
import math
from collections.abc import Iterable, Mapping, Sequence, Set
from typing import Any

from polyarch.core.messages import schema_of
from polyarch.core.records import Record

_MOST_CELLS = 256
_LONGEST_TEXT = 120
MOST_DELIVERED = 128
"""The number of a node's latest deliveries that a picture holds."""


class Cells(Record, omit_defaults=True):
    """A row of cells, such as the end of a log or the pieces of a file."""

    name: str
    values: Sequence[int | bool]
    """Numbers are written into their cells.  ``True`` fills a cell; ``False`` and 0 leave it empty."""
    first: int = 0
    """The number of the first cell, by which the rows of all nodes are aligned."""
    settled: int | None = None
    """The number of the last cell that is final, such as a commit index.  Later cells are only outlined."""


@dataclasses.dataclass(frozen=True, kw_only=True, slots=True)
class Picture:
    """Where a node stands in the viewer, which links it holds, and a little of its state."""

    ring: float | None = None
    """Its position on a ring, from 0 to 1."""
    owns: tuple[float, float] | None = None
    """The arc of the ring for which it is responsible, clockwise."""
    group: str = ""
    """The region or cluster in which it stands."""
    role: str = ""
    """What it is at the moment, such as ``leader``.  A change is an event."""
    because: str = ""
    """Why it has this role.  By default, the event names the message that caused it."""
    links: Mapping[str, Any] = dataclasses.field(default_factory=dict)
    """Its links by their name in the singular: an address, several addresses, or None.  An object with an
    ``address`` counts as one.  Links are always drawn, and a change is an event."""
    knows: Mapping[str, Any] = dataclasses.field(default_factory=dict)
    """Further links, such as a routing table, which are drawn while the node is selected."""
    state: Mapping[str, object] = dataclasses.field(default_factory=dict)
    """Values by name.  The first is written on or beside the node if there is room."""
    cells: Cells | None = None
    news: str = ""
    """What it did last that neither its role nor its links show, such as ``gives up on worker-3``.  A change
    is an event."""
    fleeting: bool = False
    """Whether its role changes all the time, as that of a token's holder does.  Then a change is no event."""
    delivered: Sequence[int] = ()
    """The numbers of the latest messages that it has delivered, in order, if each is meant for all nodes.
    The headline then counts the messages that some node has missed."""


class Snapshot(Record, omit_defaults=True):
    """A ``Picture`` as plain values, which later changes of the node do not affect."""

    ring: float | None = None
    owns: tuple[float, float] | None = None
    group: str = ""
    role: str = ""
    because: str = ""
    links: dict[str, str | tuple[str, ...]] = {}
    knows: dict[str, str | tuple[str, ...]] = {}
    state: dict[str, str] = {}
    cells: Cells | None = None
    news: str = ""
    fleeting: bool = False
    delivered: tuple[int, ...] = ()


def has_picture(node: object) -> bool:
    """Whether a node declares a picture.  A field or a message with that name is something else."""
    kind: type = type(node)
    return _declares_picture(kind)


@functools.lru_cache(maxsize=1000)
def _declares_picture(kind: type) -> bool:
    method = getattr(kind, "picture", None)
    if not inspect.isfunction(method) or "picture" in schema_of(kind).methods:
        return False
    return not inspect.iscoroutinefunction(method) and len(inspect.signature(method).parameters) == 1


def snapshot_of(node: Any) -> Snapshot:
    """The present picture of a node.  A mistake in it is shown as the node's state, and spares the run."""
    try:
        picture = node.picture()
        if not isinstance(picture, Picture):
            raise TypeError(f"it returned {type(picture).__name__}, not a Picture")
        return Snapshot(
            ring=None if picture.ring is None else _position(picture.ring),
            owns=None if picture.owns is None else (_position(picture.owns[0]), _position(picture.owns[1])),
            group=str(picture.group),
            role=str(picture.role),
            because=str(picture.because),
            links={str(name): _addresses(to) for name, to in picture.links.items()},
            knows={str(name): _addresses(to) for name, to in picture.knows.items()},
            state={str(name): _text(str(name), value) for name, value in picture.state.items()},
            cells=None if picture.cells is None else _copied(picture.cells),
            news=_masked("", str(picture.news)[:1000]),
            fleeting=bool(picture.fleeting),
            delivered=tuple(map(int, picture.delivered[-MOST_DELIVERED:])),
        )
    except Exception as error:
        return Snapshot(state={"picture() failed": _masked("", f"{type(error).__name__}: {error}")})


def _position(value: float) -> float:
    if not math.isfinite(value):
        raise ValueError(f"a position on the ring must be from 0 to 1, not {value}")
    return round(float(value) % 1, 7)


def _addresses(to: Any) -> str | tuple[str, ...]:
    if to is None:
        return ""
    if isinstance(to, str) or not isinstance(to, Iterable):
        return _address(to)
    found = dict.fromkeys(_address(node) for node in to if node is not None)
    return tuple(sorted(found) if isinstance(to, Set) else found)


def _address(node: Any) -> str:
    return node if isinstance(node, str) else str(node.address)


def _text(name: str, value: object) -> str:
    if value is None:
        return "none"
    if isinstance(value, bool):
        return "yes" if value else "no"
    return _masked(name, f"{value:.4g}" if isinstance(value, float) else str(value)[:1000])


@functools.lru_cache(maxsize=4096)
def _masked(name: str, text: str) -> str:
    """A text without secrets.  It is cut afterwards, because a cut could disguise a secret."""
    from polyarch.core.redaction import redacted_field  # only recorded runs pay for its patterns

    text = redacted_field(name, text)
    return text if len(text) <= _LONGEST_TEXT else text[: _LONGEST_TEXT - 1] + "…"


def _copied(cells: Cells) -> Cells:
    """The last cells of a row."""
    skipped = max(0, len(cells.values) - _MOST_CELLS)
    values = tuple(value if isinstance(value, bool) else int(value) for value in cells.values[skipped:])
    settled = None if cells.settled is None else int(cells.settled)
    return Cells(str(cells.name), values, int(cells.first) + skipped, settled)
