"""Tells a time of day that follows the clock from one that somebody has changed.

Two undisturbed runs mostly fall into one minute, so they cannot show that a time varies.  But a stamp of the
clock, in whatever zone, has moved by no more than the time that has passed since the journey began."""

from __future__ import annotations

import functools
import itertools
import operator
import re
from collections import Counter
from collections.abc import Collection, Sequence

from msgspec.structs import replace

from polyarch.diagnosis.oracle.observation import Page

TIME_OF_DAY = re.compile(r"(?<!\d)(\d{1,2}):(\d\d)(?::\d\d(?:\.\d+)?)?(?!\d)")
_DIAL = 12 * 60
"""Minutes after which times repeat, since 1:00 may follow 12:59."""
_SLACK = 5
"""Minutes for the setup before the journey, and for the rounding of times."""


def with_clocks_alike(pages: Sequence[Page]) -> list[Page]:
    """The same pages, in which times that are near each other have become equal."""
    counts = [Counter(page.words) for page in pages]
    uncommon = functools.reduce(operator.or_, counts) - functools.reduce(operator.and_, counts)
    words = [word for word in uncommon if ":" in word]
    times = {_minute(time): f"{time[1]}:{time[2]}" for word in words for time in TIME_OF_DAY.finditer(word)}
    if not times:
        return [*pages]
    earliest = _earliest_nearby(times, _SLACK + max(page.age for page in pages) / 60)
    alike = {word: TIME_OF_DAY.sub(lambda time: times[earliest[_minute(time)]], word) for word in words}
    return [replace(page, words=tuple(alike.get(word, word) for word in page.words)) for page in pages]


def _minute(time: re.Match[str]) -> int:
    return (60 * int(time[1]) + int(time[2])) % _DIAL


def _earliest_nearby(minutes: Collection[int], distance: float) -> dict[int, int]:
    """For each minute, the first of a series in which no gap is longer than ``distance``."""
    ordered = sorted(minutes)
    first, last = ordered[0], ordered[-1]
    earliest = {first: first}
    for previous, minute in itertools.pairwise(ordered):
        earliest[minute] = earliest[previous] if minute - previous <= distance else minute
    if first + _DIAL - last <= distance:
        return {minute: first if start == earliest[last] else start for minute, start in earliest.items()}
    return earliest
