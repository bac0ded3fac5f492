"""Performs written steps once, and hands each request to somebody who watches it."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import Any

import msgspec

from polyarch.core import Request, Response
from polyarch.core.errors import failure_from_wire
from polyarch.own_systems.requests.sending.redirects import redirected
from polyarch.own_systems.requests.sending.sessions import Sent, Session
from polyarch.own_systems.requests.shapes import shape_of
from polyarch.own_systems.requests.statuses import words_of
from polyarch.own_systems.requests.templates import TIMEOUT
from polyarch.own_systems.requests.user import KEPT, Answer
from polyarch.own_systems.requests.visits import SETUP, Expected, Manner

Send = Callable[[str, Request, Manner], Awaitable[Response]]
"""Takes a request to a service.  The manner of a redirect has no ``kind``."""

_HOPS = 10
"""Redirects that are followed, as by the users of a load."""
_POLL = 0.2
"""Seconds between two looks for a value that is expected eventually."""


class Player:
    """People keep their own cookies, and share what they capture, as one shares the link to a page."""

    def __init__(self, send: Send, front: str, ports: Mapping[str, Collection[int]]) -> None:
        self.send, self.front, self.ports = send, front, ports
        self.setup = Session()
        self.sessions = {SETUP: self.setup}
        self.origins: dict[str, str] = {}
        """By service, if writes name their origin and the person's latest page, as those of browsers do."""
        self._pages: dict[str, str] = {}

    async def ask(
        self, method: str, target: str, headers: dict[str, str], body: str, how: dict[str, Any]
    ) -> Answer:
        """Like ``User.ask``, but it knows no usual answers."""
        manner = msgspec.convert(how, Manner)
        if manner.user not in self.sessions:
            self.sessions[manner.user] = Session(self.setup.cookies | manner.cookies, self.setup.values)
        session, expected = self.sessions[manner.user], manner.expected or Expected()
        session.values["unique"] = manner.unique
        if manner.patience:
            headers = {**headers, TIMEOUT: str(manner.patience)}
        if (
            method != "GET"
            and manner.user in self._pages
            and (origin := self.origins.get(manner.service or self.front))
        ):
            headers = {"origin": origin, "referer": origin + self._pages[manner.user], **headers}
        sent = Sent(method, target, headers, body, manner.service or self.front, manner.form)
        deadline = time.monotonic() + expected.within
        while True:
            first, page = await self._follow(session, sent, manner)
            unmet = session.unmet(expected.values | expected.eventually, page)
            if not unmet or time.monotonic() >= deadline:
                break
            await asyncio.sleep(_POLL)
        result = page if page.status < 300 else first
        text = result.body[:KEPT].decode(errors="replace")
        if result.status not in manner.status and (manner.status or result.status >= 500):
            raise failure_from_wire(f"http-{result.status}", words_of(text), result.status == 503)
        lacking = [
            where
            for name, where in manner.capture.items()
            if session.capture({name: where}, first) and session.capture({name: where}, page)
        ]
        if lacking:
            raise failure_from_wire("no-capture", f"its answer ({result.status}) has no {lacking[0]}", False)
        if unmet:
            raise failure_from_wire("unexpected-value", unmet, False)
        shape = shape_of(result)
        return Answer(result.status, text, "", error=shape.trouble if shape.is_error else "")

    async def _follow(self, session: Session, sent: Sent, manner: Manner) -> tuple[Response, Response]:
        """The answer to a request, and the page at the end of its redirects."""
        first = None
        for _ in range(_HOPS):
            request = session.request(*sent[:4], sent.form)
            page = await self.send(sent.service, request, manner)
            session.keep_cookies(page)
            if "html" in page.content_type and page.status == 200:
                self._pages[manner.user] = request.target
            following = redirected(sent._replace(target=request.target), page, self.ports)
            if following is None or page.status in manner.status:
                break
            sent, has_only_moved = following
            if not has_only_moved:
                first, manner = first or page, msgspec.structs.replace(manner, kind="")
        return first or page, page
