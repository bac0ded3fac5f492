"""What ``polyarch calibrate`` has found in distributed traces."""

from __future__ import annotations

from polyarch.core.records import Record
from polyarch.experiment.results.base import ResultRecord


class TracedRequest(Record, frozen=True, kw_only=True):
    """A kind of request."""

    request: str
    count: int
    mean_ms: float


class Traced(ResultRecord, frozen=True, kw_only=True):
    """The traces from which a description was drafted."""

    file: str
    """The description."""
    spans: int
    traces: int
    left_out: dict[str, int]
    """The number of traces that were not used, by reason."""
    requests: tuple[TracedRequest, ...]
    rate_per_s: float | None
    """The average of the traced requests; None if they are too few."""
    notes: tuple[str, ...]
