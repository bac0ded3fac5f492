"""Presentation, logic and data in separate tiers: a web front, an application server, and PostgreSQL.

The front speaks HTTP and JSON and contains no logic; the logic stores no data.  Each tier is a process that
can be replaced, secured and sized independently, and the whole shop depends on each of them.
"""

from __future__ import annotations

from polyarch.catalogue.blocks.ports.table_queue import Waiting
from polyarch.catalogue.blocks.shop.batches import Checkout, checkout_parameter, shop_on
from polyarch.catalogue.blocks.shop.services import ALL_TABLES
from polyarch.catalogue.blocks.shop.web import Front, ShopClient
from polyarch.catalogue.components.declared import PostgreSQL
from polyarch.core import Architecture, System, Tradeoff, parameter
from polyarch.jobs.shop import ShopJob


class ThreeTier(Architecture):
    """Presentation, logic and data in separate tiers: a web front, an application server, and PostgreSQL."""

    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 2.3.1 (multitiered)"
    jobs = (ShopJob,)
    tuned = {"checkout": "batched"}
    claims = (
        "accepted orders survive a crash of any tier",
        "each tier is a single point of failure",
    )
    tradeoff = Tradeoff(
        wins="saturation throughput", pays="latency p50", against="client_server", kill="logic-0",
        events=("notices that the logic server is gone", "failed"), service="stops",
        aftermath="Each tier has a single process. The front still accepts requests, but cannot answer them "
        "without the logic, so they fail until it is revived.",
    )  # fmt: skip

    data_servers: int = parameter(
        1, "PostgreSQL servers; 3 or more form a cluster that survives one failure", least=1, most=20
    )
    cores: int = parameter(1, "cores per tier (sim only)", least=1)
    checkout: Checkout = checkout_parameter()

    def build(self, system: System) -> None:
        data = system.component(
            "data", PostgreSQL((*ALL_TABLES, Waiting), servers=self.data_servers), cores=self.cores
        )
        shop = shop_on(data, self.checkout)
        system.role("logic", *shop, cores=self.cores)
        front = Front(behind=shop[0])
        system.role("front", front, cores=self.cores)
        system.clients(ShopClient(front=front))
