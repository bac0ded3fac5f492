"""Each service is a process with its own data; an orchestrator stands in front, a message queue between them.

No service reads another's tables: it gets information only in messages.  A service can be replaced, scaled
and lost independently; a transaction across services becomes a saga (``catalogue/blocks/shop/services.py``
explains how).  The services keep no state in memory, so one of them can run in several processes
(``--scaled``, ``--instances``), which its callers use in turn.
"""

from __future__ import annotations

from functools import partial
from typing import Literal

from polyarch.catalogue.blocks.shop.services import ALL_TABLES, SHOP, TABLES
from polyarch.catalogue.blocks.shop.web import ShopClient
from polyarch.catalogue.blocks.traffic.instances import Instances
from polyarch.catalogue.components.declared import Nats, PostgreSQL
from polyarch.core import Architecture, System, Tradeoff, parameter, services
from polyarch.jobs.shop import ShopJob


class Microservices(Architecture):
    """Each service is a process with its own data; an orchestrator stands in front, a queue between them."""

    source = "Newman, Building Microservices, 2nd ed., chapters 1, 4 and 6"
    jobs = (ShopJob,)
    claims = (
        "accepted orders survive a crash of any process",
        "customers can browse while users, orders, payments, fulfilment or the queue are down",
        "customers can check out while fulfilment or the queue is down",
    )
    tradeoff = Tradeoff(
        wins="modules that restart together", pays="latency p50", against="client_server", kill="payments-0",
        events=("notices that payments is gone", "failed"), service="degrades",
        aftermath="Only checkouts need {dead}, so they wait and then time out. Customers can still browse, "
        "because the other services have their own processes and data.",
    )  # fmt: skip

    data: Literal["separate", "shared"] = parameter(
        "separate", "a PostgreSQL server for each service, or one for all"
    )
    data_servers: int = parameter(
        1, "PostgreSQL servers of each database; 3 or more survive the loss of one", least=1, most=20
    )
    scaled: Literal["users", "products", "orders", "payments", "fulfilment"] = parameter(
        "products", "the service that --instances and --service-cost apply to"
    )
    instances: int = parameter(1, "processes of the scaled service", least=1, most=8)
    service_cost: float = parameter(
        0.0,
        "CPU time per message of the scaled service (sim only); 0: the default",
        least=0,
        most=0.1,
        unit="s",
    )
    cores: int = parameter(1, "cores per host (sim only)", least=1)

    def build(self, system: System) -> None:
        names = {service: service.__name__.lower() for service in TABLES}
        # A database server allows 60 connections for all processes together.
        sharing = self.instances + (len(TABLES) - 1 if self.data == "shared" else 0)
        database = partial(PostgreSQL, pool_size=min(8, 50 // sharing), servers=self.data_servers)
        if self.data == "separate":
            data = {
                service: system.component(f"{names[service]}-data", database(tables), cores=self.cores)
                for service, tables in TABLES.items()
            }
        else:
            shared = system.component("data", database(ALL_TABLES), cores=self.cores)
            data = dict.fromkeys(TABLES, shared)
        balanced = {
            name: Instances(service, system.addresses(name, self.instances))
            for service, name in names.items()
            if name == self.scaled and self.instances > 1
        }
        queue = system.component("queue", Nats(), cores=self.cores)
        shop = services(SHOP, tables=data, queue=queue, **balanced)
        for service in shop[1:]:
            name = names[type(service)]
            count, cost = (self.instances, self.service_cost or None) if name == self.scaled else (1, None)
            system.role(name, service, count=count, cores=self.cores, cost=cost)
        system.role("front", shop[0], cores=self.cores)
        system.clients(ShopClient(front=shop[0]))
