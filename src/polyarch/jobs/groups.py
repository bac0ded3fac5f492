"""What the jobs of groups have in common: an audit knows only the members that answer."""

from __future__ import annotations

from collections.abc import Collection

from polyarch.core.job import ALL_BACK
from polyarch.core.system import Verdict


def not_back(before: Collection[str], now: Collection[str]) -> list[Verdict]:
    """A violation if there are fewer members now.  One may return under another name."""
    if len(now) >= len(before):
        return []
    gone = next(member for member in before if member not in now)
    return [Verdict(ALL_BACK, False, f"{len(now)} of {len(before)} members answer; {gone} does not")]
