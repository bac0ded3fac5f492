"""What the settings of a running server promise."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

LEVELS = ("read-committed", "snapshot-isolation", "serializable")


class Guarantees(NamedTuple):
    """The settings that matter, and what follows from them."""

    syncing: str = ""
    """Those that decide when a write is on the disk: ``fsync=off``."""
    durable: bool = False
    """Whether a confirmed write must survive a power cut."""
    others: str = ""
    """Those about isolation and replication."""
    waived: Sequence[str] = ()
    """The promises that are not checked unless the user names them."""
    reason: str = ""
    """A sentence on what the settings allow."""
    fails_over: bool = True
    """False if no replica could take over."""
    reads_early: bool = False
    """Whether others can read a write before it is confirmed and durable, so that a crash may undo it."""


def settings_text(values: Mapping[str, object], *names: str) -> str:
    """``name=value`` for those of the names that the server has."""
    return ", ".join(f"{name}={values[name]}" for name in names if values.get(name) not in (None, ""))


def isolation(level: str, called: str) -> tuple[Sequence[str], str]:
    """``waived`` and ``reason`` for one of the ``LEVELS``, or for none; ``called``: the server's word."""
    called = called.lower().replace("-", " ")
    if level not in LEVELS:
        return LEVELS, f"Isolation was not judged, because {called} allows dirty reads."
    allows = {"read-committed": "lost updates, read skew and write skew", "snapshot-isolation": "write skew"}
    judged = level.replace("-", " ")
    why = "which" if called == judged else f"because this server's {called}"
    reason = f"Transactions were judged at {judged}, {why} allows {allows.get(level)}."
    return LEVELS[LEVELS.index(level) + 1 :], reason if level in allows else ""
