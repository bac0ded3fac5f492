"""Gives the explorer a copy of a system, provided that nothing in it can reach real data."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Collection, Mapping, Sequence

from msgspec.structs import replace

from polyarch.core import Failure, Request, Response
from polyarch.diagnosis.lab.journeys.safety import way_out
from polyarch.diagnosis.lab.journeys.shown import State
from polyarch.diagnosis.lab.journeys.watching import Watcher
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.diagnosis.oracle.usual.sent import is_write
from polyarch.own_systems.instruments.feeds.feed import Change, net
from polyarch.own_systems.journeys.exploring.explorer import Exploration, explore, logins_in
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.requests.templates import TIMEOUT

_FOR_A_WRITE = 60.0
"""Seconds for the answer to a write, which may be an installer."""
_QUIET, _RESTLESS = 0.03, 0.5
"""Seconds of silence after a write, which let a worker begin its job; and the longest wait for them."""


async def explore_the_copy(
    watcher: Watcher,
    shown: Sequence[Exchange],
    cookies: Mapping[str, str],
    seed: int,
    tell: Callable[[str], object],
) -> Exploration:
    """Go on from what was shown.  The seal must be closed."""
    subject, changes = watcher.visitor.subject, watcher.visitor.changes
    shared = [f"the data of {name or 'a volume'} may not be the run's own" for name in changes.shared]
    if danger := way_out(subject.sandbox) or next(iter(shared), ""):
        return Exploration(obstacle=f"nothing was explored, because {danger}; use --browse or --tests")
    await watcher.until_ready()
    others = [name for name in subject.open_to_users if name != watcher.front and name in watcher.doors]
    return await explore(_Copy(watcher), shown, cookies, logins_in(subject.description), others, seed, tell)


class _Copy:
    """See ``Copy`` in ``exploring/trail.py``."""

    def __init__(self, watcher: Watcher) -> None:
        self.watcher, self.visitor = watcher, watcher.visitor

    def origin(self, service: str) -> str:
        return f"http://{self.watcher.doors[service or self.watcher.front].main.host}"

    async def send(self, service: str, request: Request) -> Response:
        response = Response(0)
        if request.method != "GET":
            request = replace(request, headers={**request.headers, TIMEOUT: str(_FOR_A_WRITE)})
        with contextlib.suppress(Failure):
            response = await self.watcher.exchange(service or self.watcher.front, request)
        if response.status in (0, 502):
            await asyncio.sleep(_RESTLESS)
            await self.visitor.look(self.watcher.x)  # starts the programs that the request has ended
        return response

    async def changes(self, *, after_a_write: bool) -> list[Change]:
        """A write to a broker or to a stand-in counts too, although it leaves no row."""
        visitor, until = self.visitor, time.monotonic() + _RESTLESS
        while after_a_write and await visitor.fetch() and time.monotonic() < until:
            await asyncio.sleep(_QUIET)
        changes: list[Change] = []
        with contextlib.suppress(Unreadable):
            changes = net(await visitor.changes.read())
        for timed in visitor.calls("") if after_a_write else ():
            callee = timed.call.callee
            if is_write(timed) and (callee not in visitor.subject.parts or callee in visitor.changes.brokers):
                changes.append(Change(callee, callee, "call", after="{}"))
        await visitor.watch(self.watcher.x)
        return changes

    async def tables(self) -> Collection[str]:
        with contextlib.suppress(Unreadable):
            return (await self.visitor.changes.inventory()).tables
        return ()

    async def mark(self) -> State:
        return await self.watcher.state()

    async def rewind(self, mark: State) -> bool:
        changes, operations = self.visitor.changes, self.visitor.subject.operations
        assert operations is not None
        failures = await changes.rewind(mark.stores)
        await operations.rewind_stand_ins(mark.stand_ins)
        return all(store in changes.brokers for store in failures)
