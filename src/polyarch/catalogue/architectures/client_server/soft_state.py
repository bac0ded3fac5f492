"""Soft state: a server keeps a session for a while, and the browser can restore it at any time.

The server promises to remember a session until its *lease* expires; every request renews the lease.  After
that it forgets the session, without harm: the browser has a signed copy, from the answer to its latest
change.  The cookie contains only the copy's signature.  A server that does not know the signature (because it
is another server, has crashed, the lease has expired, or the session has changed) answers so, and the browser
repeats the request with the copy. State that can be lost and restored by the endpoints is Clark's *soft
state* ("The design philosophy of the DARPA Internet protocols", SIGCOMM 1988, section 10).

A session is identified by the signature of its content, never by a name: a server that knows the signature
has exactly that version, and an older one on another server cannot be mistaken for it.

What is the problem with this?  The first request to another server needs two attempts, so the switch should
be sticky: then an operation takes 4.1 messages and 880 bytes; with three servers in turn, 6.0 messages and
1,420 bytes (sim, one crash; no session is lost in either case).  The copy is transferred with each change and
each restoration. And, as with signed cookies, an old copy is as valid as a new one.
"""

from __future__ import annotations

from typing import Any, Literal

from polyarch.catalogue.blocks.traffic.sessions import Browser, Session, SessionServer, SessionServers
from polyarch.catalogue.blocks.traffic.signing import KeyKeeper, keys_of
from polyarch.catalogue.blocks.traffic.switch import Policy
from polyarch.core import Refused, Request, Response, System, Tradeoff, parameter


class BringIt(Refused, code="bring-your-copy"):
    """The server has forgotten the session, or has never had it."""


class SoftServer(SessionServer):
    """Remembers sessions until their lease expires; a token is the signature of a session's copy."""

    keeper: KeyKeeper
    lease: float
    """Seconds for which a session is remembered after a request."""

    async def start(self) -> None:
        self.signer = await keys_of(self, self.keeper)
        self.sessions: dict[str, Session] = {}
        self.until: dict[str, float] = {}
        self.every(self.lease / 4, self.forget)

    def forget(self) -> None:
        """Delete sessions whose lease has expired."""
        for token in [token for token, until in self.until.items() if until <= self.now]:
            del self.until[token], self.sessions[token]

    async def begin(self, session: Session) -> str:
        token = self.signer.tag(self.signer.copy(session))
        self.sessions[token], self.until[token] = session, self.now + self.lease
        return token

    async def find(self, token: str, request: Request) -> Session:
        if token not in self.sessions:
            copy = request.headers.get("session-copy", "")
            if not copy:
                raise BringIt("this session is unknown or has expired")
            self.sessions[token] = self.signer.read(copy, token)
            self.restored += 1
            self.news = f"restores the session of {self.sessions[token].user} from the browser's copy"
        self.until[token] = self.now + self.lease
        return self.sessions[token]

    async def keep(self, token: str, session: Session) -> str:
        # The old version stays until its lease expires, because this answer may be lost.
        return await self.begin(session)

    async def end(self, token: str) -> None:
        self.sessions.pop(token, None)
        self.until.pop(token, None)

    def headers(self, session: Session) -> dict[str, str]:
        return {"session-copy": self.signer.copy(session)}

    async def held(self) -> int:
        return len({session.serial for session in self.sessions.values()})


class SoftBrowser(Browser):
    """Stores the copy from the latest change, and sends it when a server asks for it."""

    async def start(self) -> None:
        await super().start()
        self.copies: dict[str, str] = {}

    async def ask(self, user: str, request: Request) -> Any:
        try:
            return await super().ask(user, request)
        except BringIt:
            headers = {**request.headers, "session-copy": self.copies[user]}
            return await super().ask(user, Request(request.method, request.target, request.body, headers))

    def remember(self, user: str, response: Response) -> None:
        super().remember(user, response)
        if copy := response.headers.get("session-copy"):
            self.copies[user] = copy
        if not self.has_session(user):
            self.copies.pop(user, None)


class SoftState(SessionServers):
    """Servers that remember sessions for a lease, and browsers that can restore them."""

    name = "soft_state"
    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 3.4.1; Clark, SIGCOMM 1988"
    claims = (
        "a crash of a server loses no session",
        "abandoned sessions are deleted when their lease expires",
    )
    tradeoff = Tradeoff(
        wins="sessions_lost", pays="bytes per operation", against="stateful_servers",
        measured={"fault": "crash:server-0@1-2"}, kill="server-0",
        events=("notices that server-0 is gone", "instead of server-0", "restores the session of"),
        settings=("lease",),
        aftermath="The switch sends the users of {dead} to other servers. These do not know the sessions, "
        "so each browser sends its own copy, which costs one more request.",
    )  # fmt: skip

    lease: float = parameter(5.0, "how long a session is remembered without a request", least=0.01, unit="s")
    sticky: Literal["address", "no"] = parameter("address", "how the switch recognises a user's server")

    def build(self, system: System) -> None:
        keeper = KeyKeeper()
        system.role("keeper", keeper)
        server = SoftServer(keeper=keeper, seconds=self.seconds, lease=self.lease)
        policy: Policy = "rendezvous" if self.sticky == "address" else "round_robin"
        self.behind_a_switch(system, server, policy, browser=SoftBrowser)
