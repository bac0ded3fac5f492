"""Which messages of a counterexample may be left out of its diagram.

Nobody knows which message is guilty, so only repeats are folded: heartbeats and gossip that say again what
the same link has just carried, between two processes that have heard nothing new since.  A stale message that
overwrites a new value is thus shown, however often it was sent before.  Only a story that is still far too
long loses more, beginning with its most frequent kind of message, and so does a long undisturbed opening.
"""

from __future__ import annotations

import dataclasses
import itertools
from collections import Counter
from collections.abc import Hashable, Iterable, Sequence

_LAST = 0.1
"""Seconds before a violation in which nothing new is folded: invariants are checked this often."""


@dataclasses.dataclass(frozen=True)
class Moment:
    """A message, or with no ``name`` any other event: an operation or a fault begins or ends."""

    at: float
    """When it took effect: a message's arrival."""
    source: str = ""
    target: str = ""
    name: str = ""
    content: Hashable = None
    """Equal for messages that say the same and have the same fate."""
    struck: bool = False
    """Whether a fault lost, delayed or duplicated it."""


def repeats(moments: Sequence[Moment]) -> set[int]:
    """The positions of the messages that tell their receiver nothing new."""
    found = set()
    latest: dict[tuple[str, str, str], tuple[Hashable, int]] = {}
    heard: dict[str, int] = {}  # the step at which each process last got news
    event = -1
    for step, place in enumerate(sorted(range(len(moments)), key=lambda place: moments[place].at)):
        m = moments[place]
        if not m.name:
            event = step
            continue
        link = m.source, m.target, m.name
        before = latest.get(link)
        if before is None or before[0] != m.content:
            heard[m.target] = step
        elif before[1] >= max(event, heard.get(m.source, -1), heard.get(m.target, -1)):
            found.add(place)
        latest[link] = m.content, step
    return found


def chatter(moments: Sequence[Moment], folded: set[int], most: int) -> set[int]:
    """Further positions to fold until about ``most`` remain.  Messages that a fault struck stay, and so do
    the last ones before the end."""
    end = max((m.at for m in moments if not m.name), default=0.0)
    spare = [
        place
        for place, m in enumerate(moments)
        if m.name and place not in folded and not m.struck and m.at < end - _LAST
    ]
    more: set[int] = set()
    for name, _ in Counter(moments[place].name for place in spare).most_common():
        if len(moments) - len(folded) - len(more) <= most:
            break
        more.update(place for place in spare if moments[place].name == name)
    return more


def prelude(moments: Sequence[Moment], folded: set[int], most: int) -> set[int]:
    """The positions of the messages before the first operation or fault, except for the last ``most``."""
    first = next((place for place, m in enumerate(moments[:-1]) if not m.name), 0)
    return set([place for place in range(first) if place not in folded][:-most])


def runs(count: int, folded: set[int]) -> Iterable[tuple[bool, list[int]]]:
    """The positions in stretches that are folded or not; a single message is never worth a fold."""
    for hidden, stretch in itertools.groupby(range(count), folded.__contains__):
        places = list(stretch)
        yield hidden and len(places) > 1, places
