"""What a tracer is told, and what it reports."""

from __future__ import annotations

import dataclasses
from typing import Literal

UNCHANGED, UNNAMED = "BEGIN", "transaction"
"""The names of a transaction that changes no row, and of one whose rows were not compared."""

Hold = Literal["write-lock", "read-lock", "first-lock"]
"""Where a request waits: at a transaction's write lock; at the read lock with which that transaction begins;
or at the first lock of the whole request, so that two requests set off together."""


@dataclasses.dataclass
class Fault:
    """What is to happen to one write transaction."""

    action: Literal["fail", "stop-after"] | Hold
    database: str
    after: list[str]
    """The names of the transactions before it.  Its own is not known until it has ended."""
    reads: int = 0
    """For ``read-lock``: see ``Strike``."""
    spared: list[int] = dataclasses.field(default_factory=list)
    """The threads that only run timers."""


@dataclasses.dataclass
class Strike:
    """A fault that has struck."""

    fault: int
    """Its index."""
    time: float
    thread: int
    """Its id in the program's namespace."""
    reads: int
    """The read locks of its process since the transactions before it, including its own."""


@dataclasses.dataclass
class Transaction:
    """The time for which a program has had a database's write lock."""

    database: str
    """The name of its file."""
    thread: int
    begin: float
    end: float = 0.0
    name: str = UNCHANGED
    tables: list[str] = dataclasses.field(default_factory=list)
    fault: int | None = None


@dataclasses.dataclass
class Report:
    """What has happened in one process of a service since the last report."""

    strikes: list[Strike] = dataclasses.field(default_factory=list)
    transactions: list[Transaction] = dataclasses.field(default_factory=list)
    obstacle: str = ""
    """Why it cannot be traced."""
