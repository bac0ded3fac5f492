"""Repeats in a further copy what people send to the first, while they do so.  It uses its own tokens."""

from __future__ import annotations

import contextlib
import time
from collections.abc import AsyncIterator, Mapping

from msgspec.structs import replace

from polyarch.core import Failure, Request, Response
from polyarch.core.records import Record
from polyarch.diagnosis.copy.durations import BEHIND_THE_FIRST, POLL
from polyarch.diagnosis.copy.journey import changes_the_schema
from polyarch.diagnosis.copy.polling import pause
from polyarch.diagnosis.copy.recording.recorder import Recorder
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.journeys.recording.privacy import Privacy
from polyarch.own_systems.journeys.recording.substitutes import substitutes, with_substitutes
from polyarch.own_systems.requests.setup import FOR_A_REQUEST, STARTING
from polyarch.own_systems.requests.templates import TIMEOUT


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


async def mirror(recorder: Recorder, steps: AsyncIterator[Relayed]) -> None:
    """``Diverged``: later pages could not be trusted to show what the people would see."""
    await recorder.finish()
    await recorder.client.until_ready()
    tokens: dict[str, str] = {}
    previous = time.monotonic()
    async for step in steps:
        waited, previous = max(0.0, step.began - previous), step.began  # perhaps for this very page
        if not step.response.status:  # whether it has arrived is unknown
            continue
        write = next((shown for shown in reversed(recorder.journey.shown) if not shown.is_read), None)
        may_be_starting = write and changes_the_schema(write)
        until = time.monotonic() + waited + (STARTING if may_be_starting else BEHIND_THE_FIRST)
        while (response := await _sent(recorder, step, tokens)).status != step.response.status:
            is_read = recorder.journey.shown[-1].is_read
            if is_read and step.response.status >= 400:
                break
            if not is_read or time.monotonic() > until:
                raise Diverged(f"{recorder.journey.shown[-1].name} gets {response.status}")
            await pause(POLL)
        else:
            tokens |= substitutes(step.response, response)


def remember_secrets(recorder: Recorder) -> None:
    """Have them masked in the logs of this copy, however far it has got."""
    Privacy(recorder.recorded).remember()


async def _sent(recorder: Recorder, step: Relayed, tokens: dict[str, str]) -> Response:
    """Its status is 0 if there is none."""
    sent = with_substitutes(step.sent, tokens, step.renewed)
    asked = Exchange(
        sent.method, sent.target, dict(sent.headers), sent.body, Response(0), step.service, sender=step.person
    )
    patient = replace(sent, headers={**sent.headers, TIMEOUT: str(FOR_A_REQUEST)})
    async with recorder.relayed(asked):
        patient = recorder.journey.shown[-1].in_its_conversation(patient, {})
        with contextlib.suppress(Failure):
            asked.response = await recorder.client.exchange(step.service, patient)
    return asked.response
