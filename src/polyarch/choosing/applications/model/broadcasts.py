"""The pushes of one request as a burst, which must reach its last receiver by a deadline.

The machines that hold the connections are sized for one such burst in each deadline, however rare it is."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from polyarch.choosing.applications.description import Application, RequestKind
from polyarch.choosing.applications.targets import DELIVERY, deadline_of


class Burst(NamedTuple):
    """All that one request pushes."""

    kind: RequestKind
    receivers: float
    size: float
    """The bytes of all messages together."""
    rate: float
    """The bursts in a second."""
    reserved: float
    """The bursts in a second for which the machines have room."""


def bursts_of(application: Application) -> Iterator[Burst]:
    """One for each kind of request that pushes.  A rare step counts with its whole size."""
    for kind in application.requests:
        if pushes := [(step, times) for step, times in kind.runs if step.action == "push"]:
            receivers = sum(max(1.0, times) * step.receivers for step, times in pushes)
            size = sum(max(1.0, times) * step.receivers * step.size for step, times in pushes)
            usual = sum(times * step.receivers for step, times in pushes)
            rate = application.rate * kind.share * usual / (receivers or 1.0)
            deadline = deadline_of(application, kind.name, "delivered") or DELIVERY
            yield Burst(kind, receivers, size, rate, max(rate, 1 / deadline))
