"""Keeps a WebSocket or an event stream of the journey open, while another step is sent."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator

from polyarch.core import Failure
from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.instances import steps
from polyarch.diagnosis.lab.instances.stage import MoveStage
from polyarch.diagnosis.lab.runner.visits import LOOK
from polyarch.diagnosis.lab.subject import awaited
from polyarch.own_systems.journeys.recording.substitutes import with_substitutes
from polyarch.own_systems.requests.sending.streams import REPLY
from polyarch.own_systems.requests.statuses import PATIENCE


async def listen(x: Experimenter, stage: MoveStage, order: steps.Listen) -> list[bytes] | None:
    """See ``Listen``."""
    origin, stream, heard = stage.origin, order.stream, list[bytes]()
    before = await origin.state()
    request = with_substitutes(stream.sent, origin.substitutes, stream.renewed)
    request = stream.in_its_conversation(request, origin.substitutes, includes_itself=True)
    await awaited(stage.instances.steer(order.instance, anew=True))
    reader = asyncio.ensure_future(_read(origin.watcher.doors[stream.service].main.listen(request), heard))
    try:
        until = x.now + PATIENCE
        while not (heard or reader.done()) and x.now < until:
            await x.sleep(LOOK)
        await x.sleep(REPLY)  # what it says at first is no news
        if reader.done() or not heard:
            return None
        heard.clear()
        if order.write:
            await awaited(stage.instances.steer(order.write.instance, keeps_streams=True))
            await stage.send(x, order.write)
        await stage.visitor.sleep(x, stage.visitor.poll_interval)
        until = x.now + order.seconds
        while x.now < until and not order.is_enough(heard):
            await x.sleep(LOOK)
        await x.sleep(10 * LOOK)  # one write may cause several messages
    finally:
        reader.cancel()
    await stage.restore(x, before)
    return heard


async def _read(messages: AsyncIterator[bytes], heard: list[bytes]) -> None:
    with contextlib.suppress(Failure):
        async for message in messages:
            heard.append(message)
