"""An application-layer switch: distributes HTTP requests over several servers according to their content.

*Routing.*  Branches are for requests of one kind (by path, header, cookie or content) and have their own
backends; a policy of ``balancing.py`` chooses among these.

*Retries.*  A server that could not be reached has not started the request, so another one is always tried.  A
server that refused as overloaded (503) has not started it either; one whose connection broke may have.
Another server is tried after a 503 and, for requests that are safe to repeat (GET, HEAD), after a broken
connection, as long as a *budget* of retries per request lasts; without a budget, retries would multiply the
load that caused them. Any other failed request may have had an effect, and only its client can decide whether
to retry.

*Health* is determined passively, by a circuit breaker: a server that failed ``failures`` times in a row gets
no requests for a while (unless there is no other); then a single request tests it, and others follow if that
one is answered.  With ``check_seconds`` there are active health checks too.

*Hedging* (Dean and Barroso, "The tail at scale", CACM 56(2), 2013): a safe request without an answer after
``hedge_seconds`` is also sent to a second server, and the first answer counts.

*Sticky sessions*: the switch may give each client a cookie that identifies its server, and sends requests
with this cookie to the same server.  State in one server's memory cannot be served by another, so such a
request is neither hedged nor retried elsewhere after a refusal.  Only if the server is unhealthy, gone or
full does the client move to another one, and gets a new cookie.

*Forwarding headers*: each forwarded request names the switch (``via``, RFC 9110, 7.6.3) and, if the runtime
knows it, the client's address (``forwarded``, RFC 7239, and ``x-forwarded-for``).  Clients can send such
headers too; only the last entry in them is the switch's.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

import msgspec

from polyarch.catalogue.blocks.traffic.balancing import Balancer, PolicyName, balancer
from polyarch.core import (
    Broken,
    Failure,
    Future,
    Http,
    Overloaded,
    Refused,
    Request,
    Response,
    Timeout,
    Unreachable,
    first,
    rpc,
)
from polyarch.core.http import failure_response
from polyarch.core.records import Record

Policy = PolicyName

SAFE = ("GET", "HEAD")
"""Methods of requests that may be repeated, because they change nothing (RFC 9110, 9.2.1)."""

_MARKS = 1000
"""Number of clients whose forwarding headers are cached."""


class Branch(Record):
    """Requests of one kind, and their backends.  A request must meet all given conditions."""

    backends: tuple[str, ...]
    path: str = ""
    """The beginning of the path."""
    header: str = ""
    """``name: value``, the name in lower case."""
    cookie: str = ""
    """``name=value``"""
    content: str = ""
    """A string that the body contains."""

    def takes(self, request: Request) -> bool:
        """Whether a request meets the conditions."""
        if not request.target.startswith(self.path):
            return False
        if self.header:
            name, _, value = self.header.partition(":")
            if request.headers.get(name.strip()) != value.strip():
                return False
        if self.cookie and self.cookie not in cookies(request):
            return False
        return self.content.encode() in request.body


def cookies(request: Request) -> list[str]:
    """``name=value`` of each cookie."""
    return [part.strip() for part in request.headers.get("cookie", "").split(";")]


class Counts(Record):
    """The switch's counters since it started."""

    requests: int
    retried: int
    """Requests sent again, to another server."""
    hedged: int
    """Requests sent to a second server before the first had answered."""
    refused: int
    """Requests not sent, because there was no server or no place in the queue."""
    shunned: int
    """Times that a server was marked as unhealthy."""


class _Pool:
    """The backends of a branch, their balancer, and the requests that wait for one of them."""

    def __init__(self, backends: Sequence[str], balance: Balancer) -> None:
        self.balance = balance
        self.waiting: deque[Future[str]] = deque()
        self.change(backends)

    def change(self, backends: Sequence[str]) -> None:
        self.backends = tuple(backends)
        self.balance.members(self.backends)


class Switch(Http):
    """Forwards each request to one of its backends."""

    timeout = 5.0
    backends: tuple[str, ...]
    """Addresses of nodes that speak HTTP."""
    branches: tuple[Branch, ...] = ()
    """For special requests: the first matching branch is used.  All other requests go to ``backends``."""
    policy: Policy = "round_robin"
    weights: dict[str, float] = {}
    """Weights by address, 1 by default."""
    choices: int = 2
    """Number of servers that ``two_choices`` draws."""
    bound: float = 1.25
    """For ``consistent_hash``: maximum load of a server, relative to the mean."""
    affinity: str = "target"
    """The key of hashing policies: ``target``, ``content``, ``client``, ``header NAME`` or ``cookie NAME``;
    if a request has no such key, its target."""
    sticky: str = ""
    """Name of the cookie that identifies a client's server; empty: no sticky sessions."""
    most: int = 0
    """Maximum number of concurrent requests to a backend; others wait in a common queue; 0: unlimited."""
    queue: int = 10_000
    """Capacity of the queue; further requests are refused as overloaded."""
    failures: int = 1
    """Consecutive failures after which a backend gets no requests."""
    shun_seconds: float = 0.5
    """Seconds for which an unreachable or silent backend gets no requests."""
    check_seconds: float = 0.0
    """Seconds between active health checks; 0: none."""
    backend_seconds: float = 4.5
    """Timeout of a backend's answer in seconds."""
    retries: float = 0.2
    """Retry budget: retries and hedged requests per request, on average."""
    saved: int = 100
    """Maximum number of saved retries, which is also the initial budget: enough for the requests that a dying
    server had. The default is that of Finagle's ``RetryBudget``."""
    hedge_seconds: float = 0.0
    """Seconds after which a second server gets the request; 0: never."""

    async def start(self) -> None:
        names = dict.fromkeys((*self.backends, *(b for branch in self.branches for b in branch.backends)))
        self.under_way: dict[str, int] = dict.fromkeys(names, 0)
        self.failed: dict[str, int] = dict.fromkeys(names, 0)
        self.shunned_until: dict[str, float] = {}
        self.to: dict[str, Http] = {}
        self.asked: dict[str, bool] = {}
        self.marks: dict[str, dict[str, str]] = {}
        self.gone: dict[str, list[_Pool]] = {}
        self.pools = [(branch, self.pool(branch.backends)) for branch in self.branches]
        self.others = self.pool(self.backends)
        self.unspent = float(self.saved) if self.retries else 0.0
        self.requests = self.retried = self.hedged = self.refused = self.shunned = 0
        if self.check_seconds:
            self.every(self.check_seconds, self.check_all)

    def pool(self, backends: Sequence[str]) -> _Pool:
        made = balancer(
            self.policy, self.random, self.weights, choices=self.choices, bound=self.bound
        )  # fmt: skip
        return _Pool(backends, made)

    # -- a request ------------------------------------------------------------------------------------------

    async def http(self, request: Request) -> Response:
        self.requests += 1
        self.unspent = min(self.saved, self.unspent + self.retries)
        pool = self.others
        for branch, special in self.pools:
            if branch.takes(request):
                pool = special
                break
        key = self.key(request) if pool.balance.keyed else ""
        home = self.home(request) if self.sticky else ""
        request = self.marked(request)
        if self.hedge_seconds and request.method in SAFE and home not in pool.backends:
            return await self.hedge(pool, request, key, home)
        return await self.carry(pool, request, key, home, [])

    def home(self, request: Request) -> str:
        """The server that the client's cookie identifies; empty: none."""
        named = next((c for c in cookies(request) if c.startswith(self.sticky + "=")), "")
        return named.partition("=")[2]

    def marked(self, request: Request) -> Request:
        """The forwarded request, with headers that name the switch and the client."""
        marks = self.marks.get(request.client)
        if marks is None:
            marks = {"via": f"1.1 {self.address}"}
            if client := request.client:
                host = f'"[{client}]"' if ":" in client else client
                marks |= {"forwarded": f"for={host}", "x-forwarded-for": client}
            if len(self.marks) >= _MARKS:
                self.marks.clear()
            self.marks[request.client] = marks
        headers = dict(marks)
        if theirs := request.headers:
            headers |= theirs
            for name, mark in marks.items():
                headers[name] = f"{theirs[name]}, {mark}" if name in theirs else mark
        return Request(request.method, request.target, request.body, headers, request.client)

    def key(self, request: Request) -> str:
        """The key for hashing policies."""
        kind, _, name = self.affinity.partition(" ")
        if kind == "content" and request.body:
            return request.body.decode("latin-1")
        if kind == "client":
            return request.client or request.target
        if kind == "header":
            return request.headers.get(name.lower(), request.target)
        if kind == "cookie":
            return next((c for c in cookies(request) if c.startswith(name + "=")), request.target)
        return request.target

    async def carry(self, pool: _Pool, request: Request, key: str, home: str, tried: list[str]) -> Response:
        """Send it to a backend, and to others as long as that is allowed.  ``home``: the server of the
        client's session, if known.  ``tried``: a list to which the backends are added."""
        kept: Response | None = None
        while backend := await self.choose(pool, key, tried, home):
            tried.append(backend)
            try:
                response = await self.ask(backend, request)
            except Unreachable:
                continue
            except Broken:
                if request.method in SAFE and self.spare(pool, tried) and self.spend():
                    self.retried += 1
                    continue
                raise
            finally:
                self.release(pool, backend)
            if response.status == 503:
                if backend != home and self.spare(pool, tried) and self.spend():
                    self.retried += 1
                    kept = response
                    continue
            elif self.sticky and backend != home:
                cookie = f"{self.sticky}={backend}; Path=/; HttpOnly"
                return msgspec.structs.replace(response, cookies=(*response.cookies, cookie))
            return response
        if kept is not None:
            return kept
        self.refused += 1
        raise Unreachable("no backend can be reached")

    async def ask(self, backend: str, request: Request) -> Response:
        """Send it to a backend, and update the backend's health."""
        to = self.to.get(backend)
        if to is None:
            to = self.to[backend] = self.at(backend, Http, timeout=self.backend_seconds)
        try:
            response = await to.http(request)
        except Unreachable, Timeout:
            self.blame(backend)
            raise
        except Overloaded as refusal:
            response = failure_response(refusal)
        if self.failed[backend] or backend in self.shunned_until:
            self.failed[backend] = 0
            self.shunned_until.pop(backend, None)
        return response

    async def hedge(self, pool: _Pool, request: Request, key: str, home: str) -> Response:
        """Send it to a backend, and after ``hedge_seconds`` to a second one; the first answer counts."""
        tried: list[str] = []
        primary = self.spawn(self.carry(pool, request, key, home, tried))
        early: Future[None] = self.future()
        primary.watch(lambda _: early.set(None))
        try:
            await early.within(self.hedge_seconds)
        except Timeout:
            if self.spare(pool, tried) and self.spend():
                self.hedged += 1
                second = self.carry(pool, request, key, home, list(tried))
                answers: list[Response] = await first(1, primary, second)
                return answers[0]
        answer: Response = await primary
        return answer

    # -- which backend --------------------------------------------------------------------------------------

    async def choose(self, pool: _Pool, key: str, tried: Sequence[str], home: str = "") -> str:
        """Choose a backend and count the request as in progress there; empty if all were tried.  ``home`` is
        chosen if it is healthy and has room."""
        usable = self.usable(pool, tried)
        if not usable:
            return ""
        load = self.under_way
        if self.most:
            usable = [b for b in usable if load[b] < self.most]
            if not usable:
                return await self.wait(pool)
        backend = home if home and home in usable else pool.balance.pick(usable, load, key)
        load[backend] += 1
        if backend in self.shunned_until:
            # It is being tested: it gets no other request before this one is answered.
            self.shunned_until[backend] = self.now + self.shun_seconds
        return backend

    def usable(self, pool: _Pool, tried: Sequence[str]) -> Sequence[str]:
        """The backends that were not tried; only the healthy ones, if there are any."""
        if not tried and not self.shunned_until:
            return pool.backends
        left = [b for b in pool.backends if b not in tried] if tried else pool.backends
        until, now = self.shunned_until, self.now
        return [b for b in left if until.get(b, 0.0) <= now] or left

    def spare(self, pool: _Pool, tried: Sequence[str]) -> bool:
        """Whether there is a healthy backend that was not tried."""
        until, now = self.shunned_until, self.now
        return any(b not in tried and until.get(b, 0.0) <= now for b in pool.backends)

    def spend(self) -> bool:
        """Take a retry from the budget, if one is left."""
        if self.unspent < 1:
            return False
        self.unspent -= 1
        return True

    async def wait(self, pool: _Pool) -> str:
        """Wait in the queue for a backend with room."""
        if len(pool.waiting) >= self.queue:
            self.refused += 1
            raise Overloaded(f"{self.queue} requests are already queued")
        mine: Future[str] = self.future()
        pool.waiting.append(mine)
        try:
            return await mine.within(self.backend_seconds)
        except Timeout:
            if mine.value is not None:  # just before the timeout
                return mine.value
            pool.waiting.remove(mine)
            self.refused += 1
            raise Overloaded("no backend had room in time") from None

    def release(self, pool: _Pool, backend: str) -> None:
        """A request to a backend has ended: let the next one in the queue proceed."""
        if pool.waiting and backend in pool.backends and backend not in self.shunned_until:
            pool.waiting.popleft().set(backend)
            return
        self.under_way[backend] -= 1
        if self.most:
            for waited_for in self.all_pools():  # a server may belong to several branches
                self.let_in(waited_for)

    def let_in(self, pool: _Pool) -> None:
        """Let as many queued requests proceed as there is room for."""
        while pool.waiting and (free := self.with_room(pool)):
            self.under_way[free] += 1
            pool.waiting.popleft().set(free)

    def with_room(self, pool: _Pool) -> str:
        free = [b for b in self.usable(pool, ()) if self.under_way[b] < self.most]
        return pool.balance.pick(free, self.under_way, "") if free else ""

    # -- health, and who is there ---------------------------------------------------------------------------

    def blame(self, backend: str) -> None:
        """Record that a backend could not be reached or did not answer."""
        self.failed[backend] += 1
        if self.failed[backend] >= self.failures:
            self.shunned += backend not in self.shunned_until
            self.shunned_until[backend] = self.now + self.shun_seconds

    async def check_all(self) -> None:
        for pool in self.all_pools():
            for backend in pool.backends:
                if backend not in self.asked:  # otherwise the last check is still unanswered
                    self.spawn(self.check(backend))

    async def check(self, backend: str) -> None:
        """Check a backend's health: any answer is good, even a 404."""
        self.asked[backend] = True
        try:
            await self.ask(backend, Request("GET", "/"))
        except Failure:
            pass
        finally:
            del self.asked[backend]

    @rpc
    async def counts(self) -> Counts:
        """Its counters."""
        return Counts(self.requests, self.retried, self.hedged, self.refused, self.shunned)

    @rpc
    async def join(self, backend: str) -> None:
        """A server joins: it gets requests from now on, in the branches that it had if it was here before."""
        self.under_way.setdefault(backend, 0)
        self.failed[backend] = 0
        self.shunned_until.pop(backend, None)
        if any(backend in pool.backends for pool in self.all_pools()):
            return
        for pool in self.gone.pop(backend, [self.others]):
            pool.change((*pool.backends, backend))
            self.let_in(pool)

    @rpc(timeout=30.0)
    async def leave(self, backend: str, patience: float = 10.0) -> int:
        """A server leaves: it gets no new requests.  Returns the number of its unfinished requests, when that
        is 0 or ``patience`` seconds have passed."""
        its = [pool for pool in self.all_pools() if backend in pool.backends]
        if any(len(pool.backends) == 1 for pool in its):
            raise Refused(f"{backend} is the last one")
        for pool in its:
            pool.change(tuple(b for b in pool.backends if b != backend))
        if its:
            self.gone[backend] = its
        deadline = self.now + patience
        while self.under_way.get(backend, 0) and self.now < deadline:
            await self.sleep(0.01)
        return self.under_way.get(backend, 0)

    def all_pools(self) -> list[_Pool]:
        return [self.others, *(pool for _, pool in self.pools)]
