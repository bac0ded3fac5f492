"""Takes a user's request to a service, and follows its redirects within the system."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

import msgspec

from polyarch.core import Failure, Http, Node, Request, Response, Unreachable
from polyarch.core.errors import Broken
from polyarch.core.tasks import running_task
from polyarch.own_systems.requests.sending.redirects import REDIRECTS, redirected
from polyarch.own_systems.requests.sending.sessions import Sent, Session
from polyarch.own_systems.requests.statuses import EVENTS, PATIENCE
from polyarch.own_systems.requests.templates import PORT, SCHEME, TCP, TIMEOUT
from polyarch.runtimes.base import STALE

if TYPE_CHECKING:
    from polyarch.own_systems.requests.sending.connections import Doors, Until

_HOPS = 10
_PLAIN = ("GET", "POST", "PUT", "PATCH", "DELETE")
_SPECIAL = frozenset((SCHEME, PORT, TIMEOUT, "host", "accept-encoding", "connection", "content-length"))
"""The methods that the fast client can send, and the headers that it cannot."""


class Client:
    """The connections of all users."""

    def __init__(
        self,
        node: Node,
        addresses: Mapping[str, str],
        members: Sequence[str],
        host_ports: Mapping[str, int] = {},
    ) -> None:
        from polyarch.own_systems.requests.sending.connections import (
            Doors,
        )  # only a live run pays for aiohttp

        self._node, self._addresses, self._open = node, addresses, Doors
        self._host_ports = host_ports
        self._process: Any = node._env.process  # type: ignore[attr-defined]
        self._doors: dict[str | int, Doors] = {}
        self._is_plain: dict[str, bool] = {}
        """By kind of request: whether its first answer was one that the fast client can read."""
        self._tokens = itertools.count(-1, -1)
        self.measures = True
        """Whether the load is a measurement, in which plain requests take the fast client."""
        self.failed_at = dict.fromkeys(members, -1.0)
        """The members in the order of their turns, each with the time of its latest failure."""
        self.limited_until = 0.0
        """When a rate limit admits requests again."""

    async def send(
        self,
        session: Session,
        sent: Sent,
        kind: str = "",
        expected: Collection[int] = (),
        until: Until = None,
    ) -> tuple[Response, Sent | None]:
        """The answer to a request, wherever that has moved; and the request for another page, if it redirects
        to one.  A redirect with an ``expected`` status is the answer."""
        for _ in range(_HOPS):
            is_line = sent.method == TCP
            request = (
                Request(TCP, sent.target, b"", sent.headers)
                if is_line
                else session.request(*sent[:4], sent.form)
            )
            service, response = await self._to_a_member(request, sent.service, kind, until)
            session.keep_cookies(response)
            if response.status == 429:
                wait = response.headers.get("retry-after", "")[:9]
                self.limited_until = self._node.now + max(int(wait) if wait.isdecimal() else 1, 0.2)
            if response.status not in REDIRECTS or response.status in expected:
                break
            ports = {name: doors.by_port for name in self._addresses if (doors := self._doors_of(name))}
            if not (
                found := redirected(sent._replace(target=request.target, service=service), response, ports)
            ):
                break
            (sent, is_same), kind = found, ""
            if not is_same:
                return response, sent
        return response, None

    async def follow(self, session: Session, sent: Sent) -> tuple[Response, str]:
        """The answer at the end of a chain of redirects, and its path."""
        for _ in range(_HOPS):
            try:
                response, following = await self.send(session, sent)
            except Unreachable as failure:  # the request that led here has happened
                raise Broken(failure.detail) from None
            if following is None:
                break
            sent = following
        return response, sent.target.partition("?")[0]

    async def _to_a_member(
        self, request: Request, service: str, kind: str, until: Until
    ) -> tuple[str, Response]:
        """Send a request to a service, or else to the members in turn.  One that has failed is avoided, and
        the next is tried if that cannot do work twice."""
        if service or len(self.failed_at) == 1:
            service = service or next(iter(self.failed_at))
            return service, await self._exchange(service, request, kind, until)
        turns = sorted(self.failed_at, key=self.failed_at.__getitem__)
        self.failed_at[turns[0]] = self.failed_at.pop(turns[0])
        while True:
            member = turns.pop(0)
            try:
                return member, await self._exchange(member, request, kind, until)
            except Failure as failure:
                self.failed_at[member] = self._node.now
                if not turns or not (
                    failure.definite or (request.method == "GET" and isinstance(failure, Broken))
                ):
                    raise

    def _doors_of(self, service: str) -> Doors | None:
        place = self._process.http_ports.get(self._addresses[service])
        if place and place not in self._doors:
            own = (key for key in self._host_ports if key.startswith(f"{service}:"))
            ports = {int(key.partition(":")[2]): self._host_ports[key] for key in own}
            self._doors[place] = self._open(place, ports)
            self._process.hold(asyncio.ensure_future(self._doors[place].hold()))
        return self._doors.get(place)

    async def _exchange(self, service: str, request: Request, kind: str, until: Until) -> Response:
        address, headers = self._addresses[service], request.headers
        if (doors := self._doors_of(service)) is None:
            raise Unreachable(f"{service} has no port for users")
        may_be_plain = self.measures and request.method in _PLAIN and _SPECIAL.isdisjoint(headers)
        may_be_plain = may_be_plain and request.target.isascii() and self._is_plain.get(kind, True)
        may_be_plain = may_be_plain and _are_ascii(headers.values())
        if may_be_plain and kind in self._is_plain:
            self._process.http_hosts[address] = doors.main.host
            try:
                return await self._node.at(address, Http, timeout=PATIENCE).http(request)
            except Broken as failure:
                if request.method != "GET" or STALE not in failure.detail:
                    raise
        if (
            may_be_plain and not doors.main.tls
        ):  # an idle connection would occupy a server that has one thread
            headers = {**headers, "connection": "close"}
        elif headers.get("accept-encoding") != "identity":
            headers = {**headers, "accept-encoding": "gzip, deflate"}
        response = await self._recorded(
            address, doors, msgspec.structs.replace(request, headers=headers), until
        )
        if may_be_plain and kind and response.status < 500:
            is_special = (
                doors.main.tls or response.content_type == EVENTS or "content-encoding" in response.headers
            )
            self._is_plain[kind] = not is_special and _are_ascii(response.headers.values(), response.cookies)
        return response

    async def _recorded(self, address: str, doors: Doors, request: Request, until: Until) -> Response:
        """An exchange, of which a recording of the run is told."""
        if (observer := self._process.observer) is None or request.method == TCP:
            return await asyncio.ensure_future(doors.exchange(request, until))
        task, token = await running_task(), next(self._tokens)
        request = observer.http_sent(task, token, address, request)
        try:
            response = await asyncio.ensure_future(doors.exchange(request, until))
        except Failure as failure:
            observer.http_failed(task, token, task.operation, failure)
            raise
        observer.http_answered(task, token, response)
        return response


def _are_ascii(*values: Iterable[str]) -> bool:
    """Headers are sent and read in UTF-8, as by curl, but the fast client knows only Latin-1."""
    return all(map(str.isascii, itertools.chain(*values)))
