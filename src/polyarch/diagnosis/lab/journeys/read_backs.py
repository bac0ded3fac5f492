"""Asks the user's own read-back or audit for the work of one write."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

import msgspec

from polyarch.core import Done, Failure, Request, Response
from polyarch.core.errors import Refused
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.requests.read_back import ReadBacks
from polyarch.own_systems.requests.sending.sessions import Session
from polyarch.own_systems.requests.visits import Manner


class Reader:
    """The client of an audit, in the session of the person who has written."""

    def __init__(self, job: Requests, exchange: Callable[[str, Request], Awaitable[Response]]) -> None:
        """``exchange`` takes a request to a service, or to the front if that has no name."""
        self._job, self._exchange = job, exchange
        self._read_backs = ReadBacks(self._send)
        self._session = Session()

    async def times(self, done: Done, session: Session, answer: Response | None) -> int | None:
        """How often the work is there; None if that is unknown.  ``answer``: that of the write's success."""
        how = msgspec.convert(done.arguments[4], Manner)
        self._session = session.copy()
        if answer is not None:
            self._session.capture(how.capture, answer)
        self._read_backs.forget()
        self._read_backs.add(how, self._session, confirmed=answer is not None)
        try:
            audit = await self._job.look(self, everything=False)
        except Failure:
            return None
        return audit.times(done)

    async def read_back(self, everything: bool) -> dict[str, int]:
        """The result of the write's own read-back."""
        return await self._read_backs.read(self._session, everything=everything)

    async def whole(self, method: str, target: str, headers: dict[str, str], body: str, service: str) -> str:
        """The listing of all work."""
        response = await self._send(self._session, method, target, headers, body, service)
        if response.status >= 300:
            raise Refused(f"the audit gets {response.status}")
        return response.body.decode(errors="replace")

    async def _send(
        self, session: Session, method: str, target: str, headers: dict[str, str], body: str, service: str
    ) -> Response:
        return await self._exchange(service, session.request(method, target, headers, body))
