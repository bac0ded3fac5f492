"""Keeps a WebSocket or an event stream of the journey open, while another step is sent."""

import asyncio
import contextlib
from collections.abc import AsyncIterator

from polyarch.core import Failure
from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.copy.polling import pause
from polyarch.diagnosis.copy.restore import Restorer
from polyarch.diagnosis.copy.scenario import Listen, Scenario
from polyarch.own_systems.requests.sending.streams import REPLY
from polyarch.own_systems.requests.statuses import PATIENCE


async def listen(restorer: Restorer, order: Listen) -> list[bytes] | None:
    """See ``Listen``."""
    sender, stream = restorer.sender, order.stream
    settler, instances = sender.settler, sender.instances
    before = await restorer.snapshot()
    request = stream.in_its_conversation(sender.message_of(stream), sender.tokens, includes_itself=True)
    await instances.steer(order.instance, anew=True)
    heard: list[bytes] = []
    reader = asyncio.create_task(_read(instances.client.doors[stream.service].main.listen(request), heard))
    try:
        await settler.wait(at_most=PATIENCE, until=lambda: bool(heard) or reader.done(), skips=False)
        await pause(REPLY)  # what it says at first is no news
        if reader.done() or not heard:
            return None
        heard.clear()
        if order.write:
            await instances.steer(order.write.instance, keeps_streams=True)
            await sender.perform(Scenario(None, (order.write,)))
        await settler.let_pass(settler.poll_interval)
        await settler.wait(at_most=_horizon_of(order), until=lambda: order.is_enough(heard), skips=False)
        await pause(durations.POLL)  # one write may cause several messages
    finally:
        reader.cancel()
    await restorer.restore(before)
    return heard


def _horizon_of(order: Listen) -> float:
    """Without a write, it must hear each heartbeat."""
    if order.write is None:
        return durations.HORIZON
    return durations.FROM_THE_SAME if order.write.instance == order.instance else durations.FROM_ANOTHER


async def _read(messages: AsyncIterator[bytes], heard: list[bytes]) -> None:
    with contextlib.suppress(Failure):
        async for message in messages:
            heard.append(message)
