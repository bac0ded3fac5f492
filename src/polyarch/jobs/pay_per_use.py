"""The cost of functions ("serverless"), compared with servers that run all the time.

Functions are billed, in started milliseconds, for the time in which a process starts or has requests, but not
while it waits for the next one.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

from polyarch.core.job import Measure
from polyarch.core.records import Record

PRICE = 2.15
"""The price of a GB-second on AWS Lambda (0.0000166667 dollars on x86), divided by the price of the same
memory with its share of a core (1,769 MB have one) on AWS Fargate (0.04048 dollars per core hour, 0.004445
per GB hour). Price lists of 2025, Virginia."""
METRICS = {
    "cold_share": "share of the requests that waited for a process to start",
    "cold_p50_ms": "median latency of those requests",
    "cold_p99_ms": "their 99th percentile",
    "warm_p50_ms": "median latency of all other requests",
    "warm_p99_ms": "their 99th percentile",
    "idle_share": "share of the processes' time in which they wait for requests, which is not billed",
    "break_even_rate": "requests per second above which running servers are cheaper, if they can serve them",
}
MEASURES = (
    Measure("cold_p50_ms", "a request that waits for a process to start takes {} ms", "ms", "low"),
    Measure("break_even_rate", "running servers are cheaper from {} requests/s on", "/s"),
)
"""What comparisons say of them."""
_BEYOND = 10
"""Minimum number of values above a percentile."""


class Tally(Record):
    """Measurements of functions since they were deployed."""

    requests: int
    cold: int
    """Requests that waited for a process to start."""
    refused: int
    seconds: float
    """Seconds since they were deployed."""
    paid: float
    """Billed seconds: the time in which processes were starting or had requests, in whole milliseconds."""
    held: float
    """Total lifetime of the processes in seconds."""
    latencies: dict[str, float]
    """``cold_p50``, ``warm_p99``, …: latencies in seconds, as far as measured."""
    busy: list[float]
    """Seconds during which 0, 1, 2, … requests had a process."""


def billed(seconds: float) -> float:
    """Round up to whole milliseconds."""
    return math.ceil(round(seconds * 1e3, 3)) * 1e-3


def percentile(measured: list[float], percent: int) -> float | None:
    """The value that ``percent`` % do not exceed; None if too few values are above it."""
    place = math.ceil(len(measured) * percent / 100)
    return sorted(measured)[place - 1] if len(measured) - place >= _BEYOND else None


def latencies(cold: list[float], warm: list[float]) -> dict[str, float]:
    """The latencies for a ``Tally``."""
    return {
        f"{name}_p{percent}": seconds
        for name, measured in (("cold", cold), ("warm", warm))
        for percent in (50, 99)
        if (seconds := percentile(measured, percent)) is not None
    }


def figures(
    front: Tally, behind: Sequence[Tally] = (), price: float = PRICE, servers: int = 1
) -> dict[str, Any]:
    """The metrics of functions, from the tallies of the function that clients call and of those that it
    calls. ``price``: of a function's second, relative to a server's; ``servers``: the number that would run
    instead."""
    told = [front, *behind]
    paid, held = sum(one.paid for one in told), sum(one.held for one in told)
    found: dict[str, Any] = {"cold_share": front.cold / front.requests}
    found |= {f"{name}_ms": 1e3 * value for name, value in front.latencies.items()}
    if held:
        found["idle_share"] = max(0.0, 1 - paid / held)
    if paid:
        found["break_even_rate"] = servers * front.requests / paid / price
    return found
