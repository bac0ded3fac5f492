"""Stateless servers: the whole session is in the browser's cookie, signed.

A server reads the session from the request, changes it, and returns it with the answer.  It stores nothing,
so any server can handle any request, and servers can crash, join and leave.  To prevent changes by the
browser, the session is signed with a key that all servers share (HMAC; Fu, Sit, Smith and Feamster, "Dos and
don'ts of client authentication on the web", USENIX Security 2001, section 4); a session that does not match
its signature is refused.

What is the problem with this?  Every request carries the whole session: 1,170 bytes per operation with small
baskets, instead of 640 (``stateful_servers``).  Browsers accept 4,096 bytes (RFC 6265, section 6.1); a larger
session is refused. An *old* cookie is as valid as a new one: a browser that returns it restores an old
basket, and if two tabs change the basket at the same time, one of the changes is lost.  The servers cannot
end a single session, only let all of them expire: cookies may contain an expiry time (``lifetime``), and a
periodic change of the key (``rotate``) invalidates those that were signed two keys ago.  And the key must be
on every server and nowhere else.
"""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.catalogue.blocks.traffic.sessions import Session, SessionServer, SessionServers
from polyarch.catalogue.blocks.traffic.signing import Forged, KeyKeeper, Signer, keys_of, session_in
from polyarch.catalogue.blocks.traffic.switch import Policy
from polyarch.core import Failure, Request, System, TooLarge, Tradeoff, parameter
from polyarch.jobs.session import NOTHING_LOST, SessionLost

LARGEST_COOKIE = 4096
"""Maximum size of a cookie (name, value and attributes) that every browser accepts (RFC 6265, section
6.1)."""


class StatelessServer(SessionServer):
    """Stores nothing; a token consists of the session, its expiry time, if any, and a signature of both."""

    keeper: KeyKeeper
    lifetime: float
    ask_again: float
    """Seconds between requests for the keeper's current keys."""

    async def start(self) -> None:
        self.signer = await keys_of(self, self.keeper)
        if self.ask_again:
            self.every(self.ask_again, self.renew)

    async def renew(self) -> None:
        try:
            self.signer = Signer(*await self.keeper.keys())
        except Failure:
            pass  # the known keys remain valid for a while

    async def begin(self, session: Session) -> str:
        text = self.signer.copy(session)
        if self.lifetime:
            text += f".{round((self.now + self.lifetime) * 1e3)}"
        token = f"{text}.{self.signer.tag(text)}"
        if len(f"session={token}; Path=/; HttpOnly") > LARGEST_COOKIE:
            raise TooLarge(f"{len(session.items)} items do not fit into a cookie")
        return token

    async def find(self, token: str, request: Request) -> Session:
        text, _, tag = token.rpartition(".")
        try:
            self.signer.verify(text, tag)  # before its content is used
        except Forged as failure:
            if not self.ask_again:
                raise
            raise SessionLost("forged, or signed with an expired key: log in again") from failure
        copy, _, end = text.partition(".")
        if end and self.now * 1e3 >= int(end):
            raise SessionLost("the session has expired: log in again")
        return session_in(copy)

    async def keep(self, token: str, session: Session) -> str:
        return await self.begin(session)

    async def end(self, token: str) -> None:
        """Delete the browser's cookie.  Copies of the cookie remain valid."""


class SignedCookies(SessionServers):
    """Stateless servers: the session is in the browser, in a signed cookie."""

    name = "signed_cookies"
    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 3.4.1; Fu et al., 2001"
    claims = (
        "a crash of a server loses no session",
        "a cookie that was changed is refused",
    )
    tradeoff = Tradeoff(
        wins="sessions_lost", pays="bytes per operation", against="stateful_servers",
        measured={"fault": "crash:server-0@1-2"}, kill="server-0",
        events=("notices that server-0 is gone", "instead of server-0"),
        aftermath="The switch sends the users of {dead} to other servers. Each request carries its session "
        "in a cookie, so nobody loses a session.",
    )  # fmt: skip

    policy: Policy = parameter("least_connections", "how the switch chooses a server for a request")
    lifetime: float = parameter(
        0.0, "lifetime of a cookie after its last change; 0: unlimited", least=0, unit="s"
    )
    rotate: float = parameter(
        0.0, "key rotation interval; each rotation retires the oldest key; 0: never", least=0,
        unit="s",
    )  # fmt: skip

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        return (NOTHING_LOST,) if self.lifetime or self.rotate else ()  # sessions expire

    @property
    def faults_not_tolerated(self) -> tuple[str, ...]:
        return ("skew", "drift") if self.lifetime else ()

    def build(self, system: System) -> None:
        keeper = KeyKeeper(period=self.rotate)
        system.role("keeper", keeper)
        server = StatelessServer(
            keeper=keeper, seconds=self.seconds, lifetime=self.lifetime, ask_again=self.rotate / 4
        )
        self.behind_a_switch(system, server, self.policy)
