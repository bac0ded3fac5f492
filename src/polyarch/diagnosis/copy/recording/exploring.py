"""Gives the explorer a copy of a system, provided that nothing in it can reach real data."""

import contextlib
from collections.abc import Collection, Mapping, Sequence

from msgspec.structs import replace

from polyarch.core import Failure, Request, Response
from polyarch.diagnosis.copy.durations import BETWEEN_STEPS, FOR_AN_INSTALLER
from polyarch.diagnosis.copy.journey import Snapshot
from polyarch.diagnosis.copy.polling import pause
from polyarch.diagnosis.copy.recording.recorder import Recorder
from polyarch.diagnosis.copy.recording.safety import way_out
from polyarch.diagnosis.copy.scenario import Unreadable
from polyarch.diagnosis.oracle.usual.sent import is_write
from polyarch.own_systems.instruments.feeds.feed import Change, net
from polyarch.own_systems.journeys.exploring.explorer import Exploration, explore, logins_in
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.requests.templates import TIMEOUT


async def explore_the_copy(
    recorder: Recorder, shown: Sequence[Exchange], cookies: Mapping[str, str]
) -> Exploration:
    """Go on from what was shown.  The seal must be closed."""
    subject, client = recorder.subject, recorder.client
    shared = recorder.observer.changes.shared
    dangers = [f"the data of {name or 'a volume'} may not be the run's own" for name in shared]
    if danger := way_out(subject.sandbox) or next(iter(dangers), ""):
        return Exploration(obstacle=f"nothing was explored, because {danger}; use --browse or --tests")
    await client.until_ready()
    others = [name for name in subject.open_to_users if name != client.front and name in client.doors]
    logins, seed = logins_in(subject.description), subject.question.seed
    return await explore(_Copy(recorder), shown, cookies, logins, others, seed, subject.phase)


class _Copy:
    """See ``Copy`` in ``exploring/trail.py``."""

    def __init__(self, recorder: Recorder) -> None:
        self.recorder, self.client, self.observer = recorder, recorder.client, recorder.observer

    def origin(self, service: str) -> str:
        return f"http://{self.client.doors[service or self.client.front].main.host}"

    async def send(self, service: str, request: Request) -> Response:
        response = Response(0)
        if request.method != "GET":
            request = replace(request, headers={**request.headers, TIMEOUT: str(FOR_AN_INSTALLER)})
        with contextlib.suppress(Failure):
            response = await self.client.exchange(service, request)
        if response.status in (0, 502):  # the request may have ended a program
            await pause(BETWEEN_STEPS)
            await self.observer.revive()
        return response

    async def changes(self, *, after_a_write: bool) -> list[Change]:
        """A write to a broker or to a stand-in counts too, although it leaves no row."""
        observer = self.observer
        if after_a_write:
            await self.recorder.let_a_job_begin()
        changes: list[Change] = []
        with contextlib.suppress(Unreadable):
            changes = net(await observer.changes.read())
        for timed in observer.calls() if after_a_write else ():
            callee = timed.call.callee
            if is_write(timed) and (
                callee not in observer.subject.parts or callee in observer.changes.brokers
            ):
                changes.append(Change(callee, callee, "call", after="{}"))
        await observer.watch()
        return changes

    async def tables(self) -> Collection[str]:
        with contextlib.suppress(Unreadable):
            return (await self.observer.changes.inventory()).tables
        return ()

    async def mark(self) -> Snapshot:
        return await self.recorder.restorer.mark()

    async def rewind(self, mark: Snapshot) -> bool:
        try:
            await self.recorder.restorer.restore(mark)
        except Unreadable:
            return False
        return True
