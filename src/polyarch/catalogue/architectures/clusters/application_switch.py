"""Servers behind an application-layer switch, which reads each request before it chooses a server.

The switch terminates its clients' connections, parses their requests, and forwards each to a server on a
connection of its own (van Steen and Tanenbaum, section 3.4.3: content-aware request distribution).  So it can
balance the load for every single request, send requests of one kind to dedicated servers (by path, header,
cookie or content), keep a client at its server by a cookie, retry at another server if one fails, and queue
requests while all servers are busy.

What is the problem with this?  All bytes of requests and answers pass through it and are inspected: it
saturates first, and is a single point of failure.  The application must define which requests it may repeat
(only GET and HEAD are safe).  And it knows only the load that it has sent itself.
"""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Any, Literal

from polyarch.catalogue.blocks.traffic.balancing import WEIGHTED
from polyarch.catalogue.blocks.traffic.servers import Computing
from polyarch.catalogue.blocks.traffic.switch import Branch, Policy, Switch
from polyarch.catalogue.components.declared import Caddy
from polyarch.core import (
    Architecture,
    BadArguments,
    Failure,
    Http,
    Over,
    Overloaded,
    Request,
    Response,
    System,
    Tradeoff,
    Verdict,
    Web,
    answers,
    parameter,
    rpc,
)
from polyarch.core.relay import relaying
from polyarch.jobs.compute import MOST, Compute, ComputeJob

Kind = Literal["none", "path", "header", "cookie", "content"]


class Server(Web, Computing):
    """Computes; during blocking calls it accepts further requests (an event loop)."""

    title = "A server that computes"
    queue: int = 1000
    """Maximum number of concurrent requests; more are refused."""

    async def start(self) -> None:
        self.now_here = self.accepted = 0

    @rpc
    def requests_accepted(self) -> int:
        """The number of requests that it has accepted since its last start."""
        return self.accepted

    async def serve(self, work: float, blocking: float, client: int) -> None:
        """Occupy a core, then block."""
        if not (0 <= work <= MOST and 0 <= blocking <= MOST):
            raise BadArguments(f"work and blocking are from 0 to {MOST:g} s, not {work:g} and {blocking:g}")
        if self.now_here >= self.queue:
            raise Overloaded(f"{self.queue} requests are already in progress")
        self.now_here += 1
        self.accepted += 1
        try:
            if work:
                await self.work(work)
            if blocking:
                await self.sleep(blocking)
        finally:
            self.now_here -= 1


class ComputeClient(relaying(Compute)):  # type: ignore[misc]
    """A client that speaks HTTP with the switch, and marks requests to sort."""

    timeout = 10.0
    front: Http

    async def start(self) -> None:
        self.behind = Over(Compute, self)

    async def http(self, request: Request) -> Response:
        """Called by ``Over`` with the request that it has made from an operation."""
        if request.target.startswith("/sort"):
            marks = {"x-kind": "sort", "cookie": "kind=sort"}
            request = Request(request.method, request.target, request.body, marks)
        return await self.front.http(request)


SORTS = {
    "path": Branch((), path="/sort"),
    "header": Branch((), header="x-kind: sort"),
    "cookie": Branch((), cookie="kind=sort"),
    "content": Branch((), content='"numbers"'),
}
"""How the switch recognises a request to sort."""


async def come_and_go(x: Any, random: Any, servers: int) -> None:
    """A server leaves, after answering its requests if that is quick, and joins again."""
    switch, leaving = x.at("switch-0", Switch), f"server-{random.below(servers)}"
    with suppress(Failure):
        await switch.leave(leaving, 2.0)
    await x.sleep(random.between(0.0, 1.0))
    with suppress(Failure):
        await switch.join(leaving)


BALANCE = {"load_imbalance": "requests of the busiest server, divided by the mean, since their last start"}


async def balance(x: Any, servers: int) -> dict[str, Any]:
    """``BALANCE``; empty unless all servers answer."""
    loads = await answers(*(x.at(f"server-{i}", Server).requests_accepted() for i in range(servers)))
    if len(loads) < servers or not sum(loads):
        return {}
    return {"load_imbalance": max(loads) * servers / sum(loads)}


AFFINITIES = ("target", "content", "client", "header", "cookie")
"""The keys by which requests can be kept together; the last two need a name."""


def ours_only(architecture: Architecture, *names: str) -> None:
    """``ValueError`` if one of these parameters was given: other switches do not support them."""
    for name in names:
        known = architecture.parameters[name]
        if getattr(architecture, name) != known.default:
            raise ValueError(f"--{known.option} works only with --switch ours")


class ApplicationSwitch(Architecture):
    """Servers behind an application-layer switch, which chooses a server for each request."""

    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 3.4.3 (server clusters)"
    jobs = (ComputeJob,)
    claims = (
        "a server is no single point of failure",
        "the switch is a single point of failure",
    )

    metrics = {
        "retried": "requests that our switch retried at another server",
        "hedged": "requests that it sent to a second server before the first one answered",
        "refused": "requests that it sent to no server",
        "shunned": "times that it marked a server as unhealthy",
        **BALANCE,
    }
    tradeoff = Tradeoff(
        wins="load_imbalance", unmeasured="must read every request", against="transport_switch",
        measured={"clients": 2, "blocks": 0, "duration": 1}, kill="server-1",
        events=("notices that server-1 is gone", "instead of server-1"),
        aftermath="The switch sees each request, so it retries a failed one on another server, and then "
        "avoids {dead}. Users hardly notice.",
    )  # fmt: skip

    servers: int = parameter(4, "servers behind the switch", least=1, most=10_000)
    switch: Literal["ours", "caddy"] = parameter("ours", "the switch: Polyarch's own, or Caddy")
    policy: Policy = parameter("least_connections", "how the switch chooses a server for a request")
    choices: int = parameter(2, "number of servers that the policy two_choices draws", least=1)
    bound: float = parameter(
        1.25, "maximum load of a server with consistent_hash, relative to the mean", least=1.01
    )
    affinity: str = parameter("target", "what to hash: target, content, client, header NAME, or cookie NAME")
    sticky: str = parameter("", "name of a cookie that keeps a client at its server; empty: none")
    weights: str = parameter("", "weights of the first servers, such as 3,1,1; the others have 1")
    route: Kind = parameter("none", "how to recognise sort requests, which go to dedicated servers")
    sorters: int = parameter(1, "number of servers dedicated to sorting, with --route", least=1)
    most: int = parameter(
        0, "concurrent requests per server, others wait at the switch; 0: unlimited", least=0
    )
    queue: int = parameter(
        1000, "capacity of the queue at the switch, or at a server; more are refused", least=1
    )
    retries: float = parameter(0.2, "budget of retries and hedged requests, per request", least=0, most=10)
    hedge: float = parameter(0.0, "seconds after which a second server gets the request; 0: never", least=0)
    failures: int = parameter(1, "consecutive failures before a server is ejected", least=1)
    shun: float = parameter(0.5, "how long an ejected server gets no requests", least=0, unit="s")
    check: float = parameter(0.0, "time between active health checks; 0: none", least=0, unit="s")
    cores: int = parameter(1, "cores per server (sim only)", least=1)

    def build(self, system: System) -> None:
        server = Server(queue=self.queue)
        system.role("server", server, count=self.servers, cores=self.cores)
        backends = system.addresses(server)
        switch: Http
        if self.switch == "caddy":
            ours_only(self, "route", "bound", "affinity", "sticky", "most", "retries", "hedge", "failures")
            caddy = Caddy(
                backends, self.policy, weights=weights_of(self.weights, backends, self.policy),
                choices=self.choices, shun_seconds=self.shun, check_seconds=self.check,
            )  # fmt: skip
            switch = system.component("switch", caddy).http
        else:
            switch = Switch(**self.settings(backends))
            system.role("switch", switch)
        system.clients(ComputeClient(front=switch))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        found = await balance(x, self.servers)
        if self.switch == "ours":
            counts = await x.at("switch-0", Switch).counts()
            found |= {name: getattr(counts, name) for name in self.metrics if name not in BALANCE}
        return found, []

    async def operate(self, x: Any, random: Any) -> None:
        if self.switch == "ours":
            await come_and_go(x, random, self.servers)

    def settings(self, backends: tuple[str, ...]) -> dict[str, Any]:
        """The configuration of Polyarch's own switch."""
        kind, _, name = self.affinity.partition(" ")
        if (kind in ("header", "cookie")) != bool(name) or kind not in AFFINITIES:
            raise ValueError(f"--affinity takes {', '.join(AFFINITIES)} NAME, not {self.affinity!r}")
        if self.sticky and not re.fullmatch(r"[\w.-]+", self.sticky, re.ASCII):
            raise ValueError(f"--sticky takes the name of a cookie, such as server, not {self.sticky!r}")
        branches: tuple[Branch, ...] = ()
        if self.route != "none":
            if self.sorters >= self.servers:
                raise ValueError(
                    f"--sorters {self.sorters} of {self.servers} servers leave none for the rest"
                )
            known = SORTS[self.route]
            sorters = backends[-self.sorters :]
            branches = (Branch(sorters, known.path, known.header, known.cookie, known.content),)
            backends = backends[: -self.sorters]
        return {
            "backends": backends, "branches": branches, "policy": self.policy, "choices": self.choices,
            "bound": self.bound, "affinity": self.affinity, "sticky": self.sticky,
            "weights": weights_of(self.weights, backends, self.policy), "most": self.most,
            "queue": self.queue, "retries": self.retries, "hedge_seconds": self.hedge,
            "failures": self.failures, "shun_seconds": self.shun, "check_seconds": self.check,
        }  # fmt: skip


def weights_of(text: str, backends: tuple[str, ...], policy: Policy) -> dict[str, float]:
    """Parse ``3,1,1``, the weights of the first backends; ``ValueError`` if it is not a list of weights, or
    the policy does not use weights."""
    if not text.strip():
        return {}
    if policy not in WEIGHTED:
        raise ValueError(f"--policy {policy} does not use --weights; these do: {', '.join(WEIGHTED)}")
    try:
        given = [float(word) for word in text.split(",")]
    except ValueError:
        given = []
    if not given or len(given) > len(backends) or not all(0 < w < float("inf") for w in given):
        raise ValueError(
            f"--weights takes up to {len(backends)} positive numbers, such as 3,1,1, not {text!r}"
        )
    return dict(zip(backends, given))
