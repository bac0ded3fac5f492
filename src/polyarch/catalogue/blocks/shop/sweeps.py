"""Periodic work on a backlog.

A timer does not wait for its last call.  While a service is down or slow, sweeps therefore pile up.  They all
work on the same backlog, and together they keep the service overloaded long after the cause has gone: a
*metastable failure* (Bronson et al., "Metastable failures in distributed systems", HotOS 2021).
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable

MOST_AT_ONCE = 8
"""More than one, so that a sweep that waits for lost answers does not hold up the next."""

Sweep = Callable[[], Awaitable[None]]


def limited(sweep: Sweep) -> Sweep:
    """The same sweep, which does nothing while too many earlier ones are still running."""
    running = 0

    async def unless_busy() -> None:
        nonlocal running
        if running == MOST_AT_ONCE:
            return
        running += 1
        try:
            await sweep()
        finally:
            running -= 1

    return unless_busy
