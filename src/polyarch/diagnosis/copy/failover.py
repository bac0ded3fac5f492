"""Lets a part fail under a load, and watches whether the application recovers.

The load repeats the journey's reads.  Its writes are sent once and in their order, by a person who tries
again after an error.  Nothing is traced, and only the answers are judged."""

import asyncio
import contextlib
import itertools
import math
import time
from collections.abc import AsyncIterator, Mapping, Sequence

from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.observing.visible import with_embedded_json
from polyarch.diagnosis.copy.polling import attempts, pause
from polyarch.diagnosis.copy.restore import Restorer
from polyarch.diagnosis.copy.scenario import FIRST, SECOND, Endure, Endured, Failing, WorksAfterRestart
from polyarch.diagnosis.oracle.checkers.pages import page_difference
from polyarch.diagnosis.oracle.observation import Page
from polyarch.diagnosis.oracle.usual.costs import service_of

CLIENTS = 4
"""Enough to fill a small pool."""


class _Tally:
    """The requests since a failure."""

    def __init__(self) -> None:
        self.began = time.monotonic()
        self.troubled = self.began
        """When the latest request ended that has failed, or that was stuck."""
        self.requests = 0
        self.failed = 0
        self.failed_at = 0.0
        self.failing: Failing | None = None
        """The latest failure."""
        self.served: dict[int, float] = {}
        """By client: when its latest successful request began."""

    def note(self, step: Shown, began: float, failing: Failing | None) -> None:
        now = time.monotonic()
        self.requests += 1
        if failing:
            self.failed += 1
            self.failing = failing
            self.failed_at = now
        is_slow = now - max(began, self.began) > durations.STUCK + 2 * CLIENTS * step.seen.answers[0].seconds
        if failing or (is_slow and began < self.troubled + durations.STUCK):
            self.troubled = now

    def is_steady(self, since: float) -> bool:
        """Whether each client has been served again, well after that time and after the latest error."""
        earliest = max(since, self.failed_at) + durations.STEADY
        return all(self.served.get(client, 0.0) > earliest for client in range(CLIENTS))


class Failover:
    """Performs ``Endure`` and ``WorksAfterRestart``."""

    def __init__(self, restorer: Restorer) -> None:
        self.restorer = restorer
        self.sender = restorer.sender
        self.instances = restorer.instances
        self._tally = _Tally()

    async def endure(self, order: Endure) -> Endured:
        sandbox = self.instances.subject.sandbox
        await self.restorer.observer.rest()
        await sandbox.ended()
        reads = await self._usable(order.reads)
        async with self._load(reads, order.usual):
            if reads:
                await pause(durations.STEADY)
            for step in order.before:
                await self._page(step, takes_tokens=True)
            self._tally = tally = _Tally()
            await (order.fault or self._lose_an_instance)()
            has_recovered = not reads or await self._until_served(order.allowance)
        changed = []
        for step in order.after if has_recovered else ():
            is_compared = step.is_read and step not in order.unsteady
            if await self._insist(step, order.usual.get(step, ()), order.allowance, is_compared=is_compared):
                continue
            if not order.is_a_rehearsal:
                has_recovered = False
                break
            changed.append(step)
        return Endured(
            requests=tally.requests,
            failed=tally.failed,
            seconds=tally.troubled - tally.began,
            failing=None if has_recovered else tally.failing,
            exited=sorted({service_of(end.process) for end in await sandbox.ended()}),
            changed=changed,
        )

    async def works_after_restart(self, order: WorksAfterRestart) -> bool:
        first, step = self.instances.numbered([FIRST]), order.failing.step
        await self.restorer.deploy(None, first, first, keeping_files=first)
        if order.failing.is_of_the_load:
            return not _is_an_error(await self._page(step))
        return await self._insist(step, order.usual, durations.WRONG_PAGE, is_compared=step.is_read)

    async def _lose_an_instance(self) -> None:
        """The balancer notices at once, so only the requests in progress must fail."""
        await self.instances.kill(f"{name}-{FIRST}" for name in self.instances.doubled)
        await self.instances.steer(SECOND)

    async def _usable(self, reads: Sequence[Shown]) -> list[Shown]:
        """Those that work now.  If none does, a refusal is better than no load, since it asks a store too."""
        pages = {step: await self._page(step) for step in reads}
        working = [step for step in reads if pages[step].is_accepted]
        return working or [step for step in reads if not _is_an_error(pages[step])]

    @contextlib.asynccontextmanager
    async def _load(
        self, reads: Sequence[Shown], usual: Mapping[Shown, Sequence[Page]]
    ) -> AsyncIterator[None]:
        """Its last requests are not cancelled, because a closed connection may be a fault of its own."""
        is_over = asyncio.Event()

        async def client(number: int) -> None:
            for step in itertools.islice(itertools.cycle(reads), number, None):
                if is_over.is_set():
                    return
                began = time.monotonic()
                page = await self._page(step)
                difference = page_difference(usual[step], page) if _is_an_error(page) else None
                self._tally.note(step, began, Failing(step, difference, True) if difference else None)
                if not difference:
                    self._tally.served[number] = began
                await pause(durations.BETWEEN_REQUESTS)

        clients = [asyncio.create_task(client(number)) for number in range(CLIENTS)]
        try:
            yield
            is_over.set()
            await asyncio.gather(*clients)
        finally:
            for task in clients:
                task.cancel()

    async def _until_served(self, allowance: float) -> bool:
        """Returns False if a request still fails after this time.  Mere slowness is not blamed."""
        tally, since = self._tally, time.monotonic()
        async for _ in attempts(math.inf, durations.BETWEEN_REQUESTS):
            self.sender.settler.check_the_time()
            if tally.is_steady(since) or tally.failed_at > since + allowance:
                break
        return tally.is_steady(since)

    async def _insist(
        self, step: Shown, usual: Sequence[Page], allowance: float, *, is_compared: bool
    ) -> bool:
        """Send a step until it works.  Unless its page ``is_compared``, it only has to be accepted."""
        since = time.monotonic()
        async for _ in attempts(math.inf, durations.QUIET):
            self.sender.settler.check_the_time()
            began = time.monotonic()
            page = await self._page(step, takes_tokens=True)
            is_done = not usual or (page.is_accepted and not is_compared)
            difference = None if is_done else page_difference(usual, page)
            self._tally.note(step, began, Failing(step, difference, False) if difference else None)
            limit = allowance if _is_an_error(page) else durations.WRONG_PAGE
            if not difference or time.monotonic() > since + limit:
                break
        return not difference

    async def _page(self, step: Shown, *, takes_tokens: bool = False) -> Page:
        response = await self.sender.answer(step)
        if takes_tokens:
            self.sender.take_tokens(step, response)
        return with_embedded_json(step.page(response), response)


def _is_an_error(page: Page) -> bool:
    return not page.status or page.status >= 500
