"""Services that run as functions: the cost of their processes, and the requests that waited for a cold
start."""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Sequence
from typing import Any

from polyarch.jobs.pay_per_use import Tally, billed, figures, latencies
from polyarch.own_systems.instruments.messages import CLIENT

Span = tuple[float, float]
"""Begin and end, in seconds of the monotonic clock."""


class Meter:
    """Collects measurements while a system runs."""

    def __init__(self, services: int, processes: Sequence[str]) -> None:
        """``services``: number of services that run as functions; ``processes``: their processes."""
        self.services = services
        self.began = time.monotonic()
        self.starts: dict[str, list[Span]] = {process: [] for process in processes}
        """By process: the time from each start that a request triggered until the process was ready."""
        self.under_way: list[Sequence[Any]] = []
        """Exchanges without an answer so far, in the wires' format."""
        self.busy: defaultdict[str, list[Span]] = defaultdict(list)
        """The requests of each process."""
        self.answered: defaultdict[str, float] = defaultdict(float)
        """When each process last answered, even on a connection that has been closed since."""
        self.users: list[Span] = []
        """The users' requests."""

    def learn(self, exchanges: Sequence[Sequence[Any]]) -> None:
        """Process exchanges on the wires, in the order of their beginnings."""
        open_, self.under_way = [*self.under_way, *exchanges], []
        for exchange in open_:
            source, target, _, _, start, end = exchange[:6]
            if not end:
                self.under_way.append(exchange)
                continue
            if target in self.starts:
                self.busy[target].append((start, end))
                self.answered[target] = max(self.answered[target], end)
            if source == CLIENT:
                self.users.append((start, end))

    def figures(self) -> dict[str, Any]:
        """The metrics of functions; empty if no service runs as a function, or if there were no requests."""
        if not self.users or not self.starts:
            return {}
        waited = {
            min(around, key=lambda user: user[1] - user[0])
            for process, spans in self.busy.items()
            for start, end in spans
            if any(start < ready < end for _, ready in self.starts[process])
            and (around := [u for u in self.users if u[0] <= start and end <= u[1] + _SLACK])
        }
        cold = [end - start for start, end in waited]
        warm = [end - start for start, end in self.users if (start, end) not in waited]
        paid = sum(
            billed(end - start)
            for process, starts in self.starts.items()
            for start, end in merged([*starts, *self.busy[process]])
        )
        tally = Tally(
            requests=len(self.users), cold=len(cold), refused=0, seconds=time.monotonic() - self.began,
            paid=paid, held=0.0, latencies=latencies(cold, warm), busy=[],
        )  # fmt: skip
        return figures(tally, servers=self.services)


_SLACK = 0.002
"""Seconds by which an answer may be observed later than the one that depends on it."""


def merged(spans: Sequence[Span]) -> list[Span]:
    """The union of time spans."""
    found: list[Span] = []
    for start, end in sorted(spans):
        if found and start <= found[-1][1]:
            found[-1] = found[-1][0], max(end, found[-1][1])
        else:
            found.append((start, end))
    return found
