"""A node's random source: small, seeded, and the same on every machine and Python version.

SplitMix64 (Steele, Lea, Flood: "Fast splittable pseudorandom number generators", OOPSLA 2014).  Its state is
a single integer, so each of 100,000 nodes can have its own stream (``random.Random`` takes 2.5 kB).  Draws of
one node therefore never affect another, and a schedule can be shrunk without changing the rest.
``random.Random`` guarantees only ``random()`` across Python versions; here the results of all methods are
fixed.
"""

from __future__ import annotations

import sys
from array import array
from collections.abc import MutableSequence, Sequence
from math import cos, exp, log, pi, sqrt
from typing import Any, TypeVar
from zlib import crc32

T = TypeVar("T")

_MASK = (1 << 64) - 1
_GAMMA = 0x9E3779B97F4A7C15


def _mix(z: int) -> int:
    z = ((z ^ (z >> 30)) * 0xBF58476D1CE4E5B9) & _MASK
    z = ((z ^ (z >> 27)) * 0x94D049BB133111EB) & _MASK
    return z ^ (z >> 31)


class SplitMix:
    """The generator.  Each word depends only on a counter, so a busy stream computes many at once, in the
    lanes of one long integer: in Python that is faster."""

    __slots__ = ("_ahead", "_counter", "_singles")

    _LANES = 64  # of 128 bits, which leaves room for a product; the lowest has the last word
    _ONES = sum(1 << 128 * lane for lane in range(_LANES))
    _STEPS = sum(step * _GAMMA << 128 * lane for lane, step in enumerate(range(_LANES, 0, -1)))
    _MASKS = _MASK * _ONES

    def __init__(self, state: int) -> None:
        self._counter = state
        self._ahead: Any = ()
        """Words that were computed in advance, the next one last."""
        self._singles = 16
        """Words that are still computed one by one, so that quiet nodes need no memory for more."""

    @property
    def _state(self) -> int:
        return (self._counter - len(self._ahead) * _GAMMA) & _MASK

    def bits64(self) -> int:
        """A uniform integer of 64 bits."""
        return self._ahead.pop() if self._ahead else self._compute()

    def random(self) -> float:
        """Uniform in [0, 1)."""
        return 2.0**-53 * ((self._ahead.pop() if self._ahead else self._compute()) >> 11)

    def _compute(self) -> int:
        if self._singles:
            self._singles -= 1
            self._counter = (self._counter + _GAMMA) & _MASK
            return _mix(self._counter)
        masks = self._MASKS
        z = (self._counter * self._ONES + self._STEPS) & masks
        self._counter = z & _MASK
        z = ((z ^ (z >> 30)) & masks) * 0xBF58476D1CE4E5B9 & masks
        z = ((z ^ (z >> 27)) & masks) * 0x94D049BB133111EB & masks
        self._ahead = words = array("Q", (z ^ (z >> 31)).to_bytes(16 * self._LANES, "little"))[::2]
        if sys.byteorder == "big":
            words.byteswap()
        return words.pop()


class Random(SplitMix):
    """A deterministic stream of draws from one seed."""

    __slots__ = ()

    def __init__(self, seed: int) -> None:
        SplitMix.__init__(self, _mix((seed + _GAMMA) & _MASK))

    def fork(self, label: str) -> Random:
        """An independent stream for ``label``; does not advance this one."""
        return Random(_mix(self._state ^ (crc32(label.encode()) * 0x100000001 & _MASK)))

    def __copy__(self) -> Random:
        twin = Random(0)
        SplitMix.__init__(twin, self._state)  # without sharing the words that were computed in advance
        return twin

    def bytes(self, size: int) -> bytes:
        """``size`` uniform bytes."""
        return b"".join(self.bits64().to_bytes(8, "big") for _ in range(-(-size // 8)))[:size]

    def below(self, n: int) -> int:
        """A uniform integer in [0, n), for n >= 1 of any size."""
        if n <= 0:
            raise ValueError(f"below({n}): n must be at least 1")
        bits = n.bit_length()
        if bits <= 64:  # the usual case: one word
            mask = (1 << bits) - 1
            while True:
                z = self.bits64() & mask
                if z < n:
                    return z
        while True:  # rejection: exactly uniform
            word = 0
            for _ in range((bits + 63) // 64):
                word = word << 64 | self.bits64()
            word &= (1 << bits) - 1
            if word < n:
                return word

    def between(self, low: float, high: float) -> float:
        """Uniform in [low, high)."""
        return low + (high - low) * self.random()

    def chance(self, probability: float) -> bool:
        """True with this probability."""
        return self.random() < probability

    def choice(self, items: Sequence[T]) -> T:
        """One of the items, uniformly; ``items`` must not be empty."""
        return items[self.below(len(items))]

    def shuffle(self, items: MutableSequence[T]) -> None:
        """Reorder in place, uniformly (Fisher-Yates)."""
        for i in range(len(items) - 1, 0, -1):
            j = self.below(i + 1)
            items[i], items[j] = items[j], items[i]

    def sample(self, items: Sequence[T], k: int) -> list[T]:
        """The items at ``k`` distinct positions, in random order."""
        if not 0 <= k <= len(items):
            raise ValueError(f"sample of {k} from {len(items)} items")
        moved: dict[int, int] = {}  # a sparse Fisher-Yates: O(k), whatever the length of items
        chosen = []
        for i in range(k):
            j = i + self.below(len(items) - i)
            chosen.append(items[moved.get(j, j)])
            moved[j] = moved.get(i, i)
        return chosen

    def exponential(self, mean: float) -> float:
        """Exponential with this mean: the time between Poisson events."""
        return -mean * log(1.0 - self.random())

    def normal(self, mean: float = 0.0, deviation: float = 1.0) -> float:
        """Normal (Box-Muller, one of the pair)."""
        radius = sqrt(-2.0 * log(1.0 - self.random()))
        return mean + deviation * radius * cos(2.0 * pi * self.random())

    def lognormal(self, median: float, sigma: float) -> float:
        """Log-normal with this median; ``sigma`` is the deviation of the logarithm."""
        return median * exp(self.normal(0.0, sigma))
