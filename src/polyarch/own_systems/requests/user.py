"""The node that sends the users' requests, with their cookies and captured values."""

from __future__ import annotations

import contextlib
import hashlib
from typing import Any

import msgspec

from polyarch.core import Failure, Http, Node, Record, Response, rpc
from polyarch.core.errors import failure_from_wire
from polyarch.own_systems.requests.read_back import ReadBacks
from polyarch.own_systems.requests.sending.client import Client
from polyarch.own_systems.requests.sending.logins import Logins, has_expired, is_login_page, wants_login
from polyarch.own_systems.requests.sending.sessions import Sent, Session
from polyarch.own_systems.requests.shapes import ERROR_ANSWER, LearnedShapes, Shapes, shape_of
from polyarch.own_systems.requests.statuses import (
    ENOUGH,
    EVENTS,
    EXPIRED,
    RATE_LIMITED,
    LearnedStatuses,
    Statuses,
    place_of,
    words_of,
)
from polyarch.own_systems.requests.templates import TIMEOUT
from polyarch.own_systems.requests.visits import SETUP, Expected, Manner

KEPT = 4_000
"""Maximum number of characters of a body in histories."""
_SEVERAL, _READING = 400.0, 600.0
"""Maximum seconds for several attempts at a request, and for reading all writes back."""
_POLL, _LIMITED = 0.1, 60.0
"""Seconds between two looks for a value, and for which read-backs wait for a rate limit in all."""
_PROBED = 4 << 20
"""Bytes that are kept of an answer while requests are being found."""


class Answer(Record):
    """The answer that a user received."""

    status: int
    body: str
    """Its beginning."""
    digest: str
    """Hash of the whole body."""
    place: str = ""
    """The path to which it redirects."""
    seconds: float = 0.0
    """How long it took."""
    error: str = ""
    """The error that its body reports, if such answers are usual for the request."""


class UsualAnswers(Record):
    """What users have learned about one copy of a system, by kind of request."""

    statuses: LearnedStatuses = {}
    shapes: dict[str, LearnedShapes] = {}

    def covers(self, kinds: list[str]) -> bool:
        """Whether further answers would teach nothing."""
        return all(len(self.statuses.get(kind, ())) >= ENOUGH for kind in kinds)


def confirms(how: Manner, status: int) -> bool:
    """Whether a status tells the user that the work is done.  A redirection may as well lead to a login."""
    return status < 300 or (status < 400 and bool(how.status or how.read_back))


class Asking:
    """The operations of users."""

    @rpc(timeout=_SEVERAL)
    async def ask(
        self, method: str, target: str, headers: dict[str, str], body: str, how: dict[str, Any] | None = None
    ) -> Answer:
        """Send a request in a ``Manner``.  A status of 500 or above is a failure, after which the work may
        have been done, except for 503; so is a status other than the expected or usual ones."""
        raise NotImplementedError

    @rpc(timeout=_SEVERAL)
    async def whole(
        self,
        method: str,
        target: str,
        headers: dict[str, str] | None = None,
        body: str = "",
        service: str = "",
    ) -> str:
        """The whole body of an answer; Refused unless it is a success."""
        raise NotImplementedError


class User(Node, Asking):
    """All users of a system."""

    front: Http
    addresses: dict[str, str]
    """By service."""
    members: tuple[str, ...]
    """The front, and the other members of its cluster."""
    host_ports: dict[str, int] = {}
    """The ports that the file publishes on the machine, by service and port: ``web:80``."""

    async def start(self) -> None:
        self.client = Client(self, self.addresses, self.members, self.host_ports)
        self.logins = Logins(self._log_in, self.sleep)
        self.sessions = {SETUP: self.logins.setup}
        self.latest = self.sessions[SETUP]
        """That of the latest successful request."""
        self.statuses, self.shapes = Statuses(), Shapes()
        self.unchanged = UsualAnswers()
        """Those of the unchanged system, if this is another setup."""
        self.visited: set[str] = set()
        """The kinds of request in visits.  Those of the setup have no usual answer."""
        self.writes = ReadBacks(self._read, self.logins.afresh)
        self.admitted: set[str] = set()
        """The kinds of request for which a login has been good enough."""
        self.former = Session()
        """The setup's session before it was repeated."""
        self.redirecting: set[str] = set()
        """The writes of the setup that were answered with a redirect."""
        self.patient_until = 0.0
        """Until when reads wait for a rate limit."""

    async def ask(
        self, method: str, target: str, headers: dict[str, str], body: str, how: dict[str, Any] | None = None
    ) -> Answer:
        manner = msgspec.convert(how or {}, Manner)
        session, begin = self._session(manner), self.now
        if manner.user != SETUP:
            self.visited.add(manner.kind)
        headers = {**headers, TIMEOUT: str(manner.patience)} if manner.patience else headers
        sent = Sent(method, target, headers, body, manner.service, manner.form, manner.capture)
        try:
            answer = await self._asked(manner, session, sent)
        except Failure as failure:
            if failure.code not in (RATE_LIMITED, EXPIRED):
                self.writes.add(manner, session, confirmed=False)
            if manner.user == manner.unique:  # the visit ends here
                self.sessions.pop(manner.user, None)
            raise
        self.writes.add(manner, session, confirmed=confirms(manner, answer.status) and not answer.error)
        if answer.status < 400 and (session.cookies or session.values):
            self.latest = session
        if manner.last:
            self.sessions.pop(manner.user, None)
        return msgspec.structs.replace(answer, seconds=self.now - begin)

    def _session(self, how: Manner) -> Session:
        if how.user and how.user not in self.sessions:
            setup = self.sessions[SETUP]
            self.sessions[how.user] = Session(setup.cookies | how.cookies, dict(setup.values))
        return self.sessions.get(how.user, self.latest)

    async def _asked(self, how: Manner, session: Session, sent: Sent) -> Answer:
        """Send a request, and again while it lacks the values that it should eventually have."""
        expected = how.expected or Expected()
        deadline = self.now + expected.within

        def unmet(response: Response, values: dict[str, str] = expected.values | expected.eventually) -> str:
            return Session(session.cookies, {**session.values, "unique": how.unique}).unmet(values, response)

        while True:
            renewals, until = self.logins.renewals, (lambda one: not unmet(one)) if how.expected else None
            self.logins.refresh(session)
            first, following = await self.client.send(session, sent, how.kind, how.status, until)
            if self._is_logged_out(how, session, sent, first):
                if await self.logins.renew(session, renewals):
                    first, following = await self.client.send(session, sent, how.kind, how.status, until)
                elif how.kind in self.admitted and has_expired(_credentials(session, sent), first):
                    raise failure_from_wire(EXPIRED, _words(first), True)
            last, place, page = await self._followed(session, first, following)
            is_early = last.status == 404 or (last.status < 300 and not unmet(last, expected.values))
            if self.now >= deadline or not is_early or last.content_type == EVENTS or not unmet(last):
                break
            await self.sleep(_POLL)
        answer = self._accepted(how, sent, first, last, place)
        for name, where in how.capture.items():
            if session.capture({name: where}, first) and session.capture({name: where}, page):
                said = f"its answer ({answer.error or answer.status}) has no {where}"
                raise failure_from_wire("no-capture", said, False)
        if answer.status < 400 and not how.read_back:
            self.logins.note(session, sent, first)
        if how.expected and (difference := unmet(last)):
            raise failure_from_wire("unexpected-value", difference, False)
        return answer

    def _is_logged_out(self, how: Manner, session: Session, sent: Sent, response: Response) -> bool:
        if how.user == SETUP or (response.status >= 400 and response.status in how.status):
            return False
        if not wants_login(response):
            if response.status < 400:
                self.admitted.add(how.kind)
            return False
        is_forbidden = how.varies and response.status == 403  # it has asked for somebody else's
        return (how.kind in self.admitted and not is_forbidden) or has_expired(
            _credentials(session, sent), response
        )

    async def _followed(
        self, session: Session, first: Response, following: Sent | None
    ) -> tuple[Response, str, Response]:
        """The result of a request, and the place and the page to which it redirects.  A login or a missing
        page is no result, so the redirect itself then stands."""
        place = place_of(first.headers.get("location", "")) if 300 <= first.status < 400 else ""
        if following is None:
            return first, place, first
        last, path = await self.client.follow(session, following)
        is_result = (
            last.status >= 500 or last.status == 429 or (last.status < 300 and not is_login_page(path, last))
        )
        return last if is_result else first, place_of(path), last

    def _accepted(self, how: Manner, sent: Sent, first: Response, last: Response, place: str) -> Answer:
        """The answer, unless it is a failure.  ``first`` and ``last``: before and after redirects."""
        status, got = last.status, sent.target if sent.method == "GET" else ""
        wrong = status not in how.status if how.status else status >= 500 or status == 429
        if not wrong and (place or not how.status):
            wrong = self.statuses.is_unusual(how.kind, first.status, place, got, how.varies)
            status = first.status if wrong else status
        if how.user == SETUP and not got and not how.status:  # a repeated sign-up shows its form again
            wrong = wrong or (how.kind in self.redirecting and not place)
            self.redirecting |= {how.kind} if place else set()
        if wrong:
            words = f"redirected to {place}" if place and status < 400 else _words(last)
            raise failure_from_wire(
                f"http-{status}", words, last is first and (status == 503 or 400 <= status < 500)
            )
        error = ""
        if status < 300:
            shape = shape_of(last)
            if words := self.shapes.error(how.kind, shape, varies=how.varies):
                raise failure_from_wire(ERROR_ANSWER, words, False)
            error = shape.trouble if shape.is_error and not how.expected else ""
        text = last.body[: 2 * KEPT].decode(errors="replace")[:KEPT]
        return Answer(status, text, hashlib.blake2b(last.body, digest_size=8).hexdigest(), place, error=error)

    async def _answer(self, session: Session, sent: Sent, *, follows: bool = False) -> Response:
        """The answer to a request that is not judged."""
        while True:
            response, following = await self.client.send(session, sent)
            if follows and following:
                response, _ = await self.client.follow(session, following)
            if response.status != 429 or self.client.limited_until > self.patient_until:
                return response
            await self.sleep(max(0.0, self.client.limited_until - self.now))

    async def _log_in(self, session: Session, sent: Sent) -> bool:
        """Repeat a step of a login, and return whether it has succeeded."""
        headers = {name: value for name, value in sent.headers.items() if name != TIMEOUT}
        response = await self._answer(session, sent._replace(headers=headers), follows=sent.method == "GET")
        return response.status < 400 and not session.capture(sent.capture, response)

    async def _read(
        self, session: Session, method: str, target: str, headers: dict[str, str], body: str, service: str
    ) -> Response:
        """Look for completed work, with a new login if the user's has ended."""
        sent, renewals = Sent(method, target, headers, body, service), self.logins.renewals
        self.logins.refresh(session)
        response = await self._answer(session, sent)
        if wants_login(response) and await self.logins.renew(session, renewals):
            response = await self._answer(session, sent)
        if wants_login(response) and session is not self.logins.setup and await self.logins.repeat(session):
            response = await self._answer(session, sent)
        return response

    async def whole(
        self,
        method: str,
        target: str,
        headers: dict[str, str] | None = None,
        body: str = "",
        service: str = "",
    ) -> str:
        self.patient_until = self.now + _LIMITED
        for session in self.sessions[SETUP], self.latest:
            response = await self._read(session, method, target, headers or {}, body, service)
            if response.status < 300:
                if (shape := shape_of(response)).is_error:
                    raise failure_from_wire(ERROR_ANSWER, shape.trouble, True)
                return response.body.decode(errors="replace")
        raise failure_from_wire(f"http-{response.status}", f"{method} {target}", True)

    @rpc
    async def end_session(self, user: str) -> dict[str, str]:
        """Forget a user.  Returns the values that they have captured."""
        return self.sessions.pop(user, Session()).values

    @rpc(timeout=_READING)
    async def may_have_lost(self) -> bool:
        """Whether all writes should be read back, because a new one or one of a sample is missing."""
        await self.read_back(False)
        return self.writes.misses_any or await self.writes.has_lost(self.latest)

    @rpc(timeout=_READING)
    async def read_back(self, everything: bool) -> dict[str, int]:
        """See ``ReadBacks.read``."""
        self.patient_until = self.now + _LIMITED
        found = await self.writes.read(self.latest, everything=everything)
        while self.writes.is_pending:
            await self.sleep(5 * _POLL)
            found = await self.writes.read(self.latest, everything=False)
        self.patient_until = 0.0
        return found

    @rpc(timeout=_SEVERAL)
    async def probe(
        self, method: str, target: str, headers: dict[str, str], body: str, how: dict[str, Any]
    ) -> Response:
        """Try a request without judging its answer.  After redirects, ``location`` is that of the
        first.  Status 0: there was no answer."""
        manner = msgspec.convert(how, Manner)
        session, sent = (
            self._session(manner),
            Sent(method, target, headers, body, manner.service, manner.form),
        )
        with contextlib.suppress(Failure):
            first, following = await self.client.send(session, sent)
            last, _, page = await self._followed(session, first, following)
            if first.status < 400 and not wants_login(first):
                self.admitted.add(manner.kind)
            for name, where in manner.capture.items():
                if session.capture({name: where}, first) and session.capture({name: where}, page):
                    session.values.pop(name, None)
            return Response(last.status, last.body[:_PROBED], last.content_type, first.headers, first.cookies)
        return Response(0)

    @rpc
    async def know(self, values: dict[str, str]) -> None:
        """Give these values to the setup, and so to all new users."""
        self.logins.setup.values.update(values)

    @rpc(timeout=_SEVERAL)
    async def log_in_again(self) -> bool:
        """Repeat the setup's login, and return whether that has succeeded."""
        return await self.logins.renew(Session(), self.logins.renewals)

    @rpc
    async def learn(self, learning: bool) -> None:
        """Begin anew to learn the usual answers, or end it."""
        if learning:
            self.statuses, self.shapes = Statuses(), Shapes()
            await self.judge_by(self.unchanged)
        self.statuses.learning = self.shapes.learning = learning
        self.client.measures = False

    @rpc
    async def usual_answers(self) -> UsualAnswers:
        """What has been learned so far."""
        return UsualAnswers(
            {kind: usual for kind, usual in self.statuses.learned().items() if kind in self.visited},
            {kind: usual for kind, usual in self.shapes.learned().items() if kind in self.visited},
        )

    @rpc
    async def judge_by(self, unchanged: UsualAnswers) -> None:
        """Take the answers of the unchanged system as the usual ones."""
        self.unchanged = unchanged
        self.statuses.adopt(unchanged.statuses)
        self.shapes.adopt(unchanged.shapes)

    @rpc
    async def limited_for(self) -> float:
        """The seconds for which a rate limit has asked users to wait."""
        return max(0.0, self.client.limited_until - self.now)

    @rpc
    async def renewals(self) -> int:
        """How often the setup's login had to be repeated."""
        return self.logins.renewals

    @rpc
    async def turn_to(self, members: tuple[str, ...]) -> None:
        """Send requests to these services from now on, whatever has failed before."""
        self.client.failed_at = dict.fromkeys(members, -1.0)

    @rpc
    async def forget(self) -> None:
        """End all sessions, as before the setup."""
        self.former = self.logins.setup
        self.logins.forget()
        self.sessions = {SETUP: self.logins.setup}
        self.latest = self.sessions[SETUP]
        self.latest.values.update(self.former.values)  # for the steps that follow a refused one

    @rpc
    async def recall(self, session: bool) -> None:
        """End a repeated setup: keep the former login's steps, and its ``session`` if there is no new one."""
        setup = self.logins.setup
        setup.logins = self.former.logins or setup.logins
        if session:
            setup.cookies.update(self.former.cookies)


def _words(response: Response) -> str:
    return words_of(response.body[:KEPT].decode(errors="replace"))


def _credentials(session: Session, sent: Sent) -> str:
    return " ".join(session.request(*sent[:4]).headers.values())
