"""Which messages of a counterexample may be left out of its diagram.

Nobody knows which message is guilty, so only repeats are folded: heartbeats and gossip that say again what
the same link has just carried, between two processes that have heard nothing new since.  A stale message that
overwrites a new value is thus shown, however often it was sent before.  Only a story that is still far too
long loses more: first what has no bearing on the violation, then its most frequent kinds of message.  A long
undisturbed opening is folded too.
"""

from __future__ import annotations

import dataclasses
import enum
import itertools
import re
from collections.abc import Hashable, Sequence

_LAST = 0.1
"""Seconds before a violation in which nothing new is folded: invariants are checked this often."""
_SERIES = 6
"""A number must rise this often on a link to be taken for a counter or a clock."""
_NUMBER = re.compile(r"(?<![\w-])(\d+(?:\.\d+)?)")


class Bearing(enum.IntEnum):
    """How closely a message is tied to the evidence of the violation."""

    ASIDE = -1
    """It concerns another key, or an audit that the violation does not need."""
    UNKNOWN = 0
    RELATED = 1
    """It concerns the key of a suspect operation, and is sent during that operation."""
    SUSPECT = 2
    """The client of an operation that the evidence names sends it to several processes."""


@dataclasses.dataclass(frozen=True)
class Moment:
    """A message, or with no ``name`` any other event: an operation or a fault begins or ends."""

    at: float
    """When it took effect: a message's arrival."""
    source: str = ""
    """A message's sender, or what another event changes; empty if that may be any process."""
    target: str = ""
    name: str = ""
    content: Hashable = None
    """Equal for messages that say the same and have the same fate."""
    struck: bool = False
    """Whether a fault lost, delayed or duplicated it."""
    pinned: bool = False
    """Whether it is never folded."""
    inert: bool = False
    """Whether it was lost or refused, and so brings no news."""
    exchange: Hashable = None
    """Equal for a call and its answers."""
    shape: str = ""
    """Its request without the numbers, which tells an empty heartbeat from one that carries data."""
    topic: str = ""
    """For a client's request and its answer: what is asked.  A client may retry several side by side."""
    bearing: Bearing = Bearing.UNKNOWN

    @property
    def asks(self) -> bool:
        return self.name == self.method

    @property
    def method(self) -> str:
        return self.name.removesuffix(" reply")


def shape(text: str) -> str:
    """A message's content without its numbers."""
    return _NUMBER.sub("\0", text)


def uncounted(texts: Sequence[str]) -> list[str]:
    """A link's messages of one shape, without the numbers that rise in nearly every message.  The last
    message keeps them, and so does one in which they do not rise."""
    parts = [_NUMBER.split(text) for text in texts]
    for field in range(1, min(map(len, parts)), 2):
        rising = [b for a, b in itertools.pairwise(parts[:-1]) if float(a[field]) < float(b[field])]
        if len(rising) >= max(_SERIES, 0.9 * (len(parts) - 2)):
            for one in rising:
                one[field] = "\0"
    return ["".join(one) for one in parts]


def repeats(moments: Sequence[Moment]) -> set[int]:
    """The positions of the messages that tell their receiver nothing new, and follow their original."""
    found = set()
    latest: dict[tuple[str, ...], tuple[Hashable, int, int]] = {}
    prompted: dict[str, int] = {}  # the step of each process's last event or new request; "" stands for all
    heard: dict[str, list[tuple[int, Hashable]]] = {}  # each process's last two pieces of news
    for step, place in enumerate(sorted(range(len(moments)), key=lambda place: moments[place].at)):
        m = moments[place]
        if not m.name:
            prompted[m.source] = step
            continue
        link, said = (m.source, m.target, m.name, m.topic), (m.name, m.content)
        former, then, original = latest.get(link, (None, -1, -1))
        latest[link] = said, step, place
        news = [one for one in heard.get(m.target, ()) if one[1] != said][-1:]
        changes = [prompted.get(name, -1) for name in ("", m.source, m.target)] + [at for at, _ in news]
        if former == said and original < place and then >= max(changes):
            found.add(place)
        elif not m.inert and (former != said or (m.topic and m.asks)):
            heard[m.target] = [*news, (step, said)]
            if m.asks:
                prompted[m.target] = step
    return found


def chatter(moments: Sequence[Moment], folded: set[int], most: int) -> set[int]:
    """Further positions to fold until about ``most`` remain.  Messages that a fault struck stay, and so do
    the last ones before the end and the last ones that the evidence points to."""
    end = max((m.at for m in moments if not m.name), default=0.0)
    spare = [place for place, m in enumerate(moments) if m.name and place not in folded and not m.struck]
    ranked = sorted((moments[place].bearing, place) for place in spare if moments[place].bearing > 0)
    kept = {place for _, place in ranked[-(2 * most // 3) :]}
    aside: list[int] = []
    kinds: dict[tuple[str, str], list[int]] = {}
    for place in spare:
        if (m := moments[place]).bearing is Bearing.ASIDE:
            aside.append(place)
        elif place not in kept and m.at < end - _LAST:
            kinds.setdefault((m.method, m.shape), []).append(place)
    more: set[int] = set()
    for places in (aside, *sorted(kinds.values(), key=len, reverse=True)):
        if len(moments) - len(folded) - len(more) <= most:
            break
        more.update(places)
    return more


def prelude(moments: Sequence[Moment], folded: set[int], most: int) -> set[int]:
    """The positions of the messages before the first operation or fault, except for the last ``most``."""
    first = next((place for place, m in enumerate(moments[:-1]) if not m.name), 0)
    return set([place for place in range(first) if place not in folded][:-most])


def whole(moments: Sequence[Moment], folded: set[int]) -> set[int]:
    """The positions that stay folded if a call and its answers are only folded together."""
    shown = {m.exchange for place, m in enumerate(moments) if m.pinned or place not in folded}
    return {place for place in folded if moments[place].exchange not in shown}
