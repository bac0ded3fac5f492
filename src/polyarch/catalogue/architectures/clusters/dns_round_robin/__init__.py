"""Servers behind a DNS name: each answer of the name server begins with another server.

Brisco, "DNS support for load balancing", RFC 1794, 1995; as a way to switch requests: van Steen and
Tanenbaum, 4th ed., section 3.4.3; what comes of it: Colajanni, Yu and Cardellini, "Dynamic load balancing in
geographically distributed heterogeneous Web servers", ICDCS 1998.

        client --(1) where?--> resolver --(2) where? (if it does not know)--> name server
           \\--(5) request--> server  <----------- (3) server-2, for TTL seconds ---'

A client asks the *resolver* of its domain (a company, a provider).  The resolver asks the *name server*, and
caches the answer for its TTL.  During this time all clients of the domain go to the same server (or, if the
answer has several, to the first one that answers).  There is no switch between clients and servers.

What is the problem with this?  The name server decides rarely: for 1.6 % of 1,000 requests per second from a
thousand domains with a TTL of a minute (law LB-11). It does not know the effect: a domain may have one client
or a million. With 4 servers, one address in each answer, and 200 requests per second from 50 domains (Zipf's
law) for 60 s on `sim`, the busiest server had 1.00, 1.07, 1.16 and 1.65 times the mean load with TTLs of 0,
1, 10 and 60 s. And it cannot withdraw an answer: a dead server gets its domains' requests until their TTLs
expire. When one was killed after 20 s, 379 of the 11,976 requests were lost with a TTL of 10 s, and 16 with 1
s, if the name server checks its servers every 0.5 s; 2,069 if it does not. A short TTL reduces both problems,
but makes requests wait for the DNS: 5.97 messages each with a TTL of 0, 4.05 with 10 s. It is better if
answers contain all addresses and clients try the next one: then no request was lost. And more servers than
domains are useless: with a TTL of a minute, 6 domains get 5,600 requests per second from 8 servers and 5,500
from 16, while 200 domains get 14,700 from 16 (`polyarch scale`).
"""

from __future__ import annotations

from functools import partial
from typing import Any

from polyarch.catalogue.architectures.client_server.event_loop import EventLoopServer
from polyarch.catalogue.architectures.clusters.dns_round_robin.names import Cache, Zone
from polyarch.core import (
    Architecture,
    Dns,
    DnsQuery,
    DnsReply,
    Failure,
    Future,
    Http,
    Over,
    Picture,
    Record,
    Refused,
    Request,
    System,
    Timeout,
    Tradeoff,
    Unreachable,
    Verdict,
    answers,
    parameter,
    rpc,
    settle,
)
from polyarch.core.relay import relaying
from polyarch.jobs.compute import Compute, ComputeJob

ZONE = "polyarch.test"
SERVICE = f"_http._tcp.compute.{ZONE}"
"""The name that clients query for SRV records: a host and a port (RFC 2782)."""


PATIENCE = 0.5
"""Seconds after which the name server considers a silent server dead."""


class NoSuchName(Refused, code="no-such-name"):
    """The DNS has no server for the name."""


class NoNames(Refused, code="no-names"):
    """The DNS does not answer, so clients cannot find a server."""


# -- the name server ----------------------------------------------------------------------------------------


class DnsStats(Record):
    """The counters of a name server or a resolver."""

    asked: int
    """Questions."""
    passed_on: int
    """Queries that its cache could not answer; for a name server, all."""


class NameServer(Dns):
    """Knows the zone; each answer begins with another server."""

    example = f"{SERVICE} SRV"
    servers: tuple[str, ...]
    ttl: int
    most: int = 0
    """Number of servers in an answer; 0: all."""
    check_seconds: float = 0.0
    """Seconds between health checks, which exclude dead servers from answers; 0: none."""
    target: str = "/"
    """The request of a health check."""

    async def start(self) -> None:
        self.zone = self.known()
        self.asked = 0
        self.down: dict[str, None] = {}
        if self.check_seconds:
            self.every(self.check_seconds, self.check_all)

    def known(self) -> Zone:
        """The names in the zone."""
        return Zone(ZONE, SERVICE, self.servers, self.ttl, self.most)

    async def dns(self, query: DnsQuery) -> DnsReply:
        self.asked += 1
        return self.zone.answer(query, self.down)

    async def check_all(self) -> None:
        await settle(*(self.check(server) for server in self.servers))

    async def check(self, server: str) -> None:
        """Check a server: any answer is good."""
        try:
            await self.at(server, Http, timeout=PATIENCE).http(Request("GET", self.target))
            self.down.pop(server, None)
        except Failure:
            self.down[server] = None

    @rpc
    async def told(self) -> DnsStats:
        """Its counters."""
        return DnsStats(self.asked, self.asked)

    def picture(self) -> Picture:
        down = " and ".join(self.down)
        news = f"leaves {down} out of its answers after a failed health check" if down else ""
        return Picture(knows={"server": [one for one in self.servers if one not in self.down]}, news=news)


# -- the resolvers ------------------------------------------------------------------------------------------


class Resolver(Dns):
    """Resolves names for its clients, and caches answers until their TTL expires."""

    authority: NameServer
    rotate: bool = False
    stale: float = 0.0
    tries: int = 3
    patience: float = 0.25
    """Seconds after which an unanswered query is repeated."""

    async def start(self) -> None:
        self.cache = Cache(rotate=self.rotate, stale=self.stale)
        self.under_way: dict[tuple[str, str], Future[DnsReply]] = {}
        self.asked = self.passed_on = 0

    async def dns(self, query: DnsQuery) -> DnsReply:
        self.asked += 1
        known = self.cache.get(query, self.now)
        if known is not None:
            return known
        key = (query.name, query.kind)
        if key in self.under_way:  # the same query is already in progress
            return await self.under_way[key]
        self.passed_on += 1
        answer = self.under_way[key] = self.future()
        reply = await self.find_out(query)
        del self.under_way[key]
        answer.set(reply)
        return reply

    async def find_out(self, query: DnsQuery) -> DnsReply:
        """Query the name server, several times if datagrams are lost."""
        for _ in range(self.tries):
            try:
                reply = await self.at(self.authority.address, NameServer, timeout=self.patience).dns(query)
                self.cache.put(query, reply, self.now)
                return DnsReply(reply.code, reply.answers, reply.authority, False)
            except Timeout:
                continue
            except Failure:
                break
        return self.cache.get_stale(query, self.now) or DnsReply("SERVFAIL")

    @rpc
    async def told(self) -> DnsStats:
        """Its counters."""
        return DnsStats(self.asked, self.passed_on)

    def picture(self) -> Picture:
        records = (record for kept in self.cache.kept.values() for record in kept.reply.answers)
        first = next((record.node for record in records if record.kind == "SRV"), None)
        return Picture(links={"cached address": first})


# -- the clients --------------------------------------------------------------------------------------------


class ClientStats(Record):
    """The clients' counters."""

    requests: int
    dead: int
    """Times that they were directed to a dead server."""


class Browser(relaying(Compute)):  # type: ignore[misc]
    """The clients of all domains: client number c is in domain c modulo the number of resolvers."""

    resolvers: tuple[str, ...]
    attempts: int = 1
    """Maximum number of servers of an answer that are tried in turn."""

    async def start(self) -> None:
        self.requests = self.dead = 0
        self.ports: dict[str, Any] = {}
        self.behind = _Somewhere(self)

    async def locate(self, client: int) -> tuple[str, ...]:
        """The servers for a client, in this order."""
        resolver = self.at(self.resolvers[client % len(self.resolvers)], Resolver, timeout=2.0)
        try:
            reply = await resolver.dns(DnsQuery(SERVICE))
        except Failure as failure:
            raise NoNames(f"no resolver: {failure}") from failure
        if reply.code == "NXDOMAIN" or (reply.code == "NOERROR" and not reply.answers):
            raise NoSuchName(SERVICE)
        if reply.code != "NOERROR":
            raise NoNames(reply.code)
        return tuple(record.node for record in reply.answers if record.kind == "SRV")

    async def ask(self, operation: str, *arguments: Any) -> Any:
        """Call one of the servers behind the name; the last argument is the client's number."""
        self.requests += 1
        servers = await self.locate(arguments[-1])
        for server in servers[: self.attempts]:
            if server not in self.ports:
                self.ports[server] = Over(Compute, self.at(server, Http, timeout=self.timeout))
            try:
                return await getattr(self.ports[server], operation)(*arguments)
            except Unreachable:
                self.dead += 1
        raise Unreachable(f"no answer from {', '.join(servers[: self.attempts])}")

    @rpc
    async def reached(self) -> ClientStats:
        """The clients' counters."""
        return ClientStats(self.requests, self.dead)


class _Somewhere:
    """The operations of the server that a name leads to."""

    def __init__(self, browser: Browser) -> None:
        self.browser = browser

    def __getattr__(self, operation: str) -> Any:
        return partial(self.browser.ask, operation)


# -- the architecture ---------------------------------------------------------------------------------------


class DnsRoundRobin(Architecture):
    """Servers behind a name: the DNS returns them in turn, and resolvers cache its answers."""

    source = "Brisco, RFC 1794, 1995; van Steen and Tanenbaum, 4th ed., section 3.4.3"
    jobs = (ComputeJob,)
    tuned = {"domains": 6}  # not a size to save on: a single resolver sends all clients to one server
    scales = "servers"
    claims = (
        "no request passes through a switch",
        "a server is no single point of failure, once the TTL has ended",
    )
    metrics = {
        "chosen_by_dns": "share of requests whose server was chosen by the name server, not by a cache",
        "load_imbalance": "requests of the busiest server, divided by the mean",
        "sent_to_dead": "share of the requests that were sent to a dead server",
    }
    tradeoff = Tradeoff(
        pays="failed", unmeasured="needs no switch that all requests pass through",
        against="application_switch", scene={"answers": 1}, measured={"fault": "crash:server-1@1-3"},
        kill="server-1",
        events=("failed", "leaves server-1 out of its answers", "as its cached address instead of server-1"),
        service="recovers",
        settings=("ttl", "check"),
        aftermath="The name server stops giving out {dead} after its next health check, but it cannot "
        "withdraw earlier answers. A resolver that has cached this address keeps sending its clients there "
        "until the TTL of 5 s ends. The failures stop when the last such resolver has asked again.",
    )  # fmt: skip

    servers: int = parameter(4, "servers behind the name", least=1, most=1000)
    domains: int = parameter(6, "client domains, each with a caching resolver", least=1, most=100_000)
    ttl: int = parameter(5, "how long resolvers may cache an answer", least=0, most=604_800, unit="s")
    answers: int = parameter(0, "servers per DNS answer; 0: all", least=0)
    attempts: int = parameter(1, "maximum servers that a client tries per DNS answer", least=1)
    rotate: bool = parameter(False, "whether resolvers rotate cached answers too")
    stale: float = parameter(
        0.0, "how long to use expired answers while the name server is down", least=0, unit="s"
    )
    check: float = parameter(0.5, "time between the name server's health checks; 0: none", least=0, unit="s")
    connections: int = parameter(
        1000, "maximum number of concurrent requests per server; more are refused", least=1
    )

    @property
    def takeover(self) -> float:
        # A crash is noticed when the next health check fails, at the latest; the TTL of the last answer
        # follows.
        return self.check + PATIENCE + self.ttl if self.check else 0.0

    def build(self, system: System) -> None:
        server = EventLoopServer(connections=self.connections)
        system.role("server", server, count=self.servers)
        names = NameServer(
            servers=system.addresses(server), ttl=self.ttl, most=self.answers, check_seconds=self.check
        )
        system.role("names", names)
        resolver = Resolver(authority=names, rotate=self.rotate, stale=self.stale)
        system.role("resolver", resolver, count=self.domains)
        system.clients(Browser(resolvers=system.addresses(resolver), attempts=self.attempts))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        resolvers = [f"resolver-{i}" for i in range(self.domains)]
        told = await answers(*(x.at(address, Resolver).told() for address in resolvers))
        asked = sum(t.asked for t in told)
        served = await answers(*(x.at(f"server-{i}", EventLoopServer).tally() for i in range(self.servers)))
        loads = [tally.arrived for tally in served]
        (reached,) = await answers(x.client.reached()) or (ClientStats(0, 0),)
        metrics: dict[str, Any] = {}
        if asked:
            metrics["chosen_by_dns"] = sum(t.passed_on for t in told) / asked
        if sum(loads) and len(loads) == self.servers:
            metrics["load_imbalance"] = max(loads) / (sum(loads) / len(loads))
        if reached.requests:
            metrics["sent_to_dead"] = reached.dead / reached.requests
        return metrics, []
