"""Lets a part fail under a load, and watches whether the application recovers.

The load repeats the journey's reads.  Its writes are sent once and in their order, by a person who tries
again after an error.  Nothing is traced, and only the answers are judged."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from polyarch.core import Failure, Response
from polyarch.diagnosis.lab.instances.stage import MoveStage
from polyarch.diagnosis.lab.instances.steps import FIRST, SECOND
from polyarch.diagnosis.lab.journeys.shown import Shown
from polyarch.diagnosis.lab.journeys.visible import with_embedded_json
from polyarch.diagnosis.lab.steps import Step
from polyarch.diagnosis.oracle.checkers.pages import PageDifference, page_difference
from polyarch.diagnosis.oracle.observation import Page
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.journeys.recording.substitutes import with_substitutes

Pages = Mapping[Shown, Sequence[Page]]
CLIENTS = 4
"""Enough to fill a small pool."""
_PAUSE = 0.05
"""Seconds between two requests of a client."""
_STEADY = 0.7
"""Seconds without an error after which a load counts as served."""
_STUCK = 1.0
"""Seconds of delay from which on a request during a failure counts as time without service."""
_BRIEF = 1.5
"""Seconds for which a step is tried again if the application answers it wrongly, but without an error."""


class Failing(NamedTuple):
    """A step that has not worked, however often it was sent."""

    step: Shown
    difference: PageDifference
    is_of_the_load: bool
    """If so, it only has to end without an error, because the journey has gone on since it was shown."""


class Endured(NamedTuple):
    """What the users have seen of a failure."""

    requests: int
    failed: int
    seconds: float
    """From the failure until requests succeeded for good; 0 if none has failed."""
    failing: Failing | None = None
    """None if the application has recovered."""
    exited: Sequence[str] = ()
    """The programs that have ended by themselves."""
    changed: Sequence[Shown] = ()
    """In a rehearsal: the reads that have shown another page."""


@dataclass(frozen=True)
class Endure(Step[Endured]):
    """Cause a failure under a load, wait for the recovery, and then go on with the journey."""

    fault: Callable[[], Awaitable[None]] | None
    """None: the first instance of each program is killed, and the second gets all further requests."""
    reads: Sequence[Shown]
    """The load.  Those that do not work beforehand are left out."""
    before: Sequence[Shown]
    """The steps that are sent under the load, just before the failure."""
    after: Sequence[Shown]
    usual: Pages
    """The pages of the unchanged system, for the steps that can be judged."""
    unsteady: Collection[Shown]
    """The reads of which only the status counts."""
    patience: float
    """Seconds for which errors may go on."""
    is_a_rehearsal: bool = False
    """Whether the journey goes on after a wrong page."""


@dataclass(frozen=True)
class WorksAfterRestart(Step[bool]):
    """Start the first instances anew on the present data, and send the step that has failed."""

    failing: Failing
    usual: Sequence[Page]


class _Tally:
    """The requests since a failure."""

    def __init__(self) -> None:
        self.began = self.troubled = time.monotonic()
        """``troubled``: when the latest request ended that has failed, or that was stuck."""
        self.requests = self.failed = 0
        self.failed_at = 0.0
        self.failing: Failing | None = None
        """The latest."""
        self.served: dict[int, float] = {}
        """By client: when its latest successful request began."""

    def note(self, step: Shown, began: float, failing: Failing | None) -> None:
        now = time.monotonic()
        self.requests += 1
        if failing:
            self.failed += 1
            self.failing, self.failed_at = failing, now
        is_slow = now - max(began, self.began) > _STUCK + 2 * CLIENTS * step.seen.answers[0].seconds
        if failing or (is_slow and began < self.troubled + _STUCK):
            self.troubled = now

    def is_steady(self, since: float) -> bool:
        """Whether each client has been served again, well after that time and after the latest error."""
        earliest = max(since, self.failed_at) + _STEADY
        return all(self.served.get(client, 0.0) > earliest for client in range(CLIENTS))


class Failures:
    """Performs these steps.  Its methods run in tasks of asyncio."""

    def __init__(self, stage: MoveStage) -> None:
        self.stage, self.origin, self.instances = stage, stage.origin, stage.instances
        self.sandbox = stage.origin.subject.sandbox
        self._tally = _Tally()

    async def endure(self, order: Endure) -> Endured:
        await self.stage.visitor.rest()
        await self.sandbox.ended()
        reads = await self._usable(order.reads)
        async with self._load(reads, order.usual):
            await asyncio.sleep(_STEADY if reads else 0)
            for step in order.before:
                await self._send(step)
            self._tally = tally = _Tally()
            await (order.fault or self._lose_an_instance)()
            has_recovered = not reads or await self._until_served(order.patience)
        changed = []
        for step in order.after if has_recovered else ():
            usual, is_compared = order.usual.get(step, ()), step.is_read and step not in order.unsteady
            if await self._insist(step, usual, order.patience, is_compared=is_compared):
                continue
            if not order.is_a_rehearsal:
                has_recovered = False
                break
            changed.append(step)
        exited = {service_of(end.process) for end in await self.sandbox.ended()}
        return Endured(
            requests=tally.requests,
            failed=tally.failed,
            seconds=tally.troubled - tally.began,
            failing=None if has_recovered else tally.failing,
            exited=sorted(exited),
            changed=changed,
        )

    async def works_after_restart(self, order: WorksAfterRestart) -> bool:
        await self.instances.end(keeps_files=True)
        await self.instances.start((FIRST,))
        await self.stage.watcher.until_ready()
        step = order.failing.step
        if order.failing.is_of_the_load:
            return not _is_an_error(self._page(step, await self._exchange(step)))
        return await self._insist(step, order.usual, _BRIEF, is_compared=step.is_read)

    async def _lose_an_instance(self) -> None:
        """The balancer notices at once, so only the requests in progress must fail."""
        programs = self.origin.subject.programs
        await asyncio.gather(*(programs[f"{name}-{FIRST}"].kill() for name in self.instances.doubled))
        await self.instances.steer(SECOND)

    # -- the load -----------------------------------------------------------------------------------------

    async def _usable(self, reads: Sequence[Shown]) -> list[Shown]:
        """Those that work now.  If none does, a refusal is better than no load, since it asks a store too."""
        pages = {step: self._page(step, await self._exchange(step)) for step in reads}
        working = [step for step in reads if pages[step].is_accepted]
        return working or [step for step in reads if not _is_an_error(pages[step])]

    @contextlib.asynccontextmanager
    async def _load(self, reads: Sequence[Shown], usual: Pages) -> AsyncIterator[None]:
        """Its last requests are not cancelled, because a closed connection may be a fault of its own."""
        is_over = asyncio.Event()

        async def client(number: int) -> None:
            for step in itertools.islice(itertools.cycle(reads), number, None):
                if is_over.is_set():
                    return
                began = time.monotonic()
                page = self._page(step, await self._exchange(step))
                difference = page_difference(usual[step], page) if _is_an_error(page) else None
                self._tally.note(step, began, Failing(step, difference, True) if difference else None)
                if not difference:
                    self._tally.served[number] = began
                await asyncio.sleep(_PAUSE)

        clients = [asyncio.create_task(client(number)) for number in range(CLIENTS)]
        try:
            yield
            is_over.set()
            await asyncio.gather(*clients)
        finally:
            for task in clients:
                task.cancel()

    async def _until_served(self, patience: float) -> bool:
        """Returns False if a request still fails after this time.  Mere slowness is not blamed."""
        tally, since = self._tally, time.monotonic()
        while not tally.is_steady(since):
            self.origin.check_the_time()
            if tally.failed_at > since + patience:
                return False
            await asyncio.sleep(_PAUSE)
        return True

    # -- the journey --------------------------------------------------------------------------------------

    async def _insist(
        self, step: Shown, usual: Sequence[Page], patience: float, *, is_compared: bool
    ) -> bool:
        """Send a step until it works.  Unless its page ``is_compared``, it only has to be accepted."""
        since = time.monotonic()
        while True:
            self.origin.check_the_time()
            began = time.monotonic()
            page = self._page(step, await self._send(step))
            is_done = not usual or (page.is_accepted and not is_compared)
            difference = None if is_done else page_difference(usual, page)
            self._tally.note(step, began, Failing(step, difference, False) if difference else None)
            if not difference:
                return True
            if time.monotonic() > since + (patience if _is_an_error(page) else _BRIEF):
                return False
            await asyncio.sleep(2 * _PAUSE)

    async def _send(self, step: Shown) -> Response:
        """Its person goes on with the tokens in the answer."""
        response = await self._exchange(step)
        if step.accepts(response) or response.status == step.response.status:
            self.origin.substitutes |= self.stage.substitutes(step.response, response)
        return response

    async def _exchange(self, step: Shown) -> Response:
        """Its status is 0 if there is no answer."""
        sent = with_substitutes(step.sent, self.origin.substitutes, step.renewed)
        try:
            return await self.origin.exchange(step, sent)
        except Failure:
            return Response(0)

    def _page(self, step: Shown, response: Response) -> Page:
        return with_embedded_json(step.page(response), response)


def _is_an_error(page: Page) -> bool:
    return not page.status or page.status >= 500
