"""Stateful servers: each keeps the sessions of its users in its memory.

A session is in the memory of the server that needs it, at no cost.  Therefore all requests of a user must go
to that server.  A switch in front chooses it by the client's address (*sticky* sessions: here by the highest
random weight of the user's address and a server's name).  A crash of the server loses its sessions.

What is the problem with this?  A crash of one of three servers loses the sessions of a third of the users,
and as many again when it returns: its users had started new sessions on the other servers, and are now sent
back to a server that does not know them.  Of 90 users, 27 to 31 lose their session if the server stays down,
and 55 to 61 if it returns (5 seeds, sim).  A cookie in which the switch records the server avoids the second
loss, because users stay on their new server: 15 or 16 of 50 users lose their session, with or without the
server's return, compared with 18 to 20 and 35 to 39 for a hash of the address (3 seeds, sim).  Scaling out
has the same effect: a new server takes over 1/(n+1) of the users, without their sessions.  The load is
balanced by the number of users, not of requests: 16 servers handle 13,800 requests/s of 1 ms, while stateless
ones handle 15,700.  Without stickiness nothing works with more than one server.  And abandoned sessions stay
for ever, unless a lease ends them (``soft_state``).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal

from polyarch.catalogue.blocks.traffic.sessions import Session, SessionServer, SessionServers
from polyarch.catalogue.blocks.traffic.switch import Policy
from polyarch.core import Request, System, Tradeoff, parameter
from polyarch.jobs.session import NOTHING_LOST, SessionLost


class StatefulServer(SessionServer):
    """Keeps sessions in its memory; a token is the random name of a session."""

    async def start(self) -> None:
        self.sessions: dict[str, Session] = {}

    async def begin(self, session: Session) -> str:
        token = self.secret(16).hex()
        self.sessions[token] = session
        return token

    async def find(self, token: str, request: Request) -> Session:
        session = self.sessions.get(token)
        if session is None:
            raise SessionLost(f"{self.address} knows no such session")
        return session

    async def keep(self, token: str, session: Session) -> str:
        self.sessions[token] = session
        return token

    async def end(self, token: str) -> None:
        self.sessions.pop(token, None)

    async def held(self) -> int:
        return len(self.sessions)


class StatefulServers(SessionServers):
    """Servers that keep sessions in memory, behind a switch that sends each user to the same server."""

    name = "stateful_servers"
    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 3.4.1"
    claims = (
        "a session lives until its server crashes or the set of servers changes",
        "a server is no single point of failure: its users can start a new session",
    )
    tradeoff = Tradeoff(
        wins="bytes per operation", pays="sessions_lost", against="signed_cookies",
        measured={"fault": "crash:server-0@1-2"}, kill="server-0",
        events=("notices that server-0 is gone", "session-lost", "does not know the session of"),
        service="recovers",
        aftermath="The sessions on {dead} were only in its memory. The switch sends its users to other "
        "servers, which do not know them, so they must start new sessions.",
    )  # fmt: skip

    sticky: Literal["address", "cookie", "no"] = parameter(
        "address", "how the switch recognises a user's server: by a hash of the address, or by its cookie"
    )

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        return (NOTHING_LOST,)  # a session lives no longer than its server

    def build(self, system: System) -> None:
        server = StatefulServer(seconds=self.seconds)
        policy: Policy = "rendezvous" if self.sticky == "address" else "round_robin"
        self.behind_a_switch(system, server, policy, sticky="server" if self.sticky == "cookie" else "")
