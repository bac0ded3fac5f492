"""Sends a request after a store has closed its idle connections."""

from __future__ import annotations

from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.journeys.rewinding import Rewound
from polyarch.diagnosis.lab.journeys.shown import Shown
from polyarch.diagnosis.lab.runner.visits import QUIET
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.usual.costs import service_of


async def send_after_closing(x: Experimenter, origin: Rewound, step: Shown, call: Call) -> int | None:
    """Returns the status with which it fails, or None.  The system works again afterwards."""
    subject, visitor = origin.subject, origin.visitor
    assert subject.operations is not None

    async def send() -> int | None:
        await origin.rewind(x, step.before)
        response = await origin.repeat(x, step)
        return None if step.accepts(response) else response.status

    if await send() is not None:  # it also opens the connection
        return None
    callers = [process for process, service in visitor.services.items() if service == call.caller]
    closed = 0
    for process in (name for name in subject.programs if service_of(name) == call.callee):
        closed += await awaited(subject.operations.close_idle(callers, process))
    if not closed:
        return None
    await x.sleep(2 * QUIET)
    await visitor.look(x)
    if (status := await send()) is not None:
        await visitor.look(x)
        has_recovered = closed == 1 and await send() is None
        if not has_recovered:  # further dead connections would spoil later experiments
            await origin.restart(x)
    await awaited(visitor.rest())
    return status
