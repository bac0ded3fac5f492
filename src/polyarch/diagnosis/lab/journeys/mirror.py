"""Repeats in a further copy what people send to the first, while they do so.  It uses its own tokens."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Mapping

from msgspec.structs import replace

from polyarch.core import Failure, Request, Response
from polyarch.core.records import Record
from polyarch.diagnosis.lab.journeys.selection import changes_the_schema
from polyarch.diagnosis.lab.journeys.watching import Watcher
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.journeys.recording.privacy import Privacy
from polyarch.own_systems.journeys.recording.substitutes import substitutes, with_substitutes
from polyarch.own_systems.requests.setup import FOR_A_REQUEST, STARTING
from polyarch.own_systems.requests.templates import TIMEOUT

_PAUSE, _BEHIND = 0.25, 2.0
"""Seconds between two tries of a page that fails, and for all tries beyond the people's own wait."""


class Relayed(Record, frozen=True):
    """A request to the first copy, and its answer."""

    service: str
    person: str
    sent: Request
    response: Response
    began: float
    """On the monotonic clock."""
    renewed: Mapping[str, str] = {}


class Diverged(Exception):
    """The two copies have answered differently."""


async def mirror(watcher: Watcher, steps: AsyncIterator[Relayed]) -> None:
    """``Diverged``: later pages could not be trusted to show what the people would see."""
    await watcher.finish()
    await watcher.until_ready()
    tokens: dict[str, str] = {}
    previous = time.monotonic()
    async for step in steps:
        waited, previous = max(0.0, step.began - previous), step.began  # perhaps for this very page
        if not step.response.status:  # whether it has arrived is unknown
            continue
        write = next((shown for shown in reversed(watcher.journey.shown) if not shown.is_read), None)
        may_be_starting = write and changes_the_schema(write)
        until = time.monotonic() + waited + (STARTING if may_be_starting else _BEHIND)
        while (response := await _sent(watcher, step, tokens)).status != step.response.status:
            is_read = watcher.journey.shown[-1].is_read
            if is_read and step.response.status >= 400:
                break
            if not is_read or time.monotonic() > until:
                raise Diverged(f"{watcher.journey.shown[-1].name} gets {response.status}")
            await asyncio.sleep(_PAUSE)
        else:
            tokens |= substitutes(step.response, response)


def remember_secrets(watcher: Watcher) -> None:
    """Have them masked in the logs of this copy, however far it has got."""
    Privacy(watcher.recorded).remember()


async def _sent(watcher: Watcher, step: Relayed, tokens: dict[str, str]) -> Response:
    """Its status is 0 if there is none."""
    sent = with_substitutes(step.sent, tokens, step.renewed)
    asked = Exchange(
        sent.method, sent.target, dict(sent.headers), sent.body, Response(0), step.service, sender=step.person
    )
    patient = replace(sent, headers={**sent.headers, TIMEOUT: str(FOR_A_REQUEST)})
    async with watcher.relayed(asked):
        patient = watcher.journey.shown[-1].in_its_conversation(patient, {})
        with contextlib.suppress(Failure):
            asked.response = await watcher.exchange(step.service, patient)
    return asked.response
