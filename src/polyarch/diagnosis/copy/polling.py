"""Waits in real time, for things that are not on the wires."""

import asyncio
import time
from collections.abc import AsyncIterator

from polyarch.diagnosis.copy import durations


async def pause(seconds: float) -> None:
    """Let real time pass, for something that gives no sign."""
    await asyncio.sleep(seconds)


async def attempts(seconds: float, every: float = durations.POLL) -> AsyncIterator[None]:
    """Yields at once, and then after each pause, until so much real time has passed."""
    end = time.monotonic() + seconds
    yield
    while time.monotonic() < end:
        await asyncio.sleep(every)
        yield
