"""Three tiers with any number of stateless logic servers behind an application-layer switch.

The logic keeps no state between requests, so any server can handle any request: the switch distributes them
by a policy, and sends none to a server that it cannot reach.  There is still a single database and a single
switch.
"""

from __future__ import annotations

from typing import Literal

from polyarch.catalogue.blocks.ports.table_queue import Waiting
from polyarch.catalogue.blocks.shop.batches import Checkout, checkout_parameter, shop_on
from polyarch.catalogue.blocks.shop.services import ALL_TABLES
from polyarch.catalogue.blocks.shop.web import RemoteFront, ShopClient
from polyarch.catalogue.blocks.traffic.switch import Policy, Switch
from polyarch.catalogue.components.declared import Caddy, PostgreSQL
from polyarch.core import Architecture, Http, System, Tradeoff, parameter
from polyarch.jobs.shop import ShopJob


class Replicated(Architecture):
    """Three tiers with any number of stateless logic servers behind an application-layer switch."""

    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 3.4.3 (server clusters)"
    jobs = (ShopJob,)
    tuned = {"checkout": "batched"}
    claims = (
        "accepted orders survive a crash of any process",
        "a logic server is no single point of failure",
    )
    tradeoff = Tradeoff(
        wins="saturation throughput", pays="cores", against="replicated:servers=1",
        scene={"service_cost": 0.001}, kill="logic-1",
        events=("notices that logic-1 is gone", "instead of logic-1"),
        aftermath="The logic servers keep no state, so the switch sends their requests to the others. Users "
        "hardly notice, but less capacity is left.",
    )  # fmt: skip

    servers: int = parameter(3, "logic servers behind the switch", least=1, most=1000)
    switch: Literal["ours", "caddy"] = parameter("ours", "the switch: Polyarch's own, or Caddy")
    policy: Policy = parameter("least_connections", "how the switch chooses a server for a request")
    data_servers: int = parameter(
        1, "PostgreSQL servers; 3 or more form a cluster that survives one failure", least=1, most=20
    )
    service_cost: float = parameter(
        0.0, "CPU time per message on a logic server (sim only); 0: the default",
        least=0, most=0.1, unit="s",
    )  # fmt: skip
    cores: int = parameter(1, "cores per host (sim only)", least=1)
    checkout: Checkout = checkout_parameter()

    def build(self, system: System) -> None:
        # The database server allows 60 connections for all logic servers together.
        pool = max(1, min(8, 50 // self.servers))
        data = system.component(
            "data",
            PostgreSQL((*ALL_TABLES, Waiting), pool_size=pool, servers=self.data_servers),
            cores=self.cores,
        )
        shop = shop_on(data, self.checkout)
        system.role("logic", *shop, count=self.servers, cores=self.cores, cost=self.service_cost or None)
        backends = system.addresses(shop[0])
        switch: Http
        if self.switch == "caddy":
            switch = system.component("switch", Caddy(backends, self.policy), cores=self.cores).http
        else:
            switch = Switch(backends=backends, policy=self.policy)
            system.role("switch", switch, cores=self.cores)
        front = RemoteFront(switch=switch)
        system.role("front", front, cores=self.cores)
        system.clients(ShopClient(front=front))
