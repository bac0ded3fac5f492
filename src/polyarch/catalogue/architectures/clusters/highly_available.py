"""Three tiers with nothing in a single copy: several fronts, several logic servers, and replicated data.

        client ──▶ one of the fronts ──▶ one of the logic servers ──▶ a majority of the data servers

There is no switch, which would be a single point of failure: each caller knows all servers of the next tier.
It asks the one with the fewest open requests, and the next one if that refuses or stays silent.  Repeating a
request is safe, because every change carries its order's id (``catalogue/blocks/shop/services.py``).  Each
row is on three PostgreSQL servers, of which any two are enough
(``catalogue/blocks/stores/distributed_tables.py``).

What does it cost?  Seven machines instead of three.  Every read asks two data servers and every write commits
on three, so each core handles far fewer operations.  And a checkout holds the rows of its products for
longer, so orders of popular products wait for each other at a lower rate, unless they commit together
(``--checkout batched``).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from polyarch.catalogue.blocks.ports.table_queue import Waiting
from polyarch.catalogue.blocks.shop.batches import Checkout, checkout_parameter, shop_on
from polyarch.catalogue.blocks.shop.services import ALL_TABLES, Orchestrator
from polyarch.catalogue.components.declared import PostgreSQL
from polyarch.core import (
    VITAL,
    Architecture,
    BadArguments,
    Failure,
    Http,
    Node,
    Over,
    System,
    Timeout,
    Tradeoff,
    Unreachable,
    Web,
    parameter,
)
from polyarch.core.relay import relaying
from polyarch.jobs.shop import Declined, Shop, ShopJob

_AVOIDED = 1.0
"""Seconds between two requests to a server that did not answer."""


class AnyOf:
    """The operations of several equal servers: a request goes to one after another until it is answered."""

    def __init__(
        self, caller: Node, servers: Sequence[str], reach: Callable[[str, float], Any], patience: float
    ) -> None:
        """``reach``: a server's operations, with a timeout.  ``patience``: the timeout, except for the last
        server that is left."""
        self.caller = caller
        self.hasty = {server: reach(server, patience) for server in servers}
        self.patient = {server: reach(server, 5.0) for server in servers}
        self.open = dict.fromkeys(servers, 0)
        """Requests in progress by server, the one that was asked last at the end."""
        self.avoided: dict[str, float] = {}
        """Until when each server that did not answer is asked last."""

    def __getattr__(self, operation: str) -> Any:
        return partial(self.ask, operation)

    async def ask(self, operation: str, *arguments: Any) -> Any:
        """A Refused only if no attempt can have had an effect, or if the shop declined; else a Timeout."""
        now = self.caller.now
        order = sorted(self.open, key=lambda server: (self.avoided.get(server, now) > now, self.open[server]))
        failures: list[Failure] = []
        for server in order:
            if server in self.avoided:  # this request finds out whether it is back
                self.avoided[server] = self.caller.now + _AVOIDED
            self.open[server] = self.open.pop(server) + 1
            try:
                ports = self.patient if server == order[-1] else self.hasty
                answer = await getattr(ports[server], operation)(*arguments)
                self.avoided.pop(server, None)
                return answer
            except Declined, BadArguments:
                raise
            except Failure as failure:
                failures.append(failure)
                if isinstance(failure, Timeout | Unreachable):
                    self.avoided[server] = self.caller.now + _AVOIDED
            finally:
                self.open[server] -= 1
        raise next((failure for failure in failures if not failure.definite), failures[-1])


class Front(relaying(Shop), Web):  # type: ignore[misc]
    """The presentation tier: HTTP and JSON outside, typed messages to any logic server inside."""

    title = "A shop"
    servers: tuple[str, ...]
    patience: float

    async def start(self) -> None:
        self.behind = AnyOf(
            self, self.servers, lambda at, limit: self.at(at, Orchestrator, timeout=limit), self.patience
        )


class Client(relaying(Shop)):  # type: ignore[misc]
    """A client that knows all fronts, as a browser does that got several addresses for one name."""

    timeout = 10.0
    fronts: tuple[str, ...]
    patience: float

    async def start(self) -> None:
        self.behind = AnyOf(
            self, self.fronts, lambda at, limit: Over(Shop, self.at(at, Http, timeout=limit)), self.patience
        )


class HighlyAvailable(Architecture):
    """Three tiers with nothing in a single copy: several fronts and logic servers, and replicated data."""

    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 8.2 (process resilience)"
    jobs = (ShopJob,)
    tuned = {"checkout": "batched"}
    claims = (
        "accepted orders survive a crash of any process",
        "no single point of failure: it takes orders after the loss of any one process",
    )
    tradeoff = Tradeoff(
        wins=VITAL, pays="cores", against="three_tier", kill="logic-0",
        events=("notices that logic-0 is gone", "instead of logic-0"),
        aftermath="The logic servers keep no state, so the fronts send their calls to another one. Users "
        "hardly notice.",
    )  # fmt: skip

    fronts: int = parameter(2, "web fronts, which all clients know", least=2, most=100)
    servers: int = parameter(2, "logic servers", least=2, most=25)
    data_servers: int = parameter(3, "PostgreSQL servers; each row is on three of them", least=3, most=20)
    patience: float = parameter(
        1.5, "a front's timeout for a logic server; clients wait twice as long for a front",
        least=0.01, most=2.5, unit="s",
    )  # fmt: skip
    cores: int = parameter(1, "cores per host (sim only)", least=1)
    checkout: Checkout = checkout_parameter()

    def build(self, system: System) -> None:
        pool = min(8, 50 // self.servers)  # a database server allows 60 connections
        database = PostgreSQL((*ALL_TABLES, Waiting), pool_size=pool, servers=self.data_servers)
        data = system.component("data", database, cores=self.cores)
        shop = shop_on(data, self.checkout)
        system.role("logic", *shop, count=self.servers, cores=self.cores)
        front = Front(servers=system.addresses(shop[0]), patience=self.patience)
        system.role("front", front, count=self.fronts, cores=self.cores)
        fronts = system.addresses(front)
        system.clients(Client(fronts=fronts, patience=2 * self.patience), fronts=fronts)
