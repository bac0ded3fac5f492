"""Caches at the edge of the network answer for a distant origin: a content delivery network.

Nygren, Sitaraman and Sun, "The Akamai network", SIGOPS OSR 44(3), 2010; van Steen and Tanenbaum, 4th ed.,
sections 2.4.2 and 7.6.2. The rules are those of HTTP: RFC 9111 (caching), 5861 (stale responses), 9211 (the
``Cache-Status`` header).

        reader --(1) where?--> names            the edge that is nearest to the reader, for TTL seconds
           \\--(2) GET /page--> edge --(3) GET, If-None-Match, if it has no fresh copy--> origin
                                    \\--(3) or its parent, or the edge that the page belongs to--'

An edge caches what it fetches for as long as the origin allows (``max-age``). Then it revalidates its copy.
If several requests need the same missing object, one of them fetches it and the others wait (*coalescing*).
With *stale-while-revalidate* no request waits: the old copy is used once more.  With *stale-if-error* the old
copy is used when the origin fails, or has been silent for a second.

What are the challenges? Staleness against origin load: with four edges, readers in ten regions and the
requests of a real day (200/s, 1 % of them new versions) the origin got 99, 62, 44 and 32 % of the requests
when copies could be used for 0, 1, 4 and 16 s, and answers were outdated by up to 0, 0.8, 3.6 and 16 s. An
origin that notifies the edges of new versions (*purging*) achieves both: 30 % with copies for a minute,
outdated by up to 0.04 s. The stampede: when a popular object expired, an edge fetched it up to 7, 10 and 32
times concurrently with 100, 500 and 2,000 requests/s for ten objects, and once with coalescing. 4,000/s
overloaded the origin: fetches took longer, so there were more of them, up to 1,868 at a time, and the slowest
hundredth of the answers took 2.9 s instead of 0.25 s. The crash of an edge: it cost 39, 139 and 292 of 6,000
requests when readers cached a single address for 1, 5 and 20 s, and none when they had two. Cooperation: a
parent cache, or peers that ask the owner of an object, reduce the origin's share from 44 to 29 %; but copies
from another cache are already older, and a distant owner is slow: half of the answers took 33 ms without, 64
ms with a parent, 107 ms with peers. (`polyarch answer edges` repeats most of these measurements.)
"""

from __future__ import annotations

from collections.abc import Callable, Container, Hashable, Iterator, Sequence
from itertools import cycle
from math import floor
from typing import Any, Literal

import msgspec

from polyarch.catalogue.architectures.clusters.dns_round_robin import PATIENCE, ZONE, NameServer
from polyarch.catalogue.architectures.clusters.dns_round_robin.names import Cache, Zone
from polyarch.catalogue.architectures.hybrid.edges.files import FileEdges
from polyarch.catalogue.blocks.traffic.balancing import Rendezvous
from polyarch.catalogue.blocks.web.caching import Control, control_of, matches, not_modified, varies_by
from polyarch.catalogue.blocks.web.origin import HOME, LOAD, Browser, Origin, load_of
from polyarch.catalogue.blocks.web.store import PolicyName, SecondRequest, Store
from polyarch.catalogue.components.declared import Nginx
from polyarch.core import (
    Architecture,
    DnsQuery,
    DnsReply,
    Failure,
    Future,
    Http,
    Picture,
    Record,
    Request,
    Response,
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
from polyarch.core.regions import nearest, network, region_in
from polyarch.jobs.pages import PagesJob

SERVICE = f"_http._tcp.www.{ZONE}"
"""The name that readers query for SRV records: a host and a port."""
ALIVE = "/.well-known/alive"
"""The path of the name server's health checks, which must not reach the origin."""
STANDS = (
    "Washington DC", "Tokyo", "London", "Sao Paulo", "Sydney", "Frankfurt", "Dallas", "Madrid", "Toronto",
    "Osaka",
)  # fmt: skip
"""Regions of the edges: the first four are the best four for readers in ten regions (law PL-01)."""
LINK: dict[str, Any] = {"up": 125e6, "down": 125e6}
"""Bandwidth of each edge in bytes per second: 1 Gbit/s."""


# -- the edge -----------------------------------------------------------------------------------------------


class Copy:
    """A cached response of the origin."""

    __slots__ = ("asked", "control", "key", "older", "response", "shared", "used")

    def __init__(self, key: Hashable, response: Response, asked: float) -> None:
        self.key = key
        self.response = response
        self.asked = asked
        """When it was requested from the origin or another cache: it is at least as new as that."""
        age = response.headers.get("age", "")
        self.older = int(age) + 1 if age.isdigit() else 0
        """Its age in seconds at that time, as stated by another cache, in whole seconds."""
        self.control: Control = control_of(response.headers)
        whole = response.status == 200 and "*" not in varies_by(response.headers)
        self.shared = whole and self.control.storable and not response.cookies
        """Whether it may be used for other readers too."""
        self.used = asked

    def age(self, now: float) -> float:
        """Seconds since the origin validated it (RFC 9111, 4.2.3)."""
        return self.older + now - self.asked

    def replaces_errors(self, now: float) -> bool:
        """Whether it may be used if no new copy can be had."""
        return self.age(now) < self.control.fresh + self.control.if_error

    def serves(self, key: Hashable, arrived: float, now: float) -> bool:
        """Whether it may answer a request that arrived at time ``arrived``."""
        return (
            self.shared and self.key == key and (self.asked >= arrived or self.age(now) < self.control.fresh)
        )


class EdgeStats(Record):
    """An edge's counters."""

    requests: int
    readers: int
    """Requests from readers, not from other edges."""
    hits: int
    stale: int
    """Answers with a stale copy."""
    joined: int
    """Requests that waited for another request's fetch."""
    fetches: int
    validated: int
    """Fetches that found the old copy still valid."""
    evicted: int
    stampede: int
    """Maximum number of concurrent fetches of one object."""


class Edge(Http):
    """A cache that serves the readers near it."""

    timeout = 10.0
    origin: str
    parent: str = ""
    """The cache to ask before the origin."""
    peers: tuple[str, ...] = ()
    """All edges, if each object belongs to one of them, which the others ask for it."""
    memory: float = 1e9
    """Capacity in bytes."""
    policy: PolicyName = "lru"
    second: bool = False
    """Whether it caches an object only at its second request."""
    coalesce: bool = True
    inactive: float = 0.0
    """Seconds without a request after which an object is evicted; 0: never."""
    patience: float = 5.0
    """Timeout for the origin in seconds; for other caches, and if a stale copy may be used, a fifth of it."""

    async def start(self) -> None:
        self.copies: Store[Copy] = Store(self.memory, self.policy)
        self.varying: dict[str, tuple[str, ...]] = {}
        """For each path, the request headers on which its responses depend."""
        self.fetching: dict[Hashable, Future[Copy]] = {}
        self.flights: dict[Hashable, int] = {}
        """The number of current fetches of each object."""
        self.purged: dict[str, float] = {}
        """When the origin announced the latest version of each path."""
        self.silent = False
        """Whether a request has given up waiting for a fetch, and none has succeeded since."""
        self.known = SecondRequest() if self.second else None
        self.owners = Rendezvous(self.random)
        self.owners.members(self.peers)
        self.requests = self.readers = self.hits = self.stale = self.joined = 0
        self.fetches = self.validated = self.stampede = 0

    async def http(self, request: Request) -> Response:
        if request.target == ALIVE:
            return Response(204)
        if request.method not in ("GET", "HEAD") or "authorization" in request.headers:
            return await self.pass_on(request)
        self.requests += 1
        self.readers += "cdn-loop" not in request.headers
        arrived, alone = self.now, False
        while True:
            key = self.key(request)
            copy, how = self.find(key), "uri-miss"
            if copy is not None:
                age, control = copy.age(self.now), copy.control
                purged = copy.asked < self.purged.get(request.target, 0.0)
                if (age < control.fresh and not purged) or copy.asked >= arrived:
                    self.hits += 1
                    return self.answer(request, copy, "hit")
                if control.while_revalidate and age < control.fresh + control.while_revalidate:
                    if key not in self.fetching:
                        self.spawn(self.fetch(request, key, copy, self.future()))
                    return self.outdated(request, copy)
                how = "stale"
            joins = self.coalesce and not alone and key in self.fetching
            self.joined += joins
            try:
                fetched = await self.fetched(request, key, copy, joins)
            except Failure:
                if copy is None or not copy.replaces_errors(self.now):
                    raise
                return self.outdated(request, copy)
            if not joins:
                return self.answer(request, fetched, f"fwd={how}")
            if fetched.serves(self.key(request), arrived, self.now):
                return self.answer(request, fetched, f"fwd={how}; collapsed")
            alone = not fetched.shared  # otherwise it was requested too early, or in another language

    def key(self, request: Request) -> Hashable:
        """The cache key of a request: its path, and the headers that the origin lists in ``Vary``."""
        path = request.target
        return (path, *(request.headers.get(name, "") for name in self.varying.get(path, ())))

    def find(self, key: Hashable) -> Copy | None:
        """The copy that matches a request, fresh or not."""
        copy = self.copies.get(key)
        if copy is not None and self.inactive and self.now - copy.used >= self.inactive:
            self.copies.drop(key)
            return None
        if copy is not None:
            copy.used = self.now
        return copy

    def outdated(self, request: Request, copy: Copy) -> Response:
        """The answer with a stale copy, if the origin allows it."""
        self.hits += 1
        self.stale += 1
        return self.answer(request, copy, "hit")

    def answer(self, request: Request, copy: Copy, how: str) -> Response:
        """The copy as a response to a client."""
        theirs, left = copy.response.headers, copy.control.fresh - copy.age(self.now)
        trail = f"{self.address}; {how}" + (f"; ttl={floor(left)}" if how == "hit" else "")
        if how.startswith("fwd") and "cache-status" in theirs:
            trail = f"{theirs['cache-status']}, {trail}"
        headers = {**theirs, "age": str(int(copy.age(self.now))), "cache-status": trail}
        response = msgspec.structs.replace(copy.response, headers=headers)
        etag = theirs.get("etag", "")
        return not_modified(response) if response.status == 200 and matches(request, etag) else response

    # -- fetching -------------------------------------------------------------------------------------------

    async def fetched(self, request: Request, key: Hashable, old: Copy | None, joins: bool) -> Copy:
        """The result of a new or a current fetch.  If the old copy may be used instead, it waits only
        briefly, and the fetch continues in the background."""
        wait = 0.0 if self.silent else self.patience / 5
        if old is None or not (old.control.if_error and old.replaces_errors(self.now + wait)):
            return await (self.fetching[key] if joins else self.fetch(request, key, old))
        outcome: Future[Copy] = self.fetching[key] if joins else self.future()
        if not joins:
            self.spawn(self.fetch(request, key, old, outcome))
        try:
            return await outcome.within(wait)
        except Timeout:
            self.silent = True
            raise

    async def fetch(
        self, request: Request, key: Hashable, old: Copy | None, mine: Future[Copy] | None = None
    ) -> Copy:
        """Fetch an object, or revalidate the old copy.  Other requests may wait for ``mine``."""
        mine = self.future() if mine is None else mine
        self.fetching.setdefault(key, mine)
        flights = self.flights[key] = self.flights.get(key, 0) + 1
        self.stampede = max(self.stampede, flights)
        try:
            copy = await self.ask(request, old)
        except Failure as failure:
            mine.fail(failure)
            raise
        else:
            self.silent = False
            mine.set(copy)
            return copy
        finally:
            if self.fetching.get(key) is mine:
                del self.fetching[key]
            self.flights[key] -= 1
            if not self.flights[key]:
                del self.flights[key]

    async def ask(self, request: Request, old: Copy | None) -> Copy:
        headers = {name: value for name, value in request.headers.items() if name not in _CONDITIONS}
        if old is not None and (etag := old.response.headers.get("etag")):
            headers["if-none-match"] = etag
        asked = self.now
        self.fetches += 1
        response = await self.pass_on(Request("GET", request.target, headers=headers))
        if response.status >= 500:
            raise Unreachable(f"status {response.status}")
        if response.status == 304 and old is not None:
            self.validated += 1
            response = msgspec.structs.replace(
                old.response, headers={**_without_age(old.response.headers), **response.headers}
            )
        if response.status == 200:
            self.varying[request.target] = varies_by(response.headers)
        copy = Copy(self.key(request), response, asked)
        if copy.shared and (self.known is None or self.known.admits(str(copy.key))):
            self.copies.put(copy.key, copy, len(response.body) + _OVERHEAD)
        return copy

    async def pass_on(self, request: Request) -> Response:
        """Ask other caches that may have the object, and finally the origin."""
        passed = request.headers.get("cdn-loop", "")  # RFC 8586
        headers = {**request.headers, "cdn-loop": f"{passed}, {self.address}" if passed else self.address}
        request = Request(request.method, request.target, request.body, headers)
        if request.method != "GET":
            response = await self.at(self.origin, Http, timeout=self.patience).http(request)
            if request.method != "HEAD" and response.status < 400:  # RFC 9111, 4.4: all variants are outdated
                self.copies.drop(self.key(request))
                await self.purge(request.target)
            return response
        for place in self.others(request.target) if not passed else ():
            try:
                return await self.at(place, Http, timeout=self.patience / 5).http(request)
            except Failure:
                continue
        return await self.at(self.origin, Http, timeout=self.patience).http(request)

    def others(self, path: str) -> Iterator[str]:
        """The caches to ask before the origin."""
        if self.peers and (owner := self.owners.pick(self.peers, {}, path)) != self.address:
            yield owner
        if self.parent:
            yield self.parent

    @rpc
    async def purge(self, path: str) -> None:
        """There is a new version: copies that were requested earlier are no longer fresh."""
        self.purged[path] = self.now

    @rpc
    async def stats(self) -> EdgeStats:
        """Its counters."""
        return EdgeStats(
            self.requests, self.readers, self.hits, self.stale, self.joined, self.fetches, self.validated,
            self.copies.evicted, self.stampede,
        )  # fmt: skip

    def picture(self) -> Picture:
        role, _, number = self.address.rpartition("-")
        usual = STANDS[int(number) % len(STANDS)] if role == "edge" else HOME["regions"][0]
        return Picture(
            group=self.region_of(self.address) or usual,
            links={"source": self.parent or self.origin},
            state={
                "hits": f"{self.hits} of {self.requests}",
                "copies": len(self.copies),
                "fetches": self.fetches,
            },
        )


_CONDITIONS = ("if-none-match", "if-modified-since", "range")
"""Headers about a client's own copy, which are not forwarded."""
_OVERHEAD = 300
"""Size of a copy in bytes, excluding its body."""


def _without_age(headers: dict[str, str]) -> dict[str, str]:
    return {name: value for name, value in headers.items() if name not in ("age", "cache-status")}


class Publisher(Origin):
    """An origin that notifies caches of new versions."""

    caches: tuple[tuple[str, ...], ...] = ()
    """Parent caches come first: otherwise the others would fetch the old version from them again."""

    async def publish(self, path: str) -> int:
        version = await super().publish(path)
        self.spawn(self.purge(path))
        return version

    async def purge(self, path: str) -> None:
        """Notify the caches; one that misses the message keeps its copy until it expires."""
        for group in self.caches:
            await settle(*(self.at(cache, Edge, timeout=1.0).purge(path) for cache in group))

    def picture(self) -> Picture:
        region = self.region_of(self.address) or HOME["regions"][0]
        return Picture(group=region, state={"requests": self.requests})


# -- which edge ---------------------------------------------------------------------------------------------


class Nearest(Zone):
    """A name whose first host is the nearest one to the client."""

    def __init__(self, region_of: Callable[[str], str], hosts: Sequence[str], ttl: int, most: int) -> None:
        # Without regions, clients get all hosts in turn, unless they name a network (``dig +subnet``).
        super().__init__(ZONE, SERVICE, hosts, ttl, most if all(map(region_of, hosts)) else 0)
        self.where = {host: region_of(host) or usual for host, usual in zip(hosts, cycle(STANDS))}
        self.near: dict[str, list[Zone]] = {}

    def answer(self, query: DnsQuery, down: Container[str] = ()) -> DnsReply:
        region = region_in(query.subnet)
        if not region:
            return super().answer(query, down)
        if region not in self.near:
            hosts = nearest(region, self.where)
            alike = sum(self.where[host] == self.where[hosts[0]] for host in hosts)
            orders = [(*hosts[i:alike], *hosts[:i], *hosts[alike:]) for i in range(alike)]
            self.near[region] = [Zone(ZONE, SERVICE, o, self.ttl, self.most, rotate=False) for o in orders]
        self.turn += 1
        return self.near[region][self.turn % len(self.near[region])].answer(query, down)


class Names(NameServer):
    """Directs readers to edges by their network (RFC 7871)."""

    example = f"{SERVICE} SRV +subnet={network('Tokyo')}"
    target: str = ALIVE

    def known(self) -> Zone:
        return Nearest(self.region_of, self.servers, self.ttl, self.most)


class Reader(Browser):
    """Uses the first edge behind the name, and the next one if that does not answer."""

    names: Names
    attempts: int
    """Number of edges that it tries."""
    patience: float = 3.0
    """Seconds after which it tries the next one."""

    async def start(self) -> None:
        # Without regions this node represents readers everywhere, which use different edges.
        self.told = Cache(rotate=not self.region_of(self.address), stale=86_400.0)

    async def get(self, request: Request) -> Response:
        failure: Failure = Unreachable(f"{SERVICE} leads nowhere")
        for edge in (await self.edges())[: self.attempts]:
            try:
                return await self.at(edge, Http, timeout=self.patience).http(request)
            except (Unreachable, Timeout) as error:
                failure = error
        raise failure

    async def edges(self) -> Sequence[str]:
        """The edges to ask, in this order."""
        query = DnsQuery(SERVICE, subnet=network(self.region_of(self.address)))
        reply = self.told.get(query, self.now)
        if reply is None:
            try:
                reply = await self.names.dns(query)
                self.told.put(query, reply, self.now)
            except Failure:
                reply = self.told.get_stale(query, self.now)
        return [record.node for record in reply.answers] if reply is not None else []


# -- the architecture ---------------------------------------------------------------------------------------


class Edges(Architecture):
    """Caches at the edge of the network answer for a distant origin: a content delivery network."""

    source = "Nygren, Sitaraman and Sun, The Akamai network, 2010; RFC 9111; RFC 5861"
    jobs = (PagesJob,)
    variants = (FileEdges,)
    scales = "edges"
    claims = (
        "no answer is older than the origin allows",
        "an edge is no single point of failure",
        "cached objects can be read while the origin is down, for as long as it allows",
    )
    metrics = {
        **LOAD,
        "stampede": "maximum number of concurrent fetches of one object by an edge",
        "joined": "requests that waited for another request's fetch",
        "fetches": "fetches by edges and their parent",
        "validated": "fetches that found the old copy still valid",
        "stale": "answers with a stale copy",
        "evicted": "copies that were evicted",
        "busiest_edge": "requests of the busiest edge, divided by the mean",
    }
    tradeoff = Tradeoff(
        wins="latency p50", pays="outdated", against="client_server", scene={"rate": 200}, kill="edge-1",
        events=("notices that edge-1 is gone", "instead of edge-1"),
        aftermath="Readers know more than one edge, so those of {dead} turn to another one. It may be "
        "farther away, and must fetch what it has not cached from the origin.",
    )  # fmt: skip

    edges: int = parameter(4, "caches, in different regions", least=1, most=1000)
    max_age: int = parameter(4, "how long a copy may be used without revalidation", least=0, unit="s")
    while_revalidate: int = parameter(
        0, "how long a stale copy may be served while it is revalidated", least=0, unit="s"
    )
    if_error: int = parameter(
        60, "how long a stale copy may be served if the origin fails", least=0, unit="s"
    )
    memory: float = parameter(10.0, "capacity of an edge in megabytes", least=0.001)
    policy: PolicyName = parameter("lru", "which object a full cache evicts")
    admit: Literal["all", "second"] = parameter(
        "all", "what an edge caches: all objects, or those requested a second time"
    )
    inactive: float = parameter(
        0.0, "time without requests after which a copy is evicted; 0: never", least=0, unit="s"
    )
    purge: bool = parameter(False, "whether the origin notifies caches of new versions")
    coalesce: bool = parameter(True, "whether requests for the same object share a fetch")
    cooperation: Literal["none", "parent", "peers"] = parameter(
        "none",
        "where an edge asks first: the origin, a parent cache beside it, or the edge that owns the object",
    )
    ttl: int = parameter(20, "how long readers cache their edge's address", least=0, most=604_800, unit="s")
    answers: int = parameter(2, "edges per DNS answer, the nearest first", least=1)
    check: float = parameter(0.5, "time between the name server's health checks; 0: none", least=0, unit="s")
    work: float = parameter(0.0005, "origin CPU time per request", least=0, unit="s")
    nginx: bool = parameter(False, "whether to add an edge that is nginx (if installed)")

    @property
    def faults_not_tolerated(self) -> tuple[str, ...]:
        return ("skew", "drift")  # an edge measures the age of copies by its own clock

    @property
    def takeover(self) -> float:
        return 0.0 if self.answers > 1 else self.check + PATIENCE + self.ttl

    def build(self, system: System) -> None:
        edges = system.addresses("edge", self.edges)
        first = {"none": (), "parent": ("parent-0",), "peers": edges}[self.cooperation]
        origin = Publisher(
            caches=(first, edges) if self.purge else (),
            max_age=self.max_age,
            while_revalidate=self.while_revalidate,
            if_error=self.if_error,
            seconds=self.work,
        )
        system.role("origin", origin, **HOME)
        source = system.addresses(origin)[0]
        settings: dict[str, Any] = {
            "origin": source, "memory": 1e6 * self.memory, "policy": self.policy, "coalesce": self.coalesce,
            "second": self.admit == "second", "inactive": self.inactive,
        }  # fmt: skip
        edge = Edge(
            **settings,
            parent="parent-0" if self.cooperation == "parent" else "",
            peers=edges if self.cooperation == "peers" else (),
        )
        system.role("edge", edge, count=self.edges, regions=STANDS, **LINK)
        if self.cooperation == "parent":
            system.role("parent", Edge(**settings), regions=HOME["regions"], **LINK)
        if self.nginx:
            real = Nginx(
                Edge(**settings), source, alive=ALIVE, megabytes=self.memory, coalesce=self.coalesce,
                uses=2 if self.admit == "second" else 1,
            )  # fmt: skip
            edges = (*edges, system.component("nginx", real).address)
        names = Names(servers=edges, ttl=self.ttl, most=self.answers, check_seconds=self.check)
        system.role("names", names, regions=("Dallas",))
        system.clients(Reader(names=names, origin=origin, attempts=self.answers), fronts=edges)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        caches = [f"edge-{i}" for i in range(self.edges)]
        parents = ["parent-0"] if self.cooperation == "parent" else []
        told = await answers(*(x.at(address, Edge).stats() for address in [*caches, *parents]))
        if len(told) < len(caches) + len(parents):
            return {}, []
        names = ("joined", "fetches", "validated", "stale", "evicted")
        metrics: dict[str, Any] = {name: sum(getattr(one, name) for one in told) for name in names}
        metrics["stampede"] = max(one.stampede for one in told)
        readers = [one.readers for one in told[: self.edges]]
        if sum(readers):
            metrics["busiest_edge"] = max(readers) * self.edges / sum(readers)
        if self.nginx:  # nginx does not report the number of its readers
            return metrics, []
        return metrics | await load_of(x, sum(readers)), []
