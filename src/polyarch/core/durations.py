"""The grammar of durations in options and faults: ``500ns``, ``250us``, ``1.5ms``, ``2min``, or seconds."""

from __future__ import annotations

import math
import re

_UNITS = {"s": 1.0, "ms": 1e-3, "us": 1e-6, "ns": 1e-9, "min": 60.0, "h": 3600.0}
NUMBER = r"(?:\d+(?:\.\d*)?|\.\d+)(?:e-?\d+)?"
"""A regular expression for the number in a duration, without a sign."""
UNIT = "|".join(_UNITS)
"""A regular expression for the unit of a duration."""
_DURATION = re.compile(rf"(-?)({NUMBER})\s*({UNIT})?")
_DASH = re.compile(r"(?<![\d.]e)-")


def parse_duration(word: str, *, signed: bool = False, unit: str = "s") -> float:
    """Return the duration in ``unit``, or raise ``ValueError``.  It may be negative only if ``signed``."""
    match = _DURATION.fullmatch(word.strip())
    if match and (signed or not match[1]):
        value = float(match[1] + match[2]) * (_UNITS[match[3] or "s"] / _UNITS[unit])
        if math.isfinite(value):
            return value
    raise ValueError(f"invalid duration {word!r}; write seconds (1.5) or milliseconds (200ms)")


def split_range(word: str) -> tuple[str, str | None]:
    """Split ``1ms-5ms`` into its start and end.  The end is None for a single duration, such as ``1e-3``."""
    start, *rest = _DASH.split(word, maxsplit=1)
    return start, rest[0] if rest else None
