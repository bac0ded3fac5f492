"""What a crash does to the unsynced writes of a process, in words."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence

import msgspec

from polyarch.core.journal import Change, torn_apart
from polyarch.experiment.recording.format import CALL, in_words

_SHOWN = 3
"""Writes that are spelled out on each side of a tear."""


def lost_writes(journals: Sequence[Sequence[Change]], share: float) -> str:
    """``journals``: the unsynced changes of each disk; ``share``: as ``kept`` in ``SimDisk.crash``."""
    kept: list[Change] = []
    lost: list[Change] = []
    for journal in journals:
        written, unwritten = torn_apart(journal, share)
        kept += [(name, change) for name, change in written if change != []]
        lost += unwritten
    names = ", ".join(dict.fromkeys(repr(name) for name, _ in lost))
    text = textwrap.shorten(f"{'a part of ' * bool(kept)}its unsynced writes to {names}", 120)
    if not kept:
        return f"{text}; this crash keeps none" if share else text
    earlier = [f"{len(kept) - _SHOWN:,} earlier"] * (len(kept) > _SHOWN)
    later = [f"{len(lost) - _SHOWN:,} later"] * (len(lost) > _SHOWN)
    survivors, casualties = [*earlier, *map(_call, kept[-_SHOWN:])], [*map(_call, lost[:_SHOWN]), *later]
    return f"{text}. Kept: {', '.join(survivors)}. Lost: {', '.join(casualties)}"


def _call(written: Change) -> str:
    """A change as the node made it."""
    name, change = written
    if isinstance(change, int):
        return f"truncate({name!r}, {change})"
    method, values = ("append", change) if isinstance(change, list) else ("put", [change])
    return f"{method}({in_words(CALL, (name, *map(msgspec.msgpack.decode, values)))})"
