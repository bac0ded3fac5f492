"""Notices that a login has expired, and repeats the requests that made it."""

from __future__ import annotations

import base64
import contextlib
import json
import re
import time
from collections.abc import Awaitable, Callable

from polyarch.core import Failure, Response
from polyarch.own_systems.requests.sending.sessions import Sent, Session
from polyarch.own_systems.requests.shapes import shape_of

LOGIN = re.compile(
    r"(?:log|sign)[_-]?in(?-i:(?![a-z]))|\b(?:o?auth|authenticate|tokens?|sessions?|sso)\b", re.IGNORECASE
)
"""In the path of a login."""
_CREDENTIAL = re.compile(r"token|jwt|auth(?!or)|session|bearer|access|ticket|[cx]srf", re.IGNORECASE)
_PASSWORD = re.compile(rb"""<input[^>]{0,500}type=["']?password""", re.IGNORECASE)
_UNKNOWN_USER = re.compile(
    r"unauth|not auth|(?:token|jwt|session|signature|login).{0,12}expired", re.IGNORECASE
)
_CLAIMS = re.compile(r"eyJ[\w-]+\.([\w-]+)\.")
_PAUSE = 0.5
"""Seconds between two repetitions of the setup's login."""


def is_login_page(path: str, response: Response) -> bool:
    """Whether a redirect has led to a login."""
    return bool(LOGIN.search(path) or asks_for_a_password(response))


def asks_for_a_password(response: Response) -> bool:
    """Whether a page has a field for one."""
    return bool(_PASSWORD.search(response.body))


def wants_login(response: Response) -> bool:
    """Whether an answer may mean that the server does not know the user."""
    if 300 <= response.status < 400:
        return bool(LOGIN.search(response.headers.get("location", "").partition("?")[0]))
    if response.status < 300 and len(response.body) < 2000:
        said = response.body.decode(errors="replace")
        return bool(_UNKNOWN_USER.search(said)) and shape_of(response).is_error
    return response.status in (401, 403, 419, 440)


def has_expired(credentials: str, response: Response) -> bool:
    """Whether time has ended a login, as the server or the token says; a fault may also have ended it."""
    for claims in _CLAIMS.findall(credentials):
        with contextlib.suppress(ValueError, LookupError, TypeError):
            return bool(json.loads(base64.urlsafe_b64decode(f"{claims}=="))["exp"] <= time.time())
    said = response.body[:2000].lower() + response.headers.get("www-authenticate", "").encode()
    return b"expired" in said and b" or " not in said


class Logins:
    """The login of the setup, which all users share, and those that they make themselves."""

    def __init__(
        self,
        send: Callable[[Session, Sent], Awaitable[bool]],
        sleep: Callable[[float], Awaitable[object]],
    ) -> None:
        self._send, self._sleep = send, sleep
        self.setup = Session()
        self.renewals = 0
        """How often the setup's login was repeated."""
        self._former: set[tuple[str, str]] = set()
        """The cookies and values of the setup's earlier logins."""
        self._tried_at = -_PAUSE
        self._is_under_way = False

    def note(self, session: Session, sent: Sent, response: Response) -> None:
        """Remember a successful request if it is a part of a login."""
        logs_in = LOGIN.search(sent.target.partition("?")[0]) or any(
            _CREDENTIAL.search(f"{name} {where}") for name, where in sent.capture.items()
        )
        if session is self.setup:
            logs_in = logs_in or bool(response.cookies) or (bool(sent.capture) and "passw" in sent.body)
        if logs_in and len(session.logins) < 10 and sent not in session.logins:
            session.logins += (sent,)

    def forget(self) -> None:
        """Begin a new setup."""
        self._retire()
        self.setup = Session()

    def _retire(self) -> None:
        names = {name for sent in self.setup.logins for name in sent.capture}
        self._former |= {
            *self.setup.cookies.items(),
            *(one for one in self.setup.values.items() if one[0] in names),
        }

    def refresh(self, session: Session) -> None:
        """Give a user the setup's latest login in place of an earlier one."""
        if self._former:
            for own, new in (session.cookies, self.setup.cookies), (session.values, self.setup.values):
                own.update({n: new[n] for n, value in own.items() if (n, value) in self._former and n in new})

    async def renew(self, session: Session, renewals: int) -> bool:
        """Repeat the setup's login, unless that has happened since there were so many ``renewals``.  Returns
        whether the user has a new one."""
        while self._is_under_way:
            await self._sleep(0.01)
        if renewals == self.renewals and self.setup.logins and time.monotonic() > self._tried_at + _PAUSE:
            self._is_under_way = True
            try:
                if await self.repeat(new := self.setup.copy()):
                    self._retire()
                    self.setup.cookies, self.setup.values = new.cookies, new.values
                    self.renewals += 1
            finally:
                self._is_under_way, self._tried_at = False, time.monotonic()
        if renewals != self.renewals and not session.logins:
            session.cookies.update(self.setup.cookies)  # the server may have changed them meanwhile
        self.refresh(session)
        return renewals != self.renewals

    async def afresh(self, session: Session) -> Session | None:
        """The same user after a new login, if there is a login; None if that fails."""
        fresh = Session({}, dict(session.values), session.logins or self.setup.logins)
        if not any(LOGIN.search(sent.target) and sent.method != "GET" for sent in fresh.logins):
            fresh.logins = self.setup.logins  # the user's own steps have only fetched a form's token
        if not any(LOGIN.search(sent.target) and sent.method != "GET" for sent in fresh.logins):
            return session
        return fresh if await self.repeat(fresh) else None

    async def repeat(self, session: Session) -> bool:
        """Repeat a user's own login.  Returns whether its last step succeeded: a registration before it may
        well be refused."""
        succeeded = False
        with contextlib.suppress(Failure):
            for sent in session.logins:
                succeeded = await self._send(session, sent)
            return succeeded
        return False
