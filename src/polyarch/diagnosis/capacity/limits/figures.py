"""Measures the two figures of a setup that are predicted: its capacity and its median latency."""

from __future__ import annotations

from polyarch.core.control import Experimenter
from polyarch.diagnosis.capacity.limits import loading
from polyarch.experiment.load.generator import Load
from polyarch.experiment.probes.saturation import throughput
from polyarch.experiment.results.limits import Capacity
from polyarch.experiment.trial.aggregate import latency_of
from polyarch.experiment.trial.trial import Trial

_FOR_A_MEDIAN = 60
"""Requests."""
_EXPIRY = 4.1
_CLIENTS = 16, 64
_QUEUE = 1.0
"""Within those bounds, there are as many clients as requests are answered in so many seconds."""


def delay_of(service: str, capacity: Capacity, seconds: float) -> str:
    """The fault that adds to each round trip to a service, for as long as any load lasts."""
    callers = ",".join(caller for caller, callee in capacity.calls if callee == service != caller)
    return f"delay:{500 * seconds:g}ms:{callers}|{service}@0-100000"


def capacity_in(trial: Trial, before: Capacity, seconds: float) -> tuple[int, float]:
    """A number of clients that saturates a changed setup, and their throughput; 0 if requests fail."""
    fewest, most = _CLIENTS
    expected = loading.until_warm(trial, min(max(before.clients, fewest // 2), loading.MOST_CLIENTS))
    clients = min(max(fewest, round(_QUEUE * expected)), max(most, 2 * before.clients), loading.MOST_CLIENTS)
    per_s = throughput_in(trial, clients, expected or 1.0, seconds)
    if max(trial.nodes().values()) > 1:
        trial.perform(_pause)
    return clients, per_s


async def _pause(x: Experimenter) -> None:
    """Let the users' connections expire.  Saturation leaves them sorted by replica, so a light load would
    reach one replica at a time."""
    await x.sleep(_EXPIRY)


def throughput_in(trial: Trial, clients: int, expected: float, seconds: float) -> float:
    """The throughput under a closed loop; 0 if requests fail."""
    result = loading.closed(trial, clients, seconds, expected)
    return 0.0 if loading.fails(result) else throughput(result)


def median_in(trial: Trial, rate: float, seconds: float, name: str = "") -> float:
    """The median in ms under an open loop, which lasts longer if the rate is low; 0 if requests fail.
    The ``name`` seeds the arrivals."""
    load = Load(
        duration=min(max(seconds, _FOR_A_MEDIAN / rate), 5 * seconds), rate=rate, account=0, name=name
    )
    result = trial.load(load, phase=f"{rate:g} requests/s")
    latency = latency_of([result])[0]
    return 0.0 if loading.fails(result) or latency is None else latency.p50 or 0.0
