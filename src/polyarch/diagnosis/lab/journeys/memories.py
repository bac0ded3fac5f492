"""Reads a page around a write, from programs that remember it and from ones that do not."""

from __future__ import annotations

from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.journeys.rewinding import Rewound
from polyarch.diagnosis.lab.journeys.shown import Shown
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.checkers.pages import Readings
from polyarch.diagnosis.oracle.observation import Page

_MOMENT = 1.0
"""Seconds after a write in which a program may still hear of it, as through a message."""


async def read_around(x: Experimenter, origin: Rewound, write: Shown, page: Shown) -> Readings | None:
    """None if either request fails after a restart, as it does when sessions are in memory."""

    async def read() -> Page:
        return page.page(await origin.repeat(x, page))

    try:
        await origin.rewind(x, write.before)
        await origin.restart(x)
        before = await read()
        if before.status != page.response.status or not write.accepts(await origin.repeat(x, write)):
            return None
        await x.sleep(_MOMENT)
        warm = await read()
        await origin.restart(x)
        return Readings(before, warm, await read())
    finally:
        await awaited(origin.visitor.rest())
